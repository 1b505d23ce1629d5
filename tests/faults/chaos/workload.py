"""Concurrent clients that put, get, compare-and-set and delete a few keys.

A client picks any node, briefly avoids nodes that have failed, and retries failed or unknown
requests with the same request ID. Occasionally it gives up early, or sends one request to two nodes
at once. All results are recorded as a history.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Sequence
from random import Random

from msgspec import Struct

from tests.faults.chaos.calls import METHODS, Call, Outcome, body, outcome_of
from tests.faults.chaos.places import Places
from tests.faults.chaos.rest_client import Broken, NotSent, RestClient, RestResponse
from tests.simulator.linearizability import Kind
from tests.support.wait import eventually_async

KINDS = (Kind.GET, Kind.PUT, Kind.CAS, Kind.DELETE)
WEIGHTS = (4, 4, 3, 1)
CALLS_PER_EPOCH, KEYS_PER_EPOCH = 300, 4  # bounds what the checker has to order
AVOID_S = 1.0  # how long a client avoids a node that failed it
PAUSE_S = 0.05  # between two attempts


class WorkloadOptions(Struct, frozen=True):
    """The number, pace and retry behaviour of the clients."""

    clients: int = 6
    attempts: int = 12
    think_s: float = 0.015
    padding_bytes: int = 0
    give_up: float = 0.05  # share of calls that are never repeated
    twice: float = 0.05  # share of writes that are sent to two nodes at once
    timeout_s: float = 4.0


class Workload:
    """The clients and the history that they record. ``name`` is part of all keys and IDs."""

    def __init__(
        self, places: Places, random: Random, *, name: str, options: WorkloadOptions | None = None
    ) -> None:
        self.calls: list[Call] = []
        self.contradictions: list[str] = []
        self.acknowledged = 0
        self.beside: set[int] = set()  # Revisions created by other clients.
        self._places = places
        self._random = random
        self._name = name
        self._options = options or WorkloadOptions()
        self._seen: dict[str, str] = {}  # The last value seen per key, for compare-and-set.
        self._numbers = itertools.count()
        self._stopping = False
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        for number in range(self._options.clients):
            client = _Client(self, f"c{number}", Random(self._random.random()))
            self._tasks.append(asyncio.create_task(client.run(), name=client.name))

    async def stop(self) -> None:
        """Stop the clients after their current calls have finished."""
        self._stopping = True
        await asyncio.gather(*self._tasks)

    @property
    def is_stopping(self) -> bool:
        return self._stopping

    @property
    def options(self) -> WorkloadOptions:
        return self._options

    @property
    def places(self) -> Places:
        return self._places

    async def progress(self, writes: int, *, within_s: float = 30.0) -> None:
        """Wait until ``writes`` more writes have been acknowledged."""
        target = self.acknowledged + writes

        async def reached() -> bool:
            for task in self._tasks:
                if task.done():
                    task.result()  # a client that failed fails the scenario
            return self.acknowledged >= target

        await eventually_async(f"{writes} more writes are acknowledged", reached, within_s=within_s)

    def longest_pause_s(self) -> float:
        """Return the longest interval between two acknowledged writes."""
        moments = sorted(call.end for call in self.calls if call.changed and call.end is not None)
        return max((after - before for before, after in itertools.pairwise(moments)), default=0.0)

    # --- for the clients ---------------------------------------------------------------

    def next_call(self, client: str, random: Random) -> Call:
        number = next(self._numbers)
        epoch, kind = number // CALLS_PER_EPOCH, random.choices(KINDS, WEIGHTS)[0]
        key = f"{self._name}/{epoch}/{random.randrange(KEYS_PER_EPOCH)}"
        new = f"{client}-{number}" + "." * self._options.padding_bytes
        args: tuple[str, ...] = ()
        if kind is Kind.PUT:
            args = (new,)
        elif kind is Kind.CAS:
            args = (self._seen.get(key, "nothing"), new)
        request_id = f"{self._name}-{number}".replace("/", "-") if kind is not Kind.GET else ""
        call = Call(client, key, kind, args, request_id, asyncio.get_running_loop().time())
        self.calls.append(call)
        return call

    def ended(self, call: Call) -> None:
        call.end = asyncio.get_running_loop().time() if call.outcome.is_definite else None
        if call.outcome is Outcome.OK and call.kind is not Kind.DELETE:
            self._seen[call.key] = call.value if call.value is not None else call.args[-1]
        self.acknowledged += call.changed


class _Client:
    def __init__(self, workload: Workload, name: str, random: Random) -> None:
        self.name = name
        self._workload = workload
        self._random = random
        self._options = workload.options
        self._rest = RestClient(workload.places.clients)
        self._second = RestClient(workload.places.clients)
        self._avoided: dict[int, float] = {}  # until when

    async def run(self) -> None:
        with self._rest, self._second:
            while not self._workload.is_stopping:
                call = self._workload.next_call(self.name, self._random)
                await self._perform(call)
                self._workload.ended(call)
                await asyncio.sleep(self._random.uniform(0, 2 * self._options.think_s))

    async def _perform(self, call: Call) -> None:
        """Send a call with retries and record its outcome.

        A write with an unknown attempt stays unknown unless a later attempt is definite.
        """
        attempts = 1 if self._random.random() < self._options.give_up else self._options.attempts
        unknown = False
        for attempt in range(attempts):
            if attempt:
                await asyncio.sleep(self._random.uniform(0, 2 * PAUSE_S))
            outcome = await self._attempt(call)
            if outcome.is_definite:
                call.outcome = outcome
                return
            unknown |= outcome is Outcome.UNKNOWN
        call.outcome = Outcome.UNKNOWN if unknown and call.is_write else Outcome.FAILED

    async def _attempt(self, call: Call) -> Outcome:
        node = self._choose()
        if not call.is_write or self._random.random() >= self._options.twice:
            return self._learn(call, await self._ask(self._rest, node, call))
        return await self._at_once(call, (node, self._random.choice(self._workload.places.nodes)))

    async def _at_once(self, call: Call, nodes: Sequence[int]) -> Outcome:
        """Send the same request to two nodes at once, and record it if their responses conflict."""
        asked: list[Awaitable[RestResponse | Outcome]] = [
            self._ask(rest, node, call)
            for rest, node in zip((self._rest, self._second), nodes, strict=True)
        ]
        responses = await asyncio.gather(*asked)
        definite = {
            (outcome_of(response), response.body.get("revision"))
            for response in responses
            if isinstance(response, RestResponse) and outcome_of(response).is_definite
        }
        if len(definite) > 1:
            self._workload.contradictions.append(
                f"{call}: two responses to one request: {responses}"
            )
        outcomes = [self._learn(call, response) for response in responses]
        best = (Outcome.OK, Outcome.MISSING, Outcome.MISMATCH, Outcome.UNKNOWN, Outcome.FAILED)
        return next(outcome for outcome in best if outcome in outcomes)

    async def _ask(self, rest: RestClient, node: int, call: Call) -> RestResponse | Outcome:
        try:
            response = await rest.ask(
                node,
                METHODS[call.kind],
                f"/key/{call.key}",
                body(call.kind, call.args),
                request_id=call.request_id,
                timeout_s=self._options.timeout_s,
            )
        except NotSent:
            self._avoid(node)
            return Outcome.FAILED
        except Broken:
            self._avoid(node)
            return Outcome.UNKNOWN
        if not outcome_of(response).is_definite:
            self._avoid(node)
        return response

    @staticmethod
    def _learn(call: Call, answer: RestResponse | Outcome) -> Outcome:
        if isinstance(answer, Outcome):
            return answer
        outcome = outcome_of(answer)
        if outcome.is_definite:
            call.revision = answer.body.get("revision")
            if call.kind is Kind.GET and outcome is Outcome.OK:
                call.value = answer.body["value"]
        return outcome

    # --- node selection ----------------------------------------------------------------

    def _choose(self) -> int:
        now_s = asyncio.get_running_loop().time()
        nodes = self._workload.places.nodes
        good = [node for node in nodes if self._avoided.get(node, 0.0) <= now_s]
        return self._random.choice(good or nodes)

    def _avoid(self, node: int) -> None:
        self._avoided[node] = asyncio.get_running_loop().time() + AVOID_S
