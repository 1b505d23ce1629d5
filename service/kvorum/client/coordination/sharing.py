"""Which acquisition of a shared lock, election or semaphore a call refers to. No I/O.

Every caller queues in the cluster, so each acquisition has its own token and ``lost`` event.
``acquire()`` returns a new object that stands for that acquisition alone, which is the only form
that the manual guarantees. The rules below are for programs that use the shared object instead.
**They are frozen:** each refinement changes the result of some released program, and the returned
object is the answer to any further case.

1. The task or thread that made an acquisition is its owner, and gets that one. So does its
   ``on_lost`` callback. A pool's job counts as the owner only until it has released.
2. Once that acquisition has ended, its owner still gets it, so a former holder fails the fence.
   The owner moves on only to an acquisition that *continues* its own.
3. A second ``release()`` never ends the ``with`` block of another caller.
4. Any other caller is unknown, and gets the result that is safe for every acquisition that it could
   own: the lowest token, a ``lost`` event that is set once any is lost, and a fence that passes
   only if all would. Its ``release()`` ends a lost acquisition first, and otherwise the oldest. One
   that a ``with`` block will end comes last.

Continuing an acquisition
-------------------------

An acquisition continues an earlier one only if it was made by the earlier one's owner, or by the
caller that released it, with no other caller waiting or holding in between. For example, a main
task stays the leader if a background task releases after each loss, and campaigns again.

A task or thread that acquires and then returns has acted on behalf of another caller, and counts as
that caller:

- A task acts for the callers whose context it has inherited. If the owner is one of them, others
  may have held the lock in between. So a former holder passes the fence of a task that it has
  started, if that task acquires through ``wait_for``.
- A pool's job has no such context, so it counts only if there was no other caller in between.
- A thread that has exited could have acted for any former holder, and all of them get its
  acquisition, because released programs depend on that.

Unknown callers
---------------

These are common. ``asyncio.wait_for`` acquires in a task of its own on Python 3.11, a pool runs
each job in any thread, and frameworks enter a block in one thread and exit it in another.

For example, the workers A and B both acquire through ``wait_for``:

    event                        table            the shared object's fence
    A acquires                   a                passes
    a is lost, and B acquires    a, b             fails, because the caller could be A
    one of them releases         b (a in doubt)   fails, because A could still be working
    the other one releases       empty            fails
    C acquires                   c                passes

The first release ends ``a`` even if B called it, because ending ``b`` would free the lock while B
might be working. From then on, a caller that could own ``b`` could also be A, so the table records
with ``b`` that ``a`` is in doubt: it has ended, but its owner may still be working. That record is
copied to the remaining acquisitions for as long as unknown callers release, which on a semaphore
that always has a holder is forever. Such releases can also leave an acquisition held, with a
warning, if other callers use blocks or returned objects. An application's own worker loop is one
caller for all its jobs.

The tables are thread-safe without a lock, so a signal handler can use them.
"""

import weakref
from collections.abc import Callable, Collection
from contextvars import Context, ContextVar, copy_context
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, cast

from kvorum.client.coordination.callers import (
    Caller,
    CallSite,
    TaskOrThread,
    acquirer,
    mark_context,
    releaser,
)
from kvorum.client.coordination.leasing import Holder
from kvorum.client.txn import Comparison

_notified: ContextVar["Acquisition | None"] = ContextVar("kvorum_notified", default=None)
"""The acquisition whose loss the running ``on_lost`` callback reports."""


def notify(acquisition: "weakref.ref[Acquisition]", on_lost: Callable[[], object]) -> object:
    """Call ``on_lost`` so that its calls on the shared object refer to this acquisition."""
    _notified.set(acquisition())
    return on_lost()


def background_context(origin: CallSite) -> Context:
    """Return the context for an acquisition's keep-alives, which keeps no caller in a table."""
    context = copy_context()
    context.run(acquirer.set, origin.caller)
    context.run(_notified.set, None)
    return context


@dataclass(frozen=True)
class Attempt:
    """What a call of ``acquire()`` found when it began.

    Attributes:
        previous: The last acquisition, if all had been released.
        is_by_releaser: Whether the caller had released ``previous``.
        is_for_releaser: Whether the caller was started by the one that had.
    """

    origin: CallSite
    previous: "Acquisition | None"
    is_by_releaser: bool
    is_for_releaser: bool


class Acquisition:
    """One completed acquisition, which is live until it is released.

    Acquisitions that follow each other without another caller in between form a series, in which
    each continues all earlier ones.

    Attributes:
        ended_by_unknown: Whether an unknown caller ended it, which could have owned another one.
        is_in_doubt: Whether it has ended, may have been lost, and may still have a working owner.
    """

    def __init__(
        self, origin: CallSite, holder: Holder[Any], lease_id: str, token: int, fence: Comparison
    ) -> None:
        self.origin = origin
        self.holder = holder
        self.lease_id = lease_id
        self.token = token
        self.fence = fence
        self.ended_by_unknown = False
        self.is_in_doubt = False
        self._series: Acquisition | None = None  # The first of the series that it may belong to.
        self._is_for_another = False  # Whether it belongs to the series only once handed over.
        self._was_handed_over = False
        # These two lists have at most one item, which only one thread can pop.
        self._until_ended = [token]
        self._until_exit: list[int] = []

    @property
    def is_in_block(self) -> bool:
        """Whether it was made by a ``with`` block that has not exited yet."""
        return bool(self._until_exit)

    def enter_block(self) -> None:
        self._until_exit.append(self.token)

    def exit_block(self) -> bool:
        """Close its block. Return False if another caller has closed it first."""
        try:
            self._until_exit.pop()
        except IndexError:
            return False
        return True

    @property
    def is_live(self) -> bool:
        return bool(self._until_ended)

    def end(self) -> bool:
        """Stop counting as a holder. Return False if another caller has ended it first."""
        self.is_in_doubt |= self.is_live and not self.holder.is_held
        self._was_handed_over = self.is_handed_over
        try:
            self._until_ended.pop()
        except IndexError:
            return False
        self.holder.claim = None
        if self.first is self:
            self._series = None  # It would keep all earlier series in memory.
        return True

    @property
    def is_handed_over(self) -> bool:
        """Whether the code that made it has returned without releasing it."""
        return self.origin.has_finished if self.is_live else self._was_handed_over

    @property
    def first(self) -> "Acquisition":
        """The first acquisition of its series."""
        if self._series is None or (self._is_for_another and not self.is_handed_over):
            return self
        return self._series

    def follow(self, previous: "Acquisition", attempt: Attempt) -> None:
        """Join the series of ``previous``, if its owner or releaser made this one or had it made.

        There must have been no other acquisition in between.
        """
        origin = self.origin
        is_thread = isinstance(origin.caller.runner, int)
        if attempt.is_by_releaser or origin.is_same_caller(previous.origin):
            self._series = previous.first
        elif attempt.is_for_releaser or origin.descends_from(previous.origin) or is_thread:
            self._is_for_another = True
            self._series = previous.first

    def continues(self, earlier: "Acquisition") -> bool:
        """Return whether the owner of ``earlier``, which has ended, now stands for this one."""
        first = self.first
        if first is earlier.first:
            return True
        return self.is_by_owner_of(earlier) or first.is_by_owner_of(earlier)

    def is_by_owner_of(self, earlier: "Acquisition") -> bool:
        """Return whether the owner of ``earlier`` has made it, or has had it made."""
        if self.origin.is_same_caller(earlier.origin):
            return True
        return self.origin.descends_from(earlier.origin) and self.is_handed_over

    def may_replace(self, former: "Acquisition") -> bool:
        """Return whether the owner of ``former``, which has ended, may now be using this one."""
        origin = self.origin
        is_own_thread = isinstance(origin.caller.runner, int) and origin.job is None
        return self.is_live and (self.continues(former) or (is_own_thread and origin.has_finished))


A = TypeVar("A", bound=Acquisition)


def _release_order(acquisition: Acquisition) -> tuple[bool, bool, int]:
    """Put lost acquisitions first, then those that no block will release, then the oldest."""
    return acquisition.holder.is_held, acquisition.is_in_block, acquisition.token


def _is_block_of_another(
    acquisition: Acquisition, former: Acquisition | None, runner: TaskOrThread
) -> bool:
    """Return whether a block holds it that neither is the running code's, nor has started it."""
    if former is not None and acquisition.is_handed_over and acquisition.continues(former):
        return False  # A task or thread has entered the block on its behalf.
    is_held_by_block = acquisition.is_in_block and acquisition.holder.is_held
    return is_held_by_block and not acquisition.origin.has_started(runner)


class Acquisitions(Generic[A]):
    """The acquisitions that one object can stand for."""

    def __init__(self) -> None:
        self._open: dict[A, set[A]] = {}
        """Those that are live or in a block, with the ended ones that their caller could own."""
        self._last: A | None = None
        self._last_of: weakref.WeakKeyDictionary[Caller, A] = weakref.WeakKeyDictionary()
        self._ever_added: weakref.WeakSet[Acquisition] = weakref.WeakSet()
        self._releasers: weakref.WeakSet[Caller] = weakref.WeakSet()
        """The callers that have released an acquisition of their own, or one handed to them."""
        self._last_release: tuple[A, CallSite] | None = None

    def begin(self, runner: TaskOrThread) -> Attempt:
        """Mark the running code as a caller of ``acquire()``, and return what it finds."""
        previous = None if self.live() else self._last
        released, released_by = self._last_release or (None, None)
        if released is not previous:
            released_by = None
        return Attempt(
            CallSite(runner, acquirer),
            previous=previous,
            is_by_releaser=released_by is not None and released_by.is_running(runner),
            is_for_releaser=released_by is not None and released_by.has_started(runner),
        )

    def link(self, acquisition: A, attempt: Attempt) -> None:
        """Let a new acquisition follow the last one, unless another caller came in between."""
        previous = attempt.previous
        if previous is not None and attempt.previous is self._last:
            acquisition.follow(previous, attempt)

    def add(self, acquisition: A) -> None:
        """Record an acquisition that the running code has just made."""
        self._open[acquisition] = set()
        self._last = acquisition
        self._last_of[mark_context(acquirer, acquisition.origin.caller.runner)] = acquisition
        self._ever_added.add(acquisition)
        self._last_release = None
        for other in tuple(self._open):
            if other.origin.pid != acquisition.origin.pid:  # It belongs to the parent process.
                self._open.pop(other, None)
        self.prune()

    def record_release(self, ended: A, runner: TaskOrThread) -> None:
        """Record that the running code has just ended an acquisition."""
        is_owner = ended.origin.is_running(runner)
        if is_owner or (ended.is_handed_over and not ended.is_in_block):
            self._releasers.add(mark_context(releaser, runner))
        # An owner that continues no other caller needs no record, which would keep its job's frame.
        if not (is_owner and ended.first is ended):
            self._last_release = ended, CallSite(runner, releaser)

    def prune(self) -> None:
        """Remove the acquisitions that have ended and whose blocks have exited."""
        for acquisition in tuple(self._open):
            if not (acquisition.is_live or acquisition.is_in_block):
                self._open.pop(acquisition, None)
                if not acquisition.is_in_doubt:
                    acquisition.origin.job = None  # The frame would keep the job's variables alive.

    def is_held_by(self, origin: CallSite) -> bool:
        """Return whether this task, thread or pool job has an acquisition that is live."""
        return any(acquisition.origin.is_same_caller(origin) for acquisition in self.live())

    def of_caller(self, runner: TaskOrThread) -> list[A]:
        """Return every acquisition that the running code could own, lost ones first.

        That includes its last one after the release, unless it could have a newer one.
        """
        if own := self._own(runner):
            return sorted(own, key=_release_order)
        found = self._possible(runner)
        earlier = {ended for possible in found for ended in tuple(self._open.get(possible, ()))}
        found += [ended for ended in earlier if ended.is_in_doubt and ended not in found]
        former = self._former(runner)
        if former is not None and not any(acquisition.may_replace(former) for acquisition in found):
            found.append(former)
        if not found and self._last is not None:
            return [self._last]
        return sorted(found, key=_release_order)

    def candidates(self, runner: TaskOrThread) -> list[A]:
        """Return the live acquisitions that an unknown caller could own, if there are several."""
        if self._own(runner):
            return []
        live = [acquisition for acquisition in self._possible(runner) if acquisition.is_live]
        return live if len(live) > 1 else []

    def release(self, runner: TaskOrThread, confirmed: Collection[A] = ()) -> A | None:
        """End the acquisition that a ``release()`` by the running code refers to, and return it.

        ``confirmed`` are those that the cluster has just reported as held. If the caller is unknown
        and another one is chosen, it counts as lost, because its holder may not have noticed yet.
        """
        if own := self._own(runner):
            ended = next((mine for mine in sorted(own, key=_release_order) if mine.end()), None)
            if ended is not None and ended.origin.is_running(runner) and not ended.is_in_block:
                ended.is_in_doubt = False  # Its owner has stopped working.
            return ended
        former = self._former(runner)
        if former is not None and former.is_in_doubt and former.origin.is_running(runner):
            former.is_in_doubt = False
            if not former.ended_by_unknown:  # Another caller has released it after its loss.
                return self._end_one_of(self._successors(former), confirmed)
        live = [acquisition for acquisition in self._possible(runner) if acquisition.is_live]
        has_released = former is not None or releaser.get() in self._releasers
        if has_released and all(_is_block_of_another(other, former, runner) for other in live):
            return None
        return self._end_one_of(live, confirmed)

    def exit_block(self, runner: TaskOrThread, confirmed: Collection[A]) -> A | None:
        """Close the running code's block, and end and return the acquisition that it holds."""
        block = self._close_block(runner, confirmed)
        if block is None:  # As in ExitStack.push().
            return self.release(runner, confirmed)
        has_ended = block.end()
        if block.origin.is_running(runner):
            block.is_in_doubt = False  # Its owner has stopped working.
        if has_ended:
            return block
        if successors := self._successors(block):
            return self._end_one_of(successors, confirmed)
        if block.ended_by_unknown:  # That caller's own is left, and no block will end it.
            outside = [acquisition for acquisition in self.live() if not acquisition.is_in_block]
            handed_over = [other for other in outside if other.origin.has_finished]
            ended = self._end_one_of(handed_over, confirmed)
            if ended is not None:
                ended.ended_by_unknown = True  # Its owner, if another caller, gets a warning.
            return ended
        return None

    def live(self) -> list[A]:
        return [acquisition for acquisition in tuple(self._open) if acquisition.is_live]

    def _successors(self, ended: A) -> list[A]:
        """Return what the owner of an ended acquisition has acquired since."""
        return [later for later in self.live() if not later.is_in_block and later.continues(ended)]

    def _empty_blocks(self) -> list[A]:
        """Return the ended acquisitions of blocks that are still running, and hold nothing."""
        ended = [block for block in tuple(self._open) if block.is_in_block and not block.is_live]
        return [block for block in ended if not self._successors(block)]

    def _own(self, runner: TaskOrThread) -> list[A]:
        """Return the acquisitions that the running code has made itself, or is notified about."""
        live = self.live()
        return (
            [acquisition for acquisition in live if acquisition.origin.is_running(runner)]
            or [acquisition for acquisition in live if acquisition is _notified.get()]
            or [block for block in self._empty_blocks() if block.origin.is_running(runner)]
        )

    def _former(self, runner: TaskOrThread) -> A | None:
        """Return the last acquisition of the running code or of its parent, if it has ended.

        In an ``on_lost`` callback that has neither, it is the lost one.
        """
        caller = acquirer.get()
        last = None if caller is None else self._last_of.get(caller)
        if last is None:
            notified = _notified.get()
            last = cast("A", notified) if notified in self._ever_added else None
        elif not (last.origin.is_running(runner) or last.origin.has_started(runner)):
            return None
        return None if last is None or last.is_live else last

    def _possible(self, runner: TaskOrThread) -> list[A]:
        """Return the acquisitions that an unknown caller could own.

        A task that a holder has started does not work for the block of another holder.
        """
        live = self.live()
        empty = self._empty_blocks()
        if inherited := [parent for parent in live + empty if parent.origin.has_started(runner)]:
            outside = [other for other in live if not other.is_in_block and other not in inherited]
            return inherited + outside
        return live + [block for block in empty if block.is_in_doubt]

    def _end_one_of(self, candidates: list[A], confirmed: Collection[A]) -> A | None:
        """End the acquisition whose end is safe whichever of ``candidates`` the caller owns."""
        for chosen in sorted(candidates, key=_release_order):
            self._record_guess(chosen, candidates, confirmed)
            if chosen.end():
                return chosen
        return None

    def _record_guess(self, chosen: A, candidates: list[A], confirmed: Collection[A]) -> None:
        """Record that the owner of ``chosen`` may keep working in place of another owner."""
        others = [other for other in candidates if other is not chosen]
        if others and chosen.is_live:
            chosen.ended_by_unknown = True
            if chosen not in confirmed:
                chosen.holder.lost.set()
            chosen.is_in_doubt = not chosen.holder.is_held
        for other in others:
            earlier = (chosen, *self._open.get(chosen, ()), *self._open.get(other, ()))
            self._open[other] = {ended for ended in earlier if ended.is_in_doubt}

    def _close_block(self, runner: TaskOrThread, confirmed: Collection[A]) -> A | None:
        """Close the caller's innermost block. For an unknown caller, choose as in a release."""
        while blocks := [block for block in tuple(self._open) if block.is_in_block]:
            own = [block for block in blocks if block.origin.is_running(runner)]
            own = own or [block for block in blocks if block.origin.has_started(runner)]
            block = own[-1] if own else min(blocks, key=_release_order)
            if not own:
                self._record_guess(block, blocks, confirmed)
            if block.exit_block():
                return block
        return None
