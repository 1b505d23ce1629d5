"""Exceptions that come from the application, and pass through the client. No I/O.

The sync client treats an ``OSError`` as a network failure, and retries. But a signal handler or a
gevent timer can raise one too, in the middle of a blocking call, and that one must reach the
caller. So must one that interrupts a validator or a job. Code that catches an exception of anything
that blocks therefore calls :func:`raise_interruption` first.

An exception's class does not show where it came from, so this module reads its traceback:

- A signal handler is a function that is installed as one, or that was called as Python calls a
  handler: with a signal number, followed by the calling frame.
- gevent raises a timer's exception where the greenlet has switched to another. It raises two
  network failures there too: ``EBADF`` for a socket that another greenlet has closed, and a
  socket's timeout. The client's sockets time out with their own class (:func:`run_with_timer`).
  Those of the application, as in its httpx transport, are recognized only by their fixed text.
"""

import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from errno import EBADF
from functools import partial
from inspect import getargvalues
from itertools import pairwise
from types import CodeType, FrameType, TracebackType
from typing import Any

_SOCKET_TIMEOUTS = (
    "timed out",
    "The handshake operation timed out",
    "The read operation timed out",
    "The write operation timed out",
)


class Aborted(Exception):
    """Stands for its cause, such as a ``SystemExit``, so that background work can handle it."""


class _SocketTimeout(TimeoutError):
    """The timeout of one of the client's sockets under gevent."""


def run_with_timer[T](timeout_s: float | None, operation: Callable[..., T], *arguments: Any) -> T:
    """Call a method of a gevent socket that has this timeout.

    This timer starts before the socket's, and fires in its place. Any other is the application's.
    """
    with sys.modules["gevent"].Timeout(timeout_s, _SocketTimeout("timed out")):
        return operation(*arguments)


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
    """Raise the exception of a signal handler or gevent timer, if ``error`` is or wraps one."""
    cause: BaseException | None = error
    while cause is not None:
        if is_from_signal_handler(cause) or _is_from_gevent_timer(cause):
            raise cause
        cause = _wrapped_by(cause)


class suppress_failures(suppress):  # noqa: N801 - it is used like its base
    """Suppress exceptions of these classes, except those of a signal handler or gevent timer."""

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool:
        is_suppressed = super().__exit__(kind, error, trace)
        if is_suppressed and error is not None:
            raise_interruption(error)
        return is_suppressed


def returned_value(end: StopIteration) -> Any:
    """Return the result of the generator that has ended, or raise ``end`` if it interrupts."""
    if end.__traceback__ and end.__traceback__.tb_next:  # A generator's own has only one frame.
        raise_interruption(end)
    return end.value


def _wrapped_by(error: BaseException) -> BaseException | None:
    """Return the exception that httpx or httpcore has replaced with ``error``, if any."""
    if not type(error).__module__.startswith(("httpx", "httpcore")):
        return None
    wrapped = error.args[0] if error.args else None  # httpcore's pool clears the cause.
    return wrapped if isinstance(wrapped, BaseException) else error.__cause__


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


def _is_from_gevent_timer(error: BaseException) -> bool:
    """Recognize ``gevent.Timeout(seconds, error)`` with an ``OSError``, such as a timeout."""
    if not (isinstance(error, OSError) and is_thrown_by_gevent(error)):
        return False
    codes = [frame.f_code for frame in _frames(error)]
    if not codes[-1].co_name.endswith("switch") or error.errno == EBADF:
        return False
    if run_with_timer.__code__ in codes:
        return not isinstance(error, _SocketTimeout)
    return str(error) not in _SOCKET_TIMEOUTS


def _frames(error: BaseException) -> list[FrameType]:
    frames, entry = [], error.__traceback__
    while entry is not None:  # Importing ``traceback`` for this would slow down `kvorum lock`.
        frames.append(entry.tb_frame)
        entry = entry.tb_next
    return frames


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
