"""Starts traces, and arranges their spans as trees."""

import secrets
from collections.abc import Sequence

from tests.support.processes.nodes import NodeProcess
from tests.support.telemetry.otlp_receiver import Received

SERVER, CLIENT = 2, 3  # SpanKind of OTLP

CLIENTS_SPAN = "00000000000000aa"
ON_LEADER = ("kvorum.append", "kvorum.commit", "kvorum.fsync", "kvorum.apply")
ON_FOLLOWER = ("kvorum.follow", "kvorum.fsync", "kvorum.apply")
OF_A_WRITE = (
    "PUT /key/{key}",
    "kvorum.propose",
    *ON_LEADER,
    *2 * ("kvorum.replicate",),
    *2 * ON_FOLLOWER,
)
CLOCK_NS = 5_000_000
"""One machine has one clock, but two processes' readings of it are not ordered exactly."""


def new_trace() -> tuple[str, dict[str, str]]:
    """Return a new trace ID and a sampled ``traceparent`` header for it."""
    trace_id = secrets.token_hex(16)
    return trace_id, {"traceparent": f"00-{trace_id}-{CLIENTS_SPAN}-01"}


def name_of(node: NodeProcess) -> str:
    return node.environ["SELF_ID"]


class Tree:
    def __init__(self, spans: Sequence[Received]) -> None:
        self.spans = spans

    def one(self, name: str, node: str | None = None) -> Received:
        found = [s for s in self.spans if s.name == name and node in (None, s.node)]
        assert len(found) == 1, [(s.name, s.node) for s in found]
        return found[0]

    def below(self, parent: Received) -> list[str]:
        return sorted(span.name for span in self.spans if span.parent_id == parent.span_id)

    def child(self, parent: Received, name: str) -> Received:
        [found] = [s for s in self.spans if s.parent_id == parent.span_id and s.name == name]
        return found

    def is_within(self, inner: Received, outer: Received) -> bool:
        return (
            outer.start_ns - CLOCK_NS <= inner.start_ns <= inner.end_ns <= outer.end_ns + CLOCK_NS
        )
