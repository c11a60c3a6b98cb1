"""Checks judge the history of a run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Literal, NamedTuple


class Operation(NamedTuple):
    """An invocation with its outcome."""

    position: int
    process: int
    node: str | None
    f: str
    key: str | None
    value: Any
    type: Literal["ok", "fail", "info"]
    result: Any
    error: str | None
    start: int
    """The index of its invocation among the events."""
    end: int | None
    """That of its completion; None if it may yet take effect."""

    def precedes(self, other: Operation) -> bool:
        """Returns True if it had ended before the other began."""
        return self.end is not None and self.end < other.start


class Violation(Exception):
    """An invariant does not hold. The operations are the counterexample."""

    def __init__(self, reason: str, *operations: Operation) -> None:
        super().__init__(reason)
        self.positions = [operation.position for operation in operations]


class Undecided(Exception):
    """The history neither proves nor refutes an invariant."""


class History(list[Operation]):
    """The operations of all clients, in the order of their invocations."""

    absent: frozenset[str] = frozenset()
    """The names that were asked for, and that no operation has."""

    def of(self, f: str) -> list[Operation]:
        """Returns those of that name, whatever their outcome.

        If there are none, the invariant goes on, since it may still find a violation. Otherwise it is undecided.
        """
        found = [operation for operation in self if operation.f == f]
        if not found:
            self.absent |= {f}
        return found

    def ok(self, f: str) -> list[Operation]:
        """Returns those of that name that have succeeded. Without any, the invariant is undecided."""
        found = [operation for operation in self.of(f) if operation.type == "ok"]
        if not found:
            raise Undecided(f"no `{f}` has succeeded")
        return found

    def last(self, f: str) -> Operation:
        """Returns the last of these."""
        return self.ok(f)[-1]


class Illegal(Exception):
    """A call cannot have its result in this state of a model."""


class Call(NamedTuple):
    """An operation as a model gets it. Those that have failed are left out."""

    f: str
    value: Any
    result: Any
    has_result: bool
    """False if its outcome is unknown."""

    def expect(self, result: Any) -> None:
        """Raises `Illegal` if it has returned anything else."""
        if self.has_result and self.result != _as_decoded(result):
            raise Illegal


def _as_decoded(value: Any) -> Any:
    """Returns a value as it comes back from JSON, which has no tuples and only texts as keys."""
    if isinstance(value, (list, tuple)):
        return [_as_decoded(item) for item in value]
    if isinstance(value, dict):
        return {str(key): _as_decoded(item) for key, item in value.items()}
    return value


class Check:
    """A check of a plan. One that has a function is called as that, unless it gets a name."""

    def __init__(self, description: dict[str, Any], function: Any = None) -> None:
        self.description = description
        self.function = function

    @staticmethod
    def named(model: str) -> Check:
        """Takes a check of `grudge check --model`, such as `cas-register`."""
        return Check({"named": model})

    @staticmethod
    def invariant(function: Callable[[History], None], name: str | None = None) -> Check:
        """Calls a function with the whole history. It raises `Violation` or fails an `assert` if that is wrong."""
        return Check({"invariant": name or _name_of(function)}, function)

    @staticmethod
    def model(
        step: Callable[[Any, Call], Any], initial: Any = None, reads: Sequence[str] = (), name: str | None = None
    ) -> Check:
        """Checks that the operations on each key are linearizable.

        `step` gets a state and a call, and returns the next state. States are compared by `==`. `reads` names the
        operations that never change the state, which makes the search faster.
        """
        return Check({"model": {"name": name or _name_of(step), "initial": initial, "reads": reads}}, step)


def _name_of(function: object) -> str:
    return str(getattr(function, "__name__", "check")).strip("<>_").replace("_", " ")
