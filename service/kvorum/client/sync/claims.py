# Generated from ../aio/claims.py by tools/generate_client.py.
"""Distributed locks, semaphores and leader elections."""

# ruff: noqa: SLF001  # A shared lock works on its own copies.
import logging
import os
import weakref
from copy import copy
from functools import partial
from typing import Any, NamedTuple, Self

from kvorum.client import calls
from kvorum.client.calls import Kind
from kvorum.client.errors import ClientError, DeadlineExceeded, InvalidRequest, LeaseNotFound, Taken
from kvorum.client.feeds import LeaderFeed, Pager
from kvorum.client.leasing import (
    ClaimPlan,
    EntryRemoved,
    HeldEntry,
    Holder,
    Holding,
    is_transient,
    lease_clock,
    process_name,
)
from kvorum.client.model import Claim, ClaimQueue, Duration, Json, Observation
from kvorum.client.retry import WRITE_RETRY_WINDOW_S
from kvorum.client.sharing import Blocks, Caller, identify_caller, own_holders
from kvorum.client.sync.connections import Lost
from kvorum.client.sync.executor import Executor, Namespace
from kvorum.client.sync.lease import EntryChecks, LateRevocation, Lease, OnLost, OwnLease
from kvorum.client.sync.runtime import current_runner
from kvorum.client.sync.streams import Items, Stream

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


class _Acquisition(NamedTuple):
    """A completed acquisition. ``plan`` knows of requests that may still be applied."""

    plan: ClaimPlan
    holder: Holder[Lost]
    caller: Caller
    entry: HeldEntry
    own_lease: OwnLease | None
    checks: EntryChecks | None

    def end(self) -> None:
        """Stop counting as the holder, so that the release is not reported as a loss."""
        self.holder.claim = None
        entries = self.entry.lost.validity.entries
        if entries.get(self.entry.key) is self.entry:
            entries.pop(self.entry.key, None)


class _Held(Holding[Lost]):
    """The base of locks and leaderships, which use their own lease or one of the caller's.

    An object has one token and one ``lost`` event, so each further caller gets a copy of it
    (:mod:`kvorum.client.sharing`). The next acquisition can begin while the last one is being
    released, and shares no state with it.
    """

    _queue_kind = Kind.LOCK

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
        self._forget_callers()

    def _forget_callers(self) -> None:
        self._in_use: dict[int, object] = {}  # By process ID, while it is awaited or held.
        self._acquired: dict[int, _Acquisition] = {}  # Keyed by process ID.
        self._copies: dict[Self, None] = {}  # In the order of their acquisition.
        self._blocks = Blocks()

    def _new_lost(self) -> Lost:
        lease = self._shared_lease
        return Lost() if lease is None or lease.lost.validity.is_inherited else Lost(lease.lost)

    def _holders(self) -> dict[Self, Caller]:
        """Return this object and its copies, as far as they are acquired in this process."""
        holders, pid = {}, os.getpid()
        for held in (self, *self._copies):
            if (acquisition := held._acquired.get(pid)) is not None:
                holders[held] = acquisition.caller
            else:
                self._copies.pop(held, None)
        return holders

    def _for_caller(self) -> Self:
        if not self._copies:
            return self
        holders = self._holders()
        return next(iter(own_holders(holders) or holders), self)

    @property
    def lost(self) -> Lost:
        """An event that is set once the lease may have expired, or an operator has released it."""
        return self._for_caller()._holder.lost

    @lost.setter
    def lost(self, lost: Lost) -> None:
        self._for_caller()._holder.lost = lost

    def acquire(self) -> Self:
        """Wait until the lock or leadership is acquired, and return it.

        Callers that share this object take turns. If another one is using it, the result is a copy
        with the caller's own token.

        Raises:
            Taken: Another holder still has it after ``wait_s``.
            LeaseNotFound: The caller's lease does not exist, or was lost during the wait.
            RuntimeError: This thread already holds this lock or leadership, so it would wait for
                itself.
        """
        caller = identify_caller(current_runner())
        if self._kind is not Kind.SEMAPHORE and caller in self._holders().values():
            raise RuntimeError(
                f"this thread already holds the {self._kind.noun} {self.name!r}: release it first"
            )
        held = self._reserve()
        try:
            acquisition = held._acquired[os.getpid()] = held._acquire(caller)
        except BaseException:
            held._in_use.pop(os.getpid(), None)
            raise
        if acquisition.holder.lost.is_set():  # Lost before on_lost could be registered.
            held._end_acquisition(is_exit=False)
            raise LeaseNotFound(f"the lease {acquisition.plan.lease} was lost during the wait")
        if held is not self:
            self._holders()  # Drops the copies that were released.
            self._copies[held] = None
        return held

    def _reserve(self) -> Self:
        """Mark this object as in use and return it, or a new copy if it already is."""
        use = object()
        if self._in_use.setdefault(os.getpid(), use) is use:
            return self
        other = copy(self)
        other._holder, other._fence = Holder(self._new_lost()), None
        other._forget_callers()
        return other._reserve()

    def _acquire(self, caller: Caller) -> _Acquisition:
        plan, started_s, lost = self._new_plan(), lease_clock(), self._holder.lost
        was_removed = self._given_lease_id and isinstance(lost.refusal, EntryRemoved)
        holder = self._holder = Holder(self._new_lost() if was_removed else lost)
        if self._given_lease_id and not self._executor.take_entry(plan.entry, holder, self.wait_s):
            raise Taken(f"{self.name!r} is still held by another holder with the same lease")
        try:
            claim = self._wait(plan, lease_clock() - started_s)
            self._reset_lost()
            self._hold(plan, claim)
            return self._watch(plan, holder, caller)
        except BaseException as error:
            holder.claim = None
            never_reached = isinstance(error, ClientError) and not self._executor.router.was_reached
            if never_reached or plan.created_nothing(error):
                self._executor.entry_owners.leave(plan.entry, holder)
            elif not self._executor.entry_owners.is_displaced(plan.entry, holder):
                withdraw = partial(self._withdraw, plan, holder, error)
                self._executor.unwind(withdraw, plan.entry)
            raise

    def _watch(self, plan: ClaimPlan, holder: Holder[Lost], caller: Caller) -> _Acquisition:
        """Start the keep-alives or checks by which the holder learns that it has lost the lock."""
        entries, entry = holder.lost.validity.entries, HeldEntry(plan, holder.lost, self._on_lost)
        own = checks = None
        if plan.keeper is not None:
            own = OwnLease(self._executor, plan.keeper, holder.lost)
        elif self._shared_lease is None:
            checks = EntryChecks(self._executor, entries)
            checks.check_every(self._ttl_s / 3, is_wanted=weakref.ref(holder))
        entries[entry.key] = entry
        return _Acquisition(plan, holder, caller, entry, own, checks)

    def _reset_lost(self) -> None:
        """Prepare ``lost`` for a new acquisition. Replace it if an old lease can set it."""
        holder = self._holder
        validity = holder.lost.validity
        if self._shared_lease is not None and not self._shared_lease.lost.validity.is_inherited:
            return
        had_own_lease = self._fence is not None and not self._given_lease_id
        if holder.lost.is_set() or (had_own_lease and not validity.is_released):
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

        Does nothing if it is not held, or if it was acquired before a fork by the parent.
        """
        self._release_one(is_exit=False)

    def _release_one(self, *, is_exit: bool) -> None:
        """End the caller's acquisition, or else one that was handed over to it."""
        for held in self._blocks.release_order(self._holders(), is_exit=is_exit):
            if held._end_acquisition(is_exit=is_exit):
                return
        if self._holder.lost.validity.is_inherited:
            self._holder.claim = None

    def _end_acquisition(self, *, is_exit: bool) -> bool:
        """End this object's own acquisition. Return False if another caller has done so."""
        acquisition = self._acquired.pop(os.getpid(), None)
        if acquisition is None:
            return False
        acquisition.end()
        self._in_use.pop(os.getpid(), None)
        entry = acquisition.plan.entry
        if acquisition.own_lease is not None:
            acquisition.own_lease.release(is_exit=is_exit)
        elif not self._executor.entry_owners.is_displaced(entry, acquisition.holder):
            run = self._executor.unwind if is_exit else self._executor.finish
            run(partial(self._release, acquisition, is_exit), entry)
        return True

    def __enter__(self) -> Self:
        held = self.acquire()
        self._blocks.enter()
        return held

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        self._blocks.leave()
        try:
            self._release_one(is_exit=True)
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
        self._executor.run(calls.proclaim(self.name, self.lease_id, value))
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
