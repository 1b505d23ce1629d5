"""Runs work in copies of this process, so that a simulation can continue in several ways."""

import os
import pickle
import traceback
from itertools import islice
from select import select


class _Child:
    """A copy of this process that runs ``work``. It is readable once the work has ended."""

    def __init__(self, work):
        self._reading, writing = os.pipe()
        self._pid = os.fork()
        if not self._pid:
            os.close(self._reading)
            _run_and_exit(work, writing)
        os.close(writing)

    def fileno(self):
        return self._reading

    def result(self):
        with os.fdopen(self._reading, "rb") as pipe:
            result = pipe.read()
        _, status = os.waitpid(self._pid, 0)
        assert not status, "a child process has failed"
        return pickle.loads(result)


def _run_and_exit(work, writing):
    code = 1
    try:
        with os.fdopen(writing, "wb") as pipe:
            pickle.dump(work(), pipe)
        code = 0
    except BaseException:  # noqa: BLE001 - the child must not return into the parent's code
        traceback.print_exc()
    finally:
        os._exit(code)


def forked(work):
    """Return the result of ``work``, which runs in a copy of this process."""
    return _Child(work).result()


def forked_side_by_side(works, jobs):
    """Run up to ``jobs`` works at a time, each in a copy. Yield their results as they end."""
    works, running = iter(works), []
    while running := [*running, *map(_Child, islice(works, jobs - len(running)))]:
        ended, _, _ = select(running, [], [])
        for child in ended:
            running.remove(child)
            yield child.result()
