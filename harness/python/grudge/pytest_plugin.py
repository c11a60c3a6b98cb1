"""The fixture `harness`, whose runs fail their test with the counterexample."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

from .harness import Result, Verdict, run


class Harness:
    """Each method takes a system or a test file, and the options of its command. Paths begin at the test's folder."""

    def __init__(self, folder: Path, store: Path) -> None:
        self.folder = folder
        self.store = store

    def test(self, system: str | os.PathLike[str], expect: Verdict = "valid", **options: Any) -> Result:
        """Runs it on real processes."""
        return self._run("test", system, expect, options)

    def sim(self, system: str | os.PathLike[str], expect: Verdict = "valid", **options: Any) -> Result:
        """Runs it in deterministic time; with `seeds=range(100)`, once for each seed."""
        return self._run("sim", system, expect, options)

    def explore(self, system: str | os.PathLike[str], expect: Verdict = "valid", **options: Any) -> Result:
        """Searches it for defects."""
        return self._run("explore", system, expect, options)

    def _run(self, command: str, system: str | os.PathLike[str], expect: Verdict, options: dict[str, Any]) -> Result:
        file = self.folder / system
        result = run(command, file if file.is_file() else system, **{"store": self.store, **options})
        if result.verdict != expect:
            pytest.fail(f"the verdict is {result.verdict}, not {expect}\n\n{result.report}", pytrace=False)
        return result


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--grudge-store", default="store", metavar="DIR", help="write the folders of runs below DIR")


@pytest.fixture
def harness(request: pytest.FixtureRequest) -> Harness:
    """Runs tests, sweeps and searches of Grudge."""
    return Harness(request.path.parent, request.config.invocation_params.dir / request.config.getoption("grudge_store"))
