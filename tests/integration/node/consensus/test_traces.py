"""Every sampled span of a complete node is ended, whatever fails. Time is virtual."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

import pytest

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.consensus.tracing import AGE_NS_MAX
from kvorum.node.kv.audit import Audit
from kvorum.raft.messages import AppendResponse, Message, ProposeResponse, ReadIndex
from kvorum.raft.types import NodeId
from kvorum.telemetry.audit import Event
from kvorum.telemetry.spans import SpanContext
from tests.support.node.instances import instance_at
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.sampling import sampled
from tests.support.telemetry.recorded_spans import TRACE, Recorded, RecordedSpans
from tests.support.virtual_time import in_virtual_time

AGE_S = AGE_NS_MAX / 1e9 + 0.1


class ClusterSpans:
    """The spans of all nodes, with distinct IDs and virtual times."""

    def __init__(self) -> None:
        self.of: dict[NodeId, NodeSpans] = {}

    def make(self, node: NodeId) -> NodeSpans:
        """Create a node's recorder. After a restart, it keeps the node's earlier spans."""
        former = self.of.get(node)
        number = len(self.of) if former is None else former.number
        self.of[node] = NodeSpans(number, former.made if former else [])
        return self.of[node]

    @property
    def all(self) -> list[Recorded]:
        return [span for spans in self.of.values() for span in spans.made]

    def named(self, name: str) -> list[Recorded]:
        return [span for span in self.all if span.name == name]

    def children(self, parent: Recorded) -> list[str]:
        return sorted(span.name for span in self.all if span.parent == parent.context)


class NodeSpans(RecordedSpans):
    def __init__(self, number: int, made: list[Recorded]) -> None:
        super().__init__()
        self.number = number
        self.made = made
        self._former = len(made)

    @property
    def since_start(self) -> list[Recorded]:
        return self.made[self._former :]

    def now_ns(self) -> int:
        return int(asyncio.get_running_loop().time() * 1e9)

    def _new_context(self) -> SpanContext:
        return SpanContext(TRACE, (self.number + 2) * 1_000_000 + len(self.made))


def put(
    cluster: NodeCluster, spans: ClusterSpans, node: NodeId, name: str
) -> asyncio.Future[Outcome]:
    """Submit a write inside a sampled trace."""
    with spans.of[node].of_request():
        return cluster[node].service.put(name, name.encode(), b"1")


def forgets_everything(cluster: NodeCluster) -> bool:
    return not any(any(cluster[node].tracing._tables) for node in cluster.running)


def acknowledges(message: Message) -> bool:
    return isinstance(message, AppendResponse)


@in_virtual_time
async def test_the_spans_of_a_write_form_the_expected_tree() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        leader, *_ = await cluster.settled()
        assert not spans.all, "no request was traced"
        await put(cluster, spans, cluster.others(leader)[0], "a")
        await cluster.level()
        await cluster.until(lambda: forgets_everything(cluster))
        [request], [propose] = spans.named("request"), spans.named("kvorum.propose")
        [append] = spans.named("kvorum.append")
        assert (propose.parent, append.parent) == (request.context, propose.context)
        assert append in spans.of[leader].made
        assert spans.children(append) == [
            "kvorum.apply",
            "kvorum.commit",
            "kvorum.fsync",
            *2 * ["kvorum.replicate"],
        ]
        for replicate in spans.named("kvorum.replicate"):
            assert spans.children(replicate) == ["kvorum.follow"]
        for follow in spans.named("kvorum.follow"):
            assert spans.children(follow) == ["kvorum.apply", "kvorum.fsync"]
        assert not any(span.error for span in spans.all)
        assert {span.end_ns for span in spans.all if span is not request} >= {append.end_ns}
        assert [span.name for span in spans.all if span.end_ns is None] == ["request"]


@in_virtual_time
async def test_a_write_through_a_follower_outruns_the_leaders_own_disk() -> None:
    """The two followers commit the write while ``kvorum.append`` is still open."""
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        leader, *_ = await cluster.settled()
        cluster.disks[leader].sync_s = (0.05, 0.05)
        await put(cluster, spans, cluster.others(leader)[0], "a")
        [append], [commit] = spans.named("kvorum.append"), spans.named("kvorum.commit")
        assert commit.end_ns is not None
        assert append.end_ns is None
        await cluster.until(lambda: append.end_ns is not None)


@in_virtual_time
async def test_other_writes_of_a_follower_batch_link_to_its_append_span() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        _, follower, *_ = await cluster.settled()
        await asyncio.gather(*(put(cluster, spans, follower, f"k{n}") for n in range(5)))
        first, *others = spans.named("kvorum.propose")
        [append] = spans.named("kvorum.append")
        assert append.parent == first.context
        assert append.links == [other.context for other in others]
        assert [other.links for other in others] == [[append.context]] * 4
        assert first.links == []
        assert {span.attributes["kvorum.batch.commands"] for span in (first, *others)} == {5}


@in_virtual_time
async def test_a_deposed_leader_ends_its_open_spans() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make, **DEFAULT_TIMING) as cluster:
        leader, *_ = await cluster.settled()
        cluster.network.hold(acknowledges)
        future = put(cluster, spans, leader, "a")
        await cluster.until(lambda: len(cluster.network.held) >= 2)
        cluster.isolate(leader)
        cluster.network.drop_held()
        await cluster.leader(cluster.others(leader))
        await cluster.until(lambda: not cluster[leader].leadership.is_leader)
        [append] = spans.named("kvorum.append")
        lost = [append, *spans.named("kvorum.commit"), *spans.named("kvorum.replicate")]
        assert {span.error for span in lost} == {"leadership_lost"}
        assert append.end_ns is not None
        cluster.network.heal()
        await future  # proposed again: its spans are below the same kvorum.propose
        await cluster.level()
        assert {span.parent for span in spans.named("kvorum.append")} == {append.parent}
        await asyncio.sleep(AGE_S)
        assert forgets_everything(cluster)
        assert {span.name for span in spans.all if span.end_ns is None} == {"request"}


@in_virtual_time
async def test_a_peer_that_is_away_gets_a_span_that_fails() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make, **DEFAULT_TIMING) as cluster:
        leader, away, *_ = await cluster.settled()
        cluster.isolate(away)
        await put(cluster, spans, leader, "a")
        await asyncio.sleep(AGE_S)
        found = {str(s.attributes["kvorum.peer"]): s for s in spans.named("kvorum.replicate")}
        assert found.pop(away).error == "timeout"
        [other] = found.values()
        assert not other.error
        assert not any(cluster[leader].tracing._tables)


@in_virtual_time
async def test_a_lost_receipt_leaves_nothing_behind() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        leader, *_ = await cluster.settled()
        cluster.network.hold(lambda message: isinstance(message, ProposeResponse))
        follower = cluster.others(leader)[0]
        assert (await put(cluster, spans, follower, "a")).success
        cluster.network.drop_held()
        await asyncio.sleep(AGE_S)
        assert forgets_everything(cluster)


@in_virtual_time
async def test_reads_of_a_batch_each_have_their_spans() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        leader, follower, *_ = await cluster.settled()
        with spans.of[follower].of_request():
            reads = [cluster[follower].service.get(f"r{n}", b"k") for n in range(3)]
        await asyncio.gather(*reads)
        await cluster.until(lambda: forgets_everything(cluster))
        first, *others = spans.named("kvorum.read_index")
        assert first.links == [other.context for other in others]
        assert [other.links for other in others] == [[first.context]] * 2
        [confirm] = spans.named("kvorum.confirm")
        assert confirm.parent == first.context
        assert confirm in spans.of[leader].made
        served = spans.named("kvorum.read")
        assert {span.parent for span in served} == {span.context for span in (first, *others)}
        assert all(span.end_ns is not None and not span.error for span in served)


@in_virtual_time
@pytest.mark.parametrize("has_reads", [False, True])
async def test_a_range_has_its_spans_whatever_the_audit_log_records(has_reads: bool) -> None:
    spans, events = ClusterSpans(), list[Event]()
    async with cluster_of(1, spans.make, Audit(events.append, has_reads=has_reads)) as cluster:
        leader = await cluster.leader()
        with spans.of[leader].of_request():
            await cluster[leader].service.range("r", prefix_range(b"k"), limit=1)
        await cluster.until(lambda: forgets_everything(cluster))
        [asked], [served] = spans.named("kvorum.read_index"), spans.named("kvorum.read")
        assert served.parent == asked.context
        assert [(event.operation, event.keys) for event in events] == [
            ("range", ("k … l",))
        ] * has_reads


@in_virtual_time
async def test_a_retried_read_index_stays_in_the_trace_of_its_reads() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        _, follower, *_ = await cluster.settled()
        cluster.network.hold(lambda message: isinstance(message, ReadIndex))
        with spans.of[follower].of_request():
            reads = [cluster[follower].service.get("r0", b"k")]
            await cluster.until(lambda: cluster.network.held)
            reads.append(cluster[follower].service.get("r1", b"k"))
        await cluster.until(lambda: len(cluster.network.held) > 1)
        cluster.network.release()
        await asyncio.gather(*reads)
        first, second = spans.named("kvorum.read_index")
        assert [span.parent for span in spans.named("kvorum.read")] == [
            first.context,
            second.context,
        ]
        assert not first.links


@in_virtual_time
async def test_a_read_without_a_leader_fails_in_its_span_too() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        _, follower, *_ = await cluster.roles()
        cluster.isolate(follower)
        with spans.of[follower].of_request():
            future = cluster[follower].service.get("r", b"k")
        with pytest.raises(Rejected):
            await future
        [asked] = spans.named("kvorum.read_index")
        assert asked.error == "NoLeader"
        assert not spans.named("kvorum.read")


@pytest.mark.parametrize("seed", sampled(range(6), range(2), others=pytest.mark.long))
@in_virtual_time
async def test_no_span_stays_open_under_faults(seed: int) -> None:
    """After crashes, partitions and message loss, every span has ended and none is retained."""
    spans = ClusterSpans()
    async with cluster_of(5, spans.make, seed=seed) as cluster:
        await cluster.leader()
        cluster.network.configure(loss=0.05)
        futures: list[asyncio.Future[Outcome]] = []
        for round_ in range(12):
            for number in range(10):
                node = cluster.random.choice([*cluster.running])
                attempt(cluster, spans, node, f"{round_}-{number}", futures.append)
            await asyncio.sleep(0.05)
            victim = cluster.random.choice([*cluster.running])
            if round_ % 3 == 0:
                await cluster.restart(victim)
            elif round_ % 3 == 1:
                cluster.isolate(victim)
            else:
                cluster.network.heal()
        cluster.network.heal()
        cluster.network.configure(loss=0)
        await asyncio.gather(*futures, return_exceptions=True)
        await cluster.level()
        await asyncio.sleep(AGE_S)
        await cluster.until(lambda: forgets_everything(cluster))
        of_living = [s for node in cluster.running for s in spans.of[node].since_start]
        left = {span.name for span in of_living if span.end_ns is None}
        assert left <= {"request"}
        known = {span.context for span in spans.all}
        assert all(span.parent in known for span in spans.all if span.name != "request")


def attempt(
    cluster: NodeCluster,
    spans: ClusterSpans,
    node: NodeId,
    name: str,
    keep: Callable[[asyncio.Future[Outcome]], None],
) -> None:
    with suppress(Rejected, OutcomeUnknown):  # Rejected at once, with nothing to await.
        keep(put(cluster, spans, node, name))


@in_virtual_time
async def test_a_check_has_a_span_with_its_result() -> None:
    spans = ClusterSpans()
    async with cluster_of(3, spans.make) as cluster:
        leader, follower, _ = await cluster.settled()
        async with instance_at(cluster[leader].service):
            await put(cluster, spans, follower, "s/a")
        [request], [check] = spans.named("request"), spans.named("kvorum.check")
        assert check.attributes == {"kvorum.check.state": "accepted"}
        assert check.parent == request.context
