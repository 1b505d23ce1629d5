"""Simulated watchers, which record their events and resume on other nodes.

A session ends with the node's process, and events in flight may then be lost, as on a real
connection. The watcher resumes from the revision after the last one that it received.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from contextvars import copy_context
from random import Random

from kvorum.errors import Compacted, KvorumError, WatchEnded
from kvorum.node.kv.watches.feed import Change, Selector
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.service import KvService
from tests.simulator.sim_clients import Machine, Process
from tests.simulator.told import Seen
from tests.simulator.trace import Trace

AWAY_S_MAX = 8.0
"""The longest pause between two sessions."""

_DELAY_S = (0.0001, 0.002)


class Watcher:
    """A client that watches ``wanted`` from revision 1 until the simulation ends.

    It prefers the ``home`` machine, and reconnects after ``session_s`` seconds on average.
    """

    def __init__(
        self,
        name: str,
        wanted: Selector,
        machines: Sequence[Machine],
        *,
        home: Machine | None,
        session_s: float,
        random: Random,
        trace: Trace,
    ) -> None:
        self.name = name
        self.wanted = wanted
        self.seen: list[Seen] = []
        self.gaps: list[tuple[int, int]] = []
        self.endings: Counter[str] = Counter()
        self.progress = 0
        """Every revision up to this one was received or is recorded in ``gaps``."""
        self.may_read_slowly = True
        """Whether some sessions pause between batches, which can take minutes for a backlog."""
        self._machines = machines
        self._home = home
        self._session_s = session_s
        self._random = random
        self._trace = trace
        self._loop = asyncio.get_running_loop()
        self._context = copy_context()
        self._session = 0

    async def run(self) -> None:
        """Open one watch session after another until cancelled."""
        while True:
            await asyncio.sleep(self._random.uniform(*_DELAY_S))
            machine = self._machine()
            if machine.node is not None:
                await self._watch_at(machine.node)
            away_s = AWAY_S_MAX if self._random.random() < 0.1 else 0.5
            await asyncio.sleep(self._random.random() * away_s)

    def _machine(self) -> Machine:
        home = self._home
        if home is not None and home.node is not None and self._random.random() < 0.9:
            return home
        return self._random.choice(self._machines)

    async def _watch_at(self, process: Process) -> None:
        """Watch on one node until it exits, the watch ends or a random time has passed."""
        self._session += 1
        ended = self._loop.create_future()

        def end() -> None:
            if not ended.done():
                ended.set_result(None)

        process.when_gone(end)
        process.gate.call_soon(self._serve, process.service, self._session, end)
        await asyncio.wait([ended], timeout=self._random.expovariate(1 / self._session_s))
        self._session += 1

    def _serve(self, service: KvService, session: int, end: Callable[[], None]) -> None:
        """Start a task on the node that streams watch events, and call ``end`` after it."""
        task = self._loop.create_task(self._pump(service, session))
        # Delay the end of the session until its last events have arrived.
        task.add_done_callback(
            lambda _: self._loop.call_later(2 * _DELAY_S[1], end, context=self._context)
        )

    async def _pump(self, service: KvService, session: int) -> None:
        try:
            keys, puts, deletes = self.wanted.keys, self.wanted.puts, self.wanted.deletes
            watch = service.watch(keys, from_revision=self.progress + 1, puts=puts, deletes=deletes)
        except Compacted as error:
            self._later(self._miss, session, error.oldest_revision)
            return
        except KvorumError:
            return
        try:
            await self._pass_on(watch, session)
        except WatchEnded as ended:
            self.endings[ended.reason] += 1
            self._trace.tell(self.name, "watch ends:", ended.reason, ended.resume_revision)
            if ended.reason == "compacted":
                self._later(self._miss, session, ended.resume_revision)
        finally:
            watch.close()

    async def _pass_on(self, watch: Watch, session: int) -> None:
        slow = self._random.random() < 0.2
        while self._session == session:
            changes = await watch.next(0.5)
            self._later(self._take, session, changes, watch.progress)
            if slow and self.may_read_slowly:
                await asyncio.sleep(self._random.random() * 2)

    def _later(self, do: Callable[..., None], *args: object) -> None:
        # A constant delay keeps the messages of a connection in order.
        self._loop.call_later(_DELAY_S[1], do, *args, context=self._context)

    def _take(self, session: int, changes: Sequence[Change], progress: int) -> None:
        if session != self._session:
            return
        for change in changes:
            new = [(e.key, e.record.value if e.record else None) for e in change.events]
            self.seen.append(Seen(change.revision, tuple(new)))
        self.progress = max(self.progress, progress)

    def _miss(self, session: int, oldest: int) -> None:
        """Record that the watcher missed the revisions before ``oldest`` due to compaction."""
        if session == self._session and oldest > self.progress + 1:
            self.gaps.append((self.progress + 1, oldest))
            self.progress = oldest - 1
