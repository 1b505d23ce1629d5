"""Live migration of keys between two stores, such as etcd and kvorum.

A migration first copies: it compares the source at one revision with the target, in key order, and
writes the differences. It then follows the source's changes. If the source compacts a needed
revision, the target loses writes, or a lease expires only in the target, it copies again.

Source leases are granted in the target under the same IDs, and renewed while they exist.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, aclosing, suppress
from functools import partial
from typing import Final, NamedTuple
from uuid import uuid4

from msgspec import Struct

from kvorum.bulk.writing.journal import Journal
from kvorum.migration.etcd_store import (
    Change,
    Entry,
    LeaseExpired,
    Mark,
    Page,
    RevisionCompacted,
    Store,
    StoreFailed,
    Unreachable,
    WriteRejected,
)
from kvorum.schemas.lock_keys import LOCK_PREFIXES
from kvorum.schemas.own_keys import MIGRATIONS, is_internal
from kvorum.util.reporting import Progress

# --- Planning writes -------------------------------------------------------------------------

MARKER_PREFIX: Final = MIGRATIONS.encode()
"""The prefix of marker keys, by which a migration recognizes its own writes."""
BYTES_MAX: Final = 1 << 20
"""The size limit of one write, unless a single entry is larger."""


def size_of(entry: Entry) -> int:
    return len(entry.key) + len(entry.value or b"") + 64


class Difference(NamedTuple):
    """A put or a delete, and the entry of the target that it replaces, if there is one."""

    write: Entry
    replaced: Entry | None


async def compared(
    source: AsyncIterator[Entry], target: AsyncIterator[Entry]
) -> AsyncIterator[Difference]:
    """Yield the puts and deletes that make the target equal the source. Both are in key order.

    Keys with a lease are always written, because the target's lease may be about to expire.
    """
    theirs = await anext(target, None)
    async for ours in source:
        while theirs is not None and theirs.key < ours.key:
            yield Difference(Entry(theirs.key, None), theirs)
            theirs = await anext(target, None)
        replaced = None
        if theirs is not None and theirs.key == ours.key:
            replaced = theirs
            theirs = await anext(target, None)
        if replaced is None or replaced.value != ours.value or ours.lease or replaced.lease:
            yield Difference(ours, replaced)
    while theirs is not None:
        yield Difference(Entry(theirs.key, None), theirs)
        theirs = await anext(target, None)


def joined(changes: Iterable[Change], operations_max: int) -> Iterator[Change]:
    """Merge consecutive source revisions into batches that each fit in one write to the target.

    A revision is never split. The last entry for a key wins.
    """
    waiting: dict[bytes, Entry] = {}
    revision = size = 0
    for change in changes:
        entries = {entry.key: entry for entry in change.entries if not is_left_out(entry)}
        added = sum(map(size_of, entries.values()))
        if waiting and (len(waiting) + len(entries) > operations_max or size + added > BYTES_MAX):
            yield Change(revision, [*waiting.values()])
            waiting, size = {}, 0
        waiting |= entries
        size += added
        revision = change.revision
    if revision:
        yield Change(revision, [*waiting.values()])


def is_text(key: bytes) -> bool:
    """Return whether a key is valid UTF-8, which kvorum's client requires."""
    try:
        key.decode()
    except UnicodeDecodeError:
        return False
    return True


def is_left_out(entry: Entry) -> bool:
    key = entry.key.decode(errors="replace")
    return key.startswith(LOCK_PREFIXES) or is_internal(key)


# --- Leases ----------------------------------------------------------------------------------


POLL_S: Final = 0.5
"""The interval between checks for leases that are due for renewal."""
RENEWALS_PER_TTL: Final = 3
AT_ONCE: Final = 32
"""Concurrent lease requests. One at a time, thousands of short leases would expire first."""


class _Held(Struct):
    due_s: float
    ends_s: float
    """When the lease expires in the target unless it is renewed."""


class Leases:
    """A mirror of the source's leases in the target.

    ``lapsed`` is set when a lease has expired only in the target, which has then lost its keys.
    """

    def __init__(self, source: Store, target: Store) -> None:
        self.lapsed = asyncio.Event()
        self._source = source
        self._target = target
        self._held: dict[str, _Held] = {}

    async def hold(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Grant the entries' leases in the target, and return the entries to write.

        An entry whose lease has expired is replaced by the key's current state in the source,
        because an application may have rewritten it with a new lease.
        """
        leases = dict.fromkeys(entry.lease for entry in entries)
        await self._renew_all([lease for lease in leases if self.lacks(lease)])
        ended = [entry.key for entry in entries if self.lacks(entry.lease)]
        present = {entry.key: entry async for entry in self.present(ended)}
        return [present.get(entry.key, entry) for entry in entries]

    def lacks(self, lease: str) -> bool:
        """Return whether a source lease has no copy in the target cluster, being new or expired."""
        return bool(lease) and lease not in self._held

    def present(self, keys: Sequence[bytes]) -> AsyncIterator[Entry]:
        """Reread ``keys`` from the source and yield them, granting their leases in the target."""
        return _at_once(self._present, keys)

    async def _present(self, key: bytes) -> Entry:
        seen = ""
        while True:
            entry = await self._source.get(key) or Entry(key, None)
            if self.lacks(entry.lease):
                await self._renew(entry.lease)
            if not self.lacks(entry.lease):
                return entry
            if entry.lease == seen:  # the source is about to delete the key
                return Entry(key, None)
            seen = entry.lease

    def may_have_expired(self) -> bool:
        """Return whether a lease has expired in the target, or was not renewed in time."""
        now_s = asyncio.get_running_loop().time()
        return self.lapsed.is_set() or any(held.ends_s <= now_s for held in self._held.values())

    def forget(self) -> None:
        """Clear the record of which leases exist in the target, so that each is checked again.

        This is needed when the target reports an expired lease without naming it.
        """
        self._held.clear()

    async def keep(self) -> None:
        """Renew leases as they become due, until cancelled."""
        clock = asyncio.get_running_loop().time
        while True:
            await asyncio.sleep(POLL_S)
            due = [lease for lease, held in self._held.items() if held.due_s <= clock()]
            with suppress(Unreachable):  # the copy task reports outages
                await self._renew_all(due)

    async def _renew_all(self, leases: Sequence[str]) -> None:
        async for _ in _at_once(self._renew, leases):
            pass

    async def _renew(self, lease: str) -> None:
        now_s = asyncio.get_running_loop().time()
        ttl_s = await self._source.ttl_s(lease)
        if not ttl_s:
            self._held.pop(lease, None)
            return
        was_held = lease in self._held
        if await self._target.hold(lease, ttl_s) and was_held:
            self.lapsed.set()
        self._held[lease] = _Held(now_s + ttl_s / RENEWALS_PER_TTL, now_s + ttl_s)


async def _at_once[T, R](ask: Callable[[T], Awaitable[R]], about: Sequence[T]) -> AsyncIterator[R]:
    """Call ``ask`` on each item of ``about``, AT_ONCE at a time, and yield the results in order.

    An exception is raised only after the calls that run alongside it have finished.
    """
    for start in range(0, len(about), AT_ONCE):
        some = about[start : start + AT_ONCE]
        for result in await asyncio.gather(*map(ask, some), return_exceptions=True):
            if isinstance(result, BaseException):
                raise result
            yield result


# --- Writing to the target -------------------------------------------------------------------
#
# Writes are sequential. Each one also updates the migration's marker key, on condition that the
# marker is unchanged since the previous write. A write with an unknown outcome can therefore be
# retried, a delayed write cannot apply late, and a concurrent migration is detected.


class TargetRolledBack(Exception):
    """The target was restored to an earlier state."""


class Writer:
    """A buffered writer for the target. ``failures`` maps rejected keys to the reason."""

    def __init__(
        self, target: Store, mark: bytes, leases: Leases, callbacks: Callbacks, journal: Journal
    ) -> None:
        self.failures: dict[bytes, str] = {}
        self.marked_revision = 0
        """The target revision of this migration's last write, or 0 if there was none."""
        self.has_replaced = False
        """Whether any run had ``--replace``, so that the target can have other clients' keys."""
        self.is_following = False
        """Whether it writes the source's changes, for whose end a file mirror must not wait."""
        self._target = target
        self._mark: Final = mark
        self._leases = leases
        self._on_failure = callbacks.failure
        self._journal = journal
        self._run = uuid4().hex
        self._has_write_succeeded = False  # until a write succeeds, a rejection may be fatal
        self._number = 0
        self._waiting: list[Entry] = []
        self._surplus: set[bytes] = set()
        """The buffered keys that exist only in the target and must be deleted."""
        self._size = 0

    async def begin(self) -> None:
        """Discard buffered entries, and read the target's progress marker key to resume."""
        self.clear()
        found = await self._target.get(self._mark)
        self.marked_revision = found.revision if found else 0
        if found and b'"hasReplaced": true' in (found.value or b""):
            self.has_replaced = True

    def clear(self) -> None:
        """Discard the buffered entries."""
        self._waiting, self._size = [], 0
        self._surplus.clear()

    async def add(self, entry: Entry, *, is_surplus: bool = False) -> None:
        """Buffer an entry for the next :meth:`flush`, writing the buffer first if it is full.

        ``is_surplus`` marks a key that exists only in the target. Any other key that is not UTF-8
        is rejected if the target cannot address it.
        """
        if not (is_surplus or self._target.takes_any_key or is_text(entry.key)):
            self._record_rejection(entry, "the key is not UTF-8")
            return
        size = size_of(entry)
        is_full = len(self._waiting) >= self._target.operations_max
        if self._waiting and (is_full or self._size + size > BYTES_MAX):
            await self.flush(0)
        self._waiting.append(entry)
        if is_surplus:
            self._surplus.add(entry.key)
        self._size += size

    async def flush(self, revision: int) -> None:
        """Write the buffer, and record that the target is complete up to this source revision."""
        await self._write(await self._leases.hold(self._waiting), revision)
        self.clear()

    async def mark(self) -> Entry:
        """Return the key that records the migration's progress in the target cluster.

        Raises :class:`TargetRolledBack` if it is missing or older than the last write.
        """
        found = await self._target.get(self._mark)
        if found is None or found.revision < self.marked_revision:
            raise TargetRolledBack
        return found

    async def _write(self, entries: Sequence[Entry], revision: int) -> None:
        """Write entries. If they are rejected, bisect them to find the offending ones."""
        try:
            await self._put(entries, revision)
        except WriteRejected as error:
            if not entries:
                name = self._target.name
                raise StoreFailed(f"{name} rejected the migration's marker key: {error}") from error
            if len(entries) > 1:
                middle = len(entries) // 2
                await self._write(entries[:middle], 0)
                await self._write(entries[middle:], revision)
                return
            self._record_rejection(entries[0], str(error))
            if revision or not self._has_write_succeeded:
                await self._write((), revision)
        else:
            for entry in entries:
                self.failures.pop(entry.key, None)

    def _record_rejection(self, entry: Entry, reason: str) -> None:
        is_there = entry.key in self._surplus
        if entry.value is None and not is_there:  # a key that cannot be written needs no deletion
            self.failures.pop(entry.key, None)
            return
        if entry.key not in self.failures:
            self._on_failure(entry.key, reason)
        self.failures[entry.key] = reason

    async def _put(self, entries: Sequence[Entry], revision: int) -> None:
        journal = self._journal
        if entries:
            journal.announce()
        self._number += 1
        progress = {"run": self._run, "write": self._number, "revision": revision}
        mode = {"hasReplaced": self.has_replaced, "isFollowing": self.is_following}
        value = json.dumps(progress | mode).encode()
        while True:
            mark = Mark(self._mark, value, self.marked_revision)
            with journal.sending(WriteRejected, LeaseExpired, StoreFailed, changes=len(entries)):
                made = await self._target.write(entries, mark)
                if made is not None:
                    journal.record(len(entries), made)
            if made is not None:
                # The new marker rejects any earlier write that is delayed.
                journal.rule_out_unconfirmed()
                self.marked_revision, self._has_write_succeeded = made, True
                return
            found = await self.mark()
            if self._run.encode() not in (found.value or b""):
                raise StoreFailed(
                    f"another migration is writing to {self._target.name}; stop one of them"
                )
            self.marked_revision = found.revision
            if found.value == value:  # an earlier attempt was applied after all
                journal.record(len(entries), found.revision)
                return


# --- The migration loop ----------------------------------------------------------------------

COPIES_MAX: Final = 5
"""The number of consecutive incomplete copies after which the migration fails."""
PAUSE_S: Final = 0.5
"""The delay between retries."""


class Callbacks(NamedTuple):
    """The callbacks through which a migration reports its progress."""

    note: Callable[[str], None]
    failure: Callable[[bytes, str], None]
    copying: Callable[[int], AbstractContextManager[Progress]]
    copied: Callable[[], None]
    reached: Callable[[int], None]
    """Called with each source revision that the target has reached."""
    after_first_copy: Callable[[], Awaitable[None]] | None = None
    """Called while leases are renewed, and again if that copy must be repeated."""


class Migrator:
    """One migration. The target is complete up to source revision ``revision`` (0: not yet)."""

    def __init__(
        self, source: Store, target: Store, mark: bytes, callbacks: Callbacks, journal: Journal
    ) -> None:
        self.revision = 0
        self.keys = 0
        """The number of source keys read by the latest copy."""
        self.surplus = 0
        """The number of keys that the copies have found only in the target, and deleted."""
        self.leased: list[bytes] = []
        """The keys that the latest copy has found only in the target, and left to their leases."""
        self._source = source
        self._target = target
        self._callbacks = callbacks
        self._prefix_option = "--only" if target.name == "kvorum" else "--prefix"
        self._leases = Leases(source, target)
        self._writer = Writer(target, mark, self._leases, callbacks, journal)

    @property
    def failures(self) -> dict[bytes, str]:
        return self._writer.failures

    async def run(self, *, follows: bool, replaces: bool) -> None:
        """Copy the keys. If ``follows`` is set, then mirror changes until cancelled."""
        working = asyncio.create_task(self._work(follows=follows, replaces=replaces))
        keeping = asyncio.create_task(self._leases.keep())
        await _first_of(working, keeping)

    async def preview(self, *, replaces: bool) -> AsyncIterator[Difference]:
        """Yield the puts and deletes that a copy would make now. It fails as the copy would."""
        await self._begin(replaces=replaces)
        first = await self._source.page()
        ours = _entries(self._source, first, revision=first.revision)
        async for difference in self._differences(ours):
            yield difference

    async def confirm(self) -> None:
        """Check that the target still has all migrated keys. If unsure, zero ``revision``."""
        revision, self.revision = self.revision, 0
        if self._leases.may_have_expired():
            return
        with suppress(TargetRolledBack):
            await self._writer.mark()
            self.revision = revision

    async def _work(self, *, follows: bool, replaces: bool) -> None:
        copies = 0
        was_copied = False
        while True:
            self._leases.lapsed.clear()
            copies += 1
            try:
                copy = partial(self._copy, replaces=replaces)
                await (self._with_retries(copy) if was_copied else copy())
                if self._callbacks.after_first_copy and not was_copied:
                    await self._callbacks.after_first_copy()
                if not self._leases.lapsed.is_set():
                    if not follows:
                        return
                    copies, was_copied = 0, True
                    self._callbacks.copied()
                    following = asyncio.create_task(self._with_retries(self._follow))
                    lapsed = asyncio.create_task(self._leases.lapsed.wait())
                    await _first_of(following, lapsed)
                reason = f"a lease expired in {self._target.name} only"
            except RevisionCompacted:
                reason = f"{self._source.name} compacted revisions that are still needed"
            except TargetRolledBack:
                reason = f"{self._target.name} has lost migrated data"
            except LeaseExpired:
                self._leases.forget()
                reason = f"a lease expired in {self._target.name} only"
            if copies >= COPIES_MAX:
                raise StoreFailed(f"{reason}; giving up after {copies} incomplete copies")
            replaces = False
            self._callbacks.note(f"{reason}: comparing all keys again")

    async def _copy(self, *, replaces: bool) -> None:
        self.revision = 0
        self._writer.is_following = False
        await self._begin(replaces=replaces)
        total = await self._source.count()
        first = await self._source.page()
        self.keys = 0
        leased: dict[bytes, str] = {}
        with self._callbacks.copying(total) as on_progress:
            async for entry, _ in self._differences(self._copied(first, on_progress)):
                await self._writer.add(entry, is_surplus=entry.value is None)
                self.surplus += entry.value is None
                if entry.lease and (self._target.takes_any_key or is_text(entry.key)):
                    leased[entry.key] = entry.lease
            await self._writer.flush(first.revision)
            await self._recopy_leased(leased, first.revision)
        self.revision = first.revision

    async def _begin(self, *, replaces: bool) -> None:
        await self._writer.begin()
        if replaces:
            self._writer.has_replaced = True
        else:
            await self._reject_foreign_keys()

    async def _differences(self, ours: AsyncIterator[Entry]) -> AsyncIterator[Difference]:
        """Yield the writes of a copy, except the deletes of keys that another client may hold.

        If the source lacks a key's lease, the key is another client's, or expires by itself.
        """
        self.leased = []
        is_in_source: dict[str, bool] = {}
        async for difference in compared(ours, _present(self._target)):
            write, replaced = difference
            if self._writer.has_replaced and write.value is None and replaced and replaced.lease:
                if replaced.lease not in is_in_source:
                    is_in_source[replaced.lease] = bool(await self._source.ttl_s(replaced.lease))
                if not is_in_source[replaced.lease]:
                    self.leased.append(write.key)
                    continue
            yield difference

    async def _recopy_leased(self, leased: dict[bytes, str], revision: int) -> None:
        """Recopy keys whose lease expired during the copy. They may have a new lease by now."""
        while ended := [key for key, lease in leased.items() if self._leases.lacks(lease)]:
            async for entry in self._leases.present(ended):
                await self._writer.add(entry)
                leased[entry.key] = entry.lease
            await self._writer.flush(revision)

    async def _reject_foreign_keys(self) -> None:
        """Fail if the target has keys written by another client, which a copy would overwrite."""
        async for entry in _present(self._target, keys_only=True):
            if entry.revision > self._writer.marked_revision:
                await self._writer.begin()  # an abandoned write may have been applied late
            if entry.revision > self._writer.marked_revision:
                name = entry.key.decode(errors="backslashreplace")
                raise StoreFailed(
                    f"{self._target.name} has keys that this migration did not write, such as "
                    f"{name}. If it is in use, copy only one prefix, with {self._prefix_option} "
                    "PREFIX. Use --replace to overwrite the keys and to delete those that "
                    f"{self._source.name} does not have"
                )

    async def _copied(self, first: Page, on_progress: Progress) -> AsyncIterator[Entry]:
        async for entry in _entries(self._source, first, revision=first.revision):
            self.keys += 1
            on_progress(self.keys)
            yield entry

    async def _follow(self) -> None:
        self._writer.is_following = True
        async with aclosing(self._source.changes(self.revision + 1)) as found:
            async for changes in found:
                for change in joined(changes, self._target.operations_max):
                    if change.entries:  # skip marker-only changes, or opposite migrations loop
                        await self._with_retries(partial(self._apply, change))
                    self.revision = change.revision
                    self._callbacks.reached(change.revision)

    async def _apply(self, change: Change) -> None:
        self._writer.clear()
        for entry in change.entries:
            await self._writer.add(entry)
        await self._writer.flush(change.revision)

    async def _with_retries(self, step: Callable[[], Awaitable[None]]) -> None:
        """Run a step, retrying for as long as a store is unreachable."""
        is_lost = False
        while True:
            try:
                return await step()
            except Unreachable as error:
                if not is_lost:
                    self._callbacks.note(f"{error}; retrying")
                is_lost = True
                await asyncio.sleep(PAUSE_S)


async def _first_of(*tasks: asyncio.Task[object]) -> None:
    """Wait for the first task to finish, cancel the others, and raise its error if it failed."""
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


async def _present(store: Store, *, keys_only: bool = False) -> AsyncIterator[Entry]:
    """Yield all current entries of a store, page by page.

    Pages may be read at different revisions, so the store must have no other writer.
    """
    first = await store.page(keys_only=keys_only)
    async for entry in _entries(store, first, keys_only=keys_only):
        yield entry


async def _entries(
    store: Store, page: Page, *, revision: int = 0, keys_only: bool = False
) -> AsyncIterator[Entry]:
    while True:
        for entry in page.entries:
            if not is_left_out(entry):
                yield entry
        if not page.more:
            return
        page = await store.page(page.entries[-1].key, revision=revision, keys_only=keys_only)
