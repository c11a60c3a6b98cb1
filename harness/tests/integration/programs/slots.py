"""Registers in files: slots.py ADDRESS FOLDER. The file `mode` beside it says how it keeps them:

msync        in a shared mapping, of which each write syncs its page
relinked     the same, in a file that has lost the name under which it was mapped, and has another
no-msync     as `msync` without any sync
wrong-page   the same, but it always syncs the first page, which has no register
protected    as `no-msync`, in a mapping that is writable only during each write
journal      in a file to which it appends, and in which it leaves a write that was cut short
reserved     the same, in space that it has reserved without lengthening the file
renamed      in a file for each, which it replaces, and whose new name it saves by an fdatasync of the folder
snapshots    in the newest of two files outside its folder
"""

import ctypes
import json
import mmap
import os
import sys
import zlib
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PAGE = mmap.PAGESIZE
PAGES = 1_000

mode = Path(__file__).with_name("mode").read_text()
folder = Path(sys.argv[2])


def durable(file):
    os.fsync(file)
    os.fsync(os.open(folder, os.O_RDONLY))


class Mapped:
    def __init__(self):
        file = os.open(folder / "slots", os.O_RDWR | os.O_CREAT)
        os.ftruncate(file, PAGES * PAGE)
        if mode == "relinked":
            (folder / "alias").unlink(missing_ok=True)
            os.link(folder / "slots", folder / "alias")
            file = os.open(folder / "alias", os.O_RDWR)
            os.unlink(folder / "alias")
        durable(file)

        libc = ctypes.CDLL(None)
        libc.mmap.restype = ctypes.c_void_p
        rights = mmap.PROT_READ if mode == "protected" else mmap.PROT_READ | mmap.PROT_WRITE
        self.start = libc.mmap(None, PAGES * PAGE, rights, mmap.MAP_SHARED, file, 0)

    def protect(self, rights):
        if mode == "protected":
            ctypes.CDLL(None).mprotect(ctypes.c_void_p(self.start), PAGES * PAGE, rights)

    def page(self, key):
        return self.start + PAGE * (1 + zlib.crc32(key.encode()) % (PAGES - 1))

    def read(self, key):
        return ctypes.string_at(self.page(key)).decode()

    def write(self, key, value):
        self.protect(mmap.PROT_READ | mmap.PROT_WRITE)
        ctypes.memmove(self.page(key), value.encode() + b"\0", len(value) + 1)
        self.protect(mmap.PROT_READ)

        if mode in ("msync", "relinked", "wrong-page"):
            page = self.start if mode == "wrong-page" else self.page(key)
            ctypes.CDLL(None).msync(ctypes.c_void_p(page), PAGE, 4)


class Journal:
    RECORD = 1_000

    def __init__(self):
        self.file = os.open(folder / "journal", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        if mode == "reserved":
            keep_size = 1
            ctypes.CDLL(None).fallocate(self.file, keep_size, ctypes.c_long(0), ctypes.c_long(8 << 20))

        self.values = {}
        while (record := os.read(self.file, self.RECORD)).endswith(b"\n"):
            self.values.update([record.decode().split()[:2]])

    def read(self, key):
        return self.values.get(key)

    def write(self, key, value):
        if os.write(self.file, f"{key} {value}".ljust(self.RECORD - 1).encode() + b"\n") < self.RECORD:
            raise OSError("cut short")
        self.values[key] = value


class Renamed:
    def path(self, key):
        return folder / str(zlib.crc32(key.encode()))

    def read(self, key):
        return self.path(key).read_text() if self.path(key).exists() else None

    def write(self, key, value):
        with open(folder / "new", "w") as file:
            print(value, end="", file=file, flush=True)
            os.fsync(file)

        (folder / "new").rename(self.path(key))
        os.fdatasync(os.open(folder, os.O_RDONLY))


class Snapshots:
    FOLDER = Path("/var/tmp/snapshots")

    def __init__(self):
        self.FOLDER.mkdir(exist_ok=True)
        newest = max(self.FOLDER.glob("?"), key=os.path.getmtime, default=None)
        self.values = json.loads(newest.read_text()) if newest else {}
        self.name = newest.name if newest else "a"

    def read(self, key):
        return self.values.get(key)

    def write(self, key, value):
        self.values[key] = value
        self.name = "a" if self.name == "b" else "b"
        (self.FOLDER / "new").write_text(json.dumps(self.values))
        (self.FOLDER / "new").rename(self.FOLDER / self.name)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        value = store.read(self.path)
        self.answer(200, value.encode()) if value else self.answer(404)

    def do_PUT(self):
        try:
            store.write(self.path, self.rfile.read(int(self.headers["Content-Length"])).decode())
        except OSError:
            return self.answer(500)
        self.answer(200)

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


store = {"journal": Journal, "reserved": Journal, "renamed": Renamed, "snapshots": Snapshots}.get(mode, Mapped)()
HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
