"""The work that a mirror's threads hand to the main thread."""

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, SimpleQueue

type Work = Callable[[], object]


class WorkQueue:
    """Two queues, of which that for stored changes goes before that for questions.

    The mirror's ``read_ahead`` bounds the first. Each thread waits for its question's answer, which
    bounds the second.
    """

    def __init__(self) -> None:
        self._changes: deque[Work] = deque()
        self._questions: deque[Work] = deque()
        self._wakeups = SimpleQueue[None]()  # A signal's exception cannot leave it locked.

    @property
    def has_changes(self) -> bool:
        return bool(self._changes)

    @property
    def has_question(self) -> bool:
        return bool(self._questions)

    # --- Any thread --------------------------------------------------------------------------

    def wake(self) -> None:
        self._wakeups.put(None)

    def put(self, work: Work, *, is_question: bool = False) -> None:
        (self._questions if is_question else self._changes).append(work)
        self.wake()

    def call[T](self, work: Callable[[], T], *, is_question: bool) -> T:
        """Wait for the result of some work. Its exception is raised in the main thread instead."""
        result = Future[T]()
        self.put(lambda: result.set_result(work()), is_question=is_question)
        return result.result()

    # --- The main thread ---------------------------------------------------------------------

    def wait(self, timeout_s: float) -> None:
        """Wait until there is work, or :meth:`wake` is called."""
        with suppress(Empty):
            self._wakeups.get(timeout=0 if self._changes or self._questions else timeout_s)
        for _ in range(self._wakeups.qsize()):
            self._wakeups.get()

    def do_changes(self) -> None:
        """Do the work for stored changes that is queued now."""
        for _ in range(len(self._changes)):
            self._changes.popleft()()

    def answer_question(self) -> None:
        self._questions.popleft()()
