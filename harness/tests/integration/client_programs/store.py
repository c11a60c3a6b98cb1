"""A store of two nodes, in memory, that tells one kind of lie in a fifth of its chances.

Its clock counts requests, so that a slow machine changes nothing. A value is a number, or a tuple of numbers.
"""

import random
from collections import defaultdict
from typing import Any, NamedTuple

PRIMARY = 1
SECOND = 2

# A number that no client writes.
INVENTED = 7_777_777
# The number of requests by which a write is held back, and by which old data is old.
DELAY = 20
MAX_HANG_UPS = 16


class Refused(Exception):
    """The store has applied a write, and the server is to say that it has not."""


class Version(NamedTuple):
    value: Any = None
    revision: int = 0
    since: int = 0


class LateWrite(NamedTuple):
    due: int
    changes: dict
    # None for the next revision at that time.
    revision: int | None


class Store:
    def __init__(self, lie, seed):
        self.lie = lie
        self.now = 0
        self.revision = 0
        self._random = random.Random(seed)
        self._chances_left = 5
        self._garbled = 0
        self._hang_ups = 0
        self._late = []
        self._copies = {PRIMARY: defaultdict(list), SECOND: defaultdict(list)}

    def is_primary(self, node):
        """The second node is a replica. To serve old data it takes itself for the primary, as a replaced one does."""
        return node == PRIMARY or self.lie == "stale"

    def tells(self, lie):
        """Decides whether it tells this lie now. It never lets more than eight chances pass."""
        if lie != self.lie:
            return False

        self._chances_left -= 1
        if self._chances_left > 0:
            return False

        self._chances_left = self._random.randint(2, 8)
        return True

    def hangs_up(self):
        """Decides whether it ends a connection in place of an answer. It stops doing so, to let long reads finish."""
        does = self._hang_ups < MAX_HANG_UPS and self.tells("hang-up")
        self._hang_ups += does
        return does

    def tick(self):
        """Counts a request, and applies the writes that are due."""
        self.now += 1
        for write in [write for write in self._late if write.due <= self.now]:
            self._late.remove(write)
            self.apply(write.changes, write.revision)

    def view(self, node):
        """Returns the time whose data a request at this node sees. A stale node is right in a fifth of its answers."""
        is_stale = node == SECOND and self.lie == "stale" and not self.tells("stale")
        return self.now - DELAY if is_stale else self.now

    def read(self, node, key, time):
        versions = reversed(self._copies[node if self.lie == "diverge" else PRIMARY][key])
        return next((version for version in versions if version.since <= time), Version())

    def revision_at(self, time):
        versions = (version for versions in self._copies[PRIMARY].values() for version in versions)
        return max((version.revision for version in versions if version.since <= time), default=0)

    def wrong_value(self, garbage):
        """Returns what it shows although nobody has written it, if it does so now: a number, or the next `garbage`."""
        if self.tells("garble"):
            self._garbled += 1
            return garbage[self._garbled % len(garbage)]
        return INVENTED if self.tells("invent") else None

    def shown(self, value, garbage):
        """Returns a value as a read shows it."""
        wrong = self.wrong_value(garbage)
        if wrong is None:
            return value
        return (*value, wrong) if isinstance(value, tuple) else wrong

    def write(self, changes):
        """Applies a function to the value of each key, unless it lies. Returns the revision."""
        if not self.tells("reuse"):
            self.revision += 1

        if self.tells("repeat"):
            self._late.append(LateWrite(self.now + DELAY * self._random.randint(1, 3), changes, None))

        if self.tells("reorder"):
            self._late.append(LateWrite(self.now + DELAY, changes, self.revision))
        elif not self.tells("lose"):
            self.apply(changes, self.revision)

        if self.tells("refuse"):
            raise Refused
        return self.revision

    def apply(self, changes, revision=None):
        if revision is None:
            self.revision += 1

        has_diverged = self.lie == "diverge" and self.now > DELAY
        for node in [PRIMARY] if has_diverged else [PRIMARY, SECOND]:
            for key, change in changes.items():
                versions = self._copies[node][key]
                value = change(versions[-1].value if versions else None)
                versions.append(Version(value, revision or self.revision, self.now))


def setting(value):
    return lambda _: value


def appending(element):
    return lambda elements: (*(elements or ()), element)


def adding(element):
    return lambda elements: elements if element in (elements or ()) else (*(elements or ()), element)


def without(element):
    def remove(elements):
        at = elements.index(element) if element in elements else len(elements)
        return elements[:at] + elements[at + 1 :]

    return remove


# What a store of bytes garbles a value to. Python's `int` accepts the last two.
GARBAGE = [b"7x", b"", b"\xff\xfe", b"null", b"9" * 5000, b"1_0", b"+1"]


def as_bytes(value):
    return value if isinstance(value, bytes) else str(value).encode()
