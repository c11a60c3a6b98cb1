"""The pytest plugin and the checks of histories."""

import pandas
import pytest
from grudge.harness import GrudgeError, check


def test_a_sweep_passes(harness):
    assert "2 seeds" in harness.sim("raft", seeds=range(2), nodes=3, time="5s", faults="none").report


def test_an_empty_list_means_no_faults(harness):
    assert "choose faults" in harness.sim("raft", nodes=3, time="20s", faults=[], seed=1).report


def test_the_counterexample_is_the_failure(harness):
    with pytest.raises(pytest.fail.Exception, match="linearizable cas-register: invalid"):
        harness.sim("raft", nodes=3, faults="partition:leader", bug="raft-stale-read", seed=3)


def test_a_refusal_is_no_verdict(harness):
    with pytest.raises(GrudgeError, match="unknown system"):
        harness.test("no-such-system", expect="invalid")


@pytest.mark.parametrize("form", [list, pandas.DataFrame])
@pytest.mark.parametrize(("read", "verdict"), [(1, "valid"), (None, "invalid")])
def test_a_history_is_checked(form, read, verdict):
    rows = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", None), ("ok", "read", read)]
    events = [{"process": 0, "type": kind, "f": f, "value": value} for kind, f, value in rows]
    assert check(form(events), model="register").verdict == verdict
