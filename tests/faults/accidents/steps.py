"""The accidents and operator actions. Each hits one, two or all of three machines at once."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing
from functools import partial

from msgspec import Struct

from kvorum.node.consensus.snapshots import RETRY_S
from kvorum.raft.membership import address_of
from kvorum.storage.layout import read_identity
from kvorum.storage.ownership import data_files, has_log
from tests.faults.accidents.machine import AWAY, LOG_AWAY, UNREAD_KEY, Machine, copy_from
from tests.faults.accidents.site import DEFAULT_SETUP, SETUPS, Site
from tests.simulator.checks import require
from tests.simulator.memory_faults import flip_value
from tests.simulator.sim_boot import DATA, SNAPSHOTS, WAL

LATE_MOUNT_S = 4.0
FULL_DISK_S = 5.0
_SCRUB_S_MAX = 20.0


class Kind(Struct, frozen=True):
    """``happen`` gets the machines, all of which must satisfy ``applies``.

    ``targets`` fixes them, for what does not happen to just any of them. ``is_repaired`` means that
    a healthy cluster replaces a member to which it happens. Without ``is_searched``, it happens
    only in sequences that name it.
    """

    happen: Callable[[Site, list[Machine]], Awaitable[None]]
    applies: Callable[[Machine], object]
    targets: tuple[int, ...] | None = None
    is_repaired: bool = False
    is_searched: bool = True


KINDS: dict[str, Kind] = {}


def kind(applies=lambda _machine: True, targets=None, *, is_repaired=False, is_searched=True):
    def register(happen):
        KINDS[happen.__name__] = Kind(happen, applies, targets, is_repaired, is_searched)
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
    return has_log(machine.fs, DATA)


def _is_mounted(machine):
    return _has_directory(machine) and not machine.lacks_volume()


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
        machine.move(DATA, None)


@kind(is_repaired=True)
async def empty_disk(site, machines):
    """Restart the nodes with empty data directories."""
    for machine in machines:
        machine.empty()
    site.start(machines)


@kind(_is_mounted)
async def away(_site, machines):
    """Let the mounts drop out."""
    for machine in machines:
        machine.move(DATA, AWAY)


@kind(_is_mounted)
async def start_unmounted(site, machines):
    """Restart the nodes without their volumes."""
    for machine in machines:
        machine.crash(power=True)
    await away(site, machines)
    site.start(machines)


@kind(_is_mounted)
async def late_mount(site, machines):
    """Restart the nodes some seconds before their volumes are mounted. Clients write meanwhile."""
    await start_unmounted(site, machines)
    for _ in range(2):
        await site.sleep(LATE_MOUNT_S / 2)
        site.start_writes()
    await site.sleep(0.1)
    await back(site, machines)


@kind(lambda machine: _is_mounted(machine) and _has_log(machine))
async def log_unmounted(site, machines):
    """Restart the nodes without the volumes of their logs."""
    for machine in machines:
        machine.crash(power=True)
        machine.move(WAL, LOG_AWAY)
        machine.fs.make_directory(WAL)
    site.start(machines)


@kind(lambda machine: _is_mounted(machine) and _has_log(machine))
async def foreign_log(site, machines):
    """Restart the nodes with the logs of other data directories in place of their own."""
    for machine in machines:
        machine.crash(power=True)
        machine.move(WAL, LOG_AWAY)
        copy_from(machine.foreign_disk, machine.fs, WAL)
    site.start(machines)


@kind(lambda machine: _is_mounted(machine) and _runs(machine))
async def old_copy(_site, machines):
    """Replace the data directories of running nodes with older copies."""
    for machine in machines:
        machine.move(DATA, None)
        copy_from(machine.image, machine.fs, DATA)
        machine.is_suspect, machine.new_volumes = True, set()


@kind(lambda machine: _has_directory(machine) and not machine.disk.is_denied)
async def unreadable(_site, machines):
    """Give the data directories to another user, whether or not the nodes run."""
    for machine in machines:
        machine.disk.is_denied = True


@kind(Machine.is_inaccessible)
async def back(_site, machines):
    """Bring the permissions and the mounts back, which hide what is at their paths."""
    for machine in machines:
        machine.make_accessible()


@kind(lambda machine: machine.fs.exists(SNAPSHOTS) and _runs(machine))
async def delete_snapshots(_site, machines):
    """Remove the snapshot directories, as a clean-up might."""
    for machine in machines:
        machine.move(SNAPSHOTS, None)


def _damage(fs, path, offset):
    with closing(fs.open(path)) as file:
        file.write_durably([b"damage"], offset)


@kind(_has_log, is_repaired=True)
async def damage_log(site, machines):
    """Restart the nodes with logs that they cannot read."""
    for machine in machines:
        machine.crash(power=False)
        _damage(machine.fs, WAL / data_files(machine.fs, WAL)[-1], 20)
        machine.note_other_data()
    site.start(machines)


@kind(_has_snapshot)
async def damage_snapshot(site, machines):
    """Damage the newest snapshots, shortly before a scrub."""
    for machine in machines:
        _damage(machine.fs, SNAPSHOTS / data_files(machine.fs, SNAPSHOTS)[-1], 200)
        machine.note_other_data()
        scrubber = machine.node.member.integrity.scrubber
        site.inside(machine, scrubber._disk._pass(scrubber._files))


def _has_found_damage(machine):
    return any(machine.node.member.context.metrics.scrub.corruptions.values.values())


async def _lose_files_on_full_disks(site, machines, directory, place):
    """Delete a file on the first machine, and damage it on the others, until scrubs have noticed.

    Return the machines that serve then. Afterwards, the disks have room again.
    """
    with ExitStack() as disks:
        for machine in machines:
            disks.enter_context(machine.full_disk())
            path = directory / data_files(machine.fs, directory)[place]
            if machine is machines[0]:
                machine.fs.remove(path)
            else:
                _damage(machine.fs, path, 16)
            machine.note_other_data()
            machine.node.member.integrity.scrubber._disk.start_soon()
        is_found = await site.wait_for(lambda: all(map(_has_found_damage, machines)), _SCRUB_S_MAX)
        require(is_found, "a scrub finds the lost files")
        await site.sleep(FULL_DISK_S)
        return site.serving()


@kind(_has_snapshot, is_searched=False)
async def full_disk_spare_snapshot(site, machines):
    """Lose the older snapshots, which nothing depends on, while no new one fits on the disks."""
    before = site.serving()
    serving = await _lose_files_on_full_disks(site, machines, SNAPSHOTS, 0)
    require(serving == before, "a node needs no spare snapshot to serve")


@kind(_has_snapshot, is_searched=False)
async def full_disk_newest_snapshot(site, machines):
    """Lose the newest snapshots while no new one fits on the disks."""
    await _lose_files_on_full_disks(site, machines, SNAPSHOTS, -1)


@kind(_runs, is_searched=False)
async def full_disk_log_segment(site, machines):
    """Lose log segments that no snapshot covers, while no new snapshot fits on the disks."""
    earlier = {machine: set(data_files(machine.fs, WAL)) for machine in machines}
    while any(len(set(data_files(each.fs, WAL)) - earlier[each]) < 2 for each in machines):
        site.start_writes()
        await site.sleep(0.02)
    await _lose_files_on_full_disks(site, machines, WAL, -2)
    await site.wait_for(site.is_healthy, 2 * RETRY_S)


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


@kind(is_repaired=True)
async def old_image(site, machines):
    """Restore the machines from a backup of their disks."""
    _replace_disks(site, machines, [machine.image for machine in machines])


@kind(is_repaired=True, is_searched=False)
async def older_image(site, machines):
    """Restore the machines from the backup before that of ``old_image``."""
    _replace_disks(site, machines, [machine.older_image for machine in machines])


@kind()
async def rehearsal_copy(site, machines):
    """Give the machines the disks on which their copies ran in a rehearsal."""
    for machine in machines:
        machine.rehearsed_as = read_identity(machine.rehearsal, DATA).member_id
    _replace_disks(site, machines, [machine.rehearsal for machine in machines])


@kind(lambda machine: machine.first_image is not None, targets=(0,))
async def image_before_scale_up(site, machines):
    """Restore the first machine from a backup of the time when it was the only member."""
    site.cluster.checks.allow_fork()  # It is a majority by itself.
    _replace_disks(site, machines, [machine.first_image for machine in machines])


@kind(lambda machine: machine.memory_snapshots)
async def revert(_site, machines):
    """Revert the virtual machines to snapshots with their memory."""
    for machine in machines:
        machine.revert()


@kind(_has_log)
async def clone(site, machines):
    """Start copies of the machines at other addresses, and leave them running."""
    for machine in machines:
        site.clone(machine, machine.fs)


@kind(is_searched=False)
async def rehearsal_clone(site, machines):
    """Start the copies that ran in a rehearsal at other addresses, and leave them running."""
    for machine in machines:
        site.clone(machine, machine.rehearsal)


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


STAGES = {1: "the replacement is proposed", 2: "the data is set aside", 3: "it is promoted"}
"""The moments of a repair at which the next accident can happen."""
_REPAIR_S_MAX = 10.0
_STAGE_POLL_S = 0.002


def _has_reached(stage, site, machine, former):
    if stage == 2:
        return machine.node is not None and machine.node.id != former
    membership = site.cluster.membership
    members = membership.members if stage == 1 else membership.voters
    return any(address_of(member) == machine.name and member != former for member in members)


class Step(Struct, frozen=True, order=True):
    """An accident, and the positions of its machines in ``Site.victims``.

    With a ``stage``, the step ends at that moment of the repair that it causes.
    """

    kind: str
    targets: tuple[int, ...]
    stage: int = 0

    def __str__(self):
        letters = "".join("abc"[target] for target in self.targets)
        return f"{self.kind}:{letters}{f'@{self.stage}' if self.stage else ''}"

    @classmethod
    def parse(cls, text):
        found = re.fullmatch(r"(\w+):([abc]+)(?:@([123]))?", text)
        if found is None or found[1] not in KINDS:
            raise ValueError(
                f"{text!r} is not KIND:NODES[@STAGE], such as crash:ab or old_image:b@2. Kinds: "
                f"{', '.join(KINDS)}. Stages: {STAGES}"
            )
        return cls(found[1], tuple(sorted(map("abc".index, found[2]))), int(found[3] or 0))

    def machines(self, site):
        return [site.victims[target] for target in self.targets]

    def applies(self, site):
        kind = KINDS[self.kind]
        if self.stage and not (kind.is_repaired and len(self.targets) == 1 and site.is_healthy()):
            return False
        return all(map(kind.applies, self.machines(site)))

    async def happen(self, site):
        machines = self.machines(site)
        site.trace.tell("accident", str(self), *(machine.name for machine in machines))
        former = machines[0].member
        await KINDS[self.kind].happen(site, machines)
        if self.stage:
            has_reached = partial(_has_reached, self.stage, site, machines[0], former)
            await site.wait_for(has_reached, _REPAIR_S_MAX, _STAGE_POLL_S)
            site.start_writes()


_TARGETS = ((0,), (1,), (2,), (0, 1), (0, 2), (1, 2), (0, 1, 2))


def next_steps(site, sequence):
    """Return the steps that can follow, without mirror images while ``b`` and ``c`` are alike."""
    are_alike = all((1 in step.targets) == (2 in step.targets) for step in sequence)
    targets = [each for each in _TARGETS if not (are_alike and 2 in each and 1 not in each)]
    steps = [
        Step(name, each, stage)
        for name, kind in KINDS.items()
        if kind.is_searched
        for each in (targets if kind.targets is None else [kind.targets])
        for stage in (0, *STAGES)
    ]
    return [step for step in steps if step.applies(site)]


def parse_sequence(text):
    """Return the name of the set-up, which may come first, and the steps. Raises ValueError."""
    words = text.split()
    setup = words.pop(0) if words and words[0] in SETUPS else DEFAULT_SETUP
    return setup, [Step.parse(word) for word in words]
