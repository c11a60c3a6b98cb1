"""Registers in LevelDB, through its interface for C. Each write asks for an fsync."""

from __future__ import annotations

import argparse
import ctypes
import os
from ctypes import POINTER, byref, c_char_p, c_size_t, c_ubyte, c_void_p
from typing import Any

from register_server import Engine, EngineError, Server

ERROR = POINTER(c_char_p)

# The result and the arguments of each function, as in `include/leveldb/c.h`.
SIGNATURES: dict[str, tuple[Any, list[Any]]] = {
    "options_create": (c_void_p, []),
    "options_set_create_if_missing": (None, [c_void_p, c_ubyte]),
    "options_set_write_buffer_size": (None, [c_void_p, c_size_t]),
    "readoptions_create": (c_void_p, []),
    "writeoptions_create": (c_void_p, []),
    "writeoptions_set_sync": (None, [c_void_p, c_ubyte]),
    "open": (c_void_p, [c_void_p, c_char_p, ERROR]),
    "get": (c_void_p, [c_void_p, c_void_p, c_char_p, c_size_t, POINTER(c_size_t), ERROR]),
    "put": (None, [c_void_p, c_void_p, c_char_p, c_size_t, c_char_p, c_size_t, ERROR]),
    "free": (None, [c_void_p]),
}


def load(path: str) -> ctypes.CDLL:
    library = ctypes.CDLL(path)
    for name, (result, arguments) in SIGNATURES.items():
        function = getattr(library, f"leveldb_{name}")
        function.restype = result
        function.argtypes = arguments
    return library


def checked(function: Any, *arguments: object) -> Any:
    """Calls a function whose last argument receives its error."""
    error = c_char_p()
    result = function(*arguments, byref(error))
    if error.value is not None:
        raise EngineError(error.value.decode(errors="backslashreplace"))
    return result


class LevelDb(Engine):
    """A database, which is created if it is missing."""

    def __init__(self, library: ctypes.CDLL, options: argparse.Namespace) -> None:
        self._library = library
        self._record_size: int = options.record_size
        self._exits_on_error: bool = options.on_error == "exit"

        self._reading = library.leveldb_readoptions_create()
        self._writing = library.leveldb_writeoptions_create()
        library.leveldb_writeoptions_set_sync(self._writing, True)

        settings = library.leveldb_options_create()
        library.leveldb_options_set_create_if_missing(settings, True)
        library.leveldb_options_set_write_buffer_size(settings, options.write_buffer)
        self._database = checked(library.leveldb_open, settings, os.fsencode(options.data))

    def get(self, key: str) -> str | None:
        name = key.encode()
        size = c_size_t()
        found = checked(self._library.leveldb_get, self._database, self._reading, name, len(name), byref(size))
        if found is None:
            return None

        record = ctypes.string_at(found, size.value)
        self._library.leveldb_free(found)
        return record.decode(errors="backslashreplace").rstrip(" ")

    def put(self, key: str, value: str) -> None:
        name = key.encode()
        record = value.encode().ljust(self._record_size)
        try:
            checked(self._library.leveldb_put, self._database, self._writing, name, len(name), record, len(record))
        except EngineError as error:
            if self._exits_on_error:
                print(error, flush=True)
                os._exit(1)
            raise


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--library", required=True)
    parser.add_argument("--ip", required=True)
    parser.add_argument("--data", required=True)
    parser.add_argument("--record-size", type=int, required=True)
    parser.add_argument("--write-buffer", type=int, required=True)
    parser.add_argument("--on-error", choices=["continue", "exit"], required=True)
    options = parser.parse_args()

    try:
        engine = LevelDb(load(options.library), options)
    except EngineError as error:
        raise SystemExit(f"cannot open the database: {error}") from None
    Server(options.ip, engine).serve_forever()


if __name__ == "__main__":
    main()
