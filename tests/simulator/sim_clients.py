"""Simulated clients that concurrently put, compare-and-set, delete and read single keys.

A write without a response is retried under the same request ID at a random node. Values are unique,
so each read identifies the write that it observed.
"""

import asyncio
from asyncio import AbstractEventLoop, Future
from collections.abc import Callable, Sequence
from contextvars import copy_context
from random import Random
from typing import Protocol

from msgspec import Struct

from kvorum.errors import InvalidRequest, KvorumError, OutcomeUnknown, Rejected
from kvorum.mvcc.commands import CompareAndSet
from kvorum.mvcc.types import Outcome
from kvorum.node.authenticator import Authenticator
from kvorum.node.service import KvService
from kvorum.node.types import ReadResult
from tests.simulator.history import ANSWERS, History, Read
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import Gate

type Ask[T] = Callable[[KvService], Future[T]]


class Unreachable(Rejected):
    """The node is not running, so the request was never received."""


class ConnectionLost(OutcomeUnknown):
    """The node exited during the request, or the client timed out."""


class Process(Protocol):
    """A running node, as clients see it."""

    @property
    def gate(self) -> Gate: ...
    @property
    def service(self) -> KvService: ...
    @property
    def guard(self) -> Authenticator: ...
    @property
    def is_leader(self) -> bool: ...

    def when_gone(self, tell: Callable[[], None]) -> None:
        """Call ``tell`` when the process exits."""


class Machine(Protocol):
    """A machine on which a node may be running."""

    @property
    def name(self) -> str: ...
    @property
    def node(self) -> Process | None: ...


class ClientOptions(Struct, frozen=True, kw_only=True):
    """The client workload. ``pause_s`` is the mean time between two calls of one client."""

    clients: int = 4
    coordinators: int = 2
    contenders: int = 0
    guests: int = 0  # Clients that share one authenticated user.
    keys: int = 4
    pause_s: float = 0.5
    patience_s: float = 2.5
    attempts_max: int = 5
    value_bytes: int = 0  # Values are padded to this length.
    stale: float = 0.1  # The fraction of calls that are stale reads.
    probe: float = 0.5  # The probability of a read right after an acknowledged write.
    both: float = 0.05  # The fraction of writes sent to two nodes at once.
    delay_s: tuple[float, float] = (0.0001, 0.002)  # One-way latency between client and node.
    late: float = 0.0  # The fraction of requests that arrive long after their sender gave up.
    late_s: float = 8.0  # The longest time from the sender's timeout to their arrival.


class Line:
    """The connection between clients and nodes. It loses no messages, but some arrive late.

    A kernel keeps retransmitting a request after its sender has timed out and closed the socket,
    and a proxy can hold one for as long.
    """

    def __init__(self, loop: AbstractEventLoop, random: Random, options: ClientOptions) -> None:
        self._loop = loop
        self._random = random
        self._options = options
        self._context = copy_context()  # Belongs to no node's process.

    async def call[T](self, machine: Machine, ask: Ask[T]) -> T:
        """Call ``ask`` with the service of the node on ``machine``, and return its result.

        Raises :class:`Rejected` if the request was definitely not applied, and
        :class:`OutcomeUnknown` if it may have been.
        """
        await asyncio.sleep(self._delay_s())
        process = machine.node
        if process is None:
            raise Unreachable(f"{machine.name} is not up")
        response: Future[T] = self._loop.create_future()
        process.when_gone(lambda: self._later(_fail, response, _lost()))
        if held_s := self.held_s(self._options.patience_s):
            process.gate.call_later(held_s, self._serve, process, ask, response)
        else:
            process.gate.call_soon(self._serve, process, ask, response)
        try:
            async with asyncio.timeout(self._options.patience_s):
                return await response
        except TimeoutError:
            raise _lost() from None

    def held_s(self, timeout_s: float) -> float:
        """Return how long the network holds the next request: usually 0, or beyond its timeout."""
        options = self._options
        if options.late and self._random.random() < options.late:
            return timeout_s + self._random.random() * options.late_s
        return 0.0

    def _serve[T](self, process: Process, ask: Ask[T], response: Future[T]) -> None:
        """Handle a request inside the node's process."""
        try:
            result = ask(process.service)
        except KvorumError as error:
            self._later(_fail, response, error)
            return

        def pass_on(done: Future[T]) -> None:
            if done.cancelled():
                return
            if (error := done.exception()) is None:
                self._later(_succeed, response, done.result())
            else:
                self._later(_fail, response, error)

        result.add_done_callback(pass_on)

    def _later(self, do: Callable[..., None], *args: object) -> None:
        self._loop.call_later(self._delay_s(), do, *args, context=self._context)

    def _delay_s(self) -> float:
        return self._random.uniform(*self._options.delay_s)


def _lost() -> ConnectionLost:
    return ConnectionLost("no response", request_id="")


def _succeed[T](response: Future[T], value: T) -> None:
    if not response.done():
        response.set_result(value)


def _fail[T](response: Future[T], error: BaseException) -> None:
    if not response.done():
        response.set_exception(error)


class Actor:
    """The base class of simulated clients, which make sequential calls to random machines."""

    def __init__(self, name: str, machines: Sequence[Machine], line: Line, random: Random) -> None:
        self.name = name
        self.stopping = False
        self._machines = machines
        self._line = line
        self._random = random
        self._loop = asyncio.get_running_loop()
        self._count = 0

    async def run(self) -> None:
        """Make calls until ``stopping`` is set."""

    async def _call[T](self, ask: Ask[T]) -> T:
        """Send a request to a random machine with :meth:`Line.call`."""
        return await self._line.call(self._random.choice(self._machines), ask)

    async def _try[T](self, ask: Ask[T]) -> T | None:
        """Send a request to a random machine. Return None on an error or an unknown outcome."""
        try:
            return await self._call(ask)
        except Rejected, OutcomeUnknown, InvalidRequest:
            return None

    def _new_id(self) -> str:
        self._count += 1
        return f"{self.name}-{self._count}"


class Client(Actor):
    """A client that reads and writes single keys and records the results in a history."""

    def __init__(
        self,
        name: str,
        machines: Sequence[Machine],
        line: Line,
        options: ClientOptions,
        history: History,
        *,
        random: Random,
        trace: Trace,
    ) -> None:
        super().__init__(name, machines, line, random)
        self._options = options
        self._history = history
        self._trace = trace
        self._last_seen: dict[str, bytes] = {}

    async def run(self) -> None:
        """Make random calls until ``stopping`` is set, then finish the current one."""
        while not self.stopping:
            await asyncio.sleep(self._random.expovariate(1 / self._options.pause_s))
            await self.call_once()

    async def call_once(self) -> None:
        random = self._random
        key = f"k{random.randrange(self._options.keys)}"
        self._count += 1
        if random.random() < self._options.stale:
            await self._read_stale(key)
            return
        kind = random.choice((Kind.GET, Kind.GET, Kind.PUT, Kind.PUT, Kind.CAS, Kind.DELETE))
        if kind is Kind.GET:
            await self._get(key)
        else:
            await self._write(kind, key)

    # --- Reads ---

    async def _get(self, key: str, machine: Machine | None = None) -> None:
        start = self._loop.time()
        request_id = f"{self._request_id()}-get"
        machine = machine or self._random.choice(self._machines)
        try:
            result = await self._line.call(
                machine, lambda service: service.get(request_id, key.encode())
            )
        except (Rejected, OutcomeUnknown) as error:
            self._trace_call(machine, "get", key, type(error).__name__)
            return
        value = _value(result)
        found = Answer.MISSING if value is None else value
        if value is not None:
            self._last_seen[key] = value
        end, revision = self._loop.time(), result.revision
        self._history.add_read(Operation(self.name, key, Kind.GET, (), found, start, end, revision))
        self._trace_call(machine, "get", key, found, result.revision)

    def _some_leader(self) -> Machine | None:
        """Return a random machine whose node claims to lead, if any, or at random None.

        Reading from such nodes catches stale reads from a deposed leader.
        """
        leaders = [m for m in self._machines if m.node is not None and m.node.is_leader]
        return self._random.choice(leaders) if leaders and self._random.random() < 0.7 else None

    async def _read_stale(self, key: str) -> None:
        request_id = self._request_id()
        machine = self._random.choice(self._machines)

        def ask(service: KvService) -> Future[ReadResult]:
            done: Future[ReadResult] = self._loop.create_future()
            done.set_result(service.get_stale(request_id, key.encode()))
            return done

        try:
            result = await self._line.call(machine, ask)
        except Rejected, OutcomeUnknown:
            return
        self._history.reads.append(Read(key, _value(result), result.revision))

    # --- Writes ---

    async def _write(self, kind: Kind, key: str) -> None:
        request_id, args = self._request_id(), self._args(kind, key)
        ask = _asker(request_id, kind, key.encode(), args)
        start = self._loop.time()
        outcome, unsure = await self._send_with_retries(ask, kind, key, args)
        if outcome is not None:
            response, end, revision = ANSWERS[outcome.status], self._loop.time(), outcome.revision
            operation = Operation(self.name, key, kind, args, response, start, end, revision)
            self._history.add_write(request_id, operation)
            if response is Answer.OK and args:
                self._last_seen[key] = args[-1]
            if self._random.random() < self._options.probe:
                await self._get(key, self._some_leader())
        elif unsure:
            operation = Operation(self.name, key, kind, args, Answer.UNKNOWN, start, None)
            self._history.add_write(request_id, operation)
        else:
            self._history.refused.append(request_id)

    async def _send_with_retries(
        self, ask: Ask[Outcome], kind: Kind, key: str, args: tuple[bytes, ...]
    ) -> tuple[Outcome | None, bool]:
        """Send a write with retries. Return its outcome or None, and whether it is unknown."""
        random, unsure = self._random, False
        machine = random.choice(self._machines)
        for _ in range(self._options.attempts_max):
            try:
                outcome = await self._send(machine, ask)
            except (Rejected, OutcomeUnknown) as error:
                unsure = unsure or isinstance(error, OutcomeUnknown)
                self._trace_call(machine, kind, key, *args, type(error).__name__)
            else:
                self._trace_call(machine, kind, key, *args, outcome.status.name, outcome.revision)
                return outcome, False
            if random.random() < 0.2:
                break
            machine = random.choice(self._machines)
            await asyncio.sleep(random.random() * 0.3)
        return None, unsure

    async def _send(self, machine: Machine, ask: Ask[Outcome]) -> Outcome:
        """Send a write to one node, or sometimes to two, whose outcomes must then be equal."""
        if self._random.random() >= self._options.both:
            return await self._line.call(machine, ask)
        other = self._random.choice(self._machines)
        responses = await asyncio.gather(
            self._line.call(machine, ask), self._line.call(other, ask), return_exceptions=True
        )
        outcomes = [response for response in responses if isinstance(response, Outcome)]
        if outcomes:
            assert all(outcome == outcomes[0] for outcome in outcomes), "one outcome per id"
            return outcomes[0]
        errors = [response for response in responses if isinstance(response, BaseException)]
        raise next((e for e in errors if not isinstance(e, Rejected)), errors[0])

    def _args(self, kind: Kind, key: str) -> tuple[bytes, ...]:
        new = f'"{self.name}-{self._count:=<{self._options.value_bytes}}"'.encode()
        if kind is Kind.PUT:
            return (new,)
        if kind is Kind.CAS:
            return (self._last_seen.get(key, b'"never"'), new)
        return ()

    def _request_id(self) -> str:
        return f"{self.name}-{self._count}"

    def _trace_call(self, machine: Machine, *facts: object) -> None:
        if self._trace.is_on:
            self._trace.tell(self.name, f"at {machine.name}:", *facts)


def _asker(request_id: str, kind: Kind, key: bytes, args: tuple[bytes, ...]) -> Ask[Outcome]:
    def ask(service: KvService) -> Future[Outcome]:
        if kind is Kind.PUT:
            return service.put(request_id, key, *args)
        if kind is Kind.CAS:
            return service.propose(CompareAndSet(request_id, key, args[0], args[1]))
        return service.delete(request_id, key)

    return ask


def _value(result: ReadResult) -> bytes | None:
    return result.record.value if result.record else None
