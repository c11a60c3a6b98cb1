"""Registers in a table of DuckDB. Each write is a transaction."""

from __future__ import annotations

import argparse
import os
from typing import Any

import duckdb
from register_server import Engine, EngineError, Server

# A database begins with three headers of 4 KiB.
HEADER_BYTES = 3 * 4096


class DuckDb(Engine):
    """A database, which is created if it is missing."""

    def __init__(self, file: str, checkpoint_after: str) -> None:
        self._connection = duckdb.connect(file, config={"threads": 1, "wal_autocheckpoint": checkpoint_after})
        self._connection.execute("CREATE TABLE IF NOT EXISTS registers (key TEXT PRIMARY KEY, value TEXT)")

    def get(self, key: str) -> str | None:
        rows = self._execute("SELECT value FROM registers WHERE key = ?", [key])
        return str(rows[0][0]) if rows else None

    def put(self, key: str, value: str) -> None:
        self._execute("INSERT OR REPLACE INTO registers VALUES (?, ?)", [key, value])

    def _execute(self, statement: str, parameters: list[str]) -> list[Any]:
        try:
            return self._connection.execute(statement, parameters).fetchall()
        except duckdb.FatalException as error:
            # The database is of no use until it is opened again.
            print(error, flush=True)
            os._exit(1)
        except duckdb.Error as error:
            raise EngineError(str(error)) from error


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ip", required=True)
    parser.add_argument("--file", required=True)
    parser.add_argument("--checkpoint-after", required=True)
    parser.add_argument("--remove-unfinished", choices=["false", "true"], default="false")
    options = parser.parse_args()

    is_unfinished = os.path.exists(options.file) and os.path.getsize(options.file) < HEADER_BYTES
    if is_unfinished and options.remove_unfinished == "true":
        os.remove(options.file)

    try:
        engine = DuckDb(options.file, options.checkpoint_after)
    except duckdb.Error as error:
        raise SystemExit(f"cannot open the database: {error}") from None
    Server(options.ip, engine).serve_forever()


if __name__ == "__main__":
    main()
