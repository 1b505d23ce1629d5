"""Migrations between two in-memory stores."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, nullcontext

import pytest

from kvorum.bulk.writing.journal import Journal
from kvorum.migration.etcd_store import Entry, Mark, Page, StoreFailed, Unreachable, WriteRejected
from kvorum.migration.migrator import Callbacks, Migrator, is_left_out
from tests.support.tasks import cancel_and_join
from tests.support.wait import soon
from tests.unit.migration.memory_store import MemoryStore

MARK = b"_moves/old/"


class Move:
    """A migration from ``old`` to ``new``. ``notes`` collects the messages for the user."""

    def __init__(self) -> None:
        self.old = MemoryStore("old")
        self.new = MemoryStore("new")
        self.notes: list[str] = []
        self.when_copied: Callable[[], None] = lambda: None
        self.again()

    def again(self) -> None:
        """Create a new migrator, as if the command had been restarted."""
        telling = Callbacks(
            note=self.notes.append,
            failure=lambda key, reason: self.notes.append(f"{key.decode()}: {reason}"),
            copying=lambda _total: nullcontext(lambda _done: None),
            copied=self.when_copied,
            reached=lambda _revision: None,
        )
        self.mover = Migrator(self.old, self.new, MARK, telling, Journal())

    async def copy(self, *, replaces: bool = False) -> None:
        await self.mover.run(follows=False, replaces=replaces)

    @asynccontextmanager
    async def following(self, *, waits: bool = True) -> AsyncIterator[None]:
        """Follow the source during the block. With ``waits``, it starts after the first copy."""
        task = asyncio.create_task(self.mover.run(follows=True, replaces=False))
        try:
            if waits:
                await self.level()
            yield
            assert not task.done(), task
        finally:
            await cancel_and_join(task)

    async def level(self) -> None:
        await soon(lambda: self.mover.revision == len(self.old.history))
        assert self.new.values == self.old.values


@pytest.fixture
def move() -> Move:
    return Move()


async def test_copies_as_of_one_revision_and_follows(move: Move) -> None:
    for number in range(10):
        await move.old.put(**{f"k{number}": "1"})
    async with move.following():
        await move.old.put(k1="2", k2="2")
        await move.old.change(Entry(b"k3", None), Entry(b"k4", b"2"))
        await move.level()


async def test_each_state_of_the_target_is_one_of_the_source(move: Move) -> None:
    await move.old.put(a="0", b="0")
    async with move.following():
        for number in range(1, 20):
            await move.old.put(a=str(number), b=str(number))
        await move.level()
    for revision in range(1, len(move.new.history) + 1):
        state = move.new.state(revision)
        assert state[b"a"].value == state[b"b"].value


async def test_a_revision_that_is_too_long_for_one_write_comes_in_several(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        await move.old.put(**{f"k{number}": "1" for number in range(10)})
        await move.level()


async def test_an_interrupted_copy_is_completed_by_the_next(move: Move) -> None:
    await move.old.put(**{f"k{number}": "1" for number in range(20)})
    page, move.old.compacts_after_pages = move.old.page, 0

    async def breaks(after: bytes | None = None, **options: int) -> object:
        if after is not None and after >= b"k15":
            raise Unreachable("gone")
        return await page(after, **options)  # type: ignore[arg-type]  # as they came

    move.old.page = breaks  # type: ignore[assignment,method-assign]  # to break once
    with pytest.raises(Unreachable):
        await move.copy()
    assert move.new.values
    assert not move.mover.revision
    move.old.page = page  # type: ignore[method-assign]  # as before
    await move.old.change(Entry(b"k0", None))
    move.again()
    await move.copy()
    await move.level()


async def test_unchanged_keys_are_not_written_again(move: Move) -> None:
    await move.old.put(a="1", b="1")
    await move.copy()
    await move.old.put(b="2")
    move.again()
    await move.copy()
    assert [entry.key for entry in move.new.history[-1].entries] == [b"b", MARK]


async def test_keys_of_others_are_replaced_only_if_asked(move: Move) -> None:
    await move.old.put(a="1")
    await move.new.put(a="theirs", z="theirs")
    with pytest.raises(StoreFailed, match="such as a"):
        await move.copy()
    assert move.new.values == {b"a": b"theirs", b"z": b"theirs"}
    await move.copy(replaces=True)
    await move.level()


async def test_the_leased_keys_of_others_are_not_deleted(move: Move) -> None:
    move.old.leases["copied"] = move.new.leases["theirs"] = 600
    await move.old.change(Entry(b"a", b"1", "copied"), Entry(b"b", b"1", "copied"))
    await move.new.change(Entry(b"plain", b"1"), Entry(b"worker", b"1", "theirs"))
    assert [each.write.key async for each in move.mover.preview(replaces=True)] == [
        *(b"a", b"b", b"plain")
    ]
    await move.copy(replaces=True)
    assert ([*move.new.values], move.mover.leased) == ([b"a", b"b", b"worker"], [b"worker"])
    await move.old.change(Entry(b"b", None))
    move.again()
    await move.copy()
    assert [*move.new.values] == [b"a", b"worker"]


async def test_a_copied_key_is_deleted_after_its_lease_has_ended(move: Move) -> None:
    move.old.leases["copied"] = 600
    await move.old.change(Entry(b"a", b"1", "copied"))
    await move.copy()
    await move.old.end("copied")
    move.again()
    await move.copy()
    assert not move.new.values


async def test_newer_writes_in_the_target_are_not_overwritten(move: Move) -> None:
    await move.old.put(a="1")
    await move.copy()
    await move.new.put(a="newer")
    move.again()
    with pytest.raises(StoreFailed, match="--replace"):
        await move.copy()
    assert move.new.values == {b"a": b"newer"}


async def test_compaction_makes_it_compare_again(move: Move) -> None:
    await move.old.put(**{f"k{number}": "1" for number in range(20)})
    move.old.compacts_after_pages = 3
    await move.copy()
    await move.level()
    assert move.notes == ["old compacted revisions that are still needed: comparing all keys again"]


@pytest.mark.parametrize("lost", ["old", "new"])
async def test_a_comparison_waits_for_both_stores_while_it_follows(move: Move, lost: str) -> None:
    store = move.old if lost == "old" else move.new
    await move.old.put(a="1")
    async with move.following():
        store.is_out_of_reach = True
        move.old.oldest = 3
        await move.old.put(b="1")
        await asyncio.sleep(60)
        store.is_out_of_reach = False
        await move.level()
    assert move.notes == [
        "old compacted revisions that are still needed: comparing all keys again",
        f"{lost} is out of reach; retrying",
    ]


async def test_a_source_that_is_lost_just_after_the_copy_is_waited_for(move: Move) -> None:
    move.when_copied = lambda: setattr(move.old, "is_out_of_reach", True)
    move.again()
    await move.old.put(a="1")
    async with move.following(waits=False):
        await soon(lambda: bool(move.notes))
        move.old.is_out_of_reach = False
        await move.old.put(a="2")
        await move.level()
    assert move.notes == ["old is out of reach; retrying"]


async def test_a_first_copy_ends_with_a_store_that_is_out_of_reach(move: Move) -> None:
    await move.old.put(a="1")
    move.new.is_out_of_reach = True
    with pytest.raises(Unreachable):
        await move.mover.run(follows=True, replaces=False)


async def test_a_target_that_was_restored_gets_everything_again(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        backup = [*move.new.history]
        await move.old.put(b="1")
        await move.level()
        move.new.is_out_of_reach = True
        await move.old.put(c="1")
        await asyncio.sleep(5)
        move.new.history = backup
        move.new.is_out_of_reach = False
        await asyncio.sleep(5)
        assert move.new.values == move.old.values
        assert any("has lost migrated data" in note for note in move.notes)


async def test_a_rolled_back_target_is_detected_by_the_next_write(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        backup = [*move.new.history]
        await move.old.put(b="1")
        await move.level()
        move.new.history = backup
        await move.old.put(c="1")
        await soon(lambda: b"c" in move.new.values)
        await move.level()
    assert move.notes == ["new has lost migrated data: comparing all keys again"]


async def test_confirm_clears_the_revision_if_the_target_was_rolled_back(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        backup = [*move.new.history]
        await move.old.put(b="1")
        await move.level()
        await move.mover.confirm()
        assert move.mover.revision == 2
        move.new.history = backup
    await move.mover.confirm()
    assert not move.mover.revision


async def test_confirm_clears_the_revision_if_the_target_is_unreachable(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        move.new.is_out_of_reach = True
    with pytest.raises(Unreachable):
        await move.mover.confirm()
    assert not move.mover.revision


@pytest.mark.parametrize(("outage_s", "claimed"), [(3, 1), (10, 0)])
async def test_confirm_clears_the_revision_if_a_lease_may_have_expired(
    move: Move, outage_s: float, claimed: int
) -> None:
    move.old.leases["7"] = 9.0
    await move.old.change(Entry(b"a", b"1", "7"))
    async with move.following():
        move.old.is_out_of_reach = True
        await asyncio.sleep(outage_s)
    await move.mover.confirm()
    assert move.mover.revision == claimed


async def test_a_deletion_hidden_by_compaction_is_copied(move: Move) -> None:
    await move.old.put(a="1", b="1")
    async with move.following():
        move.new.is_out_of_reach = True
        await move.old.put(c="1")
        await soon(lambda: bool(move.notes))
        await move.old.change(Entry(b"a", None))
        move.old.oldest = await move.old.put(d="1") + 1
        move.new.is_out_of_reach = False
        await move.old.put(e="1")
        await move.level()


async def test_a_write_whose_response_is_lost_is_retried(move: Move) -> None:
    await move.old.put(a="1")
    async with move.following():
        move.new.loses_answers = 2
        await move.old.put(a="2")
        await move.level()
    assert move.notes == ["new is silent; retrying"]


async def test_rejected_keys_are_named_and_counted_and_the_others_copied(move: Move) -> None:
    longest = "k" * 30
    await move.old.put(a="1", b="1", **{longest: "1"}, z="1")
    async with move.following(waits=False):
        await soon(lambda: move.mover.revision == 1)
        assert move.new.values == {b"a": b"1", b"b": b"1", b"z": b"1"}
        assert move.notes == [f"{longest}: the key is too long"]
        assert list(move.mover.failures) == [longest.encode()]
        await move.old.change(Entry(longest.encode(), None))
        await move.level()
    assert not move.mover.failures


async def test_leases_are_kept_as_long_as_at_the_source(move: Move) -> None:
    move.old.leases["7"] = 9.0
    await move.old.change(Entry(b"a", b"1", "7"))
    async with move.following():
        assert move.new.state()[b"a"].lease == "7"
        assert move.new.leases == {"7": 9.0}
        await move.new.end("7")  # It could not be renewed in time.
        await soon(lambda: b"a" in move.new.values)
        await move.old.end("7")
        await move.level()
    assert not move.new.values


class Refreshed(MemoryStore):
    """A store in which a client keeps rewriting ``a`` under a new lease, as the old one ends."""

    def __init__(self, name: str, *, after_pages: int = 0, after_gets: int = 0) -> None:
        super().__init__(name)
        self.leases["1"] = 9.0
        self._after_pages = after_pages
        self._gets_left = after_gets

    async def refresh(self) -> None:
        former = self.state()[b"a"].lease
        lease = str(int(former) + 1)
        self.leases[lease] = 9.0
        await self.change(Entry(b"a", lease.encode(), lease))
        await self.end(former)

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        page = await super().page(after, revision=revision, keys_only=keys_only)
        if self.pages_read == self._after_pages:
            await self.refresh()
            await asyncio.sleep(10)  # a long copy
        return page

    async def get(self, key: bytes) -> Entry | None:
        found = await super().get(key)
        if self._gets_left:
            self._gets_left -= 1
            await self.refresh()
        return found


@pytest.mark.parametrize("after_gets", [0, 2])
@pytest.mark.parametrize("after_pages", [1, 4])
@pytest.mark.parametrize("follows", [False, True])
async def test_a_key_that_is_put_again_under_another_lease_is_there(
    move: Move, after_pages: int, after_gets: int, *, follows: bool
) -> None:
    """The old lease may expire before or after the key is copied."""
    move.old = old = Refreshed("old", after_pages=after_pages, after_gets=after_gets)
    move.again()
    await old.change(Entry(b"a", b"1", "1"))
    await old.put(**{f"k{number}": "1" for number in range(9)})
    if follows:
        async with move.following():
            await old.refresh()
            await move.level()
    else:
        await move.copy()
    assert move.new.values == old.values
    assert move.new.state()[b"a"].lease == old.state()[b"a"].lease


async def test_a_key_that_its_lease_is_about_to_delete_is_not_put(move: Move) -> None:
    await move.old.change(Entry(b"a", b"1", "1"), Entry(b"b", b"1"))
    await move.copy()
    assert move.new.values == {b"b": b"1"}


class Far(MemoryStore):
    """A store with slow renewals. ``longest_s`` is the longest gap between a lease's renewals."""

    operations_max = 100

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.longest_s = 0.0
        self._renewed_s: dict[str, float] = {}

    async def hold(self, lease: str, ttl_s: float) -> bool:
        await asyncio.sleep(0.02)
        now_s = asyncio.get_running_loop().time()
        self.longest_s = max(self.longest_s, now_s - self._renewed_s.get(lease, now_s))
        self._renewed_s[lease] = now_s
        return await super().hold(lease, ttl_s)


async def test_many_short_leases_are_renewed_in_time(move: Move) -> None:
    """Sequential renewals would take 10 s."""
    move.new = Far("new")
    move.again()
    move.old.leases = dict.fromkeys(map(str, range(500)), 3.0)
    await move.old.change(*(Entry(f"k{name}".encode(), b"1", name) for name in move.old.leases))
    async with move.following():
        await asyncio.sleep(10)
    assert 0 < move.new.longest_s < 3


async def test_a_second_migration_into_one_store_is_detected(move: Move) -> None:
    await move.old.put(a="1")
    first = asyncio.create_task(move.mover.run(follows=True, replaces=False))
    await move.level()
    move.again()
    await move.copy()
    await move.old.put(a="2")
    with pytest.raises(StoreFailed, match="another migration is writing to new"):
        await first


async def test_each_store_keeps_the_record_of_its_own_backups(move: Move) -> None:
    await move.old.put(**{"_backups/last": "old", "a": "1"})
    await move.new.put(**{"_backups/last": "new"})
    async with move.following(waits=False):
        await soon(lambda: move.mover.revision == 1)
        await move.old.put(**{"_backups/last": "older", "a": "2"})
        await soon(lambda: move.mover.revision == 2)
    assert move.new.values == {b"_backups/last": b"new", b"a": b"2"}


async def test_rejected_keys_cost_the_target_hardly_any_writes(move: Move) -> None:
    await move.old.change(
        *(Entry(b"a very long key no. %02d" % number, b"1") for number in range(40))
    )
    await move.copy()
    assert len(move.new.history) < 10


class DenyingStore(MemoryStore):
    """A store that denies every write."""

    asked = 0

    async def write(self, _entries: Sequence[Entry], _mark: Mark) -> int | None:
        self.asked += 1
        raise WriteRejected("you may not write")


async def test_a_target_that_rejects_everything_is_not_tried_for_each_key() -> None:
    move, closed = Move(), DenyingStore("new")
    move.new = closed
    move.again()
    for number in range(40):
        await move.old.put(**{f"k{number}": "1"})
    with pytest.raises(StoreFailed, match="rejected the migration's marker key"):
        await move.copy()
    assert closed.asked < 10


def test_only_records_are_left_out_below_mirrors() -> None:
    assert is_left_out(Entry(b"_mirrors/app/@shop/verdict/v1/", b"1"))
    assert not is_left_out(Entry(b"_mirrors/debian/", b"1"))
    assert not is_left_out(Entry(b"_mirrors/\xff", b"1"))
