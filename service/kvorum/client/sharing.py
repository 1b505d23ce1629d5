"""Which of the tasks or threads that share a lock or semaphore a call belongs to. No I/O.

Every caller queues in the cluster, and has its own token and ``lost`` event. The shared object
keeps them for one caller, and a copy of it does so for each further one.

As in the standard library, one task or thread may release what another has acquired. Frameworks
even enter a block in one thread and leave it in another.
"""

from contextlib import suppress
from contextvars import ContextVar
from typing import TypeVar

H = TypeVar("H")


class Caller:
    """A task or thread in one context. A pool's thread is a new caller in each copied context."""

    def __init__(self, runner: object) -> None:
        self.runner = runner


_caller: ContextVar[Caller | None] = ContextVar("kvorum_caller", default=None)
"""The last caller that acquired something in this context. A new task inherits its parent's."""


def identify_caller(runner: object) -> Caller:
    """Return the caller for ``runner``, which identifies the running task or thread."""
    caller = _caller.get()
    if caller is None or caller.runner != runner:
        _caller.set(caller := Caller(runner))
    return caller


def own_holders(holders: dict[H, Caller]) -> list[H]:
    """Return those of ``holders`` that the running code has acquired, in order."""
    return [holder for holder, caller in holders.items() if caller is _caller.get()]


class Blocks:
    """The callers that are in a ``with`` block of one object.

    It is thread-safe without a lock, so a signal handler can use it.
    """

    def __init__(self) -> None:
        self._callers: list[Caller | None] = []

    def enter(self) -> None:
        self._callers.append(_caller.get())

    def leave(self) -> None:
        """End the caller's block, or the oldest one if another task or thread has entered it."""
        for caller in (_caller.get(), *self._callers):
            with suppress(ValueError):
                self._callers.remove(caller)
                return

    def release_order(self, holders: dict[H, Caller], *, is_exit: bool) -> list[H]:
        """Return the holders that the running code may release, the best choice first.

        The exit of a block never releases the holder of another caller's block.
        """
        own = own_holders(holders)
        outside = [holder for holder, caller in holders.items() if caller not in self._callers]
        return [*reversed(own), *outside] if is_exit else [*own, *outside, *holders]
