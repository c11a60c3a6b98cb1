"""Registers and sets on Redis Cluster.

It uses the single connections of redis-py, since its cluster client repeats commands. Redirections and refusals are
those of https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/: a node sends them instead of
executing the command.

A local read of a key that belongs to another shard is redirected to the master of that, and the answer names it.
"""

from __future__ import annotations

import argparse
import time
from typing import Any

from grudge_client import (
    Client,
    Done,
    Failed,
    Indeterminate,
    Start,
    in_order,
    serve,
    stored_value,
    transcript,
)
from redis import Connection, RedisError, exceptions
from redis.cluster import ClusterParser

# A node with an old view of the cluster may name a node that redirects again.
MOST_REDIRECTIONS = 3

# A script runs without any other command in between. A key that does not exist holds `null`.
COMPARE_AND_SET = """
if (redis.call('GET', KEYS[1]) or 'null') ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1
"""

REFUSALS = (exceptions.ClusterDownError, exceptions.AskError, exceptions.TryAgainError, exceptions.BusyLoadingError)


class ClusterClient(Client):
    def __init__(self, start: Start, wait_replicas: int) -> None:
        self.start = start
        self.names = {node.host: node.name for node in start.cluster}
        self.deadline = 0.0

        # A cluster of one node has no replica to wait for.
        self.wait_replicas = wait_replicas if len(start.cluster) > 1 else 0

        # By host, and by whether a replica answers reads on it.
        self.connections: dict[tuple[str, bool], Connection] = {}
        # The host that last served each key. For other keys the worker's own node is asked first.
        self.masters: dict[str, str] = {}

    def honours(self) -> list[str]:
        return ["value-size", "local-reads"]

    def open(self) -> None:
        self.close()
        self.deadline = time.monotonic() + self.start.timeout
        self.connection(self.start.node.host, is_local=False)

    def close(self) -> None:
        for connection in self.connections.values():
            connection.disconnect()

        self.connections.clear()
        self.masters.clear()

    def invoke(self, f: str, key: str, value: Any) -> Done:
        self.deadline = time.monotonic() + self.start.timeout
        is_read = f in ("read", "read-local")

        # The braces put a key and its marker into one slot.
        name = f"grudge:{{{key}}}"

        try:
            if is_read:
                return self.read(name, is_local=self.start.is_local(f))
            return self.update(f, name, value)
        except RedisError as error:
            reason = type(error).__name__
            if is_read:
                raise Failed(reason, is_connection_over=True) from error
            raise Indeterminate(reason) from error

    def read(self, name: str, *, is_local: bool) -> Done:
        is_set = self.start.workload.startswith("set")
        host, found = self.route(name, ["SMEMBERS" if is_set else "GET", name], is_local=is_local)

        # WAIT covers only the writes of its own connection. A marker that has reached the replica shows that all that
        # was read has, too, and that the replica had not taken over.
        if self.wait_replicas and not is_local:
            self.call(self.connections[host, False], ["SET", f"{name}:marker", ""])
            self.wait(host)

        if is_set:
            elements = found if isinstance(found, list) else [found]
            return Done(in_order([stored_value(element) for element in elements]), node=self.names[host])
        return Done(None if found is None else stored_value(found), node=self.names[host])

    def update(self, f: str, name: str, value: Any) -> Done:
        if f == "write":
            host, _ = self.route(name, ["SET", name, self.start.padded(value)])
        elif f == "add":
            host, _ = self.route(name, ["SADD", name, self.start.padded(value)])
        elif f == "cas":
            old, new = value
            expected = "null" if old is None else self.start.padded(old)
            host, matches = self.route(name, ["EVAL", COMPARE_AND_SET, "1", name, expected, self.start.padded(new)])
            if matches == 0:
                raise Failed("mismatch")
        else:
            raise Failed("unsupported")

        if self.wait_replicas:
            self.wait(host)
        return Done(value, node=self.names[host])

    def wait(self, host: str) -> None:
        """Waits for the replicas. The write stays if they are too few: https://redis.io/commands/wait/."""
        milliseconds = max(1, int(self.time_left() * 900))
        reached = self.call(self.connections[host, False], ["WAIT", str(self.wait_replicas), str(milliseconds)])

        if reached < self.wait_replicas:
            raise exceptions.TimeoutError

    def route(self, name: str, words: list[str], *, is_local: bool = False) -> tuple[str, Any]:
        """Has a command executed by a node that serves its key. Returns that node's host and its answer."""
        own_host = self.start.node.host
        host = own_host if is_local else self.masters.pop(name, own_host)

        for _ in range(MOST_REDIRECTIONS + 1):
            try:
                answer = self.call(self.connection(host, is_local=is_local), words)
            except exceptions.MovedError as moved:
                # An empty host means the node that has answered.
                host = moved.host or host
                if host not in self.names:
                    raise Failed("moved-to-unknown-node") from moved
                continue
            except REFUSALS as refusal:
                # After `LOADING` the library would connect again by itself, and not repeat `READONLY`.
                self.connections.pop((host, is_local)).disconnect()
                raise Failed(type(refusal).__name__) from refusal

            if not is_local:
                self.masters[name] = host
            return host, answer

        raise Failed("moved")

    def connection(self, host: str, *, is_local: bool) -> Connection:
        if (host, is_local) in self.connections:
            return self.connections[host, is_local]

        connection = Connection(
            host=host,
            port=self.start.node.port,
            socket_connect_timeout=self.time_left(),
            socket_timeout=self.start.timeout,
            parser_class=ClusterParser,
            # Without a name to announce, the library sends nothing of its own.
            lib_name=None,
            lib_version=None,
        )

        try:
            transcript.sent(f"connect to {host}")
            connection.connect()
            if is_local:
                self.call(connection, ["READONLY"])
        except RedisError as error:
            transcript.received(error)
            connection.disconnect()
            raise Failed("unreachable") from error

        self.connections[host, is_local] = connection
        return connection

    def call(self, connection: Connection, words: list[str]) -> Any:
        transcript.sent(" ".join(words))
        connection.send_command(*words)
        if not connection.can_read(timeout=self.time_left()):
            raise exceptions.TimeoutError

        try:
            answer = connection.read_response()
        except RedisError as error:
            transcript.received(f"{type(error).__name__}: {error}")
            raise

        transcript.received(answer)
        return answer

    def time_left(self) -> float:
        return max(0.001, self.deadline - time.monotonic())


def main() -> None:
    parser = argparse.ArgumentParser(description="Registers and sets on Redis Cluster")
    parser.add_argument("--wait-replicas", type=int, default=0)
    options = parser.parse_args()

    serve(lambda start: ClusterClient(start, options.wait_replicas))


if __name__ == "__main__":
    main()
