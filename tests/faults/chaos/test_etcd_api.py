"""Histories through the etcd port are correct under faults, and the checker notices if not."""

import asyncio
from copy import deepcopy
from random import Random

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.testing.cluster import LocalCluster
from tests.faults.chaos.etcd_history import (
    COMPACTED,
    EVERYTHING,
    NO_LEASE,
    Call,
    Compaction,
    EtcdHistory,
    Violation,
    Watch,
    check,
    summary,
)
from tests.faults.chaos.etcd_scenario import SHORT, EtcdNodes, KvorumNodes, run
from tests.faults.chaos.etcd_workload import EtcdWorkload
from tests.faults.chaos.places import why_no_namespaces
from tests.support.wait import eventually_async


@pytest.mark.long  # In CI, REST clients face kills and partitions, and etcd clients are simulated.
@pytest.mark.parametrize("kind", [KvorumNodes, EtcdNodes])
def test_history_is_correct_under_a_partition_a_pause_and_a_kill(kind) -> None:
    if problem := why_no_namespaces():
        pytest.skip(f"partitions need network namespaces: {problem}")
    counts = run(kind, SHORT, seconds=0, seed=1)
    assert counts["writes"] > 150
    assert counts["unknown outcomes"] > 0
    assert counts["resumed watches"] > 0


# --- Broken histories --------------------------------------------------------------------------


@pytest.fixture(scope="module")
def recorded() -> EtcdHistory:
    """Record a history of one healthy node that has every kind of record."""

    async def record(addresses: list[str]) -> EtcdHistory:
        async with EtcdWorkload(addresses, Random(1)) as workload:

            async def is_varied() -> bool:
                history = workload.history
                return all(n >= 3 for _, n in summary(history)) and bool(lease_deletions(history))

            await eventually_async("the history has every kind of record", is_varied, within_s=90)
            await workload.finish()
        return workload.history

    with LocalCluster() as cluster:
        return asyncio.run(record(cluster.etcd_endpoints))


def responses(history: EtcdHistory) -> list[pb.WatchResponse]:
    return [response for watch in history.watches for _, response in watch.responses]


def lease_deletions(history: EtcdHistory) -> list[list[pb.Event]]:
    """Return the events of each revision that deleted several keys of a lease."""
    found: dict[int, dict[bytes, pb.Event]] = {}
    for event in (event for response in responses(history) for event in response.events):
        if event.type == pb.Event.DELETE and event.prev_kv.lease:
            found.setdefault(event.kv.mod_revision, {})[event.kv.key] = event
    return [list(events.values()) for events in found.values() if len(events) > 1]


def calls(history: EtcdHistory, operation: str) -> list[Call]:
    return [
        call
        for call in history.calls
        if call.response and call.response.succeeded and call.request.success[0].HasField(operation)
    ]


def late_watch(history: EtcdHistory, *groups: list[pb.Event]) -> Watch:
    """Add a watch with one response per group, which starts at the first event's revision."""
    watch = Watch(EVERYTHING, min(event.kv.mod_revision for group in groups for event in group))
    watch.responses = [(float("inf"), pb.WatchResponse(events=group)) for group in groups]
    history.watches.append(watch)
    return watch


def revisions(history: EtcdHistory) -> list[list[pb.Event]]:
    """Return the events of three consecutive revisions. The first has several events."""
    found: dict[int, dict[bytes, pb.Event]] = {}
    for watch in history.watches:
        for _, response in watch.responses if watch.prefix == EVERYTHING else ():
            for event in response.events:
                found.setdefault(event.kv.mod_revision, {})[event.kv.key] = event
    first = min(revision for revision, events in found.items() if len(events) > 1)
    return [list(found[first + offset].values()) for offset in range(3)]


def bookmark(revision: int) -> tuple[float, pb.WatchResponse]:
    return float("inf"), pb.WatchResponse(header=pb.ResponseHeader(revision=revision))


def stale_read(history: EtcdHistory) -> None:
    read = calls(history, "request_range")[1]
    history.compactions = [Compaction(each.revision, each.start_s) for each in history.compactions]
    read.start_s = read.end_s = history.calls[-1].end_s + 1


def wrong_count(history: EtcdHistory) -> None:
    calls(history, "request_range")[1].response.responses[0].response_range.count += 1


def lost_write(history: EtcdHistory) -> None:
    calls(history, "request_put")[0].request.success[0].request_put.value = b"never stored"


def write_without_a_request(history: EtcdHistory) -> None:
    history.calls.remove(calls(history, "request_put")[0])


def two_writes_at_one_revision(history: EtcdHistory) -> None:
    history.calls.append(deepcopy(calls(history, "request_put")[0]))


def ignored_comparison(history: EtcdHistory) -> None:
    call = next(call for call in calls(history, "request_put") if call.request.compare)
    call.request.compare[0].mod_revision += 1


def early_expiry(history: EtcdHistory) -> None:
    history.leases[lease_deletions(history)[0][0].prev_kv.lease].earliest_end_s = float("inf")


def key_that_outlives_its_lease(history: EtcdHistory) -> None:
    kept = lease_deletions(history)[0][0].kv
    for response in responses(history):
        if any(event.kv == kept for event in response.events):
            events = [event for event in response.events if event.kv != kept]
            response.CopyFrom(pb.WatchResponse(header=response.header, events=events))


def lost_lease(history: EtcdHistory) -> None:
    call = next(c for c in calls(history, "request_put") if c.request.success[0].request_put.lease)
    history.calls.append(Call(call.request, 0.0, 0.0, error=NO_LEASE))


def spurious_compaction(history: EtcdHistory) -> None:
    call = next(call for call in history.calls if call.error == COMPACTED)
    call.end_s = 0.0


def ignored_compaction(history: EtcdHistory) -> None:
    history.compactions.append(Compaction(10**9, 0.0, 0.0))


def reordered_events(history: EtcdHistory) -> None:
    first, second, third = revisions(history)
    late_watch(history, first + third + second)


def duplicated_event(history: EtcdHistory) -> None:
    first, second, _ = revisions(history)
    late_watch(history, first, second, second)


def dropped_event(history: EtcdHistory) -> None:
    first, _, third = revisions(history)
    late_watch(history, first, third)


def split_revision(history: EtcdHistory) -> None:
    first = revisions(history)[0]
    late_watch(history, first[:1], first[1:])


def gap_after_resuming(history: EtcdHistory) -> None:
    late_watch(history, revisions(history)[1]).start_revision -= 1


def early_bookmark(history: EtcdHistory) -> None:
    watch = late_watch(history, revisions(history)[0])
    watch.responses.append(bookmark(watch.start_revision + 1))


def bookmark_that_goes_back(history: EtcdHistory) -> None:
    watch = late_watch(history, revisions(history)[0])
    watch.responses.append(bookmark(watch.start_revision - 1))


def wrong_previous_value(history: EtcdHistory) -> None:
    watch = late_watch(history, revisions(history)[0])
    watch.responses[0][1].events[0].prev_kv.value = b"something else"


def test_the_recorded_history_is_correct(recorded: EtcdHistory) -> None:
    history = deepcopy(recorded)
    late_watch(history, *revisions(history))
    check(history)


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (stale_read, "a stale call"),
        (wrong_count, "wrong response"),
        (lost_write, "not those of its write"),
        (write_without_a_request, "no request explains"),
        (two_writes_at_one_revision, "two writes"),
        (ignored_comparison, "not those of its write"),
        (early_expiry, "expired early"),
        (key_that_outlives_its_lease, "only some keys"),
        (lost_lease, "was lost"),
        (spurious_compaction, "was not compacted"),
        (ignored_compaction, "read after its compaction"),
        (reordered_events, "a watch received"),
        (duplicated_event, "a watch received"),
        (dropped_event, "a watch received"),
        (split_revision, "a watch received"),
        (gap_after_resuming, "a watch received"),
        (early_bookmark, "overtook events"),
        (bookmark_that_goes_back, "goes back"),
        (wrong_previous_value, "wrong prev_kv"),
    ],
)
def test_a_broken_history_is_rejected(recorded: EtcdHistory, damage, message: str) -> None:
    history = deepcopy(recorded)
    damage(history)
    with pytest.raises(Violation, match=message):
        check(history)
