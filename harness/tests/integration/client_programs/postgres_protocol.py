"""One table of PostgreSQL. See https://www.postgresql.org/docs/current/protocol-message-formats.html."""

import re
import struct

from store import GARBAGE, Refused, adding, as_bytes

VERSION_3 = bytes([0, 3, 0, 0])
TEXT = 25


async def serve(connection):
    store = connection.store

    # A client first asks for kinds of encryption.
    while not (await connection.read_sized("big")).startswith(VERSION_3):
        connection.send(b"N")

    settings = {
        "server_version": "15.0",
        "client_encoding": "UTF8",
        "DateStyle": "ISO",
        "standard_conforming_strings": "on",
        "default_transaction_read_only": "off",
        "in_hot_standby": "off" if store.is_primary(connection.node) else "on",
    }
    ready = message(b"Z", b"I")
    statuses = b"".join(message(b"S", f"{name}\0{value}\0".encode()) for name, value in settings.items())
    connection.send(message(b"R", bytes(4)) + statuses + message(b"K", bytes(8)) + ready)

    while await connection.reader.readexactly(1) == b"Q":
        statement = (await connection.read_sized("big")).decode()
        try:
            connection.answer(execute(store, connection.node, statement) + ready)
        except Refused:
            connection.answer(message(b"E", b"SERROR\0C40001\0Mcould not serialize access\0\0") + ready)


def execute(store, node, statement):
    store.tick()
    if statement.startswith("CREATE"):
        return message(b"C", b"CREATE TABLE\0")

    key, *element = re.findall(r"\d+", statement)
    if statement.startswith("INSERT"):
        store.write({key: adding(int(element[0]))})
        return message(b"C", b"INSERT 0 1\0")

    elements = store.shown(store.read(node, key, store.view(node)).value or (), GARBAGE)
    columns = message(b"T", struct.pack(">h2sihihih", 1, b"v", 0, 0, TEXT, -1, -1, 0))
    rows = b"".join(message(b"D", struct.pack(">hi", 1, len(text)) + text) for text in map(as_bytes, elements))
    return columns + rows + message(b"C", b"SELECT %d\0" % len(elements))


def message(kind, body):
    return kind + struct.pack(">i", 4 + len(body)) + body
