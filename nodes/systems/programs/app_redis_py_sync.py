"""Payments through the blocking client of redis-py."""

import redis
from app_web import serve

db = redis.Redis(host="redis", socket_timeout=1)


def pay(number: int) -> None:
    db.rpush("ledger", -number, number)


def ledger(_: int) -> list[int]:
    return [int(entry) for entry in db.execute_command("LRANGE", "ledger", 0, -1)]


serve(pay=pay, ledger=ledger)
