"""Scenarios in which log writes fail, the nodes resume, and their machines then reboot."""

import errno
import os
from collections.abc import Sequence
from pathlib import Path

from tests.faults.chaos.arena import Arena, Need, Scenario
from tests.faults.chaos.disk_faults import comes_back, move, stops_for
from tests.faults.chaos.places import NODES
from tests.faults.chaos.volume import Volume
from tests.faults.chaos.workload import WorkloadOptions
from tests.support.wait import eventually_async

SEGMENT_BYTES = 4 << 20
UNDER_WAY_BYTES = 256 << 10
"""More than a node can be writing at the moment when it is paused."""
ROOM_BYTES = 1 << 20
"""What a segment must have left, so that a part of it can be made to fail."""
GROWTH_MIB = 96
"""The space for what one node writes during a step."""
SEGMENT_SETTING = "WAL_SEGMENT_BYTES"


async def one(arena: Arena) -> None:
    await _refused(arena, arena.others()[:1])


async def majority(arena: Arena) -> None:
    """Fail the writes of a majority, which returns first and so cannot recover data from peers."""
    await _refused(arena, arena.others()[: len(NODES) // 2 + 1])


async def _refused(arena: Arena, nodes: Sequence[int]) -> None:
    arena.faults[f"writes of {len(nodes)} refused"] += 1
    processes = arena.processes
    homes = {node: processes.data(node) for node in nodes}
    usual = processes.settings[SEGMENT_SETTING]
    processes.kill(nodes)
    size_mib = sum(_space_needed_mib(home) for home in homes.values())
    with Volume(processes.directory / "refusing", size_mib=size_mib) as volume:
        processes.settings[SEGMENT_SETTING] = str(SEGMENT_BYTES)
        try:
            await _move_all(arena, {node: volume.path / f"Node-{node}" for node in nodes})
            processes.start(nodes)
            await _suffer(arena, nodes, volume)
        finally:
            processes.settings[SEGMENT_SETTING] = usual
        processes.kill(nodes)
        await _move_all(arena, homes)
    processes.start(nodes)


def _space_needed_mib(data: Path) -> int:
    """Allow for a node's data and a further snapshot, which both grow as the scenario runs."""
    used_bytes = sum(path.stat().st_size for path in data.rglob("*"))
    return 2 * (used_bytes >> 20) + GROWTH_MIB


async def _move_all(arena: Arena, places: dict[int, Path]) -> None:
    for node, place in places.items():
        await move(arena, node, place)


async def _suffer(arena: Arena, nodes: Sequence[int], volume: Volume) -> None:
    processes = arena.processes
    await _long_logs(arena, nodes)
    processes.pause(nodes)
    logs = [_newest_log(arena, node) for node in nodes]
    begin_bytes = max(map(_used_bytes, logs)) + UNDER_WAY_BYTES
    assert begin_bytes < SEGMENT_BYTES, "a segment is too full for any write to fail"
    volume.run_out(logs, begin_bytes=begin_bytes)
    processes.go_on(nodes)
    for node in nodes:
        await stops_for(arena, node, os.strerror(errno.ENOSPC))
    volume.make_room()
    processes.start(nodes)
    for node in nodes:
        await comes_back(arena, node)
    await arena.workload.progress(60)
    others = [] if len(nodes) == 1 else [node for node in processes.running if node not in nodes]
    processes.kill([*nodes, *others])
    volume.restart()
    processes.start(nodes)
    await processes.ready(nodes)
    await arena.workload.progress(20)
    processes.start(others)
    await processes.ready()


async def _long_logs(arena: Arena, nodes: Sequence[int]) -> None:
    """Wait until each node is writing to a segment of ``SEGMENT_BYTES`` that has room left.

    A node can still be writing to the segment of an earlier step, which may be almost full.
    """

    def is_suitable(log: Path) -> bool:
        is_long = log.stat().st_size >= SEGMENT_BYTES
        return is_long and _used_bytes(log) <= SEGMENT_BYTES - ROOM_BYTES

    async def are_suitable() -> bool:
        return all(is_suitable(_newest_log(arena, node)) for node in nodes)

    await eventually_async("the nodes have started longer segments", are_suitable)


def _used_bytes(log: Path) -> int:
    return len(log.read_bytes().rstrip(b"\0"))


def _newest_log(arena: Arena, node: int) -> Path:
    return max((arena.processes.data(node) / "wal").glob("*.wal"))


REFUSED_WRITES = Scenario(
    "refused writes",
    (one, majority),
    needs=frozenset({Need.VOLUME}),
    workload_options=WorkloadOptions(padding_bytes=4000),  # fills segments of the log quickly
)
