"""What the process does after its node has failed, as long as a restore may come.

A pod must stay up to be restored, so its process cannot exit and leave the next start to the
kubelet. It restarts the node itself instead, whatever the cause was: it cannot distinguish a lock,
a port or a volume that is about to become available from one that never will.

Without the chart's files no restore can come, and the process exits at once.
"""

import logging
import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from kvorum.errors import StartError
from kvorum.restore.in_place.agent import THREAD_NAME, RestoreAgent

_log = logging.getLogger("kvorum.node")

COMMAND_WAIT_S: Final = 60.0
"""Long enough to run `kvorum rollout restore-job` in a pod whose node cannot start."""
PAUSE_S_MIN: Final = 0.25
PAUSE_S_MAX: Final = 5.0
_CAUSES_MAX: Final = 10
"""How many causes one wait logs. The text of an error can differ in every attempt."""
_LINES_MAX: Final = 1000
"""How many kinds of log lines one wait remembers. Further ones are repeated."""
_INTERRUPTED: Final = 128 + signal.SIGINT
_WAITING: Final = "this node has failed, and waits to be restored; it also keeps trying to start"


class RestoreWait:
    """Decides whether and when a failed node starts again, and keeps the attempts out of the log.

    A wait lasts from the first failed start until the node has started or is restored.
    """

    def __init__(self, agent: RestoreAgent) -> None:
        self._agent = agent
        self._repeats = _RepeatFilter()
        self._causes: set[str] = set()
        self._deadline_s: float | None = None
        self._cpu_before_s = 0.0

    @property
    def has_begun(self) -> bool:
        return self._deadline_s is not None

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """Start the node in this block, which logs only what earlier attempts have not."""
        self._cpu_before_s = time.process_time()
        self._repeats.install()
        try:
            yield
        finally:
            self._repeats.remove()

    def end(self) -> None:
        """Forget the failed attempts, so that the node logs everything, and can wait again."""
        self._repeats.remove()
        self._repeats = _RepeatFilter()
        self._causes.clear()
        self._deadline_s = None

    def after_failed_start(self, error: StartError) -> bool:
        """Pause until the next attempt is due. Return False at once if the process must exit."""
        is_first = not self.has_begun
        if self._deadline_s is None:
            self._deadline_s = time.monotonic() + COMMAND_WAIT_S
        awaits_command = self._agent.accepts_commands and time.monotonic() < self._deadline_s
        if not (awaits_command or self._is_restore_under_way()):
            return False
        self._note_stopped()
        if str(error) not in self._causes and len(self._causes) < _CAUSES_MAX:
            self._causes.add(str(error))
            _log.error("this node cannot start: %s", error)
        if is_first:
            _log.error(_WAITING)
        # An attempt that loads a large store must leave CPU time for the restore.
        cpu_s = time.process_time() - self._cpu_before_s
        self._pause(min(max(cpu_s, PAUSE_S_MIN), PAUSE_S_MAX))
        return True

    def after_fatal_error(self) -> bool:
        """Do the same for a node that had started. It waits only for a requested restore."""
        if not self._is_restore_under_way():
            return False
        self._note_stopped()
        _log.error(_WAITING)
        self._pause(PAUSE_S_MAX)  # Each run is logged in full, and may disturb the cluster.
        return True

    def _is_restore_under_way(self) -> bool:
        return self._agent.is_pending() or self._agent.committed.is_set()

    def _note_stopped(self) -> None:
        # These handlers stay during the attempts, until the node has started and installs its own.
        signal.signal(signal.SIGTERM, _exit)
        if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
            signal.signal(signal.SIGINT, _exit)
        self._agent.note_stopped()

    def _pause(self, seconds: float) -> None:
        if self._agent.committed.wait(seconds):
            self.end()


def _exit(_number: int, _frame: object) -> None:
    """End the process at once, which the data survives like a crash.

    An exception is lost if it interrupts a finalizer, and each attempt runs many of those. The
    default action does not apply to the first process of a container.
    """
    os._exit(_INTERRUPTED)


class _RepeatFilter(logging.Filter):
    """Drops the kinds of log lines that it saw when it was installed before."""

    def __init__(self) -> None:
        super().__init__()
        self._earlier: frozenset[str] = frozenset()
        self._seen: set[str] = set()

    def install(self) -> None:
        self._earlier = frozenset(self._seen)
        for handler in logging.getLogger().handlers:
            handler.addFilter(self)

    def remove(self) -> None:
        for handler in logging.getLogger().handlers:
            handler.removeFilter(self)

    def filter(self, record: logging.LogRecord) -> bool:
        if record.threadName == THREAD_NAME:  # The restore continues beside the attempts.
            return True
        template = str(record.msg)
        if len(self._seen) < _LINES_MAX:
            self._seen.add(template)
        return template not in self._earlier
