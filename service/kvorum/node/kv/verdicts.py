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
from kvorum.mvcc.types import EVERYTHING, KeyRange, Record, prefix_range, single_key
from kvorum.node.kv.recent_changesets import RecentChangesets, find_changesets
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
_EARLIER_VERDICTS_MAX = 200
REJECTIONS_MAX = 256
"""The most pairs of a prefix and an application that have a gauge."""
_SAMPLED_STEPS_MAX = 512
_SAMPLED_VERDICTS_MAX = 2000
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
    is_connected: Callable[[bytes], bool | None] = lambda _: False,
) -> list[Verdict]:
    """Return the verdicts on the prefixes that overlap ``keys``. Each prefix is scanned once.

    ``is_connected`` gets the key of a verdict.
    """
    found = [each async for each in _stored_verdicts(machine, keys, may_read)]
    verdicts = await _reports(machine, [(name, stored) for _, name, stored in found], may_read)
    return [
        replace(verdict, is_connected=is_connected(key))
        for (key, _, _), verdict in zip(found, verdicts, strict=True)
    ]


async def find_first_rejections(
    machine: StateMachine,
    revision: int,
    is_selected: Callable[[str], bool],
    may_read: Callable[[KeyRange], bool],
) -> list[Verdict]:
    """Return a verdict of each record that rejects a selected prefix now.

    It is the record's first rejection at or after ``revision``, or else its newest. Later ones
    include further writes, which hide the cause. The caller must be allowed to read a key of each
    prefix.
    """
    found = []
    async for key, name, stored in _stored_verdicts(machine, EVERYTHING, lambda _: True):
        if stored.problems and is_selected(name.prefix):
            found.append((name, _first_rejection(machine, key, stored, revision)))
            await asyncio.sleep(0)  # Many records must not stall the event loop.
    return await _reports(machine, found, may_read)


def _first_rejection(
    machine: StateMachine, key: bytes, newest: StoredVerdict, revision: int
) -> StoredVerdict:
    first = newest
    for change in machine.history_of(single_key(key)).changes_of_key(0, _EARLIER_VERDICTS_MAX):
        stored = None if change.record is None else _decoded(change.record)
        if stored is None or not stored.problems or stored.revision < revision:
            break
        if stored.valid_revision != newest.valid_revision:
            break
        first = stored
    return first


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
    machine: StateMachine, keys: KeyRange, may_read: Callable[[KeyRange], bool]
) -> AsyncIterator[tuple[bytes, RecordName, StoredVerdict]]:
    async for key, record in scan(machine, prefix_range(RECORDS.encode())):
        if (name := parse_verdict_key(key.decode(errors="replace"))) is None:
            continue
        settings = prefix_range(name.prefix.encode())
        overlaps = keys.start in settings or settings.start in keys
        if not (overlaps and (may_read(settings) or may_read(keys))):
            continue
        if (stored := _decoded(record)) is not None:
            yield key, name, stored


def _decoded(record: Record) -> StoredVerdict | None:
    try:
        return msgspec.json.decode(record.value, type=StoredVerdict)
    except ValueError, RecursionError, msgspec.DecodeError:
        return None  # No mirror wrote this, and a running one will replace it.


def count_rejections(machine: StateMachine) -> list[tuple[tuple[str, str], int]]:
    """Count the verdicts that reject or cannot check, by prefix and application, highest first."""
    counts: dict[tuple[str, str], int] = {}
    steps = islice(_steps(machine, prefix_range(RECORDS.encode())), _SAMPLED_STEPS_MAX)
    named = (
        (name, record)
        for step in steps
        for key, record in step
        if (name := parse_verdict_key(key.decode(errors="replace")))
    )
    for name, record in islice(named, _SAMPLED_VERDICTS_MAX):
        if (stored := _decoded(record)) is not None:
            labels = name.prefix, name.application
            ignores_changes = bool(stored.problems) or stored.unchecked_revision > stored.revision
            counts[labels] = counts.get(labels, 0) + ignores_changes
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
    cannot_check = not is_current and stored.unchecked_revision > stored.revision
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
        cannot_check=cannot_check,
        unchecked_revision=stored.unchecked_revision if cannot_check else 0,
        user=printable(stored.user),
    )


async def _summarize(machine: StateMachine, prefix: str) -> _Summary:
    newest_revision = 0
    key_count = 0
    async for key, record in scan(machine, prefix_range(prefix.encode())):
        if not is_record(key.decode(errors="replace")):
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
