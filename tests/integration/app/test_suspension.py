"""The age of a stale read includes time during which the machine was suspended."""

import time

import pytest

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from tests.integration.app.connected_node import running_node
from tests.support.transport.parties import ONE
from tests.support.wait import soon


@pytest.mark.skipif(not hasattr(time, "CLOCK_BOOTTIME"), reason="a clock of Linux")
async def test_stale_reads_count_the_time_of_a_suspension(monkeypatch: pytest.MonkeyPatch) -> None:
    awake, suspended_s = time.clock_gettime, 0
    monkeypatch.setattr(
        time,
        "clock_gettime",
        lambda clock: awake(clock) + suspended_s * (clock == time.CLOCK_BOOTTIME),
    )
    async with running_node(Origin(Membership((ONE,)), StateMachine())) as node:
        await soon(lambda: node.service.staleness().behind_ms is not None)
        suspended_s = 7200
        assert (node.service.staleness().behind_ms or 0) >= 7_200_000
        await soon(lambda: (node.service.staleness().behind_ms or 0) < 7_200_000)
