"""The sync client's calls through an httpx transport that the user supplied."""

import os
import socket
from time import monotonic
from typing import ClassVar

import httpx

from kvorum.client.interruptions import raise_interruption
from kvorum.client.request import Query, Response
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.sync.pool import shut_down
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import check_response_size, timeout_failure
from kvorum.client.wire.httpx_support import (
    build_request,
    httpx_failure,
    set_read_timeout,
    to_response,
)
from kvorum.client.wire.retry import NoResponse, Send


class HttpxAdapter:
    """The httpx client of one process."""

    def __init__(self, transport: httpx.BaseTransport) -> None:
        self._client = httpx.Client(transport=transport, trust_env=False)

    def exchange(
        self, step: Send, headers: Query, streams: list[OpenStream]
    ) -> Response | NoResponse:
        """Send one HTTP request through httpx, and return the response or why there was none.

        ``headers`` are the client's default headers. A stream is appended to ``streams`` and left
        open.
        """
        deadline_s = monotonic() + step.total_s
        request = build_request(self._client, step, headers)
        try:
            response = self._client.send(request, stream=True)
            if step.call.is_stream and response.status_code == 200:
                set_read_timeout(request, step.call.read_timeout_s)
                streams.append(_HttpxStream(to_response(response, step.endpoint), response))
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


class _HttpxStream(OpenStream):
    _inherited: ClassVar[list[object]] = []
    """Streams inherited through a fork. Finalising them would need the parent's locks."""

    def __init__(self, head: Response, response: httpx.Response) -> None:
        super().__init__(head)
        self._response = response
        self._parts = response.iter_bytes()
        self._pid = os.getpid()

    def next_part(self) -> bytes:
        try:
            return next(self._parts, b"")
        except (httpx.RequestError, httpx.StreamError) as error:
            raise_interruption(error)
            raise StreamInterrupted(str(error)) from error

    @property
    def is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def leave(self) -> None:
        self._inherited.append(self)
        sock = self._socket()
        if sock is not None:
            sock.close()

    def interrupt(self) -> None:
        sock = self._socket()
        if sock is not None:
            shut_down(sock)

    def close(self) -> None:
        self._response.close()

    def __del__(self) -> None:
        if self.is_inherited:
            self.leave()
        else:
            self._response.close()  # The iterator was abandoned without close().

    def _socket(self) -> socket.socket | None:
        network = self._response.extensions.get("network_stream")
        sock = network.get_extra_info("socket") if network is not None else None
        return sock if isinstance(sock, socket.socket) else None
