"""Clients perform operations. Each runs in a process of its own."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from .generators import Op

# The harness cuts a request or an answer off at this length, too.
MAX_QUOTED = 2000


class Fail(Exception):
    """The operation has certainly not taken effect, and never will. The argument is a short word for the reason."""


class Info(Exception):
    """The operation may have taken effect, or may yet."""


class Node(NamedTuple):
    """A node that serves clients."""

    name: str
    host: str
    port: int


class Client:
    """One connection to one node. After an unknown outcome, a new client takes over."""

    reads: Sequence[str] = ("read",)
    """The operations that change nothing, and so have simply failed if they get no answer. A run in which one of them
    never succeeds is unknown."""

    local: Sequence[str] = ()
    """The operations that can succeed without the node, for example from a cache. Any other that succeeds while the
    node is down shows that the fault has missed the real server."""

    errors: tuple[type[Exception], ...] = ()
    """The exceptions beside `OSError` by which a library says that the system has not answered."""

    # The harness sets these before it calls `open`.
    node: Node
    nodes: list[Node]
    worker: int
    timeout: float
    exchanges: list[dict[str, str]]
    """The requests of the present operation, each with a `request` and perhaps an `answer`. Reports quote them."""

    def open(self) -> None:
        """Connects to `self.node`."""

    def invoke(self, op: Op) -> Any:
        """Performs an operation once, within `self.timeout` seconds. Returns its result, or raises `Fail` or `Info`.

        An `assert` that fails here is a violation, also during a fault.
        """
        raise NotImplementedError(f"{type(self).__name__} needs a method `invoke`")

    def close(self) -> None:
        """Ends the session when the run is over."""


class HttpClient(Client):
    """A client of an application that takes and returns JSON."""

    _connection: Any = None

    def request(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Any:
        """Sends one request, and returns the body of a 2xx: decoded if it is JSON, and None if it is empty.

        A 4xx other than 408 raises `Fail`, such as `Fail("http-404")`, and any other status `Info`. Once the operation
        has made a request that may have changed something, it can no longer fail for certain.
        """
        # The import takes longer than all the rest of a client's start, and a planner does without it.
        import http.client

        has_only_read = all(earlier["request"].startswith(("GET ", "HEAD ")) for earlier in self.exchanges)
        refusal = Fail if has_only_read else Info
        if self._connection is None:
            self._connection = http.client.HTTPConnection(self.node.host, self.node.port, timeout=self.timeout)

        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        content_type = {} if content is body else {"Content-Type": "application/json"}
        exchange = {"request": f"{method} {path} {_quoted(content or b'')}".strip()}
        self.exchanges.append(exchange)

        try:
            self._connection.request(method, path, content, {**content_type, **(headers or {})})
            response = self._connection.getresponse()
            answer = response.read()
        except http.client.InvalidURL:
            raise
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise (refusal if isinstance(error, ConnectionRefusedError) else Info)(type(error).__name__) from error

        exchange["answer"] = f"{response.status} {_quoted(answer)}"
        if not 200 <= response.status < 300:
            is_refused = 400 <= response.status < 500 and response.status != 408
            raise (refusal if is_refused else Info)(f"http-{response.status}")

        try:
            return json.loads(answer) if answer else None
        except ValueError:
            return answer.decode(errors="replace")


def _quoted(body: bytes) -> str:
    # The harness masks the beginning of a secret before this mark.
    return body[:MAX_QUOTED].decode(errors="replace") + ("…" if len(body) > MAX_QUOTED else "")
