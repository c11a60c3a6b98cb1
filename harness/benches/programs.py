"""Measures the simulation of programs.

    programs.py GRUDGE speed [TEST ...]        simulated seconds for each CPU second
    programs.py GRUDGE repeat [TEST ...]       runs seeds twice, and compares their histories
    programs.py GRUDGE museum [ROW ...]        searches a seed for each row, repeats it, and runs its control

A TEST is a name or a file, with further options of `grudge sim` in the same argument, such as "etcd --faults all". The usual
tests are those in `simulated/` for `speed`, and the correct servers in `servers/` for `repeat`.

`museum` prints the values of the table `[museum.simulated.found]` in `harness/suites/museum.toml`.
"""

import argparse
import json
import math
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import zlib
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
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


def speed(options: argparse.Namespace, test: str) -> Iterator[str]:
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
    yield f"| {Path(test).stem} | {simulated / used:.1f} | {calls / simulated:,.0f} |"


def repeat(options: argparse.Namespace, test: str) -> Iterator[str]:
    verdicts: Counter[str] = Counter()
    same = 0
    for seed in range(options.seeds):
        first = simulate(options, test, seed, keeps=True)
        verdicts[first.verdict] += 1
        if first.verdict != "valid":
            yield f"seed {seed} is {first.verdict}: {first.reason}"

        second = simulate(options, test, seed)
        if second.identity == first.identity:
            same += first.results is not None
        else:
            yield f"seed {seed} DIFFERS: {first.difference(second)}"
    yield f"{same} of {options.seeds} seeds are the same twice; {dict(verdicts)}"


def museum(options: argparse.Namespace, row: str) -> Iterator[str]:
    for seed in range(options.seeds):
        found = simulate(options, row, seed)
        if found.shows_its_row():
            break
    else:
        yield f"not found in {options.seeds} seeds; the last is {found.verdict}: {found.reason}"
        return

    same = sum(simulate(options, row, seed).identity == found.identity for _ in range(options.repeats))

    control = f"{row} {(found.results or {})['museum']['row']['control']}"
    controls = [simulate(options, control, number, keeps=True) for number in range(options.controls)]
    clean = sum(run.verdict == "valid" for run in controls)

    yield f"{{ seed = {seed}, seconds = {math.ceil(found.cpu_seconds)}, repeated = {same}, clean = {clean} }}"
    yield from (f"control {number}: {run.reason}" for number, run in enumerate(controls) if run.verdict != "valid")


def main() -> None:
    modes = {
        "speed": (speed, TIMED, 4),
        "repeat": (repeat, REPEATED, 20),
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
    parser.add_argument("--keep", type=Path, help="a folder for the runs of systems and controls that are not valid")
    options = parser.parse_intermixed_args()

    measure, usual_subjects, usual_seeds = modes[options.mode]
    options.seeds = options.seeds or usual_seeds

    def report(subject: str) -> None:
        for line in measure(options, subject):
            print(line if measure is speed else f"{Path(subject).name}: {line}", flush=True)

    if measure is speed:
        print("| test | simulated seconds for each CPU second | system calls in a simulated second |\n|---|---:|---:|")

    with ThreadPoolExecutor(1 if measure is speed else options.jobs) as pool:
        list(pool.map(report, options.subjects or usual_subjects))


if __name__ == "__main__":
    main()
