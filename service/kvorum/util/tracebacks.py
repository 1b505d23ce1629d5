"""Breaks the reference cycles that handled exceptions form."""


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
