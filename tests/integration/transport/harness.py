"""A harness of transports on loopback that records their messages and metrics."""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from random import Random

import msgspec

from kvorum.node.auth.login import Caller
from kvorum.node.kv.watches.watch import Watch
from kvorum.raft.messages import AppendEntries, AppendResponse, Message
from kvorum.raft.types import Entry, EntryId, EntryKind, Index, NodeId, Term
from kvorum.transport.connections import PeerConnector, PeerTls
from kvorum.transport.hello import PeerAuthenticator
from kvorum.transport.options import DropReason, TransportOptions
from kvorum.transport.transport import Transport
from kvorum.transport.watch import WatchRequest
from tests.support.node.fake_history import HubKit
from tests.support.processes.ports import free_port
from tests.support.transport.fakes import FakeOwnFacts
from tests.support.wait import soon

DEADLINE_S = 60.0
type MakeTls = Callable[..., PeerTls]


def free_addresses(count: int) -> list[str]:
    """Return distinct loopback addresses with free ports."""
    return [f"localhost:{free_port()}" for _ in range(count)]


def node_options(addresses: Sequence[str], number: int, **changes: object) -> TransportOptions:
    """Return options with short timeouts for node ``number`` (from 1), with ``changes``."""
    options = TransportOptions(
        self_address=addresses[number - 1],
        listen_address=addresses[number - 1],
        node_id=f"Node-{number}",
        member_id=NodeId(addresses[number - 1]),
        uid=f"uid-{number}",
        cluster_id="cluster-a",
        members=tuple(map(NodeId, addresses)),
        executed_commands_key="_executed",
        reconnect_max_ms=100,
        rejected_retry_ms=100,
        leave_grace_ms=200,
        sweep_interval_ms=50,
    )
    return msgspec.structs.replace(options, **changes)


def ack(sender: str, to: str, index: int) -> AppendResponse:
    return AppendResponse(
        to=NodeId(to), sender=NodeId(sender), term=Term(1), success=True, match=Index(index)
    )


def append(sender: str, to: str, data: bytes, index: int = 1) -> AppendEntries:
    return AppendEntries(
        to=NodeId(to),
        sender=NodeId(sender),
        term=Term(1),
        prev=EntryId(Term(min(1, index - 1)), Index(index - 1)),
        entries=(Entry(Term(1), Index(index), EntryKind.COMMANDS, data),),
        commit=Index(0),
    )


class Recorder:
    """A transport observer that records every callback."""

    def __init__(self) -> None:
        self.up: set[str] = set()
        self.sessions: Counter[str] = Counter()
        self.dials: Counter[str] = Counter()
        self.drops: Counter[tuple[str, DropReason]] = Counter()
        self.refusals: Counter[str] = Counter()
        self.messages_sent: Counter[str] = Counter()
        self.frames_sent: Counter[str] = Counter()
        self.messages_received: Counter[str] = Counter()
        self.forgot: Counter[str] = Counter()
        self.calls: Counter[tuple[str, str]] = Counter()
        self.durations_s: list[float] = []
        self.open_streams: Counter[str] = Counter()

    def sent(self, peer: str, messages: int, size_bytes: int) -> None:
        self.messages_sent[peer] += messages
        self.frames_sent[peer] += 1

    def received(self, peer: str, messages: int, size_bytes: int) -> None:
        self.messages_received[peer] += messages

    def dropped(self, peer: str, messages: int, reason: DropReason) -> None:
        self.drops[peer, reason] += messages

    def connected(self, peer: str, up: bool) -> None:
        (self.up.add if up else self.up.discard)(peer)
        self.sessions[peer] += up

    def dialled(self, peer: str) -> None:
        self.dials[peer] += 1

    def removed(self, peer: str) -> None:
        self.forgot[peer] += 1

    def rejected(self, kind: str) -> None:
        self.refusals[kind] += 1

    def completed(self, method: str, code: str, seconds: float) -> None:
        self.calls[method, code] += 1
        self.durations_s.append(seconds)

    def unknown(self) -> None:
        self.calls["other", "UNIMPLEMENTED"] += 1

    def expect(self, methods: Iterable[str]) -> None:
        pass

    def opened(self, method: str) -> None:
        self.open_streams[method] += 1

    def closed(self, method: str, code: str) -> None:
        self.open_streams[method] -= 1
        self.calls[method, code] += 1


class Peer:
    """A running transport and the inbox that a driver would have."""

    def __init__(
        self,
        options: TransportOptions,
        own_node: FakeOwnFacts | None = None,
        *,
        tls: PeerTls | None = None,
    ) -> None:
        """Create the transport. With ``tls``, it requires a certificate from its peers."""
        self.address = options.self_address
        self.member = options.member_id
        self.own_node = own_node or FakeOwnFacts()
        self.recorder = Recorder()
        self.inbox: list[Message] = []
        self.callers: list[Caller] = []  # The callers that opened a watch.
        self.refusal: Exception | None = None  # If set, every new watch fails with this error.
        self.watches = HubKit(watchers_max=3, buffer_events_max=100)
        self.on_message: Callable[[Message], None] | None = None
        self.transport = Transport(
            options,
            self._deliver,
            self.own_node,
            self._open_watch,
            observer=self.recorder,
            calls=self.recorder,
            logger=logging.getLogger(f"kvorum.transport.{options.node_id}"),
            random=Random(1),
            connector=PeerConnector(tls),
            authenticator=PeerAuthenticator(needs_certificate=tls is not None),
        )
        self._running: asyncio.Task[None] | None = None

    async def _open_watch(self, caller: Caller, request: WatchRequest) -> Watch:
        keys, from_revision, puts, deletes, *_ = request
        self.callers.append(caller)
        if self.refusal is not None:
            raise self.refusal
        return self.watches.hub.open(keys, from_revision=from_revision, puts=puts, deletes=deletes)

    def _deliver(self, messages: Sequence[Message]) -> None:
        self.inbox.extend(messages)
        if self.on_message is not None:
            for message in messages:
                self.on_message(message)

    def set_members(self, index: int, *members: NodeId, commit: int | None = None) -> None:
        """Set the members as the driver would. By default, their entry counts as committed."""
        self.own_node.commit = index if commit is None else commit
        self.transport.set_members(Index(index), members)

    async def start(self) -> Peer:
        await self.transport.start()
        self._running = asyncio.create_task(self.transport.run())
        return self

    async def stop(self) -> None:
        await self.transport.stop()
        if self._running is not None:
            await self._running

    async def linked_to(self, *others: Peer) -> None:
        await soon(lambda: all(other.member in self.recorder.up for other in others))


class PeerGroup:
    """A set of nodes that are stopped at the end of a test."""

    def __init__(self) -> None:
        self.nodes: list[Peer] = []

    async def start(self, *options: TransportOptions) -> list[Peer]:
        return [await self.start_one(each) for each in options]

    async def start_one(
        self,
        options: TransportOptions,
        own_node: FakeOwnFacts | None = None,
        *,
        tls: PeerTls | None = None,
    ) -> Peer:
        node = Peer(options, own_node, tls=tls)
        self.nodes.append(node)
        return await node.start()

    async def start_linked(self, size: int, **changes: object) -> list[Peer]:
        """Start ``size`` nodes and wait until each is connected to all others."""
        addresses = free_addresses(size)
        nodes = await self.start(
            *(node_options(addresses, number + 1, **changes) for number in range(size))
        )
        for node in nodes:
            await node.linked_to(*(other for other in nodes if other is not node))
        return nodes

    async def stop(self) -> None:
        for node in self.nodes:
            await node.stop()
