"""Sends the same random requests to a built-in replica and to its original, and shrinks the first difference.

    GRUDGE=target/release/grudge python3 -B harness/tests/integration/differential etcd --requests 100000

Each module `NAME_api` draws requests, and has a `Server` that performs them through a stock client. A request names
revisions, versions and sessions only relatively, so it keeps a meaning when others are left out.

The requests are valid and invalid, and go to one node of each server. In each round, both are backed up, killed and
restored. `make test` sends 1,000 requests, and `make test-long` 100,000:

    etcd       ranges, puts, deletions, transactions, compactions, leases, watches
    zookeeper  reads, writes, `multi`, ACLs, watches, ends of sessions
    consul     keys, locks, transactions, sessions, the catalogue, health
"""

import argparse
import collections
import importlib
import os
import random
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS), str(TESTS / "etcd"), str(TESTS / "zookeeper")]

# gRPC would start its threads again in each child, which then may crash before it has become a server.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

# The requests after which both servers begin anew, so that a difference has a short history.
ROUND = 5000
# What an operator does in each round, in this order.
OPERATIONS = ["back_up", "restart", "restore", "restart"]


def draw_round(api, seed, length):
    rng = random.Random(seed)
    requests = [api.draw(rng) for _ in range(length)]
    for place, name in zip(sorted(rng.sample(range(length), len(OPERATIONS))), OPERATIONS):
        requests.insert(place, (name, {}))
    return requests


def first_difference(api, requests, options, tally=None):
    """Returns the requests up to the first one that is answered differently, with both answers."""
    with api.Server(is_original=True, options=[]) as original, api.Server(is_original=False, options=options) as replica:
        original.start_up()
        replica.start_up()

        for place, (name, fields) in enumerate(requests):
            expected, got = (getattr(server, name)(**fields) for server in (original, replica))
            if expected != got:
                return requests[: place + 1], expected, got
            if tally is not None:
                tally["refused" if isinstance(got, dict) and "error" in got else "answered"] += 1
    return None


def shrink(api, difference, options):
    """Leaves out ever smaller parts of the requests while a difference remains (Zeller and Hildebrandt, 2002)."""
    size = len(difference[0]) - 1
    while size > 0:
        end = len(difference[0]) - 1
        while end > 0:
            start = max(0, end - size)
            requests = difference[0]
            difference = first_difference(api, requests[:start] + requests[end:], options) or difference
            end = min(start, len(difference[0]) - 1)
        size = min(size, len(difference[0])) // 2
    return difference


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("original", choices=["etcd", "zookeeper", "consul"])
    parser.add_argument("--requests", type=int, default=ROUND)
    parser.add_argument("--seed", type=int, default=1, help="of the first round")
    parser.add_argument("--option", action="append", default=[], help="for `grudge node`")
    given = parser.parse_args()

    api = importlib.import_module(f"{given.original}_api")
    tally = collections.Counter()
    for seed, done in enumerate(range(0, given.requests, ROUND), given.seed):
        print("seed", seed, flush=True)
        requests = draw_round(api, seed, max(min(ROUND, given.requests - done), len(OPERATIONS)))

        if difference := first_difference(api, requests, given.option, tally):
            print(f"request {len(difference[0])} is answered differently: {difference[0][-1]}", flush=True)
            requests, expected, got = shrink(api, difference, given.option)
            print(f"shrunk to {len(requests)}:", *requests, f"original: {expected}", f"replica:  {got}", sep="\n")
            sys.exit(1)

    print(f"no difference: {tally['answered']} answered, {tally['refused']} refused")


if __name__ == "__main__":
    main()
