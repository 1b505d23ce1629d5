"""Compare idle nodes of kvorum and etcd: ``python -m bench.cost.idle [SECONDS]``."""

import sys
import time

from bench.clusters.etcd_cluster import etcd_cluster
from bench.clusters.local_cluster import local_cluster
from bench.clusters.systems import Etcd, Kvorum, System
from bench.programs import etcd_program

SETTLED_S = 10.0
"""The time that nodes get to finish their start-up work."""


def processor_s(system: System) -> float:
    """Return the total CPU seconds that the system's running nodes have used."""
    return sum(system.processor_s(node) for node in system.cluster.running)


def main() -> None:
    seconds = float(sys.argv[1]) if len(sys.argv) > 1 else 60.0
    with local_cluster(3) as ours, etcd_cluster(etcd_program(), 3) as theirs:
        systems: dict[str, System] = {"kvorum": Kvorum(ours), "etcd": Etcd(theirs)}
        for system in systems.values():
            system.cluster.leader()
        time.sleep(SETTLED_S)  # noqa: TID251 - idle time is being measured
        before = {name: processor_s(system) for name, system in systems.items()}
        time.sleep(seconds)  # noqa: TID251 - as above
        for name, system in systems.items():
            share = (processor_s(system) - before[name]) / seconds
            resident_mib = max(map(system.resident_mib, system.cluster.running))
            print(f"{name}: {share:.1%} of a core for all nodes, {resident_mib:.0f} MiB for each")


if __name__ == "__main__":
    main()
