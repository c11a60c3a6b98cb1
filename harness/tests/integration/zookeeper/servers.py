"""Cases for servers that are started from `zoo.cfg`: servers.py CASE grudge|apache"""

import logging
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import conversation
from ensemble import JAVA, PATIENCE, SUPER_USER, ZOOKEEPER_JARS, Ensemble, jars, until
from kazoo import exceptions
from kazoo.protocol.states import KeeperState
from kazoo.security import make_acl, make_digest_acl


@contextmanager
def raises(error):
    try:
        yield
    except error:
        return
    raise AssertionError(f"no {error.__name__}")


def an_observer_serves_reads_and_writes(ensemble):
    ensemble.start(2, observers=1)
    assert ensemble.mode(3) == "observer"

    ensemble.client(3).create("/from-observer", b"1")
    voter = ensemble.client(1)
    voter.sync("/")
    assert voter.get("/from-observer")[0] == b"1"


def observers_make_no_quorum(ensemble):
    ensemble.start(2, observers=3)
    leader = ensemble.leader()
    ensemble.kill(3 - leader)
    until("four of five servers stop serving", lambda: not any(map(ensemble.mode, ensemble.processes)))


def voters_serve_without_their_observers(ensemble):
    ensemble.start(2, observers=3)
    for observer in (3, 4, 5):
        ensemble.kill(observer)
    ensemble.client(1).create("/two-of-five")


def new_members_take_over_the_data(ensemble):
    ensemble.start(3)
    admin = ensemble.client(1, 2, 3, auth_data=[SUPER_USER])
    admin.create("/kept", b"1")

    for number in (4, 5):
        ensemble.configure(number, *map(ensemble.line, (1, 2, 3, number)))
        ensemble.launch(number)
    until("the new servers follow", lambda: ensemble.mode(4) and ensemble.mode(5))

    members = ",".join(map(ensemble.line, (4, 5)))
    admin.reconfig_async(joining=None, leaving=None, new_members=members, from_config=-1)

    def has_changed():
        reader = ensemble.client(4)
        return b"server.1" not in reader.retry(reader.get, "/zookeeper/config")[0]

    until("the members have changed", has_changed)
    for number in (1, 2, 3):
        ensemble.kill(number)

    # The files of the new servers still name the old members.
    ensemble.kill(4)
    ensemble.launch(4)
    ensemble.leader()
    client = ensemble.client(4, 5)
    assert client.retry(client.get, "/kept")[0] == b"1"


def a_replacement_can_have_another_address(ensemble):
    ensemble.start(3)
    admin = ensemble.client(1, 2, auth_data=[SUPER_USER])
    ensemble.wipe(3)
    admin.retry(admin.reconfig, joining=None, leaving="3", new_members=None)

    ensemble.configure(3, ensemble.line(1), ensemble.line(2), ensemble.line(3, moved=10))
    ensemble.launch(3)
    until("it follows", lambda: ensemble.mode(3))


def a_reconfigured_ensemble_can_move(ensemble):
    ensemble.start(3)
    ensemble.client(1, auth_data=[SUPER_USER]).reconfig(joining=ensemble.line(1), leaving=None, new_members=None)

    for number in (1, 2, 3):
        ensemble.kill(number)
    for number in (1, 2, 3):
        ensemble.configure(number, *[ensemble.line(it, moved=10) for it in (1, 2, 3)])
        ensemble.launch(number)
    until("all have a role", lambda: all(map(ensemble.mode, (1, 2, 3))))


def data_of_another_ensemble_are_refused(ensemble):
    ensemble.start(1, observers=1)
    for path in ("/old", "/older"):
        ensemble.client(2).create(path)
    ensemble.kill(2)

    ensemble.wipe(1)
    ensemble.configure(1, ensemble.line(1), ensemble.line(2, "observer"))
    ensemble.launch(1)
    for number in range(9):
        ensemble.client(1).create(f"/new-{number}")
    assert "belong to different ensembles" in ensemble.refusal(2)


def a_member_that_has_lost_its_disk_elects_no_laggard(ensemble):
    ensemble.start(3)
    lagging = ensemble.leader()
    whole, emptied = {1, 2, 3} - {lagging}
    ensemble.kill(lagging)
    writer = ensemble.client(whole)
    writer.retry(writer.ensure_path, "/acknowledged")

    ensemble.kill(whole)
    ensemble.wipe(emptied)
    ensemble.configure(emptied, *map(ensemble.line, (1, 2, 3)))
    ensemble.launch(emptied)
    ensemble.launch(lagging)
    until("it abstains", lambda: "does not vote" in ensemble.log(emptied))

    ensemble.launch(whole)
    reader = ensemble.client(emptied)
    assert reader.retry(reader.exists, "/acknowledged")


def logins_by_digest_can_be_forbidden(ensemble):
    ensemble.start(1, "DigestAuthenticationProvider.enabled=false")
    with raises(exceptions.AuthFailedError):
        ensemble.client(1).add_auth("digest", "ann:word")


def only_the_super_user_changes_members(ensemble):
    ensemble.start(3)
    with raises(exceptions.NoAuthError):
        ensemble.client(1).reconfig(joining=None, leaving="3", new_members=None)


def a_change_without_a_new_quorum_is_refused(ensemble):
    ensemble.start(2)
    absent = ",".join(map(ensemble.line, (3, 4, 5)))
    with raises(exceptions.NewConfigNoQuorumError):
        ensemble.client(1, auth_data=[SUPER_USER]).reconfig(joining=absent, leaving=None, new_members=None)


def lists_are_enforced_after_a_restart(ensemble):
    ensemble.start(1, "snapCount=4")
    owner = ensemble.client(1, auth_data=[("digest", "ann:secret")])
    owner.create("/mine", b"1", acl=[make_digest_acl("ann", "secret", all=True)])
    owner.create("/far", b"1", acl=[make_acl("ip", "192.0.2.0/24", all=True)])
    for _ in range(20):
        owner.set("/mine", b"2")

    ensemble.kill(1)
    ensemble.launch(1)
    for path in ("/mine", "/far"):
        with raises(exceptions.NoAuthError):
            ensemble.client(1).get(path)
        ensemble.client(1, auth_data=[SUPER_USER]).get(path)


def a_server_without_a_quorum_serves_reads(ensemble):
    # Apache ZooKeeper needs these for a session without a leader.
    local = ["localSessionsEnabled=true", "localSessionsUpgradingEnabled=true"]
    ensemble.start(2, *local, properties={"readonlymode.enabled": "true"})
    ensemble.client(1).create("/old", b"1")
    ensemble.kill(2)
    until("it is read-only", lambda: ensemble.word(1, "isro") == "ro")

    reader = ensemble.client(1, read_only=True)
    assert reader.client_state == KeeperState.CONNECTED_RO
    assert reader.get("/old")[0] == b"1"
    with raises(exceptions.NotReadOnlyCallError):
        reader.set("/old", b"2")


def a_leader_can_leave_clients_to_the_others(ensemble):
    for number in (1, 2):
        ensemble.configure(number, *map(ensemble.line, (1, 2)), "leaderServes=no")
        ensemble.launch(number)

    # Of two servers with the same log, the one with the higher number leads.
    ensemble.client(1).create("/served")
    assert conversation.Connection(ensemble.address(2)).timeout is None


def timeouts_of_sessions_have_limits(ensemble):
    ensemble.start(1, "minSessionTimeout=3000", "maxSessionTimeout=70000")
    granted = [conversation.Connection(ensemble.address(1), timeout=asked).timeout for asked in (1, 50000, 99000)]
    assert granted == [3000, 50000, 70000], granted


def connections_are_limited_for_each_address(ensemble):
    ensemble.start(1, "maxClientCnxns=2")

    def connect(source):
        connection = conversation.Connection(ensemble.address(1), source=source)
        return connection if connection.timeout else None

    held = [connect("127.0.0.2"), connect("127.0.0.2")]
    assert all(held)
    assert not connect("127.0.0.2")
    assert connect("127.0.0.3")

    held.pop().socket.close()
    until("there is room again", lambda: connect("127.0.0.2"))


def requests_beyond_the_limit_wait(ensemble):
    ensemble.start(1, "globalOutstandingLimit=2")
    client = ensemble.client(1)
    answers = [client.create_async("/n-", sequence=True) for _ in range(200)]
    assert [answer.get(timeout=PATIENCE) for answer in answers] == [f"/n-{it:010}" for it in range(200)]


def the_log_has_its_own_directory(ensemble):
    log = ensemble.folder / "log-disk"
    ensemble.start(1, f"dataLogDir={log}")
    ensemble.client(1).create("/logged", b"needle")
    ensemble.kill(1)

    def has_needle(folder):
        return any(b"needle" in file.read_bytes() for file in folder.rglob("*") if file.is_file())

    assert has_needle(log) and not has_needle(ensemble.data(1))
    ensemble.launch(1)
    assert ensemble.client(1).get("/logged")[0] == b"needle"


def members_can_have_host_names(ensemble):
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        ports = [first.getsockname()[1], second.getsockname()[1]]

    for number in (1, 2):
        lines = [f"server.{it}=localhost:{ports[it - 1]}:{3880 + it};{ensemble.hosts(it)}" for it in (1, 2)]
        ensemble.configure(number, *lines)
        ensemble.launch(number)
    ensemble.client(2).create("/by-name")


def clients_with_tls_are_known_by_their_certificates(ensemble):
    def certify(name, *options):
        new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}/emailAddress=a@b"]
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt"]
        subprocess.run([*new, *files, *options], cwd=ensemble.folder, check=True, capture_output=True)
        return {"keyfile": ensemble.folder / f"{name}.key", "certfile": ensemble.folder / f"{name}.crt"}

    authority = certify("ca")["certfile"]
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    store = ensemble.folder / "server.pem"
    store.write_text("".join(file.read_text() for file in certify("server", *signed).values()))

    pinned = certify("bob")
    trusted = ensemble.folder / "trusted.pem"
    trusted.write_text(authority.read_text() + pinned["certfile"].read_text())

    ensemble.start(
        1,
        "secureClientPort=2189",
        f"secureClientPortAddress={ensemble.host}",
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
        f"ssl.keyStore.location={store}",
        f"ssl.trustStore.location={trusted}",
        "ssl.trustStore.type=PEM",
        "ssl.enabledProtocols=TLSv1.2",
    )
    newer = ["openssl", "s_client", "-tls1_3", "-connect", ensemble.hosts(9)]
    assert "Cipher is (NONE)" in subprocess.run(newer, input="", capture_output=True, text=True, check=False).stdout

    secure = ensemble.client(9, use_ssl=True, ca=authority, **certify("ann", *signed))
    secure.create("/secret", acl=[make_acl("auth", "", all=True)])
    assert secure.get_acls("/secret")[0] == [make_acl("x509", "1.2.840.113549.1.9.1=#1603614062,CN=ann", all=True)]
    with raises(exceptions.NoAuthError):
        ensemble.client(1).get("/secret")
    with raises(exceptions.NoAuthError):
        ensemble.client(9, use_ssl=True, ca=authority, **pinned).get("/secret")


def an_unknown_key_is_a_warning(ensemble):
    ensemble.start(1, "tickTme=5")
    assert 'zoo.cfg:10: the key "tickTme" is not supported' in ensemble.log(1)


def a_wrong_value_is_an_error_with_its_line(ensemble):
    lines = ["syncLimit=soon", "server.1=a:1", "clientPort=70000", "skipACL=true", "sessionRequireClientSASLAuth=true"]
    for number, line in enumerate(lines, 1):
        ensemble.configure(number, line)
        assert f"zoo.cfg:8: {line.partition('=')[0]}: " in ensemble.refusal(number)


def a_directory_knows_its_member_and_its_voters(ensemble):
    ensemble.start(2)
    ensemble.kill(1)
    ensemble.kill(2)

    (ensemble.data(1) / "myid").write_text("2")
    assert "it belongs to member 1, not to 2" in ensemble.refusal(1)

    ensemble.configure(2, *map(ensemble.line, (1, 2, 3)))
    assert "it was made for the voters 1, 2, not for 1, 2, 3" in ensemble.refusal(2)


def requests_get_zookeepers_answers(ensemble):
    ensemble.start(3)
    follower = ensemble.leader() % 3 + 1
    conversation.compare(ensemble.address(follower), may_record=ensemble.is_apache)


def zkcli_works(ensemble):
    ensemble.start(3)
    script = f"""
        create -c /container
        create -t 600000 /ttl
        addWatch /ttl
        set /ttl changed
        addauth {" ".join(SUPER_USER)}
        whoami
        reconfig -add {ensemble.line(4, "observer")}
        config
        quit
    """
    main = [*JAVA, "-cp", ZOOKEEPER_JARS, "org.apache.zookeeper.ZooKeeperMain", "-server", ensemble.hosts(1)]
    file = ensemble.folder / "script"
    file.write_text(script)

    # The shell looks for further lines only in what has arrived, so they all come from a file.
    with open(file) as commands:
        shell = subprocess.run(main, stdin=commands, capture_output=True, text=True, timeout=PATIENCE, check=False)
    printed = shell.stdout + shell.stderr

    for words in ["Created /container", "Created /ttl", "NodeDataChanged path:/ttl", "digest: super", "Committed new"]:
        assert words in printed, printed
    assert printed.count(ensemble.line(4, "observer")) == 2, printed


def curators_recipes_work(ensemble):
    ensemble.start(3)
    libraries = jars("curator-*", "guava", "jackson-core", "jackson-databind", "jackson-annotations")
    program = Path(__file__).with_name("CuratorRecipes.java")
    subprocess.run([*JAVA, "-cp", f"{ZOOKEEPER_JARS}:{libraries}", program, ensemble.hosts(1, 2, 3)], check=True)


if __name__ == "__main__":
    logging.disable(logging.WARNING)
    case, server = sys.argv[1:]
    with Ensemble(is_apache=server == "apache") as servers:
        globals()[case](servers)
