"""The exchange of link reports: their order, their expiry, and peers that send none."""

import msgspec
import pytest

from kvorum.node.consensus.connectivity import FRESH_S, LinkReport, survey
from kvorum.raft.membership import Membership
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import NodeId, Term
from tests.support.node.fakes import OTHER, SELF, THIRD
from tests.unit.node.driver_bench import DriverBench

THREE = Membership((SELF, OTHER, THIRD))


class LinksBench(DriverBench):
    def __init__(self) -> None:
        super().__init__()
        self.peers.levels = {OTHER: 4, THIRD: 4}

    async def receive(self, sender: NodeId, data: bytes) -> None:
        await self.deliver(StatusNote(to=SELF, sender=sender, term=Term(1), report=data))

    async def hear_of_third(
        self, sender: NodeId, incarnation: int, serial: int, *, is_broken: bool
    ) -> bool:
        """Deliver a report of THIRD, and return whether its link now counts as broken."""
        report = LinkReport(unreachable=(SELF,) if is_broken else ())
        issued = {"incarnation": incarnation, "serial": serial, "report": report}
        await self.receive(sender, msgspec.json.encode({"links": {THIRD: issued}}))
        return (THIRD, SELF) in self.member.driver.links.connectivity().broken


async def test_a_forwarded_report_neither_replaces_a_newer_one_nor_renews_itself() -> None:
    async with LinksBench() as bench:
        assert await bench.hear_of_third(THIRD, 7, 2, is_broken=True)
        assert await bench.hear_of_third(OTHER, 7, 1, is_broken=False)
        bench.clock.advance(FRESH_S)
        assert not await bench.hear_of_third(OTHER, 7, 2, is_broken=True)
        assert await bench.hear_of_third(OTHER, 7, 3, is_broken=True)


async def test_a_restarted_voter_starts_its_serial_numbers_again() -> None:
    async with LinksBench() as bench:
        assert await bench.hear_of_third(THIRD, 7, 90, is_broken=True)
        assert not await bench.hear_of_third(THIRD, 8, 1, is_broken=False)
        assert not await bench.hear_of_third(OTHER, 7, 91, is_broken=True), "the former process"
        bench.clock.advance(FRESH_S)
        assert await bench.hear_of_third(OTHER, 9, 1, is_broken=True), "the next process"


@pytest.mark.parametrize("data", [b'{"links":', b'{"links":[]}', b'{"links":{"x":{}}}'])
async def test_an_unreadable_report_is_ignored(data: bytes) -> None:
    async with LinksBench() as bench:
        before = bench.member.driver.links.connectivity()
        await bench.receive(OTHER, data)
        assert bench.member.driver.links.connectivity() == before


def test_the_links_of_a_voter_without_a_report_are_assumed_to_work() -> None:
    leader = LinkReport(leader=SELF, followers=(OTHER, THIRD))
    assert survey(THREE, SELF, {SELF: leader}, {}).margin() == 1
    assert survey(THREE, SELF, {SELF: leader}, {THIRD: False}).margin() == 0, "it is unhealthy"


def test_a_link_to_a_voter_without_a_report_is_known_from_the_other_end() -> None:
    own = LinkReport(leader=OTHER, unreachable=(THIRD,))
    found = survey(THREE, OTHER, {SELF: own}, {OTHER: True, THIRD: True})
    assert (found.broken, found.margin()) == (((SELF, THIRD),), 0)


def test_the_last_report_of_a_voter_that_has_stopped_does_not_count() -> None:
    reports = {
        SELF: LinkReport(leader=SELF, unreachable=(THIRD,), followers=(OTHER,)),
        OTHER: LinkReport(leader=SELF, unreachable=(THIRD,)),
        THIRD: LinkReport(leader=SELF),
    }
    found = survey(THREE, SELF, reports, {})
    assert (found.stopped, found.broken, found.margin()) == ({THIRD}, (), 0)
