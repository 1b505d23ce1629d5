"""Workers in virtual time, which run the client's own mirror state and recorder plan.

Only the I/O is modelled. A process is a generator that yields how long it waits, or for what. A
request takes effect between two delays, so other processes can run before and after it.
"""

import math
from collections.abc import Callable, Generator
from random import Random
from typing import Any, NamedTuple

from kvorum.client.mirrors import recorder_plan as plan
from kvorum.client.mirrors.mirror_state import typed_state
from kvorum.client.mirrors.validator import Invalid
from kvorum.client.wire.calls import Range
from tests.support.records.store import PREFIX, Store

APPLICATION = ("shop", "v1")
_REREADS_MAX = 50
_STALL_S = (0.5, 2.0)


class Until(NamedTuple):
    """A wait for a condition, which also ends at a time."""

    condition: Callable[[], bool]
    time_s: float = math.inf


type Process = Generator[float | Until, None, Any]


class Outage(Exception):
    """A request failed, before or after it took effect."""


class World:
    """A store, its workers and their clock."""

    def __init__(self, seed: int, *, latency_s: tuple[float, float], value_bytes_max: int) -> None:
        self.random = Random(seed)
        self.store = Store(value_bytes_max)
        self.now_s = 0.0
        self.latency_s = latency_s
        self.failure_rate = 0.0
        self.stall_rate = 0.0
        self.after_write: Callable[[Worker], None] = lambda _: None
        self.workers: list[Worker] = []
        self.writes = 0
        self.epoch = 0
        """How often the records have been replaced or deleted from outside."""
        self.floors: dict[type, int] = {}
        """For each type, the revision of the oldest settings that a new worker may start with."""
        self._waiting: dict[Process, Until] = {}

    def spawn(self, process: Process) -> Process:
        self._waiting[process] = Until(bool, self.now_s)
        return process

    def kill(self, process: Process) -> None:
        self._waiting.pop(process, None)

    def run_for(self, seconds: float) -> None:
        end_s = self.now_s + seconds
        while self._waiting:
            due_s = {
                process: self.now_s if until.condition() else until.time_s
                for process, until in self._waiting.items()
            }
            process = min(due_s, key=due_s.__getitem__)
            if due_s[process] > end_s:
                break
            if int(due_s[process]) > int(self.now_s):
                self.store.expire(due_s[process])
            self.now_s = max(self.now_s, due_s[process])
            self._resume(process)
        self.now_s = end_s

    def _resume(self, process: Process) -> None:
        wait = next(process, None)
        if wait is None:
            self.kill(process)
        elif process in self._waiting:  # Otherwise its worker has just crashed.
            is_delay = not isinstance(wait, Until)
            self._waiting[process] = Until(bool, self.now_s + wait) if is_delay else wait

    def request(self, effect: Callable[[], Any]) -> Process:
        yield from self._travel()
        result = effect()
        yield from self._travel()
        return result

    def _travel(self) -> Process:
        is_stalled = self.random.random() < self.stall_rate
        yield self.random.uniform(*(_STALL_S if is_stalled else self.latency_s))
        if self.random.random() < self.failure_rate:
            raise Outage


class Worker:
    """A mirror with its recorder, as ``kvorum.client.aio.mirror`` and ``recorder`` connect them."""

    def __init__(self, world: World, kind: type) -> None:
        self.kind = kind
        self.state = typed_state(PREFIX, kind, 5, None, None, application=APPLICATION)
        self.record = self.state.record
        self.is_started = False
        self._world = world
        self._store = world.store
        self._recorder_state = plan.RecorderState(self.record)
        self._epoch = world.epoch
        self._must_start = kind in world.store.data.protected
        self._floor = world.floors.get(kind, 0)
        self._has_failed = False
        self._offline_s = 0.0
        self._processes = [world.spawn(self._mirror())]
        world.workers.append(self)

    @property
    def is_undisturbed(self) -> bool:
        """Whether the records have been left to the workers since this one was created."""
        return self._epoch == self._world.epoch

    def crash(self) -> None:
        for process in self._processes:
            self._world.kill(process)
        if self in self._world.workers:
            self._world.workers.remove(self)

    def stop(self) -> None:
        self.crash()
        if self.is_started:
            self._processes = [self._world.spawn(self._flush())]

    def disconnect(self, seconds: float) -> None:
        """End the watch. The mirror reads all keys again after ``seconds``."""
        self._offline_s = seconds

    # --- The mirror ---

    def _mirror(self) -> Process:
        while True:
            try:
                revision = yield from self._read()
            except Outage:
                continue
            if not self.is_started:
                yield from self._start()
            yield from self._watch(revision)

    def _read(self) -> Process:
        store = self._store
        for _ in range(_REREADS_MAX):
            items, revision = yield from self._world.request(
                lambda: (store.settings(), store.data.revision)
            )
            result = self.state.load(items, revision)
            copies = []
            for keys in self.record.copy_ranges if isinstance(result, Invalid) else ():
                parts = yield from self._world.request(lambda keys=keys: store.range(keys))
                copies += [copy.decode() for copy in self.record.newest_copies(parts)]
            if not plan.is_outdated(revision, copies):
                self.state.publish(result, copies)
                is_in_order = self.state.report.verdict.valid_revision <= revision
                assert is_in_order, "a worker uses newer settings than it has read"
                return revision
        raise AssertionError("a worker reads the keys again and again")

    def _start(self) -> Process:
        if not self.state.has_accepted:
            assert not (self._must_start and self.is_undisturbed), "a new worker cannot start"
            self.crash()
            yield math.inf
        if self.is_undisturbed and (revisions := self._revisions_of_value()):
            assert revisions[-1] >= self._floor, "a new worker starts with outdated settings"
        yield from self._proceed(plan.Woken())
        if self.is_undisturbed and not self._has_failed:
            self._store.data.protected.add(self.kind)
        self.is_started = True
        self._processes.append(self._world.spawn(self._recorder()))

    def _watch(self, revision: int) -> Process:
        def has_news() -> bool:
            changes = self._store.changes
            return bool(self._offline_s or (changes and changes[-1].revision > revision))

        while True:
            yield Until(has_news)
            yield self._world.random.uniform(*self._world.latency_s)
            if self._offline_s or revision < self._store.compacted:
                break
            change = next(each for each in self._store.changes if each.revision > revision)
            before = self.state.revision
            self.state.apply([change])
            revision = change.revision
            is_forwards = self.state.revision >= before or not self.is_undisturbed
            assert is_forwards, "a worker's settings move backwards"
        offline_s = self._offline_s
        self._offline_s = 0.0
        yield offline_s

    def _revisions_of_value(self) -> list[int]:
        return self._store.revisions_with(self.state.report.valid.items)

    # --- The recorder ---

    def _recorder(self) -> Process:
        while True:
            yield from self._proceed(plan.Woken())
            report = self.state.report
            yield Until(
                lambda seen=report: self.state.report is not seen, self._recorder_state.check_s
            )

    def _flush(self) -> Process:
        yield from self._proceed(plan.Stopping())
        if self.is_undisturbed and not self._has_failed:
            floors = self._world.floors
            revisions = self._revisions_of_value()
            floors[self.kind] = max([floors.get(self.kind, 0), *revisions[:1]])

    def _proceed(self, outcome: plan.Outcome) -> Process:
        world = self._world
        while True:
            inputs = plan.Inputs(self.state.report, world.now_s, world.random.random())
            self._recorder_state, step = plan.next_step(self._recorder_state, outcome, inputs)
            if isinstance(step, plan.Idle):
                return
            try:
                outcome = yield from self._carry_out(step)
            except Outage:
                self._has_failed = True
                outcome = plan.Failed(is_temporary=True)

    def _carry_out(self, step: plan.Request) -> Process:
        request = self._world.request
        match step:
            case plan.Defer():
                assert self._recorder_state.phase == "running", "a start or a stop defers"
                yield step.delay_s
                return plan.Polled(step, (yield from request(self.stored_verdict)))
            case plan.Read():
                copy = yield from request(self.stored_copy)
                return plan.Found(step, copy, (yield from request(self.stored_verdict)))
            case plan.Renew():
                yield from request(lambda: self._renew(step.renewals))
                return plan.Renewed(step)
            case plan.Write():
                return (yield from request(lambda: self._write(step)))

    def stored_verdict(self) -> Any:
        return self._store.data.keys.get(self.record.verdict_key)

    def stored_copy(self) -> Any:
        return self.record.newest_copy(self._store.range(Range(prefix=self.record.copies)))

    def _renew(self, renewals: list[plan.Renewal]) -> None:
        now_s = self._world.now_s
        for leases, after_s in renewals:
            if now_s - self._store.renewed_s.get(leases[-1], now_s) >= after_s:
                self._store.renewed_s.update(dict.fromkeys(leases, now_s))

    def _write(self, step: plan.Write) -> plan.Outcome:
        if self._store.is_too_large(step.batches[0]):
            assert step.can_shrink, "the record does not fit into the cluster's values"
            return plan.Oversized()
        self._world.writes += 1
        revision = self._store.run(step.batches[0], self._world.now_s)
        self._world.after_write(self)
        return plan.Lost() if revision is None else plan.Wrote(step, revision)
