"""The recipes that work in the background: mirrors, registrations and leader jobs."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Generic, Self, TypeVar

from kvorum.client import calls
from kvorum.client.aio.background import (
    Background,
    contained,
    is_interruption,
    run_isolated,
    watch_for_exit,
)
from kvorum.client.aio.claims import Leadership
from kvorum.client.aio.connections import run_until_lost
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.lease import Lease, revoke_on_exit, revoke_or_warn
from kvorum.client.aio.lifecycle import START_WAIT_S, Recipe, Worker
from kvorum.client.aio.runtime import owner, wait_for, wait_in_property
from kvorum.client.aio.streams import RangeItems, Watch
from kvorum.client.calls import Kind
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    DeadlineExceeded,
    LeaseNotFound,
    PreconditionFailed,
    Taken,
    TypeMismatch,
    Unavailable,
)
from kvorum.client.feeds import Pager
from kvorum.client.interruptions import raise_interruption
from kvorum.client.leasing import ClaimPlan, lease_clock
from kvorum.client.model import MISSING, Duration, Json
from kvorum.client.recipes import Callback, MirrorState, Pulse, Retries, current_worker, is_outage
from kvorum.client.request import frozen_value, to_seconds

T = TypeVar("T")

JOB_GRACE_S = 2.0
"""How long a job may take to return after it was asked to stop."""

_log = logging.getLogger("kvorum.client")


# --- mirror ----------------------------------------------------------------------------------


class _MirrorWorker(Worker):
    """Reads a mirror's keys, and applies their changes until the watch ends. Then it repeats."""

    def __init__(self, executor: Executor, state: MirrorState[Any]) -> None:
        super().__init__(executor, f"the mirror of {state.prefix!r}")
        self.pulse = Pulse()
        self.is_loaded = False
        """Whether the keys were read before the work began."""
        self._state = state
        self._watch: Watch | None = None
        self._waiting: list[asyncio.Event] = []  # One for each call of catch_up().

    async def read(self, timeout_s: float | None = None) -> list[Callback]:
        pager = Pager(calls.Range(prefix=self._state.prefix).page)
        pages = RangeItems(self._executor, pager, timeout_s)
        items = [item async for item in pages]  # noqa: C416, RUF100  # for sync
        return [] if self.is_stopped else self._state.load(items, pages.revision)

    async def work(self) -> None:
        retries = Retries(f"{self.name} is disconnected", f"{self.name} is connected again")
        while not self.is_stopped:
            try:
                with contained():
                    await self._load_and_watch(retries)
            except Exception as error:  # noqa: BLE001 - the mirror must keep running
                self.pulse.end()
                if self._executor.is_closed:
                    return
                if not is_outage(error):
                    self._fail_start(error)
                if not self.background.stopped.is_set():
                    await self.background.pause(retries.delay_s(error))

    async def _load(self) -> list[Callback]:
        if self.is_loaded:
            self.is_loaded = False
            return []
        callbacks = await self.read()
        error = self._state.error
        if error is not None and not self._state.revision:  # Defaults must not hide invalid keys.
            self._fail_start(error)
        is_first = self.is_awaited and not self.settled.is_set() and error is None
        return [] if is_first or self.failure is not None else callbacks

    async def _load_and_watch(self, retries: Retries) -> None:
        served = () if self.is_loaded else tuple(self._waiting)
        callbacks = await self._load()
        # The watch does not resume, because a recovered cluster may have reused its revisions.
        feed = self._state.feed(self.pulse)
        self._watch = Watch(self._executor, feed, timeout_s=None, outage_s=0)
        if self.is_stopped:
            return
        try:
            await self._watch.open()
        except ClientError:
            self.pulse.end()
            await self._announce(callbacks, served)
            raise
        async with self._watch:
            retries.succeeded()
            await self._announce(callbacks, served)
            if all(caught_up.is_set() for caught_up in tuple(self._waiting)):
                await self._apply(self._watch)

    async def _announce(self, callbacks: list[Callback], served: Iterable[asyncio.Event]) -> None:
        self.settled.set()
        await self._notify(callbacks)
        for caught_up in served:
            caught_up.set()

    async def _apply(self, changes: Watch) -> None:
        try:
            async for change in changes:
                if not self.is_stopped:
                    await self._notify(self._state.apply(change))
        except Unavailable:
            raise Unavailable("its watch was interrupted") from None

    async def catch_up(self, timeout_s: float) -> bool:
        """Have the keys read again, and return whether that has happened in time.

        The watch cannot show that nothing is pending, except with its next heartbeat.
        """
        self._waiting.append(caught_up := asyncio.Event())
        try:
            if self._watch is not None:
                await self._watch.close()
            return await wait_for(caught_up, timeout_s)
        finally:
            self._waiting.remove(caught_up)

    async def _notify(self, callbacks: list[Callback]) -> None:
        for callback in callbacks:
            try:
                if not self.is_stopped:
                    await run_isolated(callback)
            except Exception:  # noqa: BLE001 - the mirror must keep running
                _log.exception("a callback of %s raised an exception", self.name)

    async def close(self) -> None:
        await super().close()
        if self._watch is not None:
            await self._watch.close()


class Mirror(Recipe[_MirrorWorker], Generic[T]):
    """A local copy of the keys below a prefix, which ``start`` or ``async with`` keeps current."""

    def __init__(self, shell: Executor, state: MirrorState[T]) -> None:
        super().__init__(shell)
        self._state = state

    @property
    def current(self) -> T:
        """The latest valid value. A change replaces it with a new object; do not modify it."""
        self._resume_if_forked()
        if self._state.value is MISSING and self._runner.is_idle:
            raise RuntimeError("the mirror is not loaded: call start(), or use it in a with block")
        return self._state.current()

    @property
    def revision(self) -> int:
        """The revision that ``current`` shows, or 0 if it shows the defaults."""
        self._resume_if_forked()
        return self._state.revision

    @property
    def error(self) -> TypeMismatch | None:
        """The ``TypeMismatch`` while the stored keys are invalid, and otherwise None."""
        self._resume_if_forked()
        return self._state.error

    @property
    def is_connected(self) -> bool:
        """Whether the watch is open, and has recently delivered a change or a heartbeat."""
        self._resume_if_forked()
        worker = self._runner.own_worker()
        return worker is not None and worker.pulse.is_alive

    @property
    def is_stale(self) -> bool:
        """Whether ``current`` may be outdated: the mirror is disconnected, or a key is invalid."""
        return not self.is_connected or self._state.error is not None

    async def catch_up(self, *, timeout_s: Duration | None = None) -> None:
        """Wait until the mirror has seen all writes that were acknowledged before this call.

        It reads all keys again, so it can skip revisions, and it runs the callbacks. If the keys
        are invalid, ``error`` is set. Raises ``DeadlineExceeded`` after the timeout.
        """
        self._resume_if_forked()
        worker = self._runner.own_worker()
        if worker is None or worker.owner != owner():
            raise RuntimeError("the mirror is not running in this event loop: call start() first")
        if current_worker.get() is worker:
            raise RuntimeError("a callback cannot wait for its own mirror")
        limit_s = self._executor.limits.timeout_s if timeout_s is None else to_seconds(timeout_s)
        if not await worker.catch_up(limit_s):
            raise DeadlineExceeded(f"{worker.name} has not caught up after {limit_s:g} s")

    def on_change(self, callback: Callable[[T], object]) -> Callable[[T], object]:
        """Call ``callback`` with each new value of ``current``. This can be used as a decorator."""
        self._state.on_change.append(callback)
        return callback

    def on_error(
        self, callback: Callable[[TypeMismatch], object]
    ) -> Callable[[TypeMismatch], object]:
        """Call ``callback`` with each new ``error``. This can be used as a decorator."""
        self._state.on_error.append(callback)
        return callback

    async def close(self) -> None:
        """Stop following changes, like :meth:`stop`. ``current`` keeps its last value."""
        await self.stop()

    async def __aenter__(self) -> Self:
        worker = self._runner.reserve()
        try:
            await self._enter(worker)
        except BaseException:
            await self._runner.abandon(worker)
            raise
        return self

    async def _enter(self, worker: _MirrorWorker) -> None:
        await worker.read()
        if self._state.error is not None:
            raise self._state.error
        worker.is_loaded = True
        self._runner.launch(worker)
        await wait_for(worker.settled, min(START_WAIT_S, self._executor.limits.timeout_s))

    async def _prepare(self, wait_s: float) -> None:
        try:
            await self._new_worker(None).read(wait_s)
        except ClientError as error:
            if not is_outage(error):
                raise
        if self._state.error is not None and not self._state.revision:
            raise self._state.error

    def _new_worker(self, parent: _MirrorWorker | None) -> _MirrorWorker:
        if self._runner.is_started and parent is None:
            self._state.fall_back()
        self._executor.prepare_streams()  # A fork must not interrupt its import of httpx.
        return _MirrorWorker(self._executor, self._state)

    def _resume_if_forked(self) -> None:
        """Resume on first use in a forked child, where a ``with`` block's value may be old."""
        if self._runner.is_inherited:
            self._runner.resume()
            if not self._runner.is_started and (worker := self._runner.own_worker()) is not None:
                wait_in_property(worker.settled, START_WAIT_S)


# --- register --------------------------------------------------------------------------------


class _Registrant(Worker):
    """Keeps a key attached to a lease of this process.

    Unless ``takes_over`` is set, it writes the key only when it is missing.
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
        """Replace the lease if it is lost, and write the key if it is new or was deleted."""
        if not self._lease.remaining_s:
            self._is_written = self._is_granted = False
            self._lease = await Lease(self._executor, self._ttl_s).grant()
            self._is_granted = True
            if self.is_stopped:  # The exit may have seen the previous lease.
                await self._lease.revoke()
                return
        if_absent = self._is_written or not self._takes_over
        if not if_absent or await self._executor.run(calls.find(self.key)) is None:
            self._is_missing = True
            put = calls.put(self.key, self._value, lease=self._lease, if_absent=if_absent)
            try:
                with suppress(PreconditionFailed):  # Another client has just written it.
                    await self._executor.run(put)
            except LeaseNotFound:
                self._lease.lost.set()
                raise
        self._is_written, self._is_missing = True, False
        self.settled.set()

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
                if not (is_outage(error) or isinstance(error, LeaseNotFound)):
                    self._fail_start(error)
                delay_s = retries.delay_s(error)
            else:
                delay_s = self._ttl_s / 3
                retries.succeeded()

    async def close(self) -> None:
        await super().close()
        await self._lease.close()

    async def finish(self, _since_s: float) -> None:
        await self.close()
        if self._is_granted and not self._executor.is_closed:
            await _revoke(self._executor, self._lease.id, self._ttl_s)


async def _revoke(executor: Executor, lease_id: str, ttl_s: float) -> None:
    await revoke_or_warn(
        executor, lease_id, partial(revoke_on_exit, executor, lease_id, retry_s=ttl_s)
    )


class Registration(Recipe[_Registrant]):
    """A key that exists from ``start`` to ``stop``, or for the duration of ``async with``."""

    def __init__(
        self, shell: Executor, key: str | Callable[[], str], value: object, ttl_s: Duration
    ) -> None:
        super().__init__(shell)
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


_running: ContextVar[object] = ContextVar("running_campaign", default=None)
"""The ``run_as_leader`` call from which the running code was called, if any."""


class _Candidacy(Leadership):
    """One term of a leader job, which can be ended from outside even while it waits."""

    def __init__(
        self, campaign: "Campaign[Any]", executor: Executor, name: str, **options: Any
    ) -> None:
        super().__init__(executor, name, lease=None, wait_s=None, on_lost=None, **options)
        self.plan = ClaimPlan(
            Kind.ELECTION,
            name,
            ttl_s=self._ttl_s,
            lease="",
            clock=lease_clock,
            is_abandoned=lambda: campaign.is_stopped,
        )
        self._has_left = False

    def _new_plan(self) -> ClaimPlan:
        return self.plan

    async def leave(self) -> None:
        """Revoke the lease, which ends the leadership or the wait for it.

        The lease may exist even if it counts as lost, and would then delay the next leader.
        """
        has_left, self._has_left = self._has_left, True
        acquisition, self._holder.claim = self._acquired.pop(os.getpid(), None), None
        own = None if acquisition is None else acquisition.own_lease
        if own or not (has_left or self.plan.keeper is None):
            await self._executor.unwind(partial(self._revoke_lease, own), self.plan.lease)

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


class Campaign(Worker, Generic[T]):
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
        self._has_queued = False
        self._is_idle = asyncio.Event()  # Set while the job is not running.
        self._is_idle.set()
        self._has_resigned = asyncio.Event()  # Set unless run() is in progress.
        self._has_resigned.set()
        self.settled.set()

    async def work(self) -> None:
        await self._run(in_background=True)

    async def run(self) -> T | None:
        """Return the job's result once it ends as the leader, or None if the client is closed."""
        self._executor.adopt(self)
        self._has_resigned.clear()
        outer = _running.set(self)
        try:
            return await self._run(in_background=False)
        except BaseException as error:
            if not (isinstance(error, Exception) or is_interruption(error)):
                _log.warning("%s has stopped, because it raised %r", self.name, error)
            raise
        finally:
            _running.reset(outer)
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
                await self.background.pause(retries.delay_s(error))
        return None

    async def _contained_term(self) -> Any:
        with contained():
            return await self._term(lambda leadership: run_isolated(partial(self._job, leadership)))

    async def _term(self, job: Callable[[Leadership], Any]) -> Any:
        """Wait to be elected and run the job. Return ``MISSING`` unless it ended as the leader."""
        candidacy = self.candidacy = self._new_candidacy()
        try:
            await candidacy.acquire()
        except (Taken, LeaseNotFound):  # An operator removed it from the queue.
            return MISSING
        finally:
            self._has_queued |= candidacy.plan.has_queued
        checks = Background()
        self._is_idle.clear()
        try:
            if self.is_stopped:
                candidacy.lost.set()  # This ends the keep-alives, if it has already left.
                return MISSING
            checks.start(partial(self._check, candidacy, checks), "kvorum-leader-check")
            watch_for_exit(self.interrupt, checks.stopped)
            return await self._lead(job, candidacy)
        finally:
            try:
                await checks.stop()
            finally:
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
                _log.exception("the job of %r failed after losing leadership", leadership.name)
        else:
            if leadership.is_held:
                return result
        if not self.is_stopped:
            _log.warning("lost the leadership of %r, and stopped its job", leadership.name)
        return MISSING

    async def _check(self, leadership: Leadership, checks: Background) -> None:
        """Detect that an operator has released the leadership, which leaves its lease alive."""
        read = calls.find(str(leadership.still_held.fields["key"]))
        while await checks.pause(self._ttl_s / 3):
            try:
                with contained(), suppress(ClientError):  # In an outage, the lease decides.
                    if await self._executor.run(read, stop=checks.stopped) is None:
                        leadership.lost.set()
            except Exception:  # noqa: BLE001 - the checks must continue
                _log.exception("cannot check the leadership of %r", leadership.name)

    def interrupt(self) -> None:
        super().interrupt()
        self.candidacy.lost.set()

    async def close(self) -> None:
        """Stop the job, because the client is closing and no longer renews the lease.

        The leadership ends only when the job has returned, so wait for that if possible.
        """
        if self.candidacy.is_held:
            self.interrupt()
            if _running.get() is not self:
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
            _log.warning(
                "resigning from %r although its job is still running after %g s",
                self.candidacy.name,
                JOB_GRACE_S,
            )


class LeaderJob(Recipe[Campaign[Any]]):
    """A job that runs in the background whenever this process leads an election."""

    def __init__(self, shell: Executor, campaign: Callable[[], Campaign[Any]]) -> None:
        super().__init__(shell)
        self._campaign = campaign
        campaign()  # Rejects invalid arguments where the job is created.

    @property
    def is_leader(self) -> bool:
        """Whether this process leads the election, and so runs the job."""
        worker = self._runner.own_worker()
        return worker is not None and worker.candidacy.is_held

    async def __aenter__(self) -> Self:
        await self._runner.start(is_block=True)
        return self

    def _new_worker(self, _parent: Campaign[Any] | None) -> Campaign[Any]:
        return self._campaign()
