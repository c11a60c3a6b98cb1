"""Members of a key-value store as processes: `$GRUDGE node raft`, another protocol with its API, or etcd."""

import base64
import http.client
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1]))
from processes import PATIENCE, die_with_parent, until


def encode(text):
    return base64.b64encode(text.encode()).decode()


def decode(text):
    return base64.b64decode(text).decode()


class Cluster:
    def __init__(self, server):
        self.server = server
        self.temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self.temporary.name)
        self.processes = {}
        self.members = []

        # No other process uses this address, so every port is free.
        pid = os.getpid()
        self.host = f"127.{150 + (pid >> 16)}.{pid >> 8 & 255}.{pid & 255}"

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        for name in list(self.processes):
            self.kill(name)

        if error:
            for log in sorted(self.folder.glob("*.log")):
                print(f"--- {log}\n{log.read_text()[-3000:]}")
        self.temporary.cleanup()

    def client(self, number):
        return f"{self.host}:{2370 + number}"

    def peer(self, number):
        return f"{self.host}:{2380 + number}"

    def data(self, number):
        return self.folder / str(number)

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def spawn(self, name, *command):
        with open(self.folder / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=die_with_parent)  # noqa: PLW1509

    def launch(self, number, *options, join=False):
        if self.server == "etcd":
            client, peer = f"http://{self.client(number)}", f"http://{self.peer(number)}"
            command = [
                *["etcd", f"--name=n{number}", f"--data-dir={self.data(number)}"],
                *[f"--listen-client-urls={client}", f"--advertise-client-urls={client}"],
                *[f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"],
                "--initial-cluster=" + ",".join(f"n{it}=http://{self.peer(it)}" for it in self.members),
                "--initial-cluster-state=" + ("existing" if join else "new"),
            ]
        else:
            # A long tick keeps a busy machine from causing elections.
            command = [os.environ["GRUDGE"], "node", self.server, f"--id={number}", f"--data={self.data(number)}"]
            command += ["--tick=100", f"--client={self.client(number)}", *(["--join"] if join else [])]
            command += [f"--peer={it}={self.peer(it)}" for it in self.members]
        self.spawn(number, *command, *options)

    def start(self, size, *options):
        """Starts the founders, and waits until all serve and are listed."""
        self.members = list(range(1, size + 1))
        for number in self.members:
            self.launch(number, *options)
        for number in self.members:
            self.await_member(number)

    def await_member(self, number):
        until(f"{number} is healthy", lambda: self.request(number, "GET", "/health")[0] == 200)
        until(f"{number} lists all", lambda: {f"n{it}" for it in self.members} <= self.listed(number).keys())

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def wipe(self, number):
        self.kill(number)
        shutil.rmtree(self.data(number))

    def end_of(self, number):
        """Waits until a node fails, and returns its last line."""
        assert self.processes.pop(number).wait(PATIENCE) != 0
        return self.log(number).splitlines()[-1]

    def open(self, number, method, path, body=None, headers=None):
        connection = http.client.HTTPConnection(self.client(number), timeout=PATIENCE)
        connection.request(method, path, body, headers or {})
        return connection

    def request(self, number, method, path, body=None):
        try:
            response = self.open(number, method, path, body).getresponse()
            return response.status, response.read().decode()
        except OSError as error:
            return 0, str(error)

    def call(self, number, path, **fields):
        """Calls the gateway, and repeats the call while the cluster has no leader."""

        def answer():
            status, body = self.request(number, "POST", f"/v3/{path}", json.dumps(fields))
            return status not in (0, 503) and [json.loads(body)]

        return until(f"{number} answers {path}", answer)[0]

    def put(self, number, key, value="v"):
        return self.call(number, "kv/put", key=encode(key), value=encode(value))

    def get(self, number, key, **options):
        pairs = self.call(number, "kv/range", key=encode(key), **options).get("kvs", [])
        return decode(pairs[0]["value"]) if pairs else None

    def listed(self, number):
        return {it.get("name", ""): it for it in self.call(number, "cluster/member/list").get("members", [])}

    def status(self, number):
        return self.call(number, "maintenance/status")

    def leader(self):
        def leads(number):
            status = self.status(number)
            return status.get("leader") == status["header"]["member_id"]

        return until("one leads", lambda: next(filter(leads, self.members), None))

    def etcdctl_line(self, number, *words):
        return ["env", "ETCDCTL_API=3", "etcdctl", f"--endpoints={self.client(number)}", "--command-timeout=60s", *words]

    def etcdctl(self, number, *words, succeeds=True):
        done = subprocess.run(self.etcdctl_line(number, *map(str, words)), capture_output=True, text=True, check=False)
        assert (done.returncode == 0) == succeeds, done
        return done.stdout if succeeds else done.stderr
