"""What is known of each drawn mutant: `labels.csv`.

A language model has read each mutant in its code, and has given it one of the first three labels. It has seen no search
and no workload. The last two labels come from `mutants build` and `mutants screen`.

Of the first 600 mutants, 225 are harmful, 165 obvious, 179 harmless, 27 out of scope, and 4 do not compile. The runs
without faults had each workload but `etcd-api` and `zookeeper-api` for 10 s; for a front end, up to eight workloads
for 5 s.
"""

from __future__ import annotations

import csv
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

FILE = Path(__file__).with_name("labels.csv")


class Kind(Enum):
    # Some requests and faults make it a wrong answer, a loss, a divergence, a crash or an outage that does not end.
    HARMFUL = "harmful"
    # It changes nothing, or only speed, memory, logs or the choice among correct answers.
    HARMLESS = "harmless"
    # It needs an option that the system file does not offer, damaged files, or megabytes in a request or a state.
    OUT_OF_SCOPE = "out of scope"
    # It is harmful, and a run without faults shows that.
    OBVIOUS = "obvious"
    BROKEN = "does not compile"


@dataclass(frozen=True)
class Label:
    kind: Kind
    reason: str


def read() -> dict[str, Label]:
    """Returns the labels by the ids of their mutants."""
    with FILE.open(newline="") as file:
        return {row["id"]: Label(Kind(row["label"]), row["reason"]) for row in csv.DictReader(file)}


def change(name: str, label: Label) -> None:
    """Gives one mutant another label."""
    labels = read() | {name: label}
    with FILE.open("w", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(["id", "label", "reason"])
        writer.writerows([name, label.kind.value, label.reason] for name, label in sorted(labels.items()))
