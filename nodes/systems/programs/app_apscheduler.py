"""Mails through an outbox in Redis, which a job of APScheduler empties. The argument is `web` or `worker`."""

import asyncio
import logging
import sys

import redis
from app_web import serve
from apscheduler.jobstores.redis import RedisJobStore  # type: ignore[import-not-found]
from apscheduler.schedulers.asyncio import AsyncIOScheduler  # type: ignore[import-not-found]

db = redis.Redis(host="redis", socket_timeout=2)


def send_all() -> None:
    for number in db.sscan_iter("outbox"):
        db.smove("outbox", "sent", number)


def mail(number: int) -> None:
    db.sadd("outbox", number)


def sent(_: int) -> object:
    return {"pending": db.scard("outbox"), "sent": [int(number) for number in db.sscan_iter("sent")]}


async def schedule() -> None:
    scheduler = AsyncIOScheduler(jobstores={"default": RedisJobStore(host="redis")}, timezone="UTC")
    scheduler.add_job(send_all, "interval", seconds=1, id="send", replace_existing=True, misfire_grace_time=None)
    scheduler.start()
    await asyncio.Event().wait()


if sys.argv[1] == "worker":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(schedule())
else:
    serve(mail=mail, sent=sent)
