"""Runs the benchmarks that docs/figures.md names, one after the other, and writes their tables into that page.

A comment such as `<!-- make bench-logs -->` names a command. The rows of Markdown that it prints replace the page from
there to the end of the next paragraph that begins with "Measured by". A command that fails leaves its table as it is.
"""

import argparse
import os
import re
import shlex
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/figures.md"
SECTION = re.compile(r"<!-- (?P<command>make bench.*?) -->\n\n.*?^Measured by .*?\n(?=\n|\Z)", re.DOTALL | re.MULTILINE)

# The machine is idle if its processors have had nothing to do for this share of a sample.
MIN_IDLE_SHARE = 0.9
SAMPLE_SECONDS = 2
MAX_SAMPLES = 30


def idle_share() -> float:
    def ticks() -> list[int]:
        # user, nice, system, idle, iowait, irq, softirq, steal: proc_stat(5)
        return [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]

    before = ticks()
    time.sleep(SAMPLE_SECONDS)
    passed = [now - then for now, then in zip(ticks(), before, strict=True)]
    return passed[3] / sum(passed)


def machine() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = re.sub(r"\((R|TM)\)| Processor| CPU", "", model[1]) if model else os.uname().machine
    return f"{len(os.sched_getaffinity(0))} cores of {name}"


def tables(command: str) -> str | None:
    """Returns the tables that a command prints, or None if it fails or prints none."""
    run = subprocess.run(shlex.split(command), cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    print(run.stdout, flush=True)

    found = re.findall(r"(?:^\|.*\n)+", run.stdout, re.MULTILINE)
    return "\n".join(found) if found and run.returncode == 0 else None


def rewrite(command: str, measured: str) -> None:
    origin = f"Measured by `{command}` on {datetime.now(UTC):%Y-%m-%d}, with {machine()}."
    section = f"<!-- {command} -->\n\n{measured}\n{origin}\n"
    PAGE.write_text(SECTION.sub(lambda old: section if old["command"] == command else old[0], PAGE.read_text()))


def named(word: str, commands: list[str]) -> list[str]:
    """Returns the command `make bench-WORD` if the page has it, and otherwise all that contain the word."""
    whole = f"make bench-{word}"
    return [whole] if whole in commands else [command for command in commands if word in command]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("words", nargs="*", help="run only these benchmarks, such as `logs` or `MODE=repeat`")
    words = parser.parse_args().words

    commands = [section["command"] for section in SECTION.finditer(PAGE.read_text())]
    chosen = [command for command in commands if not words or any(command in named(word, commands) for word in words)]
    if not chosen:
        sys.exit(f"no command has such a word; {PAGE.name} has: {', '.join(commands)}")

    failed = []
    for command in chosen:
        if not any(idle_share() >= MIN_IDLE_SHARE for _ in range(MAX_SAMPLES)):
            sys.exit(f"the machine is busy, so `{command}` was not run: end what else runs on it, and try again")

        if measured := tables(command):
            rewrite(command, measured)
        else:
            failed.append(command)

    if failed:
        sys.exit(f"these commands have failed, and their tables are as before: {', '.join(failed)}")


if __name__ == "__main__":
    main()
