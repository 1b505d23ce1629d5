"""The mirror, which keeps a local copy of the keys below a prefix."""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Self

from kvorum.client.aio.background import (
    CLEANUP_TIMEOUT_S,
    Background,
    contained,
    run_isolated,
)
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.instance import MirrorInstance
from kvorum.client.aio.lifecycle import START_WAIT_S, Recipe, Worker
from kvorum.client.aio.recorder import Recorder
from kvorum.client.aio.runtime import is_suspended, run_in, wait_for, wait_in_property
from kvorum.client.aio.streams import RangeItems, Watch
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import (
    ClientError,
    DeadlineExceeded,
    TypeMismatch,
    Unavailable,
)
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_report import ValidationReport, newest_first
from kvorum.client.mirrors.mirror_state import Callback, MirrorState, Pulse
from kvorum.client.mirrors.progress import ProgressTracker, stuck_at
from kvorum.client.mirrors.recorder_plan import is_outdated
from kvorum.client.mirrors.validator import Result, Unchecked, Valid
from kvorum.client.model import MISSING, Change, Duration
from kvorum.client.recipes import Retries, current_worker, is_outage
from kvorum.client.request import to_seconds
from kvorum.client.wire import calls
from kvorum.client.wire.cluster_tag import cluster_id_of
from kvorum.client.wire.feeds import Pager
from kvorum.schemas.verdicts import is_record

INSTANCE_WAIT_S = 1.0
"""How long a start waits until a node lists the instance, so that the next write is checked."""

_TURN_S = 1e-6
"""A pause that only lets other work run."""
_TURNS_PER_READ = 5
"""The pauses within which a watch reads a change that has already arrived."""
_SLOW_VALIDATION_S = 0.002
"""After a validation that takes longer, a mirror waits as long for further changes."""
_BURST_MAX_S = 0.1
"""The longest that a change waits for the end of its burst."""

_log = logging.getLogger("kvorum.client")


class _Bursts:
    """Reads a watch in the background, and returns the changes that arrive together.

    Unless :meth:`next` waits, it reads only the worker's ``read_ahead``. That bounds the queue, and
    a mirror whose callback blocks stops receiving heartbeats, and so becomes stale.
    """

    def __init__(self, watch: Watch, worker: MirrorWorker) -> None:
        self._watch = watch
        self._worker = worker
        self._changes: deque[Change] = deque()
        self._error: Exception | None = None
        self._is_reading = False
        self._wanted = asyncio.Event()
        self._arrived = asyncio.Event()
        self._ended = asyncio.Event()
        self._background = Background()
        self._background.start(self._read, f"kvorum: the watch of {worker.name}")

    async def _read(self) -> None:
        self._is_reading = True
        try:
            with contained():
                async for change in self._watch:
                    if self._worker.tracker.arrived(change):
                        self._worker.on_arrival(change)
                    self._changes.append(change)
                    self._arrived.set()
                    if len(self._changes) >= self._worker.read_ahead:
                        await self._wanted.wait()
        except Exception as error:  # noqa: BLE001 - next() raises it
            self._error = error
        finally:
            self._ended.set()
            self._arrived.set()

    async def next(self, quiet_s: float) -> list[Change]:
        """Return the changes that have arrived, and those that follow within ``quiet_s`` each.

        Return none if the watch was closed, and raise its error if it has failed.
        """
        self._wanted.set()
        while not (self._changes or self._ended.is_set()):
            await self._arrived.wait()
            self._arrived.clear()
        deadline_s = lease_clock() + _BURST_MAX_S
        count = 0
        while count < len(self._changes) and (left_s := deadline_s - lease_clock()) > 0:
            count = len(self._changes)
            if quiet_s:
                await wait_for(self._ended, min(quiet_s, left_s))
            for _ in range(_TURNS_PER_READ):
                await wait_for(self._ended, _TURN_S)
        self._wanted.clear()
        if not self._changes and self._error is not None:
            raise self._error
        return [self._changes.popleft() for _ in range(len(self._changes))]

    async def close(self) -> None:
        """Close the watch, and wait until nothing reads it."""
        await self._watch.close()
        self._wanted.set()
        await self._background.stop()
        if self._is_reading:
            await wait_for(self._ended, CLEANUP_TIMEOUT_S)


class MirrorWorker(Worker):
    """Reads a mirror's keys, and applies their changes until the watch ends. Then it repeats.

    :mod:`kvorum.client.tool_mirror` extends the methods that have no leading underscore.
    """

    read_ahead = 1
    """The changes that the watch reads during a validation or a callback."""

    def __init__(self, executor: Executor, state: MirrorState[Any]) -> None:
        super().__init__(executor, f"the mirror of {state.prefix!r}")
        self.pulse = Pulse()
        self.preloaded: list[Callback] | None = None
        """The pending callbacks, if the keys were read before the work began."""
        self._state = state
        self._watch: Watch | None = None
        self._quiet_s = 0.0
        self._is_read_wanted = False
        self._waiting: list[asyncio.Event] = []  # One for each call of catch_up().
        self.tracker = ProgressTracker(
            state.validator, lambda: cluster_id_of(executor.router.cluster.tag)
        )
        self._instance: MirrorInstance | None = None
        if state.identity is not None:
            self._instance = MirrorInstance(
                executor, self.name, state.identity, state.validator, self.tracker
            )
        self._recorder: Recorder | None = None
        if state.record is not None:
            self._recorder = Recorder(
                executor,
                state.record,
                lambda: self.is_stopped,
                lambda: 1 if self._instance is None else self._instance.count,
            )

    async def read(self, timeout_s: float | None = None) -> list[Callback]:
        """Read all keys, and the record's copies if they are invalid. Return the callbacks."""
        pager = Pager(calls.Range(prefix=self._state.prefix).page)
        pages = RangeItems(self._executor, pager, timeout_s)
        items = [item async for item in pages]  # noqa: C416, RUF100  # for sync
        if self.is_stopped:
            return []
        self.tracker.read(pages.revision, sum(not is_record(item.key) for item in items))
        with self._validating(pages.revision):
            result = self._state.load(items, pages.revision)
        copies: list[SavedKeys] = []
        if not isinstance(result, Valid) and self._recorder is not None:
            copies = await self._recorder.read_copies(timeout_s)
        if is_outdated(pages.revision, copies):
            return await self.read(timeout_s)
        return self._publish(result, copies)

    def on_arrival(self, change: Change) -> None:
        """Do nothing. It is called as soon as the watch delivers a change of the settings."""

    def on_publication(self) -> None:
        """Note that the last valid keys are in force, since ``current`` has their value."""
        keys = self._state.valid_keys
        self.tracker.applied(0 if keys is None else keys.revision)

    def report(self) -> ValidationReport | None:
        """Return the verdict and the keys that the record should have."""
        return self._state.report

    async def submit_report(self) -> None:
        if self._recorder is not None and not self.is_stopped:
            await self._recorder.submit(self.report)

    @contextmanager
    def _validating(self, revision: int) -> Iterator[None]:
        """Tell the node if the validator raises, because it cannot read another prefix."""
        try:
            yield
        except ClientError as error:
            self.tracker.validated(revision, stuck_at(revision, Unchecked.after(error)), ())
            raise

    def _note_publication(self) -> None:
        if self._instance is None or self._state.validated is None:
            return
        keys, result, accepted = self._state.validated
        warnings = [] if isinstance(result, Unchecked) else newest_first(result.warnings, keys)
        stuck = stuck_at(keys.revision, result, 0 if accepted is None else accepted.keys.revision)
        self.tracker.validated(keys.revision, stuck, warnings)
        self.on_publication()

    def _publish(self, result: Result[Any], copies: list[SavedKeys]) -> list[Callback]:
        if self.is_stopped:
            return []
        # The value that a caller waits for at the start is not a change, so on_change is skipped.
        is_in_caller = current_worker.get() is not self
        is_first = is_in_caller or (self.is_awaited and not self.settled.is_set())
        callbacks = self._state.publish(result, copies, is_first=is_first)
        self._note_publication()
        return callbacks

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
                if not self.background.stopped.is_set():
                    await self.background.pause(self._retry_delay_s(retries, error))

    async def _load(self) -> list[Callback]:
        if self.preloaded is not None:
            callbacks = self.preloaded
            self.preloaded = None
            return callbacks
        callbacks = await self._read_while_connected()
        if self._state.error is not None and not self._state.has_accepted:
            self._fail_start(self._state.error)  # A default must not hide invalid keys.
        return callbacks if self.failure is None else []

    async def _read_while_connected(self) -> list[Callback]:
        """Read with a watch open, so that writers wait for the verdict of a running mirror."""
        record = self._state.record
        if record is None or self._state.report is None:
            return await self.read()
        watch = Watch(self._executor, record.presence(), timeout_s=None, outage_s=0)
        try:
            await watch.open()
        except ClientError:  # The node may only lack room for a watch. The next one reports that.
            await watch.close()
            return await self.read()
        async with watch:
            return await self.read()

    async def _load_and_watch(self, retries: Retries) -> None:
        # A read serves only those calls of catch_up() that were made before it started.
        served: tuple[asyncio.Event, ...] = ()
        if self.preloaded is None:
            self._is_read_wanted = False
            served = tuple(self._waiting)
        callbacks = await self._load()
        if self.failure is None and not self.is_stopped:
            if self._instance is not None:
                self._instance.connect(lambda: self.pulse.is_alive)
            await self.submit_report()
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
            is_starting = (self.is_awaited or self.is_in_block) and not self.settled.is_set()
            if self._instance is not None and is_starting and self.failure is None:
                await wait_for(self._instance.was_tried, INSTANCE_WAIT_S)
            await self._announce(callbacks, served)
            # A later call needs another read, which work() starts as soon as this returns.
            if not self._is_read_wanted:
                await self._follow(self._watch)

    async def _announce(self, callbacks: list[Callback], served: Iterable[asyncio.Event]) -> None:
        self.settled.set()
        await self._notify(callbacks)
        for caught_up in served:
            caught_up.set()

    async def _follow(self, watch: Watch) -> None:
        bursts = _Bursts(watch, self)
        try:
            while not self.is_stopped:
                try:
                    changes = await bursts.next(self._quiet_s)
                except Unavailable:
                    raise Unavailable("its watch was interrupted") from None
                if not changes:
                    return
                await self._apply(changes)
        finally:
            await bursts.close()

    async def _apply(self, changes: list[Change]) -> None:
        """Validate a burst once. If that finds a new error, bisect it for the last valid keys."""
        if self.is_stopped:
            return
        start_cpu_s = time.thread_time()
        with self._validating(changes[-1].revision):
            callbacks = self._state.apply(changes)
        spent_s = time.thread_time() - start_cpu_s
        self._quiet_s = spent_s if spent_s > _SLOW_VALIDATION_S else 0
        if callbacks is not None:
            self._note_publication()
            await self.submit_report()
            await self._notify(callbacks)
            return
        middle = len(changes) // 2
        for part in (changes[:middle], changes[middle:]):
            await wait_for(self.background.stopped, max(self._quiet_s, _TURN_S))  # For other work.
            await self._apply(part)

    async def read_again(self) -> None:
        """End the watch, after which all keys are read again."""
        self._is_read_wanted = True
        if self._watch is not None:
            await self._watch.close()

    async def catch_up(self, timeout_s: float) -> bool:
        """Have the keys read again, and return whether that has happened in time.

        The watch cannot show that nothing is pending, except with its next heartbeat.
        """
        caught_up = asyncio.Event()
        self._waiting.append(caught_up)
        try:
            await self.read_again()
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
        if self._instance is not None:
            await self._instance.close()
        if self._recorder is not None:
            await self._recorder.stop()
        if self._watch is not None:
            await self._watch.close()

    async def finish(self, _since_s: float) -> None:
        await self.close()
        if self._recorder and not self._executor.is_closed and (report := self.report()):
            await self._recorder.flush(report)


class Mirror[T](Recipe[MirrorWorker]):
    """A local copy of the keys below a prefix, which ``start`` or ``async with`` keeps current."""

    _represents_process = False

    def __init__(self, executor: Executor, state: MirrorState[T]) -> None:
        super().__init__(executor)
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
        """The revision that ``current`` shows, or 0 if it shows the ``default``."""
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
        if worker is None or is_suspended(worker.owner):
            raise RuntimeError("the mirror is not running in this event loop: call start() first")
        if current_worker.get() is worker:
            raise RuntimeError("a callback cannot wait for its own mirror")
        limit_s = self._executor.limits.timeout_s if timeout_s is None else to_seconds(timeout_s)
        if not await run_in(worker.owner, partial(worker.catch_up, limit_s), limit_s):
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

    async def _enter(self, worker: MirrorWorker) -> None:
        worker.preloaded = await worker.read()
        state = self._state
        if state.error is not None and not (state.record and state.has_accepted):
            raise state.error
        self._runner.launch(worker)
        await wait_for(worker.settled, min(START_WAIT_S, self._executor.limits.timeout_s))

    async def _prepare(self, wait_s: float) -> None:
        try:
            await self._new_worker(None).read(wait_s)
        except ClientError as error:
            if not is_outage(error):
                raise
        if self._state.error is not None and not self._state.has_accepted:
            raise self._state.error

    def _new_worker(self, parent: MirrorWorker | None) -> MirrorWorker:
        if self._runner.is_started and parent is None:
            self._state.fall_back()
        return MirrorWorker(self._executor, self._state)

    def _resume_if_forked(self) -> None:
        """Resume on first use in a forked child, where a ``with`` block's value may be old."""
        if self._runner.is_inherited:
            self._runner.resume()
            if not self._runner.is_started and (worker := self._runner.own_worker()) is not None:
                wait_in_property(worker.settled, START_WAIT_S)
