"""Profiles through the asyncio client of redis-py. The argument is the pool: `plain` or `blocking`."""

import asyncio
import sys

from app_web import serve_async
from redis.asyncio import BlockingConnectionPool, ConnectionPool, Redis


async def main() -> None:
    pool = BlockingConnectionPool if sys.argv[1] == "blocking" else ConnectionPool
    db = Redis(connection_pool=pool(host="redis"))

    async def profile(user: int) -> int:
        return int(await db.echo(user))

    await serve_async(deadline=0.5 if pool is ConnectionPool else None, profile=profile)


asyncio.run(main())
