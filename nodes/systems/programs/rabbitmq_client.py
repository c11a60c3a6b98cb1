"""A queue and locks on RabbitMQ, with the library pika. See https://www.rabbitmq.com/docs/confirms.

A lock is a queue with one message. It is held by the client that has fetched the message and not handed it back.
"""

from __future__ import annotations

import argparse
import signal
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, NoReturn

from grudge_client import (
    Client,
    Done,
    Failed,
    Indeterminate,
    Start,
    serve,
    stored_value,
    transcript,
)
from pika import BasicProperties, BlockingConnection, ConnectionParameters  # type: ignore[import-untyped]
from pika.adapters.blocking_connection import BlockingChannel  # type: ignore[import-untyped]
from pika.adapters.utils.connection_workflow import AMQPConnectorException  # type: ignore[import-untyped]
from pika.exceptions import AMQPError, UnroutableError  # type: ignore[import-untyped]

QUEUE = "grudge"
PERSISTENT = BasicProperties(delivery_mode=2)
WORK_SECONDS = 0.1


class Timeout(BaseException):
    """The end of a call's time. It is no `Exception`, so that the library does not catch it."""


TROUBLES = (AMQPError, AMQPConnectorException, OSError, Timeout)


def lock_queue(key: str) -> str:
    return f"lock-{key}"


@contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Interrupts the library, whose calls wait for ever."""

    def interrupt(*_: object) -> NoReturn:
        raise Timeout

    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


@dataclass(frozen=True)
class Message:
    """A message that was fetched, with the number by which it is acknowledged or handed back."""

    tag: int
    body: bytes


def fetch(channel: BlockingChannel, queue: str) -> Message | None:
    transcript.sent(f"basic.get {queue}")
    delivery, _, body = channel.basic_get(queue)
    transcript.received("basic.get-empty" if delivery is None else f"{delivery} {body!r}")
    return None if delivery is None else Message(delivery.delivery_tag, body or b"")


def note(error: BaseException) -> None:
    """Keeps the library's words for an error, which include the broker's."""
    if not isinstance(error, Timeout):
        transcript.received(repr(error))


class RabbitClient(Client):
    """One channel to one node."""

    def __init__(self, start: Start, locks: int | None) -> None:
        self._start = start
        self._locks = locks
        self._channel: BlockingChannel | None = None

    def honours(self) -> list[str]:
        return ["value-size"] if self._start.workload.startswith("queue") else []

    def open(self) -> None:
        self._drop()

        # The library sends heartbeats only during a call.
        node = self._start.node
        parameters = ConnectionParameters(node.host, node.port, heartbeat=0)
        try:
            with time_limit(self._start.timeout):
                transcript.sent(f"connect to {node.name}")
                self._channel = BlockingConnection(parameters).channel()
                self._channel.confirm_delivery()
        except TROUBLES as error:
            note(error)
            self._drop()
            raise Failed(type(error).__name__) from error

    def invoke(self, f: str, key: str, value: Any) -> Done:
        if self._channel is None:
            raise Failed("not-connected", is_connection_over=True)

        try:
            with time_limit(self._start.timeout):
                return self._perform(self._channel, f, key, value)
        except UnroutableError as error:
            note(error)
            raise Failed("unroutable") from error
        except TROUBLES as error:
            note(error)
            self._drop()

            # A message that the broker has refused may be in the queue all the same. One that was fetched and not
            # acknowledged goes back when its connection ends.
            if f in ("enqueue", "release"):
                raise Indeterminate(type(error).__name__) from error
            raise Failed(type(error).__name__, is_connection_over=True) from error

    def close(self) -> None:
        if self._channel is not None:
            with suppress(*TROUBLES), time_limit(self._start.timeout):
                self._channel.connection.close()

        self._drop()

    def _perform(self, channel: BlockingChannel, f: str, key: str, value: Any) -> Done:
        if f == "dequeue":
            return self._dequeue(channel)
        if f == "acquire":
            return self._acquire(channel, key)

        if f == "enqueue":
            transcript.sent(f"basic.publish {QUEUE} {value}")
            channel.basic_publish("", QUEUE, self._start.padded(value), PERSISTENT, mandatory=True)
            transcript.received("basic.ack")
        elif f == "work":
            channel.connection.sleep(WORK_SECONDS)
        elif f == "release":
            transcript.sent(f"basic.reject {value}, requeue")
            channel.basic_reject(value, requeue=True)
        else:
            raise Failed("unsupported")
        return Done(value)

    def _dequeue(self, channel: BlockingChannel) -> Done:
        message = fetch(channel, QUEUE)
        if message is None:
            return Done(None)

        # The element counts as taken whatever becomes of the acknowledgement. Without that it comes again.
        try:
            channel.basic_ack(message.tag)

            # From here on, a timeout would answer `fail` although the element is gone.
            signal.setitimer(signal.ITIMER_REAL, 0)
        except TROUBLES:
            self._drop()
        return Done(stored_value(message.body), is_connection_over=self._channel is None)

    def _acquire(self, channel: BlockingChannel, key: str) -> Done:
        # The broker would say that it has no such queue, as if it had lost one.
        if self._locks is not None and int(key) >= self._locks:
            print(f"there is no lock {key}: set the parameter `locks` to at least `keys`", file=sys.stderr, flush=True)
            raise Failed("unsupported")

        message = fetch(channel, lock_queue(key))
        if message is None:
            raise Failed("taken")
        return Done(message.tag)

    def _drop(self) -> None:
        """Ends the connection without waiting for the node, for which the library has no public call."""
        if self._channel is None:
            return

        connection: Any = self._channel.connection
        self._channel = None
        with suppress(AttributeError, OSError):
            connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--locks", type=int, help="how many locks were declared")

    locks = parser.parse_args().locks
    serve(lambda start: RabbitClient(start, locks))


if __name__ == "__main__":
    main()
