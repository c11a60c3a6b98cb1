"""Serves the registers of an embedded engine over HTTP, one request at a time.

GET /KEY reads a register, PUT /KEY/NEW writes it, and PUT /KEY/NEW/OLD does so only if it holds OLD. No request has a
body. If the engine reports an error, the answer is 500, which leaves the outcome open.
"""

from __future__ import annotations

import contextlib
import socketserver
import threading
from abc import ABC, abstractmethod
from http import HTTPStatus
from typing import NamedTuple

CLIENT_PORT = 8000

# What a client calls the value of a register that was never written.
EMPTY = "null"


class EngineError(Exception):
    """An error that the engine has reported."""


class Engine(ABC):
    """A store of texts, whose writes are on the disk when they return."""

    @abstractmethod
    def get(self, key: str) -> str | None: ...

    @abstractmethod
    def put(self, key: str, value: str) -> None: ...


class Answer(NamedTuple):
    """A response to a client."""

    status: HTTPStatus
    text: str = ""


class Server(socketserver.ThreadingTCPServer):
    """The port for the clients of an engine."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, ip: str, engine: Engine) -> None:
        super().__init__((ip, CLIENT_PORT), Handler)
        self._engine = engine
        self._turn = threading.Lock()

    def answer(self, path: str) -> Answer:
        with self._turn:
            try:
                return self._execute(*path.split("/")[1:4])
            except EngineError as error:
                print(error, flush=True)
                return Answer(HTTPStatus.INTERNAL_SERVER_ERROR, str(error))

    def _execute(self, key: str, new: str | None = None, old: str | None = None) -> Answer:
        if new is None:
            return Answer(HTTPStatus.OK, self._held(key))
        if old is not None and self._held(key) != old:
            return Answer(HTTPStatus.CONFLICT)

        self._engine.put(key, new)
        return Answer(HTTPStatus.OK)

    def _held(self, key: str) -> str:
        value = self._engine.get(key)
        return EMPTY if value is None else value


class Handler(socketserver.StreamRequestHandler):
    """The connection of one client."""

    server: Server
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # A client that has timed out closes its connection, which is no news for the log.
        with contextlib.suppress(ConnectionError):
            while path := self._read_request():
                answer = self.server.answer(path)
                content = answer.text.encode()
                head = f"HTTP/1.1 {answer.status.value} {answer.status.phrase}\r\nContent-Length: {len(content)}\r\n\r\n"
                self.wfile.write(head.encode() + content)

    def _read_request(self) -> str | None:
        """Returns the path of the next request, unless the connection ends before that is complete."""
        first_line = self.rfile.readline()
        while line := self.rfile.readline():
            if line == b"\r\n":
                return first_line.split()[1].decode()
        return None
