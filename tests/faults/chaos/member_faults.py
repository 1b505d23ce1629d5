"""Membership changes, lost disks, lagging followers and leadership transfers under load."""

import asyncio
import itertools
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from tests.faults.chaos.arena import Arena, Scenario
from tests.faults.chaos.places import NODES, SPARE
from tests.faults.chaos.process_faults import no_failed_requests
from tests.faults.chaos.rest_client import Broken, NotSent, RestResponse
from tests.faults.chaos.workload import WorkloadOptions
from tests.support.wait import eventually_async

type Member = Mapping[str, Any]
type Members = Mapping[str, Member]
"""Members by address."""


async def members(arena: Arena, node: int) -> Members:
    """Return the members that ``node`` lists, by address, or {} if it does not respond."""
    try:
        response = await arena.processes.rest.ask(node, "GET", "/cluster/members")
    except NotSent, Broken:
        return {}
    return {member["address"]: member for member in response.body.get("members", ())}


async def change(
    arena: Arena,
    what: str,
    method: str,
    path: str,
    *,
    body: object = None,
    leaving: int | None = None,
    done: Callable[[Members], bool],
) -> None:
    """Retry a membership change on one node after another until ``done`` holds.

    The ``leaving`` node is not asked for the result, because it may never learn it.
    """
    nodes = itertools.cycle(arena.others())
    staying = [node for node in arena.processes.running if node != leaving]

    async def changed() -> bool:
        node = next(nodes)
        try:
            response: RestResponse | None = await arena.processes.rest.ask(node, method, path, body)
        except NotSent, Broken:
            response = None
        assert response is None or response.status < 500 or response.status in {503, 504}, response
        return done(await members(arena, await arena.processes.leader(staying)))

    await eventually_async(what, changed)


async def add(arena: Arena, node: int) -> None:
    """Add an empty node as a learner, and promote it when it has caught up."""
    arena.faults["member added"] += 1
    address = arena.processes.address(node)
    await change(
        arena,
        f"node {node} is a learner",
        "POST",
        "/cluster/members",
        body={"address": address},
        done=lambda all_: address in all_,
    )
    arena.processes.start([node])
    await change(
        arena,
        f"node {node} has caught up and is promoted",
        "POST",
        f"/cluster/members/{quote(address)}/promote",
        done=lambda all_: all_.get(address, {}).get("role") == "voter",
    )


async def remove(arena: Arena, node: int) -> None:
    """Remove the member. Its process may keep running, but its data is now useless."""
    arena.faults["member removed"] += 1
    address = arena.processes.address(node)
    await change(
        arena,
        f"node {node} is removed",
        "DELETE",
        f"/cluster/members/{quote(address)}",
        leaving=node,
        done=lambda all_: bool(all_) and address not in all_,
    )

    async def said() -> bool:
        return "removed" in arena.processes.said(node)

    await eventually_async(f"node {node} says that it was removed", said)


async def leader_leaves(arena: Arena) -> None:
    await _leave_and_come_back(arena, [await arena.leader()])


async def followers_leave(arena: Arena) -> None:
    await _leave_and_come_back(arena, arena.others(await arena.leader())[:2])


async def _leave_and_come_back(arena: Arena, leaving: Sequence[int]) -> None:
    """Add a spare node, remove and re-add each of ``leaving`` empty, then remove the spare."""
    await add(arena, SPARE)
    for node in leaving:
        await remove(arena, node)
        await arena.workload.progress(40)
        arena.processes.kill([node])
        arena.processes.wipe(node)
        await add(arena, node)
    await remove(arena, SPARE)
    arena.processes.kill([SPARE])
    arena.processes.wipe(SPARE)


async def leader_dies_during_change(arena: Arena) -> None:
    """Kill the leader while it adds a member. A retry must complete the change."""
    arena.faults["kill -9 leader during a change"] += 1
    leader = await arena.leader()
    body = {"address": arena.processes.address(SPARE)}
    asking = asyncio.create_task(
        arena.processes.rest.ask(leader, "POST", "/cluster/members", body), name="change"
    )
    await asyncio.sleep(arena.random.uniform(0, 0.02))
    arena.processes.kill([leader])
    with suppress(NotSent, Broken):  # The result is checked below.
        await asking
    await arena.workload.progress(20)
    arena.processes.start([leader])
    await add(arena, SPARE)
    await remove(arena, SPARE)
    arena.processes.kill([SPARE])
    arena.processes.wipe(SPARE)


async def lost_disk(arena: Arena) -> None:
    await _lose_disk(arena, arena.random.choice(NODES))


async def replaced_member_leads(arena: Arena) -> None:
    """Replace two members in turn, and make the second one the leader."""
    first, second = arena.random.sample(NODES, 2)
    for node in (first, second):
        await _lose_disk(arena, node)
        await arena.processes.ready()
    if await arena.leader() != second:
        await hand_over(arena, second)


async def _lose_disk(arena: Arena, node: int) -> None:
    """Wipe a node's disk. It must rejoin automatically under a new ID and become a voter."""
    arena.faults["disk lost"] += 1
    address = arena.processes.address(node)
    before = (await members(arena, await arena.leader()))[address]["id"]
    arena.processes.kill([node])
    arena.processes.wipe(node)
    arena.processes.start([node])

    async def replaced() -> bool:
        all_ = await members(arena, await arena.processes.leader(arena.others(node)))
        member = all_.get(address, {})
        return member.get("id") != before and member.get("role") == "voter"

    await eventually_async(f"node {node} is a voter again, under a new id", replaced)


async def transfer(arena: Arena) -> None:
    leader = await arena.leader()
    await hand_over(arena, arena.others(leader)[0])


async def hand_over(arena: Arena, target: int) -> None:
    """Transfer leadership to ``target`` through a random node."""
    arena.faults["transfer of leadership"] += 1
    asked = arena.random.choice(arena.processes.places.nodes)
    body = {"target": f"Node-{target}"}
    response = await arena.processes.rest.ask(asked, "POST", "/cluster/transfer", body)
    assert response.status == 200, f"transfer to {target}: {response}"
    assert await arena.leader() == target


async def lagging_follower(arena: Arena) -> None:
    """Stop a follower until the log is compacted. It must catch up from a snapshot."""
    arena.faults["follower behind the log"] += 1
    node = await arena.follower()
    arena.processes.kill([node])
    await snapshots_taken(arena)
    arena.processes.start([node])
    await arena.processes.ready()
    installed = await arena.processes.metric(node, "kvorum_snapshots_installed_total")
    assert installed, f"node {node} caught up without a snapshot"


async def killed_while_installing(arena: Arena) -> None:
    """Kill a follower three times while it catches up from a snapshot."""
    node = await arena.follower()
    arena.processes.kill([node])
    await snapshots_taken(arena)
    for _ in range(3):
        arena.faults["kill -9 while catching up"] += 1
        arena.processes.start([node])
        await wait_until_responding(arena, node)
        arena.processes.kill([node])
    arena.processes.start([node])


async def killed_while_taking(arena: Arena) -> None:
    """Kill the leader at a random moment, which with frequent snapshots usually interrupts one."""
    arena.faults["kill -9 leader"] += 1
    leader = await arena.leader()
    await arena.workload.progress(arena.random.randrange(1, 200))
    arena.processes.kill([leader])
    await arena.workload.progress(20)
    arena.processes.start([leader])


async def snapshots_taken(arena: Arena) -> None:
    """Wait until the leader has compacted its log beyond its current last entry."""
    ended = await _log_index(arena, "lastIndex")

    async def moved() -> bool:
        return await _log_index(arena, "firstIndex") > ended

    await eventually_async("the log is released behind a snapshot", moved)


async def _log_index(arena: Arena, name: str) -> int:
    leader = await arena.leader()
    response = await arena.processes.rest.ask(leader, "GET", "/cluster/log?limit=1")
    return int(response.body[name])


async def wait_until_responding(arena: Arena, node: int) -> None:
    async def responded() -> bool:
        return await arena.processes.info(node) is not None

    await eventually_async(f"node {node} responds", responded)


MEMBERSHIP = Scenario(
    "membership",
    (lost_disk, replaced_member_leads, leader_leaves, followers_leave, leader_dies_during_change),
)
SNAPSHOTS = Scenario(
    "snapshots",
    (lagging_follower, killed_while_installing, killed_while_taking),
    workload_options=WorkloadOptions(clients=8, think_s=0.005),
)
TRANSFER = Scenario(
    "transfer",
    (transfer, transfer, transfer),
    workload_options=WorkloadOptions(attempts=2, give_up=0.0, twice=0.0),
    judge=no_failed_requests,
)
