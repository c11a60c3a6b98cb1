"""Measures the simulation of programs.

    programs.py GRUDGE speed [SYSTEM ...]      simulated seconds for each CPU second
    programs.py GRUDGE repeat [SYSTEM ...]     runs seeds with all faults twice, and compares their histories
    programs.py GRUDGE museum [ROW ...]        searches a seed for each row, repeats it, and runs its control

A SYSTEM is a name or a file, with further options of `grudge sim` in the same argument.
"""

import argparse
import json
import resource
import shlex
import subprocess
import tempfile
import zlib
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

MUSEUM = Path(__file__).parent / "../museum"

TIMED = ["etcd --nodes 3", "nats-kv --nodes 3", "zookeeper --nodes 3", "postgres", "redis"]
REPEATED = ["etcd", "etcd@3.5.1", "nats", "redis-sentinel", "zookeeper", "postgres", "pysyncobj", "antietcd", "raft"]


@dataclass
class Run:
    """The results of a run, or the message of one that could not be made."""

    results: dict[str, Any] | None
    error: str
    history: int

    @property
    def verdict(self) -> str:
        return str(self.results["verdict"]) if self.results else "error"

    @property
    def world(self) -> dict[str, Any]:
        return dict(self.results["environment"]["world"]) if self.results else {}

    @property
    def identity(self) -> tuple[str | None, int]:
        return self.world.get("digest"), self.history

    @property
    def reason(self) -> str:
        return " ".join((self.results.get("reason", "") if self.results else self.error).split())[:300]

    def shows_its_row(self) -> bool:
        return bool(self.results and self.results.get("museum", {}).get("outcome") == "shown")


def simulate(grudge: str, test: str, seed: int) -> Run:
    with tempfile.TemporaryDirectory() as store:
        line = [grudge, "sim", "--programs", *shlex.split(test), "--seed", str(seed), "--store", store, "--json"]
        ended = subprocess.run(line, capture_output=True, text=True, check=False)
        if not ended.stdout:
            return Run(None, ended.stderr, 0)

        history = next(Path(store).glob("*/latest/history.csv")).read_bytes()
        return Run(json.loads(ended.stdout), "", zlib.crc32(history))


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def speed(options: argparse.Namespace, system: str) -> Iterator[str]:
    """Counts all that the command does, from the start of the cluster to the report."""
    simulated, calls, used = 0.0, 0, 0.0
    for seed in range(options.seeds):
        before = cpu_seconds()
        run = simulate(options.grudge, f"{system} --time 60s --rate 20", seed)
        if run.results:
            runs = 2 if "has-repeated" in run.world else 1
            simulated += runs * run.world["seconds"]
            calls += runs * run.world["calls"]
            used += cpu_seconds() - before

    if not simulated:
        yield f"does not run: {run.reason}"
    else:
        yield f"{simulated / used:.1f} simulated seconds for each CPU second, {calls / simulated:.0f} calls in each"


def repeat(options: argparse.Namespace, system: str) -> Iterator[str]:
    verdicts: Counter[str] = Counter()
    different = 0
    for seed in range(options.seeds):
        first = simulate(options.grudge, f"{system} --faults all", seed)
        verdicts[first.verdict] += 1
        if first.verdict != "valid":
            yield f"seed {seed} is {first.verdict}: {first.reason}"

        if simulate(options.grudge, f"{system} --faults all", seed).identity != first.identity:
            different += 1
            yield f"seed {seed} DIFFERS"
    yield f"{options.seeds - different} of {options.seeds} seeds are the same twice; {dict(verdicts)}"


def museum(options: argparse.Namespace, row: str) -> Iterator[str]:
    for seed in range(options.seeds):
        found = simulate(options.grudge, row, seed)
        if found.shows_its_row():
            break
    else:
        yield f"not found in {options.seeds} seeds; the last is {found.verdict}: {found.reason}"
        return

    same = sum(simulate(options.grudge, row, seed).identity == found.identity for _ in range(options.repeats))
    yield f"found with seed {seed}, the same in {same} of {options.repeats} repetitions"

    control = f"{row} {(found.results or {})['museum']['row']['control']}"
    controls = [simulate(options.grudge, control, seed) for seed in range(options.controls)]
    yield f"{sum(run.verdict == 'valid' for run in controls)} of {options.controls} controls are clean"
    yield from (f"control {seed}: {run.reason}" for seed, run in enumerate(controls) if run.verdict != "valid")


def main() -> None:
    modes = {
        "speed": (speed, TIMED, 4),
        "repeat": (repeat, REPEATED, 100),
        "museum": (museum, sorted(row.name for row in MUSEUM.iterdir()), 5),
    }

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=modes)
    parser.add_argument("subjects", nargs="*")
    parser.add_argument("--seeds", type=int, help="the seeds for each system or row")
    parser.add_argument("--repeats", type=int, default=10, help="the repetitions of a row that was found")
    parser.add_argument("--controls", type=int, default=20, help="the seeds of its control")
    parser.add_argument("--jobs", type=int, default=1, help="the systems or rows at a time; not for `speed`")
    options = parser.parse_intermixed_args()

    measure, usual_subjects, usual_seeds = modes[options.mode]
    options.seeds = options.seeds or usual_seeds

    def report(subject: str) -> None:
        for line in measure(options, subject):
            print(f"{subject}: {line}", flush=True)

    with ThreadPoolExecutor(1 if measure is speed else options.jobs) as pool:
        list(pool.map(report, options.subjects or usual_subjects))


if __name__ == "__main__":
    main()
