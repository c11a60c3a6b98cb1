"""Requests that no library would send, written by hand, and their answers.

`conversation.txt` has those of Apache ZooKeeper 3.8. With `INSTA_UPDATE=always`, the test of that server writes it.
Zxids, times and sessions differ from run to run, and are left out.
"""

import difflib
import os
import socket
import struct
from pathlib import Path

from ensemble import PATIENCE, until

CREATE, DELETE, EXISTS, GET_DATA, SET_DATA, GET_ACL, SET_ACL, GET_CHILDREN, SYNC = range(1, 10)
PING, GET_CHILDREN2, CHECK, MULTI, CREATE2, RECONFIG, CHECK_WATCHES, REMOVE_WATCHES = range(11, 19)
CREATE_CONTAINER, DELETE_CONTAINER, CREATE_TTL, MULTI_READ = range(19, 23)
AUTH, SET_WATCHES, SASL, GET_EPHEMERALS, COUNT_DESCENDANTS, SET_WATCHES2, ADD_WATCH, WHO_AM_I = range(100, 108)
EVENT_XID, AUTH_XID = -1, -4
READ, WRITE, MAY_CREATE, MAY_DELETE, ADMIN, ALL = 1, 2, 4, 8, 16, 31
OPEN = [(ALL, "world", "anyone")]


class Long(int):
    """A number of 64 bits."""


class Raw(bytes):
    """Bytes without a length."""


def encode(value):
    """Encodes a value in Jute. A tuple is a record, and a list a vector."""
    match value:
        case None:
            return encode(-1)
        case bool():
            return bytes([value])
        case Long():
            return struct.pack("!q", value)
        case int():
            return struct.pack("!i", value)
        case Raw():
            return value
        case bytes():
            return encode(len(value)) + value
        case str():
            return encode(value.encode())
        case list():
            return encode((len(value), *value))
    return b"".join(map(encode, value))


class Reader:
    def __init__(self, data):
        self.data = data

    def unpack(self, layout):
        values = struct.unpack_from(layout, self.data)
        self.data = self.data[struct.calcsize(layout) :]
        return values

    def int(self):
        return self.unpack("!i")[0]

    def text(self):
        length = self.int()
        return None if length < 0 else self.unpack(f"{length}s")[0].decode()

    def vector(self, item):
        return sorted(item() for _ in range(self.int()))

    def stat(self):
        *_, version, cversion, aversion, owner, length, children, _ = self.unpack("!qqqqiiiqiiq")
        return f"versions {version}/{cversion}/{aversion} owned {owner != 0} bytes {length} children {children}"

    def results(self):
        results = []
        while not (header := self.unpack("!i?i"))[1]:
            results.append((header[0], self.int() if header[0] == -1 else self.result(header[0])))
        return results

    def result(self, code):
        def names():
            return self.vector(self.text)

        def acl():
            return self.vector(lambda: (self.int(), self.text(), self.text()))

        fields = {
            (CREATE, SYNC): [self.text],
            (CREATE2, CREATE_CONTAINER, CREATE_TTL, GET_DATA): [self.text, self.stat],
            (EXISTS, SET_DATA, SET_ACL): [self.stat],
            (GET_ACL,): [acl, self.stat],
            (GET_CHILDREN, GET_EPHEMERALS): [names],
            (GET_CHILDREN2,): [names, self.stat],
            (COUNT_DESCENDANTS, ADD_WATCH): [self.int],
            (MULTI, MULTI_READ): [self.results],
            (WHO_AM_I,): [lambda: self.vector(lambda: (self.text(), self.text()))],
        }
        return [field() for codes, of_codes in fields.items() if code in codes for field in of_codes]


class Connection:
    """A session. Its timeout is `None` if the server has hung up."""

    def __init__(self, address, timeout=20000, source="127.0.0.1", resume=(0, bytes(16)), zxid=0):
        self.socket = socket.create_connection(address, PATIENCE, (source, 0))

        reply = self.exchange((0, Long(zxid), timeout, Long(resume[0]), resume[1], False))
        self.timeout = None
        if reply:
            _, self.timeout, session, _, password = reply.unpack("!iiqi16s")
            self.session = (session, password)

    def exchange(self, message=None):
        try:
            if message is not None:
                self.socket.sendall(encode(encode(message)))
            length = self.receive(4)
            return Reader(self.receive(Reader(length).int())) if length else None
        except ConnectionError:
            return None

    def receive(self, length):
        data = b""
        while len(data) < length and (more := self.socket.recv(length - len(data))):
            data += more
        return data

    def call(self, code, *fields):
        """Returns the events before the answer, and the answer."""
        events = []
        reply = self.exchange((AUTH_XID if code == AUTH else 1, code, *fields))
        while reply:
            xid, _, error = reply.unpack("!iqi")
            if xid != EVENT_XID:
                return " ".join([*sorted(events), f"error {error}" if error else f"ok {reply.result(code)}"])

            kind, _ = reply.unpack("!ii")
            events.append(f"event {kind} {reply.text()};")
            reply = self.exchange()
        return "closed"


def create(path, flags=0, acl=OPEN, code=CREATE):
    return (code, path, "x", acl, flags)


def with_ttl(path, millis, flags=5):
    return (*create(path, flags, code=CREATE_TTL), Long(millis))


def several(code, *requests):
    return (code, *[(request[0], False, -1, *request[1:]) for request in requests], -1, True, -1)


def reads(path, watch=False):
    return [*[(code, path, watch) for code in (EXISTS, GET_DATA, GET_CHILDREN, GET_CHILDREN2)], (GET_ACL, path)]


def writes(path):
    return [(SET_DATA, path, "y", -1), create(f"{path}/child"), (DELETE, f"{path}/child", -1)]


def nodes():
    yield from [create("/n"), create("/n"), create("/no/parent"), create("/n/", 2), create("/n/s-", 3), *reads("/n")]
    yield from [create("/e", 1, code=CREATE2), create("/e/child"), (GET_EPHEMERALS, "/"), (COUNT_DESCENDANTS, "/n")]
    yield from [(SET_DATA, "/n", None, 0), (SET_DATA, "/n", "", 0), (GET_DATA, "/n", False), (SYNC, "/absent")]
    yield from [(DELETE, "/n", 7), (DELETE, "/n", -1), (DELETE, "/absent", -1), *reads("/absent")]


def odd_paths():
    for path in ["", "relative", "/n/", "//", "/n//a", "/n/.", "/n/..", "/n/\0", "/n/\x1f", "/n/\ue000", "/n/é"]:
        yield from [create(path), (GET_DATA, path, False) if path else (PING,), (DELETE, path, -1)]
    for path in ["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]:
        yield from [create(path), (DELETE, path, -1)]


def multis():
    yield several(MULTI)
    yield several(MULTI, create("/m"), (CHECK, "/m", 0), (SET_DATA, "/m", "y", 0), create("/m/s-", 2))
    yield several(MULTI, create("/m2"), (CHECK, "/m", 0), create("/m3"))
    yield several(MULTI, create("/m5", 4, code=CREATE_CONTAINER), with_ttl("/m6", 90000))
    yield several(MULTI_READ, (GET_DATA, "/m", False), (GET_DATA, "/m2", False), (GET_CHILDREN, "/m", False))


def containers_and_times_to_live():
    yield from [create("/c", 4, code=CREATE_CONTAINER), *writes("/c"), create("/unused", 4, code=CREATE_CONTAINER)]
    yield from [with_ttl("/t", 100), with_ttl("/long", 900000), with_ttl("/t-", 900000, 6)]
    yield from [with_ttl("/zero", 0), with_ttl("/huge", 1 << 41), with_ttl("/plain", 100, 0), create("/no-ttl", 5)]


def lists():
    invalid = [[], [(ALL, "world", "bob")], [(ALL, "auth", "")], [(ALL, "ip", "1.2.3")], [(ALL, "what", "x")]]
    yield from [create("/invalid", acl=acl) for acl in invalid]

    for permission in (READ, WRITE, MAY_CREATE, MAY_DELETE, ADMIN):
        path = f"/only-{permission}"
        yield from [create(path, acl=[(permission, "world", "anyone")]), *reads(path), *writes(path)]
        yield (SET_ACL, path, OPEN, 0)

    for number, network in enumerate(["127.0.0.1", "127.0.0.0/8", "192.0.2.0/24"]):
        yield from [create(f"/ip-{number}", acl=[(ALL, "ip", network)]), (GET_DATA, f"/ip-{number}", False)]

    yield from [(WHO_AM_I,), (AUTH, 0, "digest", "ann:secret"), (WHO_AM_I,)]
    yield from [create("/own", acl=[(ALL, "auth", ""), (READ, "world", "anyone")]), (GET_ACL, "/own")]


def watches():
    yield from [create("/w"), (ADD_WATCH, "/w", 0), *writes("/w"), *writes("/w")]
    yield from [(CHECK_WATCHES, "/w", 3), (REMOVE_WATCHES, "/w", 3), (REMOVE_WATCHES, "/w", 3), *writes("/w")]
    yield from [(ADD_WATCH, "/r", 1), create("/r"), create("/r/a"), *writes("/r/a"), (DELETE, "/r/a", -1)]
    yield from [*reads("/w", watch=True), *writes("/w"), *writes("/w")]
    yield from [(SET_WATCHES2, Long(0), ["/w"], ["/new"], [], ["/n"], ["/m"]), create("/new"), *writes("/m")]


def endings():
    """Returns requests after which a connection may be closed."""
    malformed = [(GET_DATA, Raw(b"\0\0")), (EXISTS, None, False), (EXISTS, 1 << 30, False), (ADD_WATCH, "/w", 9)]
    return [*malformed, (77,), (DELETE_CONTAINER, "/n"), (AUTH, 0, "what", "x"), (GET_ACL, "/own"), (-11,)]


def transcript(address):
    connection = Connection(address)
    for part in (nodes, odd_paths, multis, containers_and_times_to_live, lists, watches):
        yield f"# {part.__name__}"
        yield from (f"{request!a}: {connection.call(*request)}" for request in part())

    yield "# after the sweep"
    until("two nodes are swept", lambda: all("error" in connection.call(EXISTS, it, False) for it in ("/c", "/t")))
    yield from (f"{path}: {connection.call(EXISTS, path, False)}" for path in ("/unused", "/long"))

    yield "# each on a new connection"
    yield from (f"{request!a}: {Connection(address).call(*request)}" for request in endings())

    yield "# timeouts of connections"
    session, password = connection.session
    yield f"from the future: {Connection(address, zxid=1 << 60).timeout}"
    yield f"with a wrong password: {Connection(address, resume=(session, bytes(16))).timeout}"
    yield f"resumed with another: {Connection(address, 9000, resume=(session, password)).timeout}"


def compare(address, may_record):
    file = Path(__file__).with_suffix(".txt")
    lines = [f"{line}\n" for line in transcript(address)]
    if may_record and os.environ.get("INSTA_UPDATE") == "always":
        file.write_text("".join(lines))

    difference = "".join(difflib.unified_diff(file.read_text().splitlines(True), lines, "expected", "got", n=0))
    assert not difference, difference
