"""record.py PROGRAM correct|stale FOLDER lets a program log the requests to a key-value service, in FOLDER/history.log.

Its configuration is the block of docs/check-presets.md.
"""

import asyncio
import contextlib
import http.client
import http.server
import json
import os
import random
import re
import shutil
import socket
import socketserver
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

NOT_INSTALLED = 77
CLIENTS = 4
REQUESTS = int(os.environ.get("REQUESTS", "50"))
# The age of the stale value in seconds. It has to be more than the times of a log blur.
STALENESS = 0.3

program, service = sys.argv[1:3]
folder = Path(sys.argv[3])
log = folder / "history.log"
values = {}


def from_manual(language):
    manual = (Path(__file__).parents[4] / "docs/check-presets.md").read_text()
    return re.search(f"```{language}[^\n]*\n(.*?)```", manual, re.DOTALL)[1]


def run_clients(get, put):
    """Returns the number of the requests."""

    def client(number):
        rng = random.Random(number)
        for request in range(REQUESTS):
            key = f"/seat/{rng.randrange(3)}"
            if rng.random() < 0.5:
                get(key)
            else:
                put(key, f'c{number} "{request}"')

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))

    for value in ["old", "new"]:
        put("/last", value)
        time.sleep(STALENESS)
    if service == "stale":
        values["/last"] = "old"
    get("/last")
    return CLIENTS * REQUESTS + 3


class Service(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        value = values.get(self.path.split("?")[0])
        self.answer(404 if value is None else 200, value or "nothing")

    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.answer(204, "")

    def answer(self, status, value):
        self.send_response_only(status)
        self.send_header("X-Value", value)
        self.send_header("Content-Length", len(value))
        self.end_headers()
        if value:
            self.wfile.write(value.encode())


def connect():
    stream = socket.socket(socket.AF_UNIX)
    return stream if stream.connect_ex(str(folder / "proxy")) == 0 else None


def request(method, path, body=None):
    connection = http.client.HTTPConnection("proxy")
    connection.sock = wait_for(connect)
    connection.request(method, path, body, {"X-Value": body} if body else {})
    connection.getresponse().read()
    connection.close()


def wait_for(condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "the proxy does not work"
        time.sleep(0.01)
    return result


def behind_proxy(options, configuration, suffix="conf"):
    command = shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin") or sys.exit(NOT_INSTALLED)
    server = socketserver.ThreadingUnixStreamServer(str(folder / "service"), Service)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    file = folder / f"configuration.{suffix}"
    file.write_text(configuration)

    with log.open("a") as output, subprocess.Popen([command, *options, file], stdout=output) as proxy:
        try:
            count = run_clients(lambda key: request("GET", key + "?fresh"), lambda key, value: request("PUT", key, value))
            wait_for(lambda: log.read_text().count("}\n") >= count)
        finally:
            proxy.kill()


def nginx():
    paths = "".join(f"{kind}_temp_path {folder}/{kind}-files;" for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
    logging = from_manual("nginx").replace("/var/log/nginx", str(folder))
    server = f"server {{ listen unix:{folder}/proxy; location / {{ proxy_pass http://unix:{folder}/service; }} }}"
    main = f"daemon off; master_process off; pid {folder}/pid; error_log stderr; events {{}}"
    behind_proxy(["-c"], f"{main} http {{ {paths} {logging} {server} }}")


def haproxy():
    listen = f"listen service\nmode http\nbind unix@{folder}/proxy\nserver one unix@{folder}/service\n"
    behind_proxy(["-db", "-f"], "global\nmaxconn 100\nnbthread 1\n" + listen + from_manual("haproxy"))


def envoy():
    extensions = "type.googleapis.com/envoy.extensions"
    endpoint = {"endpoint": {"address": {"pipe": {"path": f"{folder}/service"}}}}
    cluster = {"name": "service", "load_assignment": {"cluster_name": "service", "endpoints": [{"lb_endpoints": [endpoint]}]}}
    host = {"name": "all", "domains": ["*"], "routes": [{"match": {"prefix": "/"}, "route": {"cluster": "service"}}]}
    router = {"name": "router", "typed_config": {"@type": f"{extensions}.filters.http.router.v3.Router"}}

    configuration = f"""
static_resources:
  clusters: [{json.dumps(cluster)}]
  listeners:
  - address: {{ pipe: {{ path: "{folder}/proxy" }} }}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": {extensions}.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: proxy
          route_config: {{ virtual_hosts: [{json.dumps(host)}] }}
          http_filters: [{json.dumps(router)}]
          access_log:
          - name: history
            typed_config:
              "@type": {extensions}.access_loggers.file.v3.FileAccessLog
              path: "{log}"
              log_format:
"""
    options = ["--disable-hot-restart", "--log-level", "error", "--file-flush-interval-msec", "50", "-c"]
    behind_proxy(options, configuration + textwrap.indent(from_manual("yaml"), " " * 16), "yaml")


def spans():
    try:
        from google.protobuf.json_format import MessageToDict
        from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import (
            ConsoleSpanExporter,
            SimpleSpanProcessor,
        )
        from opentelemetry.trace import StatusCode
    except ImportError:
        sys.exit(NOT_INSTALLED)

    as_otlp = {"formatter": lambda span: json.dumps(MessageToDict(encode_spans([span]))) + "\n"}
    with log.open("w") as output:
        provider = TracerProvider()
        provider.add_span_processor(SimpleSpanProcessor(ConsoleSpanExporter(out=output, **as_otlp if program == "otlp" else {})))
        names = {"tracer": provider.get_tracer("service"), "store": values, "json": json}
        names |= {"contextlib": contextlib, "StatusCode": StatusCode}
        exec(from_manual("python"), names)  # noqa: S102

        with names["tracer"].start_as_current_span("no operation"):
            run_clients(names["get"], names["put"])

        with contextlib.suppress(asyncio.CancelledError), names["operation"]("write", "/cancelled") as span:
            span.set_attribute("history.value", "1")
            raise asyncio.CancelledError
        names["get"]("/cancelled")
        print({"a stray": "dictionary"}, file=output)


{"nginx": nginx, "haproxy": haproxy, "envoy": envoy, "console": spans, "otlp": spans}[program]()
