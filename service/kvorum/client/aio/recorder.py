"""Keeps a release's record up to date, beside the mirror's own work.

All workers of a release see each change at the same time, and only one should write. The one that
wrote last does so at once. The others wait, and write only if the record is then still outdated.
Few of their delays are short, so that one usually finishes before the next begins, however many
there are.
"""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from random import SystemRandom
from typing import NamedTuple, TypeVar

import msgspec

from kvorum.client import calls, txn
from kvorum.client.aio.background import Background, contained
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.runtime import wait_for
from kvorum.client.aio.streams import RangeItems
from kvorum.client.errors import DeadlineExceeded, LeaseNotFound, PermissionDenied, TooLarge
from kvorum.client.feeds import Pager
from kvorum.client.interruptions import raise_interruption
from kvorum.client.leasing import lease_clock
from kvorum.client.mirror_cache import Saved
from kvorum.client.mirror_record import PART_BYTES, Copy, Record, Review, covers, decode_verdict
from kvorum.client.model import KeyValue
from kvorum.client.recipes import is_outage
from kvorum.client.request import Call
from kvorum.schemas.verdicts import StoredVerdict

T = TypeVar("T")

CHECK_S = 60.0
"""The longest time between a worker's checks that the record exists and is not about to expire."""
RETRY_S = 5.0
FLUSH_S = 1.0
"""How long a start or a stop waits for the record."""
_VERDICT_RENEWAL_S = 120
_COPY_RENEWAL_S = 86_400
_PART_BYTES_MIN = 1024
_STEP_S = 0.2
_STEP_S_MAX = 5.0

_log = logging.getLogger("kvorum.client")
_random = SystemRandom()


def _takeover_delay_s(step_s: float) -> float:
    """Return a delay of up to four steps. Each earlier step gets a tenth as many workers."""
    return step_s * math.log10(_random.uniform(5, 5000))


class _Found(NamedTuple):
    """The stored record. ``item`` is the verdict's key, and the parts of ``copy`` have no value."""

    item: KeyValue | None
    verdict: StoredVerdict | None
    copy: Copy | None

    @property
    def mod_revision(self) -> int:
        return self.item.mod_revision if self.item else 0


class Recorder:
    """One worker's share in keeping a record. Failures to write are logged once, not raised."""

    def __init__(self, executor: Executor, record: Record, is_stopped: Callable[[], bool]) -> None:
        self._executor = executor
        self._record = record
        self._is_stopped = is_stopped
        self._background = Background()
        self._changed = asyncio.Event()
        self._latest: Review | None = None
        self._recorded: Review | None = None
        self._written: _Found | None = None  # What its last write left, if that succeeded.
        self._check_s = math.inf
        self._deadline_s = math.inf
        self._part_bytes = PART_BYTES
        self._logged: set[str] = set()  # The kinds of failure since the last success.

    async def read_copy(self, timeout_s: float | None) -> Saved | None:
        """Return the last keys that the release accepted. Raises ``ClientError`` in an outage."""
        try:
            copy = await self._newest_copy(timeout_s, keys_only=False)
            return None if copy is None else copy.decode()
        except (PermissionDenied, msgspec.DecodeError) as error:
            self._failed(error)
            return None

    async def report(self, review: Review) -> None:
        """Record a review: the first before this returns, and later ones in the background."""
        is_first, self._latest = self._latest is None, review
        if is_first:
            await self._briefly(partial(self._check, review, is_first=True))
            self._background.start(self._work, f"kvorum: the record of {self._record.name}")
        else:
            self._changed.set()

    async def stop(self) -> None:
        self._background.stopped.set()
        self._changed.set()
        await self._background.stop()

    async def flush(self, review: Review) -> None:
        """Record the last review if that is pending, because this may be the last worker."""
        if self._latest is not None and review is not self._recorded and not self._logged:
            await self._briefly(partial(self._check, review))

    async def _briefly(self, step: Callable[[], Awaitable[None]]) -> None:
        self._deadline_s = lease_clock() + FLUSH_S
        try:
            await step()
        except Exception as error:  # noqa: BLE001 - the record must not disturb the mirror
            raise_interruption(error)
            self._failed(error)
        finally:
            self._deadline_s = math.inf

    async def _work(self) -> None:
        while True:
            is_change = await wait_for(self._changed, max(self._check_s - lease_clock(), 0))
            self._changed.clear()
            if self._is_stopped() or self._latest is None:
                return
            try:
                with contained():
                    if is_change:
                        await self._follow(self._latest)
                    if lease_clock() >= self._check_s and not self._is_stopped():
                        await self._check(self._latest)
            except Exception as error:  # noqa: BLE001 - the record must not disturb the mirror
                if not self._is_stopped():
                    self._failed(error)

    async def _follow(self, review: Review) -> None:
        """Record a change, unless another worker does."""
        if self._written is not None and not covers(self._written.verdict, review.keys):
            await self._update(self._written, review)
        elif await self._is_left_to_this_worker(review):
            copy = await self._newest_copy(self._timeout_s(), keys_only=True)
            item = await self._run(calls.find(self._record.verdict_key))  # Last, to lose few races.
            if not self._is_recorded(review, verdict := decode_verdict(item)):
                await self._update(_Found(item, verdict, copy), self._latest or review)

    async def _is_left_to_this_worker(self, review: Review) -> bool:
        """Wait for the others. If the cluster or this process turns out to be slow, wait longer."""
        step_s = _STEP_S
        while True:
            delay_s, start_s = _takeover_delay_s(step_s), lease_clock()
            if not await self._background.pause(delay_s):
                return False
            item = await self._run(calls.find(self._record.verdict_key))
            if self._is_recorded(review, decode_verdict(item)):
                return False
            needed_s = min(2 * (lease_clock() - start_s - delay_s), _STEP_S_MAX)
            if needed_s <= step_s:
                return True
            step_s = needed_s

    def _is_recorded(self, review: Review, stored: StoredVerdict | None) -> bool:
        """Return whether another worker has recorded a review, and note what it left to do."""
        if stored is None or not covers(stored, review.keys):
            return False
        if stored.problems and stored.valid_revision < review.verdict.valid_revision:
            self._check_within(RETRY_S)  # It may have missed the last valid keys.
        else:
            self._recorded = review
        return True

    async def _check(self, review: Review, *, is_first: bool = False) -> None:
        """Renew the record, and write what it lacks."""
        self._check_s = math.inf
        self._check_within(CHECK_S)
        found = await self._read()
        if found.copy is not None and covers(found.copy, review.valid):
            await self._renew(found.copy.parts, _COPY_RENEWAL_S)
        if found.item is not None and covers(found.verdict, review.keys):
            await self._renew([found.item], _VERDICT_RENEWAL_S)
        if is_first and review.contradicts(found.verdict):
            found = found._replace(verdict=None)
        await self._update(found, review)
        self._logged.discard("outage")

    async def _renew(self, items: list[KeyValue], after_s: float) -> None:
        with suppress(LeaseNotFound):  # The keys have just been replaced.
            leases = [item.lease for item in items if item.lease]
            last = await self._run(calls.show_lease(leases[-1])) if leases else None
            if last is not None and last.ttl_s - last.remaining_s >= after_s:
                for lease in leases:
                    await self._run(calls.keep_alive(lease))

    async def _update(self, found: _Found, review: Review) -> None:
        newer = found.verdict if covers(found.verdict, review.keys) else None
        keys = None if covers(found.copy, review.valid) else review.valid
        if (newer and not keys) or await self._write(found, newer or review.verdict, keys):
            self._recorded = review
        else:
            self._changed.set()  # The winner may have known less.

    async def _write(self, found: _Found, verdict: StoredVerdict, keys: Saved | None) -> bool:
        """Write a verdict and a copy. Return False if another worker came first."""
        record, self._written = self._record, None
        batches = iter(()) if keys is None else record.put_copy(keys, self._part_bytes)
        first = [record.put_verdict(verdict), *next(batches, ())]
        unchanged = txn.key(record.verdict_key).mod_revision == found.mod_revision
        try:
            result = await self._run(calls.txn(unchanged, first, ()))
        except TooLarge:
            if keys is None or self._part_bytes <= _PART_BYTES_MIN:
                raise
            self._part_bytes //= 4  # The cluster's VALUE_BYTES_MAX is lower than usual.
            return await self._write(found, verdict, keys)
        if result.succeeded:
            for batch in batches:
                await self._run(calls.batch(batch))
            item = KeyValue(record.verdict_key, b"", 0, result.revision, 0)
            copy = found.copy if keys is None else Copy(keys.revision, len(keys.items), [])
            self._written = _Found(item, verdict, copy)
            self._logged.clear()
        return result.succeeded

    async def _read(self) -> _Found:
        item = await self._run(calls.find(self._record.verdict_key))
        copy = await self._newest_copy(self._timeout_s(), keys_only=True)
        return _Found(item, decode_verdict(item), copy)

    async def _newest_copy(self, timeout_s: float | None, *, keys_only: bool) -> Copy | None:
        pager = Pager(calls.Range(prefix=self._record.copies, keys_only=keys_only).page)
        pages = RangeItems(self._executor, pager, timeout_s)
        items = [item async for item in pages]  # noqa: C416, RUF100  # for sync
        return self._record.newest_copy(items)

    async def _run(self, call: Call[T]) -> T:
        return await self._executor.run(call, self._timeout_s())

    def _timeout_s(self) -> float:
        if (left_s := self._deadline_s - lease_clock()) <= 0:
            raise DeadlineExceeded(f"it took longer than {FLUSH_S:g} s")
        return min(left_s, self._executor.limits.timeout_s)

    def _check_within(self, limit_s: float) -> None:
        self._check_s = min(self._check_s, lease_clock() + _random.uniform(limit_s / 2, limit_s))

    def _failed(self, error: Exception) -> None:
        kind = "outage" if is_outage(error) else "rejection"
        if kind == "outage":
            self._check_within(RETRY_S)
        if kind not in self._logged:
            self._logged.add(kind)
            advice = f"its user needs readWrite on the prefix {self._record.folder}"
            _log.warning(
                "cannot keep the record of %s, so invalid settings could stop new workers: %s",
                self._record.name,
                advice if isinstance(error, PermissionDenied) else error,
            )
