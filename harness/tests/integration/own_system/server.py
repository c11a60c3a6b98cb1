"""A key-value server in memory: server.py ADDRESS. The file `mood` beside it says how it goes wrong."""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

mood = Path(__file__).with_name("mood").read_text()
values = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, values[self.path]) if self.path in values else self.answer(404)

    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        if mood.startswith("FATAL"):
            print(mood, flush=True)
            os._exit(1)
        if mood == "read-only":
            return self.answer(423, b"stale lock file")

        values[self.path] = value
        self.answer(200)

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
