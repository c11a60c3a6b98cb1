"""Runs `grudge doctor` and the commands that it speaks for, inside a container, and prints the results as JSON.

    commands.py all JOBS    a test for each kind of fault, so many at once
    commands.py few JOBS    one for each check of the doctor
"""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

# The checks without which no cluster runs, and no simulation of programs.
CLUSTER = ("namespaces", "nodes", "network")
WORLD = ("namespaces", "nodes", "simulation")

TIME_LIMIT = "5m"

SYSTEMS = {
    "plain.toml": """like = "raft"
name = "plain"
environment = { RELEASE = "2.0" }
running-version = ["printenv", "RELEASE"]
upgrade = { environment = { RELEASE = "3.0" } }
downgrade = { environment = { RELEASE = "1.0" } }
actions.write.run = ["touch", "/var/tmp/written"]
""",
    "nobody.toml": 'like = "raft"\nname = "nobody"\nuser = "nobody"\n',
}


class Command(NamedTuple):
    name: str
    arguments: list[str]
    # The checks of the doctor that are all `ok` exactly if it succeeds.
    checks: tuple[str, ...]
    # A warning with which it does not count as a success.
    warning: str | None = None


def write_test(name: str, faults: list[str], system: str) -> str:
    """Writes a test that injects each of these faults once, and returns its file."""
    steps = (f'[[script]]\nwhen = {{ calm = "200ms" }}\nfault = {fault}\nhold = "500ms"\n' for fault in faults)
    file = Path(f"test {name}.toml")
    file.write_text(f'system = "{system}"\nnodes = 3\nrate = 50.0\ntime = "2s"\nseed = 1\n' + "".join(steps))
    return str(file)


def fault(kind: str, *checks: str, form: str | None = None) -> Command:
    return Command(kind, ["test", write_test(kind, [form or f'"{kind}:leader"'], "plain.toml")], CLUSTER + checks)


def few() -> list[Command]:
    traced = write_test("traced user", ['"pause:one"', '"clock:leader"', '"thread:leader"'], "nobody.toml")
    simulated = write_test("sim", ['"kill:one"', '"preempt:leader"'], "plain.toml")
    return [
        Command("state machines", ["sim", "raft", "--time", "10s", "--seed", "1"], ()),
        Command("no fault", ["test", write_test("none", [], "plain.toml")], CLUSTER),
        fault("partition", "partitions"),
        fault("packets", "packets"),
        fault("reset", "resets"),
        fault("pause", "pauses"),
        fault("thread", "threads"),
        fault("memory", "memory", form='{ memory = { targets = "one", headroom = 512 } }'),
        fault("clock", "clocks"),
        fault("disk", "fuse", form='{ disk = { targets = "one", trouble = { slow = "20ms" } } }'),
        fault("power", "fuse", "seccomp", form='"power:one"')._replace(warning="make nothing durable"),
        fault("action", "overlays", form='{ action = { name = "write", targets = "one" } }'),
        Command("user", ["test", write_test("user", ['"pause:one"'], "nobody.toml")], (*CLUSTER, "users")),
        Command("traced user", ["test", traced], (*CLUSTER, "users", "ptrace of users")),
        Command("sim", ["sim", "--programs", simulated], WORLD),
        Command("sim of user", ["sim", "--programs", traced], (*WORLD, "users", "ptrace of users")),
    ]


def further() -> list[Command]:
    """Returns the kinds that need no check of their own. `messages` is left out, which needs Maelstrom's nodes."""
    return [
        *(fault(kind) for kind in ["kill", "stop", "restart", "cpu", "member", "upgrade", "downgrade"]),
        fault("client", form='{ client = { targets = "one", trouble = "pause" } }'),
        fault("restore", form='"restore:all"'),
        # Raft refuses a node that has lost its data.
        Command("wipe", ["test", write_test("wipe", ['"wipe:one"'], "zab")], CLUSTER),
        fault("file", "fuse"),
        fault("stall", "fuse"),
    ]


def failure(command: Command) -> str | None:
    """Runs a command, and returns the end of its output unless it succeeds."""
    arguments = ["timeout", "--kill-after=5", TIME_LIMIT, "grudge", *command.arguments]
    done = subprocess.run(arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)

    has_warned = command.warning is not None and command.warning in done.stdout
    return done.stdout[-1000:] if done.returncode != 0 or has_warned else None


def main() -> None:
    for name, text in SYSTEMS.items():
        Path(name).write_text(text)

    doctor = subprocess.run(["grudge", "doctor", "--json"], stdout=subprocess.PIPE, check=False)
    commands = few() + (further() if sys.argv[1] == "all" else [])
    with ThreadPoolExecutor(int(sys.argv[2])) as pool:
        failures = list(pool.map(failure, commands))

    results = [{"name": it.name, "checks": it.checks, "failure": failed} for it, failed in zip(commands, failures)]
    json.dump({"doctor": json.loads(doctor.stdout), "commands": results}, sys.stdout)


if __name__ == "__main__":
    main()
