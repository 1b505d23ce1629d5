"""Corrupt the files of a stopped node, which must then fail clearly or recover correctly.

If the node starts, its responses are checked as part of the history.
"""

import asyncio
import re
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random

from tests.faults.chaos.arena import Arena, Scenario, Step
from tests.support.wait import eventually_async

type Damage = Callable[[Path, Random], None]
"""A function that corrupts the files in a data directory."""


def log_files(data: Path) -> list[Path]:
    return sorted((data / "wal").glob("*.wal"))


def snapshot_files(data: Path) -> list[Path]:
    return sorted((data / "snapshots").glob("*.snap"))


def flip_bit(files: Sequence[Path], random: Random) -> None:
    """Flip a random bit, avoiding the preallocated zeros at the end of a log segment."""
    path = random.choice(files)
    content = bytearray(path.read_bytes())
    used = len(bytes(content).rstrip(b"\0"))
    content[random.randrange(used)] ^= 1 << random.randrange(8)
    path.write_bytes(content)


def cut_tail(files: Sequence[Path], random: Random) -> None:
    path = files[-1]
    content = path.read_bytes()
    path.write_bytes(content[: random.randrange(len(content.rstrip(b"\0")))])


def zero_hole(files: Sequence[Path], random: Random) -> None:
    """Overwrite 512 bytes of a random file with zeros, like a lost disk block."""
    path = random.choice(files)
    content = path.read_bytes()
    at = random.randrange(len(content.rstrip(b"\0")))
    path.write_bytes((content[:at] + b"\0" * 512 + content[at + 512 :])[: len(content)])


def garbage(files: Sequence[Path], random: Random) -> None:
    """Replace the content of a random file with random bytes."""
    path = random.choice(files)
    path.write_bytes(random.randbytes(path.stat().st_size))


def another_nodes(files: Sequence[Path], random: Random) -> None:
    """Replace the newest file with the intact newest file of another node."""
    path = files[-1]
    home = path.parents[1]
    others = [other for other in home.parent.glob("Node-?") if other != home and other.is_dir()]
    theirs = sorted((random.choice(others) / path.parent.name).glob(f"*{path.suffix}"))
    if theirs:
        shutil.copyfile(theirs[-1], path)


def remove(files: Sequence[Path], random: Random) -> None:
    random.choice(files).unlink()


KINDS: dict[str, Callable[[Sequence[Path], Random], None]] = {
    "bit flip": flip_bit,
    "cut tail": cut_tail,
    "hole of zeros": zero_hole,
    "foreign content": garbage,
    "another node's file": another_nodes,
    "file missing": remove,
}


def damaged(what: str, files: Callable[[Path], list[Path]], kind: str) -> Step:
    """Return a step that applies one kind of damage to a node's ``files``, if it has any."""

    async def step(arena: Arena) -> None:
        node = arena.random.choice((await arena.follower(), await arena.leader()))
        await restart_damaged(arena, node, what, files, kind)

    return step


async def restart_damaged(
    arena: Arena, node: int, what: str, files: Callable[[Path], list[Path]], kind: str
) -> None:
    """Restart a node on damaged files, and restore the intact ones if it refuses to serve."""
    processes = arena.processes
    processes.kill([node])
    data = processes.data(node)
    backup = processes.directory / f"sound-{node}"
    await asyncio.to_thread(shutil.copytree, data, backup)
    found = files(data)
    if found:
        arena.faults[f"{what}: {kind}"] += 1
        KINDS[kind](found, arena.random)
    processes.start([node])
    if await _refuses_to_serve(arena, node):
        _explained(arena, node)
        await asyncio.to_thread(shutil.rmtree, data)
        await asyncio.to_thread(shutil.move, backup, data)
        processes.start([node])
    else:
        await asyncio.to_thread(shutil.rmtree, backup)


async def _refuses_to_serve(arena: Arena, node: int) -> bool:
    """Wait until the node is ready or refuses to serve. In the latter case, it ends up stopped.

    A node repairs itself only once a day. After further damage, or without any log, it stays in
    quarantine.
    """
    processes = arena.processes

    async def decided() -> str | None:
        if not processes.is_alive(node):
            return "ended"  # Checked first, because is_ready() fails on an exit.
        reasons = "because it was repaired less than a day ago|because its own files may be"
        if re.search(reasons, processes.said(node)):
            return "quarantined"
        return "ready" if await processes.is_ready(node) else None

    state = await eventually_async(f"node {node} starts or refuses to serve", decided)
    if state == "ready":
        return False
    if state == "quarantined":
        assert not await processes.is_ready(node), f"node {node} is ready in quarantine"
        processes.kill([node])
        return True
    code = await processes.exit_code(node, within_s=1)
    assert code > 0, f"node {node} ended with {code} on damaged files"
    return True


def _explained(arena: Arena, node: int) -> None:
    output = arena.processes.said(node)
    data = re.escape(str(arena.processes.data(node)))
    names_the_file = re.search(rf"(cannot start|the log is (damaged|missing)).*{data}", output)
    assert names_the_file, f"node {node} refused unclearly: {output}"
    assert "Traceback" not in output, f"node {node} refused with a traceback: {output}"


DAMAGED_FILES = Scenario(
    "damaged files",
    tuple(
        damaged(what, files, kind)
        for kind in KINDS
        for what, files in (("log", log_files), ("snapshot", snapshot_files))
    ),
)
