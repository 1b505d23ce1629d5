"""Find the applications' verdicts on a range of keys.

Only an application may read its record, and a writer does not know which prefixes above its key are
mirrored. So the node looks the verdicts up, and reports what concerns keys that the caller may
read. It never reads the copies of the settings.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record, prefix_range, single_key
from kvorum.node.mirrors.recent_changesets import RecentChangesets, find_changesets
from kvorum.node.mirrors.records import HIDDEN_NAME, follower_id
from kvorum.schemas.verdicts import (
    COPY,
    RECORDS,
    RecordName,
    Remark,
    StoredVerdict,
    Verdict,
    is_record,
    parse_verdict_key,
)
from kvorum.util.text import printable

_STEP_KEYS = 256
_STEP_BYTES = 1 << 20
REJECTIONS_MAX = 256
"""The most pairs of a prefix and an application that have a gauge."""
_SAMPLED_STEPS_MAX = 512
_SAMPLED_VERDICTS_MAX = 2000
_RECORDS = RECORDS.encode()
_COPIES = re.compile(f"{RECORDS}[^@]*@[^/]+/{COPY}".encode())


class _Summary(NamedTuple):
    """What shows whether the keys of a prefix have changed since a verdict."""

    newest_revision: int
    key_count: int

    def is_as_in(self, verdict: StoredVerdict) -> bool:
        return self.newest_revision <= verdict.revision and self.key_count == verdict.key_count


async def find_verdicts(
    machine: StateMachine,
    keys: KeyRange,
    may_read: Callable[[KeyRange], bool],
    is_connected: Callable[[str], bool | None] = lambda _: False,
    allows_some: Callable[[KeyRange], bool] = lambda _: False,
) -> list[Verdict]:
    """Return the verdicts on the prefixes that overlap ``keys``. Each prefix is scanned once.

    ``is_connected`` gets the key of a verdict. A caller that may read neither the prefix nor
    ``keys``, but has some access to the prefix, gets a verdict without its names.
    """
    may_read_keys = may_read(keys)

    def is_visible(settings: KeyRange) -> bool:
        return may_read_keys or may_read(settings) or allows_some(settings)

    found = [each async for each in _stored_verdicts(machine, keys, is_visible)]
    reports = await _reports(machine, [(name, stored) for _, name, stored in found], may_read)
    verdicts = []
    for (key, name, _), report in zip(found, reports, strict=True):
        record = key.decode(errors="replace")
        verdict = replace(report, is_connected=is_connected(record))
        is_named = may_read_keys or may_read(prefix_range(name.prefix.encode()))
        verdicts.append(verdict if is_named else _without_names(verdict, record))
    return verdicts


def _without_names(verdict: Verdict, record: str) -> Verdict:
    """Hide who has given a verdict. An opaque type still tells the records apart."""
    return replace(verdict, application=HIDDEN_NAME, release="", type=follower_id(record), user="")


async def _reports(
    machine: StateMachine,
    found: list[tuple[RecordName, StoredVerdict]],
    may_read: Callable[[KeyRange], bool],
) -> list[Verdict]:
    summaries: dict[str, _Summary] = {}
    recent: dict[tuple[str, int, int], RecentChangesets] = {}
    verdicts = []
    for name, stored in found:
        if name.prefix not in summaries:
            summaries[name.prefix] = await _summarize(machine, name.prefix)
        is_current = summaries[name.prefix].is_as_in(stored)
        history = machine.history_of(prefix_range(name.prefix.encode()))
        is_in_history = stored.valid_revision >= history.oldest_revision
        valid_revision = stored.valid_revision if is_in_history else 0
        verdict = _report(name, stored, valid_revision, may_read, is_current=is_current)
        if stored.problems and valid_revision:
            span = name.prefix, valid_revision, stored.revision
            if span not in recent:
                recent[span] = await find_changesets(machine, *span, may_read)
            listed, is_complete = recent[span]
            verdict = replace(verdict, changesets=listed, has_all_changesets=is_complete)
        verdicts.append(verdict)
        if stored.problems or stored.warnings:  # Each of them takes a permission check.
            await asyncio.sleep(0)  # Many records must not stall the event loop.
    return verdicts


async def _stored_verdicts(
    machine: StateMachine, keys: KeyRange, is_visible: Callable[[KeyRange], bool]
) -> AsyncIterator[tuple[bytes, RecordName, StoredVerdict]]:
    async for key, record in scan(machine, prefix_range(_RECORDS)):
        if (name := parse_verdict_key(key.decode(errors="replace"))) is None:
            continue
        settings = prefix_range(name.prefix.encode())
        overlaps = keys.start in settings or settings.start in keys
        if not (overlaps and is_visible(settings)):
            continue
        if (stored := _decoded(record)) is not None:
            yield key, name, stored


def _decoded(record: Record) -> StoredVerdict | None:
    try:
        return msgspec.json.decode(record.value, type=StoredVerdict)
    except ValueError, RecursionError, msgspec.DecodeError:
        return None  # No mirror wrote this, and a running one will replace it.


def is_record_key(key: bytes) -> bool:
    """Return whether a key belongs to a mirror's record, so that it is no setting."""
    return key.startswith(_RECORDS) and is_record(key.decode(errors="replace"))


def _sampled_verdicts(machine: StateMachine) -> Iterator[tuple[str, RecordName, Record]]:
    """Yield as many stored verdicts as can be read without a pause."""
    steps = islice(_steps(machine, prefix_range(_RECORDS)), _SAMPLED_STEPS_MAX)
    texts = ((key.decode(errors="replace"), record) for step in steps for key, record in step)
    named = ((key, name, record) for key, record in texts if (name := parse_verdict_key(key)))
    return islice(named, _SAMPLED_VERDICTS_MAX)


def stored_records(machine: StateMachine) -> frozenset[str]:
    """Return the keys of the stored verdicts."""
    return frozenset(key for key, _, _ in _sampled_verdicts(machine))


def count_rejections(machine: StateMachine) -> list[tuple[tuple[str, str], int]]:
    """Count the verdicts that reject, by prefix and application, highest first."""
    counts: dict[tuple[str, str], int] = {}
    for _, name, record in _sampled_verdicts(machine):
        if (stored := _decoded(record)) is not None:
            labels = name.prefix, name.application
            counts[labels] = counts.get(labels, 0) + bool(stored.problems)
    return sorted(counts.items(), key=lambda item: -item[1])[:REJECTIONS_MAX]


def _report(
    name: RecordName,
    stored: StoredVerdict,
    valid_revision: int,
    may_read: Callable[[KeyRange], bool],
    *,
    is_current: bool,
) -> Verdict:
    """Return as much of a stored verdict as the caller may read, without control characters."""

    def is_readable(key: str) -> bool:
        return may_read(single_key(key.encode()))

    def readable(remarks: list[Remark]) -> list[Remark]:
        return [remark.for_display() for remark in remarks if is_readable(remark.key)]

    may_read_all = may_read(prefix_range(name.prefix.encode()))
    return Verdict(
        prefix=name.prefix,
        application=printable(name.application),
        release=printable(name.release),
        type=printable(name.type),
        revision=stored.revision,
        valid_revision=valid_revision,
        is_accepted=not stored.problems,
        is_current=is_current,
        problems=readable(stored.problems),
        warnings=readable(stored.warnings),
        omitted_problems=stored.omitted_problems if may_read_all else 0,
        omitted_warnings=stored.omitted_warnings if may_read_all else 0,
        user=printable(stored.user),
    )


async def _summarize(machine: StateMachine, prefix: str) -> _Summary:
    newest_revision = 0
    key_count = 0
    async for key, record in scan(machine, prefix_range(prefix.encode())):
        if not is_record_key(key):
            newest_revision = max(newest_revision, record.mod_revision)
            key_count += 1
    return _Summary(newest_revision, key_count)


async def scan(machine: StateMachine, keys: KeyRange) -> AsyncIterator[tuple[bytes, Record]]:
    """Yield the records of a range, and let other tasks run between its steps."""
    for number, step in enumerate(_steps(machine, keys)):
        if number:
            await asyncio.sleep(0)  # Many records must not stall the event loop.
        for item in step:
            yield item


def _steps(machine: StateMachine, keys: KeyRange) -> Iterator[Sequence[tuple[bytes, Record]]]:
    """Yield a range in short steps. A step that ends among copies skips the rest of them."""
    while True:
        page = machine.store.range(keys, limit=_STEP_KEYS, bytes_max=_STEP_BYTES)
        yield page.items
        if not page.more or page.last is None:
            return
        copies = _COPIES.match(page.last)
        start = max(page.last + b"\0", copies[0] + b"\xff" if copies else b"")
        keys = KeyRange(start, keys.end)
