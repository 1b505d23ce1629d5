"""Scenarios with clones, old disk images and damaged logs in an otherwise idle simulated cluster.

Tests run each of them, and so does the kit that must detect the planted bugs in these checks.
"""

import asyncio
from itertools import count
from random import Random
from unittest.mock import patch

from msgspec.structs import replace

from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.node.ports import MemoryUse
from kvorum.raft.membership import AddLearner, Remove, address_of
from kvorum.testing.checks import require
from kvorum.testing.sim_boot import DATA, WAL
from kvorum.testing.sim_clock import LoopClock
from kvorum.testing.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from kvorum.testing.trace import Trace
from kvorum.testing.virtual_time import VirtualTimeLoop
from kvorum.testing.workloads.copies import Clone, check_stays_out, roll_back, take_image

TIMEOUT_S = 20.0


class Scene:
    """A running cluster with recorded progress, and the checks that must hold at every tick."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.checks = []
        self.clones = []
        self._ids = count()

    async def start(self):
        for machine in self.cluster.machines:
            self.cluster.start(machine)
        await self.until(self.is_healthy, "a healthy cluster")
        await self.until(lambda: self.leader.node.machine.level >= PROGRESS_LEVEL, "the new format")
        await self.rest(3)

    @property
    def leader(self):
        return self.cluster.leader

    @property
    def followers(self):
        return [each for each in self.cluster.machines if each is not self.leader]

    def is_healthy(self):
        nodes = [machine.node for machine in self.cluster.machines]
        return all(node is not None and node.service.is_ready()[0] for node in nodes)

    async def until(self, condition, what, timeout_s=TIMEOUT_S):
        def checked():
            for check in self.checks:
                check()
            return condition()

        await self.cluster.until(checked, timeout_s, what)

    async def rest(self, seconds):
        loop = asyncio.get_running_loop()
        end_s = loop.time() + seconds
        await self.until(lambda: loop.time() >= end_s, "time passes", 2 * seconds)

    async def write(self, times=5):
        async with asyncio.timeout(TIMEOUT_S):
            for _ in range(times):
                await self.leader.node.service.put(f"write-{next(self._ids)}", b"key", b"1")

    def restart(self, machine):
        machine.crash(power=True)
        self.cluster.start(machine)

    def clone(self, image):
        clone = Clone(self.cluster, image)
        self.clones.append(clone)
        self.checks.append(clone.check)
        clone.switch_on()
        return clone

    def roll_back(self, image):
        roll_back(self.cluster, image)
        self.checks.append(lambda: check_stays_out(image))

    def damage_log(self, machine):
        """Stop a node and flip a bit in the header of its first log segment."""
        machine.crash(power=False)
        fs = machine.disk.fs
        path = WAL / min(fs.names(WAL))
        content = bytearray(fs.read(path))
        content[20] ^= 1
        fs.replace(path, bytes(content))
        machine.is_damaged = True

    async def await_repair(self, machine, former):
        await self.until(lambda: machine.member != former and self.is_healthy(), "the repair")
        archive = DATA / f"damaged-{former}" / "wal"
        require(bool(machine.disk.fs.names(archive)), "the old data is kept", former)


def is_quarantined(machine):
    return machine.node is not None and machine.node.member.restrictions.is_quarantined


# --- Clones ---


async def _clone_stays_out(scene, original):
    member, clone = original.member, scene.clone(take_image(original))
    await scene.until(lambda: is_quarantined(clone), "the clone learns that it is one", 4)

    def reported():
        return {
            m for node in scene.cluster.running for m in node.member.integrity.suspects.duplicates()
        }

    await scene.until(lambda: reported() == {member}, "the duplicate is reported", 3)
    original.crash(power=False)
    await scene.rest(3)
    scene.cluster.start(original)
    await scene.until(scene.is_healthy, "the original returns")
    require(original.member == member, "a clone does not get its member replaced", member)


async def clone_of_a_follower(scene):
    await _clone_stays_out(scene, scene.followers[0])


async def clone_of_the_leader(scene):
    await _clone_stays_out(scene, scene.leader)


async def clone_that_restarts_alone(scene):
    clone = scene.clone(take_image(scene.followers[0]))
    await scene.until(
        lambda: clone.disk.fs.exists(DATA / "outdated.json"), "a majority confirms it"
    )
    await scene.rest(0.1)
    for machine in (*scene.cluster.machines, clone):
        machine.crash(power=True)
    clone.switch_on()
    await scene.until(lambda: is_quarantined(clone), "the clone remembers that it is one", 1)


# --- Old disk images ---


async def _image_is_repaired(scene, image):
    scene.cluster.start(image.machine)
    await scene.await_repair(image.machine, image.member)


async def image_under_the_same_leader(scene):
    """Keep records out of the log, so that only the leader's observation exposes the image."""
    image, leader = take_image(scene.followers[0]), scene.leader
    scene.cluster.network.divide([image.machine.name], [scene.followers[1].name])
    with patch.object(leader.node.member.integrity.progress, "_write"):
        await scene.write()
        await scene.rest(0.1)
        scene.roll_back(image)
        scene.cluster.start(image.machine)
        await scene.until(lambda: is_quarantined(image.machine), "the image is exposed")
    scene.cluster.network.heal()
    await scene.await_repair(image.machine, image.member)


async def image_from_a_smaller_cluster(scene):
    """Take the image with two voters, which could not repair it, and restore it with three."""
    kept, third = scene.followers
    service = scene.leader.node.service
    await service.change_members(Remove(third.member))
    third.crash(power=False)
    third.wipe(scene.cluster.new_uid())
    await scene.rest(1)
    image = take_image(kept)
    await service.change_members(AddLearner(third.name, promote=True))
    scene.cluster.start(third)
    await scene.until(lambda: len(scene.cluster.decided_membership.voters) == 3, "a third voter")
    await scene.write()
    await scene.rest(3)
    scene.roll_back(image)
    await _image_is_repaired(scene, image)


async def _replace_disk(scene, machine):
    """Give a machine an empty disk, and wait until its node is assigned a new member ID."""
    former = machine.member
    machine.crash(power=False)
    scene.cluster.lose_disk(machine)
    scene.cluster.start(machine)
    await scene.until(lambda: machine.member not in (former, machine.name), "a new member ID")


async def _await_voter(scene, machine):
    def is_voter():
        membership = scene.cluster.decided_membership
        return machine.member in membership.voters and not membership.is_joint

    await scene.until(lambda: is_voter() and scene.is_healthy(), "the new member votes")


async def image_under_a_leader_that_joined_later(scene):
    """Let the future leader load a membership without a member whose call it has accepted."""
    network, leader, (victim, successor) = scene.cluster.network, scene.leader, scene.followers
    await scene.write(2 * NODE_OPTIONS.snapshot_keep_entries)
    await leader.node.member.driver.taker.take()
    await _replace_disk(scene, victim)
    await _await_voter(scene, victim)

    network.moved[victim.name] = "nowhere"  # It can call the successor, but cannot be called.
    await _replace_disk(scene, successor)
    network.divide([leader.name], [successor.name])
    await scene.rest(2)
    network.heal()
    await _await_voter(scene, successor)
    del network.moved[victim.name]
    await scene.rest(1)
    await leader.node.member.driver.handover.start(successor.member)

    image = take_image(victim)
    for _ in range(3):
        await scene.write()
        await scene.rest(1)
    scene.roll_back(image)
    await _image_is_repaired(scene, image)


async def image_under_a_new_leader(scene):
    """Stop the member within the interval between two records, and the leader soon after."""
    leader = scene.leader
    member = leader.node.member
    member.integrity.progress._options = replace(member.options, progress_interval_s=3600)
    image = take_image(scene.followers[0])
    await scene.write()
    await scene.rest(0.1)
    scene.roll_back(image)
    await scene.rest(0.5)
    scene.restart(leader)
    await _image_is_repaired(scene, image)


async def image_of_the_leader(scene):
    image = take_image(scene.leader)
    await scene.write()
    await scene.rest(1)
    scene.roll_back(image)
    await _image_is_repaired(scene, image)


async def image_after_a_full_restart(scene):
    """Leave the only record in a last entry, which its holder does not know to be committed."""
    (member, other), leader = scene.followers, scene.leader
    image = take_image(member)
    with patch.object(leader.node.member.integrity.progress, "_write"):
        await scene.write()
        await scene.rest(0.1)
    last = other.node.core.state.log.last_index
    await scene.until(lambda: other.node.core.state.log.stable > last, "the record")
    leader.crash(power=True)
    scene.roll_back(image)
    scene.restart(other)
    scene.cluster.start(member)
    await scene.until(lambda: is_quarantined(member), "the image is exposed")
    scene.cluster.start(leader)
    await scene.await_repair(member, image.member)


async def image_from_before_a_repair(scene):
    """Restore the same image again, when its member ID is no longer in the cluster."""
    machine = scene.followers[0]
    await scene.write()  # The image then knows that the entry with the cluster's UID is committed.
    image, again = take_image(machine), take_image(machine)
    await scene.write()
    await scene.rest(1)
    scene.roll_back(image)
    await _image_is_repaired(scene, image)
    await scene.rest(1)
    successor = machine.member
    scene.roll_back(again)
    machine.tenant = replace(machine.tenant, assigned=None)
    scene.cluster.start(machine)
    await scene.await_repair(machine, again.member)
    require(machine.member != successor, "the lost member is replaced", successor)


async def late_call_of_a_dead_process(scene):
    """Check that the leader does not credit it with what its successor has acknowledged."""
    follower, tracker = scene.followers[0], scene.leader.node.member.integrity.progress
    dead = follower.node.member.options
    scene.restart(follower)
    await scene.until(scene.is_healthy, "the follower returns")
    await scene.write()
    await scene.rest(0.1)
    scene.cluster.network.divide([follower.name], [scene.leader.name])
    tracker.on_connected(dead.member, dead.uid, dead.incarnation)
    await scene.write(1)
    await scene.rest(0.1)
    tracker.on_connected(dead.member, dead.uid, follower.node.member.options.incarnation)
    scene.cluster.network.heal()
    await scene.rest(3)
    require(follower.member == dead.member and scene.is_healthy(), "a healthy node is left alone")


async def idle_cluster(scene):
    await scene.write()
    await scene.rest(2)
    last = scene.leader.node.core.state.log.last_index
    await scene.rest(5)
    require(scene.leader.node.core.state.log.last_index == last, "records cause no more records")


# --- Repairs ---


async def damage_without_a_majority(scene):
    damaged, down = scene.followers
    former = damaged.member
    down.crash(power=False)
    scene.damage_log(damaged)
    scene.cluster.start(damaged)
    await scene.rest(5)
    is_set_aside = damaged.disk.fs.exists(DATA / f"damaged-{former}")
    require(is_quarantined(damaged) and not is_set_aside, "a repair waits for a majority")
    scene.cluster.start(down)
    await scene.await_repair(damaged, former)


async def image_with_repairs_off(scene):
    damaged = scene.followers[0]
    image = take_image(damaged)
    await scene.write()
    await scene.rest(1)
    scene.roll_back(image)
    damaged.tenant = replace(damaged.tenant, auto_repair=False)
    scene.cluster.start(damaged)
    await scene.rest(5)
    require(damaged.name in scene.cluster.membership.voters, "a forbidden repair is not made")
    reason = scene.leader.node.member.integrity.suspects.conditions()[damaged.name].quarantine
    require("AUTO_REPAIR is off" in reason, "peers report why repair is blocked", reason)


async def damage_of_two_members(scene):
    damaged = {machine: machine.member for machine in scene.followers[:2]}

    def one_at_a_time():
        learners = scene.cluster.membership.learners
        require(len(set(map(address_of, learners))) <= 1, "one repair at a time", learners)

    scene.checks.append(one_at_a_time)
    for machine in damaged:
        scene.damage_log(machine)
        scene.cluster.start(machine)
    for machine, former in damaged.items():
        await scene.await_repair(machine, former)


async def damage_while_a_replaced_voter_is_down(scene):
    first, second = scene.followers[:2]
    former = second.member
    scene.damage_log(first)
    scene.cluster.start(first)
    await scene.until(
        lambda: scene.cluster.membership.learners_to_promote, "the first voter is replaced"
    )
    first.crash(power=False)
    scene.damage_log(second)
    scene.cluster.start(second)
    await scene.until(lambda: second.member != former, "a silent member delays no repair", 40)


async def snapshot_that_does_not_fit_beside_the_old_state(scene):
    follower, leader = scene.followers[0], scene.leader.node
    follower.crash(power=False)
    await scene.write(NODE_OPTIONS.snapshot_keep_entries + 5)
    await leader.member.driver.taker.take()
    scene.cluster.network.divide([follower.name], [each.name for each in scene.cluster.machines])
    scene.cluster.start(follower)
    await scene.until(lambda: follower.node, "the follower starts")
    node, restarts = follower.node, []
    receiver = node.member.driver._receiver
    receiver._memory, receiver._restart = lambda: MemoryUse(95, 100), lambda: restarts.append(1)
    scene.cluster.network.heal()
    await scene.until(lambda: restarts, "the follower asks to restart")
    require(node.machine.revision < leader.machine.revision, "it holds only one state")
    scene.cluster.network.divide([follower.name], [each.name for each in scene.cluster.machines])
    scene.restart(follower)
    await scene.until(lambda: follower.node, "the follower restarts")
    require(follower.node.machine.revision == leader.machine.revision, "it has kept the snapshot")


async def _diverge(scene, machine):
    machine.is_damaged = True
    machine.node.machine._store.put(b"other", b'"a flipped bit"')
    async with asyncio.timeout(TIMEOUT_S):
        while not is_quarantined(machine):
            await scene.write(1)


async def divergence(scene):
    diverged = scene.followers[0]
    node = diverged.node
    with patch.object(scene.cluster.invariants, "_same_state"):
        await _diverge(scene, diverged)
        last = node.core.state.log.last_index
        await scene.write()
        require(node.core.state.log.last_index == last, "a quarantined node stores no entries")
        await scene.rest(8)
        require(node.id in scene.cluster.membership.voters, "it waits for an operator")
        require(diverged.node is node, "it keeps its data")
    diverged.crash(power=False)
    diverged.wipe(scene.cluster.new_uid())
    scene.cluster.start(diverged)
    await scene.until(scene.is_healthy, "an empty directory replaces it")

    def are_equal():
        return not any(
            each.member.integrity.state_check.mismatches for each in scene.cluster.running
        )

    await scene.until(are_equal, "the mismatch is cleared without client writes")


async def divergence_that_a_restart_heals(scene):
    diverged = scene.followers[0]
    member = diverged.member
    with patch.object(scene.cluster.invariants, "_same_state"):
        await _diverge(scene, diverged)
        await scene.rest(0.05)
    scene.restart(diverged)
    await scene.until(scene.is_healthy, "a state check without client writes")
    require(diverged.member == member, "intact data is kept", member)


SCENARIOS = (
    clone_of_a_follower,
    clone_of_the_leader,
    clone_that_restarts_alone,
    image_under_the_same_leader,
    image_under_a_new_leader,
    image_under_a_leader_that_joined_later,
    image_of_the_leader,
    image_after_a_full_restart,
    image_from_before_a_repair,
    image_from_a_smaller_cluster,
    late_call_of_a_dead_process,
    idle_cluster,
    damage_without_a_majority,
    image_with_repairs_off,
    damage_of_two_members,
    damage_while_a_replaced_voter_is_down,
    snapshot_that_does_not_fit_beside_the_old_state,
    divergence,
    divergence_that_a_restart_heals,
)


def play(scenario, seed):
    """Run a scenario in virtual time. Raises ``InvariantBroken`` if it fails."""
    nodes = 5 if scenario in (damage_of_two_members, damage_while_a_replaced_voter_is_down) else 3
    options = ClusterOptions(nodes=nodes, node=replace(NODE_OPTIONS, snapshot_entries=1 << 40))
    run_scene(scenario, lambda trace: Scene(SimulatedCluster(options, Random(seed), trace)))


def play_one(seed):
    """Run the scenario that the seed selects. Consecutive seeds go through all of them."""
    play(SCENARIOS[(seed - 1) % len(SCENARIOS)], seed)


def run_scene(scenario, new_scene):
    """Run a scenario in virtual time, on the scene that ``new_scene`` builds from a trace."""
    loop = VirtualTimeLoop()
    trace = Trace(LoopClock(loop))
    with trace.with_logs():
        try:
            loop.run_until_complete(_play(scenario, new_scene, trace))
        finally:
            loop.run_until_complete(_cancel_all())
            loop.close()


async def _play(scenario, new_scene, trace):
    scene = new_scene(trace)
    try:
        await scene.start()
        await scenario(scene)
        scene.cluster.check()
    finally:
        asyncio.get_running_loop().set_exception_handler(lambda _loop, _context: None)
        scene.cluster.close()
        for clone in scene.clones:
            clone.bury()


async def _cancel_all():
    while tasks := asyncio.all_tasks() - {asyncio.current_task()}:  # A node may be starting.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
