"""The incoming half of a peering: judge who calls, then deliver what it says."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Protocol

from msgspec import Struct, field
from msgspec.structs import replace

from kvorum.http2.calls import CallFailed, Status, host_of
from kvorum.raft.membership import address_of
from kvorum.raft.messages import Message
from kvorum.raft.types import NodeId
from kvorum.telemetry.spans import FrameTraces
from kvorum.tls.peer_certificate import PeerCertificate
from kvorum.transport.handshake.handshake import Handshake
from kvorum.transport.handshake.hello import Hello, Refusal, RefusalKind
from kvorum.transport.handshake.hello_codec import decode_hello, encode_reply
from kvorum.transport.messages.decoding import decode_batch
from kvorum.transport.messages.parsing import MalformedMessage
from kvorum.transport.observer import TransportObserver
from kvorum.transport.peers.admission import Admission
from kvorum.transport.peers.repeated_warnings import RepeatedWarnings

Deliver = Callable[[Sequence[Message]], None]
"""Takes a frame's messages on the event loop; must neither block nor raise."""

STREAM_METHOD = "/raft_protocol.RaftService/Stream"

MALFORMED = "malformed"

HEARSAY_S: Final = 10.0
"""So old may be what a caller has said of the members, while nobody leads this node."""


class PeerCall(Protocol):
    """A peer's stream, whoever serves it."""

    @property
    def peer(self) -> str:
        """The ``host:port`` that the connection comes from."""

    @property
    def certificate(self) -> PeerCertificate | None:
        """What it has shown by TLS."""

    @property
    def metadata(self) -> Mapping[str, str]: ...

    async def receive(self) -> bytes | None:
        """The next message; None once the peer has sent its last one."""

    async def receive_all(self, take: Callable[[bytes], None]) -> None:
        """Have ``take`` called with each message until the last one. Raises what it raises."""

    async def send(self, message: bytes) -> None: ...

    def fail(self, status: Status, text: str) -> None:
        """From outside: the handler is cancelled."""


class _Caller(Struct, eq=False):
    """One accepted stream; compared by identity. ``cut``: it is being ended from here."""

    hello: Hello
    call: PeerCall
    cut: bool = False
    since_s: float = field(default_factory=time.monotonic)

    @property
    def address(self) -> str:
        return self.hello.sender_address

    @property
    def member(self) -> NodeId:
        return self.hello.member


class IncomingStreams:
    """Serves ``RaftService.Stream``."""

    def __init__(
        self,
        *,
        handshake: Handshake,
        deliver: Deliver,
        observer: TransportObserver,
        warnings: RepeatedWarnings,
        on_caller: Callable[[NodeId, str], None],
        member_hosts: Callable[[], dict[str, str]],
        admission: Admission,
        traces: FrameTraces | None = None,
    ) -> None:
        """``on_caller`` receives each accepted member and its verified IP address, or "".

        ``member_hosts`` returns the IP addresses that are passed on to accepted callers.
        """
        self._handshake = handshake
        self._options = handshake.options
        self._known = handshake.known
        self._deliver = deliver
        self._observer = observer
        self._warnings = warnings
        self._on_caller = on_caller
        self._member_hosts = member_hosts
        self._admission = admission
        self._traces = traces
        self._self = handshake.options.member_id
        self._callers: dict[str, _Caller] = {}  # the newest stream of each address

    @property
    def guests(self) -> tuple[NodeId, ...]:
        """Callers that may be members of whom this node has not heard yet."""
        knows = self._known.knows
        return tuple(
            caller.member
            for caller in self._callers.values()
            if not caller.cut and not knows(caller.member)
        )

    def review(self) -> None:
        """End the streams of those who would be refused by now."""
        for caller in self._callers.values():
            refusal = None if caller.cut else self._handshake.judge_again(caller.hello)
            if refusal is not None:
                caller.cut = True
                caller.call.fail(Status.PERMISSION_DENIED, refusal.text)

    async def stream(self, call: PeerCall) -> None:
        """Serve a peer for as long as it wants. Raises CallFailed."""
        try:
            await self._receive(call)
        except MalformedMessage as error:
            self._observer.refused(MALFORMED)
            self._warnings.warn(
                MALFORMED,
                f"broke off a stream from {call.peer}: {error}",
                repeat_if_changed=False,
            )
            raise CallFailed(Status.INVALID_ARGUMENT, str(error)) from error

    async def _receive(self, call: PeerCall) -> None:
        hello = await self._admit(call)
        if hello is None:
            return
        caller = _Caller(hello, call)
        self._callers[caller.address] = caller
        is_direct = hello.direct_host == host_of(call.peer)  # no proxy or NAT in between
        self._on_caller(caller.member, hello.direct_host if is_direct else "")
        try:
            await call.receive_all(lambda raw: self._take(caller, raw))
        finally:
            if self._callers.get(caller.address) is caller:
                del self._callers[caller.address]

    async def _admit(self, call: PeerCall) -> Hello | None:
        """Handshake; None if the caller was refused. Raises MalformedMessage."""
        hello = await self._hello(call)
        if hello is None:
            return None
        address = hello.sender_address
        refusal = self._admission.judge(call.certificate, call.metadata, address) or self._judge(
            hello, call.certificate
        )
        reply = self._handshake.reply(refusal)
        if refusal is None:
            self._handshake.names.learn(hello.member, hello.node_id)
            reply = replace(reply, member_hosts=self._member_hosts())
        else:
            self._complain(hello, refusal)
        try:
            await call.send(encode_reply(reply))
        finally:  # the caller may have hung up
            if refusal is not None:
                self._handshake.take_id(hello, refusal)
        return hello if refusal is None else None

    def _judge(self, hello: Hello, certificate: PeerCertificate | None) -> Refusal | None:
        there = self._callers.get(hello.sender_address)
        streaming_as = there.hello.node_id if there else None
        is_proven = self._admission.proves_node(certificate, self._options.self_address)
        if not is_proven and not self._is_told_of(hello.sender_address):
            self._ask_anew()
            return self._handshake.judge_unproven(hello, streaming_as=streaming_as)
        refusal = self._handshake.judge_caller(hello, streaming_as=streaming_as)
        if refusal is not None or self._known.knows(hello.member):
            return refusal
        if there or len(self.guests) < self._options.guests_max:
            return None
        return Refusal(
            RefusalKind.TOO_MANY_GUESTS,
            f"{self._options.node_id} talks to {self._options.guests_max} nodes already of which "
            "it does not know whether they are members; try again when it has caught up",
        )

    def _is_told_of(self, address: str) -> bool:
        """By this node's own log or variables, or by a node that it listens to."""
        named = [*self._options.other_nodes, *self._known.peers]
        for caller in self._callers.values():
            named += () if caller.cut else caller.hello.members
        return address in {address_of(NodeId(member)) for member in named}

    def _ask_anew(self) -> None:
        """Have members call again and say who belongs to them: the one refused may lead them."""
        if self._handshake.own_node.leaderless_s() < HEARSAY_S:
            return
        for caller in self._callers.values():
            if not caller.cut and time.monotonic() - caller.since_s > HEARSAY_S:
                caller.cut = True
                caller.call.fail(Status.ABORTED, "call again, and say who the members are")

    async def _hello(self, call: PeerCall) -> Hello | None:
        """The first frame; None if the caller hung up first. Raises MalformedMessage."""
        try:
            async with asyncio.timeout(self._options.handshake_timeout_ms / 1000):
                raw = await call.receive()
        except TimeoutError:
            raise MalformedMessage("no hello in time") from None
        return None if raw is None else decode_hello(raw)

    def _take(self, caller: _Caller, raw: bytes) -> None:
        """A frame that came. Raises MalformedMessage, CallFailed."""
        if self._callers.get(caller.address) is not caller:
            raise CallFailed(
                Status.ABORTED,
                f"{caller.address} ({caller.hello.node_id}) opened another stream; if this "
                "repeats, two processes run with its address and id",
            )
        if self._known.exclusion:
            raise CallFailed(Status.PERMISSION_DENIED, self._known.exclusion)
        messages = decode_batch(raw, caller.member, self._self, self._traces)
        self._deliver(messages)
        self._observer.received(caller.member, len(messages), len(raw))

    def _complain(self, hello: Hello, refusal: Refusal) -> None:
        self._observer.refused(refusal.kind)
        if refusal.kind is RefusalKind.NOT_READY:
            return  # for a moment only, and the caller says so if it lasts
        if refusal.is_joining and not self._warnings.lasting.is_long(hello.sender_address):
            return
        known = self._known.at(hello.sender_address)
        self._warnings.warn(
            (refusal.kind, known),
            f"refused a peer: {refusal.text}",
            repeat_if_changed=False,
        )
