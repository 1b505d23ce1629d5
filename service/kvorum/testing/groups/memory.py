"""Measurement of the consensus core's memory use per replica."""

import tracemalloc

from kvorum.testing.groups.world import REPLICAS, World, WorldOptions

_GROUPS = 50


def replica_bytes() -> int:
    """Return the mean memory that :mod:`kvorum.raft` allocates per replica of an idle group."""
    tracemalloc.start()
    try:
        world = World(WorldOptions(groups=_GROUPS, nodes=REPLICAS))
        world.until(lambda: world.is_led, 20.0, "every range has a leader")
        taken = tracemalloc.take_snapshot()
    finally:
        tracemalloc.stop()
    of_raft = taken.filter_traces([tracemalloc.Filter(inclusive=True, filename_pattern="*/raft/*")])
    total = sum(found.size for found in of_raft.statistics("filename"))
    replicas = sum(len(host.replicas) for host in world.hosts.values())
    return total // replicas
