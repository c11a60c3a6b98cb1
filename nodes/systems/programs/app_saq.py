"""Mails through SAQ on PostgreSQL. The argument is `web` or `worker`."""

import asyncio
import logging
import sys

from app_web import serve_async
from psycopg import AsyncConnection  # type: ignore[import-not-found]
from saq import Queue, Worker  # type: ignore[import-not-found]

DATABASE = "postgres://postgres@postgres/postgres"


async def send(_: object, *, number: int) -> None:
    async with await AsyncConnection.connect(DATABASE) as db:
        await db.execute("INSERT INTO sent VALUES (%s)", [number])


async def main() -> None:
    queue = Queue.from_url(DATABASE)
    await queue.connect()

    async def mail(number: int) -> None:
        await queue.enqueue("send", number=number, retries=100, retry_delay=1)

    async def sent(_: int) -> object:
        async with await AsyncConnection.connect(DATABASE) as db:
            jobs = await db.execute("SELECT 1 FROM saq_jobs WHERE status NOT IN ('complete', 'failed', 'aborted')")
            rows = await db.execute("SELECT number FROM sent")
            return {"pending": jobs.rowcount, "sent": [number async for (number,) in rows]}

    if sys.argv[1] == "worker":
        await Worker(queue, functions=[send], timers={"sweep": 5}).start()
    else:
        await serve_async(mail=mail, sent=sent)


logging.basicConfig(level=logging.WARNING)
asyncio.run(main())
