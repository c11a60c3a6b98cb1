"""mutual_tls.py ADDRESS FOLDER: two services shake hands with certificates from the agent at ADDRESS.

Prints the SPIFFE name that the server sees, and whether the agent authorises it, before and after an intention.
"""

import json
import socket
import ssl
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

ADDRESS, FOLDER = sys.argv[1:]


def call(method: str, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{ADDRESS}/v1/{path}", data, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return json.load(response)


def context(service: str, is_server: bool) -> ssl.SSLContext:
    leaf = call("GET", f"agent/connect/ca/leaf/{service}")
    file = Path(FOLDER, f"{service}.pem")
    file.write_text(leaf["CertPEM"] + leaf["PrivateKeyPEM"])

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.verify_flags |= ssl.VERIFY_X509_STRICT
    tls.load_cert_chain(file)
    tls.load_verify_locations(cadata=call("GET", "agent/connect/ca/roots")["Roots"][0]["RootCert"])
    return tls


def handshake() -> str:
    """Returns the name in the client's certificate, as the server has verified it."""
    near, far = socket.socketpair()
    near.settimeout(60)
    far.settimeout(60)

    with ThreadPoolExecutor() as pool:
        client = pool.submit(context("web", is_server=False).wrap_socket, near)
        with context("db", is_server=True).wrap_socket(far, server_side=True) as server, client.result():
            certificate: Any = server.getpeercert()
            return str(dict(certificate["subjectAltName"])["URI"])


def authorized(uri: str) -> bool:
    return bool(call("POST", "agent/connect/authorize", {"Target": "db", "ClientCertURI": uri})["Authorized"])


name = handshake()
before = authorized(name)
call("PUT", "connect/intentions/exact?source=web&destination=db", {"Action": "deny"})
print(name, before, authorized(name))
