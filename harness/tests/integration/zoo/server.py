"""Registers over HTTP, with the habits of ordinary servers. Usage: server.py ADDRESS FOLDER HABIT...

The first node keeps the values, and every other one passes requests on to it. The server is correct with every habit
but `forgetful`, `unsynced`, `stale`, `alone` and `suicidal`: a write is on the disk before it is acknowledged.
"""

import ctypes
import fcntl
import os
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from pathlib import Path

address, folder, habits = sys.argv[1], Path(sys.argv[2]).expanduser(), set(sys.argv[3:])
is_relay = not address.endswith(".1") and "alone" not in habits
first_node = "fd42::1" if "ipv6" in habits else "n1"
libc = ctypes.CDLL(None)
last_seen = {}
writable_from = 0


@contextmanager
def locked_folder():
    """Keeps other threads and processes from reading a value before it is durable."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield descriptor
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        os.close(descriptor)


def make_durable(descriptor):
    if "absolute-waits" in habits:
        seconds, nanoseconds = divmod(time.time_ns() + 1_000_000, 10**9)
        libc.sem_timedwait(ctypes.create_string_buffer(64), (ctypes.c_long * 2)(seconds, nanoseconds))

    if "sync" in habits:
        os.sync()
    elif "unsynced" not in habits:
        os.fsync(descriptor)


def store(name, value):
    """Replaces a file durably."""
    with locked_folder() as names, open(folder / "draft", "wb", buffering=0) as draft:
        draft.write(value)
        make_durable(draft.fileno())
        os.rename(draft.name, folder / name)
        make_durable(names)


def load(name):
    with locked_folder():
        return (folder / name).read_bytes()


def compare_monotonic_times():
    """Ends the server if the monotonic clock shows less than any program of this node has seen."""
    with locked_folder():
        file = Path("/tmp/zoo-time")
        last = int(file.read_text() or 0) if file.exists() else 0
        now = int(subprocess.check_output([sys.executable, "-Sc", "import time; print(time.monotonic_ns())"]))
        times = [last, now, time.monotonic_ns()]
        if times != sorted(times):
            shut_down(f"the monotonic clock went backwards: {times}", 0)
        file.write_text(str(times[-1]))


def refuse_second_instance():
    file = folder / "pid"
    if file.exists() and Path("/proc", file.read_text()).exists():
        sys.exit(f"process {file.read_text()} serves this folder already")
    store("pid", str(os.getpid()).encode())


def hang_in_vfork():
    """Leaves a process whose child waits before its exec, for a FIFO that nobody opens."""
    os.mkfifo("/tmp/zoo-fifo")
    if os.fork() == 0:
        os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, "/tmp/zoo-fifo", 0, 0)])


def depend_on_sidecar():
    """Keeps a connection within the node, and ends the server when that breaks."""
    with socket.create_server((address, 0)) as listener, socket.create_connection(listener.getsockname()) as ours:
        theirs = listener.accept()
        try:
            ours.recv(1)
        finally:
            print(f"lost the sidecar at {theirs[1]}", flush=True)
            os._exit(1)


def shut_down(reason, seconds=2):
    print(f"shutting down: {reason}", flush=True)
    time.sleep(seconds)
    print("has shut down", flush=True)
    os._exit(1)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    upstream = None

    def do_GET(self):
        if self.path == "/-version":
            return self.answer(200, os.environ.get("RELEASE", "1").encode())
        if is_relay:
            return self.relay()

        try:
            self.answer(200, load(self.key()))
        except FileNotFoundError:
            self.answer(404)

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        if is_relay:
            return self.relay(value)
        if time.monotonic() < writable_from:
            return self.answer(503)

        try:
            store(self.key(), value)
        except OSError as error:
            if "orderly-exit" in habits:
                shut_down(error)
            raise

        if "monotonic-times" in habits:
            compare_monotonic_times()
        if "vfork" in habits:
            subprocess.run(["true"], check=False)
        self.answer(200)

    def do_POST(self):
        """Compacts, by replacing a file that nothing reads."""
        store("cache", b"compacted")
        self.answer(200, b"done")

    def relay(self, value=None):
        if "refusing" in habits:
            return self.answer(503, b"not the leader")

        self.upstream = self.upstream or HTTPConnection(first_node, 8000, timeout=0.2 if "stale" in habits else 30)
        try:
            self.upstream.request(self.command, self.path, value)
            response = self.upstream.getresponse()
            answer = response.status, response.read()
        except (OSError, HTTPException):
            self.upstream.close()
            answer = last_seen.get(self.path, (404, b"")) if "stale" in habits and value is None else (503, b"")

        if value is None:
            last_seen[self.path] = answer
        self.answer(*answer)

    def key(self):
        return f"key-{self.path[1:]}"

    def answer(self, status, body=b""):
        time.sleep(2.1 if "very-slow" in habits else 0.5 if "slow" in habits else 0)
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


Concurrent = socketserver.ForkingTCPServer if "fork" in habits else socketserver.ThreadingTCPServer


class Server(socketserver.TCPServer if "one-connection" in habits else Concurrent):
    address_family = socket.AF_INET6 if "ipv6" in habits else socket.AF_INET
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


folder.mkdir(parents=True, exist_ok=True)
is_restart = (folder / "cache").exists()
if not is_restart:
    store("cache", b"nothing reads this")

if "forgetful" in habits and is_restart:
    for key in folder.glob("key-*"):
        key.unlink()
    # Clients are to see the loss before they write over it.
    writable_from = time.monotonic() + 1
if "suicidal" in habits and any(folder.glob("key-*")):
    print("cannot recover", flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
if "monotonic-times" in habits:
    compare_monotonic_times()
if "pid-file" in habits:
    refuse_second_instance()
if "endless-vfork" in habits:
    hang_in_vfork()
if "sidecar" in habits:
    threading.Thread(target=depend_on_sidecar, daemon=True).start()
if "orderly-exit" in habits:
    signal.signal(signal.SIGTERM, lambda *_: shut_down("SIGTERM", 0.3))
if "slow-start" in habits:
    time.sleep(1)

Server(("::" if "ipv6" in habits else address, 8000), Handler).serve_forever()
