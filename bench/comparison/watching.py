"""Measure the latency from a put to its watch event.

Puts start on a fixed schedule without waiting for earlier ones, and their values carry a sequence
number. Latency counts from the scheduled time, even if no connection was free. Watchers are spread
evenly over the keys. Every event must arrive exactly once.
"""

import asyncio
import gc
import time
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import cast

import uvloop
from msgspec import Struct

from bench.clusters.systems import HOST, System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import WrongDataError
from bench.load.connections import Connection
from bench.load.dialects import Dialect, number_value
from bench.report.results import Measure, Row, share

WATCHERS = 1000
CONNECTIONS = 64
"""The number of connections that send puts."""
VALUE_BYTES = 256
SETTLE_S = 10.0
"""How long to wait for outstanding events after the last put."""
PACE_S = 0.001
_TOGETHER = 100
"""The number of watches that are opened concurrently."""
_MARK = b'"value":"'


class Events:
    """An incremental parser that extracts sequence numbers from a watch stream."""

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self._rest = b""

    def feed(self, data: bytes) -> list[int]:
        found = []
        data = self._rest + data
        place = data.find(_MARK)
        size = self._dialect.number_bytes
        while place >= 0 and place + len(_MARK) + size <= len(data):
            start = place + len(_MARK)
            found.append(self._dialect.number_of(data[start : start + size]))
            place = data.find(_MARK, start)
        self._rest = data[place:] if place >= 0 else data[-len(_MARK) + 1 :]
        return found


class Arrivals:
    """The sequence numbers and arrival times of the events of all watchers."""

    def __init__(self, expected: int) -> None:
        self._expected = expected
        self.log: list[tuple[int, float]] = []
        self.complete = asyncio.Event()

    def add(self, number: int, at_s: float) -> None:
        self.log.append((number, at_s))
        if len(self.log) >= self._expected:
            self.complete.set()

    async def settle(self) -> None:
        """Wait up to ``SETTLE_S`` for the outstanding events."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self.complete.wait(), SETTLE_S)


class Watcher(asyncio.Protocol):
    """A connection that watches one key and records its events."""

    def __init__(self, dialect: Dialect, key: str, arrivals: Arrivals) -> None:
        self._dialect = dialect
        self._key = key
        self._arrivals = arrivals
        self._events = Events(dialect)
        self._head = b""
        self.opened: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.transport.write(self._dialect.watch(self._key))

    def data_received(self, data: bytes) -> None:
        now_s = time.monotonic()
        if not self.opened.done():
            self._head += data
            if self._dialect.watch_opened in self._head:
                self.opened.set_result(None)
        for number in self._events.feed(data):
            self._arrivals.add(number, now_s)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.opened.done():
            self.opened.set_exception(exc or ConnectionError(f"no watch: {self._head.decode()}"))


type Send = Callable[[int], Awaitable[None]]
"""A function that sends the put with a sequence number and raises unless it succeeds."""


class Puts:
    """A put schedule in which put ``number`` is due ``number / per_s`` seconds after the start."""

    def __init__(self, per_s: float) -> None:
        self._per_s = per_s
        self._waiting: deque[int] = deque()
        self._free: list[Send] = []
        self.due_s: list[float] = []

    async def run(self, senders: Sequence[Send], count: int) -> None:
        """Send ``count`` puts, one at a time per sender, and wait for all responses."""
        self._free = list(senders)
        start_s = time.monotonic()
        async with asyncio.TaskGroup() as sending:
            while len(self.due_s) < count:
                due = min(count, int((time.monotonic() - start_s) * self._per_s) + 1)
                for number in range(len(self.due_s), due):
                    self.due_s.append(start_s + number / self._per_s)
                    self._waiting.append(number)
                while self._waiting and self._free:
                    sending.create_task(self._send(self._free.pop()))
                await asyncio.sleep(PACE_S)

    async def _send(self, send: Send) -> None:
        """Send the queued puts sequentially, then mark the sender as free."""
        while self._waiting:
            await send(self._waiting.popleft())
        self._free.append(send)


def _sender(connection: Connection, dialect: Dialect, keys: Sequence[str]) -> Send:
    async def send(number: int) -> None:
        value = number_value(number, VALUE_BYTES)
        done = await connection.send(dialect.put(keys[number % len(keys)], value))
        if done.status != 200:
            raise RuntimeError(f"a put returned {done.status}")

    return send


class Delivery(Struct, frozen=True):
    """The latencies of one run, from a put's scheduled time to the arrival of each event."""

    p50_ms: float
    p99_ms: float
    longest_ms: float


type Deliver = Callable[[System, int, float, float], Coroutine[None, None, Delivery]]


async def deliver(system: System, keys: int, per_s: float, seconds: float) -> Delivery:
    """Measure watch latency with watchers and puts on the leader. Raises ``WrongDataError``."""
    names = [f"watched/{number:05}" for number in range(keys)]
    port = system.port(system.cluster.leader())
    count, puts = int(per_s * seconds), Puts(per_s)

    async def run(arrivals: Arrivals) -> None:
        watchers = await _open(system, port, names, arrivals)
        connections = [await Connection.open(port) for _ in range(CONNECTIONS)]
        await puts.run(
            [_sender(connection, system.dialect, names) for connection in connections], count
        )
        await arrivals.settle()
        for connection in connections:
            connection.close()
        for watcher in watchers:
            assert watcher.transport is not None, "it was opened"
            watcher.transport.close()

    return await delivered(system, puts, keys, count, run)


async def delivered(
    system: System,
    puts: Puts,
    keys: int,
    count: int,
    run: Callable[[Arrivals], Awaitable[None]],
) -> Delivery:
    """Call ``run`` and compute its latencies.

    Raises ``WrongDataError`` unless events match puts.
    """
    watchers = Counter(number % keys for number in range(WATCHERS))
    expected = Counter({number: watchers[number % keys] for number in range(count)})
    arrivals = Arrivals(expected.total())
    gc.collect()
    gc.freeze()  # Keep this process's GC pauses out of the measurement.
    await run(arrivals)
    gc.unfreeze()
    arrived = Counter(number for number, _ in arrivals.log)
    if arrived != expected:
        raise WrongDataError(
            f"{system.name}: {arrived.total()} events instead of {expected.total()}"
        )
    took_ms = [1000 * (at_s - puts.due_s[number]) for number, at_s in arrivals.log]
    return Delivery(share(took_ms, 0.5), share(took_ms, 0.99), max(took_ms))


async def _open(
    system: System, port: int, names: Sequence[str], arrivals: Arrivals
) -> list[Watcher]:
    loop = asyncio.get_running_loop()
    watchers: list[Watcher] = []

    async def open_watcher(number: int) -> None:
        key = names[number % len(names)]
        _, watcher = await loop.create_connection(
            lambda: Watcher(system.dialect, key, arrivals), HOST, port
        )
        await watcher.opened
        watchers.append(watcher)

    for first in range(0, WATCHERS, _TOGETHER):
        await asyncio.gather(*(open_watcher(first + number) for number in range(_TOGETHER)))
    return watchers


@dataclass(frozen=True)
class Watching:
    """A benchmark step with ``WATCHERS`` watchers on ``keys`` keys and puts at a fixed rate."""

    group: str
    keys: int
    puts_per_s: float
    load: str = "put to event"
    deliver: Deliver = deliver
    setup: Setup = Setup()  # noqa: RUF009 - it is frozen

    @property
    def at(self) -> str:
        keys = "1 key" if self.keys == 1 else f"{self.keys:,} keys"
        return f"{WATCHERS:,} watchers, {keys}, {self.puts_per_s:,.0f} puts/s"

    @property
    def title(self) -> str:
        return f"{self.load}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return effort.rounds * 2 * (effort.seconds + 2.0)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        found: dict[str, list[Delivery]] = {name: [] for name in pair.systems}
        for _ in range(pair.effort.rounds):
            for name, system in pair.systems.items():
                run = self.deliver(system, self.keys, self.puts_per_s, pair.effort.seconds)
                found[name].append(uvloop.run(run))
        for name, deliveries in found.items():
            last = deliveries[-1]
            pair.progress.found(f"{name} p50 {last.p50_ms:.1f} ms, p99 {last.p99_ms:.1f} ms")
        picked: dict[Measure, dict[str, list[float]]] = {
            "p50 ms": {name: [run.p50_ms for run in runs] for name, runs in found.items()},
            "p99 ms": {name: [run.p99_ms for run in runs] for name, runs in found.items()},
            "longest ms": {name: [run.longest_ms for run in runs] for name, runs in found.items()},
        }
        return [Row(self.load, self.at, measure, of) for measure, of in picked.items()]
