"""Runs the test suites of other projects on Linux and in the world, and compares them test by test.

A test *differs* if it passes on Linux and not in the world. Each must be listed with its reason in `differences.toml`, or the
exit code is 1. Both sides run as an ordinary user in namespaces of their own, which have only a loopback.
"""

import argparse
import contextlib
import fnmatch
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from suites import HERE, SUITES, Command, Results, Suite

NOBODY = 65534

# The real seconds after which a run is given up. The tests that it has not finished are then run again.
PATIENCE = 900

# Grudge says so after a computation without an end.
RESTART = "the run begins again"

NAMESPACES = ["unshare", "--map-root-user", "--net", "--ipc", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]

# The shell stays, since the first process of a namespace ignores most signals.
WITH_LOOPBACK = ["sh", "-c", 'ip link set lo up && "$@"; exit', "sh"]


@dataclass
class Difference:
    """An entry of `differences.toml`."""

    reason: str
    never_ends: bool
    patterns: dict[str, list[str]]
    """For each suite, those of its tests."""

    def names(self, suite: Suite, unit: str, test: str) -> bool:
        return any(fnmatch.fnmatchcase(f"{unit} {test}", pattern) for pattern in self.patterns.get(suite.name, []))


DIFFERENCES = [
    Difference(entry.pop("reason"), entry.pop("never-ends", False), entry)
    for entry in tomllib.loads((HERE / "differences.toml").read_text())["difference"]
]


@dataclass
class Comparison:
    """The tests of one unit that pass on Linux."""

    unit: str
    passed_on_linux: int
    differing: list[str]


@dataclass
class Bench:
    """The two places in which the units of a suite run."""

    suite: Suite
    work: Path
    grudge: Path

    def compare(self, unit: str) -> Comparison:
        self.log(unit).write_text("")
        passed = [test for test, ending in self.on_linux(unit).items() if ending == "pass"]

        # A test that is known never to end counts as a difference, and nobody waits for it.
        endless = [difference for difference in DIFFERENCES if difference.never_ends]
        wanted = [test for test in passed if not any(it.names(self.suite, unit, test) for it in endless)]
        endings = self.in_world(unit, wanted)

        differing = [test for test in passed if endings.get(test) != "pass"]
        print(f"{self.suite.name} {unit}: {len(passed) - len(differing)} of {len(passed)}", flush=True)
        return Comparison(unit, len(passed), differing)

    def log(self, unit: str) -> Path:
        return self.work / "logs" / f"{self.suite.name}-{unit.replace('/', '_')}.txt"

    def on_linux(self, unit: str) -> dict[str, str]:
        """Returns the endings on Linux, which are kept for as long as the suite and the kernel stay the same."""
        kept = self.log(unit).with_suffix(f".{self.suite.version}.{os.uname().release}.json")
        if not kept.exists():
            kept.write_text(json.dumps(self.run(unit, None, is_simulated=False).endings))
        endings: dict[str, str] = json.loads(kept.read_text())
        return endings

    def in_world(self, unit: str, tests: list[str]) -> dict[str, str]:
        """A test that ends the whole run is tried alone, and the rest go on without it."""
        endings: dict[str, str] = {}

        while left := [test for test in tests if test not in endings]:
            results = self.run(unit, left, is_simulated=True)
            endings |= results.endings

            if results.running in left and results.running not in endings:
                alone = self.run(unit, [results.running], is_simulated=True) if len(left) > 1 else results
                endings[results.running] = alone.endings.get(results.running, "fail")
            elif not any(test in endings for test in left):
                break
        return endings

    def run(self, unit: str, only: list[str] | None, is_simulated: bool) -> Results:
        with tempfile.TemporaryDirectory(dir=self.work) as name:
            scratch = Path(name)
            (scratch / "home").mkdir()
            command = self.suite.command(unit, only, scratch / "home")

            simulation = [str(self.grudge), "sim", "--seed", "0", "--processors", "2", "--time", "20m"]
            before = [*simulation, "--store", str(scratch / "store"), "--"] if is_simulated else NAMESPACES + WITH_LOOPBACK

            # To begin again with many tests would take far longer than to try the last one alone.
            give_up_at = RESTART if only and len(only) > 1 else None
            output = run_as_ordinary_user(Command(before + command.words, command.folder), scratch, give_up_at)

        if is_simulated:
            with self.log(unit).open("a") as log:
                log.write(output)
        return self.suite.read(output)


def run_as_ordinary_user(command: Command, scratch: Path, give_up_at: str | None) -> str:
    """Returns the output of a command, which may write in `scratch`. It is ended once it has printed `give_up_at`."""
    words = ["timeout", "--kill-after=5", str(PATIENCE), *command.words]
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", scratch], check=True)
        words = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *words]

    variables = {"PATH": "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", "HOME": str(scratch / "home"), "LANG": "C.UTF-8"}
    output = scratch / "output"
    with output.open("w") as file:
        process = subprocess.Popen(words, cwd=command.folder, env=variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    while give_up_at and not has_ended(process):
        before, found, _ = output.read_text(errors="replace").partition(give_up_at)
        if found:
            process.terminate()
            process.wait()
            return before

    process.wait()
    return output.read_text(errors="replace")


def has_ended(process: subprocess.Popen[bytes]) -> bool:
    """Waits for up to a second."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(timeout=1)
    return process.returncode is not None


def reason_of(suite: Suite, unit: str, test: str) -> str | None:
    return next((difference.reason for difference in DIFFERENCES if difference.names(suite, unit, test)), None)


def section(suite: Suite, comparisons: list[Comparison]) -> str:
    """Returns the share of a suite and its differences, as Markdown."""
    total = sum(comparison.passed_on_linux for comparison in comparisons)
    same = total - sum(len(comparison.differing) for comparison in comparisons)
    parts = len(suite.all_units())
    units = ", ".join(f"`{comparison.unit}`" for comparison in comparisons)

    by_reason: dict[str, list[str]] = {}
    for comparison in comparisons:
        for test in comparison.differing:
            reason = reason_of(suite, comparison.unit, test) or "Not explained."
            by_reason.setdefault(reason, []).append(f"`{comparison.unit}: {test.rsplit('.', 1)[-1]}`")

    lines = [f"## {suite.title} {suite.version}", ""]
    lines += [f"**{same:,} of the {total:,} tests** that pass on Linux pass in the simulation ({100 * same / total:.2f} %)."]
    if len(comparisons) == parts:
        lines += [f"All its {parts} parts were run.", ""]
    else:
        lines += [f"They are from {len(comparisons)} of its {parts} parts: {units}.", ""]

    if by_reason:
        lines += ["| reason | count | tests |", "|---|---|---|"]
        lines += [f"| {reason} | {len(tests)} | {', '.join(sorted(set(tests)))} |" for reason, tests in by_reason.items()]
    return "\n".join(lines) + "\n"


def replace_section(page: Path, suite: Suite, text: str) -> None:
    """Puts the section of a suite in the place of its old one, or at the end."""
    parts = re.split(r"\n(?=## )", page.read_text())
    place = next((place for place, part in enumerate(parts) if part.startswith(f"## {suite.title} ")), len(parts))

    parts[place : place + 1] = [text]
    page.write_text("\n".join(parts))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("grudge", type=Path)
    parser.add_argument("suites", nargs="+", choices=SUITES)
    parser.add_argument("--work", type=Path, required=True, help="a folder that every user can reach, for programs and logs")
    parser.add_argument("--units", default="usual", help="quick, usual, all, or names with commas between them")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--page", type=Path, help="a page of the manual, in which each suite has a section")
    arguments = parser.parse_args()

    work = arguments.work.resolve()
    (work / "logs").mkdir(parents=True, exist_ok=True)
    work.chmod(0o755)

    # Without root, a simulated command can write only below folders that its user owns.
    if os.geteuid() == 0:
        os.chown(work, NOBODY, NOBODY)
    grudge = Path(shutil.copy(arguments.grudge, work / "grudge"))

    unexplained = []
    for name in arguments.suites:
        suite = SUITES[name](work)
        named = {"quick": suite.quick, "usual": suite.usual}.get(arguments.units, arguments.units.split(","))

        with ThreadPoolExecutor(arguments.jobs) as pool:
            units = suite.all_units() if arguments.units == "all" else named
            comparisons = list(pool.map(Bench(suite, work, grudge).compare, units))

        if not any(comparison.passed_on_linux for comparison in comparisons):
            sys.exit(f"no test of {suite.title} has passed on Linux: can an ordinary user make namespaces?")

        if arguments.page:
            replace_section(arguments.page, suite, section(suite, comparisons))

        unexplained += [f"{name} {it.unit} {test}" for it in comparisons for test in it.differing if not reason_of(suite, it.unit, test)]

    for line in unexplained:
        print(f"differs without a reason: {line}")
    return 1 if unexplained else 0


if __name__ == "__main__":
    sys.exit(main())
