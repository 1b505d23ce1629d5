"""The simulator's check of a slow cluster runs with the production limits on replication."""

from random import Random

import pytest
from msgspec.structs import replace

from kvorum.node.options import SNAPSHOT_CHUNK_BYTES
from tests.simulator import simulation
from tests.simulator.sim_cluster import ClusterOptions, SimulatedCluster
from tests.simulator.simulation import Focus, run_seed


def with_small_chunks(options: ClusterOptions) -> ClusterOptions:
    return replace(options, nodes=3, node=replace(options.node, snapshot_chunk_bytes=4000))


def test_small_snapshot_chunks_end_before_the_slow_check(monkeypatch: pytest.MonkeyPatch) -> None:
    """In small chunks, a snapshot takes a slow disk longer than the check allows."""
    chunk_sizes = set()

    async def note_chunk_sizes(cluster: SimulatedCluster, _random: Random) -> None:
        chunk_sizes.update(node.member.options.snapshot_chunk_bytes for node in cluster.running)

    monkeypatch.setattr(simulation, "check_slow_cluster_serves", note_chunk_sizes)
    run_seed(1, seconds=1, focus=Focus(workloads=[], configure=with_small_chunks))
    assert chunk_sizes == {SNAPSHOT_CHUNK_BYTES}
