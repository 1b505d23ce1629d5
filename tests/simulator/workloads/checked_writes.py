"""The workload of writes that running mirrors check, and the checks of its invariants.

1. An instance is asked on top of a state that the store really had, and that has every write that
   was acknowledged before the checked one began.
2. A write is refused only if an instance has refused it, and is then never executed.
3. A write that is reported as accepted is one that an instance has accepted.
4. No write, question or listing stays behind, and a new instance is asked through every node.

Instances move between nodes, freeze, answer slowly, and lose answers. Callers cancel their writes.
One application follows the keys of the basic clients, so the linearizability check covers the
queues too.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import copy_context
from functools import partial

from kvorum.errors import KvorumError, OutcomeUnknown
from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.api import CHECK_MODE, CheckedOutcome, MirrorsQuery, SettingsRejected
from kvorum.node.mirrors.directory import EXPIRY_S
from kvorum.node.service import KvService
from kvorum.schemas.checks import Answer, CheckMode, CheckState, Edit, Question, StepResult
from kvorum.schemas.instances import Hello, Progress, Ticket
from kvorum.schemas.verdicts import VERDICT, record_folder
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.sim_clients import Machine, Process
from tests.simulator.workloads.base import Workload

_PREFIX = "checked/"
_KEYS = [b"checked/%d" % number for number in range(4)]
_COUNTER = b"checked/count"
_TYPO = b'"typo'
_DELAY_S = 0.002
_POLL_S = 0.05

type _Keys = dict[bytes, bytes]


def _is_valid(keys: _Keys) -> bool:
    return not any(value.startswith(_TYPO) for value in keys.values())


def _edited(keys: _Keys, edits: list[Edit]) -> _Keys:
    changed = keys | {edit.key: edit.value for edit in edits}
    return {key: value for key, value in changed.items() if value is not None}


class _Session:
    """One stream of an instance. Its events arrive in order, after a constant delay."""

    def __init__(self, prefix: str, release: str) -> None:
        record = f"{record_folder(prefix, 'app')}{VERDICT}{release}/"
        self.hello = Hello(prefix, "host", 1, Progress(), record=record, checks=True)
        self.events: asyncio.Queue[tuple[Ticket | Question, int]] = asyncio.Queue()
        self.keys: _Keys = {}
        self.ticket = ""
        self.opened = asyncio.Event()
        self.is_over = False
        self._loop = asyncio.get_running_loop()
        self._context = copy_context()

    async def next_question(self) -> tuple[Question, int]:
        while True:
            event, revision = await self.events.get()
            if isinstance(event, Question):
                return event, revision
            self.ticket = event.ticket
            self.opened.set()

    async def serve(self, service: KvService) -> None:
        """Hold the stream on a node, and pass each event on with that node's revision."""
        mirrors = service.mirrors
        with suppress(KvorumError):
            instance = await mirrors.open_stream(self.hello)
            try:
                while instance.is_open and not self.is_over:
                    with suppress(TimeoutError):
                        async with asyncio.timeout(0.3):
                            event = await mirrors.next_event(instance)
                        if event is not None:
                            deliver = partial(self.events.put_nowait, (event, service.revision))
                            self._loop.call_later(_DELAY_S, deliver, context=self._context)
            finally:
                mirrors.close_stream(instance)


class CheckedWrites(Workload):
    def start(self) -> None:
        self._acknowledged = 0
        self._began_at: dict[bytes, int] = {}  # by value: the revision that was acknowledged then
        self._said: dict[bytes, set[CheckState]] = {}
        self._bases: list[tuple[_Keys, int, int]] = []  # with the bounds of their revision
        self._tasks: set[asyncio.Task[None]] = set()
        for release in ("v1", "v1", "v2"):
            self.add_client(partial(self._run_instance, _PREFIX, release), pause_s=0.1)
        self.add_client(partial(self._run_instance, "k", "v1"), pause_s=0.3)
        for _ in range(2):
            self.add_client(self._put, self._put, self._transact, self._cancel, pause_s=0.3)
        self.add_client(self._increment, self._burst, self._list, self._repair, pause_s=0.6)

    async def finish(self) -> None:
        """Require that a new instance refuses a typo through every node."""
        prefix = "checked-last/"
        session, machines = _Session(prefix, "v1"), self.cluster.machines
        home = next(machine for machine in machines if machine.node is not None)
        assert home.node is not None
        self._open(session, home)
        answering = asyncio.ensure_future(self._answer_at_once(session, home.node))
        await session.opened.wait()
        for node in self.cluster.running:
            # Its link to the holder may still be opening, and the announcement follows that.
            for _ in range(round(EXPIRY_S / _POLL_S)):
                if node.service.is_followed(prefix.encode()):
                    break
                await asyncio.sleep(_POLL_S)
            value = b'%s %s"' % (_TYPO, self.new_id().encode())
            with suppress(SettingsRejected):
                outcome = await node.service.put(self.new_id(), f"{prefix}a".encode(), value)
                raise WrongAnswer(f"{node.id} has not asked a running instance: {outcome}")
        session.is_over = True
        answering.cancel()

    def is_settled(self) -> bool:
        return all(node.member.kv.mirrors.is_idle for node in self.cluster.running)

    def check(self, oracle: Oracle) -> None:
        for keys, oldest, newest in self._bases:
            states = (self._state_at(oracle, at) for at in range(newest, oldest - 1, -1))
            if keys not in states:
                raise WrongAnswer(
                    f"an instance was asked on top of {keys}, which the store did not have "
                    f"between the revisions {oldest} and {newest}"
                )

    @staticmethod
    def _state_at(oracle: Oracle, revision: int) -> _Keys:
        values = {key: oracle.value_at(key, revision) for key in (*_KEYS, _COUNTER)}
        return {key: value for key, value in values.items() if value is not None}

    # --- Instances ---

    def _open(self, session: _Session, machine: Machine) -> None:
        process = machine.node
        if process is not None:
            process.gate.call_soon(self._start_serving, session, process.service)

    def _start_serving(self, session: _Session, service: KvService) -> None:
        task = self.loop.create_task(session.serve(service))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _run_instance(self, prefix: str, release: str) -> None:
        session, machine = _Session(prefix, release), self.machine()
        self._open(session, machine)
        with suppress(TimeoutError):
            async with asyncio.timeout(self.random.uniform(1, 6)):
                await self._answer_all(session, machine, is_reliable=prefix != _PREFIX)
        session.is_over = True

    async def _answer_at_once(self, session: _Session, holder: Process) -> None:
        """Answer without the clients' line, on which some requests arrive late."""
        while True:
            event, revision = await session.next_question()
            answer = Answer(session.ticket, event.number, self._judge(session, event, revision))
            holder.gate.call_soon(holder.service.mirrors.answer, answer)

    async def _answer_all(self, session: _Session, home: Machine, *, is_reliable: bool) -> None:
        while True:
            event, revision = await session.next_question()
            accident = 1.0 if is_reliable else self.random.random()
            machine = home if is_reliable or self.random.random() < 0.7 else self.machine()
            if accident < 0.03:
                self.counts["frozen instances"] += 1
                await asyncio.sleep(self.random.uniform(0.5, 3))
            elif accident < 0.08:
                self.counts["slow checks"] += 1
                await self._send(Answer(session.ticket, event.number), machine)
                await asyncio.sleep(self.random.uniform(0.3, 2.5))
            results = self._judge(session, event, revision)
            if 0.08 <= accident < 0.13:
                self.counts["lost answers"] += 1
            else:
                await self._send(Answer(session.ticket, event.number, results), machine)

    async def _send(self, answer: Answer, machine: Machine) -> None:
        async def post(service: KvService) -> None:
            service.mirrors.answer(answer)

        with suppress(KvorumError):
            await self.call(post, machine)

    def _judge(self, session: _Session, question: Question, revision: int) -> list[StepResult]:
        keys = session.keys = _edited({} if question.is_whole else session.keys, question.stored)
        values = [edit.value or b"" for step in question.steps for edit in step]
        if values and session.hello.prefix == _PREFIX:
            oldest = max(self._began_at.get(value, 0) for value in values)
            self._bases.append((keys, oldest, revision))
            self.counts["groups of several writes"] += len(question.steps) > 1
        results = []
        for step in question.steps:
            before, keys = keys, _edited(keys, step)
            state = CheckState.REFUSED if _is_valid(before) else CheckState.INVALID
            results.append(StepResult(CheckState.ACCEPTED if _is_valid(keys) else state))
            for edit in step:
                self._said.setdefault(edit.value or b"", set()).add(results[-1].state)
            if results[-1].state is CheckState.REFUSED:
                keys = before
        return results

    # --- Writers ---

    def _value(self) -> bytes:
        start = _TYPO if self.random.random() < 0.25 else b'"fine'
        value = b'%s %s"' % (start, self.new_id().encode())
        self._began_at[value] = self._acknowledged
        return value

    async def _write(
        self,
        ask: Callable[[KvService, str], Awaitable[Outcome]],
        values: tuple[bytes, ...] = (),
        machine: Machine | None = None,
    ) -> None:
        """Send a write that stores one of ``values``, and compare its result with the answers."""
        mode: CheckMode | None = self.random.choice((None, None, None, "wait"))

        async def checked(service: KvService, request_id: str) -> Outcome:
            with CHECK_MODE.set(mode):
                try:
                    outcome = await ask(service, request_id)
                except SettingsRejected:
                    self._note(CheckState.REFUSED, values)
                    raise
            if isinstance(outcome, CheckedOutcome):
                self._note(outcome.check.state, values)
            return outcome

        if (outcome := await self.write(checked, machine)) is not None:
            self._acknowledged = max(self._acknowledged, outcome.revision)

    def _note(self, state: CheckState, values: tuple[bytes, ...]) -> None:
        self.counts[f"checks: {state}"] += 1
        is_answer = state not in (CheckState.UNCHECKED, CheckState.SKIPPED)
        if is_answer and values and not any(state in self._said.get(one, ()) for one in values):
            raise WrongAnswer(f"{values} is reported as {state}, which no instance has said")

    async def _put(self, machine: Machine | None = None) -> None:
        key, value = self.random.choice(_KEYS), self._value()
        await self._write(lambda service, id_: service.put(id_, key, value), (value,), machine)

    async def _burst(self) -> None:
        machine = self.machine()
        await asyncio.gather(*(self._put(machine) for _ in range(4)))

    async def _transact(self) -> None:
        tested, key = self.random.sample(_KEYS, 2)
        then, orelse = self._value(), self._value()
        exists = Compare(tested, Field.VERSION, Relation.GREATER, 0)
        first, second = (PutOp(key, then), DeleteOp(tested)), (PutOp(key, orelse),)
        await self._write(lambda kv, id_: kv.write(id_, [exists], first, second), (then, orelse))

    async def _increment(self) -> None:
        await self._write(lambda service, id_: service.increment(id_, _COUNTER, 1))

    async def _repair(self) -> None:
        """Delete the typos that were stored unchecked, so that later ones are refused again."""
        everything = DeleteOp(_KEYS[0], _KEYS[-1] + b"\0")
        await self._write(lambda service, id_: service.write(id_, (), [everything]))

    async def _cancel(self) -> None:
        key, value, after_s = self.random.choice(_KEYS), self._value(), self.random.random() / 30

        async def give_up(service: KvService, request_id: str) -> Outcome:
            try:
                async with asyncio.timeout(after_s):
                    return await service.put(request_id, key, value)
            except TimeoutError:
                self.counts["cancelled writes"] += 1
                raise OutcomeUnknown("the caller has left", request_id=request_id) from None

        await self._write(give_up, (value,))

    async def _list(self) -> None:
        query = MirrorsQuery(prefix_range(_PREFIX.encode()), self._acknowledged, wait_s=0.1)
        if (found := await self.attempt(lambda service: service.mirrors.find(query))) is not None:
            self.counts["listed instances"] += sum(len(group.instances) for group in found.groups)
