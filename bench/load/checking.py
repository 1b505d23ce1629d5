"""Checks that the stored data matches what a benchmark had acknowledged.

In both systems a key's version counts its writes. The versions must grow by the number of
acknowledged writes, so none is lost or duplicated. Requests that were in flight when the load
generator stopped may or may not have been applied.
"""

from collections.abc import Mapping
from typing import Protocol

from bench.clusters.systems import Kvorum, Record, System
from bench.load.dialects import Keys
from bench.load.generators import Run


class Writing(Protocol):
    """A workload that knows how many writes it makes."""

    @property
    def writes(self) -> float:
        """The mean number of key writes per request."""


class WrongDataError(Exception):
    """A system lost, duplicated or corrupted writes, so its results are invalid."""


class DisturbedError(Exception):
    """An event such as a leader change invalidated a run, which should be repeated."""


def check_run(what: str, run: Run, load: Writing, least_bytes: int) -> None:
    """Check that every request succeeded and that read responses were large enough."""
    if run.refused or run.broken:
        raise WrongDataError(
            f"{what}: {run.refused} responses were not 2xx, {run.broken} requests failed"
        )
    if not run.requests:
        raise WrongDataError(f"{what}: no request completed")
    if not load.writes and run.bytes_read < run.requests * least_bytes:
        raise WrongDataError(f"{what}: responses are too short to contain the values")


def check_values(what: str, keys: Keys, records: Mapping[str, Record]) -> None:
    """Check that exactly the expected keys exist, each with its expected value."""
    if len(records) != keys.count:
        raise WrongDataError(f"{what}: {len(records)} keys instead of {keys.count}")
    for number in range(keys.count):
        found = records.get(keys.name(number))
        if found is None or found.value != keys.value(number):
            raise WrongDataError(f"{what}: {keys.name(number)} holds {found}")


def writes_between(before: Mapping[str, Record], after: Mapping[str, Record]) -> int:
    return sum(record.version for record in after.values()) - sum(
        record.version for record in before.values()
    )


def check_writes(what: str, load: Writing, writes: int, requests: int, in_flight: int) -> None:
    """Check the stored write count. Up to ``in_flight`` requests may have been interrupted."""
    # In a mixed load, reads were interrupted too.
    lost = 0 if load.writes in {0, int(load.writes)} else in_flight + 1
    least = int(load.writes * requests) - lost
    most = int(load.writes * requests + max(1, load.writes) * (in_flight + 1)) if load.writes else 0
    if not least <= writes <= most:
        raise WrongDataError(
            f"{what}: {requests} requests were acknowledged and {writes} writes are stored, "
            f"which should be between {least} and {most}"
        )


def check_replicas(system: System, keys: Keys) -> Mapping[str, Record]:
    """Check and return the leader's records. For kvorum, also compare all nodes."""
    leader = system.cluster.leader()
    records = system.records(leader, keys.prefix)
    check_values(system.name, keys, records)
    if isinstance(system, Kvorum):
        for node in system.cluster.nodes:
            if system.records(node, keys.prefix) != records:
                raise WrongDataError(f"node {node} has different data from node {leader}")
    return records
