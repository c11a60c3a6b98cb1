"""What the users of the small applications do, and what they are promised. No plan knows a library or a fault."""

from collections import Counter
from itertools import pairwise
from typing import Any

from grudge import Check, Fail, Gen, History, HttpClient, Op, Plan, Violation


class User(HttpClient):
    """Each operation is one request to `/NAME/NUMBER`."""

    reads = ("sent", "profile", "ledger", "turns")

    def invoke(self, op: Op) -> Any:
        answer = self.request("GET" if op.f in self.reads else "POST", f"/{op.f}/{op.value or 0}")
        if op.f != "sent":
            return answer

        if answer["pending"]:
            raise Fail(f"{answer['pending']} pending")
        return answer["sent"]


def accepted_mails_are_sent(history: History) -> None:
    audit = history.last("sent")
    sent = set(audit.result)
    for mail in history.ok("mail"):
        if mail.value not in sent:
            raise Violation(f"mail {mail.value} was accepted but never sent", mail, audit)


def users_see_their_own_profile(history: History) -> None:
    for call in history.ok("profile"):
        if call.result != call.value:
            raise Violation(f"user {call.value} got the profile of {call.result}", call)


def payments_are_booked_once(history: History) -> None:
    audit = history.last("ledger")
    entries = Counter(audit.result)
    for pay in history.of("pay"):
        debits, credits = entries[-pay.value], entries[pay.value]
        if debits != credits or debits > 1 or (pay.type == "ok" and not debits):
            raise Violation(f"payment {pay.value} has {debits} debits and {credits} credits", pay, audit)


def turns_do_not_overlap(history: History) -> None:
    audit = history.last("turns")
    for (start, end), (next_start, _) in pairwise(audit.result):
        if next_start < end:
            raise Violation(f"a turn began at {next_start}, within the one from {start} to {end}", audit)


# A web server hands mails to a queue, and a worker sends each at least once.
mails = Plan(
    User,
    main=Gen.draw(lambda dice: Op("mail", dice.unique())),
    last=Gen.once(Op("sent")),
    checks=[Check.invariant(accepted_mails_are_sent)],
)

# A web server asks its database for a user's profile, which is just that user's number.
profiles = Plan(
    User,
    main=Gen.draw(lambda dice: Op("profile", dice.unique())),
    last=Gen.once(Op("profile", 0)),
    checks=[Check.invariant(users_see_their_own_profile)],
)

# A web server books payment N in one transaction, as the entries -N and N of a ledger.
payments = Plan(
    User,
    main=Gen.draw(lambda dice: Op("pay", dice.unique() + 1)),
    last=Gen.once(Op("ledger")),
    checks=[Check.invariant(payments_are_booked_once)],
)

# Web servers take turns under a lock. Each turn draws its start and its end from one counter.
turns = Plan(
    User,
    main=Gen.repeat(Op("turn")),
    last=Gen.once(Op("turns")),
    checks=[Check.invariant(turns_do_not_overlap)],
)
