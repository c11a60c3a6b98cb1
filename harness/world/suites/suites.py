"""The test suites of other projects: how each is found, split into units, started and read."""

import re
import shlex
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent


@dataclass
class Results:
    """What one run of a unit has printed."""

    endings: dict[str, str] = field(default_factory=dict)
    """`pass`, `fail` or `skip`, by the names of tests."""
    running: str | None = None
    """The test that has begun last."""

    @classmethod
    def of_marks(cls, output: str, ending_of: Callable[[str], str]) -> "Results":
        """Reads lines of the forms `@@ begin TEST` and `@@ WORD TEST`. A test that has failed once stays failed."""
        results = cls()
        for word, test in re.findall(r"^@@ (\w+) (\S+)$", output, re.MULTILINE):
            if word == "begin":
                results.running = test
            elif results.endings.get(test) != "fail":
                results.endings[test] = ending_of(word)
        return results


@dataclass
class Command:
    words: list[str]
    folder: Path


class CPython:
    """Debian's package `libpython3.X-testsuite`. A unit is a module."""

    name = "cpython"
    title = "CPython"
    python = "/usr/bin/python3"

    # The modules that are about the operating system.
    usual = (
        "asyncio", "asyncore", "builtin", "concurrent_futures", "dbm_dumb", "epoll", "eintr", "faulthandler", "fcntl",
        "file", "fileio", "fork1", "ftplib", "genericpath", "glob", "httplib", "httpservers", "imaplib", "io", "ioctl",
        "largefile", "logging", "mailbox", "mmap", "multiprocessing_fork", "openpty", "os", "pathlib", "pipes",
        "platform", "poll", "popen", "poplib", "posix", "posixpath", "pty", "queue", "resource", "sched", "select",
        "selectors", "shutil", "signal", "smtplib", "socket", "socketserver", "sqlite3", "ssl", "stat", "subprocess",
        "sys", "tarfile", "telnetlib", "tempfile", "thread", "threadedtempfile", "threading", "threading_local",
        "threadsignals", "time", "timeout", "urllib2_localnet", "uuid", "wait3", "wait4", "wsgiref", "xmlrpc",
        "zipfile",
    )
    quick = ("epoll", "fcntl", "mmap", "os", "poll", "posix", "select", "stat")

    def __init__(self, work: Path) -> None:
        self.driver = shutil.copy(HERE / "cpython_driver.py", work)
        self.version = output_of([self.python, "-V"]).split()[-1]

    def all_units(self) -> list[str]:
        return [module.removeprefix("test_") for module in output_of([self.python, "-m", "test", "--list-tests"]).split()]

    def command(self, unit: str, only: list[str] | None, scratch: Path) -> Command:
        words = [self.python, "-B", str(self.driver), f"test_{unit}"]
        if only is not None:
            (scratch / "only").write_text("\n".join(only))
            words.append(str(scratch / "only"))
        return Command(words, scratch)

    def read(self, output: str) -> Results:
        return Results.of_marks(output, lambda word: word)


class Go:
    """The standard library of the `go` in PATH, with `-short`. A unit is a package."""

    name = "go"
    title = "Go"

    usual = (
        "context", "crypto/rand", "crypto/tls", "database/sql", "internal/poll", "io", "io/fs", "io/ioutil",
        "log/syslog", "net", "net/http", "net/http/cgi", "net/http/httptest", "net/http/httputil", "net/rpc",
        "net/smtp", "os", "os/exec", "os/signal", "os/user", "path/filepath", "sync", "sync/atomic", "syscall", "time",
    )
    quick = ("os",)

    def __init__(self, work: Path) -> None:
        self.work = work
        self.root = Path(output_of(["go", "env", "GOROOT"]).strip())
        self.version = output_of(["go", "env", "GOVERSION"]).strip().removeprefix("go")

        # Some tests compile programs. The run on Linux fills this, so that the world need not do that again after each halt.
        self.cache = work / "go-cache"

    def all_units(self) -> list[str]:
        return output_of(["go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "std"]).split()

    def command(self, unit: str, only: list[str] | None, scratch: Path) -> Command:
        program = self.work / f"go-{self.version}" / f"{unit.replace('/', '_')}.test"
        if not program.exists():
            # Debian's Go lacks the time zones, without which no test of `time` runs.
            output_of(["go", "test", "-c", "-vet=off", "-tags=timetzdata", "-o", str(program), unit])

        words = ["env", f"GOCACHE={self.cache}", str(program), "-test.v", "-test.short"]
        if only is not None:
            words.append(f"-test.run=^({'|'.join(only)})$")
        return Command(words, self.root / "src" / unit)

    def read(self, output: str) -> Results:
        endings = {test: word.lower() for word, test in re.findall(r"^--- (PASS|FAIL|SKIP): (\w+) ", output, re.MULTILINE)}
        begun = [test for test in re.findall(r"^=== (?:RUN|CONT) +(\w+)", output, re.MULTILINE) if test not in endings]
        return Results(endings, begun[-1] if begun else None)


class Libuv:
    """The tests of libuv, built in `libuv` below the folder of work. A unit is all tests with one first word."""

    name = "libuv"
    title = "libuv"
    quick = ("pipe", "timer", "udp")

    def __init__(self, work: Path) -> None:
        self.source = work / "libuv"
        self.program = self.source / "build" / "uv_run_tests_a"
        self.tests = [line.split()[0] for line in output_of(["env", "UV_RUN_AS_ROOT=1", str(self.program), "--list"]).splitlines()]
        self.usual = self.all_units()

        header = (self.source / "include" / "uv" / "version.h").read_text()
        self.version = ".".join(re.findall(r"define UV_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)", header))

    def all_units(self) -> list[str]:
        return sorted({test.split("_")[0] for test in self.tests})

    def command(self, unit: str, only: list[str] | None, scratch: Path) -> Command:
        tests = only or [test for test in self.tests if test.split("_")[0] == unit]

        # The tests write beside their fixtures. A user namespace makes them look like root's.
        script = """cp -r "$1" test; program=$2; shift 2
            for test; do echo "@@ $test"; UV_RUN_AS_ROOT=1 "$program" "$test"; done"""
        (scratch / "fixtures").mkdir(exist_ok=True)
        shutil.copytree(self.source / "test" / "fixtures", scratch / "fixtures" / "fixtures", dirs_exist_ok=True)
        return Command(["sh", "-c", script, "sh", "fixtures", str(self.program), *tests], scratch)

    def read(self, output: str) -> Results:
        results = Results()
        for failed, test, rest in re.findall(r"^(not )?ok \d+ - (\S+)(.*)", output, re.MULTILINE):
            results.endings[test] = "fail" if failed else "skip" if "SKIP" in rest else "pass"

        begun = re.findall(r"^@@ (\S+)$", output, re.MULTILINE)
        results.running = begun[-1] if begun else None
        return results


class Ltp:
    """The tests of system calls of the Linux Test Project, installed in `ltp` below the folder of work. A unit is one call."""

    name = "ltp"
    title = "Linux Test Project"
    quick = ("open", "read", "write")

    def __init__(self, work: Path) -> None:
        self.root = work / "ltp"
        self.version = (self.root / "Version").read_text().split()[0]

        # These provoke defects of the kernel, which may take the machine down. They say nothing about what a call does.
        attacks = {words[0] for words in self.read_list("cve").values()}
        self.tests = {test: words for test, words in self.read_list("syscalls").items() if words[0] not in attacks}
        self.usual = self.all_units()

    def read_list(self, name: str) -> dict[str, list[str]]:
        """Returns the command of each test in one of the project's lists."""
        lines = [line.split() for line in (self.root / "runtest" / name).read_text().splitlines()]
        return {words[0]: words[1:] for words in lines if words and not words[0].startswith("#")}

    @staticmethod
    def unit_of(test: str) -> str:
        return re.sub(r"_?\d.*", "", test)

    def all_units(self) -> list[str]:
        return sorted({self.unit_of(test) for test in self.tests})

    def command(self, unit: str, only: list[str] | None, scratch: Path) -> Command:
        tests = only or [test for test in self.tests if self.unit_of(test) == unit]

        lines = [f"export LTPROOT={shlex.quote(str(self.root))} TMPDIR=$PWD", 'PATH="$LTPROOT/testcases/bin:$PATH"']
        # Some tests repeat themselves for minutes, in search of a race in the kernel.
        lines += ["export LTP_RUNTIME_MUL=0.1", "exec 2>&1"]
        for test in tests:
            lines += [f"echo; echo @@ begin {test}", shlex.join(self.tests[test]), f"status=$?; echo; echo @@ $status {test}"]
        return Command(["sh", "-c", "\n".join(lines)], scratch)

    def read(self, output: str) -> Results:
        # 4 is a warning: the root of a user namespace cannot protect a test from the killer of processes that use much memory.
        # 32 says that a test lacks something, such as a device.
        endings = {"0": "pass", "4": "pass", "32": "skip", "36": "skip"}
        return Results.of_marks(output, lambda status: endings.get(status, "fail"))


Suite = CPython | Go | Libuv | Ltp
SUITES = {suite.name: suite for suite in (CPython, Go, Libuv, Ltp)}


def output_of(words: list[str]) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout
