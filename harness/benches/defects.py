"""Measures how much CPU time `grudge explore` needs for known defects of other people's programs.

The defects are listed in `defects/`, in one file for each third:

    [[defect]]
    name = "etcd-14370"                       # a row of the museum, which names the finding and the control
    search = ["etcd@3.4.16", "--nodes", "1"]  # what the system's user would have written, and no hint at the defect
    one-fault = ["--faults", "power"]         # optional: with `search`, a test that shows it with one fault

In arguments, `{row}` stands for the folder of the row and `{harness}` for `harness/`. A system that GRUDGE is too old to
have is taken from `nodes/systems/`.

A defect is in the half for tuning if the first byte of the SHA-256 of its name is even. The other half is unseen: run it
only for a final figure, and do not read how its defects show.

Each search has one job, and otherwise the default options. It runs in a cgroup of its own, since nodes that end with
their namespace are missing from the times that a parent gets. That needs root, or a delegated cgroup v2. The search ends
at its first hit, or when it has used its CPU time. Installing and judging are not counted.

A hit is a failing run that has the row's finding and evidence, and whose test does not fail in that way with the row's
control. Its time is the CPU time at which the run appeared in the store. A search keeps only the first runs with each
finding, so another defect with the same finding can hide the row's, as it would from a user.
"""

from __future__ import annotations

import argparse
import hashlib
import itertools
import json
import math
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import IO, Any

from museum_rows import (
    HARNESS,
    MUSEUM,
    control_options,
    description_of,
    is_expected,
    is_hit,
    kept_runs,
    symptom_of,
)

LISTS = HARNESS / "benches" / "defects"
SYSTEMS = HARNESS.parent / "nodes" / "systems"
THIRDS = ["applications", "stores", "consensus"]

# Real processes mostly wait, so a search may take so many times its CPU time.
SLOWDOWN = 10

# The interval between two looks at a search's store and CPU time.
POLL_SECONDS = 0.2

# The time in which a search has to write its report after SIGTERM, and in which its nodes have to end after that.
GRACE_SECONDS = 120

VERDICTS = (0, 1, 2)


@dataclass(frozen=True)
class Defect:
    """An entry of a list, with its placeholders filled in."""

    name: str
    third: str
    # The first argument of the search is `SYSTEM` or `SYSTEM@RELEASE`.
    system: str
    release: str | None
    options: list[str]
    one_fault: list[str] | None

    def half(self) -> str:
        return "unseen" if hashlib.sha256(self.name.encode()).digest()[0] % 2 else "tuning"

    def arguments(self) -> list[str]:
        return [f"{self.system}@{self.release}" if self.release else self.system, *self.options]

    def repaired(self) -> Defect:
        """Returns the same search with the control of its row. Of two values of a parameter, the later one holds."""
        control = control_options(self.name)
        release = description_of(self.name)["control"].get("release", self.release)
        others = [option for option in control if not option.startswith("--release=")]
        return replace(self, release=release, options=[*self.options, *others])


@dataclass(frozen=True)
class Outcome:
    """The result of a search, or of a test with one fault."""

    found: bool
    # The CPU time until the hit, or else in all.
    seconds: float
    runs: int | None = None
    source: str | None = None
    other_findings: list[str] = field(default_factory=list)
    # The reason why Grudge has given no verdict.
    error: str | None = None


@dataclass(frozen=True)
class Candidate:
    """A run that a search has kept."""

    seconds: float
    is_hit: Future[bool]


class Cgroup:
    """A control group, which counts the CPU time of all processes that have ever been in it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def start(self, command: list[str], output: IO[bytes], errors: IO[bytes]) -> subprocess.Popen[bytes]:
        enter = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(self.folder / "cgroup.procs")]
        return subprocess.Popen([*enter, *command], stdin=subprocess.DEVNULL, stdout=output, stderr=errors)

    def seconds(self) -> float:
        counters = dict(line.split() for line in (self.folder / "cpu.stat").read_text().splitlines())
        return int(counters["usage_usec"]) / 1e6

    def remove(self) -> None:
        deadline = time.monotonic() + GRACE_SECONDS
        while (self.folder / "cgroup.procs").read_text():
            if time.monotonic() > deadline:
                sys.exit(f"processes have outlived Grudge; they are listed in {self.folder}/cgroup.procs")
            time.sleep(POLL_SECONDS)
        self.folder.rmdir()


def new_cgroup() -> Cgroup:
    """Makes a cgroup below that of this process."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    roots = [mount[1] for mount in mounts if mount[2] == "cgroup2"]
    if not roots:
        sys.exit("no cgroup v2 is mounted, so the CPU time of nodes cannot be measured")

    own = next(line[3:] for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
    try:
        return Cgroup(Path(tempfile.mkdtemp(prefix="grudge-defects-", dir=roots[0] + own)))
    except OSError as error:
        sys.exit(f"cannot make a cgroup ({error}); run this as root, or under `systemd-run --user --scope`")


class MeasuredCommand:
    """A running command of Grudge, with its cgroup and its output."""

    def __init__(self, command: list[str], cgroup: Cgroup, output: IO[bytes], errors: IO[bytes]) -> None:
        self.process = cgroup.start(command, output, errors)
        self.cgroup = cgroup
        self.output = output
        self.errors = errors

    def end(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(GRACE_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def report(self) -> dict[str, Any]:
        """Returns the JSON that it has printed, which is empty if it has failed."""
        self.output.seek(0)
        report: dict[str, Any] = json.loads(self.output.read() or "{}") if self.error() is None else {}
        return report

    def error(self) -> str | None:
        if self.process.returncode in VERDICTS:
            return None

        self.errors.seek(0)
        last_lines = self.errors.read().decode(errors="replace").splitlines()[-3:]
        return " ".join([f"exit code {self.process.returncode}:", *last_lines])


@contextmanager
def measured(command: list[str]) -> Iterator[MeasuredCommand]:
    cgroup = new_cgroup()
    with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
        running = MeasuredCommand(command, cgroup, output, errors)
        try:
            yield running
        finally:
            running.end()
            cgroup.remove()


class Results:
    """The outcomes of earlier measurements, each under everything that it depends on."""

    def __init__(self, file: Path) -> None:
        self.file = file
        lines = map(json.loads, file.read_text().splitlines() if file.exists() else [])
        self.earlier = [(line["key"], Outcome(**line["outcome"])) for line in lines]

    def outcome_of(self, key: dict[str, object], measure: Callable[[], Outcome]) -> Outcome:
        for earlier_key, outcome in self.earlier:
            if earlier_key == key and outcome.error is None:
                return outcome

        outcome = measure()
        with self.file.open("a") as file:
            print(json.dumps({"key": key, "outcome": asdict(outcome)}), file=file)
        return outcome


@dataclass(frozen=True)
class Benchmark:
    """What all measurements have in common."""

    grudge: str
    binary_hash: str
    seconds: int
    seed: int
    without: str | None
    controls: bool
    keep: Path | None
    results: Results

    def search(self, defect: Defect) -> Outcome:
        searched = defect.repaired() if self.controls else defect
        key = {"binary": self.binary_hash, "name": defect.name, "controls": self.controls}
        settings = {"seed": self.seed, "seconds": self.seconds, "without": self.without}
        return self.results.outcome_of({**key, **settings}, lambda: self.run_search(searched))

    def test(self, defect: Defect, faults: list[str]) -> Outcome:
        key: dict[str, object] = {"binary": self.binary_hash, "name": defect.name, "one-fault": faults}
        return self.results.outcome_of(key, lambda: self.run_test(defect, faults))

    def run_search(self, defect: Defect) -> Outcome:
        command = [self.grudge, "explore", *defect.arguments(), "--jobs", "1", "--seed", str(self.seed), "--fresh"]
        command += ["--budget", f"{self.seconds * SLOWDOWN}s", "--shrink", "0s", "--json", "--quiet"]
        command += ["--without", self.without] if self.without else []

        with (
            self.store_for(defect.name) as store,
            ThreadPoolExecutor(1) as judge,
            measured([*command, "--store", str(store)]) as search,
        ):
            candidates: dict[Path, Candidate] = {}
            while True:
                has_ended = search.process.poll() is not None
                seconds = search.cgroup.seconds()
                for run in kept_runs(store):
                    if run not in candidates and not self.controls and seconds <= self.seconds:
                        candidates[run] = Candidate(seconds, judge.submit(self.judge, defect, run))

                has_hit = any(it.is_hit.done() and it.is_hit.result() for it in candidates.values())
                if has_ended or has_hit or seconds > self.seconds:
                    break
                time.sleep(POLL_SECONDS)

            search.end()
            hit = next((run for run, candidate in candidates.items() if candidate.is_hit.result()), None)
            judge.shutdown(cancel_futures=True)
            return outcome_of_search(search, hit, candidates[hit].seconds if hit else seconds)

    def judge(self, defect: Defect, run: Path) -> bool:
        # A search removes the folder of a run that shows nothing new.
        with suppress(FileNotFoundError):
            return is_hit(self.grudge, defect.name, run)
        return False

    def run_test(self, defect: Defect, faults: list[str]) -> Outcome:
        command = [self.grudge, "test", *defect.arguments(), *faults, "--quiet"]

        with self.store_for(f"{defect.name}-one-fault") as store, measured([*command, "--store", str(store)]) as test:
            test.process.wait()
            found = test.error() is None and is_expected(defect.name, next(store.glob("*/latest")))
            return Outcome(found, test.cgroup.seconds(), error=test.error())

    def install(self, defect: Defect) -> None:
        """Installs the releases of a search and of its control. What cannot be installed shows as its error later."""
        upgrades = [value for option, value in itertools.pairwise(defect.options) if option == "--upgrade-to"]
        for release in dict.fromkeys([defect.release, defect.repaired().release, *upgrades]):
            command = [self.grudge, "install", f"{defect.system}@{release}" if release else defect.system]
            subprocess.run(command, capture_output=True, check=False)

    @contextmanager
    def store_for(self, name: str) -> Iterator[Path]:
        """Yields an empty store, which stays only with `--keep`."""
        if self.keep:
            self.keep.mkdir(parents=True, exist_ok=True)
            yield Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.keep)).resolve()
        else:
            with tempfile.TemporaryDirectory() as store:
                yield Path(store).resolve()


def outcome_of_search(search: MeasuredCommand, hit: Path | None, seconds: float) -> Outcome:
    report = search.report()
    signs = [sign for defect in report.get("defects", []) for sign in defect["signs"]]
    own: dict[str, Any] = next((sign for sign in signs if Path(sign["run"]).resolve() == hit), {})

    return Outcome(
        found=hit is not None,
        seconds=seconds,
        runs=own.get("first-run", report.get("coverage", {}).get("runs")),
        source=own.get("source"),
        other_findings=sorted({symptom_of(sign) for sign in signs if sign is not own}),
        error=search.error(),
    )


def read_defects(third: str) -> Iterator[Defect]:
    for entry in tomllib.loads((LISTS / f"{third}.toml").read_text())["defect"]:
        name = entry["name"]
        first, *options = filled_in(entry["search"], name)
        system, _, release = first.rpartition("@") if "@" in Path(first).name else (first, "", "")
        one_fault = filled_in(entry["one-fault"], name) if "one-fault" in entry else None
        yield Defect(name, third, system, release or None, options, one_fault)


def filled_in(arguments: list[str], row: str) -> list[str]:
    return [it.replace("{row}", str(MUSEUM / row)).replace("{harness}", str(HARNESS)) for it in arguments]


def with_known_system(grudge: str, defect: Defect) -> Defect:
    """Names the file of a built-in system if this binary is older than that."""
    file = SYSTEMS / f"{defect.system}.toml"
    if not file.exists():
        return defect

    is_built_in = subprocess.run([grudge, "show", defect.system], capture_output=True, check=False).returncode == 0
    return defect if is_built_in else replace(defect, system=str(file))


def line_of(defect: Defect, outcome: Outcome, controls: bool) -> str:
    verdict = "control" if controls else "found" if outcome.found else "NOT FOUND"
    parts = [f"{defect.name}: {verdict}", f"{outcome.seconds:.1f} CPU s"]
    parts += [f"{outcome.runs} runs"] if outcome.runs is not None else []
    parts += [f"by {outcome.source}"] if outcome.source else []
    parts += [f"{'findings' if controls else 'other findings'}: {'; '.join(outcome.other_findings) or 'none'}"]
    parts += [f"ERROR: {outcome.error}"] if outcome.error else []
    return ", ".join(parts)


def print_row(*cells: object) -> None:
    print("| " + " | ".join("" if cell is None else str(cell) for cell in cells) + " |")


def print_searches(third: str, outcomes: dict[str, Outcome]) -> None:
    print(f"\n| {third} | CPU seconds | runs | source | other findings |\n|---|---:|---:|---|---|")
    for name, outcome in outcomes.items():
        seconds = f"{outcome.seconds:.1f}" if outcome.found else "error" if outcome.error else "–"
        print_row(f"`{name}`", seconds, outcome.runs, outcome.source, "; ".join(outcome.other_findings))

    print_row("**found**", f"{sum(it.found for it in outcomes.values())} of {len(outcomes)}", None, None, None)


def print_summary(defects: list[Defect], outcomes: dict[str, Outcome]) -> None:
    def of_halves(thirds: list[str]) -> list[list[Outcome]]:
        chosen = [defect for defect in defects if defect.third in thirds]
        return [[outcomes[defect.name] for defect in chosen if defect.half() == half] for half in ("tuning", "unseen")]

    def found(own: list[Outcome]) -> str:
        return f"{sum(outcome.found for outcome in own)} of {len(own)}"

    def median(own: list[Outcome]) -> str:
        seconds = [outcome.seconds for outcome in own if outcome.found]
        return f"{statistics.median(seconds):.0f} s" if seconds else "–"

    print("\n| kind of program | tuned on: found | unseen: found |\n|---|---:|---:|")
    for third in THIRDS:
        print_row(third, *map(found, of_halves([third])))
    print_row("**all**", *map(found, of_halves(THIRDS)))
    print_row("median CPU time of those found", *map(median, of_halves(THIRDS)))


def print_controls(third: str, outcomes: dict[str, Outcome]) -> None:
    print(f"\n| {third}: control of | CPU seconds | runs | findings |\n|---|---:|---:|---|")
    for name, outcome in outcomes.items():
        findings = "error" if outcome.error else "; ".join(outcome.other_findings) or "none"
        print_row(f"`{name}`", f"{outcome.seconds:.1f}", outcome.runs, findings)


def print_ratios(searches: dict[str, Outcome], tests: dict[str, Outcome]) -> None:
    """A search without a hit counts as endless. A test that has not shown its defect is left out of the median."""
    print("\n| defect | one fault, CPU seconds | search, CPU seconds | ratio |\n|---|---:|---:|---:|")
    ratios = []
    for name, test in tests.items():
        seconds = searches[name].seconds if searches[name].found else math.inf
        if test.found:
            ratios.append(seconds / test.seconds)
            print_row(f"`{name}`", f"{test.seconds:.1f}", number(seconds), number(ratios[-1]))
        else:
            print_row(f"`{name}`", "not shown", number(seconds), None)

    print_row("**median**", None, None, number(statistics.median(ratios or [math.inf])))


def number(value: float) -> str:
    return f"{value:.1f}" if math.isfinite(value) else "–"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grudge")
    parser.add_argument("--half", choices=["tuning", "unseen", "both"], default="tuning")
    parser.add_argument("--third", nargs="+", choices=THIRDS, default=THIRDS)
    parser.add_argument("--only", nargs="+", metavar="NAME", help="these defects of the half")
    parser.add_argument("--seconds", type=int, default=180, help="the CPU time of each search")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1, help="the number of searches that run side by side")
    parser.add_argument("--without", metavar="SOURCES", help="parts of the search to switch off, separated by commas")
    parser.add_argument("--results", type=Path, default=Path(os.devnull), help="keep outcomes here, and reuse them")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the stores below this folder")

    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--summary", action="store_true", help="print one table, without a row for each defect")
    mode.add_argument("--one-fault", action="store_true", help="compare each search with a test that has one fault")
    mode.add_argument("--controls", action="store_true", help="search the fixed releases and safe settings instead")
    return parser.parse_args()


def chosen_defects(options: argparse.Namespace) -> list[Defect]:
    listed = [defect for third in options.third if (LISTS / f"{third}.toml").exists() for defect in read_defects(third)]
    defects = [defect for defect in listed if options.half in ("both", defect.half())]
    if not options.only:
        return defects

    if missing := set(options.only) - {defect.name for defect in defects}:
        sys.exit(f"the chosen half and thirds do not have {', '.join(sorted(missing))}; see --half and --third")
    return [defect for defect in defects if defect.name in options.only]


def main() -> None:
    options = parse_arguments()
    grudge = shutil.which(options.grudge) or sys.exit(f"{options.grudge} is not a program")
    defects = [with_known_system(grudge, defect) for defect in chosen_defects(options)]
    benchmark = Benchmark(
        grudge=grudge,
        binary_hash=hashlib.sha256(Path(grudge).read_bytes()).hexdigest()[:16],
        seconds=options.seconds,
        seed=options.seed,
        without=options.without,
        controls=options.controls,
        keep=options.keep,
        results=Results(options.results),
    )

    # An installation would disturb the searches beside it.
    for defect in defects:
        benchmark.install(defect)

    searches: dict[str, Outcome] = {}
    with ThreadPoolExecutor(options.jobs) as pool:
        for defect, outcome in zip(defects, pool.map(benchmark.search, defects), strict=True):
            searches[defect.name] = outcome
            print(line_of(defect, outcome, options.controls), flush=True)

    tests: dict[str, Outcome] = {}
    for defect in defects:
        if options.one_fault and defect.one_fault:
            test = tests[defect.name] = benchmark.test(defect, defect.one_fault)
            verdict = test.error or ("shown" if test.found else "NOT SHOWN")
            print(f"{defect.name} with one fault: {verdict}, {test.seconds:.1f} CPU s", flush=True)

    print_third = print_controls if options.controls else print_searches
    if options.summary:
        print_summary(defects, searches)
    else:
        for third in dict.fromkeys(defect.third for defect in defects):
            print_third(third, {defect.name: searches[defect.name] for defect in defects if defect.third == third})

    if options.one_fault:
        print_ratios(searches, tests)

    if any(outcome.error for outcome in [*searches.values(), *tests.values()]):
        sys.exit("Grudge has failed for some defects; see their lines above")


if __name__ == "__main__":
    main()
