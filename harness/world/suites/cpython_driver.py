"""Runs the tests of one module of CPython, and says of each when it begins and how it ends.

Usage: cpython_driver.py MODULE [FILE], where FILE lists the only tests to run.
"""

import importlib
import os
import sys
import unittest

from test import support


class Reporter(unittest.TestResult):
    """Writes to a copy of standard output, since tests redirect and close that."""

    def __init__(self):
        super().__init__()
        self.output = os.dup(1)
        self.process = os.getpid()

    def say(self, word, test):
        if os.getpid() == self.process:
            os.write(self.output, f"\n@@ {word} {name_of(test)}\n".encode(errors="replace"))

    def startTest(self, test):
        super().startTest(test)
        self.say("begin", test)

    def addSuccess(self, test):
        self.say("pass", test)

    def addExpectedFailure(self, test, error):
        self.say("pass", test)

    def addSkip(self, test, reason):
        self.say("skip", test)
        os.write(self.output, f"{reason}\n".encode(errors="replace"))

    def addError(self, test, error):
        super().addError(test, error)
        self.say("fail", test)
        os.write(self.output, self.errors[-1][1].encode(errors="replace"))

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(test, error)


def name_of(test):
    return test.id().split()[0].removeprefix("test.")


def each_test(suite):
    for test in suite:
        yield from each_test(test) if isinstance(test, unittest.TestSuite) else [test]


def main():
    # The tests that need the internet, much memory or much time ask for these.
    support.use_resources = []
    support.verbose = 0
    tests = each_test(unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{sys.argv[1]}")))

    if sys.argv[2:]:
        with open(sys.argv[2]) as file:
            wanted = set(file.read().split())
        tests = (test for test in tests if name_of(test) in wanted)

    unittest.TestSuite(list(tests)).run(Reporter())


if __name__ == "__main__":
    main()
