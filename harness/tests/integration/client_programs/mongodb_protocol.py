"""The documents of MongoDB. See https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/."""

import struct
from functools import reduce

import bson
from store import Refused, appending, setting

OP_REPLY = 1
OP_QUERY = 2004
OP_MSG = 2013

# It becomes two bytes that are no UTF-8.
BAD_TEXT = "\x01\x02"
GARBAGE = ["7", float("nan"), b"\xff", BAD_TEXT, True, {"a": 1}, bson.ObjectId(bytes(12)), bson.Decimal128("1")]

CONFLICT = {"ok": 0, "code": 112, "errmsg": "write conflict", "errorLabels": ["TransientTransactionError"]}

transactions = {}


async def serve(connection):
    while True:
        request = await connection.read_sized("little")
        number, _, kind = struct.unpack_from("<iii", request)

        # A driver greets in the old form, and so does the search for the primary in the new.
        if kind == OP_QUERY:
            connection.send(reply(number, OP_REPLY, struct.pack("<iqii", 0, 0, 0, 1), greeting(connection)))
            continue

        command = parse_sections(request[16:])
        if next(iter(command)).lower() in ("hello", "ismaster", "endsessions"):
            connection.send(reply(number, OP_MSG, bytes(5), greeting(connection)))
        else:
            connection.answer(reply(number, OP_MSG, bytes(5), execute(connection.store, connection.node, command)))


def parse_sections(data):
    command = {}
    while data:
        end = 1 + int.from_bytes(data[1:5], "little")
        if data[0] == 0:
            command = {**bson.decode(data[1:end]), **command}
        else:
            name, _, documents = data[5:end].partition(b"\0")
            command[name.decode()] = bson.decode_all(documents)
        data = data[end:]
    return command


def reply(number, kind, flags, document):
    text = b"\x03\0\0\0%s\0"
    body = flags + bson.encode(document).replace(text % BAD_TEXT.encode(), text % b"\xff\xfe")
    return struct.pack("<iiii", 16 + len(body), 0, number, kind) + body


def greeting(connection):
    is_primary = connection.store.is_primary(connection.node)
    limits = {"minWireVersion": 0, "maxWireVersion": 21, "logicalSessionTimeoutMinutes": 30}
    return {"ok": 1, "ismaster": is_primary, "secondary": not is_primary, "setName": "rs", **limits}


def execute(store, node, command):
    store.tick()
    if "txnNumber" in command:
        name = (command["lsid"]["id"], command["txnNumber"])
        if name not in transactions:
            transactions[name] = Transaction(store, node)
        answer = transactions[name].execute(command)
    else:
        transaction = Transaction(store, node)
        answer = transaction.execute(command)
        answer = answer if transaction.commit()["ok"] else CONFLICT
        if "value" in answer:
            answer["value"]["written"] = bson.Timestamp(1, store.revision)

    time = bson.Timestamp(1, store.revision)
    return {"operationTime": time, "$clusterTime": {"clusterTime": time}, **answer}


class Transaction:
    """Reads a snapshot, and commits unless another has written one of its keys since."""

    def __init__(self, store, node):
        self.store = store
        self.node = node
        self.snapshot = store.view(node)
        self.is_stale = self.snapshot < store.now
        self.changes = {}
        self.outcome = None

    def execute(self, command):
        if "find" in command:
            return {"ok": 1, "cursor": {"id": 0, "ns": "grudge.c0", "firstBatch": self.find(command["filter"]["_id"])}}
        if "update" in command and "updates" in command:
            [update] = command["updates"]
            return {"ok": 1, **self.update(update["q"], update["u"])}
        if "findAndModify" in command:
            self.update(command["query"], command["update"])
            return {"ok": 1, "value": {"value": command["update"]["$set"]["value"]}}
        return self.commit() if "commitTransaction" in command else {"ok": 1}

    def value(self, key):
        return self.changed(key)(self.store.read(self.node, key, self.snapshot).value)

    def changed(self, key):
        return lambda value: reduce(lambda old, change: change(old), self.changes.get(key, []), value)

    def find(self, key):
        value = self.store.shown(self.value(key), GARBAGE) if self.value(key) is not None else None
        written = bson.Timestamp(1, self.store.read(self.node, key, self.snapshot).revision)
        return [] if value is None else [{"_id": key, "value": value, "written": written}]

    def update(self, query, operators):
        key = query["_id"]
        old = self.value(key)
        if query.get("value", old) != old:
            return {"n": 0}

        if "$push" in operators:
            self.changes.setdefault(key, []).append(appending(operators["$push"]["value"]))
        elif "$set" in operators:
            self.changes.setdefault(key, []).append(setting(operators["$set"]["value"]))
        elif "$setOnInsert" in operators and old is None:
            self.changes.setdefault(key, []).append(setting(operators["$setOnInsert"]["value"]))

        return {"n": 1} if old is not None else {"n": 1, "upserted": [{"index": 0, "_id": key}]}

    def commit(self):
        """A commit that is sent again gets the same answer."""
        if self.outcome is None:
            self.outcome = {"ok": 1} if not self.changes or self.write() else CONFLICT
        return self.outcome

    def write(self):
        store = self.store
        latest = max(store.read(self.node, key, store.now).since for key in self.changes)
        if latest > self.snapshot and not self.is_stale:
            return False

        try:
            store.write({key: self.changed(key) for key in self.changes})
        except Refused:
            return False
        return True
