// Runs an immediate job, a delayed job and a retried job with BullMQ, which reports their progress
// through a Redis stream.
import { createRequire } from "node:module";

const require = createRequire(import.meta.url); // unlike import, require searches NODE_PATH
const { Queue, QueueEvents, Worker } = require("bullmq");

const url = new URL(process.argv[2]);
const connection = { host: url.hostname, port: Number(url.port), password: decodeURIComponent(url.password), maxRetriesPerRequest: null };
const queue = new Queue("mails", { connection });
const events = new QueueEvents("mails", { connection });
await events.waitUntilReady();
const jobs = await queue.addBulk([
  { name: "immediate", data: { to: "ann" } },
  { name: "delayed", data: { to: "bob" }, opts: { delay: 300 } },
  { name: "retried", data: { to: "eve" }, opts: { attempts: 3, backoff: 50 } },
]);
const worker = new Worker("mails", async job => {
  if (job.name === "retried" && job.attemptsMade < 2) throw new Error("the mail server is busy");
  return `sent to ${job.data.to}`;
}, { connection });
const results = await Promise.all(jobs.map(job => job.waitUntilFinished(events, 30_000)));
if (results.join() !== "sent to ann,sent to bob,sent to eve") throw new Error(`results: ${results}`);
const { completed, failed } = await queue.getJobCounts("completed", "failed");
if (completed !== 3 || failed !== 0) throw new Error(`${completed} completed, ${failed} failed`);
await Promise.all([worker.close(), events.close(), queue.close()]);
