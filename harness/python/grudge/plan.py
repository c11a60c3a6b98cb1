"""The whole of a test."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple

from .checks import Check
from .client import Client
from .generators import Gen


class Plan(NamedTuple):
    """A client, its operations, and the checks of their history."""

    client: Callable[[], Client]
    main: Gen
    """The operations while faults come and go."""
    last: Gen | None = None
    """What each client does after the last fault. It repeats each operation until that succeeds."""
    checks: Sequence[Check] = ()
    integrity: Literal["registers", "eventual-registers", "sets"] | None = None
    """Adds last reads of all keys, and the checks for lost and invented writes."""
    passed_over: Sequence[str] = ()
    """The operations that the named checks need not know."""
