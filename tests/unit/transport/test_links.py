"""The set of outgoing links as membership changes."""

import asyncio
from collections.abc import AsyncIterator
from typing import cast

import pytest

from kvorum.raft.types import NodeId
from kvorum.transport.links import LinkSet, OutgoingLink
from tests.support.tasks import cancel_and_join
from tests.support.transport.parties import ONE, THREE, TWO
from tests.support.wait import soon

FAREWELL_S = 0.05


class FakeLink:
    """A link that runs until it is cancelled, or is retired and has an empty queue."""

    def __init__(self, member: NodeId, log: list[str]) -> None:
        self._member = member
        self._log = log
        self.is_up = False
        self.done_talking = asyncio.Event()

    def retire(self) -> bool:
        self._log.append(f"retire {self._member}")
        return self.is_up

    async def run(self) -> None:
        self._log.append(f"run {self._member}")
        try:
            await self.done_talking.wait()
        finally:
            self._log.append(f"end {self._member}")


class Bench:
    """A running link set, with a log of its links' events."""

    def __init__(self) -> None:
        self.log: list[str] = []
        self.made: list[FakeLink] = []
        self.links = LinkSet(self._dial, linger_s=FAREWELL_S)

    def _dial(self, member: NodeId) -> OutgoingLink:
        self.made.append(FakeLink(member, self.log))
        return cast(OutgoingLink, self.made[-1])  # it has all that LinkSet needs

    async def expect(self, *log: str) -> None:
        await soon(lambda: self.log == list(log), poll_s=0)
        self.log.clear()


@pytest.fixture
async def bench() -> AsyncIterator[Bench]:
    bench = Bench()
    bench.links.keep([TWO])
    running = asyncio.create_task(bench.links.run())
    await bench.expect(f"run {TWO}")
    yield bench
    await cancel_and_join(running)


async def test_unchanged_links_are_kept(bench: Bench) -> None:
    bench.links.keep([TWO, THREE])
    await bench.expect(f"run {THREE}")
    bench.links.keep([THREE])
    await bench.expect(f"retire {TWO}", f"end {TWO}")
    assert list(bench.links.by_member) == [THREE]


async def test_a_retired_link_gets_a_bounded_time_to_finish(bench: Bench) -> None:
    bench.links.keep([TWO, THREE])
    await bench.expect(f"run {THREE}")
    two, three = bench.made
    two.is_up = three.is_up = True
    start_s = asyncio.get_running_loop().time()
    bench.links.keep([])
    await asyncio.sleep(0)
    assert bench.log == [f"retire {TWO}", f"retire {THREE}"]
    bench.log.clear()
    three.done_talking.set()
    await bench.expect(f"end {THREE}")
    await bench.expect(f"end {TWO}")
    assert asyncio.get_running_loop().time() - start_s >= FAREWELL_S


async def test_a_second_link_to_a_member_waits_for_the_end_of_the_first(bench: Bench) -> None:
    """Otherwise one member would have two streams, and be reported as removed twice."""
    bench.made[0].is_up = True
    bench.links.keep([])
    bench.links.keep([TWO])
    await bench.expect(f"retire {TWO}")
    bench.made[0].done_talking.set()
    await bench.expect(f"end {TWO}", f"run {TWO}")
    assert len(bench.made) == 2


async def test_links_made_before_running_and_after_the_end_do_not_run() -> None:
    bench = Bench()
    bench.links.keep([ONE, TWO])
    bench.links.keep([TWO])
    running = asyncio.create_task(bench.links.run())
    await bench.expect(f"run {TWO}")
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    bench.links.keep([TWO, THREE])
    await asyncio.sleep(0)
    assert bench.log == [f"end {TWO}"]
