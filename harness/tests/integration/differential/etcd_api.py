"""Requests for etcd and `raft`, through the gRPC stubs of etcd-sdk-python. `docs/etcd.md` lists what is left out."""

import grpc
from cluster import Cluster
from common import some, weighted
from google.protobuf.json_format import MessageToDict
from processes import PATIENCE
from pyetcd import etcdrpc as rpc

KEYS = [b"a", b"a/1", b"a/2", b"a\0", b"b", b"b/" + b"long" * 9, b"c", b"\0", b"\xff\xff", "é".encode()]
VALUES = [b"", b"1", b"2", b"10", b"\0\xff", b"v" * 300]
LEASES = [1, 2, 3, -1, 2**63 - 1]
# A text is a distance from the present revision.
REVISIONS = ["0", "-1", "-2", "-5", "-20", "-200", "+1", "+9", 1, -1]
FILTERS = ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"]
FLAG = [True]


def key(rng):
    return b"" if rng.random() < 0.01 else rng.choice(KEYS)


def span(rng, chance=0.5):
    return {"key": key(rng), **some(rng, chance, range_end=[*KEYS, b"\0", b"\0", b"a0"])}


def read(rng):
    fields = span(rng, 0.7) | some(rng, 0.3, limit=[1, 2, 5, -1], sort_order=[1, 2], sort_target=range(5))
    fields |= some(rng, 0.12, revision=REVISIONS, serializable=FLAG, keys_only=FLAG, count_only=FLAG)
    fields |= some(rng, 0.05, **dict.fromkeys(FILTERS, REVISIONS))

    # Without an order, etcd applies the limit before it sorts. Among equal fields, its order is not defined.
    if fields.get("sort_target") and "limit" in fields:
        fields.setdefault("sort_order", 1)
    return fields


def put(rng):
    fields = {"key": key(rng)} | some(rng, 0.8, value=VALUES) | some(rng, 0.2, lease=LEASES, prev_kv=FLAG)
    return fields | some(rng, 0.04, ignore_value=FLAG, ignore_lease=FLAG)


def delete(rng):
    return span(rng, 0.3) | some(rng, 0.5, prev_kv=FLAG)


def condition(rng):
    operands = [
        {"version": rng.randrange(-1, 4)},
        {"create_revision": rng.choice([0, *REVISIONS])},
        {"mod_revision": rng.choice([0, *REVISIONS])},
        {"value": rng.choice(VALUES)},
        {"lease": rng.choice([0, *LEASES])},
    ]
    target = rng.randrange(len(operands))
    operand = operands[target] if rng.random() < 0.9 else rng.choice([{}, *operands])
    return {**span(rng, 0.2), "target": target, "result": rng.randrange(4), **operand}


def branch(rng, depth, may_delete):
    """etcd overlooks that a key is both put and deleted if the range is open, or lies in a later nested transaction."""
    operations = []
    for _ in range(rng.randrange(4)):
        kind = weighted(rng, range=30, put=30, delete_range=15 * may_delete, txn=8 * (depth < 2))
        is_first = not any("request_txn" in it for it in operations)
        fields = transaction(rng, depth + 1, may_delete and is_first) if kind == "txn" else DRAWS[kind](rng)

        # Within a transaction, etcd takes a negative revision for a compacted one.
        if fields.get("revision") == -1:
            fields["revision"] = 0
        if kind == "delete_range" and fields.get("range_end") == b"\0":
            fields["range_end"] = b"\xff" * 3
        operations.append({f"request_{kind}": fields})
    return operations


def transaction(rng, depth=0, may_delete=True):
    branches = {name: branch(rng, depth, may_delete) for name in ("success", "failure")}
    return {"compare": [condition(rng) for _ in range(rng.randrange(3))], **branches}


DRAWS = {
    "range": read,
    "put": put,
    "delete_range": delete,
    "txn": transaction,
    "compact": lambda rng: {"revision": rng.choice(REVISIONS), "physical": True},
    "grant": lambda rng: {"ID": rng.choice(LEASES), "TTL": rng.choice([9000, 9_000_000_000, 9_000_000_001])},
    "revoke": lambda rng: {"ID": rng.choice([0, *LEASES])},
    "renew": lambda rng: {"ID": rng.choice([0, *LEASES])},
    "time_to_live": lambda rng: {"ID": rng.choice([0, *LEASES]), **some(rng, 0.7, keys=FLAG)},
    "watch": lambda rng: span(rng) | some(rng, 0.4, start_revision=REVISIONS[:7], prev_kv=FLAG, filters=[[0], [1]]),
}


def draw(rng):
    leases = {"grant": 4, "revoke": 1.5, "renew": 1, "time_to_live": 3}
    name = weighted(rng, range=30, put=25, delete_range=5, txn=25, compact=0.5, watch=0.5, **leases)
    return name, DRAWS[name](rng)


class Server(Cluster):
    def __init__(self, is_original, options):
        super().__init__("etcd" if is_original else "raft")
        self.number = 1 if is_original else 2
        self.members = [self.number]
        self.options = ["--heartbeat-interval=10", "--election-timeout=100"] if is_original else options
        self.revision = 1

    def start_up(self):
        self.launch(self.number, *self.options)
        self.await_member(self.number)

        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        channel = grpc.insecure_channel(self.client(self.number), options)
        self.kv = rpc.KVStub(channel)
        self.leases = rpc.LeaseStub(channel)
        self.maintenance = rpc.MaintenanceStub(channel)
        self.watches = rpc.WatchStub(channel)
        return self.range(key=b"\0", range_end=b"\0")

    def restart(self):
        # etcd applies a refused transaction when it replays its log: its issue 18667. A hash makes the put durable in
        # its store, so that it replays nothing before that.
        self.put(key=b"restarted")
        self.maintenance.Hash(rpc.HashRequest(), timeout=PATIENCE)
        self.kill(self.number)
        return self.start_up()

    def back_up(self):
        self.etcdctl(self.number, "snapshot", "save", self.folder / "backup")

    def restore(self):
        if not (self.folder / "backup").exists():
            return None

        self.wipe(self.number)
        peer = f"http://{self.peer(self.number)}"
        member = [f"--name=n{self.number}", f"--initial-cluster=n{self.number}={peer}", f"--initial-advertise-peer-urls={peer}"]
        self.etcdctl(self.number, "snapshot", "restore", self.folder / "backup", f"--data-dir={self.data(self.number)}", *member)
        return self.start_up()

    def resolved(self, value):
        if isinstance(value, dict):
            return {name: self.resolved(field) for name, field in value.items()}
        if isinstance(value, list):
            return [self.resolved(item) for item in value]
        return max(1, self.revision + int(value)) if isinstance(value, str) else value

    def ask(self, method, kind, fields):
        try:
            response = method(kind(**self.resolved(fields)), timeout=PATIENCE)
        except grpc.RpcError as error:
            return {"error": f"{error.code().name} {error.details()}"}

        self.revision = response.header.revision
        return MessageToDict(response) | {"header": self.revision}

    def range(self, **fields):
        return self.ask(self.kv.Range, rpc.RangeRequest, fields)

    def put(self, **fields):
        return self.ask(self.kv.Put, rpc.PutRequest, fields)

    def delete_range(self, **fields):
        return self.ask(self.kv.DeleteRange, rpc.DeleteRangeRequest, fields)

    def txn(self, **fields):
        return self.ask(self.kv.Txn, rpc.TxnRequest, fields)

    def compact(self, **fields):
        return self.ask(self.kv.Compact, rpc.CompactionRequest, fields)

    def grant(self, **fields):
        return self.ask(self.leases.LeaseGrant, rpc.LeaseGrantRequest, fields)

    def revoke(self, **fields):
        return self.ask(self.leases.LeaseRevoke, rpc.LeaseRevokeRequest, fields)

    def renew(self, **fields):
        def once(request, timeout):
            return next(self.leases.LeaseKeepAlive(iter([request]), timeout=timeout))

        return self.ask(once, rpc.LeaseKeepAliveRequest, fields)

    def time_to_live(self, **fields):
        answer = self.ask(self.leases.LeaseTimeToLive, rpc.LeaseTimeToLiveRequest, fields)
        return answer | {"TTL": min(int(answer.get("TTL", 0)), 1), "keys": sorted(answer.get("keys", []))}

    def watch(self, **fields):
        """Returns the events up to a deletion and a put of the first key, which pass either filter."""
        fields = self.resolved(fields)

        # A watch at the revision of a compaction misses its deletions: etcd's issue 18089.
        if "error" in self.range(key=b"a", revision=fields.get("start_revision", 0) - 1):
            fields["start_revision"] -= 1

        stream = self.watches.Watch(iter([rpc.WatchRequest(create_request=fields)]), timeout=PATIENCE)
        response = next(stream)

        first = fields["key"] or b"\0"
        self.put(key=first)
        deleted = self.delete_range(key=first)["header"]
        last = self.put(key=first)["header"] if fields.get("filters") != [0] else deleted

        events = []
        while not response.canceled and not (events and events[-1].kv.mod_revision == last):
            response = next(stream)
            events += response.events

        stream.cancel()
        return [response.cancel_reason, response.compact_revision, *map(MessageToDict, events)]
