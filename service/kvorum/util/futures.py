"""Waiting for work that must go on if the caller is cancelled."""

from asyncio import Future
from typing import TypeVar

T = TypeVar("T")


def shielded(work: "Future[T]", *expected: type[Exception]) -> "Future[T]":
    """Return a future of the outcome of ``work``, which can be cancelled without cancelling it.

    After a cancellation, an ``expected`` exception is dropped, because it was a response to the
    caller. Any other reaches the loop's exception handler. ``asyncio.shield`` cannot tell them
    apart, and reports them all since Python 3.14.
    """
    outcome: Future[T] = work.get_loop().create_future()

    def deliver(_: object) -> None:
        if work.cancelled():
            outcome.cancel()
        elif (error := work.exception()) is None:
            if not outcome.cancelled():
                outcome.set_result(work.result())
        elif not outcome.cancelled():
            outcome.set_exception(error)
        elif not isinstance(error, expected):
            raise error

    work.add_done_callback(deliver)
    return outcome
