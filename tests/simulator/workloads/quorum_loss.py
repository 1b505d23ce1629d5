"""Recovery from the permanent loss of a quorum, as ``kvorum recover`` does it.

A recovery may lose acknowledged writes, so it cannot be part of the history that is checked.
Instead, one node's disk is copied at a random moment among the faults. When the simulation is
otherwise over, a new cluster is built from that copy, as if all other disks had been lost then.
"""

from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import AddLearner
from kvorum.raft.types import Index, NodeId
from kvorum.restore.load import Restored
from tests.simulator.checks import Durable, require
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.sim_boot import DATA
from tests.simulator.sim_cluster import SimulatedCluster
from tests.simulator.sim_disk import PowerCut
from tests.simulator.sim_network import NetworkOptions
from tests.simulator.sim_node import SimulatedMachine
from tests.simulator.workloads.base import Workload
from tests.support.storage.recovering import BUMP, force_recovery

_STEP_S_MAX = 15.0


class _Survivor(Struct, frozen=True):
    name: str
    disk: MemoryFileSystem
    durable: Durable


class QuorumLoss(Workload):
    def start(self) -> None:
        self._survivor: _Survivor | None = None
        self._copies = 0
        self._new: SimulatedCluster | None = None
        self.add_client(self._copy_disk, pause_s=2.0)

    def close(self) -> None:
        if self._new is not None:
            self._new.close()

    async def _copy_disk(self) -> None:
        """Copy a random node's disk. Each copy is equally likely to be the one that is kept."""
        machine = self.random.choice(self.cluster.machines)
        if machine.node is None or machine.is_damaged or not machine.node.durable.last_index:
            return
        self._copies += 1
        if self.random.randrange(self._copies) == 0:
            durable = machine.node.durable
            durable.settle()
            copy = Durable(durable.hard_state, durable.base, durable.terms)
            self._survivor = _Survivor(machine.name, machine.disk.durable(), copy)

    async def epilogue(self) -> None:
        survivor, old = self._survivor, self.cluster
        if survivor is None:
            return
        old.trace.fault("quorum loss", survivor.name, survivor.durable)
        for machine in old.machines:
            machine.crash(power=True)
            machine.is_vacant = True
        options = replace(old.options, network=NetworkOptions())
        new = self._new = SimulatedCluster(options, self.random, old.trace)
        [first] = (machine for machine in new.machines if machine.name == survivor.name)
        first.disk.fs, first.is_vacant = survivor.disk, False
        restored = self._recover(first, survivor.durable)
        new.start(first)
        await new.until(lambda: _is_in_sync(new), _STEP_S_MAX, "the survivor leads")
        for machine in [machine for machine in new.machines if machine is not first][:2]:
            await _add_voter(new, machine)
        states: list[StateMachine] = [node.machine for node in new.running]
        require(len({state.state_hash for state in states}) == 1, "recovered nodes have one state")
        is_raised = states[0].revision >= restored.former_revision + BUMP
        require(is_raised, "a recovery raises the revision", states[0].revision)

    def _recover(self, machine: SimulatedMachine, durable: Durable) -> Restored:
        """Run the recovery, lose power at a random point of it, and run it again."""
        uid, disk = self.cluster.new_uid(), machine.disk
        disk.power_lasts = self.random.randrange(300)
        with suppress(PowerCut):
            force_recovery(disk.boot(), DATA, uid)
        disk.crash(power=True)
        done = force_recovery(disk.boot(), DATA, uid)
        index = Index(done.source.machine.applied_index)
        is_kept = index == durable.last_index and durable.holds(index, done.source.head.last.term)
        require(is_kept, "a recovery keeps the survivor's log", index, durable)
        assigned = Assignment(NodeId(machine.name), done.restored.cluster_id)
        machine.tenant = replace(machine.tenant, uid=uid, assigned=assigned)
        return done.restored


async def _add_voter(cluster: SimulatedCluster, machine: SimulatedMachine) -> None:
    """Add a machine with an empty disk, and wait until it votes and has the whole log."""
    count = len(cluster.running) + 1
    await cluster.running[0].service.change_members(AddLearner(machine.name, promote=True))
    machine.tenant = replace(
        machine.tenant, members=(cluster.running[0].member.options.node_id, machine.name)
    )
    machine.is_vacant = False
    cluster.start(machine)

    def has_joined() -> bool:
        return len(cluster.decided_membership.voters) == count and _is_in_sync(cluster)

    await cluster.until(has_joined, _STEP_S_MAX, f"{machine.name} joins the recovered cluster")


def _is_in_sync(cluster: SimulatedCluster) -> bool:
    leader = cluster.leader
    if leader is None or leader.node is None:
        return False
    last_index = leader.node.core.state.log.last_index
    return all(node.machine.applied_index == last_index for node in cluster.running)
