"""Plans for counters in Redis, with and without mistakes."""

import socket
import time

from grudge import Check, Client, Fail, Gen, Op, Plan, Violation


class Counter(Client):
    def open(self):
        self.stream = socket.create_connection((self.node.host, self.node.port)).makefile("rwb")
        print("what a test prints is no answer")

    def invoke(self, op):
        self.stream.write(f"INCRBY counter-{op.key} {op.value or 0}\r\n".encode())
        self.stream.flush()

        line = self.stream.readline()
        if not line.startswith(b":"):
            raise ConnectionError
        return int(line[1:])


def counter(state, call):
    # JSON would turn this key into a text.
    state[0] += call.value or 0
    call.expect(state[0])
    return state


def sums_are_unique(history):
    seen = {}
    for add in history.ok("add"):
        if seen.setdefault((add.key, add.result), add) is not add:
            raise Violation(f"the sum {add.result} was returned twice", seen[add.key, add.result], add)


def doubling(dice):
    key = dice.unique()
    total = 1
    while total < 8:
        total = yield Op("add", total, key)


def each_worker_has_doubled(history):
    assert [add.result for add in history.ok("add") if add.key == "1"] == [1, 2, 4, 8]


class Hanging(Counter):
    def invoke(self, op):
        if self.worker == 0:
            raise TimeoutError
        return super().invoke(op)


class SoldOut(Counter):
    def invoke(self, op):
        if (total := super().invoke(op)) > 10:
            raise Fail("sold-out")
        return total


class Backlog(Counter):
    """Says in the end how many jobs are left, of which so many are done in a second."""

    jobs = 50
    pace = 10
    began = None

    def invoke(self, op):
        if op.f == "status":
            self.began = self.began or time.monotonic()
            if (left := self.jobs - int(self.pace * (time.monotonic() - self.began))) > 0:
                raise Fail(f"{left} pending")
        return super().invoke(op)


class Silent(Backlog):
    def invoke(self, op):
        try:
            return super().invoke(op)
        except Fail:
            raise Fail("pending") from None


class Quoting(Backlog):
    """Has the number only in the answer of the server, as an `HttpClient` does."""

    def invoke(self, op):
        try:
            return super().invoke(op)
        except Fail as refusal:
            self.exchanges.append({"request": "GET /status", "answer": f"409 {refusal}"})
            raise Fail("http-409") from None


def mistake(*_):
    raise KeyError("oops")


adding = Gen.draw(lambda dice: Op("add", dice.randint(1, 2)))
plan = Plan(
    Counter,
    main=Gen.mix((3, adding), Gen.repeat(Op("read"))).limit(1000).each_key(),
    last=Gen.once(Op("read")).each_used_key(),
    checks=[Check.model(counter, initial={0: 0}, reads=["read"]), Check.invariant(sums_are_unique)],
)
scripted = Plan(Counter, Gen.script(doubling), Gen.once(Op("read")), [Check.invariant(each_worker_has_doubled)])
sold_out = Plan(SoldOut, Gen.repeat(Op("add", 5)), checks=[Check.invariant(sums_are_unique)])
hanging = Plan(Hanging, Gen.repeat(Op("read")))

draining = Plan(Backlog, adding, Gen.once(Op("status")), [Check.invariant(sums_are_unique)])
endless = draining._replace(client=type("Endless", (Backlog,), {"jobs": 5000}))
stuck = draining._replace(client=type("Stuck", (Backlog,), {"pace": 0}))
silent = draining._replace(client=Silent)
quoting = draining._replace(client=Quoting)

wrong_open = plan._replace(client=type("Wrong", (Counter,), {"open": mistake}))
wrong_invoke = plan._replace(client=type("Wrong", (Counter,), {"invoke": mistake}))
wrong_generator = plan._replace(main=Gen.draw(mistake))
wrong_model = plan._replace(checks=[Check.model(mistake)])
wrong_invariant = plan._replace(checks=[Check.invariant(mistake)])
