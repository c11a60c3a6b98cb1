"""Requests for ZooKeeper and `zab`, through kazoo. `docs/zookeeper.md` lists what is left out."""

import logging
import threading

from common import CopiedBackups, Labels, some, weighted
from ensemble import Ensemble
from kazoo.exceptions import ConnectionLoss, ZookeeperError
from kazoo.protocol.states import ZnodeStat
from kazoo.security import ACL, Id, make_digest_acl_credential
from processes import PATIENCE, until

logging.disable()

NAMES = ["a", "a", "b", "b", "é ö"]
ODD_NAMES = ["a0000000001", "...", "a\x01", "\x7f", "\uf000", "x" * 300, "zookeeper"]
VALUES = [b"", b"1", b"\0\xff", b"v" * 300]
VERSIONS = [0, 0, 1, 2, 3, -2]
# The users of the three sessions. The last is the super user, who can fix what the others have locked.
USERS = [None, "ann:word", "super:grudge"]
IDS = [("world", "anyone")] * 4 + [("auth", "any"), ("digest", make_digest_acl_credential("ann", "word")), ("ip", "127.0.0.0/8")]
ODD_IDS = [("world", "x"), ("digest", "ann"), ("digest", "a:b:c"), ("ip", "10.0.0.1"), ("ip", "1.2.3"), ("ip", "1.2.3.4/33"), ("x", "y")]
UNUSED = 9
FLAG = [True]


def path(rng):
    depth = rng.choices(range(4), [1, 20, 15, 4])[0]
    return "/" + "/".join(rng.choice(NAMES if rng.random() < 0.96 else ODD_NAMES) for _ in range(depth))


def acl(rng):
    count = rng.choice([0, 1, 1, 1, 1, 2, 2, 3])
    return [(rng.choice([31, 31, rng.randrange(64)]), *rng.choice(IDS if rng.random() < 0.9 else ODD_IDS)) for _ in range(count)]


DRAWS = {
    "create": lambda rng: {"value": rng.choice(VALUES)} | some(rng, 0.15, ephemeral=FLAG, acl=[acl(rng)]) | some(rng, 0.05, sequence=FLAG),
    "delete": lambda rng: some(rng, 0.3, version=VERSIONS),
    "set_data": lambda rng: {"value": rng.choice(VALUES)} | some(rng, 0.3, version=VERSIONS),
    "check": lambda rng: {"version": rng.choice([-1, -1, *VERSIONS])},
    "set_acls": lambda rng: {"acls": acl(rng)} | some(rng, 0.3, version=VERSIONS),
    "get": lambda rng: some(rng, 0.3, watch=FLAG),
    "exists": lambda rng: some(rng, 0.3, watch=FLAG),
    "get_children": lambda rng: some(rng, 0.3, watch=FLAG, include_data=FLAG),
    "get_acls": lambda _: {},
    "sync": lambda _: {},
}


def operation(rng, **weights):
    method = weighted(rng, create=20, delete=12, set_data=10, **weights)
    return {"method": method, "path": path(rng), **DRAWS[method](rng)}


def draw(rng):
    name = weighted(rng, call=80, multi=14, events=5, reopen=0.5, prune=0.5)
    fields = {"session": rng.randrange(len(USERS))}
    if name == "call":
        fields |= operation(rng, set_acls=5, get=12, exists=8, get_children=10, get_acls=5, sync=1)
        fields |= some(rng, 0.3 if fields["method"] == "create" else 0, include_data=FLAG)
        fields |= some(rng, 0.1 if "value" in fields else 0, value=[None])

        # ZooKeeper drops the events of nodes that a client may not read, so only the super user watches.
        if "watch" in fields:
            fields["session"] = len(USERS) - 1
    elif name == "multi":
        fields["operations"] = [operation(rng, check=8) for _ in range(rng.randrange(4))]
    elif name == "prune":
        fields = {"path": "/" + rng.choice(NAMES)}
    return name, fields


class Server(Ensemble, CopiedBackups):
    def __init__(self, is_original, options):
        super().__init__(is_original)
        self.number = 1 if is_original else 2
        self.properties = dict(option.removeprefix("-D").split("=") for option in options)
        self.directory = self.data(self.number)

        address = [f"clientPortAddress={self.host}", f"clientPort={self.address(self.number)[1]}"]
        self.configure(self.number, *address, "snapCount=500", "maxSessionTimeout=600000")

    def serve(self):
        self.launch(self.number, self.properties)
        until("it serves", lambda: self.mode(self.number, patience=1))

    def start_up(self):
        self.serve()
        self.labels = Labels({0: 0})
        self.seen = [[] for _ in USERS]
        self.sessions = [self.connect(user) for user in USERS]

    def connect(self, user):
        retry = {"max_tries": -1, "max_delay": 0.2}
        return self.client(self.number, auth_data=user and [("digest", user)], timeout=600, connection_retry=retry)

    def shut_down(self):
        for client in self.sessions:
            client.stop()
        self.kill(self.number)

    def restart(self):
        def is_back(client):
            try:
                return client.sync("/")
            except ConnectionLoss:
                return False

        events = [self.events(session) for session in range(len(USERS))]

        # ZooKeeper never answers a connection that it accepts before it has a database, so the clients try another port.
        for client in self.sessions:
            client.set_hosts(self.hosts(UNUSED))
        self.kill(self.number)
        self.serve()
        for client in self.sessions:
            client.set_hosts(self.hosts(self.number))

        until("the sessions are resumed", lambda: all(map(is_back, self.sessions)))
        return events

    def reopen(self, session):
        events = self.events(session)
        self.sessions[session].stop()
        self.sessions[session].close()
        self.sessions[session] = self.connect(USERS[session])
        self.seen[session] = []
        return events

    def shown(self, answer):
        if isinstance(answer, ZnodeStat):
            ids = {name: self.labels[getattr(answer, name)] for name in ("czxid", "mzxid", "pzxid", "ephemeralOwner")}
            return answer._replace(ctime=0, mtime=0, **ids)
        if isinstance(answer, (list, tuple)):
            return [self.shown(part) for part in answer]
        return {"error": type(answer).__name__} if isinstance(answer, Exception) else answer

    def invoke(self, target, method, **fields):
        for name in fields.keys() & {"acl", "acls"}:
            fields[name] = [ACL(permissions, Id(scheme, who)) for permissions, scheme, who in fields[name]]
        try:
            return getattr(target, method)(**fields)
        except ZookeeperError as error:
            return error

    def call(self, session, method, **fields):
        if "watch" in fields:
            seen = self.seen[session]
            fields["watch"] = lambda event: event.path and seen.append((event.path, event.type))

        answer = self.invoke(self.sessions[session], method.replace("set_data", "set"), **fields)
        if method == "get_children" and not isinstance(answer, Exception):
            (answer[0] if "include_data" in fields else answer).sort()

        # ZooKeeper keeps an entry twice if `auth` has stood for it, too.
        if method == "get_acls" and not isinstance(answer, Exception):
            answer[0][:] = dict.fromkeys(answer[0])
        return self.shown(answer)

    def multi(self, session, operations):
        transaction = self.sessions[session].transaction()
        for fields in operations:
            self.invoke(transaction, **fields)
        return self.shown(self.invoke(transaction, "commit"))

    def prune(self, path):
        return self.call(-1, "delete", path=path, recursive=True)

    def events(self, session):
        """Takes the events that the watches of a session have had. The end of a session deletes in no defined order."""
        self.sessions[session].sync("/")
        handled = threading.Event()
        self.sessions[session].handler.callback_queue.put(handled.set)
        assert handled.wait(PATIENCE)

        events = sorted(self.seen[session], key=lambda event: event[0])
        self.seen[session].clear()
        return events
