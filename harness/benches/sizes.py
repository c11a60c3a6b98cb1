"""Measures how large a history `grudge check` decides within ten seconds, for each model.

Ten clients call a correct object without a pause. Each history is checked as it is, and again with a few more operations
at its end that no order explains. A search has the most to rule out if the violation comes last.
"""

import argparse
import csv
import json
import random
import subprocess
import sys
import tempfile
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import Any, TextIO

CLIENTS = 10
SECONDS = 10
SIZES = [100, 1_000, 10_000, 100_000, 1_000_000]


@dataclass(frozen=True, slots=True)
class Operation:
    f: str
    argument: Any = None
    result: Any = None
    outcome: str = "ok"
    version: int | None = None


class Object(ABC):
    """A correct implementation of a model."""

    def __init__(self, has_five_values: bool = False) -> None:
        self.rng = random.Random(1)
        self.values = iter(lambda: self.rng.randint(1, 5), None) if has_five_values else count(1)

    @abstractmethod
    def call(self, client: int) -> Operation:
        """Returns the next call of a client."""

    @abstractmethod
    def answer(self, client: int, call: Operation) -> Operation:
        """Lets a call take effect, and returns it with its result."""

    @abstractmethod
    def violation(self) -> Iterable[Operation]:
        """Returns operations that no correct object can perform one after the other, from the present state."""


class Register(Object):
    value: int | None = None

    def call(self, client: int) -> Operation:
        return Operation("write", next(self.values)) if self.rng.random() < 0.5 else Operation("read")

    def answer(self, client: int, call: Operation) -> Operation:
        if call.f == "write":
            self.value = call.argument
        return Operation(call.f, call.argument, self.value)

    def violation(self) -> Iterable[Operation]:
        # A write that timed out could explain a stale read of a repeated value, so this one is new.
        return [Operation("write", -1, -1), Operation("write", -2, -2), Operation("read", result=-1)]


class Text(Object):
    text = ""

    def call(self, client: int) -> Operation:
        [f] = self.rng.choices(["get", "append", "put"], weights=[5, 4, 1])
        return Operation(f, None if f == "get" else f"{next(self.values)};")

    def answer(self, client: int, call: Operation) -> Operation:
        if call.f == "get":
            return Operation("get", result=self.text)

        self.text = call.argument if call.f == "put" else self.text + call.argument
        return Operation(call.f, call.argument, call.argument)

    def violation(self) -> Iterable[Operation]:
        return [Operation("put", "a;", "a;"), Operation("append", "b;", "b;"), Operation("get", result="a;")]


class Queue(Object):
    put = "enqueue"
    take = "dequeue"
    # The end of the list from which elements are taken.
    outlet = 0

    def __init__(self, has_five_values: bool = False) -> None:
        super().__init__(has_five_values)
        self.elements: list[int] = []

    def call(self, client: int) -> Operation:
        return Operation(self.put, next(self.values)) if self.rng.random() < 0.48 else Operation(self.take)

    def answer(self, client: int, call: Operation) -> Operation:
        if call.f == self.take:
            return Operation(self.take, result=self.elements.pop(self.outlet) if self.elements else None)

        self.elements.append(call.argument)
        return Operation(self.put, call.argument, call.argument)

    def violation(self) -> Iterable[Operation]:
        while self.elements:
            yield self.answer(0, Operation(self.take))

        # Two elements come out in the wrong order.
        pair = [-1, -2]
        yield from (Operation(self.put, value, value) for value in pair)
        right_first = pair.pop(self.outlet)
        yield from (Operation(self.take, result=value) for value in [*pair, right_first])


class Stack(Queue):
    put = "push"
    take = "pop"
    outlet = -1


class Lock(Object):
    holder: int | None = None
    token = 0

    def call(self, client: int) -> Operation:
        return Operation("release", self.token) if self.holder == client else Operation("acquire")

    def answer(self, client: int, call: Operation) -> Operation:
        if call.f == "release":
            self.holder = None
            return call

        if self.holder is not None:
            return Operation("acquire", outcome="fail")

        self.holder = client
        self.token += 1
        return Operation("acquire", result=self.token)

    def violation(self) -> Iterable[Operation]:
        # The lock is granted twice, and with the same token.
        return [Operation("acquire", result=self.token + 1)] * 2


class Registers(Object):
    """Transactions of four steps on ten keys. The keys change over time, as in Jepsen, so that lists stay short."""

    write = "w"
    TRANSACTIONS_FOR_EACH_KEY = 10

    def __init__(self) -> None:
        super().__init__()
        self.contents: dict[int, Any] = defaultdict(lambda: None)
        self.commits = 0

    def call(self, client: int) -> Operation:
        oldest = self.commits // self.TRANSACTIONS_FOR_EACH_KEY
        keys = [oldest + self.rng.randrange(10) for _ in range(4)]
        steps = [[self.write, key, next(self.values)] if self.rng.random() < 0.5 else ["r", key, None] for key in keys]
        return Operation("txn", steps)

    def answer(self, client: int, call: Operation) -> Operation:
        self.commits += 1
        return Operation("txn", call.argument, [self.take_step(*step) for step in call.argument], version=self.commits)

    def take_step(self, f: str, key: int, value: int | None) -> list[Any]:
        if f == "r":
            return [f, key, self.contents[key]]

        self.contents[key] = value if f == "w" else [*(self.contents[key] or []), value]
        return [f, key, value]

    def violation(self) -> Iterable[Operation]:
        yield self.answer(0, Operation("txn", [[self.write, 0, next(self.values)]]))
        old = self.answer(0, Operation("txn", [["r", 0, None]]))
        yield self.answer(0, Operation("txn", [[self.write, 0, next(self.values)]]))
        yield self.answer(0, Operation("txn", [["r", 0, None]]))
        yield replace(old, version=self.commits + 1)


class Lists(Registers):
    write = "append"


@dataclass(frozen=True)
class Scenario:
    model: str
    remark: str
    make_object: Callable[[], Object]
    # The share of the operations that take effect, but whose answer is lost.
    timeouts: float = 0.0
    has_versions: bool = False


SCENARIOS = [
    Scenario("register", "", Register),
    Scenario("register", "five values", lambda: Register(has_five_values=True)),
    Scenario("register", "five values, 1 % `info`", lambda: Register(has_five_values=True), timeouts=0.01),
    Scenario("kv", "", Text),
    Scenario("queue", "", Queue),
    Scenario("queue", "five values", lambda: Queue(has_five_values=True)),
    Scenario("stack", "", Stack),
    Scenario("stack", "1 % `info`", Stack, timeouts=0.01),
    Scenario("stack", "five values", lambda: Stack(has_five_values=True)),
    Scenario("mutex", "", Lock),
    Scenario("owned-mutex", "", Lock),
    Scenario("fenced-mutex", "", Lock),
    Scenario("list-append", "", Lists),
    Scenario("rw-register", "", Registers),
    Scenario("rw-register:strict-serializable+timestamps", "", Registers, has_versions=True),
]


class HistoryFile:
    """Writes events as CSV."""

    def __init__(self, file: TextIO, has_versions: bool) -> None:
        self.writer = csv.writer(file)
        self.writer.writerow(["process", "type", "f", "value", "version"])
        self.has_versions = has_versions

    def invoke(self, process: int, call: Operation) -> None:
        self.writer.writerow([process, "invoke", call.f, cell(call.argument), None])

    def complete(self, process: int, done: Operation) -> None:
        value = done.result if done.outcome == "ok" else done.argument
        self.writer.writerow([process, done.outcome, done.f, cell(value), done.version if self.has_versions else None])


def cell(value: Any) -> Any:
    return json.dumps(value) if isinstance(value, (list, str)) else value


def run_client(client: int, target: Object, history: HistoryFile, calls: Iterator[int], timeouts: float) -> Iterator[bool]:
    """Lets other clients run between a call, its effect and its return."""
    process = client
    for _ in calls:
        call = target.call(client)
        history.invoke(process, call)
        yield True

        done = target.answer(client, call)
        yield True

        is_lost = target.rng.random() < timeouts
        history.complete(process, replace(done, outcome="info") if is_lost else done)

        # As in Jepsen, a client goes on as a new process after an operation whose outcome is unknown.
        if is_lost:
            process += CLIENTS


def write_operations(target: Object, history: HistoryFile, size: int, timeouts: float) -> None:
    calls = iter(range(size))
    clients = [run_client(client, target, history, calls, timeouts) for client in range(CLIENTS)]

    while clients:
        client = target.rng.choice(clients)
        if not next(client, False):
            clients.remove(client)


@dataclass(frozen=True)
class Decided:
    """A check that has ended in time."""

    size: int
    seconds: float
    megabytes: float


def check(grudge: Path, file: Path, model: str, size: int, expected: str) -> Decided | None:
    command = [str(grudge), "check", str(file), "--model", model, "--budget", f"{SECONDS}s", "--json"]
    [result] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)

    if result["verdict"] not in (expected, "unknown"):
        sys.exit(f"{model} has judged {size} operations {result['verdict']}, but they are {expected}")

    # The budget begins once the file is read, while the limit of this benchmark is for both.
    if result["verdict"] == "unknown" or result["seconds"] > SECONDS:
        return None
    return Decided(size, result["seconds"], result["peak_memory_bytes"] / 1e6)


def measure(grudge: Path, scenario: Scenario, sizes: list[int], path: Path) -> dict[str, Decided]:
    """Returns the largest history that was decided, by its verdict. After a miss, no larger one is tried."""
    largest: dict[str, Decided] = {}
    wanted = ["valid", "invalid"]

    def try_size(size: int, verdict: str) -> None:
        if verdict not in wanted:
            return

        if decided := check(grudge, path, scenario.model, size, verdict):
            largest[verdict] = decided
        else:
            wanted.remove(verdict)

    for size in sizes:
        if not wanted:
            break

        with path.open("w", newline="") as file:
            target = scenario.make_object()
            history = HistoryFile(file, scenario.has_versions)
            write_operations(target, history, size, scenario.timeouts)
            file.flush()
            try_size(size, "valid")

            new_process = size * CLIENTS
            for operation in target.violation():
                history.invoke(new_process, operation)
                history.complete(new_process, operation)
            file.flush()
            try_size(size, "invalid")

    return largest


def cells_of(decided: Decided | None) -> str:
    return f"{decided.size:,} | {decided.seconds:.1f} | {decided.megabytes:.0f}" if decided else "none | |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("grudge", type=Path)
    parser.add_argument("models", nargs="*", help="measure only these")
    parser.add_argument("--sizes", type=int, nargs="+", default=SIZES, help="the numbers of operations, from the smallest")
    options = parser.parse_args()

    print("| model | correct | seconds | MB | with a violation | seconds | MB |\n|---|---:|---:|---:|---:|---:|---:|")
    for scenario in SCENARIOS:
        if options.models and scenario.model not in options.models:
            continue

        with tempfile.TemporaryDirectory() as folder:
            largest = measure(options.grudge, scenario, options.sizes, Path(folder) / "history.csv")

        name = ", ".join(filter(None, [f"`{scenario.model}`", scenario.remark]))
        print(f"| {name} | {cells_of(largest.get('valid'))} | {cells_of(largest.get('invalid'))} |", flush=True)


if __name__ == "__main__":
    main()
