"""Tells the assertions of a test from those of its libraries, and says where an exception was raised."""

from __future__ import annotations

import os
from types import FrameType

from .checks import Violation

LIBRARIES = (os.path.dirname(__file__) + os.sep, os.path.dirname(os.__file__) + os.sep, "<")
PACKAGE_FOLDERS = {"site-packages", "dist-packages"}


def own_assertion(error: BaseException) -> BaseException | None:
    """Returns the exception by which the test has found an answer wrong: this one, or one of its group."""
    if _is_own_assertion(error):
        return error

    found = (own_assertion(member) for member in members_of(error))
    return next((assertion for assertion in found if assertion is not None), None)


def members_of(error: BaseException) -> tuple[BaseException, ...]:
    """Returns the exceptions of a group, such as the tasks of a `TaskGroup` raise; none for any other exception."""
    members = getattr(error, "exceptions", ())
    return members if isinstance(members, tuple) else ()


def _is_own_assertion(error: BaseException) -> bool:
    """An assertion inside a library only says that the library is broken."""
    if isinstance(error, Violation):
        return True
    if not isinstance(error, AssertionError):
        return False

    import traceback

    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    own = [position for position, frame in enumerate(frames) if not _is_of_library(frame.f_code.co_filename)]
    if not own:
        return False

    called = frames[own[-1] + 1 :]
    return not called or _asserts_for_its_caller(called[0])


def violation_of(error: BaseException) -> dict[str, str]:
    """Returns the field `violation` of an answer. Its name stays the same when lines move or values differ."""
    import traceback

    own = [frame for frame in traceback.extract_tb(error.__traceback__) if not _is_of_library(frame.filename)]
    line = own[-1].line if own else None
    reason = describe_exception(error)

    if not line:
        return {"reason": reason}
    return {"reason": reason if reason.endswith(line) else f"{reason} ({line})", "name": line}


def describe_exception(error: BaseException) -> str:
    """Describes an exception in one line, with the innermost place that is in no library."""
    import traceback

    own = [frame for frame in traceback.extract_tb(error.__traceback__) if not _is_of_library(frame.filename)]
    place = f"{os.path.basename(own[-1].filename)}:{own[-1].lineno}, in {own[-1].name}: " if own else ""
    message = " ".join(str(error).split()) or (own[-1].line if own else "")
    return f"{place}{type(error).__name__}: {message}"


def _is_of_library(filename: str) -> bool:
    return filename.startswith(LIBRARIES) or not PACKAGE_FOLDERS.isdisjoint(filename.split(os.sep))


def _asserts_for_its_caller(frame: FrameType) -> bool:
    """The helpers of unittest, pytest, NumPy and pandas mark themselves, so that test runners hide their frames."""
    names = (frame.f_globals, frame.f_locals)
    return any("__unittest" in scope or "__tracebackhide__" in scope for scope in names)
