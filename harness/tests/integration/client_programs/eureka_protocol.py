"""The instances of one application in Eureka's REST API. A register is the `value` in an instance's metadata."""

import json
import re

from store import GARBAGE, Refused, as_bytes, setting

# The first two are not allowed in XML.
GARBLED = [b"\x01", b"<", *GARBAGE]


async def serve(connection):
    """Answers one request, since the library makes a connection for each."""
    head = (await connection.reader.readuntil(b"\r\n\r\n")).decode()
    length = re.search(r"(?im)^content-length: (\d+)", head)
    body = await connection.reader.readexactly(int(length[1]) if length else 0)
    method, target, _ = head.split(" ", 2)

    try:
        status, body = execute(connection.store, connection.node, method, target.partition("?")[0], body)
    except Refused:
        status, body = 503, b""
    connection.answer(b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


def execute(store, node, method, path, body):
    store.tick()

    if method == "POST":
        instance = json.loads(body)["instance"]
        store.write({instance["instanceId"]: setting(int(instance["metadata"]["value"]))})
        return 204, b""

    found = store.read(node, path.rpartition("/")[2], store.view(node)).value
    if found is None:
        return 404, b""
    if method == "PUT":
        return 200, b""
    return 200, b"<instance><metadata><value>%s</value></metadata></instance>" % as_bytes(store.shown(found, GARBLED))
