"""Plans for a counter in Redis that declare, assert and misspell."""

import queue
import socket
import threading
import unittest

from grudge import Check, Client, Fail, Gen, Op, Plan


class Counter(Client):
    def send(self, command):
        with socket.create_connection((self.node.host, self.node.port)) as connection:
            connection.sendall(command + b"\r\n")
            return connection.recv(100)

    def invoke(self, op):
        if not (answer := self.send(b"INCR counter")):
            raise ConnectionError
        return int(answer[1:])


class Blind(Counter):
    reads = ("get",)

    def invoke(self, op):
        if op.f == "get":
            raise Fail("not-found")
        return super().invoke(op)


class BlindByInstance(Blind):
    reads = ()
    local = threading.local()

    def __init__(self):
        self.reads = ("get",)


class Offline(Client):
    def invoke(self, op):
        return 1


class Caching(Offline):
    local = ("assign",)


class Asserting(Counter):
    def invoke(self, op):
        try:
            total = super().invoke(op)
        except OSError:
            total = None
        assert total is not None
        return total


class WithUnittest(Counter):
    def invoke(self, op):
        unittest.TestCase().assertLess(super().invoke(op), 5)


class Grouping(Counter):
    def invoke(self, op):
        try:
            assert super().invoke(op) < 5
        except AssertionError as failure:
            raise TaskFailures(failure) from None


class InTasks(Counter):
    def invoke(self, op):
        try:
            return super().invoke(op)
        except OSError as error:
            raise TaskFailures(TaskFailures(error)) from None


class TaskFailures(Exception):
    """Stands for `ExceptionGroup`, which Python 3.10 lacks."""

    def __init__(self, *exceptions):
        self.exceptions = exceptions


class WithBrokenLibrary(Counter):
    def invoke(self, op):
        if super().invoke(op) == 5:
            # The standard library asserts that it gets no group.
            threading.Thread(group=queue.Queue())


class SlowAudit(Counter):
    def invoke(self, op):
        return self.send(b"BLPOP nothing 3.95").decode() if op.f == "audit" else super().invoke(op)


def counting(_):
    while True:
        total = yield Op("add")
        assert total < 5


def always(_):
    pass


def sums_are_small(history):
    assert all(add.result < 5 for add in history.of("dad"))


def sums_stay_small(history):
    sums_are_small(history)
    assert history.last("add").result < 5, "the sums have grown"


adding = Plan(Counter, Gen.repeat(Op("add")), checks=[Check.invariant(always)])

blind = adding._replace(client=lambda: Blind(), main=Gen.mix(adding.main, Gen.repeat(Op("get"))))
blind_by_instance = blind._replace(client=BlindByInstance)
offline = adding._replace(client=Offline, main=Gen.repeat(Op("assign")))
caching = offline._replace(client=Caching)

asserting = adding._replace(client=Asserting)
with_unittest = adding._replace(client=WithUnittest)
grouping = adding._replace(client=Grouping)
in_tasks = adding._replace(client=InTasks)
with_broken_library = adding._replace(client=WithBrokenLibrary)
scripted = adding._replace(main=Gen.script(counting))

misspelt = adding._replace(checks=[Check.invariant(sums_are_small)])
misspelt_and_wrong = adding._replace(checks=[Check.invariant(sums_stay_small)])
slow_audit = adding._replace(client=SlowAudit, last=Gen.once(Op("audit")))
