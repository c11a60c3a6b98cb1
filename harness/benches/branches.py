"""Compares what two builds get out of their CPU time with simulated programs.

    branches.py GRUDGE BEFORE search   checked runs with a fault, and crash points, in a CPU minute of a search
    branches.py GRUDGE BEFORE shrink   CPU seconds in which `grudge shrink` gets through with a row of the museum

Both builds run at the same time with one job each, so that they meet the same machine. That needs two idle cores, and
cgroups as `defects.py` does. It prints a table in Markdown.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from defects import measured

SYSTEMS = ["etcd", "postgres", "zookeeper"]

# The failure of the README, and five further rows. The release 1325b1d has them, too, and they fail in simulation
# with the seed 0.
ROWS = ["etcd-14370", "redis-5177", "pysyncobj-cleared-journal", "nats-4195", "mariadb-26642", "redis-11004"]


@dataclass(frozen=True)
class Figure:
    name: str
    value: float


def cpu_seconds(command: list[str], expected: set[int]) -> float:
    with measured(command) as running:
        if running.process.wait() not in expected:
            sys.exit(f"`{' '.join(command)}` has ended with {running.error() or running.process.returncode}")
        return running.cgroup.seconds()


def search(grudge: str, system: str, options: argparse.Namespace, store: Path) -> list[Figure]:
    command = [grudge, "explore", system, "--programs", "--jobs", "1", "--fresh", "--shrink", "0s", "--quiet"]
    command += ["--seed", str(options.seed), "--budget", options.budget, "--store", str(store)]
    minutes = cpu_seconds(command, {0, 1, 2}) / 60

    report = json.loads(next(store.glob("*/latest/explore.json")).read_text())
    crash_points = (report.get("crash-points") or {}).get("tried", [])
    return [
        Figure("runs with a fault in a CPU minute", report["coverage"]["runs-with-faults"] / minutes),
        Figure("crash points in a CPU minute", len(crash_points) / minutes),
    ]


def shrink(grudge: str, row: str, _: argparse.Namespace, store: Path) -> list[Figure]:
    first = subprocess.run([grudge, "sim", row, "--seed", "0", "--store", store], capture_output=True, check=False)
    if first.returncode != 1:
        sys.exit(f"`{grudge} sim {row} --seed 0` has not failed, but ended with {first.returncode}")

    run = next(store.glob("*/latest"))
    command = [grudge, "shrink", str(run), "--jobs", "1", "--budget", "2h", "--output", str(store / "small.toml")]
    return [Figure("CPU seconds", cpu_seconds(command, {0}))]


Measure = Callable[[str, str, argparse.Namespace, Path], list[Figure]]
MODES: dict[str, tuple[Measure, list[str]]] = {"search": (search, SYSTEMS), "shrink": (shrink, ROWS)}


def compare(measure: Measure, name: str, options: argparse.Namespace) -> None:
    def of_build(grudge: str) -> list[Figure]:
        with tempfile.TemporaryDirectory() as store:
            return measure(grudge, name, options, Path(store))

    with ThreadPoolExecutor(2) as pool:
        earlier, present = pool.map(of_build, [options.before, options.grudge])

    for before, now in zip(earlier, present, strict=True):
        ratio = f"{now.value / before.value:.2f}" if before.value else "-"
        print(f"| `{name}` | {now.name} | {before.value:.1f} | {now.value:.1f} | {ratio} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("before")
    parser.add_argument("mode", choices=MODES)
    parser.add_argument("--only", help="other systems or rows, with commas")
    parser.add_argument("--budget", default="10m", help="that of each search")
    parser.add_argument("--seed", type=int, default=1, help="that of each search")
    options = parser.parse_args()

    measure, usual = MODES[options.mode]
    print("| test | figure | before | now | ratio |\n|---|---|---:|---:|---:|")
    for name in options.only.split(",") if options.only else usual:
        compare(measure, name, options)


if __name__ == "__main__":
    main()
