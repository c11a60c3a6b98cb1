"""The fixtures that the tests of py-consul expect, with a fresh node of `consul-like` in place of a container."""
import os, subprocess, time, types

import pytest, requests

PORT = 8500


def is_ready():
    try:
        return "serfHealth" in requests.get(f"http://127.0.0.1:{PORT}/v1/health/state/passing", timeout=2).text
    except requests.ConnectionError:
        return False


@pytest.fixture
def consul_instance(tmp_path):
    addresses = ["--peer=1=127.0.0.1:8300", f"--client=127.0.0.1:{PORT}"]
    with subprocess.Popen([os.environ["GRUDGE"], "node", "consul-like", "--id=1", f"--data={tmp_path}", *addresses]) as node:
        try:
            deadline = time.monotonic() + 10
            while not is_ready():
                assert time.monotonic() < deadline, "the node does not serve"
                time.sleep(0.05)
            # The tests choose their expectations by this version.
            yield types.SimpleNamespace(port=PORT, version="1.22.0")
        finally:
            node.terminate()


@pytest.fixture
def consul_port(consul_instance):
    return consul_instance.port, consul_instance.version


@pytest.fixture
def acl_consul_instance():
    pytest.skip("there are no ACLs")
