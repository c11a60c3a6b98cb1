"""Profiles through the asyncio pool of Psycopg. The argument says what ends a wait: `task` or `pool`."""

import asyncio
import sys

from app_web import serve_async
from psycopg_pool import AsyncConnectionPool  # type: ignore[import-not-found]

DATABASE = "postgres://postgres@postgres/postgres"


async def main() -> None:
    cancels = sys.argv[1] == "task"
    async with AsyncConnectionPool(DATABASE, timeout=30 if cancels else 1, reconnect_timeout=10) as pool:

        async def profile(user: int) -> object:
            async with pool.connection() as db:
                rows = await db.execute("SELECT %s", [user])
                return (await rows.fetchone())[0]

        await serve_async(deadline=1 if cancels else None, profile=profile)


asyncio.run(main())
