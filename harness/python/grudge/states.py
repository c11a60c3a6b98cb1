"""The states of a model stay in the planner, since JSON would change them. The harness knows each by a text."""

from __future__ import annotations

import copy
from typing import Any


class States:
    """The states that one model has had so far."""

    def __init__(self) -> None:
        self.by_text: dict[str, Any] = {}

    def text_of(self, state: Any) -> str:
        """Keeps a state, and returns a text that only equal states have."""
        text = _canonical(state)
        while (known := self.by_text.setdefault(text, state)) is not state and known != state:
            text += "'"
        return text

    def copy_of(self, text: str) -> Any:
        """Returns a state that a step may change."""
        return copy.deepcopy(self.by_text[text])


def _canonical(value: Any) -> str:
    """Does what `repr` does, but in an order that does not depend on how a set or dictionary was filled."""
    if isinstance(value, dict):
        return "{" + ", ".join(sorted(f"{_canonical(key)}: {_canonical(item)}" for key, item in value.items())) + "}"
    if isinstance(value, (set, frozenset)):
        return "{" + ", ".join(sorted(map(_canonical, value))) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join(map(_canonical, value)) + "]"
    return repr(value)
