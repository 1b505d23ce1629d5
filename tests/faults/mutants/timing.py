"""Mutants that break a guarantee about time, and the simulations that detect them."""

from collections.abc import Callable, Mapping
from functools import partial

from msgspec.structs import replace

from kvorum.etcd import keep_alive
from kvorum.mvcc.requests import outcome_table
from kvorum.node.bootstrap.format_level import FormatWait
from kvorum.node.consensus.leader import Freshness
from kvorum.node.consensus.log_time import ApplyGrace
from kvorum.node.consensus.proposals import PendingWrites
from tests.faults.mutants.mutant import Edit, Mutant
from tests.faults.mutants.workload_kits import CLUSTER
from tests.faults.simulation.workloads.deadlines import (
    AbandonedLeases,
    BlockedWrites,
    EarlyRequests,
    ManyRenewals,
)
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, Report, run_seed
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.stale_age import DeposedLeader


def without_faults(workload: type[Workload], seconds: float, nodes: int, seed: int) -> Report:
    cluster = replace(CLUSTER, nodes=nodes, spares=0)
    focus = Focus(workloads=[workload], faults=FaultOptions(kinds=()), configure=lambda _: cluster)
    return run_seed(seed, seconds=seconds, focus=focus)


TIMING_KITS: Mapping[str, Callable[[int], Report]] = {
    "abandoned leases": partial(without_faults, AbandonedLeases, 8.0, 3),
    "blocked writes": partial(without_faults, BlockedWrites, 10.0, 1),
    "many renewals": partial(without_faults, ManyRenewals, 15.0, 1),
    "early requests": partial(without_faults, EarlyRequests, 3.0, 3),
    "deposed leader": partial(without_faults, DeposedLeader, 10.0, 5),
}

TIMING = (
    Mutant(
        "log-time-stops-for-slices",
        "log time pauses for as long as any entry is applied in slices",
        ("abandoned leases",),
        (Edit(ApplyGrace, "tick", " and self._budget_s > 0 and self._is_ahead()", ""),),
    ),
    Mutant(
        "timeouts-stop-for-slices",
        "writes do not time out while an entry is applied in slices",
        ("blocked writes",),
        (
            Edit(
                PendingWrites,
                "expire",
                "late_s = now_s - self._options.request_timeout_s",
                "late_s = NEVER_S",
            ),
        ),
    ),
    Mutant(
        "few-renewals-per-commit",
        "a keep-alive stream renews 256 leases per commit",
        ("many renewals",),
        (Edit(keep_alive.KeepAlives, "_keep_alive", "self._round_max", "SLICE"),),
    ),
    Mutant(
        "renewal-reports-local-ttl",
        "a renewal reports the TTL that the node knew before it",
        ("etcd with stalls",),
        (
            Edit(
                keep_alive,
                "_renew",
                "ttls_ms = await _renew_together(node, list(leases.values()))",
                "known = [node.lease(lease).ttl_ms for lease in leases.values()]; "
                "ttls_ms = await _renew_together(node, list(leases.values())); "
                "ttls_ms = [new and old for new, old in zip(ttls_ms, known)]",
            ),
        ),
    ),
    Mutant(
        "heartbeats-trusted-for-ever",
        "a follower counts as fresh as long as it receives heartbeats, even from a deposed leader",
        ("deposed leader",),
        (Edit(Freshness, "on_read_state", "asked_s + self._trusted_s", "inf"),),
    ),
    Mutant(
        "format-raise-not-awaited",
        "a request fails although the format level is about to be raised",
        ("early requests",),
        (Edit(FormatWait, "require", "loop.time() - start_s", "timeout_s"),),
    ),
    Mutant(
        "results-not-in-snapshots",
        "a snapshot omits the typed results of outcomes",
        ("values",),
        (Edit(outcome_table, "_outcome_block", "[outcome.result for", "[None for"),),
    ),
)
