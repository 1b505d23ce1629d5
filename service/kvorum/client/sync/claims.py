# Generated from ../aio/claims.py by tools/generate_client.py.
"""Locks and elections."""

import logging
from collections.abc import Hashable
from functools import partial
from typing import Self

from kvorum.client import calls
from kvorum.client.calls import Kind
from kvorum.client.errors import ClientError, DeadlineExceeded, LeaseNotFound, Taken
from kvorum.client.feeds import LeaderFeed, Pager
from kvorum.client.leasing import ClaimPlan, Holding, is_transient, lease_clock
from kvorum.client.model import Claim, ClaimQueue, Json, Observation
from kvorum.client.retry import WRITE_RETRY_WINDOW_S
from kvorum.client.sync.connections import Lost, Work
from kvorum.client.sync.lease import Lease, OnLost
from kvorum.client.sync.shell import Shell
from kvorum.client.sync.streams import Items, Stream

_log = logging.getLogger("kvorum.client")


class _Waiting:
    """A claim that is not granted yet: closing the client takes it back, or others would wait."""

    def __init__(self, shell: Shell, plan: ClaimPlan) -> None:
        self._shell = shell
        self._plan = plan

    def close(self) -> None:
        self._shell.follow_last(self._plan.withdrawal())


class _Unreleased(Holding):
    """A claim under a lease that lives on, which the cluster has yet to hear is given up.

    It keeps the place: a release that comes late would end the next holder's claim.
    """

    def __init__(self, shell: Shell, plan: ClaimPlan, lost: Lost) -> None:
        super().__init__(plan.kind, plan.name, ttl_s=plan.ttl_s, lease_id=plan.lease)
        self.lost = lost
        self._shell = shell
        self._withdrawn = plan
        self._late_s = lease_clock() + WRITE_RETRY_WINDOW_S  # then no node has the release any more

    @property
    def is_over(self) -> bool:
        if self.lost.validity.is_inherited:  # nobody repeats the release in a fork
            return lease_clock() >= self._late_s
        return self.lost.validity.is_released or self.lost.is_set()

    def is_paid(self, due_s: float) -> bool:
        try:
            for call in self._withdrawn.undo_calls():
                self._shell.run(call, due_s - lease_clock())
        except ClientError as error:
            if is_transient(error):
                return False
        self._shell.places.leave(self._place(self._withdrawn.lease), self)
        return True


class _Held(Holding):
    """A claim under a lease of its own, or under one that the caller keeps alive."""

    lost: Lost
    _queue_kind = Kind.LOCK
    _acquired: ClaimPlan
    """That led to the claim: it knows of requests that may yet make it again."""

    def __init__(
        self,
        shell: Shell,
        name: str,
        *,
        ttl_s: float,
        lease: Lease | str | None,
        value: Json,
        wait_s: float | None,
        on_lost: OnLost | None,
    ) -> None:
        lease_id = lease.id if isinstance(lease, Lease) else lease or ""
        super().__init__(
            self._queue_kind, name, ttl_s=ttl_s, lease_id=lease_id, value=value, wait_s=wait_s
        )
        self._shared_lease = lease if isinstance(lease, Lease) else None
        self.lost = lease.lost if isinstance(lease, Lease) else Lost()
        self._shell = shell
        self._on_lost = on_lost
        self._own: Lease | None = None

    def acquire(self) -> Self:
        """Wait until it is held, for at most ``wait_s``: then :class:`Taken`."""
        plan, began_s = self._plan(), lease_clock()
        place = self._place(plan.lease)
        if self._given_lease_id and not self._shell.enter(place, self, self.wait_s):
            raise Taken(f"another holder of the same lease has yet to give {self.name} back")
        waited_s = lease_clock() - began_s
        try:
            self._claim = self._wait(plan, waited_s)
            self._lease_id, self._acquired = plan.lease, plan
            if self._shared_lease is None or self.lost.validity.is_inherited:
                self.lost = Lost() if self.lost.is_set() else self.lost
                self.lost.validity.begin()
            if plan.keeper is not None:
                own = Lease(self._shell, self._ttl_s, on_lost=self._on_lost, lost=self.lost)
                self._own = own.keep(plan.keeper)
        except BaseException as error:
            self._claim = None
            never_reached = isinstance(error, ClientError) and not self._shell.router.was_reached
            if never_reached or plan.left_no_trace(error):
                self._shell.places.leave(place, self)
            else:
                self._leave(place, partial(self._withdraw, plan))
            raise
        if self._shared_lease is not None and self._on_lost is not None:
            self._shared_lease.tell(self._on_lost)
        if self.lost.is_set():  # too late for anybody to be told
            self.release()
            raise LeaseNotFound(f"the lease {plan.lease} was lost while it waited")
        return self

    def _wait(self, plan: ClaimPlan, waited_s: float) -> Claim:
        wait_s = None if self.wait_s is None else max(0.0, self.wait_s - waited_s)
        waiting = _Waiting(self._shell, plan)
        self._shell.adopt(waiting)
        try:
            claim = self._shell.follow(plan.acquire(self.value, wait_s))
        finally:
            self._shell.disown(waiting)
        self._shell.check_open()  # who closed it meanwhile has taken the claim back
        return claim

    def _leave(self, place: Hashable, work: Work[None]) -> None:
        """After that ``work``, unless the place is another one's by now."""
        try:
            if not self._shell.places.is_displaced(place, self):
                self._shell.finish(work, place)
        finally:
            self._shell.places.leave(place, self)

    def _withdraw(self, plan: ClaimPlan) -> None:
        try:
            self._shell.follow(plan.withdrawal())
        except BaseException as error:  # a signal handler may raise any
            self._owe(plan, error)
            if not isinstance(error, ClientError):  # there is nothing, or the lease sees to it
                raise

    def _give_back(self, plan: ClaimPlan) -> None:
        try:
            for call in plan.undo_calls():
                self._shell.run(call)
        except BaseException as error:
            self._owe(plan, error)
            raise

    def _owe(self, plan: ClaimPlan, error: BaseException) -> None:
        """A lease that the caller keeps may live for long."""
        if self._shared_lease is not None and is_transient(error):
            debt = _Unreleased(self._shell, plan, self._shared_lease.lost)
            self._shell.places.leave(self._place(plan.lease), self, debt)
            self._shared_lease.owe(debt)

    def release(self) -> None:
        """Give it up; nothing happens if it is not held, or only by the parent of this process."""
        if self._claim is None or self.lost.validity.is_inherited:
            self._claim = None
            return
        own, self._own, self._claim = self._own, None, None
        if self._shared_lease is not None and self._on_lost is not None:
            self._shared_lease.tell_no_more(self._on_lost)
        if self._given_lease_id:
            self._leave(self._place(self._lease_id), partial(self._give_back, self._acquired))
        elif own is not None and not own.lost.is_set():
            own.revoke()

    def __enter__(self) -> Self:
        return self.acquire()

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            self.release()
        except ClientError as error:  # the block was done all the same
            lives_on = self._given_lease_id and not isinstance(error, DeadlineExceeded)
            if lives_on and _kind is None:  # its lease is the caller's, who may keep it for long
                raise
            _log.warning(
                "the %s %r was not released, and ends with its lease at the latest: %s",
                self._kind.noun,
                self.name,
                error,
            )


class Lock(_Held):
    """A lock by name: waits for it on entering ``with``, gives it up on leaving.

    Holding it excludes others only as long as its lease lasts, so heed ``lost``, and hand
    ``token`` to whatever the lock protects: it grows from holder to holder.
    """


class Leadership(_Held):
    """Leading in an election: waits to be elected on entering ``with``, resigns on leaving.

    ``lost`` and ``token`` are those of a :class:`Lock`.
    """

    _queue_kind = Kind.ELECTION

    def proclaim(self, value: Json) -> None:
        """Change what observers see; :class:`Conflict` if this side does not lead any more."""
        self._held()
        self._shell.run(calls.proclaim(self.name, self._lease_id, value))
        self.value = value


class Locks:
    """Locks by name, without holding any: ``client.locks``."""

    _queue_kind = Kind.LOCK

    def __init__(self, shell: Shell) -> None:
        self._shell = shell

    def show(self, name: str, *, timeout_s: float | None = None) -> ClaimQueue:
        """Who holds it, and who waits."""
        return self._shell.run(calls.show_queue(self._queue_kind, name), timeout_s)

    def names(self, *, limit: int | None = None, timeout_s: float | None = None) -> Items[str]:
        """Those that somebody holds or waits for, in order."""
        return Items(
            self._shell, Pager(partial(calls.list_queues, self._queue_kind), limit=limit), timeout_s
        )

    def release(self, name: str, lease_id: str, *, timeout_s: float | None = None) -> bool:
        """End the claim of that lease; whether there was one."""
        return self._shell.run(calls.release(self._queue_kind, name, lease_id), timeout_s)


class Elections(Locks):
    """Elections by name, without running in any: ``client.elections``."""

    _queue_kind = Kind.ELECTION

    def observe(
        self, name: str, *, timeout_s: float | None = None, outage_s: float | None = None
    ) -> Stream[Observation]:
        """Who leads: now, and whenever that or what the leader proclaims changes."""
        return Stream(self._shell, LeaderFeed(name), timeout_s=timeout_s, outage_s=outage_s)
