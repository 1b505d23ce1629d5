"""Upgrade a cluster under load from the latest release to the current one, node by node."""

import asyncio
import os
import sys
import tempfile
from asyncio.subprocess import DEVNULL, PIPE
from pathlib import Path

from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.compat.released.bystanders import bystanders
from tests.compat.released.kept import Released
from tests.faults.chaos.arena import Arena, Scenario, Step
from tests.faults.chaos.member_faults import hand_over
from tests.faults.chaos.process_faults import no_failed_requests
from tests.faults.chaos.processes import SERVICE, Processes
from tests.faults.chaos.workload import WorkloadOptions

NODES = (1, 2, 3)
LAST = NODES[-1]
"""The member that :func:`one_by_one` upgrades last."""


# --- one node ------------------------------------------------------------------------------


async def stop(arena: Arena, node: int) -> None:
    code = await arena.processes.terminate(node)
    assert code == 0, f"node {node} ended with {code} after SIGTERM"


async def start(arena: Arena, node: int, program: Path) -> None:
    """Start the node with ``program``, and wait until all are ready and clients make progress."""
    arena.faults["back" if program != SERVICE else "upgrade"] += 1
    arena.processes.run_program(node, program)
    arena.processes.start([node])
    await arena.processes.ready()
    await arena.workload.progress(20)


async def change_program(arena: Arena, node: int, program: Path) -> None:
    await stop(arena, node)
    await start(arena, node, program)


# --- going back ----------------------------------------------------------------------------


async def released_snapshot(released: Released, *words: str) -> tuple[int | None, str]:
    """Run `kvorum snapshot` of the release, and return its exit code and its messages."""
    command = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "kvorum.cli.main", "snapshot", *words),
        env={**os.environ, "PYTHONPATH": str(released.path)},
        stdout=DEVNULL,
        stderr=PIPE,
    )
    _, reported = await command.communicate()
    return command.returncode, reported.decode()


async def check_backup(arena: Arena, node: int, released: Released) -> None:
    """Check that the released CLI can save a snapshot from a current node and restore it."""
    place = Path(tempfile.mkdtemp(dir=arena.processes.directory))
    backup, data = str(place / "backup"), str(place / "data")
    at = "http://{}:{}".format(*arena.processes.places.clients[node])
    code, reported = await released_snapshot(released, "save", backup, "--endpoint", at)
    assert code == 0, f"save by the released command: {reported}"
    code, reported = await released_snapshot(released, "restore", backup, "--data-dir", data)
    assert code == 0, f"restore by the released command: {reported}"


async def levels_of(processes: Processes) -> set[int | None]:
    """Return the format levels of the nodes, with None for a node that does not respond."""
    infos = [await processes.info(node) for node in NODES]
    return {info and info["store"]["formatLevel"] for info in infos}


async def await_level(processes: Processes, level: int) -> None:
    async with asyncio.timeout(60):
        while await levels_of(processes) != {level}:  # noqa: ASYNC110 - other processes
            await asyncio.sleep(0.1)


async def go_back(processes: Processes, released: Released) -> None:
    """Downgrade one node after the upgrade, which a new format level must prevent cleanly."""
    await await_level(processes, NEWEST_LEVEL)
    await processes.terminate(LAST)
    processes.run_program(LAST, released.path)
    processes.start([LAST])
    if released.level < NEWEST_LEVEL:
        assert await processes.exit_code(LAST, within_s=60)
        assert f"has format level {NEWEST_LEVEL}" in processes.last_words(LAST)
        processes.run_program(LAST, SERVICE)
        processes.start([LAST])
    await processes.ready([LAST])
    processes.rest.close()


# --- whole clusters ------------------------------------------------------------------------


def one_by_one(released: Released) -> Step:
    """Return a step that upgrades node by node.

    The first upgraded node leads the others. The second is upgraded, rolled back and upgraded
    again. The format level must rise only after the last one.
    """

    async def step(arena: Arena) -> None:
        first, second, last = NODES
        async with bystanders(arena):
            await change_program(arena, first, SERVICE)
            await hand_over(arena, first)
            for program in (SERVICE, released.path, SERVICE):
                await change_program(arena, second, program)
            await check_backup(arena, first, released)
            await await_level(arena.processes, released.level)
            await change_program(arena, last, SERVICE)
            await await_level(arena.processes, NEWEST_LEVEL)
            await check_backup(arena, first, released)

    return step


def in_any_order(released: Released) -> Step:
    """Return a step that upgrades random nodes, with kills and occasional downgrades."""

    async def step(arena: Arena) -> None:
        processes = arena.processes
        old = set(processes.places.nodes)
        async with bystanders(arena):
            while old:
                node = arena.random.choice(processes.places.nodes)
                back = node not in old and arena.random.random() < 0.5
                (old.add if back else old.discard)(node)
                program = released.path if back else SERVICE
                if arena.random.random() < 0.5:
                    await stop(arena, node)
                else:
                    arena.faults["kill -9"] += 1
                    processes.kill([node])
                    await arena.workload.progress(20)
                await start(arena, node, program)

    return step


def upgrade_at_random(released: Released) -> Scenario:
    """Return the random upgrade scenario, in which clients retry until they know the outcome."""
    workload_options = WorkloadOptions(clients=4, think_s=0.03)
    return Scenario(
        "upgrade with kills", (in_any_order(released),), workload_options=workload_options
    )


def upgrade(released: Released, *, think_s: float = 0.03) -> Scenario:
    """Return the upgrade scenario, in which no request may fail for clients that retry once."""
    return Scenario(
        "upgrade",
        (one_by_one(released),),
        workload_options=WorkloadOptions(
            clients=4, think_s=think_s, attempts=2, give_up=0.0, twice=0.0
        ),
        judge=no_failed_requests,
    )
