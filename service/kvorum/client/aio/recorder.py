"""Keeps a record up to date, beside the mirror's own work.

This module only carries out the steps that :mod:`kvorum.client.mirrors.recorder_plan` decides on.
"""

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import suppress
from random import SystemRandom

import msgspec

from kvorum.client.aio.background import Background, contained
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.runtime import wait_for
from kvorum.client.aio.streams import RangeItems
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import DeadlineExceeded, LeaseNotFound, PermissionDenied, TooLarge
from kvorum.client.interruptions import raise_interruption
from kvorum.client.mirrors import recorder_plan as plan
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.model import KeyValue
from kvorum.client.recipes import is_outage, is_temporary
from kvorum.client.request import Call
from kvorum.client.wire import calls
from kvorum.client.wire.feeds import Pager
from kvorum.util.text import printable

FLUSH_S = 1.0
"""How long a start or a stop waits for the record."""

_log = logging.getLogger("kvorum.client")
_random = SystemRandom()


class Recorder:
    """One worker's share in keeping a record. Failures to write are logged once, not raised."""

    def __init__(
        self,
        executor: Executor,
        record: MirrorRecord,
        is_stopped: Callable[[], bool],
        count_workers: Callable[[], int],
    ) -> None:
        self._count_workers = count_workers
        self._executor = executor
        self._record = record
        self._is_stopped = is_stopped
        self._background = Background()
        self._changed = asyncio.Event()
        self._newest: Callable[[], ValidationReport | None] = lambda: None
        self._latest: ValidationReport | None = None  # The last one that was taken from there.
        self._state = plan.RecorderState(record)
        self._logged: set[str] = set()  # The kinds of failure since the last success.

    async def read_copies(self, timeout_s: float | None) -> list[SavedKeys]:
        """Return the copies that a worker can start from. Raises ``ClientError`` in an outage."""
        items: list[KeyValue] = []
        try:
            for keys in self._record.copy_ranges:
                items += await self._read(keys, timeout_s)
        except PermissionDenied as error:
            self._log_failure(error)
        copies = []
        for copy in self._record.newest_copies(items):
            try:
                copies.append(copy.decode())
            except (msgspec.DecodeError, UnicodeDecodeError) as error:
                self._log_failure(error)
        return copies

    async def submit(self, newest: Callable[[], ValidationReport | None]) -> None:
        """Record the newest report: the first before this returns, later ones in the background.

        ``newest`` is called only when a report is needed, because making one hashes all keys.
        """
        self._newest = newest
        if self._latest is not None:
            self._changed.set()
        elif (report := newest()) is not None:
            self._latest = report
            await self._proceed(plan.Woken(), lease_clock() + FLUSH_S)
            self._background.start(self._work, f"kvorum: the record of {self._record.name}")

    async def record_once(self, report: ValidationReport) -> None:
        """Record a report before this returns, within the client's timeout, and start nothing."""
        self._latest = report
        await self._proceed(plan.Woken(), lease_clock() + self._executor.limits.timeout_s)

    async def stop(self) -> None:
        self._background.stopped.set()
        self._changed.set()
        await self._background.stop()

    async def flush(self, report: ValidationReport) -> None:
        """Record the last report if that is pending, because this may be the last worker."""
        if self._latest is not None:
            self._latest = report
            await self._proceed(plan.Stopping(), lease_clock() + FLUSH_S)

    async def _work(self) -> None:
        while True:
            await wait_for(self._changed, max(self._state.check_s - lease_clock(), 0))
            self._changed.clear()
            if self._has_stopped():
                return
            report = self._latest = self._newest()
            assert report is not None, "a mirror that has had a report keeps one"
            await self._proceed(plan.Woken(), math.inf)
            await self._background.pause(plan.pause_s(report))

    async def _proceed(self, outcome: plan.Outcome, deadline_s: float) -> None:
        """Carry out steps until there is nothing to do. Without a deadline, a stop ends that."""
        state = self._state  # In the synchronous client, a flush can overlap with the last step.
        while self._latest is not None:
            inputs = plan.Inputs(
                self._latest, lease_clock(), _random.random(), self._count_workers()
            )
            state, step = plan.next_step(state, outcome, inputs)
            self._state = state
            if not state.is_failing:
                self._logged.discard("outage")
            if isinstance(step, plan.Idle):
                return
            if deadline_s < math.inf:
                outcome = await self._in_foreground(step, deadline_s)
                continue
            if isinstance(step, plan.Defer):
                await self._background.pause(step.delay_s)
            # A copy is useless without its last part, so a stop does not interrupt its writes.
            is_completing_copy = isinstance(outcome, plan.Wrote) and len(outcome.step.batches) > 1
            if self._has_stopped() and not is_completing_copy:
                return
            outcome = await self._in_background(step)

    def _has_stopped(self) -> bool:
        return self._is_stopped() or self._background.stopped.is_set()

    async def _in_foreground(self, step: plan.Request, deadline_s: float) -> plan.Outcome:
        try:
            return await self._carry_out(step, deadline_s)
        except Exception as error:  # noqa: BLE001 - the record must not disturb the mirror
            raise_interruption(error)
            self._log_failure(error)
            return plan.Failed(is_temporary(error))

    async def _in_background(self, step: plan.Request) -> plan.Outcome:
        try:
            with contained():
                return await self._carry_out(step, math.inf)
        except Exception as error:  # noqa: BLE001 - the record must not disturb the mirror
            if not self._is_stopped():
                self._log_failure(error)
            return plan.Failed(is_temporary(error))

    async def _carry_out(self, step: plan.Request, deadline_s: float) -> plan.Outcome:
        find_verdict = calls.find(self._record.verdict_key)
        match step:
            case plan.Defer():
                return plan.Polled(step, await self._run(find_verdict, deadline_s))
            case plan.Read():
                keys = calls.Range(prefix=self._record.copies, keys_only=True)
                parts = await self._read(keys, self._timeout_s(deadline_s))
                copy = self._record.newest_copy(parts)
                return plan.Found(step, copy, await self._run(find_verdict, deadline_s))
            case plan.Renew():
                for renewal in step.renewals:
                    await self._renew(renewal, deadline_s)
                return plan.Renewed(step)
            case plan.Write():
                return await self._write(step, deadline_s)

    async def _renew(self, renewal: plan.Renewal, deadline_s: float) -> None:
        with suppress(LeaseNotFound):  # The keys have just been replaced.
            # Every worker checks, but a renewal is a write. Skip it if another has just made one.
            last = await self._run(calls.show_lease(renewal.leases[-1]), deadline_s)
            if last.ttl_s - last.remaining_s >= renewal.after_s:
                for lease in renewal.leases:
                    await self._run(calls.keep_alive(lease), deadline_s)

    async def _write(self, step: plan.Write, deadline_s: float) -> plan.Outcome:
        when, then = step.batches[0]
        try:
            result = await self._run(calls.txn(when, then, ()), deadline_s)
        except TooLarge:
            if step.can_shrink:
                return plan.Oversized()
            raise
        if not result.succeeded:
            return plan.Lost()
        if len(step.batches) == 1:
            self._logged.clear()
        return plan.Wrote(step, result.revision)

    async def _read(self, keys: calls.Range, timeout_s: float | None) -> list[KeyValue]:
        pages = RangeItems(self._executor, Pager(keys.page), timeout_s)
        return [item async for item in pages]  # noqa: C416, RUF100  # for sync

    async def _run[T](self, call: Call[T], deadline_s: float) -> T:
        return await self._executor.run(call, self._timeout_s(deadline_s))

    def _timeout_s(self, deadline_s: float) -> float:
        if (left_s := deadline_s - lease_clock()) <= 0:
            raise DeadlineExceeded("the cluster did not respond in time")
        return min(left_s, self._executor.limits.timeout_s)

    def _log_failure(self, error: Exception) -> None:
        kind = "outage" if is_outage(error) else "rejection"
        if kind not in self._logged:
            self._logged.add(kind)
            advice = f"its user needs readWrite on the prefix {self._record.folder}"
            _log.warning(
                "cannot keep the record of %s, so invalid settings could stop new workers: %s",
                self._record.name,
                printable(advice if isinstance(error, PermissionDenied) else str(error)),
            )
