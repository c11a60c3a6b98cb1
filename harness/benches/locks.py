"""How often a lock is acquired and released in a second, by kazoo's recipe and by redis-py's: locks.py GRUDGE"""

import os
import subprocess
import sys
import tempfile
import time
from contextlib import AbstractContextManager
from pathlib import Path

import redis

sys.path.append(str(Path(__file__).parents[1] / "tests/integration/zookeeper"))
from ensemble import Ensemble, die_with_parent, until

WARM_UP_SECONDS = 5
SECONDS = 5


def cycles(lock: AbstractContextManager[object], seconds: float) -> int:
    count = 0
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with lock:
            count += 1
    return count


def report(name: str, lock: AbstractContextManager[object]) -> None:
    cycles(lock, WARM_UP_SECONDS)
    print(f"| {name} | {cycles(lock, SECONDS) / SECONDS:,.0f} |", flush=True)


def of_zookeeper(name: str, is_apache: bool) -> None:
    with Ensemble(is_apache) as ensemble:
        ensemble.start(3)
        report(name, ensemble.client(ensemble.leader()).Lock("/lock"))


def of_redis(name: str, *options: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "socket"
        command = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--dir", folder, *options]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, preexec_fn=die_with_parent) as server:  # noqa: PLW1509
            try:
                until("Redis listens", socket.exists)
                report(name, redis.Redis(unix_socket_path=str(socket)).lock("lock", timeout=10))
            finally:
                server.kill()


if __name__ == "__main__":
    os.environ["GRUDGE"] = sys.argv[1]
    print("| lock | times a second |\n|---|---:|")
    of_zookeeper("zab, three servers", is_apache=False)
    of_zookeeper("ZooKeeper, three servers", is_apache=True)
    of_redis("Redis, one server, in memory")
    of_redis("Redis, one server, with fsync", "--appendonly", "yes", "--appendfsync", "always")
