// Checks with Redlock that a lock is exclusive, that a client can wait for it, and that it expires.
import { createRequire } from "node:module";

const require = createRequire(import.meta.url); // unlike import, require searches NODE_PATH
const Redis = require("ioredis");
const Redlock = require("redlock");

const redis = new Redis(process.argv[2]);
const impatient = new Redlock([redis], { retryCount: 0 });
const patient = new Redlock([redis], { retryCount: 100, retryDelay: 20 });
const held = await (await impatient.lock("apps:invoice", 5000)).extend(10000);
const refused = await impatient.lock("apps:invoice", 5000).then(() => false, e => e.name === "LockError");
if (!refused) throw new Error("the lock was obtained twice");
const next = patient.lock("apps:invoice", 100);
await held.unlock();
await next; // this lock is never released, so it must expire
await (await patient.lock("apps:invoice", 1000)).unlock();
if (await redis.exists("apps:invoice")) throw new Error("the lock still exists");
redis.disconnect();
