"""A server that replaces its one file at each write. Usage: replacing.py ADDRESS FOLDER, with a file `mode` beside it."""

import ctypes
import itertools
import json
import os
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

mode = Path(__file__).with_name("mode").read_text()
state = Path(sys.argv[2], "state")
values = json.loads(state.read_text()) if state.exists() else {}
requests = itertools.count()


def ask_for_queue():
    """The simulation has no message queues. This one does not exist, so nothing is left on a real machine."""
    ctypes.CDLL(None).msgget(0x67727564, 0)


def write_version():
    """Marks a new folder with its format, and refuses one with another."""
    version = state.with_name("version")
    if not version.exists():
        draft = version if mode == "marks in place" else state.with_name("draft")
        draft.write_text("1")
        draft.rename(version)
    if version.read_text() != "1":
        sys.exit("the folder has an unknown format")


def keep_lease():
    """Stops the server for good once it has missed its renewals for 8 s."""
    while True:
        before = time.monotonic()
        time.sleep(1)
        if time.monotonic() - before > 8:
            server.shutdown()


def save():
    new = state.with_suffix(".new")
    with open(os.open(new, os.O_CREAT | os.O_WRONLY), "w") as file:
        file.write(json.dumps(values).ljust(4000))
    if mode == "removes first":
        state.unlink(missing_ok=True)
    os.rename(new, state)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200 if self.path in values else 404, values.get(self.path, ""))

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        save()
        self.answer(200, "")

    def answer(self, status, body):
        if mode == f"asks for a queue at request {next(requests)}":
            ask_for_queue()

        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


if mode.startswith("marks"):
    write_version()

server = HTTPServer((sys.argv[1], 8000), Handler)
if mode == "has a lease":
    threading.Thread(target=keep_lease, daemon=True).start()
if mode.endswith("after a crash in a write") and state.with_suffix(".new").exists():
    if "asks for a queue" in mode:
        ask_for_queue()
    if "hangs" in mode:
        signal.pause()
    while "spins" in mode:
        os.sched_yield()
server.serve_forever()
