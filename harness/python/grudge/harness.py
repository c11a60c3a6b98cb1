"""Runs the `grudge` program from Python: tests, sweeps of seeds, searches, and checks of histories."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Literal, NamedTuple

Verdict = Literal["valid", "invalid", "unknown"]
VERDICTS: dict[int, Verdict] = {0: "valid", 1: "invalid", 2: "unknown"}


class GrudgeError(Exception):
    """Grudge has refused its arguments or has failed, which says nothing about the system."""


class Result(NamedTuple):
    verdict: Verdict
    report: str
    """What the command has printed, with the counterexample."""

    def __bool__(self) -> bool:
        return self.verdict == "valid"


def run(*arguments: str | os.PathLike[str], **options: Any) -> Result:
    """Runs a command. `fault_gap="1s"` is `--fault-gap 1s`, True is a flag, and a list repeats its option."""
    # Clients must find the libraries of this interpreter, even if its environment was not activated.
    path = os.pathsep.join([os.path.dirname(sys.executable), *os.get_exec_path()])
    program = shutil.which(os.environ.get("GRUDGE", "grudge"), path=path)
    if program is None:
        raise GrudgeError("the program `grudge` is not on PATH; the variable GRUDGE can name it")

    line = [program, *arguments, *(word for name, value in options.items() for word in _option(name, value))]
    environment = {**os.environ, "PATH": path}
    with subprocess.Popen(line, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            report = process.communicate()[0].decode(errors="replace")
        finally:
            # A test that is cut short, as by a timeout, must not wait for the end of its search.
            process.send_signal(signal.SIGINT)

    if process.returncode not in VERDICTS:
        raise GrudgeError(report)
    return Result(VERDICTS[process.returncode], report)


def _option(name: str, value: Any) -> list[str]:
    option = "--" + name.replace("_", "-")
    if value is None or isinstance(value, bool):
        return [option] if value else []
    if isinstance(value, range) and value.step == 1:
        return [f"{option}={value.start}..{value.stop}"]
    if isinstance(value, (list, tuple)):
        if name == "faults" and not value:
            # Without the option, a test has the usual faults.
            return [f"{option}=none"]
        return [f"{option}={item}" for item in value]
    return [f"{option}={value}"]


def check(history: Iterable[Mapping[str, Any]] | Any, **options: Any) -> Result:
    """Checks events that are dictionaries, or the rows of a data frame. The options are those of `grudge check`."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "history.jsonl")
        with file.open("w", encoding="utf-8") as lines:
            lines.writelines(json.dumps(dict(event)) + "\n" for event in _events(history))
        return run("check", file, **options)


def _events(history: Any) -> Any:
    if hasattr(history, "to_dicts"):
        return history.to_dicts()
    if not hasattr(history, "to_json"):
        return history

    # pandas turns a column of integers into floats if a row lacks its value.
    frame = history.convert_dtypes()
    return json.loads(frame.to_json(orient="records", date_format="iso", date_unit="ns", double_precision=15))
