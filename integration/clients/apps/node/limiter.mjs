// Limits each customer to three requests with rate-limiter-flexible, and applies a penalty.
import { createRequire } from "node:module";

const require = createRequire(import.meta.url); // unlike import, require searches NODE_PATH
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");

const redis = new Redis(process.argv[2]);
const limiter = new RateLimiterRedis({ storeClient: redis, keyPrefix: "apps:limit", points: 3, duration: 60 });
for (let left = 2; left >= 0; left--) {
  const state = await limiter.consume("ann");
  if (state.remainingPoints !== left) throw new Error(`${state.remainingPoints} requests left, want ${left}`);
}
const refusal = await limiter.consume("ann").then(() => null, e => e);
if (!(refusal?.msBeforeNext > 0)) throw new Error(`the fourth request was not rate-limited: ${refusal}`);
await limiter.penalty("bob", 2);
if ((await limiter.consume("bob")).remainingPoints !== 0) throw new Error("the penalty was not counted");
redis.disconnect();
