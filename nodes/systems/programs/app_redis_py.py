"""Profiles through the asyncio client of redis-py. The argument is the pool: `plain` or `blocking`."""

import asyncio
import sys

from app_web import serve_async
from redis.asyncio import BlockingConnectionPool, ConnectionPool, Redis


async def main() -> None:
    is_blocking = sys.argv[1] == "blocking"
    pool = BlockingConnectionPool(host="redis", timeout=None) if is_blocking else ConnectionPool(host="redis")
    db = Redis(connection_pool=pool)

    async def profile(user: int) -> int:
        return int(await db.echo(user))

    await serve_async(deadline=None if is_blocking else 0.5, profile=profile)


asyncio.run(main())
