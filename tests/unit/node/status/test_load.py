"""Load accounting on one node: sampling, the sketch, rankings and the slow-request log."""

import asyncio
import logging
from random import Random

import pytest
from prometheus_client import CollectorRegistry

from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.node.consensus.timeline import Path, Phases, Timeline
from kvorum.node.status.load.accounts import SOURCES_MAX, USERS_MAX, WINDOW_S, Accounts
from kvorum.node.status.load.ranking import Ranking, Shares, merge, rank
from kvorum.node.status.load.sampler import SAMPLES_PER_S
from kvorum.node.status.load.slow_log import BURST_LINES, LINE_INTERVAL_S
from kvorum.node.status.load.types import Operation, Served, Usage, displayed, range_of, source_of
from tests.support.node.fakes import FakeClock, node_context, options

MIB = 1 << 20


class LoadBench:
    def __init__(self, **changes: object) -> None:
        self.clock, self.registry, self.recorded = FakeClock(), CollectorRegistry(), 0
        context = node_context(options(**changes), self.registry, clock=self.clock)
        self.accounts, self.timeline = Accounts(context, ()), context.timeline

    def serve(self, user: str, key: bytes, size: int = 100, seconds: float = 0.001) -> None:
        weight = self.accounts.sampler.request(size, seconds, self.clock.monotonic_s())
        if weight:
            self.recorded += 1
            operation = Operation("Range", Path.LOCAL, single_key(key), 1)
            self.accounts.record(Served(user, "10.0.0.1", operation, 0, size, seconds), weight)

    def ranking(self) -> Ranking:
        return merge([rank(*self.accounts.rates())])


@pytest.mark.parametrize(
    ("keys", "prefix"),
    [
        (single_key(b"app/users/42/name"), b"app/users/"),
        (single_key(b"/registry/pods/default/web"), b"/registry/pods/"),
        (single_key(b"app/x"), b"app/"),
        (single_key(b"flat"), b""),
        (prefix_range(b"app/"), b"app/"),
        (prefix_range(b"user:"), b"user:"),
        (KeyRange(b"app/users/17\0", b"app0"), b"app/"),  # a later page
        (KeyRange(b"app/a", b"app/m"), b"app/"),
        (KeyRange(b"a/1", b"b/1"), b""),
        (EVERYTHING, b""),
    ],
)
def test_the_prefix_of_a_range(keys: KeyRange, prefix: bytes) -> None:
    assert source_of("", "", keys).prefix == prefix


def test_keys_are_displayed_as_printable_text() -> None:
    assert displayed("a\x1b[2J\n\x9b\u202eé\\".encode() + b"\xff") == (
        r"a\x1b[2J\n\x9b\u202eé\\\xff"
    )


def test_a_truncated_key_requires_access_to_every_key_that_it_may_stand_for() -> None:
    key = source_of("", "", single_key(b"k" * 5000)).key
    assert displayed(key).endswith("…")
    assert b"k" * 5000 in range_of(key, is_prefix=False)


def test_a_share_refers_to_the_heaviest_kind_of_load() -> None:
    only = Usage(requests=1, watches=120)
    assert (Shares(only).of(only), Shares(only).heaviest(only)) == (0.12, "watches")


def test_a_quiet_node_counts_exactly() -> None:
    bench = LoadBench()
    for _ in range(200):
        bench.serve("ann", b"a/1")
        bench.clock.advance(0.02)
    [(source, usage)] = bench.ranking().clients
    assert (source.user, source.prefix, usage.sampled) == ("ann", b"a/", 0)
    assert (usage.requests, usage.sent_bytes) == pytest.approx((50, 5000))


def test_a_busy_node_estimates_from_a_bounded_sample() -> None:
    """Clients that take turns must not alias, and rare large requests must not be missed."""
    bench = LoadBench()
    for number in range(45_000):
        bench.serve("ann", b"a/1")
        bench.serve("bob", b"b/1")
        if number % 100 == 0:
            bench.serve("big", b"c/1", 200_000)
        bench.clock.advance(0.0002)
    rates = {source.user: usage for source, usage in bench.ranking().clients}
    assert {user: one.requests for user, one in rates.items()} == pytest.approx(
        {"ann": 5000, "bob": 5000, "big": 50}, rel=0.2
    )
    assert all(usage.sampled for usage in rates.values())
    assert bench.recorded < 2 * 9 * SAMPLES_PER_S


def test_old_load_expires_and_counting_becomes_exact_again() -> None:
    bench = LoadBench()
    for _ in range(20_000):
        bench.serve("ann", b"a/1")
        bench.clock.advance(0.0001)
    bench.clock.advance(2 * WINDOW_S)
    bench.serve("bob", b"b/1")
    [(source, usage)] = bench.ranking().clients
    assert (source.user, usage.sampled) == ("bob", 0)


def test_memory_is_bounded_and_a_late_heavy_client_is_found() -> None:
    bench, random = LoadBench(), Random(1)
    for number in range(6 * SOURCES_MAX):
        bench.serve(f"user {number}", b"%d/x" % number, MIB)
        if number > 4 * SOURCES_MAX and random.random() < 0.1:
            bench.serve("heavy", b"hot/key", MIB)
    _, rows, total = bench.accounts.rates()
    assert len(rows) <= SOURCES_MAX
    assert total.requests == bench.recorded
    source, usage = bench.ranking().keys[0]
    assert (source.user, source.key, bool(usage.sampled)) == ("heavy", b"hot/key", True)
    [users] = [one for one in bench.registry.collect() if one.name == "kvorum_user_requests"]
    assert len(users.samples) <= USERS_MAX
    assert {"user": "heavy"} in [sample.labels for sample in users.samples]


@pytest.mark.parametrize(("folders", "prefix"), [(1, b"app/0/"), (50, b"app/")])
def test_load_is_named_by_the_deepest_folder_that_explains_it(folders: int, prefix: bytes) -> None:
    bench = LoadBench()
    for number in range(50):
        bench.serve("ann", b"app/%d/key" % (number % folders), MIB)
    ranking = bench.ranking()
    assert ranking.clients[0][0].prefix == ranking.prefixes[0][0].prefix == prefix


def test_a_client_is_summed_over_members() -> None:
    benches = LoadBench(), LoadBench()
    for bench, other in zip(benches, ("bob", "eve"), strict=True):
        bench.serve("ann", b"a/1", 2 * MIB)
        bench.serve(other, b"b/1", 3 * MIB)
    source, usage = merge([rank(*bench.accounts.rates()) for bench in benches]).clients[0]
    assert (source.user, usage.sent_bytes) == ("ann", 4 * MIB)


def test_slow_requests_are_rate_limited_without_hiding_large_ones(
    caplog: pytest.LogCaptureFixture,
) -> None:
    bench = LoadBench(slow_request_s=0.5, slow_request_bytes=MIB)
    with caplog.at_level(logging.INFO, "kvorum.requests"):
        bench.serve("quick", b"a/1")
        for _ in range(BURST_LINES + 5):
            bench.serve("slow", b"a/1", seconds=1)
        bench.serve("large", b"b/\n", MIB)
        bench.clock.advance(LINE_INTERVAL_S)
        bench.serve("later", b"a/1", seconds=1)
    lines = [vars(record) for record in caplog.records]
    assert [line["user"] for line in lines] == ["slow"] * BURST_LINES + ["large", "later"]
    assert (lines[-2]["key"], lines[-2]["suppressed"]) == (r"b/\n", 5)


def test_keys_can_be_omitted_from_the_log(caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.INFO, "kvorum.requests"):
        LoadBench(slow_request_bytes=MIB, slow_request_keys=False).serve("ann", b"secret", MIB)
    [record] = caplog.records
    assert "secret" not in repr(vars(record))


async def test_a_line_waits_until_the_response_is_sent(caplog: pytest.LogCaptureFixture) -> None:
    bench, unsent = LoadBench(slow_request_bytes=MIB), [MIB]
    served = Served("", "", Operation("Range"), unsent_bytes=lambda: unsent[0])
    with caplog.at_level(logging.INFO, "kvorum.requests"):
        weight = bench.accounts.sampler.request(MIB, 0, bench.clock.monotonic_s())
        bench.accounts.record(served, weight)
        bench.clock.advance(2)
        unsent[0] = 0
        await asyncio.sleep(1)
    assert [vars(record)["sending_ms"] for record in caplog.records] == [2000]


def test_a_delay_before_logging_does_not_change_the_phases(
    caplog: pytest.LogCaptureFixture,
) -> None:
    bench = LoadBench(slow_request_s=0.5)
    arrived_s = bench.clock.monotonic_s()
    bench.timeline.round_confirmed(arrived_s + 0.25, arrived_s + 0.75)
    bench.clock.advance(1.5)
    weight = bench.accounts.sampler.request(100, 1, arrived_s + 1)
    with caplog.at_level(logging.INFO, "kvorum.requests"):
        bench.accounts.record(Served("", "", Operation("Range", Path.READ), seconds=1), weight)
    [line] = map(vars, caplog.records)
    assert (line["queued_ms"], line["replicating_ms"], line["applying_ms"]) == (250, 500, 250)


def test_a_request_is_matched_with_its_own_batch() -> None:
    timeline = Timeline()
    for oldest_s, newest_s, proposed_s, timeline.applying_since_s in (
        (1, 2, 3, 4),
        (6, 7, 8, 9),  # It overtakes the write that arrived at 5.
        (5, 9, 10, 13),
    ):
        timeline.batch_applied(oldest_s, newest_s, proposed_s)
    timeline.round_confirmed(1, 6)
    timeline.round_confirmed(6, 8)
    assert timeline.phases(Path.WRITE, 5, 14) == Phases(5, 3, 1)
    assert timeline.phases(Path.READ, 5, 14) == Phases(1, 2, 6)
    assert timeline.phases(Path.WRITE, 11, 14) is None
