"""Profiles through the pool of asyncmy. A request is cancelled after a second."""

import asyncio

from app_web import serve_async
from asyncmy import create_pool  # type: ignore[import-not-found]


async def main() -> None:
    pool = await create_pool(host="mariadb", user="root", autocommit=True)

    async def profile(user: int) -> object:
        async with pool.acquire() as db, db.cursor() as cursor:
            await cursor.execute("SELECT %s", [user])
            return (await cursor.fetchone())[0]

    await serve_async(deadline=1, profile=profile)


asyncio.run(main())
