"""Exceptions that come from the application, and pass through the client. No I/O.

The client catches any exception of a validator or a job, and reports it as their failure. But a
signal handler can raise one in the middle of that code, and that one must reach the caller. Its
class does not show where it came from, so this module reads its traceback. A signal handler is a
function that is installed as one, or that was called as Python calls a handler: with a signal
number, followed by the calling frame.
"""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from inspect import getargvalues
from itertools import pairwise
from traceback import walk_tb
from types import CodeType, FrameType


class Aborted(Exception):
    """Stands for its cause, such as a ``SystemExit``, so that background work can handle it."""


def is_clean_exit(error: BaseException | None) -> bool:
    """Return whether ``error`` would end a program with exit code 0."""
    return isinstance(error, SystemExit) and error.code in (None, 0)


@contextmanager
def clean_exit_returns() -> Iterator[None]:
    """Suppress an ``Aborted`` that stands for ``sys.exit(0)``."""
    try:
        yield
    except Aborted as error:
        if not is_clean_exit(error.__cause__):
            raise


def raise_interruption(error: BaseException) -> None:
    """Raise ``error`` if it came from a signal handler."""
    if is_from_signal_handler(error):
        raise error


def is_from_signal_handler(error: BaseException) -> bool:
    """Return whether a signal handler that is written in Python has raised ``error``.

    A handler may have uninstalled itself, so one is also recognized by its arguments.
    """
    frames = _frames(error)
    if any(_has_handler_arguments(caller, frame) for caller, frame in pairwise(frames)):
        return True
    return not {frame.f_code for frame in frames}.isdisjoint(_installed_handlers())


def is_thrown_by_gevent(error: BaseException) -> bool:
    """Return whether ``error`` was thrown into a waiting greenlet, by a timer or by ``kill``."""
    frames = _frames(error)
    module = frames[-1].f_globals.get("__name__", "") if frames else ""
    return module.startswith(("gevent.", "eventlet."))


def _frames(error: BaseException) -> list[FrameType]:
    return [frame for frame, _ in walk_tb(error.__traceback__)]


def _has_handler_arguments(caller: FrameType, callee: FrameType) -> bool:
    names, rest_name, _, values = getargvalues(callee)
    rest = values.get(rest_name or "")
    arguments = (*map(values.get, names), *(rest if type(rest) is tuple else ()))
    return any(frame is caller and isinstance(number, int) for number, frame in pairwise(arguments))


def _installed_handlers() -> Iterator[CodeType]:
    for number in signal.valid_signals():
        handler = signal.getsignal(number)
        while isinstance(handler, partial):
            handler = handler.func
        if code := getattr(handler, "__code__", None):
            yield code
