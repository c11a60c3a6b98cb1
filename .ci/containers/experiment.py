"""Takes one right after the other from a container, and compares what `grudge doctor` says with what then works.

It passes if all commands work with the rights of docs/containers.md, if each of those rights is needed by one, if the
doctor complains exactly about the commands that fail, and if it names the flag that was taken away.
"""

import argparse
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

HERE = Path(__file__).resolve().parent

FUSE = "--device /dev/fuse"
NO_SECCOMP = "--security-opt seccomp=unconfined"
NO_APPARMOR = "--security-opt apparmor=unconfined"
WHOLE_PROC = "--security-opt unmask=ALL"

# Those that Podman gives only when asked, and those that it gives anyway.
ADDED = [f"--cap-add {name}" for name in ["SYS_ADMIN", "NET_ADMIN", "NET_RAW", "SYS_PTRACE"]]
USUAL = [f"--cap-add {name}" for name in ["SYS_CHROOT", "DAC_OVERRIDE", "CHOWN", "KILL", "SETGID", "SETPCAP", "SETUID"]]

# Podman's own limits are higher than some machines allow.
LIMITS = ["--ulimit=nofile=16384", "--ulimit=nproc=16384"]

# These checks are about programs of the image, and not about rights.
ABOUT_PROGRAMS = {"conda", "systems"}

# Without this capability, overlays can be written only on the disk layer. So this one test runs, although no other does.
LUCKY = ("--cap-add DAC_OVERRIDE", "disk")


class Case(NamedTuple):
    name: str
    flags: list[str]
    # A flag that the doctor has to name; none if everything has to work.
    lacking: str | None


class Result(NamedTuple):
    # The remedy of each check that is not `ok`.
    remedies: dict[str, str]
    commands: list[dict[str, Any]]

    def failed(self) -> list[str]:
        return [command["name"] for command in self.commands if command["failure"] is not None]


def is_confined_by_apparmor() -> bool:
    question = ["podman", "info", "--format", "{{.Host.Security.AppArmorEnabled}}"]
    return subprocess.run(question, stdout=subprocess.PIPE, text=True, check=True).stdout.strip() == "true"


def without(flag: str, flags: list[str]) -> list[str]:
    return [other for other in flags if other != flag]


def cases() -> list[Case]:
    beside_capabilities = [FUSE, NO_SECCOMP, *([NO_APPARMOR] if is_confined_by_apparmor() else [])]
    least = ADDED + USUAL + beside_capabilities
    unmasked = [WHOLE_PROC, *beside_capabilities]
    no_listener = f"--security-opt seccomp={HERE / 'no-listener.json'}"

    return [
        Case("as in the manual", ADDED + beside_capabilities, None),
        Case("least", ["--cap-drop ALL", *least], None),
        *(Case(f"least without {flag}", ["--cap-drop ALL", *without(flag, least)], flag) for flag in least),
        Case("no listener", [*ADDED, *without(NO_SECCOMP, beside_capabilities), no_listener], NO_SECCOMP),
        Case("unmasked", unmasked, None),
        Case(f"unmasked without {NO_SECCOMP}", without(NO_SECCOMP, unmasked), NO_SECCOMP),
        Case("no flags", [], ADDED[0]),
    ]


def run(image: str, case: Case, jobs: int) -> Result:
    flags = [word for flag in case.flags for word in flag.split(" ", 1)]
    inside = ["python3", "-", "few" if case.lacking else "all", str(jobs)]
    command = ["podman", "run", "--rm", "--interactive", "--network", "none", *LIMITS, *flags, image, *inside]

    with (HERE / "commands.py").open() as program:
        answer = json.loads(subprocess.run(command, stdin=program, stdout=subprocess.PIPE, check=True).stdout)

    states = {check["capability"]: check["state"] for check in answer["doctor"]}
    amiss = {name: state.get("missing") or state.get("degraded") for name, state in states.items()}
    remedies = {name: state["remedy"] for name, state in amiss.items() if state and name not in ABOUT_PROGRAMS}
    return Result(remedies, answer["commands"])


def mistakes(case: Case, result: Result) -> list[str]:
    found = []
    for command in result.commands:
        complaints = sorted(result.remedies.keys() & command["checks"])
        if complaints and command["failure"] is None and (case.lacking, command["name"]) != LUCKY:
            found.append(f"`{command['name']}` works, although the doctor complains about {', '.join(complaints)}")
        if not complaints and command["failure"] is not None:
            found.append(f"`{command['name']}` fails, although the doctor does not complain:\n{command['failure']}")

    if case.lacking is None:
        return found + [f"the doctor complains about {name}: {remedy}" for name, remedy in result.remedies.items()]

    named = set(re.findall(r"--(?:cap-add|device|security-opt) [^ `]+", " ".join(result.remedies.values())))
    if not result.failed():
        found.append(f"no command needs {case.lacking}")
    if case.lacking not in named:
        found.append(f"the doctor does not name {case.lacking}: {result.remedies}")
    return found + [f"the doctor names {flag}, which the container has" for flag in sorted(named & set(case.flags))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("image")
    parser.add_argument("--only", default="", metavar="REGEX", help="the cases with this in their name")
    parser.add_argument("--jobs", type=int, default=4, help="how many tests run at once")
    arguments = parser.parse_args()

    verdicts = []
    for case in (case for case in cases() if re.search(arguments.only, case.name)):
        result = run(arguments.image, case, arguments.jobs)
        found = mistakes(case, result)
        verdicts.append(not found)

        print(f"{'FAILED' if found else 'ok'}: {case.name}")
        print(f"  the doctor complains about: {', '.join(result.remedies) or 'nothing'}")
        print(f"  of {len(result.commands)} commands, these fail: {', '.join(result.failed()) or 'none'}")
        print("".join(f"  {mistake}\n" for mistake in found), flush=True)

    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed")
    sys.exit(0 if verdicts and all(verdicts) else 1)


if __name__ == "__main__":
    main()
