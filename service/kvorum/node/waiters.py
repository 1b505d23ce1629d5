"""Waiters, which receive the results of requests, and how to observe them."""

from asyncio import CancelledError, Future
from collections.abc import Callable
from functools import partial
from typing import Protocol

type _Callback[_Result] = Callable[[_Result | None, BaseException | None], None]


class Waiter[T](Protocol):
    """Receives the result or the error of one request. An ``asyncio.Future`` is a waiter.

    The fast paths implement it directly, which saves a scheduled callback per request. The methods
    are called in the middle of a driver step, so they must be quick and must not raise.
    """

    def done(self) -> bool:
        """Return whether the request has a result, or its client has gone away."""

    def set_result(self, result: T, /) -> None: ...

    def set_exception(self, error: Exception, /) -> None: ...


def complete(future: Future[None], error: Exception | None = None) -> None:
    """Complete ``future``, or fail it with ``error``, unless it is already done."""
    if future.done():
        return
    if error is None:
        future.set_result(None)
    else:
        future.set_exception(error)


_CLIENT_LEFT = "the client disconnected or cancelled the request"


def observe[Result](waiter: Waiter[Result], callback: _Callback[Result]) -> Waiter[Result]:
    """Return a waiter that also passes its result or error to ``callback``.

    A future gets a done callback instead of a wrapper, so that tracing still recognizes it.
    """
    if isinstance(waiter, Future):
        waiter.add_done_callback(partial(_future_done, callback))
        return waiter
    return _ObservedWaiter(waiter, callback)


def _future_done[Result](callback: _Callback[Result], future: Future[Result]) -> None:
    if future.cancelled():
        callback(None, CancelledError(_CLIENT_LEFT))
    else:
        error = future.exception()
        callback(None if error else future.result(), error)


class _ObservedWaiter[Result]:
    """A waiter that calls ``callback`` before it passes the result on.

    The node delivers nothing to a waiter that has been cancelled, although its write may still be
    applied. It always checks :meth:`done` first, so that method reports the cancellation.
    """

    __slots__ = ("_callback", "_is_reported", "_waiter")

    def __init__(self, waiter: Waiter[Result], callback: _Callback[Result]) -> None:
        self._waiter = waiter
        self._callback = callback
        self._is_reported = False

    def done(self) -> bool:
        is_done = self._waiter.done()
        if is_done and not self._is_reported:
            self._report(None, CancelledError(_CLIENT_LEFT))
        return is_done

    def set_result(self, result: Result, /) -> None:
        self._report(result, None)
        self._waiter.set_result(result)

    def set_exception(self, error: Exception, /) -> None:
        self._report(None, error)
        self._waiter.set_exception(error)

    def _report(self, result: Result | None, error: BaseException | None) -> None:
        self._is_reported = True
        self._callback(result, error)
