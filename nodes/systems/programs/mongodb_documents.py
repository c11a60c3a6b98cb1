"""What the answers of MongoDB become in the history, and in the transcript."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bson import Timestamp
from grudge_client import transcript, wrong_value
from pymongo import monitoring

Document = dict[str, Any]

# The fields that the driver and the server add to every command and answer.
BOOKKEEPING = ("lsid", "$clusterTime", "$db", "$configTime", "$topologyTime")


def value_of(document: Document | None, absent: Any) -> Any:
    """Returns the value of a key: a list if `absent` is one, and else a number. Anything else becomes a text."""
    if document is None:
        return absent

    value = document.get("value", document)
    if not isinstance(absent, list):
        return _number(value)
    return [_number(element) for element in value] if isinstance(value, list) else [wrong_value(repr(value))]


def version_of(document: Document) -> int | None:
    """Returns the cluster time of a document's last write: seconds, and a counter within the second."""
    written = document.get("written")
    return written.time * 1_000_000 + written.inc if isinstance(written, Timestamp) else None


def _number(value: object) -> int | str:
    return value if isinstance(value, int) and not isinstance(value, bool) else wrong_value(repr(value))


class Recorder(monitoring.CommandListener):
    """Notes the commands that the driver sends, and their answers."""

    def started(self, event: monitoring.CommandStartedEvent) -> None:
        transcript.sent(_without_bookkeeping(event.command))

    def succeeded(self, event: monitoring.CommandSucceededEvent) -> None:
        transcript.received(_without_bookkeeping(event.reply))

    def failed(self, event: monitoring.CommandFailedEvent) -> None:
        # The driver's own errors, after which nothing was received, have an `errtype`.
        if "errtype" not in event.failure:
            transcript.received(_without_bookkeeping(event.failure))


def _without_bookkeeping(document: Mapping[str, Any]) -> Document:
    return {name: value for name, value in document.items() if name not in BOOKKEEPING}
