"""A correct server that keeps much of its state in the kernel: keeper.py ADDRESS FOLDER.

It logs all of that state at each request, so the digest of its run changes if a snapshot loses any of it. The file `mode`
beside it can add one thing:

watches   it has a watch of inotify, which no snapshot can hold
named     it forgets its values once a connection of its own has lost its name, as happens in a snapshot
sulks     it refuses all requests once that has happened
"""

# Its files stay open for as long as it lives.
# ruff: noqa: SIM115

import ctypes
import fcntl
import json
import mmap
import os
import resource
import shutil
import signal
import socket
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

mode = Path(__file__).with_name("mode").read_text()
os.chdir(sys.argv[2])
os.umask(0o027)
resource.setrlimit(resource.RLIMIT_NOFILE, (500, 600))

# A restart fails if anything still holds these locks.
whole = open("whole.lock", "w")
fcntl.flock(whole, fcntl.LOCK_EX | fcntl.LOCK_NB)
part = open("part.lock", "w")
fcntl.lockf(part, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 5)

# Each start removes the folders of the last, on its disk and in an overlay.
folders = [Path("scratch"), Path("/tmp/keeper-scratch")]
for folder in folders:
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "below").mkdir(parents=True)
    (folder / "below/first").write_text("from the start")

removed = tempfile.TemporaryFile(buffering=0)
shared = mmap.mmap(-1, 1 << 20)
mapped = open("mapped", "w+b")
mapped.truncate(4096)
page = mmap.mmap(mapped.fileno(), 4096)

reader, writer = os.pipe()
os.write(writer, b"waits in a pipe")
near, far = socket.socketpair()
far.sendall(b"waits in a socket")

Path("/tmp/keeper.sock").unlink(missing_ok=True)
listener = socket.socket(socket.AF_UNIX)
listener.bind("/tmp/keeper.sock")
listener.listen()
caller = socket.socket(socket.AF_UNIX)
caller.connect("/tmp/keeper.sock")
accepted, _ = listener.accept()

signals = []
signal.signal(signal.SIGUSR1, lambda number, _: signals.append(number))
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
os.kill(os.getpid(), signal.SIGUSR2)

# glibc maps a new semaphore under a temporary name, and then gives its file the right one.
libc = ctypes.CDLL(None)
libc.sem_open.restype = ctypes.c_void_p
libc.sem_unlink(b"/keeper")
semaphore = ctypes.c_void_p(libc.sem_open(b"/keeper", os.O_CREAT, 0o600, 0))

if mode == "watches":
    assert libc.inotify_add_watch(libc.inotify_init(), b".", 1) > 0

# A child in a session of its own counts in shared memory, and tries the locks of its parent.
orders, answers = socket.socketpair()
if os.fork() == 0:
    os.setsid()
    while answers.recv(1):
        shared[70_000] = (shared[70_000] + 1) % 256
        try:
            fcntl.lockf(part, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 7)
        except OSError:
            answers.sendall(f"{os.getsid(0)} {os.getppid()} is locked out".encode())
    os._exit(0)


def kernel_files():
    """A snapshot has a new /proc."""
    listed = [(entry.name, entry.inode()) for entry in os.scandir("/proc/self/fd")]
    return [listed, [os.stat(path)[1:3] for path in ("/proc/meminfo", "/proc/self/status")]]


kernel_files()
state = Path("state")
values = json.loads(state.read_text()) if state.exists() else {}


def observe():
    """Uses and describes all that it holds."""
    orders.sendall(b"?")
    of_child = orders.recv(100)
    os.kill(os.getpid(), signal.SIGUSR1)
    removed.write(b"x")
    page[0] = (page[0] + 1) % 256
    libc.sem_post(semaphore)

    os.write(writer, b".")
    far.sendall(b".")
    with socket.socket(socket.AF_UNIX) as visitor:
        visitor.connect("/tmp/keeper.sock")
        listener.accept()[0].close()

    thread = threading.Thread(target=int)
    thread.start()
    thread.join()

    files = [
        (str(path), path.stat().st_ino, path.stat().st_nlink, path.stat().st_mode, path.stat().st_mtime_ns)
        for folder in folders
        for path in sorted(folder.rglob("*"))
    ]
    for folder in folders:
        (folder / "below/first").unlink(missing_ok=True)
        (folder / "later").write_text("from a request")

    process = [os.getpid(), thread.native_id, os.getcwd(), resource.getrlimit(resource.RLIMIT_NOFILE)]
    streams = [os.read(reader, 1), near.recv(1), os.fstat(reader).st_ino, removed.tell()]
    memory = [shared[70_000], page[0], Path("/dev/shm/sem.keeper").read_bytes()]
    return [of_child, memory, len(signals), signal.sigpending(), process, streams, files, kernel_files()]


def save():
    with open("state.new", "w") as file:
        json.dump(values, file)
        file.flush()
        os.fsync(file)
    os.rename("state.new", state)

    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if mode == "named" and not accepted.getsockname():
            values.clear()
        self.answer(200 if self.path in values else 404, values.get(self.path, ""))

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        save()
        self.answer(200, "")

    def answer(self, status, body):
        print(observe(), flush=True)
        self.send_response(503 if mode == "sulks" and not accepted.getsockname() else status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
