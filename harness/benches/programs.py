"""Measures the simulation of programs.

    programs.py GRUDGE speed [TEST ...]        simulated seconds for each CPU second
    programs.py GRUDGE repeat [TEST ...]       runs seeds twice, and compares their histories
    programs.py GRUDGE museum [ROW ...]        searches a seed for each row, repeats it, and runs its control

A TEST is a name or a file, with further options of `grudge sim` in the same argument, such as "etcd --faults all". The usual
tests are those in `simulated/` for `speed`, and the correct servers in `servers/` for `repeat`.

Each mode prints a table in Markdown, and the reasons of failures on standard error. `museum --summary` prints one row
for all rows, and neither repeats them nor runs their controls.
"""

import argparse
import json
import math
import os
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

MUSEUM = Path(__file__).parent / "../museum"

TIMED = sorted(str(test) for test in Path(__file__).with_name("simulated").glob("*.toml"))
REPEATED = sorted(str(test) for test in Path(__file__).with_name("servers").glob("*.toml"))


@dataclass
class Run:
    """The results of a run, or the message of one that could not be made."""

    results: dict[str, Any] | None
    error: str
    history: int
    cpu_seconds: float
    # Two bytes of the digest for each system call.
    digests: bytes = b""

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
        if not self.results:
            return " ".join(self.error.split())[:300]

        explanation = self.results.get("reason") or self.results.get("witness", {}).get("reason", "")
        return " ".join(f"{(self.results.get('triage') or {}).get('shape', '')}: {explanation}".split())[:300]

    def difference(self, other: "Run") -> str:
        pairs = enumerate(zip(self.digests, other.digests, strict=False))
        first = next((place // 2 + 1 for place, (own, others) in pairs if own != others), None)
        histories = "equal" if self.history == other.history else "different"
        return f"{self.verdict} and {other.verdict}, {histories} histories, first different call: {first} {other.error}"

    def shows_its_row(self) -> bool:
        return bool(self.results and self.results.get("museum", {}).get("outcome") == "shown")


def execute(line: list[str]) -> tuple[str, str, float]:
    """Returns the output of a command, its errors, and the CPU seconds of all its processes."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        process = subprocess.Popen(line, stdout=output, stderr=errors)
        _, process.returncode, usage = os.wait4(process.pid, 0)

        output.seek(0)
        errors.seek(0)
        return output.read(), errors.read(), usage.ru_utime + usage.ru_stime


def simulate(options: argparse.Namespace, test: str, seed: int, keeps: bool = False) -> Run:
    """Makes one run. With `keeps`, its folder is moved to `--keep` unless it is valid."""
    with tempfile.TemporaryDirectory() as store:
        line = [options.grudge, "sim", "--programs", *shlex.split(test), "--seed", str(seed), "--store", store]
        output, errors, seconds = execute([*line, "--json"])
        if not output:
            return Run(None, errors, 0, seconds)

        folder = next(Path(store).glob("*/latest")).resolve()
        history = zlib.crc32((folder / "history.csv").read_bytes())
        run = Run(json.loads(output), "", history, seconds, (folder / "world/digests").read_bytes())
        if keeps and options.keep and run.verdict != "valid":
            shutil.move(folder, tempfile.mkdtemp(prefix=f"{folder.parent.name}-{seed}-", dir=options.keep))
        return run


def speed(options: argparse.Namespace, test: str) -> list[str]:
    """Counts all that the command does, from the start of the cluster to the report."""
    simulated, calls, used = 0.0, 0, 0.0
    for seed in range(options.seeds):
        run = simulate(options, test, seed)
        if run.results:
            runs = 2 if "has-repeated" in run.world else 1
            simulated += runs * run.world["seconds"]
            calls += runs * run.world["calls"]
            used += run.cpu_seconds

    if not simulated:
        sys.exit(f"{test} does not run: {run.reason}")
    return [f"{simulated / used:.1f}", f"{calls / simulated:,.0f}"]


def remark(subject: str, text: str) -> None:
    print(f"{Path(subject).name}: {text}", file=sys.stderr, flush=True)


def repeat(options: argparse.Namespace, test: str) -> list[str]:
    valid = 0
    same = 0
    for seed in range(options.seeds):
        first = simulate(options, test, seed, keeps=True)
        if first.results is None:
            remark(test, first.reason)
            return ["does not run here", "–"]

        valid += first.verdict == "valid"
        if first.verdict != "valid":
            remark(test, f"seed {seed} is {first.verdict}: {first.reason}")

        second = simulate(options, test, seed)
        same += second.identity == first.identity
        if second.identity != first.identity:
            remark(test, f"seed {seed} DIFFERS: {first.difference(second)}")
    return [f"{same} of {options.seeds}", f"{valid} of {options.seeds}"]


@dataclass
class Hit:
    """The first run that has shown the finding of a row."""

    seed: int
    run: Run


def first_hit(options: argparse.Namespace, row: str) -> Hit | None:
    for seed in range(options.seeds):
        run = simulate(options, row, seed)
        if run.shows_its_row():
            return Hit(seed, run)

    remark(row, f"not found in {options.seeds} seeds; the last is {run.verdict}: {run.reason}")
    return None


def museum(options: argparse.Namespace, row: str) -> list[str]:
    hit = first_hit(options, row)
    if hit is None:
        return ["missed", "–", "–", "–"]

    same = sum(simulate(options, row, hit.seed).identity == hit.run.identity for _ in range(options.repeats))

    control = f"{row} {(hit.run.results or {})['museum']['row']['control']}"
    controls = [simulate(options, control, number, keeps=True) for number in range(options.controls)]
    for number, run in enumerate(controls):
        if run.verdict != "valid":
            remark(row, f"control {number}: {run.reason}")

    valid = sum(run.verdict == "valid" for run in controls)
    seconds = math.ceil(hit.run.cpu_seconds)
    return [str(hit.seed), f"{seconds} s", f"{same} of {options.repeats}", f"{valid} of {options.controls}"]


def print_summary(hits: dict[str, Hit | None]) -> None:
    seconds = [hit.run.cpu_seconds for hit in hits.values() if hit]
    times = f"{statistics.median(seconds):.0f} s | {max(seconds):.0f} s" if seconds else "– | –"
    missed = ", ".join(f"`{row}`" for row, hit in hits.items() if not hit) or "none"

    print("| found | missed | median CPU time | longest |\n|---|---|---:|---:|")
    print(f"| {len(seconds)} of {len(hits)} | {missed} | {times} |")


@dataclass
class Mode:
    """What is measured, and of what unless the arguments say."""

    measure: Callable[[argparse.Namespace, str], list[str]]
    columns: list[str]
    subjects: list[str]
    seeds: int


def main() -> None:
    rows = sorted(row.name for row in MUSEUM.iterdir())
    modes = {
        "speed": Mode(speed, ["simulated seconds for each CPU second", "system calls in a simulated second"], TIMED, 4),
        "repeat": Mode(repeat, ["seeds that repeat", "valid runs"], REPEATED, 20),
        "museum": Mode(museum, ["failing seed", "CPU time", "identical replays", "valid runs of the control"], rows, 5),
    }

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("mode", choices=modes)
    parser.add_argument("subjects", nargs="*")
    parser.add_argument("--seeds", type=int, help="the seeds for each system or row")
    parser.add_argument("--repeats", type=int, default=10, help="the repetitions of a row that was found")
    parser.add_argument("--controls", type=int, default=20, help="the seeds of its control")
    parser.add_argument("--jobs", type=int, default=1, help="the systems or rows at a time; not for `speed`")
    parser.add_argument("--keep", type=Path, help="a folder for the runs of systems and controls that are not valid")
    parser.add_argument("--summary", action="store_true", help="for `museum`: one row for all")
    options = parser.parse_intermixed_args()

    mode = modes[options.mode]
    options.seeds = options.seeds or mode.seeds
    subjects = options.subjects or mode.subjects

    with ThreadPoolExecutor(1 if mode.measure is speed else options.jobs) as pool:
        if options.summary and mode.measure is museum:
            return print_summary(dict(zip(subjects, pool.map(partial(first_hit, options), subjects), strict=True)))

        print(f"| test | {' | '.join(mode.columns)} |\n|---|{'---:|' * len(mode.columns)}")
        for subject, cells in zip(subjects, pool.map(partial(mode.measure, options), subjects), strict=True):
            print(f"| {Path(subject).stem} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
