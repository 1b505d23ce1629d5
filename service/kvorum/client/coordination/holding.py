"""Who holds a lock, a leadership or a semaphore's permit. No I/O.

Several tasks or threads, the *callers*, can share one lock object. Each ``acquire()`` queues in the
cluster and gets an acquisition with its own token, fence and ``lost`` event. It returns an object
that always refers to that acquisition. This module decides which acquisition a call on the *shared*
object refers to:

- For a caller that has called ``acquire()``, it is that caller's own, even after it has ended.
- In an ``on_lost`` callback, it is the lost one.
- For any other caller, it is the latest one, provided that only one caller has ever acquired, or
  that all acquisitions are released.

If no rule applies, the call raises ``RuntimeError``. It also raises in two ambiguous cases.

The first is a replaced acquisition. Suppose that task A acquires, and that task B later acquires
again on its behalf, for example to campaign again. A call by A could now refer to either. B counts
as replacing A's acquisition if B has released it, or if it was lost outside a ``with`` block.

The second is a request for a token or a fence, which must never reach a former holder. Once the
object has been acquired twice, only a caller that has acquired gets them. A pool's thread runs the
jobs of many callers, so a thread that may belong to one gets them only inside its ``with`` block.
"""

import os
import weakref
from collections.abc import Callable
from itertools import count
from typing import Any

from kvorum.client.coordination.leasing import ClaimPlan, HeldEntry, Holder
from kvorum.client.txn import Comparison, key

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
        self.entry = HeldEntry(plan, holder.lost, on_lost)
        self.is_replaced = False
        """Whether another task or thread may have acquired again on behalf of its caller."""
        self.is_released_by_caller = False
        self._pid = os.getpid()

    @property
    def fence(self) -> Comparison:
        """The condition that its queue entry still exists."""
        return key(self.plan.key).create_revision == self.token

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
        self._replaced_by: weakref.WeakKeyDictionary[Caller, A] = weakref.WeakKeyDictionary()
        """The acquisition that each caller's next one replaces."""
        self._first_caller: dict[int, weakref.ref[Caller]] = {}  # Keyed by process ID.
        self._has_several_callers = False
        self._numbers = count()
        self._has_several_acquisitions = False

    def begin(self, caller: Caller, *, is_exclusive: bool) -> None:
        """Record a call of ``acquire()``. If it fails, its caller cannot release another's."""
        if (earlier := self._latest_of.get(caller)) is None or earlier.is_replaced:
            self._latest_of[caller] = None
        latest = self.latest
        if is_exclusive and latest and latest.caller() is not caller and self._is_orphaned(latest):
            self._replaced_by[caller] = latest

    def _is_orphaned(self, acquisition: A) -> bool:
        """Return whether it is lost, and its caller has neither released it nor a block open."""
        is_attended = acquisition.is_released_by_caller or self.is_in_block(acquisition)
        return acquisition.holder.lost.is_set() and not (is_attended or acquisition.is_inherited)

    def add(self, acquisition: A, caller: Caller) -> None:
        if next(self._numbers):
            self._has_several_acquisitions = True
        first = self._first_caller.setdefault(os.getpid(), acquisition.caller)
        if first() is not caller:
            self._has_several_callers = True
        if (replaced := self._replaced_by.pop(caller, None)) is not None:
            replaced.is_replaced = True
        self._unreleased[acquisition] = True
        self._latest_of[caller] = self.latest = acquisition

    def end(self, acquisition: A) -> bool:
        """Record a release. Return whether the caller has to remove the entry from the queue."""
        is_first = self._unreleased.pop(acquisition, False)
        acquisition.holder.claim = None
        acquisition.entry.stop_watching()
        return is_first and not acquisition.is_inherited

    def note_release(self, acquisition: A, caller: Caller) -> None:
        """Record that ``caller`` has released an acquisition, which may be another's."""
        if acquisition.caller() is caller:
            acquisition.is_released_by_caller = True
        else:
            self._replaced_by[caller] = acquisition

    def unreleased(self) -> list[A]:
        """Return this process's acquisitions that are held or lost, oldest first."""
        return [each for each in tuple(self._unreleased) if not each.is_inherited]

    def own(self, caller: Caller) -> list[A]:
        """Return the caller's own acquisitions that are neither released nor replaced."""
        return [each for each in self._current() if each.caller() is caller]

    def _current(self) -> list[A]:
        return [each for each in self.unreleased() if not each.is_replaced]

    def meant_by(self, caller: Caller) -> A | None:
        """Return the acquisition that a call on the shared object refers to, if there is one.

        Of several, such as a semaphore's permits, that is a lost one, or else the latest.
        """
        candidates = self.own(caller)
        if not candidates:
            if caller in self._latest_of:
                return self._unless_replaced(self._latest_of[caller], caller)
            candidates = self.unreleased()
            if not candidates:
                return self.latest
            if self._has_several_callers:
                raise self._ambiguous("several tasks or threads have acquired it, but not this one")
        return next((each for each in candidates if not each.holder.is_held), candidates[-1])

    def _unless_replaced(self, ended: A | None, caller: Caller) -> A | None:
        """Raise if the caller may mean either its own acquisition or the one that followed it."""
        if ended is None or ended.caller() is not caller or ended.is_released_by_caller:
            return ended
        if ended.is_replaced and self._current():
            raise self._ambiguous("another task or thread has acquired it again in its place")
        return ended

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

    def innermost_block(self, caller: Caller) -> A | None:
        """Return the acquisition of the block that the caller is about to exit, if one is open.

        A framework can exit a block in another task or thread, if no second block is open.
        """
        blocks = [each for each in tuple(self._open_blocks) if each.caller() is caller][-1:]
        blocks = blocks or [each for each in tuple(self._open_blocks) if not each.is_inherited]
        if len(blocks) > 1:
            raise self._ambiguous("several blocks are open, and none in this task or thread")
        return blocks[0] if blocks else None

    def close_block(self, block: A) -> None:
        self._open_blocks.pop(block, None)

    def exit_block(self, caller: Caller, block: A | None, *, is_tied: bool) -> A | None:
        """Close ``block``, and return the acquisition to release. This is safe to repeat."""
        if block is None:
            return self.meant_by(caller)
        self.close_block(block)
        if block.is_released:  # Its caller may have acquired again within the block.
            later = next((each for each in self.own(caller) if each.token > block.token), None)
            return later or (block if is_tied else self._unless_replaced(block, caller))
        return block

    def _ambiguous(self, reason: str) -> RuntimeError:
        return RuntimeError(
            f"it is unknown which acquisition of {self._description} is meant, because {reason}: "
            "use the object that acquire() or `with` returns"
        )
