"""Keeps the outcomes of searches, so that a measurement of hours can be continued."""

from __future__ import annotations

import csv
from pathlib import Path

from runs import Result, Search


class Results:
    """A file with a row for each search that has ended. It holds for one build and one set of options."""

    def __init__(self, path: Path) -> None:
        self.path = path

        rows = csv.reader(path.read_text().splitlines() if path.exists() else [])
        self.earlier = {name: Search(Result(result), float(seconds), finding) for name, result, seconds, finding in rows}

    def add(self, name: str, search: Search) -> None:
        with self.path.open("a", newline="") as file:
            csv.writer(file).writerow([name, search.result.value, search.seconds, search.finding])
