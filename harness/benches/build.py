#!/usr/bin/env python3
"""Measures the builds that people wait for, each from nothing, in this checkout and beside it in another.

The builds are that of `make demo`, the release binary, and the crate of `docs/own-protocol.md` with the manifest that
the manual gives. The chain is the longest sum of the times of crates of which each needs the one before it.
"""

import argparse
import json
import re
import resource
import shlex
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

PACKAGE = '[package]\nname = "push"\nversion = "0.1.0"\nedition = "2024"\n\n'


@dataclass(frozen=True)
class Build:
    """A command, and the folder in which it runs."""

    folder: Path
    command: list[str]


@dataclass(frozen=True)
class Times:
    """The seconds that a build has taken."""

    wall: float
    cpu: float
    chain: float


def find(pattern: str, text: str) -> str:
    found = re.search(pattern, text, re.DOTALL | re.MULTILINE)
    if found is None:
        raise SystemExit(f"nothing matches {pattern}")
    return found.group(1)


def demo(checkout: Path, _scratch: Path) -> Build:
    command = find(r"^\t(cargo build --profile demo[^\n]*)", (checkout / "Makefile").read_text())
    return Build(checkout, shlex.split(command))


def release(checkout: Path, _scratch: Path) -> Build:
    return Build(checkout, ["cargo", "build", "--release", "--locked", "--bin", "grudge"])


def example(checkout: Path, scratch: Path) -> Build:
    program = find(r"^```rust\n(.*?)^```", (checkout / "docs/own-protocol.md").read_text())
    manifest = find(r"^```toml\n(\[dependencies\].*?)^```", (checkout / "docs/rust.md").read_text())
    folder = checkout / ("harness/core" if "grudge-core" in manifest else "harness")
    manifest = manifest.replace('git = "URL"', f"path = {json.dumps(str(folder))}")

    crate = scratch / "push"
    (crate / "src").mkdir(parents=True)
    (crate / "src/main.rs").write_text(program)
    (crate / "Cargo.toml").write_text(PACKAGE + manifest)
    shutil.copy(checkout / "Cargo.lock", crate)
    return Build(crate, ["cargo", "build"])


BUILDS: dict[str, Callable[[Path, Path], Build]] = {"demo": demo, "release": release, "example": example}


def longest_chain(timings: str, folder: Path) -> float:
    """Reads the times from the page of `cargo build --timings`, and asks cargo for the dependencies."""
    seconds: Counter[str] = Counter()
    for unit in json.loads(find(r"const UNIT_DATA = (\[.*?^\]);", timings)):
        seconds[f"{unit['name']} {unit['version']}"] += unit["duration"]

    command = ["cargo", "metadata", "--format-version=1", "--filter-platform=host-tuple"]
    metadata = json.loads(subprocess.check_output(command, cwd=folder))
    names = {package["id"]: f"{package['name']} {package['version']}" for package in metadata["packages"]}

    needs: dict[str, list[str]] = {}
    for node in metadata["resolve"]["nodes"]:
        built = [dep for dep in node["deps"] if any(kind["kind"] != "dev" for kind in dep["dep_kinds"])]
        needs[names[node["id"]]] = [names[dep["pkg"]] for dep in built]

    @cache
    def ending_at(name: str) -> float:
        return seconds[name] + max((ending_at(other) for other in needs[name] if other in seconds), default=0.0)

    return max(map(ending_at, seconds))


def cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(name: str, checkout: Path) -> Times:
    with tempfile.TemporaryDirectory() as scratch:
        build = BUILDS[name](checkout.resolve(), Path(scratch))
        target = Path(scratch) / "target"
        subprocess.run(["cargo", "fetch", "--quiet"], cwd=build.folder, check=True)

        started = time.monotonic()
        cpu_before = cpu_of_children()
        subprocess.run([*build.command, "--quiet", "--timings", "--target-dir", target], cwd=build.folder, check=True)

        timings = (target / "cargo-timings/cargo-timing.html").read_text()
        chain = longest_chain(timings, build.folder)
        return Times(time.monotonic() - started, cpu_of_children() - cpu_before, chain)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", type=Path, help="another checkout, with which this one is compared")
    parser.add_argument("--only", choices=BUILDS, help="one of the builds")
    args = parser.parse_args()

    for name in [args.only] if args.only else BUILDS:
        now = measure(name, Path(__file__).parents[2])
        print(f"{name}: {now.wall:.0f} s, {now.cpu:.0f} s of CPU, chain {now.chain:.0f} s", flush=True)

        if args.before:
            before = measure(name, args.before)
            print(f"  before: {before.wall:.0f} s, {before.cpu:.0f} s of CPU, chain {before.chain:.0f} s")
            print(f"  ratios: CPU {now.cpu / before.cpu:.2f}, chain {now.chain / before.chain:.2f}", flush=True)


if __name__ == "__main__":
    main()
