"""Measures how many seconds of state machines one core simulates and checks in a second: simulator.py GRUDGE"""

import itertools
import re
import subprocess
import sys
import tempfile

SYSTEMS = ["raft", "zab"]
WORKLOADS = ["register", "lock"]
SEEDS = 100


def speed(grudge: str, system: str, workload: str) -> int:
    with tempfile.TemporaryDirectory() as store:
        options = ["--workload", workload, "--seeds", f"0..{SEEDS}", "--jobs", "1", "--store", store]
        summary = subprocess.run([grudge, "sim", system, *options], check=True, capture_output=True, text=True).stdout

    [ratio] = re.findall(r"(\d+) times as fast", summary)
    return int(ratio)


if __name__ == "__main__":
    print("| system | workload | simulated seconds in a second |\n|---|---|---:|")
    for name, load in itertools.product(SYSTEMS, WORKLOADS):
        print(f"| `{name}` | `{load}` | {speed(sys.argv[1], name, load):,} |", flush=True)
