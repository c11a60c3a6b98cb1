"""One shard of Redis Cluster. See https://redis.io/docs/latest/develop/reference/protocol-spec/."""

from store import GARBAGE, Refused, adding, as_bytes, setting

OK = b"+OK\r\n"


async def serve(connection):
    store = connection.store
    reads_at_replica = False

    while True:
        name, *arguments = await read_command(connection.reader)
        is_served = store.is_primary(connection.node) or (reads_at_replica and name in (b"GET", b"SMEMBERS"))

        if name == b"READONLY":
            reads_at_replica = True
            connection.send(OK)
        elif not is_served:
            connection.send(f"-MOVED 1 {connection.primary_address}\r\n".encode())
        elif name == b"WAIT":
            connection.send(b":1\r\n")
        elif arguments[0].endswith(b":marker"):
            connection.send(OK)
        else:
            try:
                connection.answer(execute(store, connection.node, name, arguments))
            except Refused:
                connection.answer(b"-CLUSTERDOWN The cluster is down\r\n")


async def read_command(reader):
    async def count():
        return int((await reader.readuntil(b"\r\n"))[1:])

    return [(await reader.readexactly(await count() + 2))[:-2] for _ in range(await count())]


def execute(store, node, name, arguments):
    store.tick()

    # The only script is that of compare-and-set.
    key, *values = arguments[2:] if name == b"EVAL" else arguments
    found = store.read(node, key, store.view(node)).value

    if name == b"GET":
        return bulk(store.shown(found, GARBAGE))
    if name == b"SMEMBERS":
        elements = store.shown(found or (), GARBAGE)
        return b"*%d\r\n" % len(elements) + b"".join(map(bulk, elements))
    if name == b"EVAL" and as_bytes(found or "null") != values[0].strip():
        return b":0\r\n"

    store.write({key: (adding if name == b"SADD" else setting)(int(values[-1]))})
    return OK if name == b"SET" else b":1\r\n"


def bulk(value):
    return b"$-1\r\n" if value is None else b"$%d\r\n%s\r\n" % (len(as_bytes(value)), as_bytes(value))
