"""Generators say which operation a free client invokes next."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Generator
from typing import Any, NamedTuple

_unique = itertools.count(1)


class Op(NamedTuple):
    """An operation to be invoked: its name, an argument that JSON can hold, and the object that it acts on."""

    f: str
    value: Any = None
    key: str | None = None


def encode(op: object) -> dict[str, Any]:
    if not isinstance(op, Op):
        raise TypeError(f"a generator must make an Op, not {op!r}")
    return {"f": op.f, "value": op.value, "key": None if op.key is None else str(op.key)}


class Dice(random.Random):
    """Random choices that follow from the seed of the run."""

    def unique(self) -> int:
        """Returns a number from 1 on that no other call returns in this run."""
        return next(_unique)


Script = Generator[Op, Any, None]


class Gen:
    """A generator, which all clients share. Times are seconds."""

    def __init__(self, kind: str, content: object) -> None:
        self.kind = kind
        self.content = content

    @staticmethod
    def draw(function: Callable[[Dice], Op]) -> Gen:
        """Calls a function for each operation, without end. It is called ahead of time, so it should keep no state."""
        return Gen("draw", function)

    @staticmethod
    def script(function: Callable[[Dice], Script]) -> Gen:
        """Runs a generator function in each client. A `yield` returns the result, or raises `Fail` or `Info`."""
        return Gen("script", function)

    @staticmethod
    def once(*ops: Op) -> Gen:
        """Generates these operations in order, and ends."""
        return Gen("sequence", [encode(op) for op in ops])

    @staticmethod
    def repeat(op: Op) -> Gen:
        """Generates the same operation without end."""
        return Gen("repeat", encode(op))

    @staticmethod
    def sleep(time: float) -> Gen:
        """Generates nothing for a time, and ends."""
        return Gen("sleep", _milliseconds(time))

    @staticmethod
    def mix(*parts: Gen | tuple[float, Gen]) -> Gen:
        """Takes each operation from one of these at random. A part may have a weight before it."""
        weighted = [(1, part) if isinstance(part, Gen) else part for part in parts]
        return Gen("mix", [(round(1000 * weight), part) for weight, part in weighted])

    @staticmethod
    def phases(*phases: Gen) -> Gen:
        """Runs these in turn. A phase begins when all operations of the one before it have ended."""
        return Gen("phases", phases)

    def limit(self, count: int) -> Gen:
        """Ends after so many operations."""
        return Gen("limit", (count, self))

    def time_limit(self, time: float) -> Gen:
        """Ends after this time."""
        return Gen("time-limit", (_milliseconds(time), self))

    def stagger(self, mean: float) -> Gen:
        """Leaves a random time between two operations."""
        return Gen("stagger", (_milliseconds(mean), self))

    def until_ok(self) -> Gen:
        """Repeats each operation until it succeeds."""
        return Gen("until-ok", self)

    def each_client(self) -> Gen:
        """Gives each client a copy of its own."""
        return Gen("each-client", self)

    each_worker = each_client

    def each_key(self, at_once: int = 1) -> Gen:
        """Runs a copy on each of the keys "0", "1" and so on. When a copy ends, its clients take a fresh key."""
        return Gen("each-key", (at_once, self))

    def each_used_key(self) -> Gen:
        """Runs a copy on each key that the main phase has used."""
        return Gen("each-used-key", self)


def _milliseconds(time: float) -> int:
    return round(1000 * time)
