"""The transactions of ovsdb-server on one table. See RFC 7047. The value of a key is the tuple of its rows."""

import json

from store import GARBAGE, PRIMARY, Refused, appending, as_bytes, setting

# Only its syntax ends a request. This is how the last operation of each transaction ends.
END = b'"durable": true}]}'


async def serve(connection):
    while True:
        request = json.loads(await connection.reader.readuntil(END))
        _database, *operations, _commit = request["params"]

        try:
            result = transact(connection.store, connection.node, operations)
        except Refused:
            result = {"error": "cluster error"}
        connection.answer(json.dumps({"id": request["id"], "result": [result], "error": None}).encode())


def transact(store, node, operations):
    """Returns the result of the first operation."""
    store.tick()
    first = operations[0]
    key = first["row"]["key"] if first["op"] == "insert" else first["where"][0][2]

    # A follower passes each transaction that changes something on to its leader.
    is_local = all(operation["op"] == "select" for operation in operations)
    rows = store.read(node if is_local else PRIMARY, key, store.view(node)).value or ()

    if first["op"] == "select":
        return {"rows": [{"value": as_bytes(row).decode(errors="replace")} for row in store.shown(rows, GARBAGE)]}
    if first["op"] == "update" and first["where"][1][2].strip() not in map(str, rows):
        return {"count": 0}

    value = int(operations[-1]["row"]["value"])
    store.write({key: appending(value) if first["op"] == "insert" else setting((value,))})
    return {"count": 1}
