"""A small shop. The variable MISTAKES turns on three mistakes, each of which stands beside its fix."""

import contextlib
import os
import sys
import threading
import time
from typing import Any

import psycopg2
import redis
import waitress
from flask import Flask, abort

MISTAKES = os.environ.get("MISTAKES", "").split(",")
UNAVAILABLE = (psycopg2.OperationalError, redis.RedisError)
SCHEMA = """
    CREATE TABLE IF NOT EXISTS charges (payment bigint, idempotency_key bigint UNIQUE);
    CREATE TABLE IF NOT EXISTS orders (id bigint PRIMARY KEY, is_in_outbox boolean);
    CREATE TABLE IF NOT EXISTS hall AS SELECT 1 AS next_seat;
"""

app = Flask(__name__)
cache: Any = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=2)
local = threading.local()


def sql(statement: str, *arguments: object) -> list[Any]:
    """Runs a statement as a transaction of its own, and returns the first column of its rows."""
    if not hasattr(local, "db") or local.db.closed:
        options: Any = {"connect_timeout": 2, "tcp_user_timeout": 2000, "keepalives_idle": 1, "keepalives_interval": 1}
        local.db = psycopg2.connect(os.environ["DATABASE_URL"], **options)
        local.db.autocommit = True

    with local.db.cursor() as cursor:
        cursor.execute(statement, arguments)
        return [row[0] for row in cursor] if cursor.description else []


@app.post("/payments/<int:payment>")
def pay(payment: int) -> str:
    for _ in range(10):
        with contextlib.suppress(psycopg2.OperationalError):
            if "retry" in MISTAKES:
                # An attempt whose connection breaks may have been committed all the same.
                sql("INSERT INTO charges VALUES (%s)", payment)
            else:
                sql("INSERT INTO charges VALUES (%s, %s) ON CONFLICT DO NOTHING", payment, payment)
            return ""
        time.sleep(0.5)
    abort(503)


@app.post("/tickets")
def sell_ticket() -> dict[str, int]:
    lock = cache.lock("hall", timeout=1, sleep=0.02, blocking_timeout=0.5)
    if not lock.acquire():
        abort(409)

    try:
        [seat] = sql("SELECT next_seat FROM hall")
        time.sleep(0.02)  # The ticket is rendered.

        if "lock" in MISTAKES:
            # The lock may have expired by now, and its next holder may have sold this seat.
            sql("UPDATE hall SET next_seat = %s", seat + 1)
        elif not sql("UPDATE hall SET next_seat = %s WHERE next_seat = %s RETURNING 1", seat + 1, seat):
            abort(409)
        return {"seat": seat}
    finally:
        with contextlib.suppress(redis.RedisError):
            lock.release()


@app.post("/orders/<int:order>")
def place_order(order: int) -> str:
    if "message" in MISTAKES:
        # If anything fails between these two lines, the warehouse never hears of the order.
        sql("INSERT INTO orders VALUES (%s, false)", order)
        cache.rpush("warehouse", order)
    else:
        sql("INSERT INTO orders VALUES (%s, true)", order)
    return ""


def relay_outbox() -> None:
    """Sends each message of the outbox at least once."""
    while True:
        time.sleep(0.5)
        with contextlib.suppress(psycopg2.Error, redis.RedisError):
            if orders := sql("SELECT id FROM orders WHERE is_in_outbox"):
                cache.rpush("warehouse", *orders)
                sql("UPDATE orders SET is_in_outbox = false WHERE id = ANY(%s)", orders)


@app.get("/books")
def books() -> dict[str, list[int]]:
    orders = sql("SELECT id FROM orders")
    if sql("SELECT id FROM orders WHERE is_in_outbox"):
        abort(503)

    messages = [int(order) for order in cache.lrange("warehouse", 0, -1)]
    return {"charges": sql("SELECT payment FROM charges"), "orders": orders, "warehouse": messages}


if __name__ == "__main__":
    if sys.argv[1:] == ["migrate"]:
        sql(SCHEMA)
    else:
        for kind in UNAVAILABLE:
            app.register_error_handler(kind, lambda error: (str(error), 503))
        threading.Thread(target=relay_outbox, daemon=True).start()
        waitress.serve(app, host="0.0.0.0", port=8000, threads=8)
