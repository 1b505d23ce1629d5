"""Views of a node's Raft state, store and log."""

from collections.abc import Sequence

import pytest

from kvorum.mvcc.commands import PutOp, Txn, encode_batch, encode_command
from kvorum.node.service import KvService
from kvorum.node.status import views as status
from kvorum.node.status.views import LogEntry, LogPage, log_page
from kvorum.raft.membership import Membership, encode_membership
from kvorum.raft.messages import AppendEntries, VoteResponse
from kvorum.raft.types import Entry, EntryKind, Index, Term
from tests.support.node.fakes import OTHER, SELF, STAMP, THIRD, batch, eid, entry, put_command
from tests.unit.node.service_bench import ServiceBench

# --- Status ---------------------------------------------------------------------------


async def test_info_of_a_follower() -> None:
    bench = ServiceBench([entry(1, 1, batch("a")), entry(1, 2)], commit=1, applied=1)
    info = bench.service.cluster_info()
    assert (info.node_id, info.cluster_id, info.role) == ("Node-1", "cluster", "follower")
    assert (info.current_term, info.commit_index, info.last_applied) == (1, 1, 1)
    assert (info.last_index, info.revision) == (2, 1)
    assert info.members == (SELF, OTHER, THIRD)
    assert info.peers == ()


async def test_info_has_the_last_term_also_if_a_snapshot_covers_the_last_entry() -> None:
    """After quorum loss, it shows which survivor has the newest log."""
    bench = ServiceBench([entry(1, 1, batch("a")), entry(2, 2)], commit=2, applied=2)
    log = bench.core.state.log
    log.take_committed(2, 1 << 30)
    log.compact(Index(2))
    assert bench.service.cluster_log(2, 1).entries == ()
    info = bench.service.cluster_info()
    assert (info.last_index, info.last_term) == (2, 2)


async def test_info_of_a_leader_names_its_followers() -> None:
    bench = ServiceBench()
    core = bench.core
    for _ in range(70):
        core.tick()
    core.ready()
    for term, pre in ((2, True), (2, False)):
        core.step(_vote(term, pre=pre))
        save = core.ready().save
        if save is not None:
            core.advance(save)
            core.ready()
    info = bench.service.cluster_info()
    assert info.role == "leader"
    assert [(peer.node, peer.match_index) for peer in info.peers] == [("Node-2", 0), ("c:1", 0)]


def _vote(term: int, *, pre: bool) -> VoteResponse:
    return VoteResponse(to=SELF, sender=OTHER, term=Term(term), granted=True, pre=pre)


# --- Log pages ------------------------------------------------------------------------

MEMBERS = Membership((SELF, OTHER, THIRD))
BASE = 7


def service_behind_snapshot(entries: Sequence[Entry]) -> KvService:
    bench = ServiceBench([*long_log(BASE), *entries], commit=BASE, applied=BASE)
    bench.core.state.log.take_committed(BASE, 1 << 30)
    bench.core.state.log.compact(Index(BASE))
    return bench.service


def page_of(service: KvService, first_index: int, limit: int) -> LogPage:
    """Return an unfiltered page of the log, as ``root`` would see it."""
    return log_page(service._raft.log, first_index, limit)


async def test_a_log_page_starts_at_the_first_retained_entry() -> None:
    service = service_behind_snapshot([entry(1, 8, batch("a")), entry(1, 9, batch("b"))])
    page = page_of(service, 1, 1)
    assert [shown.index for shown in page.entries] == [8]
    assert (page.first_index, page.next_index, page.last_index) == (8, 9, 9)


async def test_a_log_that_is_all_in_a_snapshot_has_one_empty_page() -> None:
    page = page_of(service_behind_snapshot([]), 1, 10)
    assert (page.entries, page.first_index, page.last_index) == ((), 8, 7)
    assert page.next_index is None


async def test_an_entry_of_a_membership_shows_it() -> None:
    changed = Entry(Term(1), Index(8), EntryKind.MEMBERSHIP, encode_membership(MEMBERS))
    (shown,) = page_of(service_behind_snapshot([changed]), 8, 10).entries
    assert (shown.membership, shown.commands) == (MEMBERS, ())


def long_log(length: int) -> list[Entry]:
    return [entry(1, index, batch(f"r{index}")) for index in range(1, length + 1)]


async def test_the_log_is_shown_page_by_page() -> None:
    service = ServiceBench(long_log(5), commit=3).service
    seen: list[LogEntry] = []
    first: int | None = 1
    pages = 0
    while first is not None:
        page = page_of(service, first, 2)
        assert page.last_index == 5
        seen += page.entries
        first, pages = page.next_index, pages + 1
    assert pages == 3
    assert [shown.index for shown in seen] == [1, 2, 3, 4, 5]
    assert [shown.committed for shown in seen] == [True, True, True, False, False]
    assert [shown.commands[0].request_id for shown in seen] == ["r1", "r2", "r3", "r4", "r5"]


async def test_the_operations_of_transactions_end_a_page_early() -> None:
    puts = (PutOp(b"k", b"1"),) * (status.PAGE_COMMANDS_MAX // 2)
    data = encode_batch([encode_command(Txn("t", (), puts))], STAMP)
    service = ServiceBench([entry(1, index, data) for index in range(1, 6)], commit=5).service
    page = page_of(service, 1, 10)
    assert (len(page.entries), page.next_index) == (2, 3)


async def test_a_noop_has_no_commands() -> None:
    page = page_of(ServiceBench([entry(1, 1)], commit=1).service, 1, 10)
    assert page.entries == (LogEntry(1, 1, True, ()),)
    assert page.next_index is None


@pytest.mark.parametrize(("length", "first_index"), [(2, 3), (0, 1), (0, 0), (0, -5)])
async def test_a_page_without_entries_is_the_last(length: int, first_index: int) -> None:
    page = page_of(ServiceBench(long_log(length)).service, first_index, 10)
    assert page.entries == ()
    assert page.next_index is None


async def test_large_entries_make_short_pages_but_never_empty_ones(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    large = encode_batch([put_command("a", b"x" * 600)], STAMP)
    log = [entry(1, index, large) for index in range(1, 4)]
    service = ServiceBench(log).service
    monkeypatch.setattr(status, "PAGE_BYTES_MAX", 2 * len(large))
    page = page_of(service, 1, 10)
    assert [shown.index for shown in page.entries] == [1, 2]
    assert page.next_index == 3
    monkeypatch.setattr(status, "PAGE_BYTES_MAX", 10)
    page = page_of(service, 1, 10)
    assert [shown.index for shown in page.entries] == [1]
    assert page.next_index == 2


async def test_a_page_is_a_copy_that_a_truncation_does_not_reach() -> None:
    bench = ServiceBench(long_log(3))
    page = page_of(bench.service, 1, 10)
    bench.core.step(
        AppendEntries(
            to=SELF,
            sender=OTHER,
            term=Term(2),
            prev=eid(1, 1),
            entries=(entry(2, 2),),
            commit=Index(0),
        )
    )
    assert [shown.index for shown in page.entries] == [1, 2, 3]
    assert page_of(bench.service, 1, 10).last_index == 2
