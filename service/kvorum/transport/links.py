"""Outgoing links: the sending side of the transport.

A link dials its peer, performs the handshake, sends frames until the stream ends, and redials with
backoff. While the connection keeps up, ``OutgoingLink.send`` writes each frame directly. The send
queue and the link's task take over only for large bursts and under back-pressure.
"""

import asyncio
import logging
import sys
import time
from asyncio import Task, TaskGroup
from collections.abc import (
    AsyncIterator,
    Callable,
    Collection,
    Hashable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager, contextmanager
from random import Random

from msgspec.structs import replace

from kvorum.net.http2.calls import CallFailed, Metadata
from kvorum.net.http2.client import Client
from kvorum.net.http2.client_calls import ClientCall
from kvorum.raft.membership import address_of
from kvorum.raft.messages import Message
from kvorum.raft.types import NodeId
from kvorum.telemetry.metrics.raft import PeerMetrics
from kvorum.telemetry.spans import FrameTraces
from kvorum.transport.codec import (
    REASON_CHARACTERS_MAX,
    FrameEncoder,
    MalformedMessage,
    Outbox,
    shown,
)
from kvorum.transport.connections import SCHEME, Dialler, PeerConnector, direct_host, listens_at
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import (
    STREAM_METHOD,
    Rejection,
    RejectionKind,
    decode_reply,
    encode_hello,
)
from kvorum.transport.options import DropReason, keepalive_config, stream_limits
from kvorum.util.futures import drop_traceback
from kvorum.util.logs import RecurrenceTracker, Throttle


class Backoff:
    """Exponential backoff from ``min_s`` to ``max_s``, with each delay reduced by up to half.

    The jitter keeps nodes that lost the same peer from redialling it at the same time.
    """

    def __init__(self, *, min_s: float, max_s: float, random: Random) -> None:
        self._min_s = min_s
        self._max_s = max_s
        self._random = random
        self._step_s = min_s

    def next_s(self) -> float:
        step_s = self._step_s
        self._step_s = min(step_s * 2, self._max_s)
        return step_s * self._random.uniform(0.5, 1.0)

    def reset(self) -> None:
        self._step_s = self._min_s


QUIET_S = 30.0


class RepeatedWarnings:
    """A rate limiter that logs one warning per key every ``quiet_s``, or when its text changes.

    Keys must come from a bounded set, such as members or rejection kinds, never from the network.
    """

    def __init__(
        self, logger: logging.Logger, clock: Callable[[], float], quiet_s: float = QUIET_S
    ) -> None:
        self._logger = logger
        self._throttle = Throttle(quiet_s, clock)
        self._texts: dict[Hashable, str] = {}
        self.lasting = RecurrenceTracker(clock)
        """Tracks problems that deserve a warning only if they persist."""

    def warn(self, key: Hashable, text: str, *, repeat_if_changed: bool = True) -> None:
        """Log ``text`` unless ``key`` was logged recently.

        Pass ``repeat_if_changed=False`` if a remote caller can vary the text.
        """
        if self._throttle.is_due(key) or (repeat_if_changed and text != self._texts[key]):
            self._throttle.restart(key)
            self._texts[key] = text
            self._logger.warning("%s", text)

    def clear(self, key: Hashable) -> None:
        """Mark a problem as resolved, so that its next occurrence is logged at once."""
        self._throttle.reset(key)


type Flush = Callable[[], None]

_TRANSIENT = (RejectionKind.RENAMED, RejectionKind.NOT_READY, RejectionKind.SECOND_PROCESS)
"""Rejections that resolve by themselves."""

_PROBLEMS = ("dial", "unreachable", "lost", "too-large", "plain", "moved")

_DIRECT_MESSAGES_MAX = 8
"""Longer bursts are queued, because they may need several frames."""

_ATTEMPTS_PER_ADDRESS = 2  # with optional TLS, one with it and one without
_FAILURES_BEFORE_WARNING = 8  # a few seconds, including backoff


class _Ended(Exception):
    """The connection failed or the stream ended. The message gives the reason."""


class _TransientRejection(_Ended):
    """The peer responded with a transient rejection."""


class OutgoingLink:
    """The stream that carries this node's messages to one peer.

    It runs until it is retired or cancelled. Each attempt opens a new connection, to an address
    that the :class:`Dialler` chooses.
    """

    def __init__(
        self,
        peer: NodeId,
        *,
        handshake: Handshake,
        observer: PeerMetrics,
        warnings: RepeatedWarnings,
        logger: logging.Logger,
        random: Random,
        connector: PeerConnector,
        frames: FrameEncoder,
        on_member_hosts: Callable[[Mapping[str, str]], None],
        metadata: Metadata = (),
        traces: FrameTraces | None = None,
    ) -> None:
        """Create the link that will carry this node's Raft messages to ``peer``, not yet dialled.

        ``metadata`` is sent with the call and can hold the cluster secret. ``on_member_hosts``
        receives the peer's hints for other members after each handshake.
        """
        self._peer = peer
        self._address = address_of(peer)
        self._dialler = Dialler(
            self._address,
            connector,
            alias=handshake.options.peer_alias,
            lookup_delay_s=handshake.options.lookup_delay_ms / 1000,
        )
        self._on_member_hosts = on_member_hosts
        self._metadata = metadata
        self._handshake = handshake
        self._names = handshake.names
        self._options = options = handshake.options
        self._observer = observer
        self._warnings = warnings
        self._logger = logger
        self._traces = traces
        self._frames = frames
        self._direct_bytes_max = min(options.frame_bytes_max, options.message_bytes_max)
        self._failures = 0  # attempts since the last connection
        self._was_connected = False
        self._is_retired = False
        self._call: ClientCall | None = None
        self._idle_call: tuple[ClientCall, Flush] | None = None  # set while nothing is queued
        self._uid: str | None = None  # the connected peer's data directory
        self._fallback = ""  # where the peer said that it listens, when it last called
        self._uses_fallback = False  # in the current attempt
        self._attempts = 0  # since the last connection, whether they failed or were rejected
        self.incarnation = 0
        """The connected peer's process, or 0 while disconnected."""
        self.level_max = 0
        """The newest format level that the peer supports, or 0 while disconnected."""
        self.etcd_address = ""
        """Where the peer serves etcd's API, according to the last handshake."""
        self.release = ""
        """The peer's release at the last handshake, or "" before the first."""
        self._retry = asyncio.Event()
        self._backoff = Backoff(
            min_s=options.reconnect_min_ms / 1000,
            max_s=options.reconnect_max_ms / 1000,
            random=random,
        )
        self._outbox = Outbox(
            messages_max=options.queue_messages_max,
            bytes_max=options.queue_bytes_max,
            message_bytes_max=options.message_bytes_max,
        )

    def send(self, messages: Sequence[Message]) -> None:
        """Send ``messages`` now as one frame, or else queue or drop them. Never blocks."""
        if self._idle_call is not None and len(messages) <= _DIRECT_MESSAGES_MAX:
            call, flush = self._idle_call
            if not call.is_over and self._send_frame(call, messages, self._direct_bytes_max):
                flush()
                if call.waiting:
                    self._wake_task()
                return
        for message in messages:
            reason = self._outbox.offer(message)
            if reason is not None:
                self._dropped(1, reason)
        self._wake_task()

    def _wake_task(self) -> None:
        self._idle_call = None
        self._outbox.wake()

    @property
    def is_connected(self) -> bool:
        return self._outbox.is_open

    @property
    def hint(self) -> str:
        """The peer's IP address, or "" if it is not known."""
        return self._dialler.hint

    def retry_soon(self, hint: str, fallback: str = "") -> None:
        """Redial the peer without waiting for the backoff, because it is known to be up.

        ``hint`` is the IP address to dial, or "" to use DNS. If the peer has moved, attempts
        alternate between its new address and ``fallback``.
        """
        self._fallback = fallback or self._fallback
        self._dialler.set_hint(hint)
        self._retry.set()

    def retire(self) -> bool:
        """Close the link once its queue is sent. Return False if it is disconnected already."""
        self._is_retired = True
        self._retry.set()
        self._outbox.wake()
        return self._outbox.is_open

    def expect(self, uid: str | None) -> None:
        """Disconnect if the peer's data directory id is not ``uid``, which the Raft log records."""
        if uid not in (None, self._uid):
            self.disconnect()

    def disconnect(self) -> None:
        """End an accepted stream. The next handshake reports the reason on both sides."""
        if self._call is not None and self._uid is not None:
            self._call.cancel()

    async def run(self) -> None:
        try:
            while not self._is_retired:
                is_rejected = await self._session()
                await self._pause(is_rejected=is_rejected)
        finally:
            self._observer.removed(self._peer)
            for problem in _PROBLEMS:
                self._warnings.clear((problem, self._peer))

    async def _pause(self, *, is_rejected: bool) -> None:
        delay_s = self._backoff.next_s()
        if is_rejected:  # probably a configuration error, so retry slowly
            delay_s = self._options.rejected_retry_ms / 1000
        try:
            async with asyncio.timeout(delay_s):
                await self._retry.wait()
        except TimeoutError:
            return
        self._retry.clear()

    async def _session(self) -> bool:
        """Connect and send until the stream ends. Return True if the handshake was rejected."""
        self._observer.dialled(self._peer)
        self._choose_address()
        try:
            async with self._dialled() as (call, client):
                local = client.transport.get_extra_info("sockname")  # None if already closed
                rejection = await self._run_handshake(call, local[0] if local else "")
                if rejection is None:
                    await self._serve(call, client.flush)
                    return False
        except (_Ended, MalformedMessage, TimeoutError) as error:
            self._unreachable(error)
            return False
        if rejection.kind is RejectionKind.WRONG_RECEIVER:
            self._dialler.try_other_name()
        self._log_rejection(rejection)
        return True

    def _choose_address(self) -> None:
        """Dial the peer's address in the membership or, after a move there failed, its fallback."""
        address = self._handshake.known.peer_address(self._peer)
        may_fall_back = address != self._address and self._fallback not in ("", address)
        self._uses_fallback = may_fall_back and self._attempts // _ATTEMPTS_PER_ADDRESS % 2 == 1
        self._attempts += 1
        self._dialler.move_to(self._fallback if self._uses_fallback else address)

    def _log_rejection(self, rejection: Rejection) -> None:
        """Log a rejected handshake. One that is normal while joining must persist to be logged."""
        lasting, key = self._warnings.lasting, ("dial", self._peer)
        if rejection.is_joining and self._options.asks_to_join:
            if lasting.is_new("joining"):
                self._logger.info("this read replica asked to be added to the cluster")
            lasting.is_long("joining")
        if not rejection.is_joining or lasting.is_long(key):
            self._warnings.warn(key, rejection.text)

    def _unreachable(self, error: Exception) -> None:
        """Count a failed dial. Warn only after several, as nodes never start at once."""
        self._failures += 1
        self._dialler.learn(has_responded=isinstance(error, _TransientRejection))
        why = str(error) or "no response"
        self._logger.debug("cannot reach peer %s: %s", self._peer, why)
        if self._failures >= _FAILURES_BEFORE_WARNING and not self._is_expected_later():
            text = f"cannot reach peer {self._peer_name()}, still trying: {why}"
            self._warnings.warn(("unreachable", self._peer), text, repeat_if_changed=False)

    def _is_expected_later(self) -> bool:
        """Return whether the peer is a new learner that may still be provisioning or restarting."""
        is_long = self._warnings.lasting.is_long(("unreachable", self._peer))
        is_new = not self._was_connected and self._handshake.own_node.is_learner(self._peer)
        return is_new and not is_long

    @asynccontextmanager
    async def _dialled(self) -> AsyncIterator[tuple[ClientCall, Client]]:
        options = self._options
        limits = stream_limits(options)
        wait = keepalive_config(options, options.keepalive_interval_ms)
        try:
            client = await self._dialler.dial(
                lambda: Client(SCHEME, self._address, limits, wait),
                within_s=options.handshake_timeout_ms / 1000,
            )
        except OSError as error:
            raise _Ended(str(error)) from error
        try:
            with _ending():
                self._call = call = client.stream(STREAM_METHOD, metadata=self._metadata)
            call.on_end(self._outbox.wake)
            yield call, client
        finally:
            self._call = self._idle_call = self._uid = None
            self.level_max = self.incarnation = 0
            client.transport.abort()  # the peer may have stopped reading
            await client.close()

    async def _run_handshake(self, call: ClientCall, local_host: str) -> Rejection | None:
        """Return why either side rejects the handshake, or None. Raises _Ended or TimeoutError."""
        options = self._options
        hello = self._handshake.hello(self._peer, self._address)
        hello = replace(
            hello,
            direct_host=direct_host(local_host, options.self_address, options.listen_address),
            listens_at=listens_at(local_host, options.listen_address) if hello.moved_to else "",
        )
        async with asyncio.timeout(options.handshake_timeout_ms / 1000):
            await call.send(encode_hello(hello))
            reply = decode_reply(await _read(call))
        uid = self._handshake.own_node.uid_of(self._peer)
        # Only the node that the membership and DNS name may get a member replaced or removed.
        if self._dialler.is_hinted or self._uses_fallback:
            if reply.member != self._peer or uid not in (None, reply.uid):
                raise _Ended("another node responded at its last known IP address")
            if reply.refusal == RejectionKind.QUARANTINED:
                raise _Ended("the node at its last known IP address is quarantined")
        rejection = self._handshake.check_reply(self._peer, reply)
        if rejection is None:
            self._uid, self.level_max = reply.uid, reply.level_max
            self.incarnation = reply.incarnation
            self.etcd_address, self.release = reply.etcd_address, reply.release
            self._names.learn(self._peer, reply.node_id)
            self._on_member_hosts(reply.member_hosts)
        elif rejection.kind in _TRANSIENT:
            raise _TransientRejection(rejection.text)
        return rejection

    async def _serve(self, call: ClientCall, flush: Flush) -> None:
        """Open the send queue and send messages until the stream ends."""
        started_s = time.monotonic()
        self._failures = self._attempts = 0
        self._was_connected = True
        self._dialler.learn(has_responded=True)
        self._warnings.clear(("dial", self._peer))
        self._warnings.clear(("unreachable", self._peer))
        where = f" at {self.hint}, without a DNS lookup" if self._dialler.is_hinted else ""
        self._logger.info("connected to peer %s%s", self._peer_name(), where)
        self._warn_if_untrusted()
        self._warn_if_fallback_address()
        self._retry.clear()
        self._outbox.open()
        self._observer.connected(self._peer, True)
        try:
            await self._pump(call, flush)
        except _Ended as error:
            self._warnings.warn(("lost", self._peer), f"lost peer {self._peer_name()}: {error}")
        finally:
            self._observer.connected(self._peer, False)
            self._dropped(self._outbox.close(), DropReason.DISCONNECTED)
        if (time.monotonic() - started_s) * 1000 > self._options.reconnect_max_ms:
            self._backoff.reset()

    def _warn_if_untrusted(self) -> None:
        """Warn if the link fell back to plaintext because the peer's certificate is untrusted."""
        if not self._dialler.certificate_error:
            self._warnings.clear(("plain", self._peer))
            return
        text = (
            f"speaking plain text with peer {self._peer_name()}, whose certificate is not trusted: "
            f"{self._dialler.certificate_error}. Fix this before you set PEER_TLS_MODE=required, "
            "which would disconnect the two nodes"
        )
        self._warnings.warn(("plain", self._peer), text)

    def _warn_if_fallback_address(self) -> None:
        """Warn if the peer was reached at its fallback address instead of the membership's."""
        if self._uses_fallback:
            text = (
                f"peer {self._peer_name()} does not respond at its peer address "
                f"{self._handshake.known.peer_address(self._peer)}, but at {self._fallback}. If "
                "that address is mistyped, correct it with `etcdctl member update`"
            )
            self._warnings.warn(("moved", self._peer), text)

    async def _pump(self, call: ClientCall, flush: Flush) -> None:
        """Send queued messages to the peer as the connection accepts them.

        Returns when the link is retired and its queue is empty. Raises _Ended if the stream ends.
        """
        while not call.is_over:
            if call.waiting:  # back-pressure from the peer
                flush()
                await call.drain()
            elif self._outbox:
                messages = self._outbox.take(self._options.frame_bytes_max)
                self._send_frame(call, messages, sys.maxsize)
            elif self._is_retired:
                call.end_sending()
                flush()
                await _end_of(call)
                return
            else:
                flush()
                self._idle_call = call, flush
                await self._outbox.wait()
                self._idle_call = None
        await _end_of(call)
        raise _Ended("the peer ended the stream")

    def _send_frame(self, call: ClientCall, messages: Sequence[Message], bytes_max: int) -> bool:
        """Add ``messages`` to the stream as one frame, unless it would exceed ``bytes_max``.

        Return whether it was added. The caller must then flush the connection.
        """
        notes = () if self._traces is None else self._traces.outgoing(self._peer, messages)
        raw = self._frames.encode(messages, notes)
        if len(raw) > bytes_max:
            return False
        call.connection.outgoing.awake = True  # so that it schedules no flush of its own
        call.push(raw)
        self._observer.sent(self._peer, len(messages), len(raw))
        return True

    def _dropped(self, messages: int, reason: DropReason) -> None:
        if messages:
            self._observer.dropped(self._peer, messages, reason)
        if reason is DropReason.TOO_LARGE:
            self._warnings.warn(
                ("too-large", self._peer),
                f"dropped a message to {self._peer}: it exceeds the limit of "
                f"{self._options.message_bytes_max} bytes for peer messages",
            )

    def _peer_name(self) -> str:
        node_id = self._names.id_of(self._peer)
        return str(self._peer) if node_id is None else f"{self._peer} ({node_id})"


@contextmanager
def _ending() -> Iterator[None]:
    """Re-raise a gRPC error in the ``with`` block as _Ended, which means the peer stream ended."""
    try:
        yield
    except CallFailed as failed:
        drop_traceback(failed)
        raise _Ended(shown(str(failed), REASON_CHARACTERS_MAX)) from failed


async def _read(call: ClientCall) -> bytes:
    """Receive the next message. Raises _Ended if the call has ended."""
    with _ending():
        raw = await call.receive()
    if raw is None:
        raise _Ended("the peer ended the stream")
    return raw


async def _end_of(call: ClientCall) -> None:
    """Wait until the peer ends the call. Raises _Ended if the call failed."""
    with _ending():
        while await call.receive() is not None:
            pass


class LinkSet:
    """The outgoing links of a node, one per peer. Callers must not modify ``by_member``.

    A link that is being closed gets ``linger_s`` to send its queued messages.
    """

    def __init__(self, dial: Callable[[NodeId], OutgoingLink], *, linger_s: float) -> None:
        self._dial = dial
        self._linger_s = linger_s
        self._group: TaskGroup | None = None
        self._tasks: dict[NodeId, Task[None]] = {}  # includes retired links
        self.by_member: dict[NodeId, OutgoingLink] = {}

    def keep(self, members: Collection[NodeId]) -> None:
        """Start links to the ``members`` that have none, and close the links to all others."""
        for member in [linked for linked in self.by_member if linked not in members]:
            self._end(member)
        for member in members:
            if member not in self.by_member:
                self.by_member[member] = self._dial(member)
                self._start(member)

    async def run(self) -> None:
        """Run the links until cancelled."""
        async with TaskGroup() as group:
            self._group = group
            try:
                for member in self.by_member:
                    self._start(member)
                await asyncio.Event().wait()
            finally:
                self._group = None

    def _start(self, member: NodeId) -> None:
        if self._group is None:
            return
        run = _run_after(self._tasks.get(member), self.by_member[member])
        task = self._group.create_task(run, name=f"link to {member}")
        self._tasks[member] = task
        task.add_done_callback(lambda task: self._forget(member, task))

    def _end(self, member: NodeId) -> None:
        link, task = self.by_member.pop(member), self._tasks.get(member)
        if task is None:
            return
        if link.retire():
            asyncio.get_running_loop().call_later(self._linger_s, task.cancel)
        else:
            task.cancel()

    def _forget(self, member: NodeId, task: Task[None]) -> None:
        if self._tasks.get(member) is task:
            del self._tasks[member]


async def _run_after(predecessor: Task[None] | None, link: OutgoingLink) -> None:
    """Run ``link`` after the previous link to the same peer has ended.

    The peer would mistake two concurrent streams for two processes with the same identity.
    """
    if predecessor is not None:
        await asyncio.wait([predecessor])
    await link.run()
