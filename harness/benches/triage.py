"""Measures whether a defect keeps its fingerprint, and whether a recorded failure comes back in a replay.

    triage.py GRUDGE planted   the fingerprints of each planted bug in simulation, under its script
    triage.py GRUDGE museum    those of each row of the museum, on real processes
    triage.py GRUDGE replay    replays the first failure of each row from a copy of its folder

It prints a table in Markdown. Runs on real processes stay in --store, and are not made again.
"""

from __future__ import annotations

import argparse
import json
import shutil
import subprocess
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

HARNESS = Path(__file__).resolve().parent.parent

# The share of a defect's failures that its most frequent fingerprint should have.
STABLE = 0.8
REPLAY_TRIES = 3


def grudge_json(grudge: str, *arguments: str | Path) -> Any:
    """Returns what a command prints, or None if it has no result."""
    ended = subprocess.run([grudge, "--quiet", *arguments, "--json"], capture_output=True, check=False)
    return json.loads(ended.stdout) if ended.returncode in (0, 1, 2) else None


def is_failure(triage: dict[str, str] | None) -> bool:
    return triage is not None and triage["class"] in ("violation", "liveness")


def simulated_shapes(grudge: str, bug: str, seeds: int) -> Counter[str]:
    script = HARNESS / "planted" / bug / "test.toml"
    with tempfile.TemporaryDirectory() as store:
        sweep = grudge_json(grudge, "sim", script, "--seeds", f"0..{seeds}", "--jobs", "1", "--store", store)
    return Counter({it["triage"]["shape"]: len(it["seeds"]) for it in sweep["failures"] if is_failure(it["triage"])})


def real_failures(grudge: str, test: str, runs: int, store: Path) -> list[Path]:
    """Runs a test until its store has so many runs, and returns the folders of those that have failed."""
    store = store / Path(test).stem
    results = "*/2*/results.json"
    for _ in range(runs - len(list(store.glob(results)))):
        grudge_json(grudge, "test", test, "--store", store)
        for data in store.glob("*/2*/nodes/*/data"):
            shutil.rmtree(data, ignore_errors=True)

    return [file.parent for file in sorted(store.glob(results)) if is_failure(triage_of(file.parent))]


def triage_of(run: Path) -> Any:
    return json.loads((run / "results.json").read_text()).get("triage")


def tries_until_back(grudge: str, run: Path) -> int | None:
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(run, Path(folder, "download"))
        for tries in range(1, REPLAY_TRIES + 1):
            replay = grudge_json(grudge, "replay", copy, "--store", Path(folder, "store"))
            if replay and replay["came_back"]:
                return tries
    return None


def print_shapes(shapes: dict[str, Counter[str]]) -> None:
    print("| defect | failures | shapes |\n|---|---:|---|")
    for name, counts in shapes.items():
        print(f"| `{name}` | {counts.total()} | " + "; ".join(f"{n} {it}" for it, n in counts.most_common()) + " |")

    repeated = [counts for counts in shapes.values() if counts.total() > 1]
    stable = sum(max(counts.values()) >= STABLE * counts.total() for counts in repeated)
    print(f"\n{stable} of the {len(repeated)} defects that failed repeatedly kept a fingerprint in {STABLE:.0%} of them.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=["planted", "museum", "replay"])
    parser.add_argument("--only", nargs="+", help="these bugs, rows or test files")
    parser.add_argument("--seeds", type=int, default=200, help="simulated runs of each bug")
    parser.add_argument("--runs", type=int, default=5, help="runs of each row")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--store", type=Path, default=Path("store/triage"))
    options = parser.parse_args()

    files = HARNESS.glob("planted/*" if options.mode == "planted" else "museum/*")
    names = options.only or sorted(file.stem for file in files)

    def shapes(name: str) -> Counter[str]:
        if options.mode == "planted":
            return simulated_shapes(options.grudge, name, options.seeds)
        failures = real_failures(options.grudge, name, options.runs, options.store)
        return Counter(triage_of(run)["shape"] for run in failures)

    def replayed(name: str) -> str:
        failures = real_failures(options.grudge, name, options.runs, options.store)
        tries = tries_until_back(options.grudge, failures[0]) if failures else None
        return f"| `{name}` | {len(failures)} of {options.runs} | {tries or '–'} |"

    with ThreadPoolExecutor(options.jobs) as pool:
        if options.mode == "replay":
            print("| test | failed | tries until it came back |\n|---|---:|---:|")
            for line in pool.map(replayed, names):
                print(line, flush=True)
        else:
            print_shapes(dict(zip(names, pool.map(shapes, names), strict=True)))


if __name__ == "__main__":
    main()
