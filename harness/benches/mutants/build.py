"""Builds a binary that has many mutants, from a copy of a checkout."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from sites import Mutant, Schema, has_one_crate


@dataclass(frozen=True)
class Build:
    """The folder of a build, with the copy of the sources and cargo's files."""

    folder: Path

    @property
    def binary(self) -> Path:
        return self.folder / "target" / "fast" / "grudge"

    def numbers(self) -> dict[str, int]:
        """Returns the number that switches each mutant on, by its id."""
        numbers: dict[str, int] = json.loads((self.folder / "numbers.json").read_text())
        return numbers

    def make(self, checkout: Path, mutants: list[Mutant]) -> list[Mutant]:
        """Builds it with those of the mutants that compile, and returns the others."""
        numbers = {mutant: number for number, mutant in enumerate(mutants, start=1)}

        while True:
            self.copy(checkout, numbers)
            errors = list(self.compile())
            if not errors:
                break

            broken = {mutant for error in errors for mutant in error.causes(list(numbers))}
            if not broken:
                sys.exit(f"the build has failed, and no mutant explains that: {errors[0]}")

            for mutant in broken:
                del numbers[mutant]

        (self.folder / "numbers.json").write_text(json.dumps({mutant.id: it for mutant, it in numbers.items()}))
        return [mutant for mutant in mutants if mutant not in numbers]

    def copy(self, checkout: Path, numbers: dict[Mutant, int]) -> None:
        """Writes only the files that have changed, so that cargo compiles no others again."""
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.run(listing, cwd=checkout, check=True, capture_output=True, text=True).stdout.split("\0")
        files = {Path(name): (checkout / name).read_bytes() for name in names if (checkout / name).is_file()}
        links = [Path(name) for name in names if (checkout / name).is_symlink() and (checkout / name).is_dir()]

        core = Path("nodes/src" if has_one_crate(checkout) else "nodes/core/src")
        for file in {mutant.file for mutant in numbers}:
            switch = "crate::mutant" if file.is_relative_to(core) else "grudge_nodes_core::mutant"
            own = {mutant: number for mutant, number in numbers.items() if mutant.file == file}
            files[file] = Schema(files[file], switch, own).text().encode()

        files[core / "lib.rs"] += b"pub mod mutant;\n"
        files[core / "mutant.rs"] = Path(__file__).with_name("switch.rs").read_bytes()

        source = self.folder / "source"
        for stale in (path for path in source.rglob("*") if path.is_file() and path.relative_to(source) not in files):
            stale.unlink()

        for path, content in ((source / file, content) for file, content in files.items()):
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)

        for link in (link for link in links if not (source / link).is_symlink()):
            (source / link).symlink_to((checkout / link).readlink())

    def compile(self) -> Iterator[CompileError]:
        command = ["cargo", "build", "--profile", "fast", "--locked", "--bin", "grudge", "--message-format", "json"]
        command += ["--target-dir", str(self.folder.resolve() / "target")]
        result = subprocess.run(command, cwd=self.folder / "source", stdout=subprocess.PIPE, text=True, check=False)

        messages = (json.loads(line).get("message", {}) for line in result.stdout.splitlines())
        errors = [message for message in messages if message.get("level") == "error" and message["spans"]]
        if result.returncode != 0 and not errors:
            sys.exit("cargo has failed")

        for error in errors:
            places = [(Path(span["file_name"]), span["line_start"]) for span in error["spans"]]
            yield CompileError(error["rendered"], places)


@dataclass(frozen=True)
class CompileError:
    """An error of the compiler, with the files and lines that it points at."""

    text: str
    places: list[tuple[Path, int]]

    def causes(self, mutants: list[Mutant]) -> list[Mutant]:
        """Returns the mutants in its lines, or else those between them, which may keep a value alive for longer."""
        file = self.places[0][0]
        lines = [line for other, line in self.places if other == file]
        in_file = (it for it in mutants if it.file == file)
        between = [it for it in in_file if it.lines.stop > min(lines) and it.lines.start <= max(lines)]
        return [it for it in between if any(line in it.lines for line in lines)] or between

    def __str__(self) -> str:
        return self.text
