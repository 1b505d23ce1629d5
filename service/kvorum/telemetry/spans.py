"""The tracing interfaces and options, independent of OpenTelemetry.

:mod:`kvorum.telemetry.otel` implements them, and is imported only if tracing is enabled. Only
sampled requests get a :class:`Span`. Spans must not contain keys or values.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from enum import Enum, IntEnum
from typing import Literal, Protocol

from msgspec import Struct

from kvorum.raft.messages import Message
from kvorum.raft.types import NodeId

# --- Interfaces ------------------------------------------------------------------------------

type Attributes = Mapping[str, str | int]

LINKS_MAX = 128
"""OpenTelemetry's default limit on links per span. A larger batch links only its first requests."""

_TRACEPARENT = re.compile(r"00-([0-9a-f]{32})-([0-9a-f]{16})-01")


class SpanContext(Struct, frozen=True, gc=False):
    """The identity of a span in a sampled trace. Both IDs are positive.

    ``is_remote`` is true if the span belongs to another process.
    """

    trace_id: int  # 128 bits
    span_id: int  # 64 bits
    is_remote: bool = False

    @property
    def traceparent(self) -> str:
        """The value of the ``traceparent`` header (W3C Trace Context §3.2)."""
        return f"00-{self.trace_id:032x}-{self.span_id:016x}-01"


def parse_traceparent(text: str) -> SpanContext | None:
    """Parse a peer's ``traceparent``. Return None unless it is version 0 and sampled."""
    found = _TRACEPARENT.fullmatch(text)
    if found is None:
        return None
    trace_id, span_id = int(found[1], 16), int(found[2], 16)
    return SpanContext(trace_id, span_id, is_remote=True) if trace_id and span_id else None


class SpanKind(Enum):
    """The role of a span in a remote call, like OpenTelemetry's ``SpanKind``."""

    INTERNAL = "internal"
    SERVER = "server"  # Handles a request from another process.
    CLIENT = "client"  # Sends a request to another process.


class Span(Protocol):
    """An operation in progress. Calls after :meth:`end` are ignored."""

    @property
    def context(self) -> SpanContext: ...

    def set(self, name: str, value: str | int) -> None: ...

    def link(self, context: SpanContext) -> None:
        """Link a related span that is not the parent."""

    def fail(self, error: str) -> None:
        """Mark the span as failed, with ``error`` as its ``error.type``."""

    def end(self, at_ns: int, error: str = "") -> None:
        """End the span, and mark it as failed if ``error`` is not empty."""


class Spans(Protocol):
    """A factory of spans. Times are nanoseconds since the Unix epoch."""

    def now_ns(self) -> int: ...

    def current(self) -> Span | None:
        """Return the span of the current request, or None if it is not sampled."""

    def accepts(self, context: SpanContext) -> bool:
        """Return whether this node should add spans to a trace that another node started."""

    def start(
        self,
        name: str,
        parent: SpanContext,
        at_ns: int,
        *,
        kind: SpanKind = SpanKind.INTERNAL,
        links: Sequence[SpanContext] = (),
        attributes: Attributes | None = None,
    ) -> Span: ...


class Admission(Protocol):
    """A positive sampling decision, from which the request's span can be started."""

    def start(self, name: str, attributes: Attributes) -> Span: ...


class RequestSpans(Protocol):
    """A factory of spans for client requests."""

    def now_ns(self) -> int: ...

    def admit(self, traceparent: str, tracestate: str) -> Admission | None:
        """Decide whether to sample a request, by its trace headers or at random. None means no.

        A missing header is "". The values of a repeated one are joined by commas.
        """

    def activate(self, span: Span) -> AbstractContextManager[None]:
        """Return a context manager that makes ``span`` the current span."""


class Subject(IntEnum):
    """The kind of item that a :class:`TraceNote` refers to. Values match ``proto/raft.proto``."""

    ENTRY = 1  # The entry with this index and term, sent to a follower.
    PROPOSAL = 2  # The Propose with this ticket. The first note is the parent; others are links.
    RECEIPT = 3  # The ProposeResponse with this ticket. Its span appended the batch.
    READ = 4  # The ReadIndex with this ticket.


class TraceNote(Struct, frozen=True, gc=False):
    """The span context of an entry or message in the same peer frame."""

    subject: Subject
    number: int
    term: int
    context: SpanContext


class FrameTraces(Protocol):
    """The propagation of trace contexts alongside Raft messages."""

    def outgoing(self, peer: NodeId, messages: Sequence[Message]) -> Sequence[TraceNote]:
        """Return the trace contexts to send to ``peer`` along with these Raft messages."""

    def incoming(self, peer: NodeId, notes: Sequence[TraceNote]) -> None:
        """Accept the trace contexts that ``peer`` sent, just before its messages are delivered."""


# --- Options ---------------------------------------------------------------------------------

SamplerName = Literal[
    "always_on",
    "always_off",
    "traceidratio",
    "parentbased_always_on",
    "parentbased_always_off",
    "parentbased_traceidratio",
]


OtlpProtocol = Literal["grpc", "http/protobuf"]


class CollectorOptions(Struct, frozen=True, kw_only=True):
    """Where and how spans are sent.

    ``url`` includes the path for HTTP. A ``timeout_s`` of 0 means no limit. The files are for TLS,
    and are "" if they are not set.
    """

    url: str
    protocol: OtlpProtocol = "grpc"
    headers: Mapping[str, str] = {}
    is_gzipped: bool = False
    timeout_s: float = 10.0
    ca_file: str = ""
    certificate_file: str = ""
    key_file: str = ""


class TracingOptions(Struct, frozen=True, kw_only=True):
    """The tracing configuration.

    ``ratio`` (0 to 1) applies to the ratio-based samplers. ``resource`` has the attributes that
    describe this node, such as ``service.name``.
    """

    collector: CollectorOptions
    sampler: SamplerName
    ratio: float
    resource: Mapping[str, str]
