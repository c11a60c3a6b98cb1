#!/usr/bin/env python3
"""Asks the registries for the files of releases and their checksums.

    resolve.py                    completes testbed/packages/src/pins/ for the releases of the museum
    resolve.py SYSTEM@VERSION ... prints the pins of these releases; SYSTEM is built in, or the path of a file

Both are for the processor of this machine, unless --processor names another.

It needs micromamba, uv, apt-get and npm, each for the packages of its registry. To pin a package anew, remove its entry.
"""

import argparse
import contextlib
import fnmatch
import hashlib
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import unquote

HARNESS = Path(__file__).resolve().parents[1]
SYSTEMS = HARNESS.parent / "nodes" / "systems"
PINS = HARNESS / "testbed" / "packages" / "src" / "pins"

HEADER = "# The files of the museum's releases, by package. `harness/pins/resolve.py` writes this file.\n"

DEBIAN_MIRROR = "http://deb.debian.org/debian"
DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"

# What is chosen for the oldest Python also runs on later ones.
OLDEST_PYTHON = "3.10"

REGISTRIES = {"conda": "conda-forge", "pypi": "PyPI", "debian": "Debian", "npm": "npm"}

# The pins of these registries are the same for all processors: those of PyPI list the wheels of each.
PORTABLE = {"pypi", "npm"}

Table = dict[str, Any]


class Processor(NamedTuple):
    """The names of a processor: as `uname -m` prints it, and in the registries."""

    name: str
    conda: str
    debian: str


PROCESSORS = {
    "x86_64": Processor("x86_64", "linux-64", "amd64"),
    "aarch64": Processor("aarch64", "linux-aarch64", "arm64"),
}


class Pin(NamedTuple):
    """A file, as `pins` of a package has it."""

    name: str
    sha256: str
    sha1: str | None = None


class Package(NamedTuple):
    """An entry of `from`, with its release filled in."""

    source: str
    names: tuple[str, ...]
    suite: str | None
    processor: Processor

    def file_of_pins(self) -> Path:
        return PINS / f"{'any' if self.source in PORTABLE else self.processor.name}.toml"

    def title(self) -> str:
        """Returns the words by which grudge names it, and finds its pins."""
        suite = f" {self.suite}" if self.suite else ""
        return f"{', '.join(self.names)} from {REGISTRIES[self.source]}{suite}"


def output(command: list[str], folder: Path) -> str:
    return subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=True).stdout


def digest(algorithm: str, file: Path) -> str:
    with file.open("rb") as content:
        return hashlib.file_digest(content, algorithm).hexdigest()


def conda_pins(package: Package, folder: Path) -> Iterator[Pin]:
    options = ["--dry-run", "--json", "--override-channels", "--channel", "conda-forge", "--prefix", f"{folder}/env"]
    options += ["--platform", package.processor.conda]

    # For another platform, micromamba may not know which C library there is.
    glibc = os.environ.get("CONDA_OVERRIDE_GLIBC", platform.libc_ver()[1])
    create = ["env", f"CONDA_OVERRIDE_GLIBC={glibc}", "micromamba", "create"]
    plan = json.loads(output([*create, *options, *package.names], folder))
    for file in plan["actions"]["LINK"]:
        yield Pin("/".join(file["url"].split("/")[-2:]), file["sha256"])


def pypi_pins(package: Package, folder: Path) -> Iterator[Pin]:
    (folder / "wanted.txt").write_text("\n".join(package.names))
    options = ["--quiet", "--generate-hashes", "--no-annotate", "--no-header", "--python-version", OLDEST_PYTHON]
    requirements = output(["uv", "pip", "compile", *options, "wanted.txt"], folder)

    for line in requirements.replace("\\\n", "").splitlines():
        for checksum in re.findall(r"--hash=sha256:(\w+)", line):
            yield Pin(line.split()[0], checksum)


def debian_pins(package: Package, folder: Path) -> Iterator[Pin]:
    (folder / "lists" / "partial").mkdir(parents=True)
    (folder / "status").touch()
    (folder / "sources.list").write_text(f"deb [signed-by={DEBIAN_KEYRING}] {DEBIAN_MIRROR} {package.suite} main\n")

    places = {"Etc::SourceList": "sources.list", "Etc::SourceParts": "none", "State::Lists": "lists"}
    places |= {"State::status": "status", "Cache": "", "Cache::pkgcache": "packages.bin"}
    apt = ["apt-get", "-qq", *(f"-oDir::{option}={folder / name}" for option, name in places.items())]
    apt += [f"-oAPT::{option}={package.processor.debian}" for option in ("Architecture", "Architectures")]
    output([*apt, "update"], folder)
    addresses = output([*apt, "download", "--print-uris", *package.names], folder)

    # apt checks each file against the suite's signature.
    output([*apt, "download", *package.names], folder)
    for address, file, *_ in (line.split() for line in addresses.splitlines()):
        name = unquote(address.strip("'")).removeprefix(f"{DEBIAN_MIRROR}/")
        yield Pin(name, digest("sha256", folder / file), digest("sha1", folder / file))


def npm_pins(package: Package, folder: Path) -> Iterator[Pin]:
    output(["npm", "install", "--prefix", str(folder), "--package-lock-only", "--no-audit", *package.names], folder)
    tree = json.loads((folder / "package-lock.json").read_text())["packages"]

    for path in filter(None, tree):
        name = f"{path.removeprefix('node_modules/')}@{tree[path]['version']}"
        file = output(["npm", "pack", "--silent", name.split("/node_modules/")[-1]], folder).strip()
        yield Pin(name, digest("sha256", folder / file))


def resolve(package: Package) -> list[Pin]:
    print(f"resolving {package.title()}", file=sys.stderr)
    resolver = {"conda": conda_pins, "pypi": pypi_pins, "debian": debian_pins, "npm": npm_pins}[package.source]
    with tempfile.TemporaryDirectory() as folder:
        return list(resolver(package, Path(folder)))


def release_sources(system: str, folder: Path) -> list[Table]:
    """Returns `[[releases]]` of a system, which may have them from another."""
    file = folder / system if system.endswith(".toml") else SYSTEMS / f"{system}.toml"
    described = tomllib.loads(file.read_text())
    return described.get("releases") or release_sources(described["like"].partition("@")[0], file.parent)


def packages(release: str, processor: Processor) -> Iterator[Package]:
    """Returns the packages of `SYSTEM@VERSION` that come from a registry."""
    system, _, version = release.rpartition("@")
    sources = release_sources(system, Path())
    sources.sort(key=lambda source: version not in source["versions"])
    permitted = [source for source in sources if any(fnmatch.fnmatch(version, text) for text in source["versions"])]
    if not permitted:
        sys.exit(f"{system} has no source for release {version}")

    fitting = [source for source in permitted if source.get("processor", processor.name) == processor.name]
    if not fitting:
        print(f"{release} has no package for {processor.name}", file=sys.stderr)
        return

    for table in fitting[0]["from"]:
        for source in REGISTRIES.keys() & table.keys():
            names = tuple(name.replace("{release}", version) for name in table[source])
            yield Package(source, names, table.get("suite"), processor)


def museum_releases() -> Iterator[str]:
    for row in sorted((HARNESS / "museum").iterdir()):
        test = tomllib.loads((row / "test.toml").read_text())
        control = tomllib.loads((row / "row.toml").read_text())["control"]

        named = test["system"] if isinstance(test["system"], str) else test["system"]["like"]
        system, _, version = named.partition("@")
        versions = [version, test.get("upgrade-to"), control.get("release")]
        yield from (f"{system}@{version}" for version in versions if version)


def as_toml(pins: list[Pin]) -> str:
    tables = (", ".join(f'{key} = "{value}"' for key, value in pin._asdict().items() if value) for pin in pins)
    return "[\n" + "".join(f"    {{ {table} }},\n" for table in tables) + "]\n"


def complete(file: Path, wanted: dict[str, Package]) -> list[str]:
    """Lets a file have the pins of these packages. Returns the titles of those that their registry did not deliver."""
    known = tomllib.loads(file.read_text())
    pins = {title: [Pin(**table) for table in tables] for title, tables in known.items() if title in wanted}

    # What was resolved is kept after an interruption.
    try:
        for title in sorted(wanted.keys() - pins.keys()):
            with contextlib.suppress(subprocess.CalledProcessError):
                pins[title] = resolve(wanted[title])
    finally:
        file.write_text("\n".join([HEADER, *(f'"{title}" = {as_toml(pins[title])}' for title in sorted(pins))]))

    return sorted(wanted.keys() - pins.keys())


def complete_museum(processor: Processor) -> None:
    files: dict[Path, dict[str, Package]] = {}
    for release in sorted(set(museum_releases())):
        for package in packages(release, processor):
            files.setdefault(package.file_of_pins(), {})[package.title()] = package

    failed = [title for file, wanted in files.items() for title in complete(file, wanted)]
    if failed:
        sys.exit("\n  ".join([f"no pins for {processor.name}, since the registry did not deliver:", *failed]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--processor", choices=PROCESSORS, default=platform.machine())
    parser.add_argument("releases", nargs="*", metavar="SYSTEM@VERSION")
    arguments = parser.parse_args()

    processor = PROCESSORS[arguments.processor]
    if not arguments.releases:
        complete_museum(processor)

    for package in (package for release in arguments.releases for package in packages(release, processor)):
        print(f"# {package.title()}\npins = {as_toml(resolve(package))}")


if __name__ == "__main__":
    main()
