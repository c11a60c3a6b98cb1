"""Makes the same calls and runs the same commands of etcdctl at etcd and at `raft`, and compares what comes back."""

import difflib
import itertools
import re
import shlex
import subprocess
import sys

import grpc
from cluster import Cluster
from etcd3 import etcdrpc as rpc

ALL = {"key": b"k", "range_end": b"l"}

COMMANDS = """
put a 1; put a 2 --prev-kv; put a --ignore-value; put b --ignore-value; put a 1 --lease=abc; put "" 1
get a --rev=3; get a --rev=9999; get --prefix k --limit=2 --keys-only; get --from-key k3 --consistency=s; get a --hex
del nothing; del --prefix k --prev-kv; lease revoke abc; lease timetolive abc; lease keep-alive --once abc
lease grant 99999999999; compaction 9999; compaction 20 --physical; compaction 20; get a --rev=2; defrag
defrag --cluster; alarm list; alarm disarm; member remove abc; member promote abc
member update abc --peer-urls=http://127.0.0.1:1; member add x --peer-urls=nonsense; move-leader abc; lock name true
put m1 c; put m2 b; put m3 a; put m2 d --ignore-lease; get m1 m3; get --prefix m --order=DESCEND --sort-by=VALUE
get --prefix m --order=DESCEND --sort-by=CREATE; get m1 --print-value-only; get --prefix m --sort-by=MODIFY
del m1 m3; del --from-key m; lease list; lease grant 0; lease grant 1; endpoint health; endpoint health --cluster
endpoint hashkv; endpoint status; endpoint status --cluster; member list; lock --ttl=5 name true; version
snapshot save {folder}/backup; snapshot status {folder}/backup; snapshot restore {folder}/backup --data-dir={folder}/copy
member add x --learner --peer-urls=http://127.0.0.1:1
"""
# Their output has ids, sizes, addresses or times, so only the exit codes are compared.
VARYING = ("endpoint", "lease grant 0", "lease grant 1", "lease list", "member add x --learner", "member list", "snapshot")


def put(key, **fields):
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key, **fields))


def read(**fields):
    return rpc.RequestOp(request_range=rpc.RangeRequest(**fields))


def nested(*ops):
    return rpc.RequestOp(request_txn=rpc.TxnRequest(success=ops))


def calls(kv, leases):
    yield leases.LeaseGrant, rpc.LeaseGrantRequest(ID=5, TTL=600)
    yield leases.LeaseGrant, rpc.LeaseGrantRequest(ID=5, TTL=600)
    for number in 3, 1, 4, 2, 5, 1, 3:
        yield kv.Put, rpc.PutRequest(key=b"k%d" % number, value=b"%d" % (number * 7 % 10), prev_kv=True)
    for fields in [{"lease": 6}, {"ignore_lease": True, "lease": 5}, {"ignore_value": True, "value": b"v"}]:
        yield kv.Put, rpc.PutRequest(key=b"k1", **fields)
    for size in 1_600_000, 3_000_000:
        yield kv.Put, rpc.PutRequest(key=b"large", value=bytes(size))

    filters = ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"]
    for name, order, target, limit in itertools.product(filters, [1, 2], [0, 2, 3, 4], [0, 1, 2]):
        yield kv.Range, rpc.RangeRequest(**ALL, **{name: 4}, sort_order=order, sort_target=target, limit=limit)
    for fields in [{"count_only": True}, {"keys_only": True}, {"revision": 4}, {"revision": 99}, {"limit": -1}]:
        yield kv.Range, rpc.RangeRequest(**ALL, **fields)

    for span in [{"key": b"\0", "range_end": b"\0"}, {"key": b"k4", "range_end": b"k1"}, {"key": b"k4", "range_end": b"k4"}]:
        yield kv.Range, rpc.RangeRequest(**span, keys_only=True, revision=-5)
    for key in b"", b"nothing", b"k5", b"k5":
        yield kv.DeleteRange, rpc.DeleteRangeRequest(key=key, prev_kv=True)
        yield kv.Range, rpc.RangeRequest(key=key, revision=7)

    for target, result, span in itertools.product(range(5), range(4), [ALL, {"key": b"nothing"}]):
        yield kv.Txn, rpc.TxnRequest(compare=[rpc.Compare(**span, target=target, result=result)])
    for outer, inner in (64, 64), (64, 65), (128, 1), (129, 0):
        others = [read(key=b"x")] * (outer - 1)
        yield kv.Txn, rpc.TxnRequest(failure=[*others, nested(*[read(key=b"x")] * inner)])
    for ops in [[put(b"t"), put(b"t")], [put(b"t"), nested(put(b"t"))], [put(b"t"), read(**ALL, min_mod_revision=7)]]:
        yield kv.Txn, rpc.TxnRequest(success=ops)

    for ops in [[], [rpc.RequestOp()], [put(b"")], [put(b"u"), put(b"v", lease=99)], [read(key=b"u", revision=99)]]:
        yield kv.Txn, rpc.TxnRequest(success=ops)

    for ttl, lease in (-5, 7), (600, -7), (9_000_000_001, 8):
        yield leases.LeaseGrant, rpc.LeaseGrantRequest(ID=lease, TTL=ttl)
        yield leases.LeaseRevoke, rpc.LeaseRevokeRequest(ID=lease)

    for revision in -1, 0, 3, 3, 2, 99:
        yield kv.Compact, rpc.CompactionRequest(revision=revision)
    for _ in range(12):
        yield kv.Put, rpc.PutRequest(key=b"leased", lease=5)
    yield leases.LeaseRevoke, rpc.LeaseRevokeRequest(ID=5)
    yield leases.LeaseTimeToLive, rpc.LeaseTimeToLiveRequest(ID=5)


def transcript(server):
    with Cluster(server) as cluster:
        cluster.start(1)
        channel = grpc.insecure_channel(cluster.client(1), [("grpc.enable_http_proxy", 0)])

        for number, (method, request) in enumerate(calls(rpc.KVStub(channel), rpc.LeaseStub(channel))):
            try:
                response = method(request, timeout=60)
                yield f"{number}: @{response.header.revision} " + re.sub(r"header {[^}]*}|\s", "", str(response))
            except grpc.RpcError as error:
                yield f"{number}: {error.code().name} {error.details()}"

        for command in re.split(r"; |\n", COMMANDS.strip()):
            line = cluster.etcdctl_line(1, *shlex.split(command.format(folder=cluster.folder)))
            done = subprocess.run(line, capture_output=True, text=True, check=False)
            output = "" if command.startswith(VARYING) else f"{done.stdout!r} {done.stderr.splitlines()[-1:]}"
            yield f"{command}: {done.returncode} {output}"


differences = list(difflib.unified_diff(list(transcript("etcd")), list(transcript("raft")), "etcd", "raft", n=0))
sys.exit("\n".join(differences) or 0)
