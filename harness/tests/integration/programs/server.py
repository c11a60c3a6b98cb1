"""A key-value server with a log: server.py ADDRESS FOLDER. The file `mode` beside it says how it keeps its writes:

synced    each is fsynced before it is answered
cached    each is written, and never fsynced
buffered  they wait in the process until its buffer is full
racy      as `synced`, but a read puts its value back after a system call that it makes without the lock
queued    it uses a message queue of System V, which the simulation does not have
stopping  as `synced`, but after a failed fsync it refuses all writes until it is restarted
ringed    as `synced`, but it needs io_uring at a restart, which the simulation refuses
"""

import ctypes
import os
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

mode = Path(__file__).with_name("mode").read_text().split()[0]
path = Path(sys.argv[2], "log")
log = path.open("a")
os.fsync(os.open(sys.argv[2], os.O_RDONLY))

IO_URING_SETUP = 425
if mode == "ringed" and path.stat().st_size:
    assert ctypes.CDLL(None).syscall(IO_URING_SETUP, 1, ctypes.create_string_buffer(120)) >= 0

# A loss of power may have torn the last line.
values = {line.split()[0]: line.split()[1] for line in path.read_text().splitlines() if line.endswith(" .")}
log.write("\n")
lock = threading.Lock()
stopped = threading.Event()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            value = values.get(self.path)
        if mode == "racy":
            path.read_bytes()
            values[self.path] = value
        self.answer(404) if value is None else self.answer(200, value.encode())

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with lock:
            if stopped.is_set():
                return self.answer(503)
            values[self.path] = value
            log.write(f"{self.path} {value} .\n")
            if mode != "buffered":
                log.flush()
            if mode in ("synced", "ringed", "racy"):
                os.fsync(log)
            if mode == "stopping":
                stopped.set()
                os.fsync(log)
                stopped.clear()
            if mode == "queued":
                ctypes.CDLL(None).msgget(0, 0)
        self.answer(200)

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer((sys.argv[1], 8000), Handler).serve_forever()
