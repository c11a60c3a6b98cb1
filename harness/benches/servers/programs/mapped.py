"""Registers in a shared mapping of a file, served by asyncio.

A slot has 32 bytes, so it lies in one sector and cannot be torn. A write holds the lock until another thread has synced
its page by msync. The file's space is allocated first, so a full disk cannot raise SIGBUS. A start syncs the whole file.
"""

import asyncio
import mmap
import os
import sys

SLOT = 32
SIZE = 4096 * SLOT

file = os.open(os.path.join(sys.argv[1], "slots"), os.O_RDWR | os.O_CREAT, 0o644)
os.posix_fallocate(file, 0, SIZE)
os.fsync(file)
slots = mmap.mmap(file, SIZE)
turn = asyncio.Lock()


async def execute(key, new=None, old=None):
    start = int(key) * SLOT
    held = slots[start : start + SLOT].rstrip(b"\0") or b"null"
    if old not in (None, held):
        return 409, b""
    if new is not None:
        slots[start : start + SLOT] = new.ljust(SLOT, b"\0")
        try:
            await asyncio.to_thread(slots.flush, start - start % mmap.PAGESIZE, mmap.PAGESIZE)
        except OSError:
            os._exit(1)
    return 200, held


async def serve(reader, writer):
    try:
        while True:
            request = await reader.readuntil(b"\r\n\r\n")
            async with turn:
                status, body = await execute(*request.split()[1].split(b"/")[1:])
            writer.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
            await writer.drain()
    except (asyncio.IncompleteReadError, OSError):
        writer.close()


async def main():
    server = await asyncio.start_server(serve, "0.0.0.0", 8000)
    await server.serve_forever()


asyncio.run(main())
