"""A server that appends to a journal, and compacts it when it is stopped. Its usage is that of `replacing.py`."""

import json
import os
import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

BLOCK = 4096

mode = Path(__file__).with_name("mode").read_text()
path = Path(sys.argv[2], "journal")
try:
    stored = path.read_bytes()
except OSError as error:
    if mode != "ignores a failed read" and not isinstance(error, FileNotFoundError):
        raise
    stored = b""

# Only the last record may be torn.
records = [stored[at : at + BLOCK] for at in range(0, len(stored), BLOCK)]
if records and (len(records[-1]) < BLOCK or b"\0" in records[-1]):
    records.pop()
values = dict(map(json.loads, records))


def record(item):
    return json.dumps(item).ljust(BLOCK).encode()


def write(file, content):
    if file.write(content) < len(content):
        raise OSError("the disk is full")


def compact(new):
    with new.open("wb", buffering=0) as file:
        write(file, b"".join(map(record, values.items())))
        os.fsync(file.fileno())
    new.rename(path)
    os.fsync(os.open(path.parent, os.O_RDONLY))


def stop(*_):
    compact(path if mode == "compacts in place" else path.with_suffix(".new"))
    os._exit(0)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200 if self.path in values else 404, values.get(self.path, ""))

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        try:
            write(journal, record((self.path, values[self.path])))
        except OSError:
            os._exit(1)

        try:
            os.fsync(journal.fileno())
        except OSError:
            if mode != "ignores a failed fsync":
                os._exit(1)
        self.answer(200, "")

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


compact(path.with_suffix(".new"))
journal = path.open("ab", buffering=0)
signal.signal(signal.SIGTERM, stop)
HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
