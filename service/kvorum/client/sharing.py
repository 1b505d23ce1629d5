"""Which acquisition of a shared lock, election or semaphore a call refers to. No I/O.

Every caller queues in the cluster, so each acquisition has its own token and ``lost`` event. Each
object has a table of the acquisitions that it can stand for, and two rules apply:

1. ``acquire()`` returns a new object, whose table has only that acquisition.
2. On the shared object, the task or thread that made an acquisition gets that one. Any other caller
   is unknown, and gets the result that is safe for every acquisition that it could own.

Unknown callers are common. ``asyncio.wait_for`` acquires in a task of its own on Python 3.11, a
pool runs each job in any thread, and frameworks enter a block in one thread and exit it in another.

For example, the workers A and B both acquire through ``wait_for``:

    event                        table            the shared object's fence
    A acquires                   a                passes
    a is lost, and B acquires    a, b             fails, because the caller could be A
    one of them releases         b, doubting a    fails, because A could still be working
    the other one releases       empty            fails
    C acquires                   c                passes

The first release ends ``a`` even if B called it, because ending ``b`` would free the lock while B
might be working. The remaining acquisitions then inherit the doubt, because A could be the caller
that is left. They pass it on for as long as unknown callers release them.

The tables are thread-safe without a lock, so a signal handler can use them.
"""

import inspect
import os
import sys
import threading
import weakref
from collections.abc import Callable, Collection
from contextvars import ContextVar
from types import FrameType
from typing import Any, Generic, TypeVar

from kvorum.client.leasing import Holder
from kvorum.client.txn import Comparison

# --- Callers ---------------------------------------------------------------------------------

Runner = int | weakref.ref[Any] | None
"""The ID of a thread, or a weak reference to a task."""

_POOL_MODULES = ("concurrent.futures.thread", "multiprocessing.pool")


class _Caller:
    """A task or thread in one context. A pool's thread is a new caller in each copied context."""

    def __init__(self, runner: Runner) -> None:
        self.runner = runner
        self.last: weakref.WeakKeyDictionary[Acquisitions[Any], Any] = weakref.WeakKeyDictionary()
        """Its last acquisition in each table."""


_caller: ContextVar[_Caller | None] = ContextVar("kvorum_caller", default=None)
"""The last caller that acquired something in this context. A new task inherits its parent's."""

_notified: ContextVar["Origin | None"] = ContextVar("kvorum_notified", default=None)
"""The origin of the acquisition whose loss the running ``on_lost`` callback reports."""


def _pool_job(frame: FrameType | None) -> FrameType | None:
    """Return the first frame of the thread pool job that ``frame`` belongs to, if any.

    A pool's thread keeps its context between jobs, although they come from different callers.
    """
    while frame is not None and frame.f_back is not None:
        if frame.f_back.f_globals.get("__name__") in _POOL_MODULES:
            return frame
        frame = frame.f_back
    return None


class Origin:
    """The code that calls ``acquire()``. Creating it marks the current context as that caller's.

    ``is_alone`` says that the object had no holder at the time of the call.
    """

    def __init__(self, runner: Runner, *, is_alone: bool) -> None:
        self.parent = _caller.get()
        is_known = self.parent is not None and self.parent.runner == runner
        self.caller = self.parent if self.parent and is_known else _Caller(runner)
        self.job = _pool_job(inspect.currentframe())
        self.pid = os.getpid()
        self.is_alone = is_alone
        self._thread = threading.current_thread()
        _caller.set(self.caller)

    def notify(self, on_lost: Callable[[], object]) -> object:
        """Call ``on_lost`` so that its calls on the shared object refer to this acquisition."""
        _notified.set(self)
        return on_lost()

    def is_same_caller(self, other: "Origin") -> bool:
        return (self.caller, self.job, self.pid) == (other.caller, other.job, other.pid)

    def is_running(self, runner: Runner) -> bool:
        """Return whether this is the running code, whose task or thread is ``runner``."""
        if self.caller is not _caller.get() or self.caller.runner != runner:
            return False
        return self.job is _pool_job(inspect.currentframe())

    def has_started(self, runner: Runner) -> bool:
        """Return whether the running code is another task or thread with this one's context."""
        return self.caller is _caller.get() and self.caller.runner != runner

    @property
    def has_finished(self) -> bool:
        """Whether the task, thread or pool job has returned, and so has handed its result over."""
        runner = self.caller.runner
        if isinstance(runner, weakref.ref):
            task = runner()
            return task is None or task.done()
        if runner is None or self.job is None:
            return self._thread not in threading.enumerate()
        return self.job is not _pool_job(sys._current_frames().get(runner))  # noqa: SLF001  # documented


# --- Acquisitions ----------------------------------------------------------------------------


class Acquisition:
    """One completed acquisition, which is live until it is released.

    Attributes:
        was_chosen: Whether an unknown caller ended it, which could have owned another one.
        is_in_doubt: Whether it has ended, may have been lost, and may still have a working owner.
    """

    def __init__(
        self, origin: Origin, holder: Holder[Any], lease_id: str, token: int, fence: Comparison
    ) -> None:
        self.origin = origin
        self.holder = holder
        self.lease_id = lease_id
        self.token = token
        self.fence = fence
        self.was_chosen = False
        self.is_in_doubt = False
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
        try:
            self._until_ended.pop()
        except IndexError:
            return False
        self.holder.claim = None
        return True

    def may_be_taken_over(self, earlier: "Acquisition") -> bool:
        """Return whether the owner of ``earlier`` may now be using this one."""
        return self.is_live and (self.origin.has_finished or self.continues(earlier))

    def continues(self, earlier: "Acquisition") -> bool:
        """Return whether the owner of ``earlier`` made this one, or had it made.

        A thread does not inherit a context, so its acquisition counts if it had no competitor.
        """
        origin = self.origin
        if origin.is_same_caller(earlier.origin):
            return True
        if isinstance(origin.caller.runner, int):
            is_delegated = origin.is_alone and self.token > earlier.token
        else:
            is_delegated = origin.parent is earlier.origin.caller
        return is_delegated and origin.has_finished


A = TypeVar("A", bound=Acquisition)


def _release_order(acquisition: Acquisition) -> tuple[bool, bool, int]:
    """Put lost acquisitions first, then those that no block will release, then the oldest."""
    return acquisition.holder.is_held, acquisition.is_in_block, acquisition.token


class Acquisitions(Generic[A]):
    """The acquisitions that one object can stand for."""

    def __init__(self) -> None:
        self._open: dict[A, set[A]] = {}  # Those that are live or in a block, with their doubts.
        self._last: A | None = None

    def add(self, acquisition: A) -> None:
        self._open[acquisition] = set()
        self._last = acquisition
        acquisition.origin.caller.last[self] = acquisition
        for other in tuple(self._open):
            if other.origin.pid != acquisition.origin.pid:  # It belongs to the parent process.
                self._open.pop(other, None)
        self.prune()

    def prune(self) -> None:
        """Remove the acquisitions that have ended and whose blocks have exited."""
        for each in tuple(self._open):
            if not (each.is_live or each.is_in_block):
                self._open.pop(each, None)
                each.origin.parent = None
                if not each.is_in_doubt:
                    each.origin.job = None  # The frame would keep the job's variables alive.

    def is_held_by(self, origin: Origin) -> bool:
        """Return whether this task, thread or pool job has an acquisition that is live."""
        return any(each.origin.is_same_caller(origin) for each in self.live())

    def of_caller(self, runner: Runner) -> list[A]:
        """Return every acquisition that the running code could own, lost ones first.

        That includes its last one after the release, unless it could have a newer one.
        """
        if own := self._own(runner):
            return sorted(own, key=_release_order)
        found = self._possible(runner)
        doubts = {doubt for each in found for doubt in tuple(self._open.get(each, ()))}
        found += [doubt for doubt in doubts if doubt.is_in_doubt and doubt not in found]
        former = self._former(runner)
        if former is not None and not any(each.may_be_taken_over(former) for each in found):
            found.append(former)
        if not found and self._last is not None:
            return [self._last]
        return sorted(found, key=_release_order)

    def choices(self, runner: Runner) -> list[A]:
        """Return the live acquisitions that an unknown caller could own, if there are several."""
        if self._own(runner):
            return []
        live = [each for each in self._possible(runner) if each.is_live]
        return live if len(live) > 1 else []

    def release(self, runner: Runner, confirmed: Collection[A] = ()) -> A | None:
        """End the acquisition that a ``release()`` by the running code refers to, and return it.

        ``confirmed`` are those that the cluster has just reported as held. If the caller is unknown
        and another one is chosen, it counts as lost, because its holder may not have noticed yet.
        """
        if own := self._own(runner):
            ended = next((each for each in sorted(own, key=_release_order) if each.end()), None)
            if ended is not None and ended.origin.is_running(runner) and not ended.is_in_block:
                ended.is_in_doubt = False  # Its owner has stopped working.
            return ended
        former = self._former(runner)
        if former is not None and former.is_in_doubt and former.origin.is_running(runner):
            former.is_in_doubt = False
            if not former.was_chosen:  # Another caller has released it after its loss.
                return self._end_one_of(self._successors(former), confirmed)
        live = [each for each in self._possible(runner) if each.is_live]
        return self._end_one_of(live, confirmed)

    def exit_block(self, runner: Runner, confirmed: Collection[A]) -> A | None:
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
        if block.was_chosen:  # That caller's own acquisition is left, and no block will end it.
            outside = [each for each in self.live() if not each.is_in_block]
            handed_over = [each for each in outside if each.origin.has_finished]
            return self._end_one_of(handed_over, confirmed)
        return None

    def live(self) -> list[A]:
        return [each for each in tuple(self._open) if each.is_live]

    def _successors(self, ended: A) -> list[A]:
        """Return what the owner of an ended acquisition has acquired since."""
        return [each for each in self.live() if not each.is_in_block and each.continues(ended)]

    def _empty_blocks(self) -> list[A]:
        """Return the ended acquisitions of blocks that are still running, and hold nothing."""
        ended = [each for each in tuple(self._open) if each.is_in_block and not each.is_live]
        return [each for each in ended if not self._successors(each)]

    def _own(self, runner: Runner) -> list[A]:
        """Return the acquisitions that the running code has made itself, or is notified about."""
        live = self.live()
        return (
            [each for each in live if each.origin.is_running(runner)]
            or [each for each in live if each.origin is _notified.get()]
            or [each for each in self._empty_blocks() if each.origin.is_running(runner)]
        )

    def _former(self, runner: Runner) -> A | None:
        """Return the last acquisition of the running code or of its parent, if it has ended."""
        caller = _caller.get()
        last: A | None = None if caller is None else caller.last.get(self)
        if last is None or last.is_live:
            return None
        return last if last.origin.is_running(runner) or last.origin.has_started(runner) else None

    def _possible(self, runner: Runner) -> list[A]:
        """Return the acquisitions that an unknown caller could own.

        A task that a holder has started does not work for the block of another holder.
        """
        live = self.live()
        empty = self._empty_blocks()
        if inherited := [each for each in live + empty if each.origin.has_started(runner)]:
            outside = [each for each in live if not each.is_in_block and each not in inherited]
            return inherited + outside
        return live + [each for each in empty if each.is_in_doubt]

    def _end_one_of(self, candidates: list[A], confirmed: Collection[A]) -> A | None:
        """End the acquisition whose end is safe whichever of ``candidates`` the caller owns."""
        for chosen in sorted(candidates, key=_release_order):
            self._pass_on_doubt(chosen, candidates, confirmed)
            if chosen.end():
                return chosen
        return None

    def _pass_on_doubt(self, chosen: A, candidates: list[A], confirmed: Collection[A]) -> None:
        """Record that the owner of ``chosen`` may keep working in place of another owner."""
        others = [each for each in candidates if each is not chosen]
        if others and chosen.is_live:
            chosen.was_chosen = True
            if chosen not in confirmed:
                chosen.holder.lost.set()
            chosen.is_in_doubt = not chosen.holder.is_held
        for other in others:
            doubts = (chosen, *self._open.get(chosen, ()), *self._open.get(other, ()))
            self._open[other] = {doubt for doubt in doubts if doubt.is_in_doubt}

    def _close_block(self, runner: Runner, confirmed: Collection[A]) -> A | None:
        """Close the caller's innermost block. For an unknown caller, choose as in a release."""
        while blocks := [each for each in tuple(self._open) if each.is_in_block]:
            own = [each for each in blocks if each.origin.is_running(runner)]
            own = own or [each for each in blocks if each.origin.has_started(runner)]
            block = own[-1] if own else min(blocks, key=_release_order)
            if not own:
                self._pass_on_doubt(block, blocks, confirmed)
            if block.exit_block():
                return block
        return None
