"""Makes the target's keys those of the source, and keeps them so."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, aclosing, suppress
from functools import partial
from typing import Final, NamedTuple, TypeVar
from uuid import uuid4

from msgspec import Struct

from kvorum.cli.importing import CLAIMS, RECORDS
from kvorum.cli.output import Progress
from kvorum.etcd.remote.model import (
    Change,
    Entry,
    Forgotten,
    LeaseEnded,
    Mark,
    OutOfReach,
    Page,
    RefusedWrite,
    Store,
    StoreFailed,
)

# --- steps:
# What has to be done at the target, without doing it.

MARKS: Final = b"_moves/"
"""Keys by which moves know their own writes."""
LEFT_OUT: Final = tuple(name.encode() for name in CLAIMS + RECORDS)
BYTES_MAX: Final = 1 << 20
"""Of one write, unless a single entry is longer."""


def size_of(entry: Entry) -> int:
    return len(entry.key) + len(entry.value or b"") + 64


async def differences(
    source: AsyncIterator[Entry], target: AsyncIterator[Entry]
) -> AsyncIterator[Entry]:
    """What makes the target's keys those of the source; both come in order.

    Keys with a lease are put in any case: the target's may be about to end.
    """
    theirs = await anext(target, None)
    async for ours in source:
        while theirs is not None and theirs.key < ours.key:
            yield Entry(theirs.key, None)
            theirs = await anext(target, None)
        is_there = False
        if theirs is not None and theirs.key == ours.key:
            is_there = theirs.value == ours.value and not (ours.lease or theirs.lease)
            theirs = await anext(target, None)
        if not is_there:
            yield ours
    while theirs is not None:
        yield Entry(theirs.key, None)
        theirs = await anext(target, None)


def joined(changes: Iterable[Change], operations_max: int) -> Iterator[Change]:
    """Whole revisions together, as many as fit into one write; of a key the last entry counts."""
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
    """Whether kvorum's client can name it."""
    try:
        key.decode()
    except UnicodeDecodeError:
        return False
    return True


def is_left_out(entry: Entry) -> bool:
    return entry.key.startswith(LEFT_OUT)


# --- leases:
# Leases of the source, kept at the target under the same ids for as long as they last.

T = TypeVar("T")
R = TypeVar("R")

TURN_S: Final = 0.5
"""So often it looks which leases are due."""
RENEWALS_PER_TTL: Final = 3
AT_ONCE: Final = 32
"""Questions: one after the other, thousands of short leases would end before their turn."""


class _Held(Struct):
    due_s: float
    ends_s: float
    """At the target, if it is not renewed before."""


class Leases:
    """``lapsed`` is set when one has ended at the target alone: its keys are missing there."""

    def __init__(self, source: Store, target: Store) -> None:
        self.lapsed = asyncio.Event()
        self._source = source
        self._target = target
        self._held: dict[str, _Held] = {}

    async def hold(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Grant their leases. A key whose lease has ended comes back as the source has it by now.

        A program may have put it again under another one, as some do to keep a key alive.
        """
        leases = dict.fromkeys(entry.lease for entry in entries)
        await self._renew_all([lease for lease in leases if self.lacks(lease)])
        ended = [entry.key for entry in entries if self.lacks(entry.lease)]
        present = {entry.key: entry async for entry in self.present(ended)}
        return [present.get(entry.key, entry) for entry in entries]

    def lacks(self, lease: str) -> bool:
        """Whether no key can be put under it: it is new, or has ended at the source."""
        return bool(lease) and lease not in self._held

    def present(self, keys: Sequence[bytes]) -> AsyncIterator[Entry]:
        """As the source has them by now, with leases that are granted."""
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

    def may_have_lapsed(self) -> bool:
        """Also if nobody has noticed: one that could not be renewed in time may have ended."""
        now_s = asyncio.get_running_loop().time()
        return self.lapsed.is_set() or any(held.ends_s <= now_s for held in self._held.values())

    def forget(self) -> None:
        """The target says that one has ended, but not which."""
        self._held.clear()

    async def keep(self) -> None:
        """For ever."""
        clock = asyncio.get_running_loop().time
        while True:
            await asyncio.sleep(TURN_S)
            due = [lease for lease, held in self._held.items() if held.due_s <= clock()]
            with suppress(OutOfReach):  # whoever copies tells; a lease that ended meanwhile lapses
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


async def _at_once(ask: Callable[[T], Awaitable[R]], about: Sequence[T]) -> AsyncIterator[R]:
    """Raises the first error as soon as nothing is under way any more."""
    for start in range(0, len(about), AT_ONCE):
        some = about[start : start + AT_ONCE]
        for answer in await asyncio.gather(*map(ask, some), return_exceptions=True):
            if isinstance(answer, BaseException):
                raise answer
            yield answer


# --- writer:
# Writes to the target: one after the other, each only if nobody else moves keys there.
#
# Every write puts the mark of this move too, under the condition that it is as the last write left
# it. So a write whose outcome is unknown can be repeated, and none comes late.


class WentBack(Exception):
    """The target was restored from an earlier state."""


class Writer:
    """Gathers entries and puts them; ``failures`` has the keys that the target refuses."""

    def __init__(
        self, target: Store, mark: bytes, leases: Leases, tell: Callable[[bytes, str], None]
    ) -> None:
        self.failures: dict[bytes, str] = {}
        self.marked_revision = 0
        """The target's, at which the last write of this move was made; 0: there was none."""
        self._target = target
        self._mark: Final = mark
        self._leases = leases
        self._tell = tell
        self._run = uuid4().hex
        self._is_let_in = False  # else everything may be refused: that ends the move
        self._number = 0
        self._waiting: list[Entry] = []
        self._surplus: set[bytes] = set()
        """Keys among them that the target has, and that are to be deleted."""
        self._size = 0

    async def begin(self) -> None:
        """Take over from an earlier run, or from where an error ended this one."""
        self.clear()
        found = await self._target.get(self._mark)
        self.marked_revision = found.revision if found else 0

    def clear(self) -> None:
        """Forget what was added since the last write."""
        self._waiting, self._size = [], 0
        self._surplus.clear()

    async def add(self, entry: Entry, *, is_surplus: bool = False) -> None:
        """It is written at the next :meth:`flush`, or before if there are too many.

        ``is_surplus``: the target has the key, and the source does not. Other keys that are not
        UTF-8 are refused here: one of the two stores cannot name them.
        """
        if not (is_surplus or is_text(entry.key)):
            self._refused(entry, "the key is not UTF-8")
            return
        size = size_of(entry)
        is_full = len(self._waiting) >= self._target.operations_max
        if self._waiting and (is_full or self._size + size > BYTES_MAX):
            await self._write_waiting(0)
        self._waiting.append(entry)
        if is_surplus:
            self._surplus.add(entry.key)
        self._size += size

    async def flush(self, revision: int) -> None:
        """Afterwards the target has everything up to this revision of the source."""
        await self._write_waiting(revision)

    async def mark(self) -> Entry:
        """As the target has it. Raises :class:`WentBack` if that is an earlier state."""
        found = await self._target.get(self._mark)
        if found is None or found.revision < self.marked_revision:
            raise WentBack
        return found

    async def _write_waiting(self, revision: int) -> None:
        await self._write(await self._leases.hold(self._waiting), revision)
        self.clear()

    async def _write(self, entries: Sequence[Entry], revision: int) -> None:
        """If they are refused, in halves, to find out which one it is."""
        try:
            await self._put(entries, revision)
        except RefusedWrite as refusal:
            if not entries:
                name = self._target.name
                raise StoreFailed(f"{name} refuses the move's own key: {refusal}") from refusal
            if len(entries) > 1:
                middle = len(entries) // 2
                await self._write(entries[:middle], 0)
                await self._write(entries[middle:], revision)
                return
            self._refused(entries[0], str(refusal))
            if revision or not self._is_let_in:
                await self._write((), revision)
        else:
            for entry in entries:
                self.failures.pop(entry.key, None)

    def _refused(self, entry: Entry, reason: str) -> None:
        is_there = entry.key in self._surplus
        if entry.value is None and not is_there:  # what cannot be put there is not there
            self.failures.pop(entry.key, None)
            return
        if entry.key not in self.failures:
            self._tell(entry.key, reason)
        self.failures[entry.key] = reason

    async def _put(self, entries: Sequence[Entry], revision: int) -> None:
        self._number += 1
        value = json.dumps({"run": self._run, "write": self._number, "revision": revision}).encode()
        while True:
            mark = Mark(self._mark, value, self.marked_revision)
            made = await self._target.write(entries, mark)
            if made is not None:
                self.marked_revision, self._is_let_in = made, True
                return
            found = await self.mark()
            if self._run.encode() not in (found.value or b""):
                raise StoreFailed(f"another move writes to {self._target.name}: end one of them")
            self.marked_revision = found.revision
            if found.value == value:  # an earlier attempt was made after all
                return


# --- mover

COPIES_MAX: Final = 5
"""In a row that did not come to their end."""
PAUSE_S: Final = 0.5
"""Between two attempts."""


class Telling(NamedTuple):
    """How a move tells what it does."""

    note: Callable[[str], None]
    failure: Callable[[bytes, str], None]
    copying: Callable[[int], AbstractContextManager[Progress]]
    copied: Callable[[], None]
    reached: Callable[[int], None]
    """A revision of the source."""


class Mover:
    """``revision``: the target has everything up to this one of the source; 0: not yet."""

    def __init__(self, source: Store, target: Store, mark: bytes, telling: Telling) -> None:
        self.revision = 0
        self.keys = 0
        """Of the source, when it was copied."""
        self._source = source
        self._target = target
        self._telling = telling
        self._leases = Leases(source, target)
        self._writer = Writer(target, mark, self._leases, telling.failure)

    @property
    def failures(self) -> dict[bytes, str]:
        return self._writer.failures

    async def run(self, *, follows: bool, replaces: bool) -> None:
        """Until the copy is done, or for ever."""
        working = asyncio.create_task(self._work(follows=follows, replaces=replaces))
        keeping = asyncio.create_task(self._leases.keep())
        await _first_of(working, keeping)

    async def confirm(self) -> None:
        """``revision`` is 0 afterwards unless the target shows that it still has all of that."""
        revision, self.revision = self.revision, 0
        if self._leases.may_have_lapsed():
            return
        with suppress(WentBack):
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
                await (self._patiently(copy) if was_copied else copy())
                if not self._leases.lapsed.is_set():
                    if not follows:
                        return
                    copies, was_copied = 0, True
                    self._telling.copied()
                    following = asyncio.create_task(self._patiently(self._follow))
                    lapsed = asyncio.create_task(self._leases.lapsed.wait())
                    await _first_of(following, lapsed)
                reason = f"a lease has ended in {self._target.name} alone"
            except Forgotten:
                reason = f"{self._source.name} has compacted revisions that are needed"
            except WentBack:
                reason = f"{self._target.name} has lost what was written there"
            except LeaseEnded:
                self._leases.forget()
                reason = f"a lease has ended in {self._target.name} alone"
            if copies >= COPIES_MAX:
                raise StoreFailed(f"{reason}, {copies} times before the copy was done")
            replaces = False
            self._telling.note(f"{reason}: comparing all keys again")

    async def _copy(self, *, replaces: bool) -> None:
        self.revision = 0
        await self._writer.begin()
        if not replaces:
            await self._refuse_other_keys()
        total = await self._source.count()
        first = await self._source.page()
        self.keys = 0
        leased: dict[bytes, str] = {}
        with self._telling.copying(total) as told:
            ours, theirs = self._copied(first, told), _present(self._target)
            async for entry in differences(ours, theirs):
                await self._writer.add(entry, is_surplus=entry.value is None)
                if entry.lease and is_text(entry.key):
                    leased[entry.key] = entry.lease
            await self._writer.flush(first.revision)
            await self._put_again(leased, first.revision)
        self.revision = first.revision

    async def _put_again(self, leased: dict[bytes, str], revision: int) -> None:
        """Keys whose lease has ended during the copy: the source may have them under another."""
        while ended := [key for key, lease in leased.items() if self._leases.lacks(lease)]:
            async for entry in self._leases.present(ended):
                await self._writer.add(entry)
                leased[entry.key] = entry.lease
            await self._writer.flush(revision)

    async def _refuse_other_keys(self) -> None:
        """Whoever uses the target already must not lose what he has written."""
        async for entry in _present(self._target, keys_only=True):
            if entry.revision > self._writer.marked_revision:
                await self._writer.begin()  # a write that was given up may have come late
            if entry.revision > self._writer.marked_revision:
                name = entry.key.decode(errors="backslashreplace")
                raise StoreFailed(
                    f"{self._target.name} has keys that this move did not write, such as {name}. "
                    f"With --replace they become those of {self._source.name}, and keys that it "
                    "does not have are deleted"
                )

    async def _copied(self, first: Page, told: Progress) -> AsyncIterator[Entry]:
        async for entry in _entries(self._source, first, revision=first.revision):
            self.keys += 1
            told(self.keys)
            yield entry

    async def _follow(self) -> None:
        async with aclosing(self._source.changes(self.revision + 1)) as found:
            async for changes in found:
                for change in joined(changes, self._target.operations_max):
                    if change.entries:  # not if it was left out: two moves would never rest
                        await self._patiently(partial(self._apply, change))
                    self.revision = change.revision
                    self._telling.reached(change.revision)

    async def _apply(self, change: Change) -> None:
        self._writer.clear()
        for entry in change.entries:
            await self._writer.add(entry)
        await self._writer.flush(change.revision)

    async def _patiently(self, step: Callable[[], Awaitable[None]]) -> None:
        """However long it takes until the stores can be reached."""
        is_lost = False
        while True:
            try:
                await step()
            except OutOfReach as error:
                if not is_lost:
                    self._telling.note(f"{error}; trying again")
                is_lost = True
                await asyncio.sleep(PAUSE_S)
            else:
                return


async def _first_of(*tasks: "asyncio.Task[object]") -> None:
    """Ends with the first one, and as it does; the others are cancelled."""
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


async def _present(store: Store, *, keys_only: bool = False) -> AsyncIterator[Entry]:
    """Each page as of its own moment: nobody else writes there."""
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
