"""Registrations and leader jobs, which work in the background."""

import asyncio
import logging
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Self

from kvorum.client.aio.background import (
    contained,
    is_interruption,
    run_isolated,
    watch_for_exit,
)
from kvorum.client.aio.claims import Leadership
from kvorum.client.aio.connections import run_until_lost
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.lease import Lease, revoke_on_exit, revoke_or_warn
from kvorum.client.aio.lifecycle import Recipe, Worker
from kvorum.client.aio.runtime import delays_exit, wait_for
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.leasing import RESPONSE_S, ClaimPlan
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    LeaseNotFound,
    PreconditionFailed,
    Taken,
)
from kvorum.client.interruptions import is_clean_exit, raise_interruption
from kvorum.client.log import log
from kvorum.client.model import MISSING, Duration, Json, Written
from kvorum.client.recipes import Retries, current_campaign, current_worker, is_outage
from kvorum.client.request import Call, frozen_value, to_seconds
from kvorum.client.wire import calls
from kvorum.client.wire.calls import QueueKind

JOB_GRACE_S = 2.0
"""How long a job may take to return after it was asked to stop."""


# --- register --------------------------------------------------------------------------------


class _Registrant(Worker):
    """Keeps a key attached to a lease of this process.

    Unless ``takes_over`` is set, it writes the key only when it is missing. If another client
    writes the key without a lease, it keeps that value and attaches its lease again.
    """

    def __init__(
        self, executor: Executor, key: str, value: object, ttl_s: float, *, takes_over: bool
    ) -> None:
        super().__init__(executor, f"the registration {key!r}")
        self.key = key
        self._value = value
        self._ttl_s = ttl_s
        self._takes_over = takes_over
        self._lease = Lease(executor, ttl_s)
        self._is_granted = False
        self._is_written = False  # Whether the key has existed since this lease was granted.
        self._is_missing = False  # Whether it was deleted since, and has not been written again.

    @property
    def is_registered(self) -> bool:
        return self._is_written and not (self._is_missing or self._lease.lost.is_set())

    async def register(self) -> None:
        """Replace the lease if it is lost, and write the key if it is new or has no lease."""
        if not self._lease.remaining_s:
            self._is_written = self._is_granted = False
            self._lease = await Lease(self._executor, self._ttl_s).grant()
            self._is_granted = True
            if self.is_stopped:  # The exit may have seen the previous lease.
                await self._lease.revoke()
                return
        if (put := await self._needed_write()) is not None:
            try:
                with suppress(PreconditionFailed):  # Another client has just written it.
                    await self._executor.run(put)
            except LeaseNotFound:
                self._lease.lost.set()
                raise
        self._is_written, self._is_missing = True, False
        self.settled.set()

    async def _needed_write(self) -> Call[Written] | None:
        if_absent = self._is_written or not self._takes_over
        found = await self._executor.run(calls.find(self.key)) if if_absent else None
        if found is None:
            self._is_missing = True
            return calls.put(self.key, self._value, lease=self._lease, if_absent=if_absent)
        if found.lease:
            return None
        log.info("%s was written without its lease. Attaching it again", self.name)
        return calls.put(
            self.key,
            found.raw,
            content_type=found.content_type,
            lease=self._lease,
            if_revision=found.mod_revision,
        )

    async def work(self) -> None:
        retries = Retries(f"cannot confirm {self.name}", f"{self.name} is confirmed again")
        delay_s = self._ttl_s / 3 if self._is_written else 0.0
        while await self.background.pause(delay_s):
            try:
                with contained():
                    await self.register()
            except Exception as error:  # noqa: BLE001 - the registration must keep running
                if self.is_stopped:
                    return
                delay_s = self._retry_delay_s(retries, error)
            else:
                delay_s = self._ttl_s / 3
                retries.succeeded()

    async def close(self) -> None:
        await super().close()
        await self._lease.close()

    async def finish(self, _since_s: float) -> None:
        await self.close()
        if self._is_granted and not self._executor.is_closed:
            await revoke_or_warn(self._executor, self._lease.id, self._deregister)

    async def _deregister(self) -> None:
        """Revoke the lease, and delete the key if it has lost the lease since the last check."""
        await revoke_on_exit(self._executor, self._lease.id, retry_s=self._ttl_s)
        if not self._is_written:
            return
        try:
            found = await self._executor.run_on_exit(calls.find(self.key))
            if found is not None and not found.lease:
                delete = calls.delete(
                    self.key, found.mod_revision, missing_ok=True, previous=False, request_id=""
                )
                await self._executor.run_on_exit(delete)
        except ClientError as error:
            log.warning("cannot confirm that %s is deleted: %s", self.name, error)


async def _revoke(executor: Executor, lease_id: str, ttl_s: float) -> None:
    await revoke_or_warn(
        executor, lease_id, partial(revoke_on_exit, executor, lease_id, retry_s=ttl_s)
    )


class Registration(Recipe[_Registrant]):
    """A key that exists from ``start`` to ``stop``, or for the duration of ``async with``."""

    def __init__(
        self, executor: Executor, key: str | Callable[[], str], value: object, ttl_s: Duration
    ) -> None:
        super().__init__(executor)
        self._key_of = key if callable(key) else lambda: key
        self._value = frozen_value(value)
        self._ttl_s = to_seconds(ttl_s)

    @property
    def key(self) -> str:
        """The key of this process."""
        worker = self._runner.own_worker()
        return self._key_of() if worker is None else worker.key

    @property
    def is_registered(self) -> bool:
        """Whether the key existed at the last check, and the lease is still valid."""
        worker = self._runner.own_worker()
        return worker is not None and worker.is_registered

    async def close(self) -> None:
        """Stop the keep-alives without deleting the key, which then expires after its TTL."""
        await self._runner.close()

    async def __aenter__(self) -> Self:
        worker = self._runner.reserve()
        try:
            await worker.register()
            self._runner.launch(worker)
        except BaseException:
            await self._runner.abandon(worker)
            raise
        return self

    def _new_worker(self, parent: _Registrant | None) -> _Registrant:
        key = self._key_of()
        is_shared = parent is not None and parent.pid != os.getpid() and parent.key == key
        return _Registrant(self._executor, key, self._value, self._ttl_s, takes_over=not is_shared)


# --- run_as_leader and leader_job ------------------------------------------------------------


class _Candidacy(Leadership):
    """One term of a leader job, which can be ended from outside even while it waits."""

    def __init__(
        self, campaign: Campaign[Any], executor: Executor, name: str, **options: Any
    ) -> None:
        super().__init__(executor, name, lease=None, wait_s=None, on_lost=None, **options)
        self.plan = ClaimPlan(
            QueueKind.ELECTION,
            name,
            ttl_s=self._ttl_s,
            lease="",
            clock=lease_clock,
            grants_first=True,  # leave() only revokes the lease.
            is_abandoned=lambda: campaign.is_stopped,
            on_queued=None if campaign.settled.is_set() else campaign.settled.set,
        )
        self._has_left = False

    def _new_plan(self) -> ClaimPlan:
        return self.plan

    def _replaces_lease(self) -> bool:
        return False  # The campaign starts a new term.

    async def leave(self) -> None:
        """Revoke the lease, which ends the leadership or the wait for it.

        The lease may exist even if it counts as lost, and would then delay the next leader.
        """
        has_left, self._has_left = self._has_left, True
        acquisition, own = self._acquisitions.latest, None
        if acquisition is not None and self._acquisitions.end(acquisition):
            own = acquisition.own_lease
        if own or not (has_left or self.plan.keeper is None):
            await self._executor.unwind(partial(self._revoke_lease, own), self.plan.lease)
        elif self.plan.is_granting and not has_left:
            await self._executor.unwind(self._undo_grant, self.plan.lease)

    async def _undo_grant(self) -> None:
        with suppress(ClientError):  # The lease has no key, so it blocks nothing until it expires.
            timeout_s = self._executor.outage.timeout_s(RESPONSE_S)
            await self._executor.run(calls.revoke_lease(self.plan.lease), timeout_s)

    async def _revoke_lease(self, own: Lease | None) -> None:
        if own is not None:
            await own.close()
        if not self._executor.is_closed:
            await _revoke(self._executor, self.plan.lease, self._ttl_s)
        elif own is not None:  # A job can outlast close(), as when a signal handler calls that.
            executor = self._executor.reopened()
            try:
                await _revoke(executor, self.plan.lease, 0)
            finally:
                await executor.close()


class Campaign[T](Worker):
    """Runs a job whenever this client leads an election."""

    def __init__(
        self,
        executor: Executor,
        name: str,
        job: Callable[[Leadership], Any],
        *,
        value: Json,
        ttl_s: Duration,
    ) -> None:
        super().__init__(executor, f"the leader job {name!r}")
        self._job = job
        self._ttl_s = to_seconds(ttl_s)
        self._new_candidacy = partial(_Candidacy, self, executor, name, value=value, ttl_s=ttl_s)
        self.candidacy = self._new_candidacy()
        self.delays_exit = False
        """Whether it belongs to a call or block that Python completes before it exits."""
        self._has_queued = False
        self._is_idle = asyncio.Event()  # Set while the job is not running.
        self._is_idle.set()
        self._has_resigned = asyncio.Event()  # Set unless run() is in progress.
        self._has_resigned.set()

    async def work(self) -> None:
        await self._run(in_background=True)

    async def run(self) -> T | None:
        """Return the job's result once it ends as the leader, or None if the client is closed."""
        self._executor.adopt(self)
        self.settled.set()  # No start() waits for it.
        self._has_resigned.clear()
        self.delays_exit = delays_exit()
        outer = current_campaign.set(self)
        try:
            return await self._run(in_background=False)
        except BaseException as error:
            if not (isinstance(error, Exception) or is_interruption(error) or is_clean_exit(error)):
                log.warning("%s has stopped, because it raised %r", self.name, error)
            raise
        finally:
            current_campaign.reset(outer)
            try:
                if self.background.stopped.is_set() and self.pid == os.getpid():
                    await self.candidacy.leave()
            finally:
                self._has_resigned.set()

    async def _run(self, *, in_background: bool) -> T | None:
        """Campaign until the job ends as the leader. In the background, retry after any error."""
        retries = Retries(f"{self.name} failed", limit_s=self._ttl_s)
        term = self._contained_term if in_background else partial(self._term, self._job)
        while not self.is_stopped:
            started_s = lease_clock()
            try:
                if (result := await term()) is not MISSING:
                    return result  # type: ignore[no-any-return]  # The job is typed by its caller.
            except Exception as error:
                if not in_background:
                    raise_interruption(error)
                is_closed = isinstance(error, ClientClosed) and self._executor.is_closed
                if is_closed or self.background.stopped.is_set():
                    break
                if not (in_background or (is_outage(error) and self._has_queued)):
                    raise
                if lease_clock() - started_s > self._ttl_s:
                    retries.succeeded()
                await self.background.pause(self._retry_delay_s(retries, error))
        return None

    async def _contained_term(self) -> Any:
        with contained():
            return await self._term(lambda leadership: run_isolated(partial(self._job, leadership)))

    async def _term(self, job: Callable[[Leadership], Any]) -> Any:
        """Wait to be elected and run the job. Return ``MISSING`` unless it ended as the leader."""
        candidacy = self.candidacy = self._new_candidacy()
        try:
            await candidacy.acquire()
        except Taken, LeaseNotFound:  # An operator removed it from the queue.
            return MISSING
        finally:
            self._has_queued |= candidacy.plan.has_queued
        is_over = asyncio.Event()
        self._is_idle.clear()
        try:
            if self.is_stopped:
                candidacy.lost.set()  # This ends the keep-alives, if it has already left.
                return MISSING
            watch_for_exit(self._stop_for_exit, is_over, lambda: self.delays_exit)
            return await self._lead(job, candidacy)
        finally:
            is_over.set()
            self._is_idle.set()
            if not self.is_stopped:  # Otherwise finish() or run() does it.
                await candidacy.leave()

    async def _lead(self, job: Callable[[Leadership], Any], leadership: Leadership) -> Any:
        try:
            result = await run_until_lost(partial(job, leadership), leadership.lost)
        except Exception as error:
            raise_interruption(error)
            if leadership.is_held or (self.is_stopped and isinstance(error, ClientError)):
                raise
            if not is_outage(error):  # That is why it lost.
                log.exception("the job of %r failed after losing leadership", leadership.name)
        else:
            if leadership.is_held:
                return result
        if not self.is_stopped:
            log.warning("lost the leadership of %r, and stopped its job", leadership.name)
        return MISSING

    def _stop_for_exit(self) -> None:
        level = logging.WARNING if self.delays_exit else logging.INFO
        log.log(level, "stopping %s, because the process is exiting", self.name)
        self.interrupt()

    def interrupt(self) -> None:
        super().interrupt()
        self.candidacy.lost.set()

    async def close(self) -> None:
        """Stop the job, because the client is closing and no longer renews the lease.

        The leadership ends only when the job has returned, so wait for that if possible.
        """
        if self.candidacy.is_held:
            self.interrupt()
            if current_campaign.get() is not self:
                await wait_for(self._has_resigned, JOB_GRACE_S)

    async def finish(self, since_s: float) -> None:
        self._executor.disown(self)
        if current_worker.get() is not self:  # A job cannot wait for itself.
            await self._wait_for_job(since_s + JOB_GRACE_S - lease_clock())
        await self.candidacy.leave()

    async def _wait_for_job(self, within_s: float) -> None:
        if await wait_for(self._is_idle, within_s):
            await self.background.stop()
        else:
            log.warning(
                "resigning from %r although its job is still running after %g s",
                self.candidacy.name,
                JOB_GRACE_S,
            )


class LeaderJob(Recipe[Campaign[Any]]):
    """A job that runs in the background whenever this process leads an election."""

    def __init__(self, executor: Executor, campaign: Callable[[], Campaign[Any]]) -> None:
        super().__init__(executor)
        self._campaign = campaign
        campaign()  # Rejects invalid arguments where the job is created.

    @property
    def is_leader(self) -> bool:
        """Whether this process leads the election, and so runs the job."""
        worker = self._runner.own_worker()
        return worker is not None and worker.candidacy.is_held

    async def __aenter__(self) -> Self:
        await self._runner.enter_block()
        if (worker := self._runner.own_worker()) is not None:
            worker.delays_exit |= delays_exit()
        return self

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        await self._runner.leave_block()

    def _new_worker(self, _parent: Campaign[Any] | None) -> Campaign[Any]:
        return self._campaign()
