"""Answers the harness's lines of JSON, as the client of a worker or as the planner."""

from __future__ import annotations

import importlib.util
import json
import os
import re
import socket
import sys
from collections.abc import Callable, Collection
from typing import Any

from .assertions import describe_exception, members_of, own_assertion, violation_of
from .checks import Call, History, Illegal, Operation, Undecided, Violation
from .client import Client, Fail, Info, Node
from .generators import Dice, Gen, Op, Script, encode
from .plan import Plan
from .states import States

Message = dict[str, Any]

# The operations that one answer draws. The harness stands still while it waits for them.
DRAWN_AT_ONCE = 32

# The named checks expect these operations to complete with their own argument.
ECHOED = ("write", "cas", "add", "enqueue")

ENCODER = json.JSONEncoder(allow_nan=False)
LONG_NUMBER = re.compile(r"\d{19}")


class Worker:
    """Has a method for each request to a client program."""

    def __init__(self, plan: Plan) -> None:
        self.make_client = plan.client
        self.has_named_checks = bool(plan.integrity) or any(check.function is None for check in plan.checks)
        self.mistake: Exception | None = None

    def start(self, request: Message) -> Message:
        self.settings = request
        socket.setdefaulttimeout(request["timeout-ms"] / 1000)
        return {"type": "ok", "honours": []}

    def open(self, _: Message) -> Message:
        self.mistake = None
        self.client = Client()
        try:
            self.client = self.make_client()
            self.client.node = node_of(self.settings)
            self.client.nodes = [node_of(peer) for peer in self.settings["cluster"]]
            self.client.worker = self.settings["worker"]
            self.client.timeout = self.settings["timeout-ms"] / 1000
            self.client.exchanges = []
            self.client.open()
        except Exception as error:  # noqa: BLE001
            if self.is_outcome(error):
                return {"type": "fail", "error": word_for(error)}

            # Only the answer to an operation can say that the program itself has failed.
            self.mistake = error
        return {"type": "ok"}

    def invoke(self, request: Message) -> Message:
        if self.mistake:
            raise self.mistake

        self.client.exchanges = []
        outcome = self.perform(Op(request["f"], request["value"], request["key"]))
        return {**outcome, "exchanges": self.client.exchanges}

    def perform(self, op: Op) -> Message:
        try:
            result = self.client.invoke(op)
        except Fail as error:
            return {"type": "fail", **error_fields(error), "over": is_broken_connection(error.__cause__)}
        except Exception as error:
            if not self.is_outcome(error):
                raise

            is_read = op.f in names_in(self.client.reads)
            return {"type": "fail" if is_read else "info", **error_fields(error), "over": True}

        is_echoed = result is None and self.has_named_checks and op.f in ECHOED
        return {"type": "ok", "value": op.value if is_echoed else result}

    def close(self, _: Message) -> Message:
        self.client.close()
        return {"type": "ok"}

    def is_outcome(self, error: Exception) -> bool:
        """Returns True if an exception says something about the system, and is no mistake of the test."""
        # A catch-all among the `errors` is meant for libraries, and must not swallow the test's own assertions.
        is_listed = isinstance(self.client.errors, tuple) and type(error) in self.client.errors
        if own_assertion(error) is not None and not is_listed:
            return False
        if isinstance(error, (Fail, Info, self.client.errors)):
            return True
        if members := members_of(error):
            return all(isinstance(member, Exception) and self.is_outcome(member) for member in members)
        return isinstance(error, OSError) and error.filename is None


def is_broken_connection(error: BaseException | None) -> bool:
    # Libraries for HTTP also raise an OSError for a status, but one without a number.
    return isinstance(error, (ConnectionError, TimeoutError)) or (isinstance(error, OSError) and bool(error.errno))


def node_of(peer: Message) -> Node:
    host, _, port = peer["address"].rpartition(":")
    return Node(peer["node"], host, int(port))


def first_of(error: BaseException) -> BaseException:
    """Returns the exception that stands for a group. Other tasks may have had an effect, so a group is never a `Fail`."""
    members = members_of(error)
    return first_of(members[0]) if members else error


def word_for(error: BaseException) -> str:
    error = first_of(error)
    return str(error) if isinstance(error, (Fail, Info)) and error.args else type(error).__name__


def error_fields(error: Exception) -> Message:
    """Returns the fields of an answer that describe an error, with its kind if the type of its cause tells that."""
    first = first_of(error)
    cause = first.__cause__ or first
    if isinstance(cause, TimeoutError):
        return {"error": word_for(error), "error-kind": "timeout"}
    if isinstance(cause, ConnectionRefusedError):
        return {"error": word_for(error), "error-kind": "unreachable"}
    return {"error": word_for(error)}


def names_in(declared: object) -> list[str]:
    """Returns the operations in an attribute. A client may use its name for something else, which then lists none."""
    # Without its comma, a tuple of one name is a text, in which `in` would find parts of that name.
    if isinstance(declared, str):
        return [declared]
    return [name for name in declared if isinstance(name, str)] if isinstance(declared, Collection) else []


def example_of(make_client: Callable[[], Client]) -> object:
    """Returns a client that is only asked what its operations do, since its constructor may say that."""
    try:
        return make_client()
    except Exception:  # noqa: BLE001
        # The workers report that mistake, with its place.
        return make_client if isinstance(make_client, type) else Client


class Planner:
    """Has a method for each request to a planner."""

    def __init__(self, plan: Plan) -> None:
        self.test = plan
        self.sources: list[Callable[[Dice], Any]] = []
        self.scripts: dict[int, Script] = {}
        self.operations = History()
        self.states = [States() for _ in plan.checks]

    def plan(self, _: Message) -> Message:
        client = example_of(self.test.client)
        return {
            "main": self.describe(self.test.main),
            "last": self.describe(self.test.last),
            "checks": [self.describe_check(number) for number in range(len(self.states))],
            "integrity": self.test.integrity,
            "passed-over": self.test.passed_over,
            "reads": names_in(getattr(client, "reads", Client.reads)),
            "local": names_in(getattr(client, "local", Client.local)),
        }

    def describe_check(self, number: int) -> Message:
        description = self.test.checks[number].description
        if model := description.get("model"):
            return {"model": {**model, "initial": self.states[number].text_of(model["initial"])}}
        return description

    def describe(self, part: Any) -> Any:
        """Describes a generator, with a number in place of each function."""
        if isinstance(part, Op) or callable(part):
            raise TypeError(f"{part!r} is no Gen: wrap it in Gen.once, Gen.repeat, Gen.draw or Gen.script")
        if isinstance(part, (list, tuple)):
            return [self.describe(item) for item in part]
        if not isinstance(part, Gen):
            return part
        if not callable(part.content):
            return {part.kind: self.describe(part.content)}

        self.sources.append(part.content)
        return {part.kind: len(self.sources) - 1}

    def draw(self, request: Message) -> Message:
        dice = Dice(request["seed"])
        return {"operations": [encode(self.sources[request["source"]](dice)) for _ in range(DRAWN_AT_ONCE)]}

    def script(self, request: Message) -> Message:
        seed = request["seed"]
        outcome = request["outcome"]
        try:
            if outcome is None:
                self.scripts[seed] = self.sources[request["source"]](Dice(seed))
                op = next(self.scripts[seed])
            elif outcome["type"] == "ok":
                op = self.scripts[seed].send(outcome["value"])
            else:
                op = self.scripts[seed].throw((Fail if outcome["type"] == "fail" else Info)(outcome["error"]))
        except StopIteration:
            del self.scripts[seed]
            return {"operations": []}
        except Exception as error:
            if (assertion := own_assertion(error)) is None:
                raise

            del self.scripts[seed]
            return {"operations": [], "violation": violation_of(assertion)}
        return {"operations": [encode(op)]}

    def step(self, request: Message) -> Message:
        call = Call(request["f"], request["value"], request.get("result"), "result" in request)
        states = self.states[request["check"]]
        before = request["state"]
        try:
            after = self.test.checks[request["check"]].function(states.copy_of(before), call)
        except Illegal:
            return {"states": []}
        return {"state": before if after == states.by_text[before] else states.text_of(after)}

    def history(self, request: Message) -> Message:
        for fields in request["operations"]:
            self.operations.append(Operation(position=len(self.operations), **fields))
        return {}

    def check(self, request: Message) -> Message:
        history = self.operations
        self.operations = History()
        try:
            returned = self.test.checks[request["check"]].function(history)
        except Violation as violation:
            return {"verdict": "invalid", "reason": str(violation), "operations": violation.positions}
        except AssertionError as failure:
            return {"verdict": "invalid", "reason": describe_exception(failure)}
        except Undecided as doubt:
            return {"verdict": "unknown", "reason": describe_absent(history) or str(doubt)}

        # A function that returns False must not pass.
        if returned is not None:
            raise TypeError(f"an invariant raises Violation or returns None, but this one has returned {returned!r}")
        if history.absent:
            return {"verdict": "unknown", "reason": describe_absent(history)}
        return {"verdict": "valid"}


def describe_absent(history: History) -> str:
    """Says which operations an invariant has asked for in vain; nothing if there are none."""
    if not history.absent:
        return ""

    absent = " or ".join(f"`{f}`" for f in sorted(map(str, history.absent)))
    present = ", ".join(f"`{f}`" for f in sorted({operation.f for operation in history})) or "none"
    return f"the invariant is about {absent}, but no operation has that name; those of this run are: {present}"


def load(target: str) -> Plan:
    """Imports a test file, and returns its plan."""
    path, name = (target, "plan") if target.endswith(".py") or ":" not in target else target.rsplit(":", 1)
    spec = importlib.util.spec_from_file_location("grudge_test", path)
    if spec is None or spec.loader is None:
        raise ValueError(f"{path} is no file of Python")

    sys.path.insert(0, os.path.dirname(os.path.abspath(path)))
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)

    plan = getattr(module, name, None)
    if not isinstance(plan, Plan):
        raise TypeError(f"{path} must assign a Plan to `{name}`")
    return plan


def main(target: str) -> None:
    # An interpreter that optimizes leaves out every `assert`, and the test would pass whatever happens.
    if sys.flags.optimize:
        os.environ.pop("PYTHONOPTIMIZE", None)
        os.execv(sys.executable, [sys.executable, os.path.join(os.path.dirname(__file__), "__main__.py"), target])

    # What the test prints must not pass for an answer, and its child processes must not read the requests.
    requests = os.fdopen(os.dup(0), "rb")
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr

    role: Worker | Planner | None = None
    for line in requests:
        request = json.loads(line)
        try:
            role = role or (Planner if request["type"] == "plan" else Worker)(load(target))
            answer = encode_answer(getattr(role, request["type"])(request), request)
        except BaseException as error:  # noqa: BLE001
            answer = json.dumps(report(error, role))

        answers.write(answer.encode() + b"\n")
        answers.flush()


def encode_answer(answer: Message, request: Message) -> str:
    """Refuses a value that would not arrive as it is."""
    try:
        line = ENCODER.encode(answer)
        if LONG_NUMBER.search(line):
            json.loads(line, parse_int=check_integer)
    except (TypeError, ValueError) as error:
        what = f"the result of `{request['f']}`" if request["type"] == "invoke" else "an operation"
        raise TypeError(f"{what} does not fit into JSON, so convert it to a text: {error}") from None
    return line


def check_integer(digits: str) -> None:
    if not -(2**63) <= int(digits) < 2**64:
        raise ValueError(f"{digits} has more than 64 bits")


def report(error: BaseException, role: Worker | Planner | None) -> Message:
    """Returns the answer for an exception of the test's own code: a failed assertion, or a mistake."""
    if not isinstance(role, Worker):
        return {"type": "fail", "error": describe_exception(error)}

    # The harness quotes the last line of a client's log.
    sys.excepthook(type(error), error, error.__traceback__)
    print(describe_exception(error), flush=True)

    if (assertion := own_assertion(error)) is not None:
        answer = {"type": "info", "error": "assertion-failed", "violation": violation_of(assertion)}
        return {**answer, "exchanges": getattr(getattr(role, "client", None), "exchanges", [])}
    return {"type": "info", "error": "client-exception"}
