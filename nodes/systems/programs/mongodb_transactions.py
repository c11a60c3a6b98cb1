"""Transactions on MongoDB, and what their errors mean.

See https://www.mongodb.com/docs/manual/core/transactions-in-applications/#transaction-error-handling.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from grudge_client import Failed, Indeterminate
from mongodb_documents import Document, value_of
from pymongo.client_session import ClientSession
from pymongo.collection import Collection
from pymongo.errors import ConnectionFailure, OperationFailure, PyMongoError

FIRST_BALANCE = 100


def error_name(error: PyMongoError) -> str:
    """The server's name of the error, or else the driver's."""
    details = getattr(error, "details", None)
    name = details.get("codeName") if isinstance(details, dict) else None
    return str(name or type(error).__name__)


@dataclass(frozen=True)
class Transaction:
    """A transaction that has been started in `session`. Each key is a document in one of the collections."""

    collections: list[Collection[Document]]
    session: ClientSession
    padding: str

    def run(self, body: Callable[[], Any]) -> Any:
        """Commits what `body` does, and returns its result."""
        try:
            result = body()
        except PyMongoError as error:
            # Only a commit makes writes visible, and none will be sent.
            is_over = isinstance(error, ConnectionFailure) or error.timeout
            raise Failed(error_name(error), is_connection_over=is_over) from error

        self._commit()
        return result

    def steps(self, steps: list[list[Any]], absent: Any) -> list[list[Any]]:
        """The steps with the values that were read; `absent` is that of a key without a document."""
        results = []
        for kind, key, value in steps:
            if kind == "r":
                results.append([kind, key, self._read(key, absent)])
            else:
                self._update(key, "$push" if kind == "append" else "$set", value)
                results.append([kind, key, value])

        return results

    def transfer(self, transfer: Document) -> Document:
        left = self._balance(transfer["from"]) - transfer["amount"]
        if left < 0:
            raise Failed("overdrawn")

        self._update(transfer["from"], "$set", left)
        self._update(transfer["to"], "$set", self._balance(transfer["to"]) + transfer["amount"])
        return transfer

    def balances(self, accounts: int) -> list[int | str]:
        return [self._read(account, FIRST_BALANCE) for account in range(accounts)]

    def _balance(self, account: int) -> int:
        """A transfer has no result that could show a wrong balance. It leaves that for the next read to find."""
        balance = self._read(account, FIRST_BALANCE)
        if not isinstance(balance, int):
            raise Failed("bad-reply")
        return balance

    def _collection(self, key: int) -> Collection[Document]:
        return self.collections[key % len(self.collections)]

    def _read(self, key: int, absent: Any) -> Any:
        found = self._collection(key).find_one({"_id": key}, session=self.session)
        return value_of(found, absent)

    def _update(self, key: int, operator: str, value: Any) -> None:
        change = {operator: {"value": value}, "$setOnInsert": {"padding": self.padding}}
        self._collection(key).update_one({"_id": key}, change, upsert=True, session=self.session)

    def _commit(self) -> None:
        """Drivers send a commit again after a lost connection, whatever `retryWrites` says.

        That cannot be switched off. The server knows the transaction by its number, and promises the same outcome.
        """
        try:
            self.session.commit_transaction()
        except PyMongoError as error:
            # With this label the server says that the transaction was aborted, and can be run again as a whole.
            if isinstance(error, OperationFailure) and error.has_error_label("TransientTransactionError"):
                raise Failed(f"commit-{error_name(error)}") from error
            raise Indeterminate(error_name(error)) from error
