"""A first test: every item that the application has accepted is there in the end, and only once.

Replace the two requests by those of your application.
"""

from typing import Any

from grudge import Check, Gen, History, HttpClient, Op, Plan, Violation


class User(HttpClient):
    reads = ("list",)

    def invoke(self, op: Op) -> Any:
        if op.f == "add":
            return self.request("POST", "/items", {"id": op.value})
        return [item["id"] for item in self.request("GET", "/items")]


def items_are_kept_once(history: History) -> None:
    listing = history.last("list")
    for add in history.ok("add"):
        count = listing.result.count(add.value)
        if count != 1:
            raise Violation(f"item {add.value} is listed {count} times", add, listing)


plan = Plan(
    User,
    main=Gen.draw(lambda dice: Op("add", dice.unique())),
    last=Gen.once(Op("list")),
    checks=[Check.invariant(items_are_kept_once)],
)
