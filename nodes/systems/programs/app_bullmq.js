// Mails through BullMQ. The argument is `web` or `worker`.
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");
const { logErrors, serve } = require("./app_web.js");

const connection = { host: "redis" };
const db = logErrors(new Redis({ ...connection, maxRetriesPerRequest: null }));

if (process.argv[2] === "worker") {
  const options = { connection, concurrency: 10, lockDuration: 5000, stalledInterval: 5000, maxStalledCount: 1000 };
  logErrors(new Worker("mails", (job) => db.sadd("sent", job.data.number), options));
} else {
  const queue = logErrors(new Queue("mails", { connection }));
  serve({
    async mail(number) {
      await queue.add("mail", { number }, { removeOnComplete: true });
    },
    async sent() {
      const pending = await queue.getJobCountByTypes("waiting", "active");
      return { pending, sent: (await db.smembers("sent")).map(Number) };
    },
  });
}
