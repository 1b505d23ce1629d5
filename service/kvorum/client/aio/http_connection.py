"""One HTTP/1.1 connection of the async client."""

import asyncio
import os
import socket
import threading
from asyncio import Future
from contextvars import Context
from math import inf
from typing import Any, cast

from kvorum.client.wire import http
from kvorum.client.wire.http import Deadline, ResponseReader
from kvorum.util.dns import AddrInfo, host_and_port


async def dial(address: AddrInfo, **options: Any) -> Connection:
    _, connection = await asyncio.get_running_loop().create_connection(
        Connection, *host_and_port(address), family=address[0], **options
    )
    return connection


class _ReadBuffer(threading.local):
    """The buffer of all connections of a thread, which parse what they read before they yield.

    asyncio would allocate 256 KiB for each read, which the C library maps and unmaps every time.
    """

    def __init__(self) -> None:
        self.view = memoryview(bytearray(256 << 10))


_buffer = _ReadBuffer()


class Connection(asyncio.BufferedProtocol):
    """A connection that carries one request at a time.

    Its timer outlives a request, and is set again only when it fires or an earlier one is needed.
    A timer for each request would cost more than building the request and parsing the response.
    """

    _transport: asyncio.Transport  # Set before the pool gets the connection.

    def __init__(self) -> None:
        self.is_open = False
        self.idle_since_s = 0.0
        """When the last response was complete, by the loop's clock."""
        self._loop = asyncio.get_running_loop()
        self._reader: ResponseReader | None = None
        self._deadline: Deadline | None = None  # Of the response that is awaited.
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = inf
        self._done: Future[None] | None = None
        self._failure: Exception = ConnectionError("the connection was closed")

    def roundtrip(self, request: bytes, reader: ResponseReader, deadline: Deadline) -> Future[None]:
        """Send a request, and return a future for its response, or for the headers of a stream.

        Both this and the future raise ``OSError``, which is ``TimeoutError`` at the deadline.
        """
        if not self.is_open:
            raise ConnectionError("the connection was closed")
        self._reader, self._deadline = reader, deadline
        done = self._done = self._loop.create_future()
        if deadline.at_s < self._timer_s:
            self._set_timer(deadline.at_s)
        self._transport.write(request)  # A no-op if the transport has just closed.
        return done

    def _set_timer(self, at_s: float) -> None:
        self._stop_timer()
        # An empty context, because the timer would keep the caller's variables in memory.
        self._timer = self._loop.call_at(at_s, self._on_timer, context=Context())
        self._timer_s = at_s

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._timer_s = None, inf

    def _on_timer(self) -> None:
        fired_s, deadline = self._timer_s, self._deadline
        self._stop_timer()
        if deadline is None:
            return
        if deadline.at_s > fired_s:
            self._set_timer(deadline.at_s)
        else:
            self.close()
            self._complete(TimeoutError())

    async def receive(self) -> None:
        """Wait until the reader has taken more of a stream. Raise ``OSError`` if it breaks."""
        if self._reader is None or self._transport.is_closing():
            raise self._failure
        self._done = self._loop.create_future()
        self._transport.resume_reading()
        await self._done

    def can_be_used(self, *, polls: bool) -> bool:
        """Return whether the last request was fully sent, and the node has not closed its end.

        With ``polls``, it also asks the socket, because a busy event loop may not have noticed yet.
        """
        transport = self._transport
        if not self.is_open or transport.is_closing() or transport.get_write_buffer_size():
            return False
        return not (polls and http.is_readable(transport.get_extra_info("socket").fileno()))

    def close(self) -> None:
        """Close the connection without waiting for the peer. Reset it if a request is pending."""
        if self._reader is not None and not self._transport.is_closing():
            http.reset_on_close(self._transport.get_extra_info("socket"))
        self._transport.abort()

    def close_copy(self) -> None:
        """In a child that has just been forked, close only its copy of the socket.

        The transport belongs to the parent's event loop, and will close the descriptor's number
        when it is collected. So that number gets an unconnected socket.
        """
        if not self._transport.is_closing():
            with socket.socket() as unconnected:
                number = self._transport.get_extra_info("socket").fileno()
                os.dup2(unconnected.fileno(), number, inheritable=False)

    # --- asyncio.BufferedProtocol callbacks --------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass.
        self.is_open = True

    def get_buffer(self, _size_hint: int) -> memoryview:
        return _buffer.view

    def buffer_updated(self, size_bytes: int) -> None:
        if self._reader is None:  # Unsolicited data.
            self.close()
            return
        self._feed(_buffer.view[:size_bytes])

    def connection_lost(self, error: Exception | None) -> None:
        self.is_open = False
        self._stop_timer()
        if error is None:
            self._feed(b"")
        else:
            self._complete(error)

    def _feed(self, data: bytes | memoryview) -> None:
        reader = self._reader
        if reader is None:
            return
        try:
            if data:
                reader.take(data)
            else:
                reader.end()
        except Exception as error:  # noqa: BLE001 - passed on to the waiting call
            self._complete(error)
        else:
            if reader.is_complete:
                self.idle_since_s = self._loop.time()
                self._complete(None)
            elif reader.is_streaming:
                self._deadline = None  # The stream limits each of its reads.
                if not self._wake(None):
                    self._transport.pause_reading()  # This bounds what a slow consumer buffers.
            elif self._deadline is not None:
                self._deadline.extend(self._loop.time())

    def _complete(self, error: Exception | None) -> None:
        self._reader, self._deadline = None, None
        self._failure = error or self._failure
        self._wake(error)

    def _wake(self, error: Exception | None) -> bool:
        """Wake the task that is waiting for data, and return whether there was one."""
        done, self._done = self._done, None
        if done is None or done.done():
            return False
        if error is None:
            done.set_result(None)
        else:
            done.set_exception(error)
        return True
