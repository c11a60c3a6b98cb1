"""What the shop's customers do, and what the shop promises them."""

from collections import Counter
from typing import Any

from grudge import Check, Gen, History, HttpClient, Op, Operation, Plan, Violation


class Customer(HttpClient):
    reads = ("audit",)

    def invoke(self, op: Op) -> Any:
        if op.f == "pay":
            return self.request("POST", f"/payments/{op.value}")
        if op.f == "order":
            return self.request("POST", f"/orders/{op.value}")
        if op.f == "book":
            return self.request("POST", "/tickets")["seat"]
        return self.request("GET", "/books")


def cards_are_charged_once(history: History) -> None:
    audit = history.last("audit")
    charges = Counter(audit.result["charges"])
    allowed = {"ok": [1], "fail": [0], "info": [0, 1]}

    for pay in history.of("pay"):
        if charges[pay.value] not in allowed[pay.type]:
            raise Violation(f"payment {pay.value} was charged {charges[pay.value]} times", pay, audit)


def seats_are_sold_once(history: History) -> None:
    sold: dict[int, Operation] = {}
    for booking in history.ok("book"):
        if booking.result in sold:
            raise Violation(f"seat {booking.result} was sold twice", sold[booking.result], booking)
        sold[booking.result] = booking


def orders_reach_the_warehouse(history: History) -> None:
    audit = history.last("audit")
    stored = set(audit.result["orders"])
    sent = set(audit.result["warehouse"])

    for order in history.of("order"):
        if (order.type == "ok" or order.value in stored) and order.value not in sent:
            raise Violation(f"order {order.value} was taken, but never sent to the warehouse", order, audit)


plan = Plan(
    Customer,
    main=Gen.draw(lambda dice: Op(dice.choice(["pay", "order", "book"]), dice.unique())),
    last=Gen.once(Op("audit")),
    checks=[
        Check.invariant(cards_are_charged_once),
        Check.invariant(seats_are_sold_once),
        Check.invariant(orders_reach_the_warehouse),
    ],
)
