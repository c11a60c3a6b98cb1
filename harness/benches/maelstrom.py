"""Measures how many requests a second `echo` reaches, and the time from the command to the first operation.

Usage: maelstrom.py GRUDGE [NODE]. Without a program of your own as NODE, a small one in Python is used.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

RUNS = 5

ECHO = """#!/usr/bin/env python3
import json, sys
for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    body.update(type=body["type"] + "_ok", in_reply_to=body.pop("msg_id"))
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": body}), flush=True)
"""


def command(grudge: str, node: str, store: str, options: str) -> list[str]:
    return [grudge, "maelstrom", "test", "-w", "echo", "--bin", node, "--store", store, "--json", *options.split()]


def rate(grudge: str, node: str, clients: int) -> float:
    with tempfile.TemporaryDirectory() as store:
        line = command(grudge, node, store, f"--node-count 1 --concurrency {clients} --rate max --time-limit 3")
        results = json.loads(subprocess.run(line, check=True, capture_output=True).stdout)
    return float(results["operations"]["echo"]["ok"] / results["seconds"])


def seconds_to_first_operation(grudge: str, node: str, nodes: int) -> float:
    with tempfile.TemporaryDirectory() as store:
        history = Path(store, "maelstrom-echo/latest/history.csv")
        line = command(grudge, node, store, f"--node-count {nodes} --time-limit 0.2")

        begun = time.monotonic()
        with subprocess.Popen(line, stdout=subprocess.DEVNULL) as run:
            while not (history.exists() and "invoke" in history.read_text()):
                if run.poll() is not None:
                    sys.exit("the run has ended without an operation")
                time.sleep(0.001)
            return time.monotonic() - begun


def measure(grudge: str, node: str) -> None:
    print("| clients | requests a second |\n|---:|---:|")
    for clients in (1, 16, 64):
        median = statistics.median(rate(grudge, node, clients) for _ in range(RUNS))
        print(f"| {clients} | {median:,.0f} |")

    print("\n| nodes | seconds until the first operation |\n|---:|---:|")
    for nodes in (1, 5, 25):
        median = statistics.median(seconds_to_first_operation(grudge, node, nodes) for _ in range(RUNS))
        print(f"| {nodes} | {median:.2f} |")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        default = Path(folder, "echo.py")
        default.write_text(ECHO)
        default.chmod(0o755)
        measure(sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else str(default))
