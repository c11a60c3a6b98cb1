"""Registers and sets in a bucket of the key-value store of NATS, with the library nats-py.

A register is one key. An element of a set is a key of its own, `set.<set>.<element>`.

No request reaches a chosen replica, so `read-local` is unsupported unless the worker's own node leads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, TypeVar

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
    wrong_value,
)
from nats import errors
from nats.aio.client import Client as Connection
from nats.aio.msg import Msg
from nats.js import errors as jetstream_errors
from nats.js.kv import KeyValue

BUCKET = "grudge"
STREAM = f"KV_{BUCKET}"

# The code with which a leader refuses a revision while it replicates another write to that key.
WRITE_UNDER_WAY = 10164
NO_MESSAGE = 10037
TROUBLES = (errors.Error, OSError, asyncio.TimeoutError)

Result = TypeVar("Result")


class RecordedConnection(Connection):
    """A connection that notes its requests and their answers."""

    async def request(self, subject: str, payload: bytes = b"", *others: Any, **named: Any) -> Msg:
        transcript.sent(describe(subject, named.get("headers"), payload))
        answer = await super().request(subject, payload, *others, **named)
        transcript.received(describe(answer.headers, answer.data))
        return answer


def describe(*parts: object) -> str:
    texts = (part.decode(errors="backslashreplace") if isinstance(part, bytes) else str(part) for part in parts if part)
    return " ".join(texts)


class Bucket:
    """The operations on one connection."""

    def __init__(self, connection: Connection, store: KeyValue, start: Start) -> None:
        self._jetstream = connection.jetstream(timeout=start.timeout)
        self._store = store
        self._start = start

    async def read(self, key: str) -> Done:
        try:
            entry = await self._store.get(key)
        except jetstream_errors.KeyNotFoundError as error:
            # The library says the same of a message of another key, and of a deletion, which no client asks for.
            cause = error.__context__
            if not isinstance(cause, jetstream_errors.APIError):
                return Done(wrong_value(error))

            # And it says so of a server that does not know the bucket.
            if cause.err_code not in (None, NO_MESSAGE):
                raise cause from None
            return Done(None)

        return Done(stored_value(entry.value or b""), entry.revision)

    async def write(self, key: str, value: int) -> Done:
        return Done(value, await self._store.put(key, self._encode(value)))

    async def compare_and_set(self, key: str, old: int | None, new: int) -> Done:
        """The store compares revisions, so the value is read first."""
        found = await self.read(key)
        if found.value != old:
            raise Failed("mismatch")

        return Done([old, new], await self._store.update(key, self._encode(new), last=found.version))

    async def add(self, key: str, element: int) -> Done:
        await self._store.put(f"set.{key}.{element}", self._encode(element))
        return Done(element)

    async def read_set(self, key: str, *, is_local: bool) -> Done:
        """Lists the keys. A write before it exposes an answer of a replica that lags, or of a replaced leader."""
        revision = 0 if is_local else await self._store.put("barrier", b"")

        prefix = f"$KV.{BUCKET}.set.{key}."
        stream = await self._jetstream.stream_info(STREAM, subjects_filter=f"{prefix}*")
        if stream.state.last_seq < revision:
            raise Failed("stale")

        # While there is no leader, any replica answers.
        leader = stream.cluster.leader if stream.cluster else None
        if is_local and len(self._start.cluster) > 1 and leader != self._start.node.name:
            raise Failed("unsupported")

        names = (subject.removeprefix(prefix).encode(errors="replace") for subject in stream.state.subjects or {})
        is_known = any(node.name == leader for node in self._start.cluster)
        return Done(in_order([stored_value(name) for name in names]), node=leader if is_known else None)

    def _encode(self, value: int) -> bytes:
        return self._start.padded(value).encode()


class NatsClient(Client):
    """One connection to one server, which routes each request."""

    def __init__(self, start: Start) -> None:
        self._start = start
        self._loop = asyncio.new_event_loop()
        self._connection = RecordedConnection()
        self._bucket: Bucket | None = None
        self._call: asyncio.Task[Any] | None = None

    def honours(self) -> list[str]:
        return ["value-size"]

    def open(self) -> None:
        self.close()

        try:
            self._bucket = self._run(self._connect())
        except TROUBLES as error:
            raise Failed(name_of(error)) from error

    def invoke(self, f: str, key: str, value: Any) -> Done:
        try:
            return self._run(self._operation(f, key, value))
        except TROUBLES as error:
            raise outcome_of(error, is_read=f.startswith("read")) from error

    def close(self) -> None:
        if self._connection.is_connected:
            with suppress(*TROUBLES):
                self._loop.run_until_complete(asyncio.wait_for(self._connection.close(), self._start.timeout))

        # The library leaves tasks behind when a connection breaks, and each would write to the log in the end.
        for task in asyncio.all_tasks(self._loop):
            task.cancel()

    def _run(self, call: Coroutine[Any, Any, Result]) -> Result:
        task = self._loop.create_task(asyncio.wait_for(call, self._start.timeout))
        self._call = task

        try:
            return self._loop.run_until_complete(task)
        except asyncio.CancelledError:
            raise errors.ConnectionClosedError from None

    async def _end_call(self, error: Exception) -> None:
        """The library lets a request wait for its timeout, although the server has closed its connection.

        Any other error is raised by the call that it concerns, or ends in that timeout.
        """
        if self._call is not None and isinstance(error, errors.UnexpectedEOF):
            self._call.cancel()

    async def _connect(self) -> Bucket:
        # After a reconnection the library would send again what it has buffered.
        node = self._start.node
        self._connection = RecordedConnection()
        address = f"nats://{node.host}:{node.port}"
        await self._connection.connect(address, allow_reconnect=False, error_cb=self._end_call)

        # The library reads directly if the bucket allows that.
        store = await self._connection.jetstream(timeout=self._start.timeout).key_value(BUCKET)
        return Bucket(self._connection, store, self._start)

    async def _operation(self, f: str, key: str, value: Any) -> Done:
        if self._bucket is None:
            raise Failed("not-connected", is_connection_over=True)

        if f == "add":
            return await self._bucket.add(key, value)
        if self._start.workload.startswith("set"):
            return await self._bucket.read_set(key, is_local=f == "read-local")
        if f == "read":
            return await self._bucket.read(key)
        if f == "write":
            return await self._bucket.write(key, value)
        if f == "cas":
            return await self._bucket.compare_and_set(key, *value)
        raise Failed("unsupported")


def outcome_of(error: Exception, *, is_read: bool) -> Exception:
    """A write has failed only if nobody got it, or if it was refused for its revision.

    See https://docs.nats.io/nats-concepts/core-nats/reqreply#no-responders.
    """
    if isinstance(error, jetstream_errors.NoStreamResponseError):
        return Failed("no-responders")
    if isinstance(error, jetstream_errors.KeyWrongLastSequenceError):
        return Failed("mismatch")
    if isinstance(error, jetstream_errors.APIError) and error.err_code == WRITE_UNDER_WAY:
        return Failed("mismatch")

    return Failed(name_of(error), is_connection_over=True) if is_read else Indeterminate(name_of(error))


def name_of(error: Exception) -> str:
    if isinstance(error, jetstream_errors.APIError) and error.err_code:
        return f"jetstream-{error.err_code}"
    return type(error).__name__


if __name__ == "__main__":
    serve(NatsClient)
