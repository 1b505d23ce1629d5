"""The benchmark plans, which list the workloads and their variations.

The loads of etcd's Go client come first, on loopback, across zones, with one node and with CPU
limits. For HTTP, the baseline is three nodes, 1,000 keys of 256 bytes and 64 connections to the
leader. Connections, value size, node count, key count and the target node are varied one at a time.
"""

import re
from collections.abc import Iterator, Sequence

from bench.comparison.cluster_pair import Effort, Setup, Step
from bench.comparison.failover import Failover
from bench.comparison.full_store import FollowerRestart, Pauses
from bench.comparison.go_client import LIMITED, SINGLE, ZONES, GoClient, Kubernetes
from bench.comparison.grpc_watching import deliver_by_grpc
from bench.comparison.million import Million, Restart
from bench.comparison.neighbours import Neighbours
from bench.comparison.secured import Secured
from bench.comparison.throughput import Throughput
from bench.comparison.watching import Watching
from bench.load.dialects import Keys
from bench.operations.mirror import Mirroring
from bench.report.targets import GO_RATIOS, GRPC_WATCH, LIMITED_RATIOS, SINGLE_RATIOS, ZONE_RATIOS

CONNECTIONS = (1, 16, 64, 256)
BASE = Keys("base/")
LARGE, MANY = Setup("large values"), Setup("many keys")
FULL = Effort(rounds=5, seconds=5, trials=20)
TABLE = Effort(rounds=5, seconds=2, trials=7)
QUICK = Effort(rounds=3, seconds=1, trials=3, scale=1 / 20)


def connections_of(count: int) -> str:
    return "1 connection" if count == 1 else f"{count} connections"


def quick_plan() -> Sequence[Step]:
    """Return the steps of the two-minute benchmark."""
    go_client = (GoClient(name, clients) for name in ("put", "get") for clients in (1, 64))
    return [*go_client, Failover("failover")]


def table_plan() -> Sequence[Step]:
    """Return the steps that measure the table in the manual."""
    return [
        *(GoClient(name, clients) for name, clients, _ in GO_RATIOS),
        *(GoClient(name, clients, "zones", ZONES) for name, clients, _ in ZONE_RATIOS),
        *(GoClient(name, clients, "single", SINGLE) for name, clients, _ in SINGLE_RATIOS),
        *(GoClient(name, clients, "limited", LIMITED) for name, clients, _ in LIMITED_RATIOS),
        Failover("failover", Setup("failover")),
        Kubernetes(),
        FollowerRestart(),
        Pauses(),
    ]


def full_plan() -> Sequence[Step]:
    return [
        *table_plan(),
        *_puts_and_gets(),
        Watching(
            "grpc-watch", keys=1000, puts_per_s=1000, load=GRPC_WATCH, deliver=deliver_by_grpc
        ),
        *_other_loads(),
        *_followers(),
        Neighbours(),
        Mirroring(),
        *(Secured(load, BASE) for load in ("put", "get")),
        Watching("watch", keys=1000, puts_per_s=1000),
        Watching("fanout", keys=1, puts_per_s=10),
        *(Failover(group) for group in ("stop", "rolling")),
        *_values(),
        *_keys(),
        *_nodes(),
        Restart(),
        Million(),
    ]


def chosen(steps: Sequence[Step], groups: Sequence[str]) -> Sequence[Step]:
    """Return the steps in ``groups``, or all if empty. Raises ``ValueError`` for unknown groups."""
    known = {step.group for step in steps}
    unknown = set(groups) - known
    if unknown:
        raise ValueError(f"no such load: {', '.join(sorted(unknown))}; there are {_named(steps)}")
    return [step for step in steps if not groups or step.group in groups]


def matching(steps: Sequence[Step], pattern: str) -> Sequence[Step]:
    """Return the steps whose title matches a regular expression. Raises ``ValueError`` if none."""
    try:
        found = [step for step in steps if re.search(pattern, step.title, re.IGNORECASE)]
    except re.error as error:
        raise ValueError(f"{pattern!r} is not a regular expression: {error}") from error
    if not found:
        titles = "".join(f"\n  {step.title}" for step in steps)
        raise ValueError(f"no row matches {pattern!r}; there are:{titles}")
    return found


def _named(steps: Sequence[Step]) -> str:
    return ", ".join(dict.fromkeys(step.group for step in steps))


def _puts_and_gets() -> Iterator[Throughput]:
    for load in ("put", "get"):
        for count in CONNECTIONS:
            is_native = count == 256 or (load, count) == ("get", 64)
            yield Throughput(load, load, connections_of(count), count, BASE, native=is_native)


def _other_loads() -> Iterator[Throughput]:
    for load in ("stale", "mix", "cas", "range", "txn"):
        yield Throughput(load, load, connections_of(64), 64, BASE)
    yield Throughput("batch", "batch", connections_of(16), 16, Keys("batch/", count=4096))


def _values() -> Iterator[Throughput]:
    for title, size, count in (("4 KiB", 4096, 1000), ("64 KiB", 65536, 100)):
        keys = Keys(f"v{size}/", count=count, value_bytes=size)
        for load in ("put", "get"):
            yield Throughput(
                "values", load, f"64 connections, {title} values", 64, keys, setup=LARGE
            )


def _followers() -> Iterator[Throughput]:
    for load in ("put", "get"):
        at = "64 connections, through a follower"
        yield Throughput("followers", load, at, 64, BASE, through="follower")


def _nodes() -> Iterator[Throughput]:
    for nodes in (5, 7):
        for load in ("put", "get"):
            at, setup = f"64 connections, {nodes} nodes", Setup("more nodes", nodes)
            yield Throughput("nodes", load, at, 64, BASE, setup=setup)


def _keys() -> Iterator[Throughput]:
    for title, count in (("10 k", 10_000), ("100 k", 100_000)):
        keys = Keys(f"k{count}/", count=count)
        for load in ("put", "get"):
            yield Throughput("keys", load, f"64 connections, {title} keys", 64, keys, setup=MANY)
