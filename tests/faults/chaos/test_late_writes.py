"""A write whose client gave up can still arrive while the history is being checked."""

import asyncio

from kvorum.testing.linearizability import Kind
from tests.faults.chaos import verdict
from tests.faults.chaos.arena import Scenario, play
from tests.faults.chaos.calls import Call, Outcome


async def test_a_write_that_arrives_after_its_lookup_is_no_violation(processes, rows, monkeypatch):
    read_everywhere = verdict._read_everywhere

    async def give_up(arena):
        now_s = asyncio.get_running_loop().time()
        arena.workload.calls += [
            Call("late", "late", Kind.PUT, ("a",), "late-put", now_s, outcome=Outcome.UNKNOWN),
            Call("late", "late", Kind.CAS, ("b", "c"), "late-cas", now_s, outcome=Outcome.UNKNOWN),
        ]

    async def deliver_and_read(calls, rest, nodes):
        await verdict.request_with_retries(
            rest, nodes[0], "PUT", "/key/late", body={"value": "a"}, request_id="late-put"
        )
        return await read_everywhere(calls, rest, nodes)

    monkeypatch.setattr(verdict, "_read_everywhere", deliver_and_read)

    row = await play(Scenario("late write", (give_up,)), processes, seconds=0.0, seed=1)

    rows.append(row)
    assert not row.problems, "\n".join(row.problems)
