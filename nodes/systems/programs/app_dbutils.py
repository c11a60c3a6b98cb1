"""Profiles through the pool of DBUtils and Psycopg 2."""

import psycopg2
from app_web import serve
from dbutils.pooled_db import PooledDB  # type: ignore[import-not-found]

pool = PooledDB(psycopg2, host="postgres", user="postgres")


def profile(user: int) -> object:
    with pool.connection() as db, db.cursor() as cursor:
        cursor.execute("SELECT %s", [user])
        return cursor.fetchone()[0]


serve(profile=profile)
