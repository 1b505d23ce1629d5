"""Helpers for futures: shielding them, and freeing the exceptions that they store."""

from asyncio import Future


def shielded[T](work: Future[T], *expected: type[Exception]) -> Future[T]:
    """Return a future of the outcome of ``work``, which can be cancelled without cancelling it.

    After a cancellation, an ``expected`` exception is dropped, because it was a response to the
    caller. Any other reaches the loop's exception handler. ``asyncio.shield`` cannot tell them
    apart, and reports them all.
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


def drop_traceback(error: BaseException) -> None:
    """Detach an exception that has been reported from its frames, and do the same for its causes.

    Those frames often refer to the task, future or request that stores the exception. Only a full
    garbage collection would free an old cycle of that kind, and nodes run very few.
    """
    pending = [error]
    while pending:
        link = pending.pop()
        if link.__traceback__ is not None:  # This also ends a chain of causes that is a loop.
            link.__traceback__ = None
            pending += [cause for cause in (link.__cause__, link.__context__) if cause is not None]
