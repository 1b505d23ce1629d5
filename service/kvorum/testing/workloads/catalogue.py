"""The list of all workloads, and the choice of those that a seed runs."""

from random import Random

from kvorum.testing.workloads._late_starts import LateStarts
from kvorum.testing.workloads.administration import Administration
from kvorum.testing.workloads.base import Workload
from kvorum.testing.workloads.bulk import Bulk
from kvorum.testing.workloads.continuous_backup import ContinuousBackup
from kvorum.testing.workloads.copies import Copies
from kvorum.testing.workloads.corruption import Corruption
from kvorum.testing.workloads.etcd import Etcd
from kvorum.testing.workloads.etcd_locks import EtcdLocks
from kvorum.testing.workloads.members import Moves, ReadReplicas, Upgrade
from kvorum.testing.workloads.quorum_loss import QuorumLoss
from kvorum.testing.workloads.retention import Retention
from kvorum.testing.workloads.stale_age import StaleAge
from kvorum.testing.workloads.values import Values

WORKLOADS: tuple[type[Workload], ...] = (
    Copies,
    Corruption,
    Etcd,
    EtcdLocks,
    Bulk,
    Retention,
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
        if seed % 5 == 0 or Random(f"{seed} runs {workload.__name__}").random() < 0.35  # noqa: S311 - runs must be reproducible
    ]
