#!/usr/bin/env python3
"""A node for `unique-ids`. The first node makes all ids, and its backups add them up.

With the argument `skips`, a backup leaves the tenth id out of its sum, which no client can see.
"""

import json
import sys

me, primary, backups = None, None, []
applied, total = 0, 0


def send(dest, **body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


for line in sys.stdin:
    message = json.loads(line)
    sender, body = message["src"], message["body"]
    match body["type"]:
        case "init":
            me = body["node_id"]
            primary, *backups = sorted(body["node_ids"])
            send(sender, type="init_ok", in_reply_to=body["msg_id"])
        case "state":
            send(sender, type="state_ok", in_reply_to=body["msg_id"], applied=applied, total=total)
        case "generate":
            send(primary, type="forward", client=sender, request=body["msg_id"])
        case "forward":
            applied += 1
            total += applied
            send(sender, type="made", client=body["client"], request=body["request"], id=applied)
            for backup in backups:
                send(backup, type="append", id=applied)
        case "made":
            send(body["client"], type="generate_ok", in_reply_to=body["request"], id=body["id"])
        case "append":
            for number in range(applied + 1, body["id"] + 1):
                total += 0 if number == 10 and "skips" in sys.argv else number
            applied = max(applied, body["id"])
