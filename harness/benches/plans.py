"""Measures how many operations a second a test in Python reaches on Redis, beside Grudge's own clients.

Usage: plans.py GRUDGE
"""

import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

RUNS = 3
OPTIONS = "--faults none --concurrency 10 --rate max --time 5s --json"

SERVER = """
name = "kv"
command = ["redis-server", "--protected-mode", "no", "--save", ""]
client-port = 6379
nodes.usual = 1
"""

PLANS = r"""
import socket
from grudge import Check, Client, Gen, Op, Plan

class Counter(Client):
    def open(self):
        self.socket = socket.create_connection((self.node.host, self.node.port))
        self.answers = self.socket.makefile("rb")

    def invoke(self, op):
        self.socket.sendall(b"INCRBY sum %d\r\n" % op.value)
        return int(self.answers.readline()[1:])

def sums_are_unique(history):
    sums = [add.result for add in history.ok("add")]
    assert len(set(sums)) == len(sums)

def add(dice):
    return Op("add", dice.randint(1, 9))

def keep_adding(dice):
    while True:
        yield add(dice)

drawn = Plan(Counter, main=Gen.draw(add), checks=[Check.invariant(sums_are_unique)])
scripted = Plan(Counter, main=Gen.script(keep_adding), checks=[Check.invariant(sums_are_unique)])
"""

CLIENTS = {
    "built in": "protocol = 'redis'",
    "Gen.draw": "python = 'plans.py:drawn'",
    "Gen.script": "python = 'plans.py:scripted'",
}


def rate(grudge: Path, clients: str) -> float:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "kv.toml").write_text(SERVER + clients)
        Path(folder, "plans.py").write_text(PLANS)
        run = subprocess.run([grudge, "test", "kv.toml", *OPTIONS.split()], cwd=folder, check=True, capture_output=True)

    results = json.loads(run.stdout)
    return float(sum(counts["ok"] + counts["fail"] for counts in results["operations"].values()) / results["seconds"])


if __name__ == "__main__":
    program = Path(sys.argv[1]).resolve()
    rates = {name: statistics.median(rate(program, keys) for _ in range(RUNS)) for name, keys in CLIENTS.items()}

    print("| clients | operations a second | ratio |\n|---|---:|---:|")
    for name, median in rates.items():
        print(f"| {name} | {median:,.0f} | {median / rates['built in']:.2f} |")
