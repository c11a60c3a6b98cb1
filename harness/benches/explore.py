"""Measures how soon `grudge explore` finds defects that it is told nothing about.

    explore.py GRUDGE sim      every planted bug in simulation, with each mechanism added in turn
    explore.py GRUDGE real     ten planted bugs on real processes, without failpoints
    explore.py GRUDGE museum   the rows of the museum that have a script, without it, each on one core

It prints a table in Markdown. Each finished campaign is appended to the file of --results, and is not run again.
"""

from __future__ import annotations

import argparse
import itertools
import json
import math
import os
import queue
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Any

from museum_rows import HARNESS, findings_of, is_hit, kept_runs, symptom_of

# Each column adds a mechanism to the one before it.
COLUMNS = {
    "usual faults": "settings,episodes,cues,variations,feedback",
    "+ settings": "episodes,cues,variations,feedback",
    "+ episodes": "cues,variations,feedback",
    "+ cues": "variations,feedback",
    "+ variations": "feedback",
    "+ feedback": "",
}

REAL_BUGS = [
    "raft-stale-read",
    "raft-no-fsync",
    "raft-vote-lost",
    "kv-index-early",
    "zab-skip-trunc",
    "zab-snap-memory",
    "zab-epoch-before-log",
    "paxos-own-value",
    "multi-paxos-old-vote",
    "consul-stale-fallback",
]

BUDGETS = {"sim": 60, "real": 300, "museum": 900}

# A simulated campaign is limited by its processor time. On a busy machine it may take so many times as long.
SLOWDOWN = 30

# A search in which another defect has the row's finding goes on for so long. It keeps later runs with that finding only
# if their circumstances differ.
SECONDS_WHILE_HIDDEN = 300

# The interval between two looks at the runs that a search has kept.
POLL_SECONDS = 0.5


@dataclass(frozen=True)
class Campaign:
    """One search for one defect."""

    mode: str
    row: str
    column: str
    seed: int
    budget: int


@dataclass(frozen=True)
class Outcome:
    """The result of a campaign. `seconds` is None if it found nothing."""

    seconds: float | None
    runs: int
    symptom: str


def systems_by_bug() -> dict[str, str]:
    """Returns the first system that has each planted bug."""
    systems: dict[str, str] = {}
    for path in sorted((HARNESS.parent / "nodes" / "systems").glob("*.toml")):
        system = tomllib.loads(path.read_text())
        for bug in system.get("bugs", []) if "like" not in system else []:
            systems.setdefault(bug, system["name"])
    return systems


def scripted_rows() -> list[str]:
    tests = sorted((HARNESS / "museum").glob("*/test.toml"))
    return [test.parent.name for test in tests if "script" in tomllib.loads(test.read_text())]


def arguments(campaign: Campaign) -> list[str]:
    """Returns the arguments of `grudge explore`."""
    budget = campaign.budget * (SLOWDOWN if campaign.mode == "sim" else 1)
    common = ["--seed", str(campaign.seed), "--budget", f"{budget}s"]
    common += ["--shrink", "0s", "--fresh", "--json", "--quiet"]
    if campaign.mode == "museum":
        return [campaign.row, *common]

    planted = [systems_by_bug()[campaign.row], "--bug", campaign.row, "--until-failure", *common]
    if campaign.mode == "real":
        return [*planted, "--real", "--without", "failpoints"]

    without = COLUMNS[campaign.column]
    return [*planted, "--jobs", "1", *(["--without", without] if without else [])]


def search(grudge: str, campaign: Campaign, store: str) -> tuple[dict[str, Any] | None, float]:
    """Runs a campaign, and returns its report and its processor time. It has no report if it used up that time."""
    command = [grudge, "explore", *arguments(campaign), "--store", store]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        if campaign.mode == "sim":
            resource.prlimit(process.pid, resource.RLIMIT_CORE, (0, 0))
            resource.prlimit(process.pid, resource.RLIMIT_CPU, (campaign.budget, campaign.budget + 1))

        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)

    processor = usage.ru_utime + usage.ru_stime
    code = os.waitstatus_to_exitcode(status)
    if code == -signal.SIGXCPU:
        return None, processor

    if code not in (0, 1, 2):
        sys.exit(f"this command has failed: {' '.join(command)}")
    return json.loads(output), processor


def measure_bug(grudge: str, campaign: Campaign, store: str) -> Outcome:
    report, processor = search(grudge, campaign, store)
    if report is None or not report["defects"]:
        return Outcome(None, report["coverage"]["runs"] if report else 0, "")

    sign = report["defects"][0]["signs"][0]
    return Outcome(processor if campaign.mode == "sim" else sign["seconds"], sign["first-run"], symptom_of(sign))


class KeptRuns:
    """The failing runs that a search for a row of the museum keeps in its store."""

    def __init__(self, grudge: str, row: str, store: Path) -> None:
        self.grudge = grudge
        self.row = row
        self.store = store
        self.began = time.monotonic()
        # For each run with the row's finding, whether the row's defect is its cause.
        self.hits: dict[Path, bool] = {}

    def look(self) -> None:
        for run in kept_runs(self.store):
            if run not in self.hits and findings_of(self.row, run):
                self.hits[run] = is_hit(self.grudge, self.row, run)

    def is_settled(self) -> bool:
        """Returns true after a hit, or once another defect hides the row's. Only crashes are told apart by their words."""
        hides = any(not name.startswith("processes") for run in self.hits for name in findings_of(self.row, run))
        is_late = time.monotonic() - self.began > SECONDS_WHILE_HIDDEN
        return (hides and is_late) or any(self.hits.values())


def search_row(campaign: Campaign, kept: KeptRuns) -> dict[str, Any]:
    """Runs a search until it is settled, and returns its report."""
    command = [kept.grudge, "explore", *arguments(campaign), "--store", str(kept.store)]

    with tempfile.TemporaryFile() as output, subprocess.Popen(command, stdout=output) as process:
        while process.poll() is None and not kept.is_settled():
            time.sleep(POLL_SECONDS)
            kept.look()

        process.terminate()
        if process.wait() not in (0, 1, 2):
            sys.exit(f"this command has failed: {' '.join(command)}")

        kept.look()
        output.seek(0)
        return json.load(output)


def measure_row(grudge: str, campaign: Campaign, store: str) -> Outcome:
    """An old release may have other defects with the same finding: after one, the search begins anew in the time left."""
    spent = 0.0
    runs = 0
    others: set[str] = set()

    for seed in itertools.count(campaign.seed, 1000):
        kept = KeptRuns(grudge, campaign.row, Path(store).resolve() / f"{campaign.row}-{seed}")
        report = search_row(replace(campaign, budget=math.ceil(campaign.budget - spent), seed=seed), kept)

        # A world that had to be given up has taken some of the time. The store was made when the search began there.
        spent += max(0.0, datetime.fromisoformat(report["started"]).timestamp() - kept.store.stat().st_mtime)

        for sign in sorted((sign for it in report["defects"] for sign in it["signs"]), key=lambda it: it["seconds"]):
            if kept.hits.get(Path(sign["run"]).resolve()) and spent + sign["seconds"] <= campaign.budget:
                return Outcome(spent + sign["seconds"], runs + sign["first-run"], symptom_of(sign))
            others.add(symptom_of(sign))

        spent += report["seconds"]
        runs += report["coverage"]["runs"]
        if spent >= campaign.budget or not kept.is_settled():
            break

    return Outcome(None, runs, ", ".join(sorted(others)))


def measure(grudge: str, campaign: Campaign, keep: str | None) -> Outcome:
    with tempfile.TemporaryDirectory() as temporary:
        return (measure_row if campaign.mode == "museum" else measure_bug)(grudge, campaign, keep or temporary)


def median(outcomes: list[Outcome]) -> float:
    return statistics.median(math.inf if outcome.seconds is None else outcome.seconds for outcome in outcomes)


def cell(outcomes: list[Outcome]) -> str:
    """Formats the median, with the number of hits unless all campaigns had one."""
    hits = sum(outcome.seconds is not None for outcome in outcomes)
    text = "–" if math.isinf(median(outcomes)) else f"{median(outcomes):.1f}"
    return text if hits in (0, len(outcomes)) else f"{text} ({hits} of {len(outcomes)})"


def print_table(rows: list[str], columns: list[str], outcomes: dict[Campaign, Outcome]) -> None:
    def of(row: str, column: str) -> list[Outcome]:
        return [outcome for campaign, outcome in outcomes.items() if (campaign.row, campaign.column) == (row, column)]

    print("| defect | " + " | ".join(columns) + " |")
    print("|---|" + "---:|" * len(columns))
    for row in rows:
        print(f"| `{row}` | " + " | ".join(cell(of(row, column)) for column in columns) + " |")

    found = (sum(math.isfinite(median(of(row, column))) for row in rows) for column in columns)
    print("| **found** | " + " | ".join(f"{count} of {len(rows)}" for count in found) + " |")

    # A campaign without a hit counts with its whole budget.
    def mean(column: str) -> float:
        return statistics.mean(it.seconds or key.budget for key, it in outcomes.items() if key.column == column)

    print("| **mean** | " + " | ".join(f"{mean(column):.1f}" for column in columns) + " |")


def print_summary(outcomes: dict[Campaign, Outcome]) -> None:
    found = [outcome.seconds for outcome in outcomes.values() if outcome.seconds is not None]
    missed = sorted({f"`{campaign.row}`" for campaign, outcome in outcomes.items() if outcome.seconds is None})
    times = f"{median(list(outcomes.values())):.1f} s | {max(found, default=math.inf):.0f} s"

    print("| found | missed | median | hardest of those found |\n|---|---|---:|---:|")
    print(f"| {len(found)} of {len(outcomes)} | {', '.join(missed) or 'none'} | {times} |")


def take_core(free: queue.SimpleQueue[int]) -> None:
    """Binds this thread and its searches to a core. Their time then bounds the processor time of all their nodes."""
    os.sched_setaffinity(0, {free.get_nowait()})


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=BUDGETS)
    parser.add_argument("--only", nargs="+", help="these bugs or rows")
    parser.add_argument("--columns", nargs="+", choices=COLUMNS, default=list(COLUMNS))
    parser.add_argument("--campaigns", type=int, default=5)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--budget", type=int, help="seconds of each campaign")
    parser.add_argument("--jobs", type=int, help="campaigns at a time")
    parser.add_argument("--results", type=Path, default=Path(os.devnull))
    parser.add_argument("--keep", help="a store in which to keep the failing runs")
    parser.add_argument("--summary", action="store_true", help="print one row for all campaigns")
    return parser.parse_args()


def main() -> None:
    options = parse_arguments()
    all_rows = {"sim": list(systems_by_bug()), "real": REAL_BUGS, "museum": scripted_rows()}
    rows = options.only or all_rows[options.mode]
    columns = options.columns if options.mode == "sim" else ["seconds"]
    budget = options.budget or BUDGETS[options.mode]

    seeds = range(options.first_seed, options.first_seed + options.campaigns)
    campaigns = [
        Campaign(options.mode, row, column, seed, budget) for seed in seeds for column in columns for row in rows
    ]

    lines = map(json.loads, options.results.read_text().splitlines() if options.results.exists() else [])
    earlier = {Campaign(**line["campaign"]): Outcome(**line["outcome"]) for line in lines}

    def outcome_of(campaign: Campaign) -> Outcome:
        if campaign in earlier:
            return earlier[campaign]

        outcome = measure(options.grudge, campaign, options.keep)
        with options.results.open("a") as file:
            print(json.dumps({"campaign": asdict(campaign), "outcome": asdict(outcome)}), file=file)
        return outcome

    # A search on real processes fills the machine by itself.
    cores = sorted(os.sched_getaffinity(0))
    jobs = options.jobs or (1 if options.mode == "real" else len(cores))

    free: queue.SimpleQueue[int] = queue.SimpleQueue()
    for job in range(jobs):
        free.put(cores[job % len(cores)])

    with ThreadPoolExecutor(jobs, initializer=(lambda: take_core(free)) if options.mode == "museum" else None) as pool:
        outcomes = dict(zip(campaigns, pool.map(outcome_of, campaigns), strict=True))

    if options.summary:
        print_summary(outcomes)
    else:
        print_table(rows, columns, outcomes)


if __name__ == "__main__":
    main()
