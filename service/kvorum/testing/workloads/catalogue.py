"""The list of all workloads, and the choice of those that a seed runs."""

from random import Random

from kvorum.testing.workloads.base import Workload
from kvorum.testing.workloads.copies import Copies
from kvorum.testing.workloads.etcd import Etcd

WORKLOADS: tuple[type[Workload], ...] = (
    Copies,
    Etcd,
)


def workloads_of(seed: int) -> list[type[Workload]]:
    """Return all workloads for every fifth seed, and for other seeds about a third of them.

    A new workload does not change which of the others a seed runs.
    """
    return [
        workload
        for workload in WORKLOADS
        if seed % 5 == 0 or Random(f"{seed} runs {workload.__name__}").random() < 0.35  # noqa: S311 - runs must be reproducible
    ]
