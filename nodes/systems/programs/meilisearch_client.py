"""Sets as documents of Meilisearch. See https://www.meilisearch.com/docs/learn/async/asynchronous_operations.

An element counts as added once its task is enqueued, since Meilisearch promises to process that even after a kill. With
the argument `--await-tasks=true`, it counts only once its task has succeeded.
"""

from __future__ import annotations

import json
import re
import sys
import time
from http import HTTPStatus
from typing import Any, NamedTuple

from grudge_client import (
    Client,
    Done,
    Failed,
    Indeterminate,
    Start,
    in_order,
    serve,
    stored_value,
    transcript,
)
from tcp_connection import Connection

DOCUMENTS = "/indexes/elements/documents"
MAX_DOCUMENTS = 1_000_000

# The interval between two questions about a task.
POLL_SECONDS = 0.03

END_OF_HEAD = b"\r\n\r\n"
CONTENT_LENGTH = re.compile(rb"(?im)^content-length: *(\d+)")


class Response(NamedTuple):
    """An answer of the server, with its JSON decoded."""

    status: int
    body: Any


class MeilisearchClient(Client):
    """Keeps the elements of all sets in one index, each as a document."""

    def __init__(self, start: Start, *, awaits_tasks: bool) -> None:
        self._start = start
        self._awaits_tasks = awaits_tasks
        self._connection: Connection | None = None

    def open(self) -> None:
        self.close()
        self._connection = Connection(self._start)

    def invoke(self, f: str, key: str, value: Any) -> Done:
        if self._connection is None:
            raise Failed("not-connected", is_connection_over=True)
        if f not in ("add", "read-local"):
            raise Failed("unsupported")

        self._connection.begin_operation()
        try:
            return self._add(self._connection, key, value) if f == "add" else self._read(self._connection, key)
        except OSError as error:
            self.close()
            if f == "add":
                raise Indeterminate(type(error).__name__) from error
            raise Failed(type(error).__name__, is_connection_over=True) from error

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _add(self, connection: Connection, key: str, value: int) -> Done:
        document = {"id": f"{key}_{value}", "set": key, "element": str(value)}
        response = self._call(connection, f"POST {DOCUMENTS}?primaryKey=id", json.dumps([document]))
        if response.status != HTTPStatus.ACCEPTED:
            raise Indeterminate(f"http-{response.status}")

        if self._awaits_tasks:
            self._await(connection, response.body["taskUid"])
        return Done(value)

    def _await(self, connection: Connection, task: int) -> None:
        status = "enqueued"
        while status in ("enqueued", "processing"):
            time.sleep(POLL_SECONDS)
            status = self._call(connection, f"GET /tasks/{task}").body.get("status")

        if status != "succeeded":
            raise Indeterminate(f"task-{status}")

    def _read(self, connection: Connection, key: str) -> Done:
        response = self._call(connection, f"GET {DOCUMENTS}?limit={MAX_DOCUMENTS}")
        # The first task creates the index.
        if response.status == HTTPStatus.NOT_FOUND:
            return Done([])
        if response.status != HTTPStatus.OK:
            raise Failed(f"http-{response.status}")

        documents = [document for document in response.body["results"] if document.get("set") == key]
        return Done(in_order([stored_value(str(document.get("element")).encode()) for document in documents]))

    def _call(self, connection: Connection, request: str, body: str = "") -> Response:
        transcript.sent(f"{request} {body}".rstrip())
        headers = f"Host: {self._start.node.host}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        connection.send(f"{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())

        received = b""
        while END_OF_HEAD not in received:
            received += connection.receive()
        head, _, content = received.partition(END_OF_HEAD)

        length = CONTENT_LENGTH.search(head)
        while length and len(content) < int(length[1]):
            content += connection.receive()

        status = int(head.split()[1])
        text = content.decode(errors="backslashreplace")
        transcript.received(f"{status} {text}")
        return Response(status, json.loads(text or "{}"))


def main() -> None:
    awaits_tasks = "--await-tasks=true" in sys.argv
    serve(lambda start: MeilisearchClient(start, awaits_tasks=awaits_tasks))


if __name__ == "__main__":
    main()
