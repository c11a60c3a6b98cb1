"""Cases for the key-value store as a server: `servers.py CASE raft|multi-paxos|etcd`."""

import contextlib
import json
import shutil
import socket
import sys

from cluster import PATIENCE, Cluster, decode, encode, until


def add(cluster, number, is_learner=False):
    """Adds a member at the first other one, and returns its id. etcd refuses that in its first seconds."""
    asked = next(it for it in cluster.members if it != number)
    fields = {"peerURLs": [f"http://{cluster.peer(number)}"], "isLearner": is_learner}
    added = until("it is added", lambda: cluster.call(asked, "cluster/member/add", **fields).get("member"))

    cluster.members = sorted({*cluster.members, number})
    return added["ID"]


def remove(cluster, number):
    cluster.members.remove(number)
    asked = cluster.members[0]
    member = cluster.listed(asked)[f"n{number}"]["ID"]

    def is_gone():
        cluster.call(asked, "cluster/member/remove", ID=member)
        return f"n{number}" not in cluster.listed(asked)

    until("it is removed", is_gone)


def await_vote(cluster, number):
    cluster.await_member(number)
    until(f"{number} votes", lambda: not cluster.status(number).get("isLearner"))


def lease(cluster):
    return cluster.call(1, "lease/grant", TTL=600)["ID"]


def waiters(cluster):
    return int(cluster.call(1, "kv/range", key=encode("name/"), range_end=encode("name0")).get("count", 0))


def members_have_their_own_client_addresses(cluster):
    cluster.start(3)
    urls = {name: member["clientURLs"] for name, member in cluster.listed(1).items()}
    assert urls == {f"n{number}": [f"http://{cluster.client(number)}"] for number in cluster.members}


def a_single_node_grows_and_leaves_its_data_to_the_new_ones(cluster):
    cluster.start(1)
    cluster.put(1, "key", "old")
    for number in 2, 3:
        add(cluster, number)
        cluster.launch(number, join=True)
        await_vote(cluster, number)

    remove(cluster, 1)
    assert cluster.get(3, "key") == "old"
    cluster.processes.pop(1).wait(60)


def a_learner_is_promoted_only_once_it_runs(cluster):
    cluster.start(1)
    member = add(cluster, 2, is_learner=True)
    assert "in sync with leader" in cluster.call(1, "cluster/member/promote", ID=member)["error"]

    cluster.launch(2, join=True)
    until("it is promoted", lambda: "error" not in cluster.call(1, "cluster/member/promote", ID=member))
    await_vote(cluster, 2)


def a_member_with_a_new_disk_stops_until_it_is_replaced(cluster):
    cluster.start(3)
    cluster.put(3, "key", "first")
    cluster.wipe(3)
    cluster.launch(3)
    cluster.end_of(3)
    shutil.rmtree(cluster.data(3), ignore_errors=True)

    remove(cluster, 3)
    add(cluster, 3)
    cluster.launch(3, join=True)
    await_vote(cluster, 3)

    cluster.kill(1)
    assert decode(cluster.call(3, "kv/range", key=encode("key"))["kvs"][0]["value"]) == "first"
    assert "error" not in cluster.put(3, "key", "second")


def the_lead_is_moved(cluster):
    cluster.start(3)
    leader = cluster.leader()
    successor = leader % 3 + 1
    cluster.etcdctl(leader, "move-leader", f"{int(cluster.listed(1)[f'n{successor}']['ID']):x}")
    assert cluster.leader() == successor


def a_lock_of_the_service_waits_for_etcdctls(cluster):
    cluster.start(1)
    cluster.spawn("holder", *cluster.etcdctl_line(1, "lock", "name"))
    until("etcdctl has the lock", lambda: "name/" in cluster.log("holder"))
    cluster.spawn("second", *cluster.etcdctl_line(1, "lock", "name", "echo", "locked"))
    until("the second waits", lambda: waiters(cluster) == 2)

    third = cluster.open(1, "POST", "/v3/lock/lock", json.dumps({"name": encode("name"), "lease": lease(cluster)}))
    until("the third waits", lambda: waiters(cluster) == 3)
    assert "locked" not in cluster.log("second")

    cluster.processes["holder"].terminate()
    key = json.load(third.getresponse())["key"]
    assert "locked" in cluster.log("second")
    cluster.call(1, "lock/unlock", key=key)
    assert waiters(cluster) == 0


def a_waiter_that_gives_up_leaves_the_queue(cluster):
    cluster.start(1)
    cluster.call(1, "lock/lock", name=encode("name"), lease=lease(cluster))
    second = cluster.open(1, "POST", "/v3/lock/lock", json.dumps({"name": encode("name"), "lease": lease(cluster)}))
    until("it waits", lambda: waiters(cluster) == 2)

    second.close()
    until("it has left", lambda: waiters(cluster) == 1)


def an_observer_sees_each_proclamation_and_the_next_leader(cluster):
    cluster.start(1)
    name = encode("name")
    assert cluster.call(1, "election/leader", name=name)["error"] == "election: no leader"

    leader = cluster.call(1, "election/campaign", name=name, lease=lease(cluster), value=encode("a"))["leader"]
    observer = cluster.open(1, "POST", "/v3/election/observe", json.dumps({"name": name})).getresponse()
    cluster.spawn("rival", *cluster.etcdctl_line(1, "elect", "name", "c"))
    until("the rival waits", lambda: waiters(cluster) == 2)

    cluster.call(1, "election/proclaim", leader=leader, value=encode("b"))
    cluster.call(1, "election/resign", leader=leader)
    assert [decode(json.loads(observer.readline())["result"]["kv"]["value"]) for _ in range(3)] == ["a", "b", "c"]
    assert cluster.call(1, "election/proclaim", leader=leader)["error"] == "election: not leader"


def a_watch_that_requires_a_leader_ends_without_one(cluster):
    cluster.start(2)
    request = json.dumps({"create_request": {"key": encode("key")}})
    watch = cluster.open(1, "POST", "/v3/watch", request, {"Grpc-Metadata-Hasleader": "true"}).getresponse()
    assert json.loads(watch.readline())["result"]["created"]

    cluster.kill(2)
    assert json.loads(watch.readline())["error"]["message"] == "etcdserver: no leader"


def an_endpoint_can_be_a_url(cluster):
    """etcdctl sends it as the authority of HTTP/2."""
    cluster.start(1)
    assert "true" in cluster.etcdctl(1, "endpoint", "status", "--cluster")


def the_gateway_refuses_bad_requests(cluster):
    cluster.start(1)
    bodies = ["{", '{"key": "a"}', '{"key": 1}', "{}", "[]", '{"key": "YQ==", "sort_order": "descend"}']
    assert [cluster.request(1, "POST", "/v3/kv/range", body)[0] for body in bodies] == [400] * len(bodies)
    assert [cluster.request(1, "GET", path)[0] for path in ["/v3/kv/range", "/v3/nothing"]] == [405, 404]


def the_version_and_the_metrics_are_served(cluster):
    cluster.start(1)
    assert json.loads(cluster.request(1, "GET", "/version")[1])["etcdserver"].startswith("3.4.")
    assert "\netcd_server_has_leader 1\n" in cluster.request(1, "GET", "/metrics")[1]


def an_alarm_stops_puts_until_it_is_disarmed(cluster):
    cluster.start(1)
    cluster.put(1, "key")
    cluster.call(1, "maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=7)
    assert cluster.put(1, "other")["error"] == "etcdserver: mvcc: database space exceeded"
    assert cluster.request(1, "GET", "/health")[0] == 503
    assert cluster.call(1, "kv/deleterange", key=encode("key"))["deleted"] == "1"

    cluster.etcdctl(1, "alarm", "disarm")
    assert "error" not in cluster.put(1, "other")


def members_have_the_same_hash_of_a_revision(cluster):
    cluster.start(2)
    revisions = [cluster.put(1, "key", value)["header"]["revision"] for value in "ab"]
    assert cluster.get(2, "key") == "b"

    def hashes(number):
        return [cluster.etcdctl(number, "endpoint", "hashkv", f"--rev={it}").split()[1] for it in revisions]

    assert hashes(1) == hashes(2)
    assert len(set(hashes(1))) == 2


def restore_between(cluster, server):
    """Saves a store with history, a lease and many pages, and starts `server` from what etcdctl makes of that."""
    cluster.start(1)
    cluster.put(1, "key", "compacted")
    revision = int(cluster.put(1, "key", "old")["header"]["revision"])
    cluster.etcdctl(1, "compaction", revision)
    cluster.put(1, "key", "new")

    held = lease(cluster)
    puts = [{"request_put": {"key": encode(f"k{it}"), "value": encode("v" * 3000), "lease": held}} for it in range(128)]
    cluster.call(1, "kv/txn", success=puts)
    last = cluster.call(1, "kv/deleterange", key=encode("k0"))["header"]["revision"]

    backup = cluster.folder / "backup"
    cluster.etcdctl(1, "snapshot", "save", backup)
    assert cluster.etcdctl(1, "snapshot", "status", backup).split(", ")[1] == last
    cluster.wipe(1)

    peer = f"http://{cluster.peer(1)}"
    options = ["--name=n1", f"--initial-cluster=n1={peer}", f"--initial-advertise-peer-urls={peer}"]
    cluster.etcdctl(1, "snapshot", "restore", backup, f"--data-dir={cluster.data(1)}", *options)
    cluster.server = server
    cluster.start(1)

    assert [cluster.get(1, "key"), cluster.get(1, "key", revision=revision), cluster.get(1, "k0")] == ["new", "old", None]
    assert "compacted" in cluster.call(1, "kv/range", key=encode("key"), revision=revision - 1)["error"]
    assert len(cluster.call(1, "lease/timetolive", ID=held, keys=True)["keys"]) == 127


def etcd_starts_from_a_backup(cluster):
    restore_between(cluster, "etcd")


def a_backup_of_etcd_is_restored(cluster):
    server, cluster.server = cluster.server, "etcd"
    restore_between(cluster, server)


def a_directory_in_which_etcd_has_run_is_refused(cluster):
    server, cluster.server = cluster.server, "etcd"
    cluster.start(1)
    cluster.put(1, "key")
    cluster.kill(1)

    cluster.server = server
    cluster.launch(1)
    assert "etcd has run in" in cluster.end_of(1)


def a_cluster_keeps_its_id_until_it_is_restored(cluster):
    def started(*options):
        cluster.start(2, *options)
        (shared,) = {cluster.put(number, "key")["header"]["cluster_id"] for number in cluster.members}
        return shared

    first = started()
    cluster.etcdctl(1, "snapshot", "save", cluster.folder / "backup")
    for number in cluster.members:
        cluster.kill(number)
    assert started() == first

    for number in cluster.members:
        cluster.wipe(number)
    assert started(f"--restore={cluster.folder / 'backup'}") != first


def frame(kind, flags, stream, payload):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def a_client_need_not_answer_while_its_link_is_busy(cluster):
    cluster.start(1)
    with socket.create_connection(tuple(cluster.client(1).split(":")), timeout=25) as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b""))
        with contextlib.suppress(TimeoutError):
            connection.makefile("rb").read()
            raise AssertionError("the node has closed the connection")


def cancelled_calls_leave_their_connection_open(cluster):
    # The kinds of frames in RFC 9113, section 6, and `GET /` by the static table of RFC 7541.
    headers, reset, settings, ping, goaway = 1, 3, 4, 6, 7
    calls = [frame(headers, 4, id, b"\x82\x86\x84") + frame(reset, 0, id, b"\0\0\0\x08") for id in range(1, 400, 2)]
    preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0, b"")

    cluster.start(1)
    with socket.create_connection(tuple(cluster.client(1).split(":")), PATIENCE) as connection:
        connection.sendall(preface + b"".join(calls) + frame(ping, 0, 0, bytes(8)))
        received = connection.makefile("rb")
        while (header := received.read(9))[3] != ping:
            assert header[3] != goaway
            received.read(int.from_bytes(header[:3], "big"))


def a_member_without_the_backup_of_the_others_stops(cluster):
    cluster.start(1)
    cluster.put(1, "key", "saved")
    backup = cluster.folder / "backup"
    cluster.etcdctl(1, "snapshot", "save", backup)
    cluster.wipe(1)

    cluster.members = [1, 2, 3]
    for number in 1, 2:
        cluster.launch(number, f"--restore={backup}")
    cluster.launch(3)
    assert "other members or other data" in cluster.end_of(3)
    assert cluster.get(2, "key") == "saved"


def a_directory_knows_its_node_its_cluster_and_its_members(cluster):
    cluster.start(1)
    cluster.kill(1)
    cluster.launch(1, "--cluster=other")
    assert 'belongs to the cluster "grudge"' in cluster.end_of(1)

    cluster.members = [1, 2]
    cluster.launch(1)
    assert "was made for the members 1, not for 1, 2" in cluster.end_of(1)

    cluster.data(1).rename(cluster.data(2))
    cluster.launch(2)
    assert "belongs to member 1" in cluster.end_of(2)


def a_founder_that_has_lost_its_disk_is_told_so(cluster):
    cluster.start(2)
    cluster.wipe(2)
    cluster.launch(2)
    assert "has run with another data directory" in cluster.end_of(2)


def a_member_that_was_away_follows_a_leader_that_it_does_not_know(cluster):
    cluster.start(3)
    cluster.kill(3)
    member = add(cluster, 4)
    cluster.members.remove(3)
    cluster.launch(4, join=True)
    await_vote(cluster, 4)
    cluster.etcdctl(cluster.leader(), "move-leader", f"{int(member):x}")
    cluster.put(4, "key", "late")

    cluster.members = [1, 2, 3]
    cluster.launch(3)
    assert cluster.get(3, "key") == "late"


def a_stale_directory_does_not_end_a_cluster_that_works(cluster):
    cluster.start(3)
    cluster.kill(3)
    cluster.wipe(1)
    cluster.wipe(2)
    cluster.launch(1)
    cluster.launch(2)
    cluster.put(1, "key", "new")
    assert cluster.get(2, "key") == "new"

    cluster.launch(3)
    until("it refuses another", lambda: any("n3 refuses" in cluster.log(it) for it in (1, 2)) or cluster.processes[3].poll())
    cluster.end_of(3)
    assert "error" not in cluster.put(1, "key")


def a_large_revision_reaches_a_watch_whole(cluster):
    cluster.start(1)
    for number in range(20):
        cluster.put(1, f"name/{number}", "v" * 10000)

    request = {"create_request": {"key": encode("name/"), "range_end": encode("name0"), "prev_kv": True}}
    watch = cluster.open(1, "POST", "/v3/watch", json.dumps(request)).getresponse()
    assert json.loads(watch.readline())["result"]["created"]

    cluster.call(1, "kv/deleterange", key=encode("name/"), range_end=encode("name0"))
    events = json.loads(watch.readline())["result"]["events"]
    assert [(it["type"], decode(it["prev_kv"]["value"])) for it in events] == [("DELETE", "v" * 10000)] * 20


def the_quota_raises_an_alarm(cluster):
    cluster.start(1, "--quota=10000")
    cluster.put(1, "key", "v" * 10000)
    assert "space exceeded" in cluster.put(1, "key")["error"]
    until("the alarm is raised", lambda: "NOSPACE" in cluster.etcdctl(1, "alarm", "list"))


def users_and_roles_are_refused(cluster):
    cluster.start(1)
    assert "users and roles are not supported" in cluster.etcdctl(1, "role", "add", "reader", succeeds=False)


def names_of_hosts_are_advertised(cluster):
    cluster.members = [1]
    cluster.launch(1, "--name=first", "--advertise-client=store.example:2379")
    assert until("it is listed", lambda: cluster.listed(1).get("first"))["clientURLs"] == ["http://store.example:2379"]


if __name__ == "__main__":
    with Cluster(sys.argv[2]) as started:
        globals()[sys.argv[1]](started)
