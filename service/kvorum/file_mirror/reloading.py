"""Replacing the file and running the reload command, and repeating both until they succeed."""

import logging
import math
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event
from time import monotonic

from kvorum.file_mirror.target import Target
from kvorum.schemas.instances import InstanceState, Stuck
from kvorum.util.text import printable
from kvorum.util.timed_commands import Finished, run_timed

RELOAD_INTERVAL_S = 1.0
"""The shortest time between the starts of two reloads."""
RELOAD_LIMIT_S = 600.0
"""It is long, because a reload can wait for a lock while other hosts take their turns."""
RETRY_S_MAX = 15.0
POLL_S = 1.0
"""How often the file is checked for edits, and a failed write is repeated."""

_log = logging.getLogger("kvorum.mirror")


def retry_delay_s(failures: int) -> float:
    """Return the time to wait after this many failures in a row."""
    return min(2.0 ** min(failures - 1, 16), RETRY_S_MAX)


def reload(command: str, target: Target, is_cancelled: Callable[[], bool]) -> Finished:
    variables = {"KVORUM_FILE": str(target.path)}
    finished = run_timed(
        command, limit_s=RELOAD_LIMIT_S, variables=variables, is_cancelled=is_cancelled
    )
    if finished.problem and finished.output:
        _log.warning("the reload printed:\n%s", printable(finished.output, keep=frozenset("\n\t")))
    return finished


class Installer:
    """Keeps the file equal to a content, and the program in step with the file.

    One thread calls :meth:`step`, at ``due_s`` and after ``wake``. A reload runs in another, so
    that a slow one delays no validation.
    """

    def __init__(self, target: Target, command: str | None, wake: Callable[[], None]) -> None:
        self._target = target
        self._command = command
        self._wake = wake
        self._content: bytes | None = None
        self._revision = 0  # The newest one that gives this content.
        self._written_revision = 0
        self._reloading_revision = 0
        self._reloaded_revision = 0
        self._reload_problem = ""
        self._reason = ""  # Why the file needs that content, for the log.
        self._write_error = ""
        self._poll_s = math.inf
        self._is_reload_owed = command is not None and target.is_reload_owed
        self._earliest_reload_s = -math.inf
        self._started_s = -math.inf
        self._failures = 0
        self._running: Future[Finished] | None = None
        self._thread = ThreadPoolExecutor(1, "kvorum: reload")
        self._closed = Event()

    @property
    def due_s(self) -> float:
        can_reload = self._is_reload_owed and self._running is None
        return min(self._poll_s, self._earliest_reload_s if can_reload else math.inf)

    @property
    def is_reloading(self) -> bool:
        return self._running is not None

    @property
    def revision_in_force(self) -> int:
        """The revision of the newest content that is written and reloaded, or 0."""
        is_reloaded = not (self._is_reload_owed or self.is_reloading)
        return self._written_revision if is_reloaded else self._reloaded_revision

    @property
    def stuck(self) -> Stuck | None:
        """Why the newest content is not in force, unless it is on its way."""
        if self._write_error:
            return Stuck(InstanceState.CANNOT_WRITE, self._revision, self._write_error)
        if self._reload_problem:
            return Stuck(InstanceState.RELOAD_FAILS, self._revision, f"it {self._reload_problem}")
        return None

    def install(self, content: bytes, revision: int) -> None:
        self._revision = revision
        if content != self._content:
            self._content = content
            self._reason = f"with the settings of revision {revision}"
            self._write()
        elif not self._write_error:
            self._written_revision = revision

    def step(self) -> None:
        if monotonic() >= self._poll_s:
            self._write()
        if self._running is not None and self._running.done():
            finished = self._running.result()
            self._running = None
            self._after_reload(finished)
        is_due = self._is_reload_owed and monotonic() >= self._earliest_reload_s
        if self._command is not None and is_due and self._running is None:
            self._is_reload_owed = False
            self._reloading_revision = self._written_revision
            self._started_s = monotonic()
            self._running = self._thread.submit(
                reload, self._command, self._target, self._closed.is_set
            )
            self._running.add_done_callback(lambda _running: self._wake())

    def close(self) -> None:
        """Kill a running reload, which the next start then repeats."""
        self._closed.set()
        self._thread.shutdown()

    def _write(self) -> None:
        assert self._content is not None, "polling starts with the first content"
        self._poll_s = monotonic() + POLL_S
        try:
            if (self._reason or self._target.may_be_edited) and not self._target.has(self._content):
                self._target.replace(self._content, needs_reload=self._command is not None)
                self._after_write()
        except OSError as error:
            if str(error.strerror) != self._write_error:
                _log.warning("cannot write %s: %s. Retrying", self._target.name, error.strerror)
            self._write_error = str(error.strerror)
        else:
            self._reason = self._write_error = ""
            self._written_revision = self._revision

    def _after_write(self) -> None:
        _log.info("wrote %s %s", self._target.name, self._reason or "again, because it was edited")
        self._reloaded_revision = self.revision_in_force
        self._is_reload_owed = self._command is not None
        self._reload_problem = ""
        self._failures = 0
        self._earliest_reload_s = self._started_s + RELOAD_INTERVAL_S

    def _after_reload(self, finished: Finished) -> None:
        if not finished.problem:
            self._reloaded_revision = self._reloading_revision
        if self._is_reload_owed:  # The file has changed again.
            return
        self._reload_problem = finished.problem
        if finished.problem:
            self._failures += 1
            delay_s = retry_delay_s(self._failures)
            _log.warning("the reload %s. Retrying in %g s", finished.problem, delay_s)
            self._is_reload_owed = True
            self._earliest_reload_s = monotonic() + delay_s
            return
        _log.info("reloaded %s", self._target.name)
        try:
            self._target.reloaded()
        except OSError as error:
            _log.warning("the next start will reload again: %s", printable(str(error)))
