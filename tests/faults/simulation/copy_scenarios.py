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
from tests.simulator.checks import require
from tests.simulator.sim_boot import DATA, WAL
from tests.simulator.sim_clock import LoopClock
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import VirtualTimeLoop
from tests.simulator.workloads.copies import Clone, check_stays_out, roll_back, take_image

TIMEOUT_S = 20.0


class Harness:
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
        """Wait as the cluster does, and check the scenario's invariants at each poll."""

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


async def _clone_stays_out(harness, original):
    member, clone = original.member, harness.clone(take_image(original))
    await harness.until(lambda: is_quarantined(clone), "the clone learns that it is one", 4)

    def reported():
        return {
            m
            for node in harness.cluster.running
            for m in node.member.integrity.suspects.duplicates()
        }

    await harness.until(lambda: reported() == {member}, "the duplicate is reported", 3)
    original.crash(power=False)
    await harness.rest(3)
    harness.cluster.start(original)
    await harness.until(harness.is_healthy, "the original returns")
    require(original.member == member, "a clone does not get its member replaced", member)


async def clone_of_a_follower(harness):
    await _clone_stays_out(harness, harness.followers[0])


async def clone_of_the_leader(harness):
    await _clone_stays_out(harness, harness.leader)


async def clone_that_restarts_alone(harness):
    clone = harness.clone(take_image(harness.followers[0]))
    await harness.until(
        lambda: clone.disk.fs.exists(DATA / "outdated.json"), "a majority confirms it"
    )
    await harness.rest(0.1)
    for machine in (*harness.cluster.machines, clone):
        machine.crash(power=True)
    clone.switch_on()
    await harness.until(lambda: is_quarantined(clone), "the clone remembers that it is one", 1)


# --- Old disk images ---


async def _image_is_repaired(harness, image):
    harness.cluster.start(image.machine)
    await harness.await_repair(image.machine, image.member)


async def image_under_the_same_leader(harness):
    """Keep records out of the log, so that only the leader's observation exposes the image."""
    image, leader = take_image(harness.followers[0]), harness.leader
    harness.cluster.network.divide([image.machine.name], [harness.followers[1].name])
    with patch.object(leader.node.member.integrity.progress, "_write"):
        await harness.write()
        await harness.rest(0.1)
        harness.roll_back(image)
        harness.cluster.start(image.machine)
        await harness.until(lambda: is_quarantined(image.machine), "the image is exposed")
    harness.cluster.network.heal()
    await harness.await_repair(image.machine, image.member)


async def image_from_a_smaller_cluster(harness):
    """Take the image with two voters, which could not repair it, and restore it with three."""
    kept, third = harness.followers
    service = harness.leader.node.service
    await service.change_members(Remove(third.member))
    third.crash(power=False)
    third.wipe(harness.cluster.new_uid())
    await harness.rest(1)
    image = take_image(kept)
    await service.change_members(AddLearner(third.name, promote=True))
    harness.cluster.start(third)
    await harness.until(
        lambda: len(harness.cluster.decided_membership.voters) == 3, "a third voter"
    )
    await harness.write()
    await harness.rest(3)
    harness.roll_back(image)
    await _image_is_repaired(harness, image)


async def _replace_disk(harness, machine):
    """Give a machine an empty disk, and wait until its node is assigned a new member ID."""
    former = machine.member
    machine.crash(power=False)
    harness.cluster.lose_disk(machine)
    harness.cluster.start(machine)
    await harness.until(lambda: machine.member not in (former, machine.name), "a new member ID")


async def _await_voter(harness, machine):
    def is_voter():
        membership = harness.cluster.decided_membership
        return machine.member in membership.voters and not membership.is_joint

    await harness.until(lambda: is_voter() and harness.is_healthy(), "the new member votes")


async def image_under_a_leader_that_joined_later(harness):
    """Let the future leader load a membership without a member whose call it has accepted."""
    network, leader, (victim, successor) = (
        harness.cluster.network,
        harness.leader,
        harness.followers,
    )
    await harness.write(2 * NODE_OPTIONS.snapshot_keep_entries)
    await leader.node.member.driver.taker.take()
    await _replace_disk(harness, victim)
    await _await_voter(harness, victim)

    network.moved[victim.name] = "nowhere"  # It can call the successor, but cannot be called.
    await _replace_disk(harness, successor)
    network.divide([leader.name], [successor.name])
    await harness.rest(2)
    network.heal()
    await _await_voter(harness, successor)
    del network.moved[victim.name]
    await harness.rest(1)
    await leader.node.member.driver.handover.start(successor.member)

    image = take_image(victim)
    for _ in range(3):
        await harness.write()
        await harness.rest(1)
    harness.roll_back(image)
    await _image_is_repaired(harness, image)


async def image_under_a_new_leader(harness):
    """Stop the member within the interval between two records, and the leader soon after."""
    leader = harness.leader
    member = leader.node.member
    member.integrity.progress._options = replace(member.options, progress_interval_s=3600)
    image = take_image(harness.followers[0])
    await harness.write()
    await harness.rest(0.1)
    harness.roll_back(image)
    await harness.rest(0.5)
    harness.restart(leader)
    await _image_is_repaired(harness, image)


async def image_from_before_a_late_commit(harness):
    """Restart a member between its acknowledgement and the commit, which slow disks delay."""
    leader, (victim, *others) = harness.leader.node, harness.followers
    tracker, state = leader.member.integrity.progress, leader.core.state
    image, usual_s = take_image(victim), others[0].disk.sync_s
    for machine in others:
        machine.disk.sync_s = (0.5, 0.5)
    index = state.log.last_index + 1
    write = asyncio.create_task(harness.write(1))
    await harness.until(lambda: state.progress[image.member].match >= index, "the acknowledgement")
    former = tracker._processes[image.member]
    harness.restart(victim)
    await harness.until(lambda: tracker._processes[image.member] != former, "the restart")
    victim.crash(power=True)
    require(state.log.commit < index, "the entry is not committed yet")
    require(state.progress[image.member].match == index, "the new process acknowledges no more")
    for machine in others:
        machine.disk.sync_s = usual_s
    await write
    await harness.rest(1)
    harness.roll_back(image)
    await _image_is_repaired(harness, image)


async def image_of_the_leader(harness):
    image = take_image(harness.leader)
    await harness.write()
    await harness.rest(1)
    harness.roll_back(image)
    await _image_is_repaired(harness, image)


async def image_after_a_full_restart(harness):
    """Leave the only record in a last entry, which its holder does not know to be committed."""
    (member, other), leader = harness.followers, harness.leader
    image = take_image(member)
    with patch.object(leader.node.member.integrity.progress, "_write"):
        await harness.write()
        await harness.rest(0.1)
    last = other.node.core.state.log.last_index
    await harness.until(lambda: other.node.core.state.log.stable > last, "the record")
    leader.crash(power=True)
    harness.roll_back(image)
    harness.restart(other)
    harness.cluster.start(member)
    await harness.until(lambda: is_quarantined(member), "the image is exposed")
    harness.cluster.start(leader)
    await harness.await_repair(member, image.member)


async def image_from_before_a_repair(harness):
    """Restore the same image again, when its member ID is no longer in the cluster."""
    machine = harness.followers[0]
    await (
        harness.write()
    )  # The image then knows that the entry with the cluster's UID is committed.
    image, again = take_image(machine), take_image(machine)
    await harness.write()
    await harness.rest(1)
    harness.roll_back(image)
    await _image_is_repaired(harness, image)
    await harness.rest(1)
    successor = machine.member
    harness.roll_back(again)
    machine.tenant = replace(machine.tenant, assigned=None)
    harness.cluster.start(machine)
    await harness.await_repair(machine, again.member)
    require(machine.member != successor, "the lost member is replaced", successor)


async def late_call_of_a_dead_process(harness):
    """Check that the leader does not credit it with what its successor has acknowledged."""
    follower, tracker = harness.followers[0], harness.leader.node.member.integrity.progress
    dead = follower.node.member.options
    harness.restart(follower)
    await harness.until(harness.is_healthy, "the follower returns")
    await harness.write()
    await harness.rest(0.1)
    harness.cluster.network.divide([follower.name], [harness.leader.name])
    tracker.on_connected(dead.member, dead.uid, dead.incarnation)
    await harness.write(1)
    await harness.rest(0.1)
    tracker.on_connected(dead.member, dead.uid, follower.node.member.options.incarnation)
    harness.cluster.network.heal()
    await harness.rest(3)
    require(follower.member == dead.member and harness.is_healthy(), "a healthy node is left alone")


async def idle_cluster(harness):
    await harness.write()
    await harness.rest(2)
    last = harness.leader.node.core.state.log.last_index
    await harness.rest(5)
    require(harness.leader.node.core.state.log.last_index == last, "records cause no more records")


# --- Repairs ---


async def damage_without_a_majority(harness):
    damaged, down = harness.followers
    former = damaged.member
    down.crash(power=False)
    harness.damage_log(damaged)
    harness.cluster.start(damaged)
    await harness.rest(5)
    is_set_aside = damaged.disk.fs.exists(DATA / f"damaged-{former}")
    require(is_quarantined(damaged) and not is_set_aside, "a repair waits for a majority")
    harness.cluster.start(down)
    await harness.await_repair(damaged, former)


async def image_with_repairs_off(harness):
    damaged = harness.followers[0]
    image = take_image(damaged)
    await harness.write()
    await harness.rest(1)
    harness.roll_back(image)
    damaged.tenant = replace(damaged.tenant, auto_repair=False)
    harness.cluster.start(damaged)
    await harness.rest(5)
    require(damaged.name in harness.cluster.membership.voters, "a forbidden repair is not made")
    reason = harness.leader.node.member.integrity.suspects.conditions()[damaged.name].quarantine
    require("AUTO_REPAIR is off" in reason, "peers report why repair is blocked", reason)


async def damage_of_two_members(harness):
    damaged = {machine: machine.member for machine in harness.followers[:2]}

    def one_at_a_time():
        learners = harness.cluster.membership.learners
        require(len(set(map(address_of, learners))) <= 1, "one repair at a time", learners)

    harness.checks.append(one_at_a_time)
    for machine in damaged:
        harness.damage_log(machine)
        harness.cluster.start(machine)
    for machine, former in damaged.items():
        await harness.await_repair(machine, former)


async def damage_while_a_replaced_voter_is_down(harness):
    first, second = harness.followers[:2]
    former = second.member
    harness.damage_log(first)
    harness.cluster.start(first)
    await harness.until(
        lambda: harness.cluster.membership.learners_to_promote, "the first voter is replaced"
    )
    first.crash(power=False)
    harness.damage_log(second)
    harness.cluster.start(second)
    await harness.until(lambda: second.member != former, "a silent member delays no repair", 40)


async def snapshot_that_does_not_fit_beside_the_old_state(harness):
    follower, leader = harness.followers[0], harness.leader.node
    follower.crash(power=False)
    await harness.write(NODE_OPTIONS.snapshot_keep_entries + 5)
    await leader.member.driver.taker.take()
    harness.cluster.network.divide(
        [follower.name], [each.name for each in harness.cluster.machines]
    )
    harness.cluster.start(follower)
    await harness.until(lambda: follower.node, "the follower starts")
    node, restarts = follower.node, []
    receiver = node.member.driver._receiver
    receiver._memory, receiver._restart = lambda: MemoryUse(95, 100), lambda: restarts.append(1)
    harness.cluster.network.heal()
    await harness.until(lambda: restarts, "the follower asks to restart")
    require(node.machine.revision < leader.machine.revision, "it holds only one state")
    harness.cluster.network.divide(
        [follower.name], [each.name for each in harness.cluster.machines]
    )
    harness.restart(follower)
    await harness.until(lambda: follower.node, "the follower restarts")
    require(follower.node.machine.revision == leader.machine.revision, "it has kept the snapshot")


async def _diverge(harness, machine):
    machine.is_damaged = True
    machine.node.machine._store.put(b"other", b'"a flipped bit"')
    async with asyncio.timeout(TIMEOUT_S):
        while not is_quarantined(machine):
            await harness.write(1)


async def divergence(harness):
    diverged = harness.followers[0]
    node = diverged.node
    with patch.object(harness.cluster.invariants, "_same_state"):
        await _diverge(harness, diverged)
        last = node.core.state.log.last_index
        await harness.write()
        require(node.core.state.log.last_index == last, "a quarantined node stores no entries")
        await harness.rest(8)
        require(node.id in harness.cluster.membership.voters, "it waits for an operator")
        require(diverged.node is node, "it keeps its data")
    diverged.crash(power=False)
    diverged.wipe(harness.cluster.new_uid())
    harness.cluster.start(diverged)
    await harness.until(harness.is_healthy, "an empty directory replaces it")

    def are_equal():
        return not any(
            each.member.integrity.state_check.mismatches for each in harness.cluster.running
        )

    await harness.until(are_equal, "the mismatch is cleared without client writes")


async def divergence_that_a_restart_heals(harness):
    diverged = harness.followers[0]
    member = diverged.member
    with patch.object(harness.cluster.invariants, "_same_state"):
        await _diverge(harness, diverged)
        await harness.rest(0.05)
    harness.restart(diverged)
    await harness.until(harness.is_healthy, "a state check without client writes")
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
    image_from_before_a_late_commit,
)
WITH_FIVE_NODES = (
    damage_of_two_members,
    damage_while_a_replaced_voter_is_down,
    image_from_before_a_late_commit,
)


def play(scenario, seed):
    """Run a scenario in virtual time. Raises ``InvariantBroken`` if it fails."""
    nodes = 5 if scenario in WITH_FIVE_NODES else 3
    options = ClusterOptions(nodes=nodes, node=replace(NODE_OPTIONS, snapshot_entries=1 << 40))
    run_in_harness(scenario, lambda trace: Harness(SimulatedCluster(options, Random(seed), trace)))


def play_one(seed):
    """Run the scenario that the seed selects. Consecutive seeds go through all of them."""
    play(SCENARIOS[(seed - 1) % len(SCENARIOS)], seed)


def run_in_harness(scenario, new_harness):
    """Run a scenario in virtual time, on the harness that ``new_harness`` builds from a trace."""
    loop = VirtualTimeLoop()
    trace = Trace(LoopClock(loop))
    harnesses = []

    async def play():
        harnesses.append(harness := new_harness(trace))
        try:
            await harness.start()
            await scenario(harness)
            harness.cluster.check()
        finally:
            _close(harness, loop)

    with trace.with_logs():
        try:
            loop.run_until_complete(play())
        finally:
            for harness in harnesses:  # A broken invariant stops the loop while the scenario waits.
                _close(harness, loop)
            loop.run_until_complete(_cancel_all())
            loop.close()


def _close(harness, loop):
    loop.set_exception_handler(lambda _loop, _context: None)
    harness.cluster.close()
    for clone in harness.clones:
        clone.bury()


async def _cancel_all():
    while tasks := asyncio.all_tasks() - {asyncio.current_task()}:  # A node may be starting.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
