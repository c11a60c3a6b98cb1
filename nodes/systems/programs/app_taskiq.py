"""Mails through Taskiq and a stream of Redis. The argument is `web` or `worker`."""

import asyncio
import logging
import sys
from contextlib import suppress

from app_web import serve_async
from redis.asyncio import Redis
from redis.exceptions import RedisError
from taskiq.api import run_receiver_task  # type: ignore[import-not-found]
from taskiq_redis import RedisStreamBroker  # type: ignore[import-not-found]

db = Redis(host="redis")
broker = RedisStreamBroker("redis://redis", consumer_id="0", idle_timeout=3000)


async def send(number: int) -> None:
    # Taskiq acknowledges a task that has failed, so this one does not give up.
    while True:
        with suppress(RedisError):
            await db.execute_command("SADD", "sent", number)
            return
        await asyncio.sleep(1)


async def idle() -> None:
    pass


send_task = broker.register_task(send, "send")
idle_task = broker.register_task(idle, "idle")


async def mail(number: int) -> None:
    await send_task.kiq(number)


async def sent(_: int) -> object:
    (group,) = await db.xinfo_groups("taskiq")
    pending = group["pending"] + group["lag"]

    # A worker looks for abandoned tasks only when it has received a new one.
    if pending and not group["lag"]:
        await idle_task.kiq()
    return {"pending": pending, "sent": [int(number) async for number in db.sscan_iter("sent")]}


async def main() -> None:
    await broker.startup()
    await (run_receiver_task(broker) if sys.argv[1] == "worker" else serve_async(mail=mail, sent=sent))


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
