#!/usr/bin/env python3
"""Measures `grudge check` on the logs of ten hosts whose clocks differ.

The logs are those of a correct key-value service, in which each request takes effect at some moment between its start
and its end. With `--stale`, one host answers one read of a register with the value from before its own last write.
"""

import argparse
import heapq
import json
import random
import subprocess
import tempfile
from collections import defaultdict, deque
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

HOSTS = 10
MILLISECOND = 1_000_000
SKEW = 50 * MILLISECOND


@dataclass(frozen=True)
class Service:
    """The load of a service, and the flaws of its clocks."""

    keys: int = 1000
    # The clients of each host. Each makes one request at a time.
    clients: int = 2
    # The share of the writes that are deletions, so that a value is written more than once.
    deletions: float = 0.0
    # The share of the writes whose answer is lost.
    timeouts: float = 0.0
    # Nanoseconds that a clock gains or loses in a millisecond.
    drift: float = 0.0
    # The number of different values; 0 if each is written once.
    values: int = 0
    # True if each key is a queue instead of a register.
    has_queues: bool = False


SERVICES = {
    "plain": Service(),
    "hot-keys": Service(keys=10),
    "many-keys": Service(keys=200_000),
    "many-clients": Service(clients=20),
    "deletions": Service(deletions=0.1, timeouts=0.01),
    "drift": Service(drift=20),
    "five-values": Service(keys=10, values=5),
    "five-values-one-key": Service(keys=1, clients=1, values=5),
    "queue": Service(keys=1, has_queues=True),
}


def use_queue(queue: deque[str], new: str, rng: random.Random) -> tuple[str, str]:
    """Returns the name and the value of an operation."""
    if rng.random() < 0.5:
        queue.append(new)
        return "enqueue", new
    return "dequeue", queue.popleft() if queue else ""


def write_logs(folder: Path, service: Service, rows: int, is_stale: bool) -> list[Path]:
    rng = random.Random(1)
    offsets = [rng.randrange(10 * MILLISECOND, 40 * MILLISECOND) for _ in range(HOSTS)]
    drifts = [rng.uniform(-service.drift, service.drift) / MILLISECOND for _ in range(HOSTS)]
    paths = [folder / f"host-{host}.csv" for host in range(HOSTS)]

    def request(client: int, after: int) -> tuple[int, int, int]:
        start = after + rng.randrange(1, 2 * MILLISECOND)
        return start + rng.randrange(MILLISECOND), start, client

    def by_clock(host: int, time: int) -> int:
        drift = max(-10 * MILLISECOND, min(10 * MILLISECOND, int(time * drifts[host])))
        return time + offsets[host] + drift

    pending = sorted(request(client, 0) for client in range(HOSTS * service.clients))
    values: dict[int, str] = {}
    queues: dict[int, deque[str]] = defaultdict(deque)
    overwritten: tuple[int, int, str] | None = None

    with ExitStack() as stack:
        files = [stack.enter_context(path.open("w")) for path in paths]
        for file in files:
            file.write("process,type,f,key,value,start,end\n")

        for row in range(rows):
            effect, start, client = heapq.heappop(pending)
            end = effect + rng.randrange(MILLISECOND)
            heapq.heappush(pending, request(client, end))

            key, outcome = rng.randrange(service.keys), "ok"
            new = str(rng.randint(1, service.values) if service.values else row + 1)
            if service.has_queues:
                f, value = use_queue(queues[key], new, rng)
            elif overwritten and overwritten[0] == client:
                f, (_, key, value), overwritten = "read", overwritten, None
            elif rng.random() < 0.5:
                f, value = "read", values.get(key, "")
            else:
                f, value = ("delete", "") if rng.random() < service.deletions else ("write", new)
                outcome = "info" if rng.random() < service.timeouts else "ok"
                if is_stale and row > rows // 2 and values.get(key) and outcome == "ok":
                    is_stale, overwritten = False, (client, key, values[key])
                values[key] = value

            host = client % HOSTS
            files[host].write(f"{client},{outcome},{f},{key},{value},{by_clock(host, start)},{by_clock(host, end)}\n")

    return paths


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("grudge", type=Path)
    parser.add_argument("services", nargs="*", help=f"some of: {', '.join(SERVICES)}")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--stale", action="store_true")
    parser.add_argument("--keep", type=Path, help="write the logs below this folder, and leave them there")
    options = parser.parse_args()

    print("| service | verdict | seconds | MB |\n|---|---|---:|---:|")
    for name in options.services or SERVICES:
        with tempfile.TemporaryDirectory() as temporary:
            folder = (options.keep or Path(temporary)) / name
            folder.mkdir(parents=True, exist_ok=True)
            logs = write_logs(folder, SERVICES[name], options.rows, options.stale)

            command = [options.grudge, "check", "--json", "--clock-skew", f"{SKEW}ns", *logs]
            [result] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
            megabytes = result["peak_memory_bytes"] / 1e6
            print(f"| `{name}` | {result['verdict']} | {result['seconds']:.1f} | {megabytes:.0f} |", flush=True)


if __name__ == "__main__":
    main()
