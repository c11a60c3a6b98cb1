"""A key-value server in memory whose answers end with a newline: wordy.py ADDRESS.

The file `mood` beside it says how it goes wrong.
"""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

mood = Path(__file__).with_name("mood").read_text()
values = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, values.get(self.path, "no such key"))

    def do_PUT(self):
        value = self.body()
        if mood == "suspicious":
            return self.answer(403, f"who is {self.headers['Authorization']}?")

        values[self.path] = "-1" if mood == "inventive" else value
        self.answer(200, "Stored" if mood == "capital" else "stored")

    def do_POST(self):
        is_understood = self.body() == "role of 1" and self.headers["Authorization"] == "Bearer s3same"
        self.answer(200, "leader") if is_understood else self.answer(400, "page not found without a token")

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()

    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text) + 1))
        self.end_headers()
        self.wfile.write(text.encode() + b"\n")

    def log_message(self, *_):
        pass


HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
