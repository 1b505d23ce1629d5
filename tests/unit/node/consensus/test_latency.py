"""A follower whose disk stalls for longer than an election timeout does not campaign."""

from kvorum.node.consensus.latency import HUNG_S
from tests.support.node.stall_bench import TIMEOUT_S, StallBench


def test_a_stalled_write_makes_the_node_ineligible() -> None:
    bench = StallBench()
    bench.watch.write_started()
    bench.clock.advance(TIMEOUT_S * 0.99)
    bench.watch.tick(0.0)
    assert bench.able == [True]
    bench.clock.advance(TIMEOUT_S * 0.02)
    bench.watch.tick(0.0)
    assert bench.able == [True, False]
    bench.watch.tick(0.0)
    assert bench.able[-1] is False
    assert bench.stalls("disk") == 1
    bench.watch.write_ended()
    assert bench.able[-1] is True


def test_many_quick_writes_are_no_stall() -> None:
    bench = StallBench()
    for _ in range(100):
        bench.watch.write_started()
        bench.clock.advance(TIMEOUT_S / 2)
        bench.watch.tick(0.0)
        bench.watch.write_ended()
    assert bench.able == [True]


def test_a_blocked_loop_is_counted_and_leaves_the_node_eligible() -> None:
    bench = StallBench()
    bench.watch.tick(TIMEOUT_S * 1.01)
    bench.watch.tick(TIMEOUT_S * 0.5)
    assert bench.able == [True]
    assert bench.stalls("event_loop") == 1


def test_a_disk_that_is_known_to_be_slow_counts_as_hung_later() -> None:
    bench = StallBench()
    bench.watch.write_started()
    bench.clock.advance(2.0)
    bench.watch.write_ended()
    bench.watch.write_started()
    bench.clock.advance(HUNG_S + 1)
    assert not bench.watch.hung_s()
    bench.clock.advance(HUNG_S)
    assert bench.watch.hung_s()


def test_time_that_the_loop_slept_is_not_held_against_the_disk() -> None:
    bench = StallBench()
    bench.watch.write_started()
    bench.clock.advance(TIMEOUT_S * 3)
    bench.watch.tick(TIMEOUT_S * 3)
    bench.clock.advance(TIMEOUT_S * 0.5)
    bench.watch.tick(0.0)
    assert bench.stalls("disk") == 0


def test_a_blocked_loop_does_not_end_a_disk_stall() -> None:
    bench = StallBench()
    bench.watch.write_started()
    bench.clock.advance(TIMEOUT_S * 1.01)
    bench.watch.tick(0.0)
    bench.watch.tick(TIMEOUT_S * 2)
    assert bench.able[-1] is False
