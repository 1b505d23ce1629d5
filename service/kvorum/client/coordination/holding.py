"""Who holds a lock, a leadership or a semaphore's permit. No I/O.

Each ``acquire()`` queues in the cluster, and gets an acquisition with its own token, fence and
``lost`` event. It returns an object that stands for that acquisition alone, in any task or thread.
On the shared object, a task or thread that has called ``acquire()`` means its own acquisition, even
after that has ended, and an ``on_lost`` callback means the lost one. Any other caller means the
latest acquisition if only one task or thread has ever acquired, or if all are released, and
otherwise gets a ``RuntimeError``. A token or fence must never reach a former holder, so from the
object's second acquisition on, only the caller that acquired gets one, and a thread that may belong
to a pool only within its ``with`` block.
"""

import os
import weakref
from collections.abc import Callable
from itertools import count
from typing import Any

from kvorum.client.coordination.leasing import ClaimPlan, HeldEntry, Holder
from kvorum.client.txn import key

type Caller = object
"""The identity of a task or thread, from ``current_caller``. It is only referenced weakly."""


class Acquisition:
    """One completed acquisition. ``plan`` knows of requests that may still be applied."""

    def __init__(
        self,
        caller: Caller,
        holder: Holder[Any],
        plan: ClaimPlan,
        token: int,
        on_lost: Callable[[], object] | None,
    ) -> None:
        self.caller = weakref.ref(caller)
        self.holder = holder
        self.plan = plan
        self.token = token
        self.fence = key(plan.key).create_revision == token
        self.entry = HeldEntry(plan, holder.lost, on_lost)
        self._pid = os.getpid()

    @property
    def is_released(self) -> bool:
        return self.holder.claim is None

    @property
    def is_inherited(self) -> bool:
        """Whether it belongs to the parent of this process."""
        return self._pid != os.getpid()


class Acquisitions[A: Acquisition]:
    """The acquisitions of one shared object, and their callers.

    It is thread-safe without a lock, so a signal handler can use it.
    """

    def __init__(self, description: str) -> None:
        self.latest: A | None = None
        self._description = description
        # These two are ordered sets, from which only one thread can pop an item.
        self._unreleased: dict[A, bool] = {}
        self._open_blocks: dict[A, bool] = {}
        self._latest_of: weakref.WeakKeyDictionary[Caller, A | None] = weakref.WeakKeyDictionary()
        self._first_caller: dict[int, weakref.ref[Caller]] = {}  # Keyed by process ID.
        self._has_several_callers = False
        self._numbers = count()
        self._has_several_acquisitions = False

    def begin(self, caller: Caller) -> None:
        """Record a call of ``acquire()``. If it fails, its caller cannot release another's."""
        self._latest_of.setdefault(caller, None)

    def add(self, acquisition: A, caller: Caller) -> None:
        if next(self._numbers):
            self._has_several_acquisitions = True
        first = self._first_caller.setdefault(os.getpid(), acquisition.caller)
        if first() is not caller:
            self._has_several_callers = True
        self._unreleased[acquisition] = True
        self._latest_of[caller] = self.latest = acquisition

    def end(self, acquisition: A) -> bool:
        """Record a release. Return whether the caller has to remove the entry from the queue."""
        if not self._unreleased.pop(acquisition, False):
            return False
        acquisition.holder.claim = None
        acquisition.entry.stop_watching()
        return not acquisition.is_inherited

    def unreleased(self) -> list[A]:
        """Return this process's acquisitions that are held or lost, oldest first."""
        return [each for each in tuple(self._unreleased) if not each.is_inherited]

    def own(self, caller: Caller) -> list[A]:
        """Return the unreleased acquisitions that this task or thread has made itself."""
        return [each for each in self.unreleased() if each.caller() is caller]

    def meant_by(self, caller: Caller) -> A | None:
        """Return the acquisition that a call on the shared object refers to, if there is one.

        Of several, such as a semaphore's permits, that is a lost one, or else the latest.
        """
        candidates = self.own(caller)
        if not candidates:
            if caller in self._latest_of:
                return self._latest_of[caller]
            candidates = self.unreleased()
            if not candidates:
                return self.latest
            if self._has_several_callers:
                raise self._ambiguous("several tasks or threads have acquired it, but not this one")
        return next((each for each in candidates if not each.holder.is_held), candidates[-1])

    def fenced_by(self, caller: Caller, *, may_be_pooled: bool) -> A | None:
        """Like :meth:`meant_by`, but raise if a former holder could be the one that asks."""
        meant = self.meant_by(caller)
        if meant is None or meant.is_released or not self._has_several_acquisitions:
            return meant
        if caller not in self._latest_of:
            raise self._ambiguous("this task or thread may work for a former holder")
        # While a job is in a block, its thread runs no other job.
        if may_be_pooled and meant.caller() is caller and not self.is_in_block(meant):
            raise self._ambiguous("a pool's thread may also work for a former holder")
        return meant

    def bind(self, caller: Caller, token: int) -> None:
        """Let the task or thread of an ``on_lost`` callback refer to the lost acquisition."""
        lost = (each for each in self.unreleased() if each.token == token)
        self._latest_of[caller] = next(lost, None)

    def enter_block(self, acquisition: A) -> None:
        self._open_blocks[acquisition] = True

    def is_in_block(self, acquisition: A) -> bool:
        return acquisition in self._open_blocks

    def exit_block(self, caller: Caller, block: A | None = None) -> A | None:
        """Close ``block`` or the caller's innermost one, and return the acquisition to release.

        A framework can exit a block in another task or thread, if no second block is open.
        """
        if block is None:
            blocks = [each for each in tuple(self._open_blocks) if each.caller() is caller][-1:]
            blocks = blocks or [each for each in tuple(self._open_blocks) if not each.is_inherited]
            if len(blocks) > 1:
                raise self._ambiguous("several blocks are open, and none in this task or thread")
            if not blocks:
                return self.meant_by(caller)
            [block] = blocks
        self._open_blocks.pop(block, None)
        if block.is_released:  # Its caller may have acquired again within the block.
            return next((each for each in self.own(caller) if each.token > block.token), block)
        return block

    def _ambiguous(self, reason: str) -> RuntimeError:
        return RuntimeError(
            f"it is unknown which acquisition of {self._description} is meant, because {reason}: "
            "use the object that acquire() or `with` returns"
        )
