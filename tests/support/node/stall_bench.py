"""A stall detector on a fake clock."""

from prometheus_client import CollectorRegistry

from kvorum.node.consensus.context import core_options
from kvorum.node.consensus.latency import Latency, LatencyMonitor, StallDetector
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.types import HardState
from kvorum.telemetry.metrics.store import StateMetrics
from kvorum.telemetry.stalls import StallWatchdog
from tests.support.node.fakes import OPTIONS, FakeClock

TIMEOUT_S = OPTIONS.election_timeout_s_max


class StallBench:
    def __init__(self) -> None:
        self.clock, self.registry, self.able = FakeClock(), CollectorRegistry(), [True]
        core = Core(core_options(OPTIONS), Membership((OPTIONS.member,)), max, HardState())
        latency = Latency(OPTIONS, self.clock)
        monitor = LatencyMonitor(OPTIONS, core.state, self.clock, latency)
        metrics = StateMetrics(self.registry)
        self.watchdog = StallWatchdog(0.1, self.clock.monotonic_s)
        self.watch = StallDetector(
            OPTIONS,
            self.clock,
            metrics,
            self.able.append,
            core=core,
            monitor=monitor,
            stack_since_tick=self.watchdog.tick,
        )

    def stalls(self, cause: str) -> float:
        name = "kvorum_stalls_total"
        return self.registry.get_sample_value(name, {"cause": cause}) or 0.0
