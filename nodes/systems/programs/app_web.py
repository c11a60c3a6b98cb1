"""The web front of the small applications in Python.

`/NAME/NUMBER` calls the handler of that name with the number, and answers with its result as JSON, or with 503.
"""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = 8000


def log_failure(path: str, error: Exception) -> None:
    print(f"{path} failed: {error!r}", file=sys.stderr, flush=True)


def serve(**handlers: Callable[[int], object]) -> None:
    """Gives each request a thread."""

    class Request(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            _, name, number = self.path.split("/")
            try:
                status, body = 200, json.dumps(handlers[name](int(number)))
            except Exception as error:  # noqa: BLE001
                log_failure(self.path, error)
                status, body = 503, ""
            self.wfile.write(f"HTTP/1.0 {status} -\r\n\r\n{body}".encode())

        do_POST = do_GET

    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("", PORT), Request).serve_forever()


async def serve_async(deadline: float | None = None, **handlers: Callable[[int], Awaitable[object]]) -> None:
    """Gives each request a task, which is cancelled after `deadline` seconds."""

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
        except (asyncio.IncompleteReadError, OSError):
            writer.close()
            return

        _, name, number = path.split("/")
        try:
            status, body = 200, json.dumps(await asyncio.wait_for(handlers[name](int(number)), deadline))
        except Exception as error:  # noqa: BLE001
            log_failure(path, error)
            status, body = 503, ""
        writer.write(f"HTTP/1.0 {status} -\r\n\r\n{body}".encode())
        writer.close()

    server = await asyncio.start_server(answer, "0.0.0.0", PORT)
    await server.serve_forever()
