"""Collecting the members' reports into the cluster status."""

import asyncio
from asyncio import Task
from collections.abc import Sequence

import msgspec
import pytest

from kvorum.node.consensus.connectivity import LINKS_NOTE_START
from kvorum.node.integrity.peers import Condition
from kvorum.node.restrictions import Cause
from kvorum.node.status.overview import (
    ROUND_S,
    FollowerReport,
    MemberReport,
    Overview,
)
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import EntryId, NodeId, Term
from kvorum.schemas.health_issues import IssueKind
from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem, RoleChangeItem
from tests.support.node.fakes import OTHER, SELF, THIRD, settle
from tests.unit.node.driver_bench import DriverBench

REPORT = MemberReport(
    state="follower",
    term=1,
    commit_index=0,
    last_applied=0,
    last_index=0,
    lag=0,
    up_ms=9000,
    recent=(RoleChangeItem("follower", 1, 9000),),
    store=MemberStoreItem(1, 10, 100, is_full=False, reserved_bytes=0),
    release="0.3.0",
    url="https://node2.kv.example/",
)
LEADER = msgspec.structs.replace(REPORT, state="leader")


class OverviewBench(DriverBench):
    """A node with two connected peers whose responses the test controls."""

    def __init__(self, *, old: Sequence[NodeId] = (), away: Sequence[NodeId] = ()) -> None:
        super().__init__()
        self.peers.levels = {peer: 0 if peer in away else 4 for peer in (OTHER, THIRD)}
        self.peers.releases = {peer: "0.3.0" for peer in (OTHER, THIRD) if peer not in old}

    def notes(self) -> list[StatusNote]:
        """Return the requests and reports that were sent, without the link reports."""
        notes = [each for each in self.peers.take() if isinstance(each, StatusNote)]
        return [each for each in notes if not each.report.startswith(LINKS_NOTE_START)]

    async def answer(self, sender: NodeId, report: bytes) -> None:
        await self.deliver(StatusNote(to=SELF, sender=sender, term=Term(1), report=report))

    async def look(self, **answers: MemberReport) -> Overview:
        """Advance to the next round and collect an overview with the given peer reports."""
        self.clock.advance(ROUND_S)
        looking = await self.begin()
        for name, report in answers.items():
            sender = {"other": OTHER, "third": THIRD}[name]
            await self.answer(sender, msgspec.json.encode(report))
        return await looking

    async def begin(self) -> Task[Overview]:
        looking = asyncio.create_task(self.service.overviews.collect())
        await settle()
        return looking


def by_id(overview: Overview) -> dict[str, MemberStatusItem]:
    return {each.id: each for each in overview.members}


def kinds(overview: Overview) -> list[IssueKind]:
    return [finding.kind for finding in overview.findings]


async def test_concurrent_callers_share_one_round_of_requests() -> None:
    async with OverviewBench() as cluster:
        assert cluster.notes() == []
        first, second = await cluster.begin(), await cluster.begin()
        asked = cluster.notes()
        assert [(note.to, note.report) for note in asked] == [(OTHER, b""), (THIRD, b"")]
        await cluster.answer(OTHER, msgspec.json.encode(LEADER))
        assert not first.done()
        await cluster.answer(THIRD, msgspec.json.encode(REPORT))
        overview = await first
        assert overview == await second
        assert [each.id for each in overview.members] == [SELF, OTHER, THIRD]
        assert [each.state for each in overview.members] == [
            "follower",
            "leader",
            "follower",
        ]
        assert overview.findings == ()

        cluster.clock.advance(ROUND_S * 0.9)
        later = by_id(await (await cluster.begin()))
        assert cluster.notes() == []
        assert later[OTHER].age_ms == 450
        assert later[OTHER].recent == (RoleChangeItem("follower", 1, 9450),)


async def test_a_request_gets_a_report() -> None:
    async with OverviewBench() as cluster:
        await cluster.tick(10)
        cluster.notes()
        await cluster.answer(OTHER, b"")
        [response] = cluster.notes()
        assert response.to == OTHER
        report = msgspec.json.decode(response.report, type=MemberReport)
        assert (report.state, report.up_ms) == ("follower", 100)


async def test_a_peer_without_a_release_is_not_asked_for_a_report() -> None:
    async with OverviewBench(old=[OTHER]) as cluster:
        overview = await cluster.look(third=LEADER)
        assert [note.to for note in cluster.notes()] == [THIRD]
        assert (by_id(overview)[OTHER].answers, kinds(overview)) == (True, [])


async def test_an_unresponsive_member_delays_only_one_round() -> None:
    async with OverviewBench() as cluster:
        await cluster.look(other=LEADER, third=REPORT)
        cluster.clock.advance(2)
        overview = await cluster.look(other=LEADER)  # Waits for the full timeout.
        silent = by_id(overview)[THIRD]
        assert (silent.answers, silent.state, silent.age_ms) == (False, "unknown", 2500)
        assert silent.recent == (RoleChangeItem("follower", 1, 11500),)
        assert (silent.release, silent.url) == ("0.3.0", "https://node2.kv.example/")
        assert kinds(overview) == [IssueKind.NO_MARGIN, IssueKind.SILENT]

        cluster.clock.advance(ROUND_S)
        looking = await cluster.begin()
        await cluster.answer(OTHER, msgspec.json.encode(LEADER))
        assert looking.done()


async def test_the_leader_knows_since_when_a_member_is_silent() -> None:
    follower = FollowerReport(THIRD, silent_ms=700, answers=False, lag=12)
    leader = msgspec.structs.replace(LEADER, followers=(follower,))
    async with OverviewBench(away=[THIRD]) as cluster:
        silent = by_id(await cluster.look(other=leader))[THIRD]
        assert (silent.answers, silent.age_ms, silent.lag) == (False, 700, 12)


async def test_a_new_leader_knows_since_when_a_voter_is_silent() -> None:
    async with OverviewBench(away=[OTHER, THIRD]) as cluster:
        links = {THIRD: {"incarnation": 1, "serial": 1, "report": {}}}
        await cluster.answer(THIRD, msgspec.json.encode({"links": links}))
        cluster.clock.advance(16)
        await cluster.lead()
        members = by_id(await cluster.look())
        assert (members[THIRD].age_ms or 0) > 16_000
        assert not members[THIRD].is_age_lower_bound


async def test_without_an_earlier_contact_the_silence_is_a_lower_bound() -> None:
    async with OverviewBench(away=[THIRD]) as cluster:
        await cluster.lead()
        assert by_id(await cluster.look())[THIRD].is_age_lower_bound


async def test_health_issues_are_sorted_by_severity() -> None:
    full = MemberStoreItem(1, 100, 100, is_full=True, reserved_bytes=0)
    removed = msgspec.structs.replace(REPORT, refusal="it was removed", store=full)
    lagging = msgspec.structs.replace(REPORT, lag=1000, mismatches=2)
    async with OverviewBench() as cluster:
        overview = await cluster.look(other=removed, third=lagging)
        assert kinds(overview) == [
            *(IssueKind.NO_LEADER, IssueKind.FULL, IssueKind.MISMATCH, IssueKind.NO_MARGIN),
            *(IssueKind.NOT_SERVING, IssueKind.LAGGING),
        ]


async def test_lost_writes_and_repairs_of_peers_are_reported() -> None:
    witness = msgspec.structs.replace(REPORT, lost_writes="Node-4 holds lost writes")
    repaired = msgspec.structs.replace(LEADER, repair=(5.0, "its log is damaged"))
    async with OverviewBench() as cluster:
        overview = await cluster.look(other=repaired, third=witness)
        assert kinds(overview) == [IssueKind.LOST_WRITES]
        assert [each.kind for each in overview.notices] == [IssueKind.REPAIRED]


async def test_a_quarantined_majority_needs_a_recovery() -> None:
    async with OverviewBench(away=[OTHER, THIRD]) as cluster:
        for index, peer in enumerate((OTHER, THIRD), 7):
            last = EntryId(term=9, index=index)
            condition = Condition(
                name=f"n{index}", causes=(Cause.OUTDATED,), quarantine="why", last_entry=last
            )
            cluster.member.integrity.suspects.on_condition(peer, condition, is_dialled=True)
        overview = await cluster.look()
        assert kinds(overview) == [
            IssueKind.NEEDS_RECOVERY,
            IssueKind.NO_LEADER,
            *[IssueKind.NOT_SERVING] * 2,
        ]
        assert "(entry 8 of term 9)" in overview.findings[0].text


async def test_a_node_with_lost_writes_says_so_and_calls_no_peer_silent() -> None:
    async with OverviewBench(away=[OTHER, THIRD]) as cluster:
        cluster.member.context.restrictions.add(Cause.LOST_WRITES, "why")
        assert kinds(await cluster.look()) == [
            IssueKind.LOST_WRITES,
            IssueKind.NO_LEADER,
            IssueKind.NOT_SERVING,
        ]


async def test_a_quarantined_node_that_hears_a_majority_reports_no_missing_leader() -> None:
    async with OverviewBench(away=[OTHER, THIRD]) as cluster:
        cluster.member.context.restrictions.add(Cause.MEMORY_DAMAGED, "why")
        serving = Condition(name="n2", last_entry=EntryId(term=1, index=7), has_quorum=True)
        cluster.member.integrity.suspects.on_condition(OTHER, serving, is_dialled=True)
        assert kinds(await cluster.look()) == [IssueKind.NOT_SERVING]


@pytest.mark.parametrize("report", [b"{", b"[]", b'{"state": "leader"}', b"\xff"])
async def test_an_unreadable_report_is_ignored(report: bytes) -> None:
    async with OverviewBench(away=[THIRD]) as cluster:
        looking = await cluster.begin()
        await cluster.answer(OTHER, report)
        assert not by_id(await looking)[OTHER].answers


async def test_unknown_report_fields_are_ignored() -> None:
    more = msgspec.to_builtins(LEADER) | {"mood": "fine"}
    async with OverviewBench(away=[THIRD]) as cluster:
        looking = await cluster.begin()
        await cluster.answer(OTHER, msgspec.json.encode(more))
        other = by_id(await looking)[OTHER]
        assert (other.state, other.up_ms, other.store) == ("leader", 9000, LEADER.store)
