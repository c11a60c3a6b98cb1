"""What the suites of the stock clients do not try: Eureka's XML and gzip, and the health checks and DNS of Nacos.

GRUDGE names the binary. It needs pytest, py-eureka-client, nacos-sdk-python 1.0.0, dig and mariadbd.
"""

import asyncio
import getpass
import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import nacos
import pytest
from py_eureka_client import eureka_basic, http_client

HOST = "127.42.0.1"
EUREKA = f"http://{HOST}:8761/eureka"
NACOS = f"{HOST}:8848"
INSTANCE = b"""<?xml version="1.0" encoding="UTF-8"?>
<instance>
  <hostName>web-1</hostName> <app>WEB</app> <ipAddr>127.42.0.2</ipAddr> <status>UP</status>
  <port enabled="true">8080</port> <securePort enabled="false">443</securePort>
  <dataCenterInfo class="com.netflix.appinfo.MyDataCenterInfo"><name>MyOwn</name></dataCenterInfo>
  <metadata><team>R&amp;D</team></metadata>
</instance>"""


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(OSError):
            if condition():
                return
        time.sleep(0.05)

    pytest.fail("the condition never held")


@contextmanager
def running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.kill()


@contextmanager
def node(kind: str, port: int, role: bytes, folder: Path, *options: str) -> Iterator[None]:
    addresses = [f"--peer=1={HOST}:0", f"--client={HOST}:{port}"]
    with running(os.environ["GRUDGE"], "node", kind, "--id=1", f"--data={folder}/node", *addresses, *options):
        until(lambda: urlopen(f"http://{HOST}:{port}/grudge/role").read() == role)
        yield


@pytest.fixture
def eureka(tmp_path: Path) -> Iterator[None]:
    with node("eureka-like", 8761, b"peer", tmp_path):
        urlopen(Request(f"{EUREKA}/apps/WEB", INSTANCE, {"Content-Type": "application/xml"}))
        yield


@pytest.fixture
def client(tmp_path: Path) -> Iterator[Any]:
    with node("nacos-like", 8848, b"leader", tmp_path, "--set=dns-port=8600"):
        yield nacos.NacosClient(NACOS, logDir=f"{tmp_path}/log")


def set_checker(service: str, checker: dict[str, object]) -> None:
    """The client has no call for this."""
    form = {"serviceName": service, "clusterName": "main", "checkPort": 80, "useInstancePort4Check": "true"}
    body = urlencode(form | {"healthChecker": json.dumps(checker)}).encode()
    urlopen(Request(f"http://{NACOS}/nacos/v1/ns/cluster", body, method="PUT"))


def await_health(client: Any, service: str, healthy: bool) -> None:
    until(lambda: [host["healthy"] for host in client.list_naming_instance(service)["hosts"]] == [healthy])


def dig(*words: str) -> list[str]:
    return sorted(subprocess.check_output(["dig", f"@{HOST}", "-p8600", "+short", *words], text=True).splitlines())


@pytest.mark.usefixtures("eureka")
def test_eureka_lists_what_was_registered_in_xml() -> None:
    [instance] = asyncio.run(eureka_basic.get_applications(EUREKA)).get_application("WEB").up_instances
    assert instance.port.port == 8080
    assert instance.metadata == {"team": "R&D"}


@pytest.mark.usefixtures("eureka")
def test_eureka_compresses_for_its_client() -> None:
    response = asyncio.run(http_client.http_client.urlopen(f"{EUREKA}/apps"))
    assert response.raw_response.headers["Content-Encoding"] == "gzip"
    assert "<hostName>web-1</hostName>" in response.body_text


def test_nacos_checks_by_http(client: Any) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(202 if self.path == "/up" and self.headers["Token"] == "a" else 200)
            self.end_headers()

    with HTTPServer((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        set_checker("web", {"type": "HTTP", "path": "/up", "headers": "Token:a", "expectedResponseCode": 202})
        client.add_naming_instance("web", HOST, server.server_port, "main", healthy=False, ephemeral=False)
        await_health(client, "web", True)

        set_checker("web", {"type": "HTTP", "path": "/up", "headers": "Token:b", "expectedResponseCode": 202})
        await_health(client, "web", False)
        server.shutdown()


def test_nacos_checks_by_mysql(client: Any, tmp_path: Path) -> None:
    own = ["--no-defaults", f"--datadir={tmp_path}/db", f"--user={getpass.getuser()}"]
    subprocess.run(["mariadb-install-db", *own, "--skip-test-db"], check=True)
    (tmp_path / "init.sql").write_text("CREATE USER monitor IDENTIFIED BY 'secret';\nGRANT ALL ON *.* TO monitor;\n")
    listen = [f"--bind-address={HOST}", "--port=3306", f"--socket={tmp_path}/socket", "--skip-name-resolve"]

    def check(password: str, query: str, healthy: bool) -> None:
        set_checker("db", {"type": "MYSQL", "user": "monitor", "pwd": password, "cmd": query})
        await_health(client, "db", healthy)

    with running("mariadbd", *own, *listen, f"--init-file={tmp_path}/init.sql"):
        until(lambda: socket.create_connection((HOST, 3306)))
        client.add_naming_instance("db", HOST, 3306, "main", ephemeral=False)
        is_replica = "show global variables where variable_name='read_only'"

        check("wrong", "SELECT 1", False)
        check("secret", is_replica, True)
        check("secret", "SELECT * FROM missing.missing", False)
        check("secret", "SET GLOBAL read_only = ON", True)
        check("secret", is_replica, False)


def test_nacos_resolves_healthy_instances(client: Any) -> None:
    client.add_naming_instance("web.shop", "127.42.0.2", 80)
    client.add_naming_instance("web.shop", "127.42.0.3", 81, weight=2)
    client.add_naming_instance("web.shop", "127.42.0.4", 82, healthy=False)

    assert dig("web.shop") == ["127.42.0.2", "127.42.0.3"]
    assert dig("+tcp", "web.shop.DEFAULT-GROUP.public.nacos", "SRV") == [
        "1 100 80 7f2a0002.addr.nacos.",
        "1 200 81 7f2a0003.addr.nacos.",
    ]
