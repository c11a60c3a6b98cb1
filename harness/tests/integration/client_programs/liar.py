"""A node of a system that speaks enough of a real server's protocol for its client library, and lies.

    liar.py PROTOCOL LIE SEED NODE PORT IP FIRST_IP

The first node has the store and plays both nodes. The second only passes bytes on to it.
"""

import asyncio
import importlib
import sys
from contextlib import closing, suppress
from functools import partial

from store import PRIMARY, SECOND, Store


class Connection:
    """A client's connection with one of the two nodes."""

    def __init__(self, store, node, primary_address, reader, writer):
        self.store = store
        self.node = node
        self.primary_address = primary_address
        self.reader = reader
        self.send = writer.write

    def answer(self, data):
        """Sends the answer to a request of a workload, unless the store hangs up."""
        if self.store.hangs_up():
            raise ConnectionAbortedError
        self.send(data)

    async def read_sized(self, byteorder):
        """Reads a message that begins with its own length in four bytes."""
        length = int.from_bytes(await self.reader.readexactly(4), byteorder)
        return await self.reader.readexactly(length - 4)


async def converse(protocol, connect, reader, writer):
    with closing(writer), suppress(ConnectionError, asyncio.IncompleteReadError):
        await protocol.serve(connect(reader, writer))


async def copy(reader, writer):
    with closing(writer), suppress(ConnectionError):
        while data := await reader.read(1 << 16):
            writer.write(data)


async def relay(host, port, reader, writer):
    with closing(writer), suppress(ConnectionError):
        far_reader, far_writer = await asyncio.open_connection(host, port)
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))


async def main(name, lie, seed, node, port, ip, first_ip):
    ports = {PRIMARY: int(port), SECOND: int(port) + 1}
    if int(node) == SECOND:
        await asyncio.start_server(partial(relay, first_ip, ports[SECOND]), ip, port)
    else:
        protocol = importlib.import_module(f"{name}_protocol")
        store = Store(lie, int(seed))

        # The harness waits for the first node's own port, so that is opened last.
        for played in (SECOND, PRIMARY):
            connect = partial(Connection, store, played, f"{ip}:{port}")
            await asyncio.start_server(partial(converse, protocol, connect), ip, ports[played])

    await asyncio.Event().wait()


asyncio.run(main(*sys.argv[1:]))
