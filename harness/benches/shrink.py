"""Measures whether the small tests of `grudge shrink` fail again, and whether reports draw the faults that matter.

    shrink.py GRUDGE planted   each planted bug in simulation, from the first failing seed of its hunt
    shrink.py GRUDGE museum    ten rows of the museum, on real processes

A small test has only faults that it needs. So the report of its run must draw each of them that came before the
violation, and the report of the original run must draw a fault of each of those kinds. A violation without a
counterexample, such as a crash, has no such drawing; there the table "What led up to it" counts.

It prints a table in Markdown.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from triage import HARNESS, grudge_json, is_failure

ROWS = [
    "etcd-14370",
    "etcd-13766",
    "postgres-write-skew",
    "postgres-asynchronous-commit",
    "mariadb-26642",
    "redis-empty-master",
    "redis-11004",
    "redis-5177",
    "nats-7549",
    "zookeeper-3056",
]

# The defaults of a hunt, where they differ from those of a test file.
HUNT_DEFAULTS = {"nodes": 5, "concurrency": 10, "rate": 100.0}
MAX_SEEDS = 2000
MAX_REAL_RUNS = 5
REAL_REPETITIONS = 5


@dataclass(frozen=True)
class Outcome:
    """What became of one failure."""

    finding: str
    faults: int
    claim: str
    failed: int
    runs: int
    is_drawn_in_small: bool
    is_drawn_in_original: bool


def results_of(run: Path) -> Any:
    return json.loads((run / "results.json").read_text())


def newest_run(store: Path) -> Path:
    return next(store.glob("*/latest")).resolve()


def simulated_failure(grudge: str, bug: str, folder: Path) -> Path | None:
    """Runs the scenario of a bug's hunt with one seed after the other, and returns the first run that fails."""
    row = HARNESS / "planted" / bug
    text = (row / "row.toml").read_text()
    scenario = tomllib.loads(text)["hunt"]["sim"]
    system = tomllib.loads((row / "test.toml").read_text())["system"]

    defaults = "".join(f"{key} = {value}\n" for key, value in HUNT_DEFAULTS.items() if key not in scenario)
    own = text.split("[hunt.sim]")[1].split("[hunt.real]")[0].replace("[hunt.sim.", "[")
    (folder / "test.toml").write_text(f"system = '{system}'\nbugs = ['{bug}']\n{defaults}{own}")

    faults = [] if scenario.keys() & {"faults", "script"} else ["--faults", "usual"]
    for first in range(0, MAX_SEEDS, 4):
        command = ["sim", folder / "test.toml", *faults, "--store", folder / "sweeps"]
        sweep = grudge_json(grudge, *command, "--seeds", f"{first}..{first + 4}", "--jobs", "1")

        for failure in (it for it in sweep["failures"] if is_failure(it["triage"])):
            grudge_json(grudge, *command[:-1], folder / "original", "--seed", str(failure["seeds"][0]))
            return newest_run(folder / "original")
    return None


def real_failure(grudge: str, row: str, folder: Path) -> Path | None:
    for _ in range(MAX_REAL_RUNS):
        results = grudge_json(grudge, "test", row, "--store", folder / "original")
        if results and is_failure(results.get("triage")):
            return newest_run(folder / "original")
    return None


def drawn_faults(run: Path) -> list[Any]:
    """Returns the faults of a run that its report draws in a counterexample, or else lists before the violation."""
    page = (run / "report.html").read_text()
    counterexample = page.split("<h2>What led up to it")[0]
    labels = re.findall(r'<g class="band">.*?<text[^>]*>(.*?)</text>', counterexample)
    if '<g class="operation"' not in counterexample:
        labels = re.findall(r"<b>Fault: </b>(.*?)</td>", page)

    def is_drawn(fault: Any) -> bool:
        return any(re.search(rf"(from|at) {fault['start']:.1f} s", label) for label in labels if "further" not in label)

    return [fault for fault in results_of(run)["faults"] if is_drawn(fault)]


def faults_before_violation(run: Path) -> list[Any]:
    results = results_of(run)
    ends = [
        check["witness"]["events"][-1]["time"] / 1e9 if check["witness"]["events"] else check.get("moment")
        for check in results["judgements"]
        if "witness" in check and not check["finding"]
    ]
    moment = min((end for end in ends if end is not None), default=results["seconds"])
    return [fault for fault in results["faults"] if fault["receipt"] and fault["start"] <= moment]


def shows_any(results: Any, findings: list[str]) -> bool:
    """Returns true if a run has failed the check of one of these findings."""
    failed = (check["checker"] for check in results["judgements"] if "witness" in check and not check["finding"])
    return any(finding.split(": ")[0] == check for check in failed for finding in findings)


def measure(options: argparse.Namespace, name: str) -> Outcome | str:
    """Returns the outcome, or the step at which there was none."""
    is_real = options.mode == "museum"
    folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=options.store))
    original = (real_failure if is_real else simulated_failure)(options.grudge, name, folder)
    if original is None:
        return "no run has failed"

    small = folder / "small.toml"
    command = [options.grudge, "--quiet", "shrink", original, "--budget", options.budget, "--output", small]
    command += ["--tries", options.tries] if options.tries else []
    if subprocess.run(command, capture_output=True, check=False).returncode != 0:
        return "not reproduced, and no test was written"

    text = small.read_text()
    findings = re.findall(r"^# finding: (.*)", text, re.MULTILINE)
    runs = REAL_REPETITIONS if is_real else 1
    failed = []

    for number in range(runs):
        store = folder / f"again-{number}"
        results = grudge_json(options.grudge, "test" if is_real else "sim", small, "--store", store)
        if results and shows_any(results, findings):
            failed.append(newest_run(store))

    shown = failed[0] if failed else None
    # Of a script that is repeated, only the last round is needed.
    steps = len(tomllib.loads(text).get("script", []))
    needed = faults_before_violation(shown)[-steps:] if shown and steps else []
    return Outcome(
        finding=results_of(original)["triage"]["shape"],
        faults=steps,
        claim="".join(re.findall(r"^# failed in (\d+ of \d+)", text, re.MULTILINE)),
        failed=len(failed),
        runs=runs,
        is_drawn_in_small=all(fault in drawn_faults(shown) for fault in needed) if shown else not steps,
        is_drawn_in_original={it["kind"] for it in needed} <= {it["kind"] for it in drawn_faults(original)},
    )


def line(name: str, outcome: Outcome | str) -> str:
    if isinstance(outcome, str):
        return f"| `{name}` | {outcome} | | | | | |"

    drawn = ["yes" if is_drawn else "no" for is_drawn in (outcome.is_drawn_in_small, outcome.is_drawn_in_original)]
    cells = [outcome.finding, str(outcome.faults), outcome.claim, f"{outcome.failed} of {outcome.runs}", *drawn]
    return f"| `{name}` | " + " | ".join(cells) + " |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=["planted", "museum"])
    parser.add_argument("--only", nargs="+", help="these bugs or rows")
    parser.add_argument("--budget", default="5m", help="the time for each shrink")
    parser.add_argument("--tries", help="the seeds or runs for each candidate")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--store", type=Path, default=Path("store/shrink"))
    options = parser.parse_args()
    options.store.mkdir(parents=True, exist_ok=True)

    bugs = sorted(row.name for row in HARNESS.glob("planted/*"))
    names = options.only or (ROWS if options.mode == "museum" else bugs)

    print("| defect | finding | steps | says that it failed in | failed again | drawn | drawn in the original |")
    print("|---|---|---:|---:|---:|---|---|")
    with ThreadPoolExecutor(options.jobs) as pool:
        for text in pool.map(lambda name: line(name, measure(options, name)), names):
            print(text, flush=True)


if __name__ == "__main__":
    main()
