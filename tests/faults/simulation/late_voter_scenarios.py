"""Scenarios in which initial voters start late, beside partitions and lost disks.

The simulator's invariants, such as leader completeness, detect a lost write. Tests run the
scenarios, and so do the kits that must detect the planted bugs in these rules.
"""

import asyncio
from contextlib import suppress
from random import Random

from msgspec.structs import replace

from kvorum.errors import KvorumError
from kvorum.raft.membership import AddLearner, Remove, majority
from kvorum.raft.types import ORIGIN
from tests.faults.simulation.copy_scenarios import Harness, run_in_harness
from tests.simulator.checks import require
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster

ELECTIONS_S = 4.0
"""Time for about ten elections."""


class LateHarness(Harness):
    """A cluster that the smallest majority has formed. ``late`` are the machines of the others."""

    def __init__(self, cluster):
        super().__init__(cluster)
        founders = majority(len(cluster.machines))
        self.early, self.late = cluster.machines[:founders], cluster.machines[founders:]
        self.registered = set()  # the data directories whose registration is committed
        self._last_entries = {}
        self._held = []  # the machines that ``show_to_leader`` has paused

    async def start(self):
        self.checks.append(self._observe)
        self.switch_on(*self.early)
        await self.until(lambda: self.have_joined(*self.early), "the first majority registers")
        await self.write()
        await self.rest(1)

    def _observe(self):
        for node in self.cluster.running:
            self.registered.update(known.uid for known in node.machine.members.values())
            self._last_entries[node.id] = node.core.state.log.last

    def last_entry_of(self, machine):
        return self._last_entries.get(machine.member, ORIGIN)

    def have_joined(self, *machines):
        return all(
            machine.node is not None
            and machine.node.id in machine.node.machine.members
            and machine.node.service.is_ready()[0]
            for machine in machines
        )

    def switch_on(self, *machines):
        for machine in machines:
            self.cluster.start(machine)
            if machine in self._held:
                self._held.remove(machine)
                machine.process.gate.open()

    async def show_to_leader(self, *machines):
        """Pause empty nodes once the leader has seen them, so that it admits them at once later."""
        directories = self.leader.node.member.driver.empty_directories

        def seen(machine):
            return directories._seen.get(machine.member)

        for machine in machines:
            earlier = seen(machine)
            self.switch_on(machine)
            await self.until(lambda m=machine, e=earlier: seen(m) is not e, "the handshake")
            machine.process.gate.shut()
            self._held.append(machine)
        await self.rest(0.5)

    def suspend_leader(self):
        """Pause the leader without letting messages of a later term queue up for it. Return it."""
        leader = self.leader
        leader.process.gate.shut()
        self.split_off(leader)
        return leader

    def run_only(self, *machines):
        self.cluster.network.heal()
        for machine in self.cluster.machines:
            if machine not in machines and machine.process is not None:
                machine.crash(power=True)
        self.switch_on(*machines)

    def split_off(self, *machines):
        """Replace any partition with one between these machines and the others."""
        others = [machine for machine in self.cluster.machines if machine not in machines]
        self.cluster.network.heal()
        self.cluster.network.divide([m.name for m in machines], [m.name for m in others])

    def lose_disk(self, machine, *, uncovered=""):
        machine.crash(power=True)
        self.cluster.lose_disk(machine, uncovered=uncovered)

    async def start_without_volume(self, machine):
        """Show the leader the directory under a mount point, and cover it again. Return its ID."""
        await self.show_to_leader(machine)
        self._held.remove(machine)
        machine.crash(power=True)
        uid = machine.tenant.uid
        machine.wipe(self.cluster.new_uid())
        return uid

    async def catch_up_alone(self, machine):
        """Let a stopped voter store its backlog and one more entry, which no other voter has."""
        leader = self.leader
        log = leader.node.core.state.log
        await self.rest(1)
        self.run_only(leader)
        self.try_to_write()
        await self.until(lambda: log.stable > log.commit, "an uncommitted entry")
        self.switch_on(machine)
        await self.until(
            lambda: machine.node and machine.node.core.state.log.stable > log.commit, "the backlog"
        )
        leader.crash(power=True)

    def try_to_write(self):
        """Send a write to each node that leads, without waiting for its outcome."""
        for node in self.cluster.running:
            if node.is_leader:
                node.gate.call_soon(self._begin_write, node)

    def _begin_write(self, node):
        async def put():
            with suppress(KvorumError):
                await node.service.put(f"write-{next(self._ids)}", b"key", b"1")

        task = asyncio.ensure_future(put())
        task.add_done_callback(lambda done: done.cancelled() or done.result())

    async def require_no_leader(self, why):
        await self.rest(ELECTIONS_S)
        terms = set(self.cluster.invariants.leaders)
        await self.rest(ELECTIONS_S)
        require(self.leader is None and set(self.cluster.invariants.leaders) == terms, why)

    async def recover(self):
        self.run_only(*self.cluster.machines)
        await self.until(lambda: self.have_joined(*self.cluster.machines), "all nodes serve")
        await self.write()


async def emptied_voter_beside_one_stale_voter(harness):
    """Only one registered voter lacks the registration of a voter that has lost its disk."""
    (one, two, three), (four, five) = harness.early, harness.late
    harness.run_only(one, two, four)
    await harness.until(lambda: harness.have_joined(one, two, four), "the late voter joins")
    await harness.write()
    harness.lose_disk(four)
    harness.run_only(three, four, five)
    await harness.require_no_leader("one registered voter confirms nothing")
    await harness.recover()


async def emptied_voter_beside_two_stale_voters(harness):
    """Half of the registered voters lack the registration of a voter that has lost its disk."""
    four, five = harness.late
    harness.switch_on(four)
    await harness.until(lambda: harness.have_joined(four), "the fourth voter joins")
    await harness.rest(1)
    await harness.show_to_leader(five)
    leader = harness.leader
    *stale, follower = [machine for machine in (*harness.early, four) if machine is not leader]
    harness.run_only(leader, follower, five)
    await harness.until(lambda: harness.have_joined(five), "the leader takes the fifth voter in")
    await harness.write()
    harness.lose_disk(five)
    harness.run_only(*stale, five)
    await harness.require_no_leader("half of the registered voters confirm nothing")
    await harness.recover()


async def two_late_voters_beside_the_leader(harness):
    """Cut the leader off from the registered voters at the moment when two late voters reach it."""
    leader, (four, five) = harness.leader, harness.late
    others = [machine for machine in harness.early if machine is not leader]
    await harness.show_to_leader(four, five)
    harness.split_off(*others)
    harness.switch_on(four, five)
    await harness.until(lambda: four.node and four.node.core.state.term, "the leader's message")
    harness.try_to_write()
    await harness.rest(1)
    for machine in others:
        machine.crash(power=True)
    await harness.require_no_leader("two late voters elect no leader, which could not commit")
    harness.lose_disk(four)
    harness.run_only(*others, four)
    await harness.until(lambda: harness.have_joined(*others, four), "a new voter's election")
    await harness.recover()


async def deposed_leader_beside_an_emptied_voter(harness, *, directory_returns=False):
    """Let a paused leader and a stopped voter miss a registration, and meet the emptied node."""
    four, five = harness.late
    harness.switch_on(four)
    await harness.until(lambda: harness.have_joined(four), "the fourth voter joins")
    await harness.rest(1)
    uncovered = await harness.start_without_volume(five) if directory_returns else ""
    deposed = harness.suspend_leader()
    await harness.until(lambda: harness.leader is not deposed, "the next leader")
    await harness.write()
    await harness.show_to_leader(five)
    stale = next(m for m in (*harness.early, four) if m not in (deposed, harness.leader))
    stale.crash(power=True)
    harness.switch_on(five)
    await harness.until(lambda: harness.have_joined(five), "the leader takes the fifth voter in")
    await harness.write()
    harness.lose_disk(five, uncovered=uncovered)
    harness.run_only(deposed, five)
    await harness.rest(1)
    deposed.process.gate.open()
    await harness.rest(1)
    harness.switch_on(stale)
    await harness.require_no_leader("the deposed leader has given the emptied node no term")
    await harness.recover()


async def deposed_leader_beside_a_returning_directory(harness):
    """Show the leader the same empty directory before, when the node first lacked its volume."""
    await deposed_leader_beside_an_emptied_voter(harness, directory_returns=True)


async def voters_promoted_while_another_was_down(harness):
    """Only that voter can win, and it has lost power before it stored the backlog's commit."""
    leader = harness.leader
    for machine in harness.late:
        await leader.node.service.change_members(Remove(machine.member))
    stale = next(machine for machine in harness.early if machine is not leader)
    await harness.write()
    stale.crash(power=True)
    for machine in harness.late:
        await leader.node.service.change_members(AddLearner(machine.name, promote=True))
        harness.switch_on(machine)
        await harness.until(lambda m=machine: harness.have_joined(m), "the promotion")
    await harness.catch_up_alone(stale)
    stale.crash(power=True)
    harness.run_only(stale, *harness.late)
    await harness.until(lambda: harness.have_joined(stale, *harness.late), "a majority serves")
    await harness.recover()


async def voters_joined_while_another_was_down(harness):
    """Only that voter can win, and no write has followed its backlog before it restarts."""
    leader = harness.leader
    stale = next(machine for machine in harness.early if machine is not leader)
    await harness.show_to_leader(*harness.late)
    stale.crash(power=True)
    harness.switch_on(*harness.late)
    await harness.until(lambda: harness.have_joined(*harness.late), "the late voters join")
    await harness.catch_up_alone(stale)
    await harness.rest(0.3)
    stale.crash(power=True)
    harness.run_only(stale, *harness.late)
    await harness.until(lambda: harness.have_joined(stale, *harness.late), "a majority serves")
    await harness.recover()


SCENARIOS = (
    emptied_voter_beside_one_stale_voter,
    emptied_voter_beside_two_stale_voters,
    two_late_voters_beside_the_leader,
    deposed_leader_beside_an_emptied_voter,
    deposed_leader_beside_a_returning_directory,
    voters_promoted_while_another_was_down,
    voters_joined_while_another_was_down,
)


async def random_steps(harness):
    """Start, stop and separate machines at random, then lose a disk and try stale majorities.

    A step often comes before the last one has settled.
    """
    random, machines = harness.cluster.random, harness.cluster.machines
    size = majority(len(machines))

    def with_others(machine):
        return machine, *random.sample([m for m in machines if m is not machine], size - 1)

    steps = (
        lambda: harness.run_only(*with_others(random.choice(harness.late))),
        lambda: harness.run_only(*with_others(harness.leader or machines[0])),
        lambda: harness.split_off(*with_others(harness.leader or machines[0])),
        lambda: harness.switch_on(*harness.late),
        lambda: harness.restart(random.choice(machines)),
    )
    for _ in range(random.randint(2, 8)):
        for step in random.choices(steps, k=random.randint(1, 2)):
            step()
        for _ in range(2):
            harness.try_to_write()
            await harness.rest(random.choice((0.03, 0.2, 0.8)))
    if candidates := [machine for machine in machines if _may_lose_disk(harness, machine)]:
        emptied = random.choice([m for m in candidates if m in harness.late] or candidates)
        harness.lose_disk(emptied)
        by_age = sorted((m for m in machines if m is not emptied), key=harness.last_entry_of)
        for start in range(len(by_age) - size + 2):
            harness.run_only(emptied, *by_age[start : start + size - 1])
            await harness.rest(1.5)
    await harness.recover()


def _may_lose_disk(harness, machine):
    """Keep to the documented limits: the disk is registered, and empty nodes stay a minority."""
    machines = harness.cluster.machines
    empty = [m for m in machines if m is machine or m.tenant.uid not in harness.registered]
    return machine.tenant.uid in harness.registered and len(empty) < majority(len(machines))


def play(scenario, seed, *, nodes=5, **changes):
    """Run a scenario in virtual time. Raises ``InvariantBroken`` if it fails."""
    options = ClusterOptions(nodes=nodes, node=replace(NODE_OPTIONS, **changes))
    run_in_harness(
        scenario, lambda trace: LateHarness(SimulatedCluster(options, Random(seed), trace))
    )


def play_one(seed):
    """Run the scenario that the seed selects. Consecutive seeds go through all of them."""
    play(SCENARIOS[(seed - 1) % len(SCENARIOS)], seed)


def play_random_steps(seed):
    play(random_steps, seed, nodes=7 if seed % 4 == 0 else 5)
