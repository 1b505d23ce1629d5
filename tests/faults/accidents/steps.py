"""The accidents and operator actions. Each hits one, two or all of three machines at once."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import closing

from msgspec import Struct

from kvorum.testing.memory_faults import flip_value
from kvorum.testing.sim_boot import DATA, SNAPSHOTS, WAL
from tests.faults.accidents.site import AWAY, UNREAD_KEY, Machine, Site, move


class Kind(Struct, frozen=True):
    """``happen`` gets the machines, all of which must satisfy ``applies``.

    ``targets`` fixes them, for what does not happen to just any of them.
    """

    happen: Callable[[Site, list[Machine]], Awaitable[None]]
    applies: Callable[[Machine], object]
    targets: tuple[int, ...] | None = None


KINDS: dict[str, Kind] = {}


def kind(applies=lambda _machine: True, targets=None):
    def register(happen):
        KINDS[happen.__name__] = Kind(happen, applies, targets)
        return happen

    return register


def _runs(machine):
    return machine.node is not None


def _has_directory(machine):
    return machine.fs.exists(DATA)


def _has_keys_in_memory(machine):
    return (
        _runs(machine) and machine.node.machine.get(UNREAD_KEY) and not machine.has_damaged_memory()
    )


def _has_log(machine):
    return machine.fs.exists(WAL)


def _has_snapshot(machine):
    return _runs(machine) and machine.has_snapshot()


@kind(_runs)
async def crash(_site, machines):
    """Cut the power, and leave the machines off."""
    for machine in machines:
        machine.crash(power=True)


@kind()
async def restart(site, machines):
    """Reset the machines, or switch them on."""
    site.restart(machines)


@kind(_runs)
async def upgrade(site, machines):
    """Let one node after the other hand over, restart, and take some time to become ready."""
    for machine in machines:
        if machine.node is not None:
            await asyncio.wait([site.inside(machine, machine.node.member.hand_over())], timeout=3)
        machine.crash(power=False)
        site.start([machine])
        await site.wait_for(lambda machine=machine: machine in site.serving(), 3)


@kind(_has_directory)
async def delete(_site, machines):
    """Delete the data directories, whether or not the nodes run."""
    for machine in machines:
        move(machine.fs, DATA, None)


@kind(lambda machine: _has_directory(machine) and not machine.fs.exists(AWAY))
async def away(_site, machines):
    """Let the mounts drop out."""
    for machine in machines:
        move(machine.fs, DATA, AWAY)


@kind(lambda machine: machine.fs.exists(AWAY))
async def back(site, machines):
    """Bring the mounts back, which hide whatever a node has created at their paths meanwhile."""
    for machine in machines:
        machine.is_suspect |= machine.fs.exists(DATA)
        site.move_aside(machine)
        move(machine.fs, AWAY, DATA)
        # A node that has run on another directory since gets an old copy back.
        machine.is_suspect |= machine.node is not None and not machine.is_in_place()


@kind(lambda machine: machine.fs.exists(SNAPSHOTS) and _runs(machine))
async def delete_snapshots(_site, machines):
    """Remove the snapshot directories, as a clean-up might."""
    for machine in machines:
        move(machine.fs, SNAPSHOTS, None)


def _damage(fs, path, offset):
    with closing(fs.open(path)) as file:
        file.write_durably([b"damage"], offset)


@kind(_has_log)
async def damage_log(site, machines):
    """Restart the nodes with logs that they cannot read."""
    for machine in machines:
        machine.crash(power=False)
        _damage(machine.fs, WAL / max(machine.fs.names(WAL)), 20)
    site.start(machines)


@kind(_has_snapshot)
async def damage_snapshot(site, machines):
    """Damage the newest snapshots, shortly before a scrub."""
    for machine in machines:
        _damage(machine.fs, SNAPSHOTS / max(machine.fs.names(SNAPSHOTS)), 200)
        scrubber = machine.node.member.integrity.scrubber
        site.inside(machine, scrubber._disk._pass(scrubber._files))


@kind(_has_keys_in_memory)
async def damage_memory(site, machines):
    """Flip a bit in a value in memory, shortly before a snapshot verifies it."""
    for machine in machines:
        flip_value(machine.node.machine, UNREAD_KEY)
    await site.take_snapshots(machines)


def _replace_disks(site, machines, disks):
    for machine, disk in zip(machines, disks, strict=True):
        machine.use_disk(disk)
        machine.is_suspect = True
    site.start(machines)


@kind()
async def old_image(site, machines):
    """Restore the machines from a backup of their disks."""
    _replace_disks(site, machines, [machine.image for machine in machines])


@kind()
async def rehearsal_copy(site, machines):
    """Give the machines the disks on which their copies ran in a rehearsal."""
    _replace_disks(site, machines, [machine.rehearsal for machine in machines])


@kind(lambda machine: machine.first_image is not None, targets=(0,))
async def image_before_scale_up(site, machines):
    """Restore the first machine from a backup of the time when it was the only member."""
    _replace_disks(site, machines, [machine.first_image for machine in machines])


@kind(lambda machine: machine.memory_snapshots)
async def revert(_site, machines):
    """Revert the virtual machines to snapshots with their memory."""
    for machine in machines:
        machine.revert()
        machine.is_suspect = True


@kind(_has_log)
async def clone(site, machines):
    """Start copies of the machines at other addresses, and leave them running."""
    for machine in machines:
        site.clone(machine)


@kind(targets=(0, 1, 2))
async def add_member(site, _machines):
    """Add a fourth voter, if the cluster serves."""
    if site.spare.is_vacant:
        await site.add_member(site.spare)


@kind(targets=(0, 1, 2))
async def compact(site, _machines):
    """Let so much time pass that all running nodes compact their logs."""
    for _ in range(2):
        for _ in range(4):
            site.start_writes()
            await site.sleep(0.05)
        await site.take_snapshots([machine for machine in site.machines if _runs(machine)])


class Step(Struct, frozen=True, order=True):
    """An accident, and the positions of its machines in ``Site.victims``."""

    kind: str
    targets: tuple[int, ...]

    def __str__(self):
        return f"{self.kind}:{''.join('abc'[target] for target in self.targets)}"

    @classmethod
    def parse(cls, text):
        name, _, letters = text.partition(":")
        if name not in KINDS or not letters or not set(letters) <= set("abc"):
            raise ValueError(
                f"{text!r} is not KIND:NODES, such as crash:ab. Kinds: {', '.join(KINDS)}"
            )
        return cls(name, tuple(sorted("abc".index(letter) for letter in letters)))

    def machines(self, site):
        return [site.victims[target] for target in self.targets]

    def applies(self, site):
        return all(map(KINDS[self.kind].applies, self.machines(site)))

    async def happen(self, site):
        site.trace.tell("accident", str(self), *(machine.name for machine in self.machines(site)))
        await KINDS[self.kind].happen(site, self.machines(site))


_TARGETS = ((0,), (1,), (2,), (0, 1), (0, 2), (1, 2), (0, 1, 2))


def next_steps(site, sequence):
    """Return the steps that can follow, without mirror images while ``b`` and ``c`` are alike."""
    are_alike = all((1 in step.targets) == (2 in step.targets) for step in sequence)
    targets = [each for each in _TARGETS if not (are_alike and 2 in each and 1 not in each)]
    steps = [
        Step(name, each)
        for name, kind in KINDS.items()
        for each in (targets if kind.targets is None else [kind.targets])
    ]
    return [step for step in steps if step.applies(site)]
