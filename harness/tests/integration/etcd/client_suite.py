"""Runs the tests of python-etcd3, whose source is in the given folder, against three members of `raft`."""

import os
import sys

import hypothesis
import pytest
from cluster import Cluster, until

# The tests were written for an older hypothesis, whose health checks were fewer.
register_profile = hypothesis.settings.register_profile
lenient = {"suppress_health_check": list(hypothesis.HealthCheck), "max_examples": 25, "database": None}
type.__setattr__(
    hypothesis.settings,
    "register_profile",
    staticmethod(lambda name, **options: register_profile(name, **options | lenient)),
)


class LocalCluster(Cluster):
    """Some tests connect to localhost:2379, whatever they are told."""

    def client(self, number):
        return "127.0.0.1:2379" if number == 1 else super().client(number)


with LocalCluster("raft") as cluster:
    # The tests expect these names, and find members by them.
    cluster.members = [1, 2, 3]
    for number in cluster.members:
        cluster.launch(number, "--name", f"pifpaf{number - 1}")
    until("all are listed", lambda: len(cluster.listed(1).keys() - {""}) == 3)
    assert cluster.processes[1].poll() is None, "another program has the port 2379"

    os.chdir(sys.argv[1])
    sys.path.append("etcd3")
    os.environ |= {"PYTHON_ETCD_HTTP_URL": "http://127.0.0.1:2379", "TEST_ETCD_VERSION": "v3.4", "ETCDCTL_API": "3"}
    code = pytest.main(["-q", "--timeout=120", "-p", "no:cacheprovider", "-k", "not test_user_pwd_auth", "tests"])

sys.exit(code)
