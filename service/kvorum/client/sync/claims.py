# Generated from ../aio/claims.py by tools/generate_client.py.
"""Distributed locks, semaphores and leader elections."""

import logging
import os
import weakref
from contextlib import suppress
from functools import partial
from typing import Any, Self

from kvorum.client.coordination.callers import CallSite
from kvorum.client.coordination.holding import Holding
from kvorum.client.coordination.leasing import (
    ClaimPlan,
    HeldEntry,
    Holder,
    SemaphorePlan,
    is_transient,
    lease_clock,
    process_name,
)
from kvorum.client.coordination.sharing import Acquisition, background_context, notify
from kvorum.client.errors import (
    ClientError,
    Conflict,
    DeadlineExceeded,
    InvalidRequest,
    LeaseNotFound,
    Taken,
)
from kvorum.client.model import Claim, ClaimQueue, Duration, Json, Observation
from kvorum.client.sync.connections import Lost
from kvorum.client.sync.executor import Executor, Namespace
from kvorum.client.sync.lease import EntryChecks, LateRevocation, Lease, OnLost, OwnLease
from kvorum.client.sync.runtime import current_runner
from kvorum.client.sync.streams import Items, Stream
from kvorum.client.txn import key
from kvorum.client.wire import calls
from kvorum.client.wire.calls import Kind
from kvorum.client.wire.feeds import LeaderFeed, Pager
from kvorum.client.wire.retry import WRITE_RETRY_WINDOW_S

_log = logging.getLogger("kvorum.client")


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
    """A completed acquisition. ``plan`` knows of requests that may still be applied."""

    def __init__(
        self,
        origin: CallSite,
        holder: Holder[Lost],
        plan: ClaimPlan,
        token: int,
        on_lost: OnLost | None,
    ) -> None:
        fence = key(plan.key).create_revision == token
        super().__init__(origin, holder, plan.lease, token, fence)
        self.plan = plan
        callback = None if on_lost is None else partial(notify, weakref.ref(self), on_lost)
        self.entry = HeldEntry(plan, holder.lost, callback)
        self.own_lease: OwnLease | None = None
        self.checks: EntryChecks | None = None

    def end(self) -> bool:
        """Also stop watching the queue entry, so that the release is not reported as a loss."""
        entries = self.entry.lost.validity.entries
        if entries.get(self.entry.key) is self.entry:
            entries.pop(self.entry.key, None)
        return super().end()


class _Held(Holding[_Acquisition]):
    """The base of locks and leaderships, which use their own lease or one of the caller's.

    The next acquisition can start while the last one is being released, and shares no state with
    it. After a completed release it reuses the ``lost`` event, which programs may have kept.
    """

    _queue_kind = Kind.LOCK
    _current_runner = staticmethod(current_runner)

    def __init__(
        self,
        shell: Executor,
        name: str,
        *,
        ttl_s: Duration,
        lease: Lease | str | None,
        value: Json,
        wait_s: Duration | None,
        on_lost: OnLost | None,
    ) -> None:
        lease_id = lease.id if isinstance(lease, Lease) else lease or ""
        self._shared_lease = lease if isinstance(lease, Lease) else None
        lost = self._new_lost()
        super().__init__(
            self._queue_kind, name, lost, ttl_s=ttl_s, lease_id=lease_id, value=value, wait_s=wait_s
        )
        self._executor = shell
        self._on_lost = on_lost
        self._finished = [self._first_holder]  # At most one, whose event the next caller takes.

    def _new_lost(self) -> Lost:
        lease = self._shared_lease
        return Lost() if lease is None or lease.lost.validity.is_inherited else Lost(lease.lost)

    @property
    def lost(self) -> Lost:
        """An event that is set once the lease may have expired, or an operator has released it."""
        holders = [acquisition.holder for acquisition in self._of_caller()] or [self._first_holder]
        events: list[Lost] = [holder.lost for holder in holders]
        return events[0] if len(events) == 1 or events[0].is_set() else Lost(*events)

    @lost.setter
    def lost(self, lost: Lost) -> None:
        self._holder.lost = lost

    def acquire(self) -> Self:
        """Wait for the lock or leadership, and return an object that stands for this acquisition.

        Callers that share this object take turns.

        Raises:
            Taken: Another holder still has it after ``wait_s``.
            LeaseNotFound: The caller's lease does not exist, or was lost during the wait.
            RuntimeError: This thread already holds this lock or leadership, so it would wait for
                itself.
        """
        attempt = self._all_acquisitions.begin(current_runner())
        origin = attempt.origin
        if self._kind is not Kind.SEMAPHORE and self._all_acquisitions.is_held_by(origin):
            raise RuntimeError(
                f"this thread already holds the {self._kind.noun} {self.name!r}: release it first"
            )
        finished = None
        with suppress(IndexError):
            finished = self._finished.pop()
        is_reusable = finished is not None and not finished.lost.is_set()
        holder = Holder(finished.lost if finished and is_reusable else self._new_lost())
        try:
            acquisition = self._acquire(origin, holder)
        except BaseException:
            if finished is not None:
                self._finished[:] = [finished]
            raise
        self._all_acquisitions.link(acquisition, attempt)
        held = self._add(acquisition)
        self._mark_superseded()
        if holder.lost.is_set():  # Lost before on_lost could be registered.
            held.release()
            raise LeaseNotFound(f"the lease {acquisition.lease_id} was lost during the wait")
        return held

    def _mark_superseded(self) -> None:
        """Mark the earlier acquisitions as lost, if there can be only one holder."""
        if self._limit == 1:
            live = sorted(self._all_acquisitions.live(), key=lambda each: each.token)
            for earlier in live[:-1]:
                if earlier.holder.is_held:
                    earlier.entry.mark_removed()

    def _acquire(self, origin: CallSite, holder: Holder[Lost]) -> _Acquisition:
        plan = self._new_plan()
        started_s = lease_clock()
        if self._given_lease_id and not self._executor.take_entry(plan.entry, holder, self.wait_s):
            raise Taken(f"{self.name!r} is still held by another holder with the same lease")
        try:
            claim = self._wait(plan, lease_clock() - started_s)
            self._reset_lost(holder)
            holder.claim = claim
            acquisition = _Acquisition(origin, holder, plan, claim.token, self._on_lost)
            background_context(origin).run(self._watch, acquisition)
        except BaseException as error:
            holder.claim = None
            never_reached = isinstance(error, ClientError) and not self._executor.router.was_reached
            if never_reached or plan.created_nothing(error):
                self._executor.entry_owners.leave(plan.entry, holder)
            elif not self._executor.entry_owners.is_displaced(plan.entry, holder):
                withdraw = partial(self._withdraw, plan, holder, error)
                self._executor.unwind(withdraw, plan.entry)
            raise
        return acquisition

    def _watch(self, acquisition: _Acquisition) -> None:
        """Start the keep-alives or checks by which the holder learns that it has lost the lock."""
        holder = acquisition.holder
        entries = holder.lost.validity.entries
        if acquisition.plan.keeper is not None:
            acquisition.own_lease = OwnLease(self._executor, acquisition.plan.keeper, holder.lost)
        elif self._shared_lease is None:
            acquisition.checks = EntryChecks(self._executor, entries)
            acquisition.checks.check_every(self._ttl_s / 3, is_wanted=weakref.ref(holder))
        entries[acquisition.entry.key] = acquisition.entry

    def _reset_lost(self, holder: Holder[Lost]) -> None:
        """Prepare ``lost`` for a new acquisition, unless it follows the caller's lease."""
        if self._shared_lease is not None and not self._shared_lease.lost.validity.is_inherited:
            return
        if holder.lost.is_set():
            holder.lost = Lost()
        holder.lost.validity.start()

    def _wait(self, plan: ClaimPlan, waited_s: float) -> Claim:
        wait_s = None if self.wait_s is None else max(0.0, self.wait_s - waited_s)
        waiting = _Waiting(self._executor, plan)
        self._executor.adopt(waiting)
        try:
            value = process_name() if self.value is None else self.value
            claim = self._executor.run_flow(plan.acquire(value, wait_s), f"acquiring {plan}")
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
                LateRevocation(self._executor, calls.revoke_lease(plan.lease), plan.ttl_s)
            if not isinstance(error, ClientError):  # The entry is gone, or expires later.
                raise
        finally:
            self._executor.entry_owners.leave(plan.entry, holder)

    def _release(self, acquisition: _Acquisition, is_exit: bool) -> None:
        plan, holder = acquisition.plan, acquisition.holder
        is_brief = is_exit and self._shared_lease is not None  # Only that lease retries it later.
        try:
            if acquisition.checks is not None:
                acquisition.checks.close()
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
        self._end(is_exit=False)

    def _end(self, *, is_exit: bool) -> None:
        """End the caller's acquisition, or the one that is safe to end if the caller is unknown."""
        runner = current_runner()
        table = self._acquisitions
        end = table.exit_block if is_exit else table.release
        confirmed: list[_Acquisition] = []
        try:
            confirmed = self._confirm(table.candidates(runner))
        finally:  # An interrupted caller releases too.
            acquisition = end(runner, confirmed)
            if acquisition is not None:
                table.record_release(acquisition, runner)
                self._all_acquisitions.record_release(acquisition, runner)
            table.prune()
            if acquisition is not None and acquisition.origin.pid == os.getpid():
                self._undo(acquisition, is_exit=is_exit)
        if acquisition is not None and acquisition.ended_by_unknown and acquisition.is_in_doubt:
            _log.warning(
                "a holder has lost the %s %r, and the client cannot identify its callers, "
                "so its fence fails until all have released it. A lost one must be released too, "
                "or else a later release() ends it instead, and the caller's own remains held. To "
                "avoid that, use the object that acquire() returns",
                self._kind.noun,
                self.name,
            )
        elif acquisition is None and any(own.ended_by_unknown for own in self._of_caller()):
            _log.warning(
                "another caller's release() has already ended this acquisition of the %s %r, so "
                "its own may stay held. Call release() on the object that acquire() returns",
                self._kind.noun,
                self.name,
            )

    def _confirm(self, candidates: list[_Acquisition]) -> list[_Acquisition]:
        """Return those that the cluster still has, and mark the others as lost.

        Only a semaphore needs to ask, because a lock's earlier holders are known to be lost.
        """
        if not candidates or not isinstance(plan := candidates[0].plan, SemaphorePlan):
            return []
        try:
            queued = self._executor.run_flow(plan.queued_keys())
        except ClientError:  # None is confirmed, and the release reports the error.
            return []
        for candidate in candidates:
            if candidate.holder.is_held and candidate.plan.key not in queued:
                candidate.entry.mark_removed()
        return [candidate for candidate in candidates if candidate.plan.key in queued]

    def _undo(self, acquisition: _Acquisition, *, is_exit: bool) -> None:
        """Remove the queue entry of an acquisition that has just ended."""
        holder = acquisition.holder
        entry = acquisition.plan.entry
        if acquisition.own_lease is not None:
            acquisition.own_lease.release(is_exit=is_exit)
        elif not self._executor.entry_owners.is_displaced(entry, holder):
            run = self._executor.unwind if is_exit else self._executor.finish
            run(partial(self._release, acquisition, is_exit), entry)
        if acquisition.own_lease is None or holder.lost.validity.is_released:
            self._finished[:] = [holder]

    def __enter__(self) -> Self:
        held = self.acquire()
        for acquisition in held._of_caller():  # noqa: SLF001  # an object of this class
            acquisition.enter_block()
        return held

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            self._end(is_exit=True)
        except ClientError as error:  # The body of the block has already run.
            lives_on = self._given_lease_id and not isinstance(error, DeadlineExceeded)
            if lives_on and _kind is None:  # The caller's lease may keep it held for long.
                raise
            _log.warning(
                "the %s %r could not be released, and may stay held until its lease expires: %s",
                self._kind.noun,
                self.name,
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

    _queue_kind = Kind.SEMAPHORE

    def __init__(self, shell: Executor, name: str, limit: int, **options: Any) -> None:
        if type(limit) is not int or limit < 1:
            raise InvalidRequest(f"limit must be an integer of at least 1, not {limit!r}")
        super().__init__(shell, name, lease=None, value=None, **options)
        self._limit = limit


class Leadership(_Held):
    """A candidacy in an election. ``with`` waits to be elected, and resigns on exit.

    ``lost`` and ``token`` work as in :class:`Lock`.
    """

    _queue_kind = Kind.ELECTION

    def proclaim(self, value: Json) -> None:
        """Change the value that observers see. Raise ``Conflict`` if leadership was lost."""
        call = calls.proclaim(self.name, self.lease_id, value)
        if self._given_lease_id and self.lost.is_set():  # Its successor may have the same lease.
            raise Conflict(f"the leadership of {self.name!r} was lost")
        self._executor.run(call)
        self.value = value


class Locks(Namespace):
    """Operations on locks by name, available as ``client.locks``."""

    _queue_kind = Kind.LOCK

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

    _queue_kind = Kind.ELECTION

    def observe(
        self, name: str, *, timeout_s: Duration | None = None, outage_s: Duration | None = None
    ) -> Stream[Observation]:
        """Iterate over the current leader, and every change of the leader or its value.

        The stream reconnects like a watch, and ``timeout_s`` and ``outage_s`` work the same way.
        """
        return Stream(self._executor, LeaderFeed(name), timeout_s=timeout_s, outage_s=outage_s)
