"""One bucket of NATS. See https://docs.nats.io/reference/reference-protocols/nats-protocol."""

import base64
import json
import re

from store import GARBAGE, PRIMARY, Refused, adding, as_bytes, setting

STREAM = "KV_grudge"
NO_RESPONDERS = b"NATS/1.0 503\r\n\r\n"


async def serve(connection):
    store = connection.store
    greeting = {"server_id": "liar", "version": "2.12.0", "headers": True, "max_payload": 1 << 20}
    connection.send(f"INFO {json.dumps(greeting)}\r\n".encode())

    # A replica passes every request on to the leader.
    node = connection.node if store.is_primary(connection.node) else PRIMARY
    subscription = None

    while True:
        verb, *words = (await connection.reader.readuntil(b"\r\n")).decode().split()
        if verb == "PING":
            connection.send(b"PONG\r\n")
        elif verb == "SUB":
            subscription = words[-1]
        elif verb in ("PUB", "HPUB"):
            message = (await connection.reader.readexactly(int(words[-1]) + 2))[:-2]
            split = int(words[-2]) if verb == "HPUB" else 0
            address = f"{words[1]} {subscription}".encode()

            try:
                body = json.dumps(execute(store, node, words[0], message[:split], message[split:])).encode()
                connection.answer(b"MSG %s %d\r\n%s\r\n" % (address, len(body), body))
            except Refused:
                size = len(NO_RESPONDERS)
                connection.answer(b"HMSG %s %d %d\r\n%s\r\n" % (address, size, size, NO_RESPONDERS))


def execute(store, node, subject, headers, body):
    store.tick()
    time = store.view(node)

    if subject.startswith("$JS.API.STREAM.INFO"):
        return describe_stream(store, node, time, json.loads(body or "{}").get("subjects_filter"))
    if subject.startswith("$JS.API.STREAM.MSG.GET"):
        return last_message(store, node, time, json.loads(body)["last_by_subj"])

    expected = re.search(rb"Nats-Expected-Last-Subject-Sequence: (\d+)", headers)
    if expected and int(expected[1]) != store.read(node, subject, time).revision:
        return error(400, 10071, "wrong last sequence")

    if subject.endswith(".barrier"):
        store.apply({subject: setting(0)})
        return {"stream": STREAM, "seq": store.revision}

    prefix, _, element = subject.rpartition(".")
    change = {f"{prefix}.*": adding(int(element))} if ".set." in subject else {subject: setting(int(body))}
    return {"stream": STREAM, "seq": store.write(change)}


def describe_stream(store, node, time, pattern):
    state = {"messages": 0, "bytes": 0, "first_seq": 1, "last_seq": store.revision_at(time), "consumer_count": 0}
    if pattern:
        elements = store.shown(store.read(node, pattern, time).value or (), GARBAGE)
        state["subjects"] = {pattern[:-1] + as_bytes(it).decode(errors="surrogateescape"): 1 for it in elements}

    return {"config": {"name": STREAM, "max_msgs_per_subject": 1}, "state": state, "cluster": {"leader": f"n{node}"}}


def last_message(store, node, time, subject):
    found = store.read(node, subject, time)
    value = store.shown(found.value, GARBAGE)
    if value is None:
        return error(404, 10037, "no message found")

    data = base64.b64encode(as_bytes(value)).decode()
    return {"message": {"subject": subject, "seq": found.revision, "data": data, "time": "2026-01-01T00:00:00.123456Z"}}


def error(status, code, description):
    return {"error": {"code": status, "err_code": code, "description": description}}
