// Mails through a list of Redis, with ioredis. The argument is `web` or `worker`.
const Redis = require("ioredis");
const { logErrors, serve } = require("./app_web.js");

const db = logErrors(new Redis({ host: "redis", db: 1, maxRetriesPerRequest: null }));

// This is the pattern "reliable queue" of Redis's manual: a mail stays in `taken` until it is sent.
async function work() {
  for (;;) {
    await db.brpoplpush("waiting", "taken", 5);
    for (const number of await db.lrange("taken", 0, -1)) {
      await db.sadd("sent", number);
      await db.lrem("taken", 0, number);
    }
  }
}

if (process.argv[2] === "worker") {
  work();
} else {
  serve({
    mail: (number) => db.lpush("waiting", number),
    async sent() {
      const pending = (await db.llen("waiting")) + (await db.llen("taken"));
      return { pending, sent: (await db.smembers("sent")).map(Number) };
    },
  });
}
