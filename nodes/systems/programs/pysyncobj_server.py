"""Serves registers over HTTP, replicated by PySyncObj. Reads go through the log, as writes do.

GET /KEY reads a register, PUT /KEY writes it, and PUT /KEY?was=OLD does so only if it holds OLD. GET /role names the
node's role.
"""

# PySyncObj has no type annotations.
# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found, import-untyped"

import argparse
import contextlib
import logging
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qs, urlsplit

from pysyncobj import (
    SyncObj,
    SyncObjConf,
    SyncObjConsumer,
    SyncObjException,
    replicated,
)

CLIENT_PORT = 8000
PEER_PORT = 4321

# Each call waits for its commit, but not as long as a client does, so that the client learns why it has failed.
COMMITTED = {"sync": True, "timeout": 1.8}


class Answer(NamedTuple):
    """A response to a client."""

    status: HTTPStatus
    text: str = ""


class LargeData:
    """Stands for data that takes a given time to dump, on any machine."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds

    def __getstate__(self) -> dict[str, float]:
        time.sleep(self.seconds)
        return {"seconds": self.seconds}


class Registers(SyncObjConsumer):
    """The replicated state. An empty text stands for a register that was never written."""

    def __init__(self, dump_seconds: float) -> None:
        super().__init__()
        self.values: dict[str, str] = {}
        self.other_data = LargeData(dump_seconds)

    @replicated
    def read(self, key: str) -> str:
        return self.values.get(key, "")

    @replicated
    def write(self, key: str, value: str) -> None:
        self.values[key] = value

    @replicated
    def compare_and_set(self, key: str, old: str, new: str) -> bool:
        matches = self.values.get(key) == old
        if matches:
            self.values[key] = new
        return matches


class Server(ThreadingHTTPServer):
    """One node: its member of the cluster, and the port for its clients."""

    request_queue_size = 128

    def __init__(self, options: argparse.Namespace) -> None:
        settings = SyncObjConf(
            journalFile=str(options.data / "journal"),
            fullDumpFile=str(options.data / "dump"),
            logCompactionMinEntries=options.compact_after,
            useFork=options.fork == "true",
            connectionRetryTime=0.5,
        )
        others = [f"{peer}:{PEER_PORT}" for peer in options.peers if peer != options.ip]

        self.registers = Registers(options.dump_seconds)
        self.member = SyncObj(f"{options.ip}:{PEER_PORT}", others, settings, consumers=[self.registers])
        super().__init__((options.ip, CLIENT_PORT), Handler)

    def role(self) -> str:
        status = self.member.getStatus()
        if status["leader"] is None:
            return "looking"
        return "leader" if status["leader"] == status["self"] else "follower"

    def call(self, method: str, target: str, body: str) -> Answer:
        address = urlsplit(target)
        key = address.path
        if key == "/role":
            return Answer(HTTPStatus.OK, self.role())
        if method == "GET":
            return Answer(HTTPStatus.OK, self.registers.read(key, **COMMITTED))

        old = parse_qs(address.query).get("was")
        if old is None:
            self.registers.write(key, body, **COMMITTED)
        elif not self.registers.compare_and_set(key, old[0], body, **COMMITTED):
            return Answer(HTTPStatus.CONFLICT)
        return Answer(HTTPStatus.OK)


class Handler(BaseHTTPRequestHandler):
    """The connection of one client."""

    server: Server
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # A client that has timed out closes its connection, which is no news for the log.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        self.answer()

    def do_PUT(self) -> None:
        self.answer()

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        try:
            answer = self.server.call(self.command, self.path, body)
        except SyncObjException as error:
            # The command may still be committed.
            answer = Answer(HTTPStatus.INTERNAL_SERVER_ERROR, str(error.errorCode))

        content = answer.text.encode()
        self.send_response(answer.status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, format: str, *args: Any) -> None:
        """Keeps requests out of the log, since the history has them."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ip", required=True)
    parser.add_argument("--data", type=Path, required=True)
    parser.add_argument("--peer", dest="peers", action="append", required=True)
    parser.add_argument("--compact-after", type=int, required=True)
    parser.add_argument("--dump-seconds", type=float, required=True)
    parser.add_argument("--fork", choices=["true", "false"], required=True)

    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    Server(parser.parse_args()).serve_forever()


if __name__ == "__main__":
    main()
