"""A connection for client programs that speak their protocol without a library."""

from __future__ import annotations

import socket
import time

from grudge_client import Failed, Start

CHUNK_BYTES = 1 << 16


class Connection:
    """A connection to the worker's node, whose calls raise `OSError` when the time of their operation is over."""

    def __init__(self, start: Start) -> None:
        self._timeout = start.timeout
        self._deadline = 0.0

        try:
            self._socket = socket.create_connection((start.node.host, start.node.port), start.timeout)
        except OSError as error:
            raise Failed(type(error).__name__) from error
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def begin_operation(self) -> None:
        self._deadline = time.monotonic() + self._timeout

    def send(self, data: bytes) -> None:
        self._limit_wait()
        self._socket.sendall(data)

    def receive(self) -> bytes:
        """Returns at least one byte."""
        self._limit_wait()
        data = self._socket.recv(CHUNK_BYTES)
        if not data:
            raise ConnectionResetError
        return data

    def close(self) -> None:
        self._socket.close()

    def _limit_wait(self) -> None:
        seconds = self._deadline - time.monotonic()
        if seconds <= 0:
            raise TimeoutError
        self._socket.settimeout(seconds)
