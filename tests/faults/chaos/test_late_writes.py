"""A write whose client gave up can still arrive while the history is being checked."""

import asyncio

from tests.faults.chaos import verdict
from tests.faults.chaos.arena import Scenario, play
from tests.faults.chaos.calls import Call, Outcome
from tests.simulator.linearizability import Kind


async def test_a_write_that_arrives_after_its_lookup_is_no_violation(processes, rows, monkeypatch):
    resolve = verdict._resolve

    async def give_up(arena):
        now_s = asyncio.get_running_loop().time()
        arena.workload.calls += [
            Call("late", "late", Kind.PUT, ("a",), "late-put", now_s, outcome=Outcome.UNKNOWN),
            Call("late", "late", Kind.CAS, ("b", "c"), "late-cas", now_s, outcome=Outcome.UNKNOWN),
        ]

    async def resolve_and_deliver(calls, rest, nodes):
        problems = await resolve(calls, rest, nodes)
        reads = [call for call in calls if call.key == "late" and not call.is_write]
        assert [read.outcome for read in reads] == [Outcome.MISSING] * len(nodes)
        await verdict.request_with_retries(
            rest, nodes[0], "PUT", "/key/late", body={"value": "a"}, request_id="late-put"
        )
        return problems

    monkeypatch.setattr(verdict, "_resolve", resolve_and_deliver)

    row = await play(Scenario("late write", (give_up,)), processes, seconds=0.0, seed=1)

    rows.append(row)
    assert not row.problems, "\n".join(row.problems)
