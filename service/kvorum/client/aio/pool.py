"""Connections that carry one call after the other, for an event loop."""

import asyncio
import os
import socket
import ssl
from asyncio import Future
from collections import defaultdict, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, cast

from kvorum.client.http import (
    AS_NUMBERS,
    CONNECTING_MAX,
    IDLE_MAX,
    IDLE_S,
    FileName,
    Place,
    Reading,
    broken,
    ended,
    in_turn,
    is_readable,
    out_of_time,
    place_of,
    request_of,
)
from kvorum.client.request import Answer, Query
from kvorum.client.retry import NoAnswer, Send

_WELL_SAID = (ssl.SSLError, socket.gaierror, TimeoutError)
"""Errors whose words are for people; of others asyncio shows the address as Python does."""


class _Line:
    """Connections to one endpoint: how many are being made, which are free, and who waits."""

    def __init__(self) -> None:
        self.connecting = 0
        self.was_reached = False  # by the last attempt
        self.idle: list[_Wire] = []
        self._waiting: deque[Future[None]] = deque()

    @property
    def room(self) -> int:
        """For idle ones."""
        return IDLE_MAX + len(self._waiting) - len(self.idle)

    async def wait(self, connect_s: float) -> None:
        """Until one is free, or may be made.

        Raises ``TimeoutError`` if nobody reaches the endpoint for as long as connecting may take.
        """
        turn = asyncio.get_running_loop().create_future()
        self._waiting.append(turn)
        try:
            async with asyncio.timeout(connect_s):
                await turn
        except BaseException as error:
            if turn.done() and not turn.cancelled():
                self.wake()  # somebody else can use it
            if not isinstance(error, TimeoutError) or not self.was_reached:
                raise

    def wake(self, *, everybody: bool = False) -> None:
        """The next one."""
        while self._waiting:
            turn = self._waiting.popleft()
            if not turn.done():
                turn.set_result(None)
                if not everybody:
                    return


class Wires:
    """Those of one event loop."""

    def __init__(self, trusted: ssl.SSLContext | None, socket_file: FileName) -> None:
        self._trusted = trusted
        self._socket_file = socket_file
        self._lines: dict[str, _Line] = {}
        self._busy: set[_Wire] = set()
        self.families: dict[str, int] = {}
        """The kind of address over which a host answered last."""
        self._resolving = defaultdict[str, ThreadPoolExecutor](
            lambda: ThreadPoolExecutor(CONNECTING_MAX, "kvorum-resolving")
        )
        """Threads for each host: those of the event loop may all be busy for long with the
        caller's, and those of another host with a name server that does not answer."""
        self._is_closed = False

    async def exchange(self, step: Send, headers: Query) -> Answer | NoAnswer:
        """One attempt; ``headers`` are those of all requests."""
        request = request_of(step, headers)
        clock = asyncio.get_running_loop().time
        begun_s = clock()
        line = self._lines.setdefault(step.endpoint, _Line())
        try:
            async with asyncio.timeout(step.silence_s):
                wire = await self._free_wire(line, step)
        except OSError as error:
            is_nobody = not isinstance(error, TimeoutError)
            return broken(error, was_sent=False, is_nobody=is_nobody)
        self._busy.add(wire)
        if self._is_closed:
            wire.close()
        reading = Reading()
        try:
            async with asyncio.timeout_at(begun_s + step.silence_s) as limit:

                def go_on() -> None:
                    limit.reschedule(min(clock() + step.silence_s, begun_s + step.total_s))

                await wire.ask(request, reading, go_on)
        except TimeoutError:
            return out_of_time(step, has_begun=reading.has_begun)
        except OSError as error:
            return ended(error)
        finally:
            self._give_back(line, wire, can_go_on=reading.can_go_on)
        return reading.answer(step.endpoint)

    def close(self) -> None:
        """All of them; those who wait for an answer learn it at once."""
        self._is_closed = True
        for threads in self._resolving.values():
            threads.shutdown(wait=False)
        for line in self._lines.values():
            while line.idle:
                line.idle.pop().close()
            line.wake(everybody=True)
        for wire in tuple(self._busy):
            wire.close()

    async def addresses(self, place: Place) -> list[tuple[int, str, int]]:
        """Kinds, hosts and ports, of the kind that answered last first. Raises ``OSError``."""
        look_up = partial(socket.getaddrinfo, place.host, place.port, type=socket.SOCK_STREAM)
        found = await asyncio.get_running_loop().run_in_executor(
            self._resolving[place.host], look_up
        )
        ordered = in_turn(found, self.families.get(place.host))
        named = [(one[0], *socket.getnameinfo(one[4], AS_NUMBERS)) for one in ordered]
        return [(family, host, int(port)) for family, host, port in named]

    async def _free_wire(self, line: _Line, step: Send) -> "_Wire":
        while (wire := self._take(line)) is None:
            if self._is_closed:
                raise ConnectionError("the client was closed")
            if line.connecting >= CONNECTING_MAX:
                await line.wait(step.connect_s)
                continue
            line.connecting += 1
            try:
                wire = await self._connect(place_of(step.endpoint), step.connect_s)
            except OSError:
                line.was_reached = False
                raise
            else:
                line.was_reached = True
                return wire
            finally:
                line.connecting -= 1
                line.wake()
        return wire

    def _take(self, line: _Line) -> "_Wire | None":
        """One that was used before, and that the node has not closed."""
        now_s = asyncio.get_running_loop().time()
        while line.idle:
            wire = line.idle.pop()
            if now_s - wire.idle_since_s < IDLE_S and wire.can_be_used:
                return wire
            wire.close()
        return None

    async def _connect(self, place: Place, connect_s: float) -> "_Wire":
        """Each address has the whole time."""
        loop = asyncio.get_running_loop()
        options: dict[str, Any] = {}
        if place.is_tls:
            options = {"ssl": self._trusted, "server_hostname": place.host.removesuffix(".")}
        wire: _Wire
        if self._socket_file is not None:
            async with asyncio.timeout(connect_s):
                path = str(self._socket_file)
                _, wire = await loop.create_unix_connection(_Wire, path, **options)
            return wire
        failure = OSError("it has no address")
        for family, host, port in await self.addresses(place):
            try:
                async with asyncio.timeout(connect_s):
                    _, wire = await loop.create_connection(
                        _Wire, host, port, family=family, **options
                    )
            except OSError as error:
                failure = error
            else:
                self.families[place.host] = family
                return wire
        if isinstance(failure, _WELL_SAID) or not failure.errno:
            raise failure
        raise ConnectionError(os.strerror(failure.errno)) from failure

    def _give_back(self, line: _Line, wire: "_Wire", *, can_go_on: bool) -> None:
        self._busy.discard(wire)
        now_s = asyncio.get_running_loop().time()
        while line.idle and now_s - line.idle[0].idle_since_s >= IDLE_S:  # the last is taken first
            line.idle.pop(0).close()
        if can_go_on and not self._is_closed and line.room > 0:
            wire.idle_since_s = now_s
            line.idle.append(wire)
        else:
            wire.close()
        line.wake()  # for this one, or to make another


class _Wire(asyncio.Protocol):
    """One connection."""

    def __init__(self) -> None:
        self.is_open = False
        self.idle_since_s = 0.0
        self._transport: asyncio.Transport | None = None
        self._reading: Reading | None = None
        self._on_part: Callable[[], object] = bool  # nobody is told
        self._answered: Future[None] | None = None

    async def ask(self, request: bytes, reading: Reading, on_part: Callable[[], None]) -> None:
        """Until the answer is complete. Raises ``OSError`` if the connection breaks.

        ``on_part`` is called for each part of it but the last.
        """
        assert self._transport is not None, "it is connected"
        if not self.is_open:
            raise ConnectionError("the connection was closed")
        self._reading, self._on_part = reading, on_part
        self._answered = asyncio.get_running_loop().create_future()
        self._transport.write(request)  # on one that was closed meanwhile it does nothing
        await self._answered

    @property
    def can_be_used(self) -> bool:
        """Whether the last request was sent to its end, and the node has not closed it.

        A busy event loop may not have noticed that yet.
        """
        transport = self._transport
        if not self.is_open or transport is None or transport.is_closing():
            return False
        return not transport.get_write_buffer_size() and not is_readable(
            transport.get_extra_info("socket").fileno()
        )

    def close(self) -> None:
        """Without waiting for the other side."""
        if self._transport is not None:
            self._transport.abort()

    # --- called by the event loop --------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)  # uvloop's have another base
        self.is_open = True

    def data_received(self, data: bytes) -> None:
        if self._reading is None:  # nobody asked
            self.close()
            return
        self._go_on(data)

    def connection_lost(self, error: Exception | None) -> None:
        self.is_open = False
        if error is None:
            self._go_on(b"")
        else:
            self._tell(error)

    def _go_on(self, data: bytes) -> None:
        reading = self._reading
        if reading is None:
            return
        try:
            if data:
                reading.take(data)
            else:
                reading.end()
            if not reading.is_complete:
                self._on_part()
        except Exception as error:  # noqa: BLE001 - whoever waits is to learn of any
            self._tell(error)
        else:
            if reading.is_complete:
                self._tell(None)

    def _tell(self, error: Exception | None) -> None:
        answered, self._answered = self._answered, None
        self._reading, self._on_part = None, bool
        if answered is None or answered.done():
            return
        if error is None:
            answered.set_result(None)
        else:
            answered.set_exception(error)
