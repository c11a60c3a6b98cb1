"""Sets in a cluster of PostgreSQL, by psycopg2. Each operation is one statement, which commits by itself.

Connections are asynchronous, since only those can be left when their time is over:
https://www.psycopg.org/docs/advanced.html#asynchronous-support.
"""

from __future__ import annotations

import argparse
import select
import time
from contextlib import suppress
from typing import Any

import psycopg2
from grudge_client import (
    Client,
    Done,
    Failed,
    Indeterminate,
    Node,
    PrimarySearch,
    Start,
    in_order,
    serve,
    stored_value,
    transcript,
)

CREATE_TABLE = "CREATE TABLE IF NOT EXISTS elements (k text, v bigint, PRIMARY KEY (k, v))"
ADD = "INSERT INTO elements VALUES (%s, %s)"
READ = "SELECT v::text FROM elements WHERE k = %s"
UNDEFINED_TABLE = "42P01"

# The share of an operation's time for which a statement may run, if the rest is needed for cancelling it.
STATEMENT_SHARE = 0.5

TROUBLES = (psycopg2.Error, TimeoutError)


def wait(connection: Any, deadline: float) -> None:
    """Waits until the connection has finished what it does, or raises `TimeoutError`."""
    while (state := connection.poll()) != psycopg2.extensions.POLL_OK:
        readers = [connection] if state == psycopg2.extensions.POLL_READ else []
        writers = [] if readers else [connection]
        if not any(select.select(readers, writers, [], max(0.0, deadline - time.monotonic()))):
            raise TimeoutError


def execute(connection: Any, statement: str, parameters: tuple[Any, ...], deadline: float) -> list[Any]:
    """Returns the first column of the result. Texts stay bytes, since they may be in no encoding."""
    cursor = connection.cursor()
    psycopg2.extensions.register_type(psycopg2.extensions.BYTES, cursor)

    transcript.sent(cursor.mogrify(statement, parameters).decode())
    try:
        cursor.execute(statement, parameters)
        wait(connection, deadline)
    except psycopg2.Error as error:
        transcript.received(str(error).strip())
        raise

    column = [row[0] for row in cursor] if cursor.description else []
    transcript.received(column if cursor.description else cursor.statusmessage)
    return column


def connect(node: Node, kind: str, deadline: float) -> Any:
    """Returns a connection if the node is of that kind: `any`, or `read-write`."""
    transcript.sent(f"connect to {node.name}")
    try:
        connection = psycopg2.connect(
            host=node.host, port=node.port, user="postgres", target_session_attrs=kind, async_=True
        )
        wait(connection, deadline)
    except psycopg2.Error as error:
        transcript.received(str(error).strip())
        raise
    return connection


def reason(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return "timeout"
    return getattr(error, "pgcode", None) or "connection-lost"


class SetClient(Client):
    def __init__(self, start: Start, *, cancels: bool) -> None:
        self.start = start
        self.cancels = cancels
        self.search = PrimarySearch(start)
        self.primary = start.node
        # Those to the primary, and to the worker's own node once a local read has needed it.
        self.connections: dict[Node, Any] = {}

    def honours(self) -> list[str]:
        return ["local-reads"]

    def open(self) -> None:
        self.close()
        self.primary = self.search.find(self.connect_if_primary)

    def connect_if_primary(self, node: Node, seconds: float) -> bool:
        """Keeps a connection if the node accepts writes, and creates the table if it is missing."""
        deadline = time.monotonic() + seconds
        try:
            connection = connect(node, "read-write", deadline)
            execute(connection, CREATE_TABLE, (), deadline)
        except TROUBLES:
            return False

        self.connections[node] = connection
        return True

    def invoke(self, f: str, key: str, value: Any) -> Done:
        deadline = time.monotonic() + self.start.timeout * (STATEMENT_SHARE if self.cancels else 1)
        if f == "add":
            self.add(key, value, deadline)
            return Done(value, node=self.primary.name)
        if not f.startswith("read"):
            raise Failed("unsupported")

        node = self.start.node if self.start.is_local(f) else self.primary
        return Done(self.read(node, key, deadline), node=node.name)

    def close(self) -> None:
        while self.connections:
            self.connections.popitem()[1].close()

    def read(self, node: Node, key: str, deadline: float) -> list[int | str]:
        try:
            if node not in self.connections:
                self.connections[node] = connect(node, "any", deadline)
            found = execute(self.connections[node], READ, (key,), deadline)
        except TROUBLES as error:
            # A standby that has not replayed the creation of the table has no elements.
            if node != self.primary and reason(error) == UNDEFINED_TABLE:
                return []

            self.leave(node, error)
            raise Failed(reason(error), is_connection_over=True) from error

        return in_order([stored_value(element) for element in found])

    def add(self, key: str, element: int, deadline: float) -> None:
        try:
            execute(self.connections[self.primary], ADD, (key, element), deadline)
        except TROUBLES as error:
            # The commit is part of the statement, so no error is taken to say that nothing happened.
            self.leave(self.primary, error)
            raise Indeterminate(reason(error)) from error

    def leave(self, node: Node, error: Exception) -> None:
        """Drops the connection to a node. A request to cancel may or may not have an effect:
        https://www.postgresql.org/docs/current/protocol-flow.html#PROTOCOL-FLOW-CANCELING-REQUESTS.
        """
        connection = self.connections.pop(node, None)
        if connection is None:
            return

        if self.cancels and isinstance(error, TimeoutError):
            with suppress(psycopg2.Error):
                connection.cancel()
        connection.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--on-timeout", choices=["disconnect", "cancel"], required=True)

    cancels = parser.parse_args().on_timeout == "cancel"
    serve(lambda start: SetClient(start, cancels=cancels))


if __name__ == "__main__":
    main()
