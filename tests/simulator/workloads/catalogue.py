"""The list of all workloads, and the choice of those that a seed runs."""

from random import Random

from tests.simulator.workloads.administration import Administration
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.bulk import Bulk
from tests.simulator.workloads.changesets import Changesets
from tests.simulator.workloads.checked_writes import CheckedWrites
from tests.simulator.workloads.continuous_backup import ContinuousBackup
from tests.simulator.workloads.copies import Copies
from tests.simulator.workloads.corruption import Corruption
from tests.simulator.workloads.etcd import Etcd
from tests.simulator.workloads.etcd_locks import EtcdLocks
from tests.simulator.workloads.late_starts import LateStarts
from tests.simulator.workloads.members import Moves, ReadReplicas, Upgrade
from tests.simulator.workloads.quorum_loss import QuorumLoss
from tests.simulator.workloads.quotas import Quotas
from tests.simulator.workloads.retention import Retention
from tests.simulator.workloads.reverts import RevertedChanges
from tests.simulator.workloads.stale_age import StaleAge
from tests.simulator.workloads.values import Values

WORKLOADS: tuple[type[Workload], ...] = (
    Copies,
    Corruption,
    Etcd,
    EtcdLocks,
    Bulk,
    Retention,
    Quotas,
    Changesets,
    RevertedChanges,
    CheckedWrites,
    Values,
    StaleAge,
    Administration,
    ContinuousBackup,
    Upgrade,
    ReadReplicas,
    Moves,
    QuorumLoss,  # Last, because its epilogue stops the cluster.
)


def workloads_of(seed: int) -> list[type[Workload]]:
    """Return all workloads for every fifth seed, and for other seeds about a third of them.

    A new workload does not change which of the others a seed runs. Every seventh seed of the rest
    runs only ``LateStarts``, because the other workloads need all initial voters to have started.
    """
    if seed % 5 and seed % 7 == 0:
        return [LateStarts]
    return [
        workload
        for workload in WORKLOADS
        if seed % 5 == 0 or Random(f"{seed} runs {workload.__name__}").random() < 0.35
    ]
