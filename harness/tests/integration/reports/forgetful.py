"""A key-value server with defects: forgetful.py ADDRESS FOLDER [WORD…]

It keeps its data in memory only. With STRICT set, it cannot start on the folder of an earlier life. With FRAGILE set,
the first read after a write ends it.
"""

import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

address, folder = sys.argv[1:3]
values = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if "FRAGILE" in os.environ and values:
            os._exit(3)
        self.answer(200 if self.path in values else 404, values.get(self.path, b""))

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(200, b"``` <script>@all")

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def claim_folder():
    Path(folder, "lock").touch(exist_ok="STRICT" not in os.environ)


print("starting with", os.environ["API_TOKEN"], *sys.argv[3:], flush=True)
claim_folder()
ThreadingHTTPServer((address, 8000), Handler).serve_forever()
