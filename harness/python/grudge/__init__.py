"""Tests for Grudge in Python: a client, generators of operations, and checks of their history."""

from .checks import Call, Check, History, Illegal, Operation, Undecided, Violation
from .client import Client, Fail, HttpClient, Info, Node
from .generators import Dice, Gen, Op, Script
from .plan import Plan

__all__ = [
    "Call",
    "Check",
    "Client",
    "Dice",
    "Fail",
    "Gen",
    "History",
    "HttpClient",
    "Illegal",
    "Info",
    "Node",
    "Op",
    "Operation",
    "Plan",
    "Script",
    "Undecided",
    "Violation",
]
