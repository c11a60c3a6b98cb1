"""What the client programs of the built-in systems share: the protocol of docs/clients.md."""

from __future__ import annotations

import json
import re
import sys
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

# The workloads whose `read` asks the worker's own node.
LOCAL_WORKLOADS = ("register-local", "register-unsynced", "register-eventual")

# A number as clients store it, with the blanks of `value-size`. It has at most 18 digits, so that it fits 64 bits.
STORED_NUMBER = re.compile(rb"(0|-?[1-9][0-9]{0,17}) *")
PADDING = re.compile(" {8,}")

# The number of characters to which a wrong value, and a request or an answer, are shortened.
MAX_VALUE_CHARS = 200
MAX_EXCHANGE_CHARS = 2000


@dataclass(frozen=True)
class Node:
    """A node that serves clients."""

    name: str
    host: str
    port: int


@dataclass(frozen=True)
class Start:
    """The first request, which says which node to talk to, and what for. Times are in seconds."""

    worker: int
    workload: str
    node: Node
    cluster: list[Node]
    timeout: float
    ttl: float
    isolation: str | None
    value_size: int
    local_reads: bool

    def is_local(self, f: str) -> bool:
        """Tells if this read has to ask the worker's own node."""
        return f == "read-local" or self.local_reads or self.workload in LOCAL_WORKLOADS

    def padded(self, value: int) -> str:
        """Returns a value as it is stored."""
        return str(value).ljust(self.value_size)


@dataclass(frozen=True)
class Done:
    """An operation that took effect. `node` names the node that answered, if that is not the worker's own."""

    value: Any
    version: int | None = None
    node: str | None = None
    is_connection_over: bool = False


class Failed(Exception):
    """An operation that certainly did not take effect, or a node that cannot be reached."""

    def __init__(self, error: str, *, is_connection_over: bool = False) -> None:
        super().__init__(error)
        self.is_connection_over = is_connection_over


class Indeterminate(Exception):
    """An operation that may have taken effect, or may yet. The next request is `open`."""


class Client(ABC):
    """The calls of one worker. It sends each at most once, and answers within `Start.timeout`."""

    def honours(self) -> list[str]:
        """Returns the options of the first request on which it acts."""
        return []

    @abstractmethod
    def open(self) -> None:
        """Drops its connection, if it has one, and makes a new one. Raises `Failed` if it cannot."""

    @abstractmethod
    def invoke(self, f: str, key: str, value: Any) -> Done:
        """Performs an operation, or raises `Failed` or `Indeterminate`."""

    @abstractmethod
    def close(self) -> None:
        """Ends its session."""


def stored_value(found: object) -> int | str:
    """Returns the number that these bytes hold. No client has written anything else, so that becomes a text."""
    if not isinstance(found, bytes):
        return wrong_value(found)

    number = STORED_NUMBER.fullmatch(found)
    return int(number[1]) if number else wrong_value(found.decode(errors="backslashreplace"))


def wrong_value(found: object) -> str:
    """Returns the text by which the history shows something that no client has written."""
    return _shortened(found, MAX_VALUE_CHARS)


def in_order(elements: list[int | str]) -> list[int | str]:
    """Sorts the elements of a set: the numbers first, and then the texts."""
    return sorted(elements, key=lambda element: (isinstance(element, str), element))


class Transcript:
    """What was sent to the system for the current request, and what the system has answered."""

    def __init__(self) -> None:
        self._exchanges: list[dict[str, str]] = []

    def sent(self, request: object) -> None:
        self._exchanges.append({"request": _shortened(request, MAX_EXCHANGE_CHARS)})

    def received(self, answer: object) -> None:
        if self._exchanges:
            self._exchanges[-1]["answer"] = _shortened(answer, MAX_EXCHANGE_CHARS)

    def take(self) -> list[dict[str, str]]:
        taken = self._exchanges
        self._exchanges = []
        return taken


transcript = Transcript()


class PrimarySearch:
    """The order in which a client asks nodes whether they are the primary, and how long it waits for each.

    A search shares the time limit among all nodes, so that one that is cut off does not use it up. But a slow primary
    would then never be found, so after a search in vain the next gives all the time to one node, each in turn.
    """

    def __init__(self, start: Start) -> None:
        # The worker's own node comes first, so that a replaced primary keeps its clients.
        self._nodes = sorted(start.cluster, key=lambda node: node != start.node)
        self._timeout = start.timeout
        self._searches_in_vain = 0

    def find(self, is_primary: Callable[[Node, float], bool]) -> Node:
        """Returns the first node that says within so many seconds that it is the primary, or raises `Failed`."""
        turn, is_patient = divmod(self._searches_in_vain, 2)
        nodes = [self._nodes[turn % len(self._nodes)]] if is_patient else self._nodes

        for node in nodes:
            if is_primary(node, self._timeout / len(nodes)):
                # A search that has needed patience is repeated as it was.
                if not is_patient:
                    self._searches_in_vain = 0
                return node

        self._searches_in_vain += 1
        raise Failed("no-primary")


def serve(make_client: Callable[[Start], Client]) -> None:
    """Answers requests until standard input ends."""
    first = sys.stdin.readline()
    if not first:
        return

    client = make_client(_start(json.loads(first)))
    print(json.dumps({"type": "ok", "honours": client.honours()}), flush=True)

    for line in sys.stdin:
        answer = _answer(client, json.loads(line))
        print(json.dumps({**answer, "exchanges": transcript.take()}), flush=True)


def _node(fields: dict[str, Any]) -> Node:
    host, port = fields["address"].rsplit(":", 1)
    return Node(fields["node"], host, int(port))


def _start(request: dict[str, Any]) -> Start:
    return Start(
        worker=request["worker"],
        workload=request["workload"],
        node=_node(request),
        cluster=[_node(fields) for fields in request["cluster"]],
        timeout=request["timeout-ms"] / 1000,
        ttl=request["ttl-ms"] / 1000,
        isolation=request.get("isolation"),
        value_size=request.get("value-size", 0),
        local_reads=request.get("local-reads", False),
    )


def _answer(client: Client, request: dict[str, Any]) -> dict[str, Any]:
    try:
        if request["type"] == "open":
            client.open()
        elif request["type"] == "close":
            client.close()
        else:
            return _success(client.invoke(request["f"], request.get("key") or "", request["value"]))
    except Failed as error:
        return {"type": "fail", "error": str(error), "over": error.is_connection_over}
    except Indeterminate as error:
        return {"type": "info", "error": str(error)}
    except Exception:  # noqa: BLE001
        # A library may raise anything for an answer that it does not expect. Grudge counts these, and quotes the log.
        traceback.print_exc()
        return {"type": "info", "error": "client-exception"}
    return {"type": "ok"}


def _success(done: Done) -> dict[str, Any]:
    # Grudge would take a version of another type for a mistake of this program, and lose the value with it.
    is_version = isinstance(done.version, int) and abs(done.version) < 2**63
    optional = {"version": done.version if is_version else None, "node": done.node}
    given = {name: value for name, value in optional.items() if value is not None}
    return {"type": "ok", "value": done.value, "over": done.is_connection_over, **given}


def _shortened(anything: object, max_chars: int) -> str:
    """Returns a text without long runs of blanks, and without the lone surrogates that JSON cannot carry."""
    text = PADDING.sub(" … ", str(anything))
    shown = text if len(text) <= max_chars else f"{text[:max_chars]}…"
    return shown.encode(errors="backslashreplace").decode()
