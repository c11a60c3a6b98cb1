"""Servers that are started from `zoo.cfg`, as processes: `$GRUDGE node zab`, or Apache ZooKeeper."""

import glob
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from kazoo.client import KazooClient
from kazoo.handlers.threading import KazooTimeoutError

sys.path.append(str(Path(__file__).parents[1]))
from processes import PATIENCE, die_with_parent, until

SUPER_USER = ("digest", "super:grudge")
PROPERTIES = {
    "zookeeper.extendedTypesEnabled": "true",
    "znode.container.checkIntervalMs": "200",
    "zookeeper.DigestAuthenticationProvider.superDigest": "super:bV9KKyaTfXdzvn3wCeKGOfboRH8=",
}


def jars(*names):
    return ":".join(path for name in names for path in sorted(glob.glob(f"/usr/share/java/{name}.jar")))


ZOOKEEPER_JARS = jars("slf4j-api", "slf4j-nop", "zookeeper", "zookeeper-jute", "netty-*", "commons-cli")
JAVA = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]


class Ensemble:
    def __init__(self, is_apache):
        self.is_apache = is_apache
        self.temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self.temporary.name)
        self.processes = {}
        self.clients = []

        # No other process uses this address, so every port is free.
        pid = os.getpid()
        self.host = f"127.{80 + (pid >> 16)}.{pid >> 8 & 255}.{pid & 255}"

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        for client in self.clients:
            client.stop()
        for number in list(self.processes):
            self.kill(number)

        if error:
            for log in sorted(self.folder.glob("*/log")):
                print(f"--- {log}\n{log.read_text()[-3000:]}")
        self.temporary.cleanup()

    def address(self, number):
        return (self.host, 2180 + number)

    def hosts(self, *numbers):
        return ",".join("{}:{}".format(*self.address(number)) for number in numbers)

    def line(self, number, role="participant", moved=0):
        return f"server.{number}={self.host}:{2880 + moved + number}:{3880 + number}:{role};{self.hosts(number)}"

    def data(self, number):
        return self.folder / str(number) / "data"

    def configure(self, number, *lines):
        self.data(number).mkdir(parents=True, exist_ok=True)
        (self.data(number) / "myid").write_text(f"{number}\n")

        usual = [
            "tickTime=1000",
            "initLimit=30",
            "syncLimit=10",
            f"dataDir={self.data(number)}",
            "admin.enableServer=false",
            "4lw.commands.whitelist=*",
            "reconfigEnabled=true",
        ]
        (self.folder / str(number) / "zoo.cfg").write_text("\n".join([*usual, *lines, ""]))

    def launch(self, number, properties=None):
        options = [f"-D{key}={value}" for key, value in (PROPERTIES | (properties or {})).items()]
        program = [os.environ["GRUDGE"], "node", "zab", *options]
        if self.is_apache:
            program = [*JAVA, *options, "-cp", ZOOKEEPER_JARS, "org.apache.zookeeper.server.quorum.QuorumPeerMain"]

        home = self.folder / str(number)
        with open(home / "log", "a") as log:
            command = [*program, home / "zoo.cfg"]
            self.processes[number] = subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=die_with_parent)  # noqa: PLW1509

    def start(self, voters, *lines, observers=0, properties=None):
        """Starts the servers, and waits until all have a role."""
        numbers = range(1, voters + observers + 1)
        members = [self.line(number, "participant" if number <= voters else "observer") for number in numbers]
        if len(members) == 1:
            members = [f"clientPortAddress={self.host}", f"clientPort={self.address(1)[1]}"]

        for number in numbers:
            self.configure(number, *members, *lines)
            self.launch(number, properties)

        # A standalone ZooKeeper never closes a connection that it accepts before it has a database, so this asks again.
        until("all have a role", lambda: all(self.mode(number, patience=5) for number in numbers))

    def kill(self, number):
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def wipe(self, number):
        self.kill(number)
        shutil.rmtree(self.data(number))

    def refusal(self, number):
        """Starts a server that must fail, and returns its output."""
        self.launch(number)
        assert self.processes[number].wait(PATIENCE) != 0
        return self.log(number)

    def log(self, number):
        return (self.folder / str(number) / "log").read_text()

    def word(self, number, word, patience=PATIENCE):
        try:
            with socket.create_connection(self.address(number), patience) as connection:
                connection.sendall(word.encode())
                return connection.makefile().read()
        except OSError:
            return ""

    def mode(self, number, patience=PATIENCE):
        return self.word(number, "srvr", patience).partition("Mode: ")[2].partition("\n")[0]

    def leader(self):
        return until("one leads", lambda: next((it for it in self.processes if self.mode(it) == "leader"), None))

    def client(self, *numbers, **options):
        def connected():
            client = KazooClient(**{"hosts": self.hosts(*numbers), "timeout": 20} | options)
            self.clients.append(client)
            try:
                client.start(PATIENCE)
            except KazooTimeoutError:
                # kazoo also raises this at once if an election closes its first connection.
                return None
            return client

        return until("a client is connected", connected)
