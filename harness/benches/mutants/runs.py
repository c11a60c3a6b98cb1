"""Runs a binary with one of its mutants switched on."""

from __future__ import annotations

import json
import os
import re
import resource
import signal
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

# These are in `switch.rs`, too.
MARKER = b"grudge-mutant-is"
NONE = 0xFFFF_FFFE
SURVEY = 0xFFFF_FFFF

# A mutant may loop for ever, and take memory while it does.
CALM_SECONDS = 10
MAX_MEMORY = 4 << 30

POLL_SECONDS = 0.05

# The exit codes of a search that was interrupted, was given bad arguments, or was killed.
NO_RESULT = {2, 254, -signal.SIGKILL}


@dataclass(frozen=True)
class Ended:
    """A command that has ended."""

    code: int
    output: str
    seconds: float
    # The numbers of the mutants that have acted.
    acted: set[int]


@dataclass(frozen=True)
class CalmRun:
    """A run without faults."""

    system: str
    workload: str
    # Set to run the replicas as programs, with their front ends.
    as_programs: bool

    def arguments(self) -> list[str]:
        # A sweep writes no report, but only a single run keeps the logs of its nodes.
        programs = ["--programs", "--nodes", "3", "--time", "5s", "--seed", "1"]
        world = programs if self.as_programs else ["--time", "10s", "--seeds", "1..2", "--jobs", "1"]
        return ["sim", self.system, "--workload", self.workload, "--faults", "none", *world]


class Result(Enum):
    FOUND = "found"
    NOT_SEEN = "not seen"
    NOT_REACHED = "never reached"


@dataclass(frozen=True)
class Search:
    """The outcome of a search for one mutant."""

    result: Result
    seconds: float
    finding: str


def wait(pid: int, seconds: int) -> tuple[int, resource.struct_rusage]:
    """Waits for a child, and kills it once it has used so much processor time together with its own children."""
    while True:
        ended, status, usage = os.wait4(pid, os.WNOHANG)
        if ended:
            return status, usage

        # The fields utime, stime, cutime and cstime of proc_pid_stat(5).
        ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
        if sum(map(int, ticks)) > seconds * os.sysconf("SC_CLK_TCK"):
            os.kill(pid, signal.SIGKILL)
        time.sleep(POLL_SECONDS)


class Mutated:
    """A copy of the binary, in which one mutant at a time is switched on."""

    def __init__(self, binary: Path, folder: Path) -> None:
        content = binary.read_bytes()
        assert content.count(MARKER) == 1, f"{binary} has no switch"

        self.offset = content.index(MARKER) + len(MARKER)
        self.path = folder / "grudge"
        self.path.write_bytes(content)
        self.path.chmod(0o755)

    def choose(self, number: int) -> None:
        with self.path.open("r+b") as file:
            file.seek(self.offset)
            file.write(struct.pack("=I", number))

    def run(self, arguments: list[str], seconds: int) -> Ended:
        """Runs a command for at most so many seconds of processor time."""
        # The kernel's limit counts ticks, and comes too early on a busy machine. It is only for what `wait` cannot see.
        limits = ["prlimit", "--core=0", f"--cpu={2 * seconds}", f"--data={MAX_MEMORY}"]
        # It must not outlive the benchmark.
        limits += ["setpriv", "--pdeathsig=KILL"]

        with tempfile.TemporaryDirectory(dir=self.path.parent, ignore_cleanup_errors=True) as name:
            folder = Path(name)
            with (folder / "output").open("w") as output, (folder / "log").open("w") as log:
                process = subprocess.Popen([*limits, self.path, *arguments], cwd=folder, stdout=output, stderr=log)
                status, usage = wait(process.pid, seconds)

            # The nodes of a simulation of programs have logs of their own.
            logs = b"".join(path.read_bytes() for path in folder.rglob("log") if path.is_file())
            acted = {int(number) for number in re.findall(rb"mutant (\d+) acts", logs)}

            code = os.waitstatus_to_exitcode(status)
            return Ended(code, (folder / "output").read_text(), usage.ru_utime + usage.ru_stime, acted)

    def workloads(self, system: str) -> list[str]:
        """Returns the workloads that a search of a system has."""
        self.choose(NONE)
        report = json.loads(self.run(["explore", system, "--runs", "1", "--fresh", "--json"], CALM_SECONDS).output)
        return [*report["coverage"]["workloads"], *report["outlook"]["workloads-not-checked"]]

    def survey(self, run: CalmRun) -> set[int]:
        """Returns the mutants that would act in a run. The run says nothing if the correct replicas do not pass it."""
        self.choose(SURVEY)
        ended = self.run(run.arguments(), CALM_SECONDS)
        return ended.acted if ended.code == 0 else set()

    def shows(self, number: int, run: CalmRun) -> bool:
        self.choose(number)
        return self.run(run.arguments(), CALM_SECONDS).code != 0

    def search(self, number: int, arguments: list[str], seconds: int) -> Search:
        """Searches with the default options. Only the processor time limits it, so the machine may be busy."""
        self.choose(number)
        options = ["--budget", "24h", "--jobs", "1", "--until-failure", "--shrink", "0s", "--fresh", "--json"]
        ended = self.run(["explore", *arguments, *options], seconds)

        # A search that was stopped from outside, or could not begin, says nothing about its mutant.
        if ended.code in NO_RESULT and ended.seconds < seconds:
            raise RuntimeError(f"a search has ended with the code {ended.code} after {ended.seconds:.0f} s")

        # The simulations of programs are processes of their own, whose time counts, too.
        if ended.code != 1 or ended.seconds > seconds:
            return Search(Result.NOT_SEEN if number in ended.acted else Result.NOT_REACHED, ended.seconds, "")

        sign = json.loads(ended.output)["defects"][0]["signs"][0]
        symptom = ": ".join(filter(None, map(sign["symptoms"][0].get, ["check", "anomaly"])))
        return Search(Result.FOUND, ended.seconds, f"{sign['workload']}: {symptom}")


@contextmanager
def mutated(binary: Path) -> Iterator[Mutated]:
    with tempfile.TemporaryDirectory() as folder:
        yield Mutated(binary, Path(folder))
