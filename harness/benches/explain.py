"""Measures whether the faults that `grudge explain` names reproduce a failure by themselves.

    explain.py GRUDGE planted   each planted bug in simulation, from the first failing seed of its hunt
    explain.py GRUDGE museum    ten rows of the museum, as simulated programs or with --real on real processes

It explains a failed run, and then runs the test that has only the named faults. That has to fail with a finding of the
first run: a simulation at once, and real processes in one of five runs.

It prints a table in Markdown, and exits with 1 if a failure was not explained or not reproduced.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from shrink import (
    REAL_REPETITIONS,
    newest_run,
    real_failure,
    results_of,
    simulated_failure,
)
from triage import HARNESS, grudge_json, is_failure

POLL_SECONDS = 0.2

# Rows with a script, which fail both in simulation and on real processes.
ROWS = [
    "etcd-10219",
    "etcd-14370",
    "etcd-17780",
    "nats-4195",
    "nats-7678",
    "nats-8101",
    "pysyncobj-cleared-journal",
    "redis-11004",
    "redis-11973",
    "redis-5177",
]


@dataclass(frozen=True)
class Outcome:
    """What became of one failure."""

    faults: int
    named: list[str]
    substitutes: int
    failed: int
    runs: int


def simulated_row(grudge: str, row: str, folder: Path) -> Path | None:
    for seed in range(3):
        results = grudge_json(grudge, "sim", row, "--seed", str(seed), "--store", folder / "original")
        if results and is_failure(results.get("triage")):
            return newest_run(folder / "original")
    return None


def failed_checks(results: Any) -> set[str]:
    return {check["checker"] for check in results["judgements"] if "witness" in check and not check["finding"]}


def explain(options: argparse.Namespace, run: Path) -> Any:
    """For state machines, `explain` goes on to the decisive event once it has named the faults. That is cut short."""
    command = [options.grudge, "--quiet", "explain", run, "--budget", options.budget, "--jobs", "1", "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        while options.mode == "planted" and process.poll() is None:
            if (run / "explained.toml").exists():
                process.terminate()
                break
            time.sleep(POLL_SECONDS)

        return json.loads(process.communicate()[0] or "{}")


def measure(options: argparse.Namespace, name: str) -> Outcome | str:
    """Returns the outcome, or the step at which there was none."""
    folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=options.store))
    fail = simulated_failure if options.mode == "planted" else real_failure if options.real else simulated_row
    original = fail(options.grudge, name, folder)
    if original is None:
        return "no run has failed"

    explanation = explain(options, original)
    needs = explanation.get("needs", explanation)
    if "test" not in needs:
        return "no faults were named"

    command, runs = ("test", REAL_REPETITIONS) if options.real else ("sim", 1)
    failed = 0
    for _ in range(runs):
        again = grudge_json(options.grudge, command, original / needs["test"], "--store", folder / "again")
        failed += bool(again and failed_checks(again) & failed_checks(results_of(original)))

    named = [part for part in needs["parts"] if "kind" in part]
    return Outcome(
        faults=len(named) + len(needs.get("left-out", [])),
        named=[part["kind"] for part in named],
        substitutes=sum(len(part.get("instead", [])) for part in named),
        failed=failed,
        runs=runs,
    )


def line(name: str, outcome: Outcome | str) -> str:
    if isinstance(outcome, str):
        return f"| `{name}` | | {outcome} | | |"

    named = ", ".join(outcome.named) or "none"
    return f"| `{name}` | {outcome.faults} | {named} | {outcome.substitutes} | {outcome.failed} of {outcome.runs} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=["planted", "museum"])
    parser.add_argument("--real", action="store_true", help="run the rows of the museum on real processes")
    parser.add_argument("--only", nargs="+", help="these bugs or rows")
    parser.add_argument("--budget", default="30m", help="the time for each explanation")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--store", type=Path, default=Path("store/explain"))
    options = parser.parse_args()
    if options.real and options.mode == "planted":
        parser.error("--real needs the mode museum")
    options.store.mkdir(parents=True, exist_ok=True)

    bugs = sorted(row.name for row in HARNESS.glob("planted/*"))
    names = options.only or (ROWS if options.mode == "museum" else bugs)

    print("| defect | faults of the run | named | substitutes | failed with only these |")
    print("|---|---:|---|---:|---:|")
    reproduced = 0
    with ThreadPoolExecutor(options.jobs) as pool:
        for name, outcome in zip(names, pool.map(lambda name: measure(options, name), names), strict=True):
            print(line(name, outcome), flush=True)
            reproduced += isinstance(outcome, Outcome) and outcome.failed > 0

    print(f"\nThe named faults have reproduced {reproduced} of {len(names)} failures.")
    sys.exit(int(reproduced < len(names)))


if __name__ == "__main__":
    main()
