# Generated from ../aio/claims.py by tools/generate_client.py.
"""Distributed locks, semaphores and leader elections.

:mod:`kvorum.client.coordination.holding` says which acquisition a call refers to.
"""

import threading
import weakref
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Any, Self

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.holding import Acquisition, Acquisitions, Caller
from kvorum.client.coordination.leasing import ClaimPlan, Holder, is_transient, process_name
from kvorum.client.coordination.semaphore import SemaphorePlan
from kvorum.client.errors import (
    ClientError,
    Conflict,
    DeadlineExceeded,
    InvalidRequest,
    LeaseNotFound,
    Taken,
)
from kvorum.client.log import log
from kvorum.client.model import Claim, ClaimQueue, Duration, Json, Observation
from kvorum.client.request import to_seconds
from kvorum.client.sync.background import is_interruption
from kvorum.client.sync.connections import Lost
from kvorum.client.sync.executor import Executor, Namespace
from kvorum.client.sync.lease import EntryChecks, LateRevocation, Lease, OnLost, OwnLease
from kvorum.client.sync.runtime import current_caller, may_be_pooled, wait_for
from kvorum.client.sync.streams import Items, Stream
from kvorum.client.txn import Comparison
from kvorum.client.wire import calls
from kvorum.client.wire.calls import QueueKind
from kvorum.client.wire.feeds import LeaderFeed, Pager
from kvorum.client.wire.retry import WRITE_RETRY_WINDOW_S


class _Waiting:
    """An acquisition in progress. Closing the client withdraws it, so that it blocks no others."""

    def __init__(self, executor: Executor, plan: ClaimPlan) -> None:
        self._executor = executor
        self._plan = plan

    def close(self) -> None:
        self._executor.run_cleanup(self._plan.withdrawal())


class _Unreleased(Holder[Lost]):
    """A queue entry whose release failed, and is retried after each keep-alive of its lease.

    It keeps owning the entry locally, because a late release would remove the next holder's entry.
    """

    def __init__(self, executor: Executor, plan: ClaimPlan, lost: Lost) -> None:
        super().__init__(lost)
        self._executor = executor
        self._withdrawn = plan
        self._late_s = lease_clock() + WRITE_RETRY_WINDOW_S  # No release is in flight after this.

    @property
    def is_over(self) -> bool:
        if self.lost.validity.is_inherited:  # A forked child does not retry the release.
            return lease_clock() >= self._late_s
        return self.lost.validity.is_released or self.lost.is_set()

    def retry_release(self, due_s: float) -> bool:
        try:
            for call in self._withdrawn.undo_calls():
                self._executor.run(call, due_s - lease_clock())
        except ClientError as error:
            if is_transient(error):
                return False
        self._executor.entry_owners.leave(self._withdrawn.entry, self)
        return True


class _Acquisition(Acquisition):
    """An acquisition with the background work by which its holder learns of a loss."""

    own_lease: OwnLease | None = None
    checks: EntryChecks | None = None


def _notify(table: weakref.ref[Acquisitions[_Acquisition]], token: int, on_lost: OnLost) -> object:
    """Call ``on_lost``. A strong reference would keep a lock that was dropped in its queue."""
    if (acquisitions := table()) is not None:
        acquisitions.bind(current_caller(), token)
    return on_lost()


class _Held:
    """The base of locks and leaderships, which use their own lease or one of the caller's.

    ``acquire()`` returns a shallow copy that is tied to one acquisition. The next acquisition can
    start while the last one is being released, and shares no state with it.
    """

    _kind = QueueKind.LOCK
    _limit = 1

    def __init__(
        self,
        executor: Executor,
        name: str,
        *,
        ttl_s: Duration,
        lease: Lease | str | None,
        value: Json,
        wait_s: Duration | None,
        on_lost: OnLost | None,
    ) -> None:
        wait_s = to_seconds(wait_s)
        calls.claim_path(self._kind, name)  # Rejects an invalid name early.
        if wait_s is not None and not wait_s >= 0:  # This includes NaN.
            raise InvalidRequest("wait_s must not be negative; use None to wait indefinitely")
        if not (on_lost is None or callable(on_lost)):
            raise TypeError(f"pass the on_lost function without calling it, not {on_lost!r}")
        self.name = name
        self.wait_s = wait_s
        self.value = value
        self._executor = executor
        self._description = f"the {self._kind.noun} {name!r}"
        self._ttl_s = to_seconds(ttl_s)
        self._given_lease_id = lease.id if isinstance(lease, Lease) else lease or ""
        self._shared_lease = lease if isinstance(lease, Lease) else None
        self._on_lost = on_lost
        self._acquisitions: Acquisitions[_Acquisition] = Acquisitions(self._description)
        self._tied_to: _Acquisition | None = None
        self._shared: Self | None = None  # The object of which this one is a copy.
        self._first_lost = self._new_lost()  # A program can keep it before it acquires.
        self._unused_lost = [self._first_lost]  # Only one thread can pop it.

    def _new_lost(self) -> Lost:
        lease = self._shared_lease
        return Lost() if lease is None or lease.lost.validity.is_inherited else Lost(lease.lost)

    def _new_plan(self) -> ClaimPlan:
        return ClaimPlan(
            self._kind, self.name, ttl_s=self._ttl_s, lease=self._given_lease_id, clock=lease_clock
        )

    def _meant(self) -> _Acquisition | None:
        return self._tied_to or self._acquisitions.meant_by(current_caller())

    def _fenced(self) -> _Acquisition | None:
        acquisitions, caller = self._acquisitions, current_caller()
        return self._tied_to or acquisitions.fenced_by(caller, may_be_pooled=may_be_pooled())

    def _unreleased(self, acquisition: _Acquisition | None) -> _Acquisition:
        if acquisition is None or acquisition.is_released:
            raise self._not_held()
        return acquisition

    def _not_held(self) -> RuntimeError:
        return RuntimeError(f"{self._description} is not held: acquire it first")

    @property
    def lost(self) -> Lost:
        """An event that is set once the lease may have expired, or an operator has released it."""
        acquisition = self._meant()
        return self._first_lost if acquisition is None else acquisition.holder.lost

    @property
    def token(self) -> int:
        """The fencing token, which increases with each holder.

        Raises ``RuntimeError`` if it is not held.
        """
        return self._unreleased(self._fenced()).token

    @property
    def lease_id(self) -> str:
        """The ID of the lease behind the lock or leadership. Raises ``RuntimeError`` if not held.

        Attach keys to this lease to have them deleted when it expires or is revoked.
        """
        return self._unreleased(self._meant()).plan.lease

    @property
    def still_held(self) -> Comparison:
        """A condition for ``txn(when=…)`` that holds only while this acquisition does.

        The cluster evaluates it when it applies the transaction, so a holder that was paused or
        partitioned cannot write after its successor. Raises ``RuntimeError`` if never acquired.
        """
        if (acquisition := self._fenced()) is None:
            raise self._not_held()
        return acquisition.fence

    @property
    def is_held(self) -> bool:
        """Whether the lock or leadership is held with a valid lease. False in a forked child."""
        acquisition = self._meant()
        return acquisition is not None and acquisition.holder.is_held

    def acquire(self) -> Self:
        """Wait for the lock or leadership, and return an object that stands for this acquisition.

        Callers that share this object take turns.

        Raises:
            Taken: Another holder still has it after ``wait_s``.
            LeaseNotFound: The caller's lease does not exist, or was lost during the wait.
            RuntimeError: This thread already holds this lock or leadership, so it would wait for
                itself. Or this object was itself returned by ``acquire()``.
        """
        caller = current_caller()
        self._check_acquirer(caller)
        self._acquisitions.begin(caller, is_exclusive=self._limit == 1)
        made: list[_Acquisition] = []
        try:
            return self._acquire_for(caller, made)
        except BaseException:
            self._drop(made[-1] if made else None)
            raise

    def _acquire_for(self, caller: Caller, made: list[_Acquisition]) -> Self:
        """Acquire for ``caller``, and return the object that stands for the acquisition.

        Each acquisition is also appended to ``made``. If a cancellation or a signal interrupts the
        return, :meth:`acquire` finds it there, and releases it.
        """
        started_s = lease_clock()
        while True:
            self._acquire(caller, started_s, made)
            acquisition = made[-1]
            self._acquisitions.add(acquisition, caller)
            self._mark_superseded()
            held = copy(self)
            held._tied_to, held._shared = acquisition, self  # noqa: SLF001  # of this class
            if not acquisition.holder.lost.is_set():
                return held
            held.release()  # It was lost before on_lost could be registered.
            if not self._replaces_lease():
                raise LeaseNotFound(f"the lease {acquisition.plan.lease} was lost during the wait")

    def _replaces_lease(self) -> bool:
        """Return whether to queue again with a new lease, if one is lost as the wait ends."""
        return not self._given_lease_id

    def _check_acquirer(self, caller: Caller) -> None:
        if self._tied_to is not None:
            raise RuntimeError(
                f"this object stands for one acquisition of {self._description}: release it, and "
                "acquire again through the object that the client returned"
            )
        own = [] if self._kind is QueueKind.SEMAPHORE else self._acquisitions.own(caller)
        if own and (self._acquisitions.is_in_block(own[-1]) or not may_be_pooled()):
            raise RuntimeError(f"this thread already holds {self._description}: release it first")
        if own:  # A pool may have acquired it for another caller, which will release it.
            log.info("waiting for %s, which this thread has acquired before", self._description)

    def _mark_superseded(self) -> None:
        """Mark the earlier acquisitions as lost, if there can be only one holder."""
        if self._limit == 1:
            unreleased = sorted(self._acquisitions.unreleased(), key=lambda each: each.token)
            for earlier in unreleased[:-1]:
                if earlier.holder.is_held:
                    earlier.entry.mark_removed()

    def _acquire(self, caller: Caller, started_s: float, made: list[_Acquisition]) -> None:
        plan, holder = self._new_plan(), Holder(self._new_lost())
        plan.started_s = started_s
        if self._given_lease_id and not self._executor.take_entry(plan.entry, holder, self.wait_s):
            raise Taken(
                f"{plan} is still held by another holder with the same lease after {plan.waited}"
            )
        try:
            claim = self._wait(plan)
            self._start_lost(holder)
            holder.claim = claim
            table = weakref.ref(self._acquisitions)
            on_lost = self._on_lost and partial(_notify, table, claim.token, self._on_lost)
            acquisition = _Acquisition(caller, holder, plan, claim.token, on_lost)
            self._watch(acquisition)
            made.append(acquisition)
        except BaseException as error:
            holder.claim = None
            never_reached = isinstance(error, ClientError) and not self._executor.router.was_reached
            if never_reached or plan.created_nothing(error):
                self._executor.entry_owners.leave(plan.entry, holder)
            elif not self._executor.entry_owners.is_displaced(plan.entry, holder):
                withdraw = partial(self._withdraw, plan, holder, error)
                self._executor.unwind(withdraw, plan.entry)
            raise

    def _watch(self, acquisition: _Acquisition) -> None:
        """Start the keep-alives or checks by which the holder learns that it has lost the lock."""
        holder = acquisition.holder
        entries = holder.lost.validity.entries
        if acquisition.plan.keeper is not None:
            acquisition.own_lease = OwnLease(self._executor, acquisition.plan.keeper, holder)
        elif self._shared_lease is None:
            acquisition.checks = EntryChecks(self._executor, entries)
            acquisition.checks.check_every(self._ttl_s / 3, is_wanted=weakref.ref(holder))
        entries[acquisition.entry.key] = acquisition.entry

    def _start_lost(self, holder: Holder[Lost]) -> None:
        """Give the first holder the event that was visible until now, and start its validity."""
        with suppress(IndexError):
            if not (first := self._unused_lost.pop()).is_set():
                holder.lost = first
        if self._shared_lease is None or self._shared_lease.lost.validity.is_inherited:
            holder.lost.validity.start()

    def _wait(self, plan: ClaimPlan) -> Claim:
        wait_s, since_s = self.wait_s, None
        if wait_s is not None:
            wait_s, since_s = max(0.0, plan.started_s + wait_s - lease_clock()), plan.started_s
        waiting = _Waiting(self._executor, plan)
        self._executor.adopt(waiting)
        try:
            flow = plan.acquire(process_name() if self.value is None else self.value, wait_s)
            claim = self._executor.run_flow(flow, f"acquiring {plan}", since_s)
        finally:
            self._executor.disown(waiting)
        self._executor.check_open()  # A concurrent close has withdrawn the entry.
        return claim

    def _withdraw(self, plan: ClaimPlan, holder: Holder[Lost], cause: BaseException) -> None:
        """Leave the queue. If the caller's time is used up, do so in the background if possible."""
        can_retry = plan.owns_lease or self._shared_lease is not None
        is_brief = can_retry and isinstance(cause, DeadlineExceeded)
        try:
            self._executor.run_flow(plan.withdrawal(is_brief=is_brief))
        except BaseException as error:  # A signal handler can raise anything.
            self._retry_later(plan, holder, error)
            if plan.owns_lease and isinstance(error, DeadlineExceeded):
                LateRevocation(self._executor, tuple(plan.undo_calls()), plan.ttl_s)
            if not isinstance(error, ClientError):  # The entry is gone, or expires later.
                raise
        finally:
            self._executor.entry_owners.leave(plan.entry, holder)

    def _release(
        self, acquisition: _Acquisition, checks: EntryChecks | None, is_exit: bool
    ) -> None:
        plan, holder = acquisition.plan, acquisition.holder
        is_brief = is_exit and self._shared_lease is not None  # Only that lease retries it later.
        try:
            if checks is not None:
                checks.close()
            for call in plan.undo_calls():
                (self._executor.run_on_exit(call) if is_brief else self._executor.run(call))
        except BaseException as error:
            self._retry_later(plan, holder, error)
            raise
        finally:
            self._executor.entry_owners.leave(plan.entry, holder)

    def _retry_later(self, plan: ClaimPlan, holder: Holder[Lost], error: BaseException) -> None:
        """Retry a failed lock release after each keep-alive of the caller's lease.

        Otherwise the lock would stay held for as long as that lease lives.
        """
        if self._shared_lease is not None and is_transient(error):
            pending = _Unreleased(self._executor, plan, self._shared_lease.lost)
            self._executor.entry_owners.leave(plan.entry, holder, pending)
            self._shared_lease.lost.validity.pending_releases.append(pending.retry_release)

    def release(self) -> None:
        """Release the lock, or resign the leadership.

        Call it after a loss too. Does nothing if it was already released, or if it was acquired
        before a fork by the parent.
        """
        acquisition = None
        try:
            acquisition = self._meant()
            self._end(acquisition, is_exit=False)
        except BaseException as error:
            if is_interruption(error):
                self._drop(acquisition or self._meant())
            raise

    def _drop(self, acquisition: _Acquisition | None) -> None:
        """End an acquisition, wherever a signal has interrupted its hand-over or release."""
        if acquisition is not None and not acquisition.is_inherited:
            self._acquisitions.end(acquisition)
            self._acquisitions.close_block(acquisition)
            remove = partial(self._remove_dropped, acquisition)
            self._executor.after_interruption(remove, acquisition.plan.entry)

    def _remove_dropped(self, acquisition: _Acquisition) -> None:
        """Remove a queue entry whose release may have begun. That is safe to repeat."""
        if own_lease := acquisition.own_lease:
            own_lease.release(is_exit=True)
        elif not self._executor.entry_owners.is_displaced(
            acquisition.plan.entry, acquisition.holder
        ):
            self._release(acquisition, acquisition.checks, is_exit=True)

    def _end(self, acquisition: _Acquisition | None, *, is_exit: bool) -> None:
        """End an acquisition and remove its queue entry, unless it has already ended."""
        if acquisition is None or not self._acquisitions.end(acquisition):
            return
        self._acquisitions.note_release(acquisition, current_caller())
        entry = acquisition.plan.entry
        own_lease, checks = acquisition.own_lease, acquisition.checks
        acquisition.own_lease = acquisition.checks = None  # They refer to a callback's caller.
        if own_lease is not None:
            own_lease.release(is_exit=is_exit)
        elif not self._executor.entry_owners.is_displaced(entry, acquisition.holder):
            run = self._executor.unwind if is_exit else self._executor.finish
            run(partial(self._release, acquisition, checks, is_exit), entry)

    def __enter__(self) -> Self:
        is_acquired = self._tied_to is not None and not self._tied_to.is_released
        held = self if is_acquired else self.acquire()
        acquisition = held._tied_to  # noqa: SLF001  # of this class
        assert acquisition is not None, "acquire() returns a tied object"
        try:
            self._acquisitions.enter_block(acquisition)
        except BaseException:
            self._drop(acquisition)
            raise
        return held

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        block = acquisition = None
        try:
            block = self._block()
            acquisition = self._exiting(block)
            self._exit(acquisition, has_raised=_kind is not None)
        except BaseException as error:
            if is_interruption(error):
                self._drop(acquisition or self._exiting(block or self._block()))
            raise

    def _block(self) -> _Acquisition | None:
        return self._tied_to or self._acquisitions.innermost_block(current_caller())

    def _exiting(self, block: _Acquisition | None) -> _Acquisition | None:
        return self._acquisitions.exit_block(
            current_caller(), block, is_tied=self._tied_to is not None
        )

    def _exit(self, acquisition: _Acquisition | None, *, has_raised: bool) -> None:
        try:
            self._end(acquisition, is_exit=True)
        except ClientError as error:  # The body of the block has already run.
            lives_on = self._given_lease_id and not isinstance(error, DeadlineExceeded)
            if lives_on and not has_raised:  # The caller's lease may keep it held for long.
                raise
            log.warning(
                "%s could not be released, and may stay held until its lease expires: %s",
                self._description,
                error,
            )


class Lock(_Held):
    """A distributed lock. ``with`` acquires it on entry and releases it on exit.

    The lock excludes others only while its lease is valid. Check the event ``lost``, and pass
    ``token`` to the protected resource, so that it can reject an earlier holder.
    """


class Semaphore(_Held):
    """A semaphore. ``with`` acquires a permit on entry and releases it on exit.

    ``lost`` and ``still_held`` work as in :class:`Lock`. ``token`` increases in the order of
    arrival, but several holders are valid at a time, so it cannot fence another resource.
    """

    _kind = QueueKind.SEMAPHORE

    def __init__(self, executor: Executor, name: str, limit: int, **options: Any) -> None:
        if type(limit) is not int or limit < 1:
            raise InvalidRequest(f"limit must be an integer of at least 1, not {limit!r}")
        super().__init__(executor, name, lease=None, value=None, **options)
        self._limit = limit

    def _new_plan(self) -> ClaimPlan:
        return SemaphorePlan(self.name, self._limit, ttl_s=self._ttl_s, clock=lease_clock)

    def _acquire(self, caller: Caller, started_s: float, made: list[_Acquisition]) -> None:
        """Wait for admission first. A caller whose time is up still gets a permit that is free."""
        admitted = threading.Event()
        with self._executor.admission.waiting(self.name, admitted.set):
            if self.wait_s is None:
                admitted.wait()
            else:
                wait_for(admitted, started_s + self.wait_s - lease_clock())
            super()._acquire(caller, started_s, made)


class Leadership(_Held):
    """A candidacy in an election. ``with`` waits to be elected, and resigns on exit.

    ``lost`` and ``token`` work as in :class:`Lock`.
    """

    _kind = QueueKind.ELECTION

    def proclaim(self, value: Json) -> None:
        """Change the value that observers see. Raise ``Conflict`` if leadership was lost."""
        call = calls.proclaim(self.name, self._unreleased(self._fenced()).plan.lease, value)
        if self._given_lease_id and self.lost.is_set():  # Its successor may have the same lease.
            raise Conflict(f"the leadership of {self.name!r} was lost")
        self._executor.run(call)
        self.value = value
        if self._shared is not None:
            self._shared.value = value


class Locks(Namespace):
    """Operations on locks by name, available as ``client.locks``."""

    _queue_kind = QueueKind.LOCK

    def show(self, name: str, *, timeout_s: Duration | None = None) -> ClaimQueue:
        """Return the current holder and the waiters, in order."""
        return self._run(calls.show_queue(self._queue_kind, name), timeout_s)

    def names(self, *, limit: int | None = None, timeout_s: Duration | None = None) -> Items[str]:
        """Iterate in order over up to ``limit`` names that have a holder or a waiter."""
        pager = Pager(partial(calls.list_queues, self._queue_kind), limit=limit)
        return Items(self._executor, pager, timeout_s)

    def release(self, name: str, lease_id: str, *, timeout_s: Duration | None = None) -> bool:
        """Remove the lease ``lease_id`` as holder or waiter. Return whether it was either."""
        return self._run(calls.release(self._queue_kind, name, lease_id), timeout_s)


class Elections(Locks):
    """Operations on elections by name, available as ``client.elections``."""

    _queue_kind = QueueKind.ELECTION

    def observe(
        self, name: str, *, timeout_s: Duration | None = None, outage_s: Duration | None = None
    ) -> Stream[Observation]:
        """Iterate over the current leader, and every change of the leader or its value.

        The stream reconnects like a watch, and ``timeout_s`` and ``outage_s`` work the same way.
        """
        return Stream(self._executor, LeaderFeed(name), timeout_s=timeout_s, outage_s=outage_s)
