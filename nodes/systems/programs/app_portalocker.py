"""Turns under a lock of Portalocker in Redis."""

import json
import os
import time

import redis
from app_web import serve
from portalocker import RedisLock  # type: ignore[import-not-found]

STEPS = 5
STEP_SECONDS = 0.04

db = redis.Redis(host="redis")


def turn(_: int) -> None:
    with RedisLock("turn", connection=db):
        start = db.incr("clock")
        print(f"turn begins at {start}", flush=True)
        for _ in range(STEPS):
            time.sleep(STEP_SECONDS)
        end = db.incr("clock")

    # A turn counts only if the lock has reported no error.
    db.sadd("turns", json.dumps([start, end]))


def turns(_: int) -> object:
    return sorted(json.loads(turn) for turn in db.sscan_iter("turns"))


try:
    serve(turn=turn, turns=turns)
except KeyboardInterrupt:
    # This is how Portalocker says that a lock is lost. No thread may finish its turn then.
    os._exit(1)
