#!/usr/bin/env python3
"""A node for all of Maelstrom's workloads. Its argument says where it keeps its state:

shared  in the service lin-kv, which is correct
local   at each node alone, which no workload allows
gossip  at each node, which tells the others of a broadcast once, and so needs a network that loses nothing
noisy   as shared, and it also prints what is no message
stuck   as shared, but it refuses all requests after its first 10
"""

import collections
import copy
import itertools
import json
import sys

MODE = sys.argv[1]
ids = itertools.count(1)
requests = itertools.count()
backlog = collections.deque()
me, peers = None, []
local = {}


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def call(dest, **body):
    body["msg_id"] = next(ids)
    send(dest, body)
    for line in sys.stdin:
        message = json.loads(line)
        if message["body"].get("in_reply_to") == body["msg_id"]:
            return message["body"]
        backlog.append(message)
    sys.exit()


def step(state, f, key, value):
    if f == "append":
        state.setdefault(str(key), []).append(value)
    elif f == "w":
        state[str(key)] = value
    return [f, key, copy.copy(state.get(str(key))) if f == "r" else value]


def perform(state, request):
    """Changes the state, and returns the keys of the reply."""
    key = str(request.get("key"))
    match request:
        case {"type": "echo", "echo": text}:
            return {"echo": text if MODE != "local" else text.upper()}
        case {"type": "generate"}:
            state["id"] = state.get("id", 0) + 1
            return {"id": state["id"]}
        case {"message": element} | {"element": element}:
            state.setdefault("all", []).append(element)
        case {"delta": delta}:
            state["sum"] = state.get("sum", 0) + delta
        case {"type": "read" | "cas", "key": _} if key not in state:
            return {"type": "error", "code": 20}
        case {"type": "read", "key": _}:
            return {"value": state[key]}
        case {"type": "read"}:
            total = state.get("sum", 0) if "counter" in sys.argv[2] else state.get("all", [])
            return {"messages": total, "value": total}
        case {"type": "cas"} if state[key] != request["from"]:
            return {"type": "error", "code": 22}
        case {"type": "write", "value": value} | {"to": value}:
            state[key] = value
        case {"type": "txn", "txn": steps}:
            return {"txn": [step(state, *it) for it in steps]}
        case {"type": "send", "msg": message}:
            state.setdefault(key, []).append(message)
            return {"offset": len(state[key]) - 1}
        case {"type": "poll", "offsets": offsets}:
            return {"msgs": {k: list(enumerate(state.get(k, [])))[first:] for k, first in offsets.items()}}
        case {"type": "commit_offsets", "offsets": offsets}:
            state.setdefault("committed", {}).update(offsets)
        case {"type": "list_committed_offsets", "keys": keys}:
            return {"offsets": {k: offset for k, offset in state.get("committed", {}).items() if k in keys}}
    return {}


def perform_shared(request):
    while True:
        old = call("lin-kv", type="read", key="state").get("value", {})
        new = copy.deepcopy(old)
        reply = perform(new, request)
        swap = {"from": old, "to": new, "create_if_not_exists": True}
        if new == old or call("lin-kv", type="cas", key="state", **swap)["type"] == "cas_ok":
            return reply


while line := (backlog.popleft() if backlog else sys.stdin.readline()):
    message = line if isinstance(line, dict) else json.loads(line)
    request = message["body"]
    if request["type"] == "init":
        me = request["node_id"]
        peers = [node for node in request["node_ids"] if node != me]
        print(f"I am {me} of {request['node_ids']}", file=sys.stderr)
    elif MODE == "noisy":
        print("debugging")
    elif MODE == "gossip" and request["type"] == "broadcast":
        for peer in peers:
            send(peer, {"type": "gossip", "message": request["message"]})

    if MODE == "stuck" and next(requests) > 10:
        send(message["src"], {"type": "error", "code": 11, "in_reply_to": request["msg_id"]})
        continue

    reply = perform(local, request) if MODE in ("local", "gossip") else perform_shared(request)
    if "msg_id" in request:
        send(message["src"], {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], **reply})
