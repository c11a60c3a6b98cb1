"""Requests for Consul and `consul-like`, through py-consul. `docs/consul.md` lists what is left out."""

import base64
import json
import os

import consul
from cluster import Cluster
from common import CopiedBackups, Labels, some, weighted
from consul.callback import CB
from processes import until

KEYS = ["a", "A", "a/", "a/1", "a/2", "a/b/c", "ab", "b", "é ö", "c%2Fd", "e+f"]
LOCKS = ["a/lock", "lock"]
VALUES = ["", "1", "2", "\0é", "v" * 300]
# No name is hexadecimal, since Consul would also take it for the beginning of a node's random id.
NODES = ["pg", "PG", "pg-2", "Web", "web"]
SERVICES = ["api", "API", "api-2", "Mail"]
IDS = ["one", "One", "two", "Z"]
TAGS = ["blue", "Blue", "green"]
INSTANCES = [
    {"ID": "one", "Service": "api", "Tags": ["Blue"]},
    {"ID": "One", "Service": "api", "Tags": ["Blue"]},
    {"ID": "two", "Service": "API"},
    {"ID": "Z", "Service": "Mail", "Tags": ["green", "blue"]},
]
# `None` stands for the index that the key has.
INDEXES = [None, None, 0, 1]
SESSIONS = range(3)
UNKNOWN_SESSION = "00000000-0000-0000-0000-000000000001"
FLAG = [True]
OPERANDS = {
    "set": ["Value", "Flags"],
    "cas": ["Value", "Flags", "Index"],
    "lock": ["Value", "Session"],
    "unlock": ["Value", "Session"],
    "check-index": ["Index"],
    "delete-cas": ["Index"],
    "check-session": ["Session"],
    **{verb: [] for verb in ("get", "get-tree", "check-not-exists", "delete", "delete-tree")},
}


def key(rng, is_lock=None):
    """In Consul a plain write resets the `LockIndex` of a key, so locks have keys of their own."""
    return rng.choice({None: KEYS + LOCKS, True: LOCKS, False: KEYS}[is_lock])


def put(rng):
    fields = some(rng, 0.2, cas=INDEXES, flags=[1, 2**64 - 1], acquire=SESSIONS, release=SESSIONS)
    name = key(rng, "acquire" in fields or "release" in fields)
    return {"key": name if rng.random() < 0.99 else "", "value": rng.choice(VALUES), **fields}


def get(rng):
    scope = rng.choice([{}, {}, {"recurse": True}, {"keys": True} | some(rng, 0.6, separator=["/", "b"])])
    return {"key": key(rng) if rng.random() < 0.9 else "", **scope} | some(rng, 0.2, consistency=["stale", "consistent"])


def operation(rng):
    verb = rng.choice([*OPERANDS, "set", "set", "get-tree"])
    values = {"Value": [base64.b64encode(it.encode()).decode() for it in VALUES], "Flags": [0, 7], "Index": INDEXES, "Session": SESSIONS}
    is_lock = "Session" in OPERANDS[verb] if "Value" in OPERANDS[verb] else None
    return {"Verb": verb, "Key": key(rng, is_lock), **{name: rng.choice(values[name]) for name in OPERANDS[verb]}}


def registration(rng):
    # A check of Consul keeps the name and the tags that its service has had, so an id always has the same ones here.
    name, tags = rng.choice(SERVICES), rng.sample(TAGS, rng.randrange(3))
    service = rng.choice([{"Service": name, "Tags": tags}, *INSTANCES]).copy()
    service |= some(rng, 0.3, Port=[80, 65535], Address=["127.0.0.7"], Meta=[{"v": "1"}], Weights=[{"Passing": 3, "Warning": 0}])

    check = {"Name": rng.choice(IDS)} | some(rng, 0.9, Status=["passing", "passing", "warning", "critical"])
    check |= some(rng, 0.4, CheckID=IDS, ServiceID=IDS, Notes=["note"], Output=["out"])

    fields = {"node": rng.choice(NODES), "address": rng.choice(["127.0.0.8", "127.0.0.8", "127.0.0.9"])}
    return fields | some(rng, 0.6, service=[service], check=[check]) | some(rng, 0.2, node_meta=[{"rack": "1"}], skip_node_update=FLAG)


def lookup(rng):
    return {"service": rng.choice(SERVICES)} | some(rng, 0.2, tag=TAGS, node_meta=[{"rack": "1"}])


def new_session(rng):
    fields = {"slot": rng.choice(SESSIONS), "Node": rng.choice(NODES), "NodeChecks": rng.sample(IDS, rng.randrange(2)), "LockDelay": "0s"}
    return fields | some(rng, 0.3, Name=["name"], Behavior=["delete"], TTL=["3600s"])


# The methods of the client, each with its weight and its arguments.
DRAWS = {
    "kv.put": (20, put),
    "kv.get": (20, get),
    "kv.delete": (4, lambda rng: {"key": key(rng)} | some(rng, 0.3, cas=INDEXES, recurse=FLAG)),
    "txn.put": (10, lambda rng: {"payload": [{"KV": operation(rng)} for _ in range(rng.randrange(4))]}),
    "session.create": (3, new_session),
    "session.destroy": (0.5, lambda rng: {"session_id": rng.choice(SESSIONS)}),
    "session.renew": (1, lambda rng: {"session_id": rng.choice(SESSIONS)}),
    "session.info": (1, lambda rng: {"session_id": rng.choice(SESSIONS)}),
    "session.node": (1, lambda rng: {"node": rng.choice(NODES)}),
    "session.list": (1, lambda _: {}),
    "catalog.register": (12, registration),
    "catalog.deregister": (3, lambda rng: {"node": rng.choice(NODES)} | some(rng, 0.8, **{rng.choice(["service_id", "check_id"]): IDS})),
    "catalog.nodes": (1, lambda rng: some(rng, 0.3, node_meta=[{"rack": "1"}])),
    "catalog.node": (3, lambda rng: {"node": rng.choice(NODES)}),
    "catalog.services": (2, lambda rng: some(rng, 0.3, node_meta=[{"rack": "1"}])),
    "catalog.service": (4, lookup),
    "health.service": (6, lambda rng: lookup(rng) | some(rng, 0.4, passing=FLAG)),
    "health.checks": (2, lambda rng: {"service": rng.choice(SERVICES)}),
    "health.node": (2, lambda rng: {"node": rng.choice(NODES)}),
    "health.state": (2, lambda rng: {"name": rng.choice(["any", "passing", "warning", "critical"])}),
}


def draw(rng):
    method = weighted(rng, **{method: weight for method, (weight, _) in DRAWS.items()})
    return "call", {"method": method, **DRAWS[method][1](rng)}


def lower_case(value):
    """Consul shows the last spelling of a name, and `consul-like` the first."""
    if isinstance(value, dict):
        return {name.lower(): field for name, field in value.items()}
    if isinstance(value, list):
        return [lower_case(item) for item in value]
    return value.lower() if isinstance(value, str) else value


class Server(Cluster, CopiedBackups):
    def __init__(self, is_original, options):
        super().__init__("consul" if is_original else "consul-like")
        self.number = 1 if is_original else 2
        self.name = f"server-{self.number}"
        self.directory = self.data(self.number)
        self.options = options
        self.sessions = dict.fromkeys(SESSIONS, UNKNOWN_SESSION)
        self.ids = Labels({UNKNOWN_SESSION: 0})

    def start_up(self):
        port = self.client(self.number).partition(":")[2]
        if self.server == "consul":
            command = ["consul", "agent", "-server", "-bootstrap", f"-node={self.name}", f"-data-dir={self.directory}"]
            command += [f"-bind={self.host}", f"-client={self.host}", f"-http-port={port}"]
            command += ["-hcl=disable_update_check=true", "-hcl=performance{raft_multiplier=1}"]
        else:
            command = [os.environ["GRUDGE"], "node", self.server, f"--id={self.number}", f"--data={self.directory}"]
            command += [f"--client={self.client(self.number)}", f"--peer={self.number}={self.peer(self.number)}"]

        self.spawn(self.number, *command, *self.options)
        until("it leads", lambda: "serfHealth" in self.request(self.number, "GET", "/v1/health/state/passing?consistent")[1])

        self.indexes = Labels()
        self.agent = consul.Consul(self.host, port)
        self.agent.http.session.trust_env = False

    def shut_down(self):
        self.kill(self.number)

    def restart(self):
        self.shut_down()
        self.start_up()

    def resolved(self, fields):
        fields = dict(fields)
        for name, value in fields.items():
            if name in ("acquire", "release", "session_id", "Session"):
                fields[name] = self.sessions[value]
            elif name in ("cas", "Index") and value is None:
                _, entry = self.agent.kv.get(fields.get("key") or fields.get("Key") or "none")
                fields[name] = entry["ModifyIndex"] if entry else 0
            elif name == "payload":
                fields[name] = [{"KV": self.resolved(it["KV"])} for it in value]
        return fields

    def shown(self, answer):
        """Leaves out the server itself, the indexes of the catalogue, and fields that are not set."""
        if isinstance(answer, list):
            return [self.shown(it) for it in answer if not (isinstance(it, dict) and it.get("Node") == self.name)]
        if not isinstance(answer, dict):
            return self.ids.get(answer, answer)

        fields = {name: self.shown(value) for name, value in sorted(answer.items())}
        for name in fields.keys() & {"Node", "ID", "CheckID", "ServiceID", "Checks", "NodeChecks", "Services"}:
            fields[name] = lower_case(fields[name])

        for name in ("CreateIndex", "ModifyIndex"):
            index = fields.pop(name, None)
            if "Key" in fields:
                fields[name] = self.indexes[index]
        return {name: value for name, value in fields.items() if value}

    def create_session(self, **fields):
        """The client's own method has only `Checks`, to which Consul adds a check that these nodes lack."""
        return self.agent.http.put(CB.json(is_id=True), "/v1/session/create", data=json.dumps(fields))

    def call(self, method, slot=None, **fields):
        endpoint, name = method.split(".")
        send = self.create_session if method == "session.create" else getattr(getattr(self.agent, endpoint), name)
        try:
            answer = send(**self.resolved(fields))
        except consul.NotFound:
            return {"error": "404"}
        except consul.ConsulException as error:
            return {"error": str(error)[:3]}

        # A read comes with its index.
        answer = answer[1] if isinstance(answer, tuple) else answer
        if method == "txn.put":
            # Consul reports no index for a write that changes nothing. Later reads compare it.
            answer = [result["KV"] | {"ModifyIndex": 0} for result in answer["Results"] or []]
        if method == "session.create":
            self.sessions[slot] = answer
            return self.ids[answer]

        # Consul lists sessions by their random ids, and passing instances and the tags of a service in no defined order.
        if method in ("session.list", "session.node"):
            answer.sort(key=lambda session: self.ids[session["ID"]])
        if "passing" in fields:
            answer.sort(key=lambda entry: lower_case([entry["Node"]["Node"], entry["Service"]["ID"]]))
        if method == "catalog.services":
            answer = sorted([service, *sorted(tags)] for service, tags in answer.items())
        return self.shown(answer)
