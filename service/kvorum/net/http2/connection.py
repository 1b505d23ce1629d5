"""The parts of an HTTP/2 connection that servers and clients share.

:class:`Connection` is the state machine and does no I/O: bytes go into ``receive``, and the frames
to send accumulate in ``outgoing``. :class:`ConnectionProtocol` connects it to an asyncio transport.
Section numbers refer to RFC 9113.
"""

import asyncio
import socket
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Any, Final, cast

from kvorum.net.http2 import frames
from kvorum.net.http2.calls import (
    CONNECTION_WINDOW_BYTES,
    HEADER_LIST_BYTES,
    CallFailed,
    KeepaliveConfig,
    Limits,
    Status,
)
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, FrameReader, Setting, StreamFailed
from kvorum.net.http2.stream import Outgoing, Stream
from kvorum.util.compiling import mypyc_attr

_SETTINGS_EFFORT = 100
_RESET_EFFORT = 9
_SMALL_UPDATE_BYTES = 1024
_ABANDONED_MAX = 256


class Connection(FrameReader):
    """Tracks streams and windows, and handles control frames. Subclasses handle headers."""

    def __init__(self, outgoing: Outgoing, limits: Limits, clock: Callable[[], float]) -> None:
        super().__init__(limits.effort_max, clock)
        self.outgoing = outgoing
        self.limits = limits
        self.stream_window_bytes = limits.stream_window_bytes
        self.streams: dict[int, Stream[Any]] = {}
        self.last_stream_id = 0  # the highest stream ID that the client has used
        self._abandoned: dict[int, None] = {}  # the streams that this side reset most recently
        self.held_bytes = 0
        self._settled_id = 0  # the highest stream ID at `_settled_s`
        self._settled_s = -inf
        self._consumed_bytes = 0  # since the last WINDOW_UPDATE

    def open(self, settings: dict[Setting, int]) -> None:
        """Send the initial SETTINGS, and enlarge the connection's receive window."""
        common = {
            Setting.INITIAL_WINDOW_SIZE: self.stream_window_bytes,
            Setting.MAX_HEADER_LIST_SIZE: HEADER_LIST_BYTES,
        }
        more = CONNECTION_WINDOW_BYTES - frames.WINDOW_BYTES
        self.outgoing.add(frames.settings(settings | common) + frames.window_update(0, more))

    def going_away(self, last_stream_id: int) -> None:
        """Handle GOAWAY: the peer will not process streams after ``last_stream_id``."""

    def pong(self, payload: bytes) -> None:
        """Handle the acknowledgement of a PING."""

    def fail(self, failed: ConnectionFailed) -> None:
        """Send GOAWAY with the error that is closing the connection."""
        self.outgoing.add(frames.go_away(self.last_stream_id, failed.code, failed.text))

    def lost(self) -> None:
        """End all calls, because the connection has been closed."""
        streams, self.streams = self.streams, {}
        for stream in streams.values():
            stream.release()
            stream.ended(None)

    def abandon(self, stream_id: int, code: ErrorCode) -> None:
        self.outgoing.add(frames.reset(stream_id, code))
        self._abandoned[stream_id] = None
        if len(self._abandoned) > _ABANDONED_MAX:
            del self._abandoned[next(iter(self._abandoned))]

    def has_abandoned(self, stream_id: int) -> bool:
        return stream_id in self._abandoned

    def end_stream(self, stream_id: int, code: ErrorCode) -> None:
        self.abandon(stream_id, code)
        stream = self.streams.pop(stream_id, None)
        if stream is not None:
            stream.release()
            stream.ended(code)

    def hold(self, more: int) -> None:
        if more > 0 and self.held_bytes + more > self.limits.held_bytes_max:
            text = "too many bytes of incomplete or unread requests on this connection"
            raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
        self.held_bytes += more

    def data(self, stream_id: int, flags: int, payload: bytes) -> None:
        size = len(payload)
        self._consumed_bytes += size
        if self._consumed_bytes > CONNECTION_WINDOW_BYTES // 2:
            self.outgoing.add(frames.window_update(0, self._consumed_bytes))
            self._consumed_bytes = 0
        if flags & frames.PADDED:
            payload = frames.without_padding(frames.PADDED, payload)
        end_stream = bool(flags & frames.END_STREAM)
        if not payload and not end_stream:
            self.spend(1)
        stream = self.streams.get(stream_id)
        if stream is None:
            self.check_known(stream_id)
            self.spend(1)
            if not self.has_abandoned(stream_id):
                raise StreamFailed(ErrorCode.STREAM_CLOSED, "DATA on a closed stream")
        else:
            stream.data(payload, size, end_stream=end_stream)

    def control(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        if kind not in (frames.WINDOW_UPDATE, frames.RST_STREAM):
            self.spend(1)
        match kind:  # unknown types are extensions, and are ignored (§5.5)
            case frames.WINDOW_UPDATE:
                self._window_update(stream_id, payload)
            case frames.PING:
                self._ping(stream_id, flags, payload)
            case frames.RST_STREAM:
                self._reset(stream_id, payload)
            case frames.SETTINGS:
                self._settings(stream_id, flags, payload)
            case frames.GOAWAY:
                self._go_away(stream_id, payload)
            case frames.PRIORITY:
                _check_priority(stream_id, payload)
            case frames.PUSH_PROMISE | frames.CONTINUATION:
                text = f"unexpected frame of type {kind}"
                raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, text)

    def check_known(self, stream_id: int) -> None:
        """Fail the connection if a frame refers to a stream that was never opened (§5.1)."""
        if stream_id > self.last_stream_id or stream_id % 2 == 0:
            text = f"frame on idle stream {stream_id}"
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, text)

    def _reset(self, stream_id: int, payload: bytes) -> None:
        """Handle RST_STREAM.

        Rapid resets count toward the flood limit. Once per second, the streams that exist are
        exempted, so that a client can cancel any number of watches together.
        """
        _check_size("RST_STREAM", payload, 4)
        stream = self.streams.pop(stream_id, None)
        if stream is None:
            self.check_known(stream_id)
            self.spend(1)
            return
        stream.release()
        stream.ended(_error_code(payload))
        now_s = self.clock()
        if now_s - self._settled_s >= 1:
            self._settled_id, self._settled_s = self.last_stream_id, now_s
        if stream_id > self._settled_id:
            self.spend(_RESET_EFFORT)

    def _settings(self, stream_id: int, flags: int, payload: bytes) -> None:
        _check_stream("SETTINGS", stream_id, on_stream=False)
        if flags & frames.ACK:
            _check_size("SETTINGS ACK", payload, 0)
            return
        self.spend(_SETTINGS_EFFORT)
        self.apply_settings(frames.read_settings(payload))
        self.outgoing.add(frames.frame(frames.SETTINGS, frames.ACK, 0))

    def apply_settings(self, settings: dict[int, int]) -> None:
        """Validate and apply the peer's SETTINGS (§6.5.2)."""
        frame_bytes = settings.get(Setting.MAX_FRAME_SIZE, frames.FRAME_BYTES)
        if not frames.FRAME_BYTES <= frame_bytes < 1 << 24:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"bad MAX_FRAME_SIZE {frame_bytes}")
        if Setting.MAX_FRAME_SIZE in settings:
            self.outgoing.frame_bytes = frame_bytes
        if settings.get(Setting.ENABLE_PUSH, 0) > 1:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "ENABLE_PUSH must be 0 or 1")
        window_bytes = settings.get(Setting.INITIAL_WINDOW_SIZE)
        if window_bytes is not None:
            self.outgoing.set_stream_window(window_bytes)

    def _ping(self, stream_id: int, flags: int, payload: bytes) -> None:
        _check_stream("PING", stream_id, on_stream=False)
        _check_size("PING", payload, 8)
        if flags & frames.ACK:
            self.pong(payload)
        else:
            self.outgoing.add(frames.frame(frames.PING, frames.ACK, 0, payload))

    def _go_away(self, stream_id: int, payload: bytes) -> None:
        _check_stream("GOAWAY", stream_id, on_stream=False)
        if len(payload) < 8:
            raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "truncated GOAWAY")
        self.going_away(frames.NUMBER.unpack_from(payload)[0] & frames.STREAM_ID_MAX)

    def _window_update(self, stream_id: int, payload: bytes) -> None:
        _check_size("WINDOW_UPDATE", payload, 4)
        size = frames.NUMBER.unpack(payload)[0] & frames.WINDOW_BYTES_MAX
        if size < _SMALL_UPDATE_BYTES:  # a flood of large updates overflows the window instead
            self.spend(1)
        if stream_id == 0:
            if size == 0:
                raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE of 0 bytes")
            self.outgoing.increase_window(None, size)
            return
        stream = self.streams.get(stream_id)
        if stream is None:
            self.check_known(stream_id)
        elif size == 0:
            raise StreamFailed(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE of 0 bytes")
        else:
            self.outgoing.increase_window(stream, size)


def _check_priority(stream_id: int, payload: bytes) -> None:
    """Validate a PRIORITY frame. Its content is deprecated and ignored (§5.3.2)."""
    _check_stream("PRIORITY", stream_id, on_stream=True)
    if len(payload) != 5:
        raise StreamFailed(ErrorCode.FRAME_SIZE_ERROR, "PRIORITY must have 5 bytes")


def _check_stream(what: str, stream_id: int, *, on_stream: bool) -> None:
    if bool(stream_id) != on_stream:
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"{what} on stream {stream_id}")


def _check_size(what: str, payload: bytes, size: int) -> None:
    if len(payload) != size:
        text = f"{what} has {len(payload)} bytes, expected {size}"
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, text)


def _error_code(payload: bytes) -> ErrorCode:
    """Parse the error code of RST_STREAM. Unknown codes become INTERNAL_ERROR (§7)."""
    try:
        return ErrorCode(frames.NUMBER.unpack(payload)[0])
    except ValueError:
        return ErrorCode.INTERNAL_ERROR


# --- I/O ------------------------------------------------------------------------------------------

_RECHECK_S: Final = 0.01
"""The delay before a timeout is final. If this process stalled, the reply may be waiting unread."""


class Keepalive:
    """Detects a dead peer by sending a PING when the connection is idle.

    Create it inside the event loop. The owner must set ``last_activity_s`` to the loop's time
    whenever the peer shows activity.
    """

    def __init__(
        self,
        keepalive: KeepaliveConfig,
        send_ping: Callable[[], None],
        on_timeout: Callable[[], None],
    ) -> None:
        self._keepalive_config = keepalive
        self._send_ping = send_ping
        self._on_timeout = on_timeout
        self._loop = loop = asyncio.get_running_loop()
        self.last_activity_s = loop.time()
        self._ping_sent_s = 0.0
        self._timer = loop.call_later(keepalive.idle_s, self._check)

    def _check(self) -> None:
        now_s = self._loop.time()
        idle_s, timeout_s = self._keepalive_config
        left_s = self.last_activity_s + idle_s - now_s
        if left_s <= 0:
            if self._ping_sent_s <= self.last_activity_s:
                self._ping_sent_s = now_s
                self._send_ping()
            left_s = self._ping_sent_s + timeout_s - now_s
            if left_s <= 0:
                self._timer = self._loop.call_later(_RECHECK_S, self._check_timeout)
                return
        self._timer = self._loop.call_later(min(left_s, idle_s), self._check)

    def _check_timeout(self) -> None:
        if self.last_activity_s < self._ping_sent_s:
            self._on_timeout()
        else:
            self._check()

    def stop(self) -> None:
        self._timer.cancel()


READ_CHUNK_BYTES: Final = 32 << 10
"""The input to process per loop iteration. This is several hundred short calls."""
TCP_USER_TIMEOUT_S: Final = 60
"""The kernel closes the connection if the peer acknowledges or accepts nothing for this long."""
TCP_KEEPALIVE_S: Final = 15
"""The interval between TCP keepalive probes on an idle connection."""

_KEEPALIVE_PING: Final = frames.frame(frames.PING, 0, 0, b"silence?")


@mypyc_attr(allow_interpreted_subclasses=True)
class ConnectionProtocol[Core: Connection](asyncio.Protocol):
    """An asyncio protocol that feeds a :class:`Connection` in chunks and batches its writes.

    ``connection`` is None until both sides are known to speak HTTP/2.
    """

    def __init__(self, keepalive: KeepaliveConfig | None = None) -> None:
        """Send PINGs as ``keepalive`` says. Without it, only TCP keepalive detects a dead peer."""
        self.loop = asyncio.get_running_loop()
        self._keepalive_config = keepalive
        self._keepalive: Keepalive | None = None
        self.transport = cast("asyncio.Transport", None)  # until connection_made
        self.outgoing = Outgoing(self._flush_soon)
        self.connection: Core | None = None
        self._unread = b""  # input for later loop iterations, from `_unread_at` on
        self._unread_at = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        _enable_tcp_keepalive(transport.get_extra_info("socket"))

    def keep_alive(self) -> None:
        """Start the keepalive PINGs, if configured. Call it once the peer speaks HTTP/2."""
        if self._keepalive_config is not None:
            ping = partial(self.outgoing.add, _KEEPALIVE_PING)
            self._keepalive = Keepalive(self._keepalive_config, ping, self.transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's name
        """End all calls, and break reference cycles: old objects are rarely garbage-collected."""
        if self._keepalive is not None:
            self._keepalive.stop()
            self._keepalive = None
        self._unread = b""
        if self.connection is not None:
            self.connection.lost()
        self.outgoing.lost()

    def pause_writing(self) -> None:
        """Stop reading while the peer is not reading, so that responses do not pile up."""
        self.outgoing.is_writable = False
        self.transport.pause_reading()

    def resume_writing(self) -> None:
        self.outgoing.is_writable = True
        if self._keepalive is not None:  # the peer is reading, so it is alive
            self._keepalive.last_activity_s = self.loop.time()
        if not self._unread:
            self.transport.resume_reading()
        self.outgoing.flush_soon()

    def data_received(self, data: bytes) -> None:
        if self._keepalive is not None:
            self._keepalive.last_activity_s = self.loop.time()
        if self._unread:  # some transports deliver more data after pause_reading
            self._unread += data
        elif len(data) > READ_CHUNK_BYTES:
            self._unread = data
            self.transport.pause_reading()
            self._read_chunk()
        else:
            self._receive(data)

    def _read_chunk(self) -> None:
        """Process one chunk of a large read, and schedule the next for a later loop iteration."""
        if self.transport.is_closing():
            return
        at = self._unread_at
        chunk = self._unread[at : at + READ_CHUNK_BYTES]
        self._unread_at += len(chunk)
        if self._unread_at < len(self._unread):
            self.loop.call_soon(self._read_chunk)
        else:
            self._unread, self._unread_at = b"", 0
            if self.outgoing.is_writable:
                self.transport.resume_reading()
        self._receive(chunk)

    def _receive(self, data: bytes) -> None:
        connection = self.connection
        assert connection is not None, "both speak HTTP/2"
        self.outgoing.awake = True  # frames added while receiving are flushed below
        try:
            connection.receive(data)
        except ConnectionFailed as failed:
            connection.fail(failed)
            self.flush()
            self.transport.close()
        else:
            self.flush()

    def _flush_soon(self) -> None:
        self.loop.call_soon(self.flush)

    def flush(self) -> None:
        """Write all pending frames with a single call to the transport."""
        outgoing = self.outgoing
        outgoing.awake = False
        if not (outgoing.frames or outgoing.waiting_bytes):
            return
        data = outgoing.take()
        if data and not self.transport.is_closing():
            try:
                if isinstance(data, bytes):
                    self.transport.write(data)
                else:
                    self.transport.writelines(data)
            except RuntimeError:
                # If a dial is cancelled just as it succeeds, uvloop closes the transport, but
                # neither marks it as closing nor notifies the protocol.
                self.connection_lost(None)
        if outgoing.waiting_bytes and outgoing.has_more:
            outgoing.flush_soon()


def _enable_tcp_keepalive(connection: socket.socket | None) -> None:
    """Have the kernel close the connection if the peer disappears or stops reading."""
    if connection is None or connection.family not in {socket.AF_INET, socket.AF_INET6}:
        return
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (
        ("TCP_KEEPIDLE", TCP_KEEPALIVE_S),
        ("TCP_KEEPINTVL", TCP_KEEPALIVE_S),
        ("TCP_USER_TIMEOUT", TCP_USER_TIMEOUT_S * 1000),
    ):
        option = getattr(socket, name, None)  # not available on every platform
        if option is not None:
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
