"""Registers and sets on ovsdb-server, by the JSON-RPC of RFC 7047.

A register is the one row with its key, and a set is all of them. A node answers a transaction that changes nothing from
its own data, so a read that is not local also replaces a marker.

With the argument `--receipts=true`, each change also inserts a unique row, so that it fails if the server repeats it.
"""

from __future__ import annotations

import json
import sys
from typing import Any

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

DATABASE = "grudge"
TABLE = "entry"
READS = ("read", "read-local")

Json = dict[str, Any]


class Refused(Exception):
    """An error in the answer to a transaction."""


def on_key(op: str, key: str, **fields: object) -> Json:
    return {"op": op, "table": TABLE, "where": [["key", "==", key]], **fields}


def insert(key: str, value: str) -> Json:
    return {"op": "insert", "table": TABLE, "row": {"key": key, "value": value}}


def replace(key: str, value: str) -> list[Json]:
    return [on_key("delete", key), insert(key, value)]


def with_copies_marked(ordered: list[int | str]) -> list[int | str]:
    """Turns each further copy of an element into a text, since no client has added that row."""
    previous = [None, *ordered]
    return [f"{element} again" if element == previous[index] else element for index, element in enumerate(ordered)]


class OvsdbClient(Client):
    """One connection to one node, which passes changes on to its leader."""

    def __init__(self, start: Start, *, has_receipts: bool) -> None:
        self._start = start
        self._has_receipts = has_receipts
        self._connection: Connection | None = None
        self._unread = ""

    def honours(self) -> list[str]:
        return ["value-size", "local-reads"]

    def open(self) -> None:
        self.close()
        self._connection = Connection(self._start)

    def invoke(self, f: str, key: str, value: Any) -> Done:
        if self._connection is None:
            raise Failed("not-connected", is_connection_over=True)

        self._connection.begin_operation()
        try:
            if f in READS:
                return self._read(self._connection, f, key)
            return self._change(self._connection, f, key, value)
        except (OSError, Refused) as error:
            self.close()
            reason = str(error) if isinstance(error, Refused) else type(error).__name__
            if f in READS:
                raise Failed(reason, is_connection_over=True) from error
            raise Indeterminate(reason) from error

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

        self._connection = None
        self._unread = ""

    def _read(self, connection: Connection, f: str, key: str) -> Done:
        marker = [] if self._start.is_local(f) else replace(f"marker-{self._start.worker}", "")

        # Without their ids, equal rows would be returned as one.
        selected = self._transact(connection, [on_key("select", key, columns=["_uuid", "value"]), *marker])
        values = in_order([stored_value(row["value"].encode()) for row in selected["rows"]])

        if self._start.workload.startswith("set"):
            return Done(with_copies_marked(values))
        if len(values) > 1:
            return Done(str(values))
        return Done(values[0] if values else None)

    def _change(self, connection: Connection, f: str, key: str, value: Any) -> Done:
        if f == "add":
            operations = [insert(key, self._start.padded(value))]
        elif f == "write":
            operations = replace(key, self._start.padded(value))
        elif f == "cas":
            old, new = map(self._start.padded, value)
            update = on_key("update", key, row={"value": new})
            update["where"].append(["value", "==", old])
            operations = [update]
        else:
            raise Failed("unsupported")

        if self._has_receipts:
            operations.append({"op": "insert", "table": "receipt", "row": {"change": f"{key} {value}"}})

        result = self._transact(connection, operations)
        if f == "cas" and result["count"] == 0:
            raise Failed("mismatch")
        return Done(value)

    def _transact(self, connection: Connection, operations: list[Json]) -> Json:
        """Returns the result of the first operation."""
        params = [DATABASE, *operations, {"op": "commit", "durable": True}]
        request = json.dumps({"id": 0, "method": "transact", "params": params})
        transcript.sent(request)
        connection.send(request.encode())

        while (answer := self._receive(connection)).get("method") == "echo":
            connection.send(json.dumps({"id": answer["id"], "result": answer["params"], "error": None}).encode())
        transcript.received(json.dumps(answer))

        results: list[Json] = answer.get("result") or []
        for part in filter(None, [answer, *results]):
            if error := part.get("error"):
                raise Refused(error["error"] if isinstance(error, dict) else error)
        return results[0]

    def _receive(self, connection: Connection) -> Json:
        """Returns the next message. Only its syntax tells where it ends."""
        while True:
            try:
                message, end = json.JSONDecoder().raw_decode(self._unread)
            except json.JSONDecodeError:
                self._unread += connection.receive().decode(errors="replace")
            else:
                self._unread = self._unread[end:]
                return dict(message)


if __name__ == "__main__":
    serve(lambda start: OvsdbClient(start, has_receipts="--receipts=true" in sys.argv))
