"""Registers, sets, sessions and transactions on MongoDB. Each key is a document.

The driver is not left to choose a server. A worker stays with the primary that it has found until a call fails, so one
that was replaced keeps its clients, as it would keep those on its side of a partition.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import pymongo
from bson import Timestamp
from grudge_client import (
    Client,
    Done,
    Failed,
    Indeterminate,
    Node,
    PrimarySearch,
    Start,
    serve,
)
from mongodb_documents import Document, Recorder, value_of, version_of
from mongodb_state import state
from mongodb_transactions import Transaction, error_name
from pymongo import MongoClient, ReturnDocument, WriteConcern
from pymongo.client_session import ClientSession
from pymongo.collection import Collection
from pymongo.errors import PyMongoError, ServerSelectionTimeoutError
from pymongo.read_concern import ReadConcern
from pymongo.server_api import ServerApi


def accepts_writes(node: Node, seconds: float) -> bool:
    try:
        return state(node.host, seconds) in ("primary", "router")
    except OSError:
        return False


class Connected(Client):
    """What all workloads share: connections, the time limit, and the outcomes of calls outside of transactions."""

    def __init__(self, start: Start, options: argparse.Namespace) -> None:
        self.start = start
        self.options = options
        self.search = PrimarySearch(start)
        self.primary = start.node
        self.padding = " " * start.value_size
        self.drivers: dict[Node, MongoClient[Document]] = {}

        members = int(options.write_concern) if options.write_concern.isdigit() else options.write_concern
        self.write_concern = WriteConcern(w=members, j=options.journal == "true")

    def open(self) -> None:
        """Looks for the primary. The driver has dropped a connection that failed."""
        self.primary = self.search.find(accepts_writes)

    def close(self) -> None:
        with pymongo.timeout(self.start.timeout):
            while self.drivers:
                self.drivers.popitem()[1].close()

    def invoke(self, f: str, key: str, value: Any) -> Done:
        try:
            with pymongo.timeout(self.start.timeout):
                return self.perform(f, key, value)
        except PyMongoError as error:
            # Without a server nothing was sent. After any other error a write may be there, also after one of its
            # concern: https://www.mongodb.com/docs/manual/reference/write-concern/#wtimeout
            if f.startswith("read") or isinstance(error, ServerSelectionTimeoutError):
                raise Failed(error_name(error), is_connection_over=True) from error
            raise Indeterminate(error_name(error)) from error

    def perform(self, f: str, key: str, value: Any) -> Done:
        raise Failed("unsupported")

    def collection(self, node: Node, read_concern: str, number: int = 0) -> Collection[Document]:
        if node not in self.drivers:
            api = None if self.options.api_version == "none" else ServerApi(self.options.api_version)
            self.drivers[node] = MongoClient(
                node.host,
                node.port,
                directConnection=True,
                retryWrites=False,
                retryReads=False,
                server_api=api,
                unicode_decode_error_handler="replace",
                event_listeners=[Recorder()],
            )

        collection = self.drivers[node].grudge[f"c{number}"]
        return collection.with_options(write_concern=self.write_concern, read_concern=ReadConcern(read_concern))

    def read_concern(self, strongest: str) -> str:
        """Transactions, causal sessions and secondaries refuse `linearizable`, and take their strongest level."""
        return strongest if self.options.read_concern == "linearizable" else str(self.options.read_concern)


class Documents(Connected):
    """Registers and sets."""

    def honours(self) -> list[str]:
        return ["value-size", "local-reads"]

    def perform(self, f: str, key: str, value: Any) -> Done:
        if f.startswith("read"):
            return self._read(key, is_local=self.start.is_local(f))

        collection = self.collection(self.primary, "local")
        if f == "cas":
            if not self._replace(collection, key, *value):
                raise Failed("mismatch")
        else:
            change = {"$push" if f == "add" else "$set": {"value": value}, "$setOnInsert": {"padding": self.padding}}
            collection.update_one({"_id": key}, change, upsert=True)

        return Done(value, node=self.primary.name)

    def _replace(self, collection: Collection[Document], key: str, old: int | None, new: int) -> bool:
        """Compares and sets. A register that was never written has no document."""
        if old is None:
            first = {"$setOnInsert": {"value": new, "padding": self.padding}}
            return collection.update_one({"_id": key}, first, upsert=True).upserted_id is not None

        return collection.update_one({"_id": key, "value": old}, {"$set": {"value": new}}).matched_count > 0

    def _read(self, key: str, *, is_local: bool) -> Done:
        node = self.start.node if is_local else self.primary
        level = self.read_concern("majority" if is_local else "linearizable")
        collection = self.collection(node, level)

        # With `find_one`, the driver would let a secondary answer on a direct connection.
        find = {
            "find": collection.name,
            "filter": {"_id": key},
            "readConcern": {"level": level},
            "$readPreference": {"mode": "primaryPreferred" if is_local else "primary"},
        }
        found = collection.database.command(find, codec_options=collection.codec_options)["cursor"]["firstBatch"]

        absent: list[int] | None = [] if self.start.workload.startswith("set") else None
        return Done(value_of(found[0] if found else None, absent), node=node.name)


class Sessions(Connected):
    """A causally consistent session. It writes at the primary, and reads at the node that it has moved to."""

    def __init__(self, start: Start, options: argparse.Namespace) -> None:
        super().__init__(start, options)
        self.place = start.cluster.index(start.node)
        self.cluster_time: Mapping[str, Any] | None = None
        self.operation_time: Timestamp | None = None

    def perform(self, f: str, key: str, value: Any) -> Done:
        if f == "hop":
            self.place = (self.place + value) % len(self.start.cluster)
            return Done(self.start.cluster[self.place].name)

        if self.operation_time is None:
            self._catch_up()

        node = self.start.cluster[self.place] if f == "read" else self.primary
        collection = self.collection(node, self.read_concern("majority"))
        with self._continued(collection) as session:
            if f == "read":
                found = collection.find_one({"_id": key}, session=session)
            else:
                change = {"$set": {"value": value}, "$currentDate": {"written": {"$type": "timestamp"}}}
                found = collection.find_one_and_update(
                    {"_id": key}, change, upsert=True, return_document=ReturnDocument.AFTER, session=session
                )

        if found is None:
            return Done(None, version=0, node=node.name)
        return Done(value_of(found, None), version=version_of(found), node=node.name)

    def _catch_up(self) -> None:
        """Begins the session with a write. A program that replaces a killed one must see all that this has seen."""
        collection = self.collection(self.primary, self.read_concern("majority"))
        with self._continued(collection) as session:
            collection.update_one({"_id": "sessions"}, {"$inc": {"value": 1}}, upsert=True, session=session)

    @contextmanager
    def _continued(self, collection: Collection[Document]) -> Iterator[ClientSession]:
        """A session belongs to one driver, so its times are handed on, as in the manual's example:

        https://www.mongodb.com/docs/manual/core/read-isolation-consistency-recency/#examples
        """
        with collection.database.client.start_session(causal_consistency=True) as session:
            if self.cluster_time is not None and self.operation_time is not None:
                session.advance_cluster_time(self.cluster_time)
                session.advance_operation_time(self.operation_time)

            yield session

            self.cluster_time = session.cluster_time
            self.operation_time = session.operation_time


class Transactions(Connected):
    """Lists, registers and accounts in transactions."""

    def honours(self) -> list[str]:
        """The read concern decides the isolation, and none gives more than snapshots."""
        has_level = self.start.isolation in ("snapshot", "repeatable-read")
        asks_for_snapshots = self.read_concern("snapshot") == "snapshot" and self.options.concerns_on == "transaction"
        return ["value-size", "isolation"] if has_level and asks_for_snapshots else ["value-size"]

    def perform(self, f: str, key: str, value: Any) -> Done:
        level = self.read_concern("snapshot")
        collections = [self.collection(self.primary, level, number) for number in range(int(self.options.collections))]

        # The end of the session aborts a transaction that was not committed.
        with self.drivers[self.primary].start_session(causal_consistency=False) as session:
            if self.options.concerns_on == "transaction":
                session.start_transaction(ReadConcern(level), self.write_concern)
            else:
                session.start_transaction()

            transaction = Transaction(collections, session, self.padding)
            result = transaction.run(lambda: self._body(transaction, f, value))

        return Done(result, node=self.primary.name)

    def _body(self, transaction: Transaction, f: str, value: Any) -> Any:
        if f == "transfer":
            return transaction.transfer(value)
        if f == "read":
            return transaction.balances(value)
        return transaction.steps(value, absent=[] if self.start.workload == "list-append" else None)


def make_client(start: Start) -> Client:
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("--write-concern", "--journal", "--read-concern", "--concerns-on", "--api-version", "--collections"):
        parser.add_argument(option, required=True)
    options = parser.parse_args()

    if start.workload.startswith(("register", "set")):
        return Documents(start, options)
    if start.workload == "session":
        return Sessions(start, options)
    return Transactions(start, options)


if __name__ == "__main__":
    serve(make_client)
