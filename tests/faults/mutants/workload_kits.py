"""Kits that run one workload of the simulator alone, which takes a fraction of a full seed."""

from collections.abc import Callable, Mapping
from functools import partial

from msgspec.structs import replace

from kvorum.mvcc.thresholds import Thresholds
from tests.simulator.sim_clients import ClientOptions
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, Report, run_seed
from tests.simulator.workloads.administration import Administration
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.bulk import Bulk
from tests.simulator.workloads.changesets import Changesets
from tests.simulator.workloads.checked_writes import CheckedWrites
from tests.simulator.workloads.continuous_backup import ContinuousBackup
from tests.simulator.workloads.etcd import Etcd
from tests.simulator.workloads.etcd_locks import EtcdLocks
from tests.simulator.workloads.members import Moves, ReadReplicas
from tests.simulator.workloads.quorum_loss import QuorumLoss
from tests.simulator.workloads.retention import Retention
from tests.simulator.workloads.reverts import RevertedChanges
from tests.simulator.workloads.values import Values

SECONDS = 12.0
SMALL = Thresholds(
    delete_keys_max=4, folder_histories_max=10, empty_folders_kept=2, step_keys=2, puts_min=2
)
NODE = replace(NODE_OPTIONS, thresholds=SMALL, long_slice_s=0.0, range_slice_keys=3)
CLUSTER = ClusterOptions(
    node=NODE, spares=1, clients=ClientOptions(clients=1, coordinators=0), apply_step_s=0.004
)


def alone(workload: type[Workload], faults: tuple[str, ...], seed: int) -> Report:
    """Run a workload on three nodes with small thresholds, few other clients and few faults."""

    def configure(drawn: ClusterOptions) -> ClusterOptions:
        return replace(CLUSTER, node=replace(NODE, begins_at_one=drawn.node.begins_at_one))

    chosen = FaultOptions(kinds=faults, pause_s=2.0, lasting_s=(1.0, 2.5))
    focus = Focus(workloads=[workload], faults=chosen, configure=configure)
    return run_seed(seed, seconds=SECONDS, focus=focus)


WORKLOAD_KITS: Mapping[str, Callable[[int], Report]] = {
    "etcd": partial(alone, Etcd, ()),
    "etcd with stalls": partial(alone, Etcd, ("stalled disk", "isolate the leader")),
    "etcd locks": partial(alone, EtcdLocks, ("stalled disk",)),
    "bulk": partial(alone, Bulk, ()),
    "retention": partial(alone, Retention, ()),
    "changesets": partial(alone, Changesets, ("kill", "stalled disk")),
    "reverts": partial(alone, RevertedChanges, ("kill", "stalled disk")),
    "checks": partial(alone, CheckedWrites, ("kill", "stalled disk", "isolate the leader")),
    "values": partial(alone, Values, ()),
    "administration": partial(alone, Administration, ()),
    "continuous backup": partial(alone, ContinuousBackup, ()),
    "replicas": partial(alone, ReadReplicas, ()),
    "moves": partial(alone, Moves, ()),
    "quorum loss": partial(alone, QuorumLoss, ()),
}
