"""The sync client's use of httpx, for streams and for calls through a user-supplied transport."""

import os
import socket
from collections.abc import Callable, Iterator
from time import monotonic
from typing import ClassVar
from weakref import WeakValueDictionary

import httpx
from httpx_sse import EventSource, ServerSentEvent

from kvorum.client.interruptions import raise_interruption
from kvorum.client.request import Query, Response
from kvorum.client.state import Config
from kvorum.client.sync.pool import ConnectionPool, Deadline, shut_down, time_left_s
from kvorum.client.sync.runtime import greenlet_timeout
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import check_response_size, parse_origin, timeout_failure
from kvorum.client.wire.httpx_support import (
    POOL,
    build_request,
    httpx_failure,
    set_read_timeout,
    to_response,
)
from kvorum.client.wire.retry import NoResponse, Send
from kvorum.util.dns import host_and_port


class _OwnConnections(httpx.BaseTransport):
    """Gives each request its own pool. A shared one scans all its connections for each request."""

    def __init__(self, config: Config) -> None:
        self._tls = config.tls or httpx.create_ssl_context(verify=False)  # Creating one is slow.
        self._socket_file = str(config.socket_file) if config.socket_file else None
        self._in_use: WeakValueDictionary[int, httpx.HTTPTransport] = WeakValueDictionary()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        transport = httpx.HTTPTransport(verify=self._tls, uds=self._socket_file, limits=POOL)
        self._in_use[id(transport)] = transport
        response = transport.handle_request(request)
        response.extensions["kvorum_transport"] = transport  # It is in use as long as the response.
        return response

    def close(self) -> None:
        for reference in self._in_use.valuerefs():  # A copy, which other threads do not change.
            if (transport := reference()) is not None:
                transport.close()


class HttpxAdapter:
    """The httpx client of one process."""

    def __init__(self, config: Config, pool: Callable[[], ConnectionPool]) -> None:
        self._pool = pool
        self._has_transport = config.transport is not None or config.socket_file is not None
        transport = config.transport or _OwnConnections(config)
        self._client = httpx.Client(transport=transport, trust_env=False)

    def exchange(
        self, step: Send, headers: Query, streams: list["OpenStream"]
    ) -> Response | NoResponse:
        """Send one HTTP request through httpx, and return the response or why there was none.

        ``headers`` are the client's default headers. A stream is appended to ``streams`` and left
        open.
        """
        deadline_s = monotonic() + step.total_s
        request = build_request(self._client, step, headers)
        try:
            response = self._send(request, step)
            if isinstance(response, NoResponse):
                return response
            if step.call.is_stream and response.status_code == 200:
                set_read_timeout(request, step.call.read_timeout_s)
                streams.append(OpenStream(to_response(response, step.endpoint), response))
                return streams[-1].head
            try:
                body = _read(response, deadline_s)
            finally:
                response.close()
        except httpx.RequestError as error:
            raise_interruption(error)
            return httpx_failure(error)
        if body is None:
            return timeout_failure(step, has_started=True)
        return to_response(response, step.endpoint, body)

    def _send(self, request: httpx.Request, step: Send) -> httpx.Response | NoResponse:
        """Send a request to the first of the host's IP addresses that accepts a connection.

        The host is resolved here, because httpx would do it without a deadline.
        """
        if self._has_transport:
            return self._client.send(request, stream=True)
        pool, deadline = self._pool(), Deadline(step)
        failure: httpx.TransportError = httpx.ConnectError("the host has no address")
        try:
            for address, connect_s in pool.addresses(step, deadline):
                host, port = host_and_port(address)
                request.url = request.url.copy_with(host=host, port=port)
                left_s = time_left_s(step.read_timeout_s, deadline.at_s)
                request.extensions["timeout"].update(connect=min(connect_s, left_s), read=left_s)
                try:
                    with greenlet_timeout(left_s):  # gevent queues even an IP address for DNS.
                        response = self._client.send(request, stream=True)
                except (httpx.ConnectError, httpx.ConnectTimeout) as error:
                    raise_interruption(error)
                    failure = error
                else:
                    pool.families[parse_origin(step.endpoint).host] = address[0]
                    return response
        except OSError as error:
            raise_interruption(error)
            return pool.connect_failure(step, error)
        raise failure

    def close(self) -> None:
        self._client.close()


def _read(response: httpx.Response, deadline_s: float) -> bytes | None:
    """Read the response body, or return None if that takes past the deadline."""
    body = bytearray()
    for part in response.iter_bytes():
        body += part
        check_response_size(len(body))
        if monotonic() > deadline_s:
            return None
    return bytes(body)


class OpenStream:
    """An open streaming response and its headers, bound to the process that opened it."""

    _inherited: ClassVar[list[object]] = []
    """Streams inherited through a fork. Finalising them would need the parent's locks."""

    def __init__(self, head: Response, response: httpx.Response) -> None:
        self.head = head
        self._response = response
        self._events = EventSource(response).iter_sse()
        self._parts: Iterator[bytes] | None = None
        self._pid = os.getpid()

    @property
    def is_inherited(self) -> bool:
        """Whether the stream was opened by the parent process."""
        return self._pid != os.getpid()

    def leave(self) -> None:
        """Close a forked child's copy of the socket, without affecting the parent's stream."""
        self._inherited.append(self)
        sock = self._socket()
        if sock is not None:
            sock.close()

    def __del__(self) -> None:
        if self.is_inherited:
            self.leave()
        else:
            self._response.close()  # The iterator was abandoned without close().

    def next_event(self) -> ServerSentEvent | None:
        """Return the next server-sent event, or None at the end. Raise ``StreamInterrupted``."""
        try:
            return next(self._events, None)
        except (httpx.RequestError, httpx.StreamError) as error:
            raise_interruption(error)
            raise StreamInterrupted(str(error)) from error

    def next_part(self) -> bytes:
        """Return the next chunk of a raw stream, or b"" at the end. Raise ``StreamInterrupted``."""
        if self._parts is None:
            self._parts = self._response.iter_raw()
        try:
            return next(self._parts, b"")
        except (httpx.RequestError, httpx.StreamError) as error:
            raise_interruption(error)
            raise StreamInterrupted(str(error)) from error

    def interrupt(self) -> None:
        """Wake a thread that is waiting for an event. Any thread may call this.

        Closing a socket does not wake a blocked reader, but shutting it down does.
        """
        sock = self._socket()
        if sock is not None:
            shut_down(sock)

    def close(self) -> None:
        """Close the stream. Only the reading thread may call this."""
        self._response.close()

    def _socket(self) -> socket.socket | None:
        network = self._response.extensions.get("network_stream")
        sock = network.get_extra_info("socket") if network is not None else None
        return sock if isinstance(sock, socket.socket) else None
