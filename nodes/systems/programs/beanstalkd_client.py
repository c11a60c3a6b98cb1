"""A queue on beanstalkd. See https://github.com/beanstalkd/beanstalkd/blob/master/doc/protocol.txt.

With the argument `--torn-jobs=drop`, a job that lacks the end of its line is deleted and not passed on. With
`--check-puts=true`, a job counts as put only if its statistics name a file of the binlog.
"""

from __future__ import annotations

import sys
from typing import Any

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
from tcp_connection import Connection

END = b"\r\n"

# A reserved job is hidden for this long. One that is still hidden after the last `dequeue` would count as lost.
RESERVATION_SECONDS = 1


class BeanstalkClient(Client):
    """A producer and consumer of the default tube."""

    def __init__(self, start: Start, *, drops_torn_jobs: bool, checks_puts: bool) -> None:
        self._start = start
        self._drops_torn_jobs = drops_torn_jobs
        self._checks_puts = checks_puts
        self._connection: Connection | None = None
        self._unread = b""

    def honours(self) -> list[str]:
        return ["value-size"]

    def open(self) -> None:
        self.close()
        self._connection = Connection(self._start)

    def invoke(self, f: str, key: str, value: Any) -> Done:
        if self._connection is None:
            raise Failed("not-connected", is_connection_over=True)
        if f not in ("enqueue", "dequeue"):
            raise Failed("unsupported")

        self._connection.begin_operation()
        try:
            return self._enqueue(self._connection, value) if f == "enqueue" else self._dequeue(self._connection)
        except OSError as error:
            # A reserved job goes back when its connection ends.
            self.close()
            if f == "enqueue":
                raise Indeterminate(type(error).__name__) from error
            raise Failed(type(error).__name__, is_connection_over=True) from error

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

        self._connection = None
        self._unread = b""

    def _enqueue(self, connection: Connection, value: int) -> Done:
        body = self._start.padded(value)
        status, *fields = self._call(connection, f"put 0 0 {RESERVATION_SECONDS} {len(body)}\r\n{body}")
        if status != "INSERTED":
            raise Indeterminate(status)
        if self._checks_puts and not self._is_in_binlog(connection, fields[0]):
            raise Indeterminate("not-in-binlog")
        return Done(value)

    def _is_in_binlog(self, connection: Connection, job: str) -> bool:
        status, *fields = self._call(connection, f"stats-job {job}")
        return status == "OK" and b"\nfile: 0\n" not in self._data(connection, int(fields[0]))

    def _dequeue(self, connection: Connection) -> Done:
        status, *fields = self._call(connection, "reserve-with-timeout 0")
        if status == "TIMED_OUT":
            return Done(None)
        if status != "RESERVED":
            raise Failed(status)

        job, size = map(int, fields)
        data = self._data(connection, size)

        # The element counts as taken whatever becomes of the deletion. Without that it comes again.
        try:
            self._call(connection, f"delete {job}")
        except OSError:
            self.close()

        if self._drops_torn_jobs and not data.endswith(END):
            raise Failed("torn-job", is_connection_over=self._connection is None)
        return Done(stored_value(data[:size]), is_connection_over=self._connection is None)

    def _call(self, connection: Connection, command: str) -> list[str]:
        """Returns the words in the first line of the answer."""
        transcript.sent(command)
        connection.send(command.encode() + END)

        while END not in self._unread:
            self._unread += connection.receive()
        line, _, self._unread = self._unread.partition(END)

        answer = line.decode(errors="backslashreplace")
        transcript.received(answer)
        return answer.split(" ")

    def _data(self, connection: Connection, size: int) -> bytes:
        """Returns so many bytes, and those that should end their line."""
        length = size + len(END)
        while len(self._unread) < length:
            self._unread += connection.receive()

        data, self._unread = self._unread[:length], self._unread[length:]
        return data


def main() -> None:
    drops_torn_jobs = "--torn-jobs=drop" in sys.argv
    checks_puts = "--check-puts=true" in sys.argv
    serve(lambda start: BeanstalkClient(start, drops_torn_jobs=drops_torn_jobs, checks_puts=checks_puts))


if __name__ == "__main__":
    main()
