"""Mails through PgQueuer on PostgreSQL. The argument is `web` or `worker`."""

import asyncio
import logging
import sys
from datetime import timedelta

import asyncpg  # type: ignore[import-not-found]
from app_web import serve_async
from pgqueuer import DatabaseRetryEntrypointExecutor, Job, PgQueuer, Queries  # type: ignore[import-not-found]
from pgqueuer.db import AsyncpgPoolDriver  # type: ignore[import-not-found]

DATABASE = "postgres://postgres@postgres/postgres"

# Both are 30 s by default, which is all the time that a system has to recover.
HEARTBEAT_TIMEOUT = DEQUEUE_TIMEOUT = timedelta(seconds=5)


def with_retries(parameters: object) -> object:
    return DatabaseRetryEntrypointExecutor(parameters, max_attempts=100, max_delay=timedelta(seconds=1))


async def work(pool: asyncpg.Pool) -> None:
    queuer = PgQueuer.from_asyncpg_pool(pool)

    async def send(job: Job) -> None:
        await pool.execute("INSERT INTO sent VALUES ($1)", int(job.payload))

    queuer.entrypoint("send", executor_factory=with_retries)(send)
    await queuer.run(
        dequeue_timeout=DEQUEUE_TIMEOUT, heartbeat_timeout=HEARTBEAT_TIMEOUT, shutdown_on_listener_failure=True
    )


async def serve(pool: asyncpg.Pool) -> None:
    queries = Queries(AsyncpgPoolDriver(pool))
    if not await pool.fetchval("SELECT to_regclass('pgqueuer')"):
        await queries.install()

    async def mail(number: int) -> None:
        await queries.enqueue("send", str(number).encode())

    async def sent(_: int) -> object:
        pending = await pool.fetchval("SELECT count(*) FROM pgqueuer")
        return {"pending": pending, "sent": [number for (number,) in await pool.fetch("SELECT number FROM sent")]}

    await serve_async(mail=mail, sent=sent)


async def main() -> None:
    pool = await asyncpg.create_pool(DATABASE, min_size=2)
    await (work(pool) if sys.argv[1] == "worker" else serve(pool))


logging.basicConfig(level=logging.WARNING)
asyncio.run(main())
