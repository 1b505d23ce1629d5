"""Seeded scenarios for the recorder. Each raises ``AssertionError`` if a promise is broken.

The workers check the guarantee whenever one starts (:mod:`.world`). This module adds the accidents,
and checks the records whenever they have had time to settle.
"""

from copy import deepcopy
from dataclasses import dataclass

import msgspec

from kvorum.client import txn
from kvorum.client.mirrors.mirror_record import VERDICT_TTL_S, Batch
from kvorum.client.mirrors.recorder_plan import CHECK_S, RETRY_S
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import Fields
from kvorum.schemas.verdicts import RECORDS, StoredVerdict
from tests.support.records.store import PREFIX
from tests.support.records.world import Worker, World

ROUNDS = 8
WORKERS_MAX = 6
HERD = 40
_MARGIN_S = 5.0
_MARGIN_AFTER_STALLS_S = 25.0
"""After a slow request, a worker defers for up to 19 s."""


@dataclass
class Web:
    rate: int
    password: str = ""


@dataclass
class Job:
    batch: int = 10
    password: str = ""


KINDS = (Web, Job)


class Accidents:
    """Rounds of changes and faults, each followed by a quiet time and a check of the records."""

    def __init__(self, seed: int) -> None:
        value_bytes_max = 400 if seed % 2 else 1 << 20  # Below 400, a copy needs several writes.
        self._world = World(seed, latency_s=(0.001, 0.05), value_bytes_max=value_bytes_max)
        self._random = self._world.random
        self._store = self._world.store
        self._backup = deepcopy(self._store.data)
        self._serial = 0
        self._checked_epoch = 0

    def play(self) -> None:
        self._write(rate=1, password="first")
        for kind in KINDS * 2:
            Worker(self._world, kind)
        for _ in range(ROUNDS):
            self._play_round()
            self._settle()
            self._check_records()
        self._world.run_for(VERDICT_TTL_S + _MARGIN_S)
        self._check_records()

    def _play_round(self) -> None:
        weights = {
            self._change: 4,
            self._break: 3,
            self._fix: 2,
            self._start: 4,
            self._stop: 1.5,
            self._crash: 0.5,
            self._disconnect: 1,
            self._hide_change: 1,
            self._compact: 0.5,
            self._back_up: 0.7,
            self._restore: 0.3,
            self._delete_records: 0.1,
        }
        self._world.failure_rate = self._random.choice((0, 0, 0.05))
        self._world.stall_rate = self._random.choice((0, 0.2))
        self._world.after_write = self._interrupt
        for action in self._random.choices(list(weights), list(weights.values()), k=12):
            action()
            self._world.run_for(self._random.choice((0, 0.01, 0.05, 0.2, 1)))

    def _interrupt(self, writer: Worker) -> None:
        """Now and then, let an accident happen between two writes of a worker."""
        chance = self._random.random()
        if chance < 0.05:
            writer.crash()
        elif chance < 0.07:
            self._back_up()
        elif chance < 0.08:
            self._restore()

    def _settle(self) -> None:
        """Wait as long as a repair may take: until a check if the records were replaced."""
        margin_s = _MARGIN_AFTER_STALLS_S if self._world.stall_rate else _MARGIN_S
        self._world.failure_rate = 0
        self._world.stall_rate = 0
        self._world.after_write = lambda _: None
        is_disturbed = self._checked_epoch != self._world.epoch
        if is_disturbed and self._store.has_reused_revisions:
            # A late write can name a lost revision that the cluster has reached again. That cannot
            # be told from a newer verdict, so only the next change repairs the record.
            self._world.run_for(margin_s)
            self._write(password="repairs")
        self._world.run_for((CHECK_S if is_disturbed else RETRY_S) + margin_s)
        self._checked_epoch = self._world.epoch

    # --- Accidents ---

    def _write(self, **values: object) -> None:
        writes = [
            txn.delete(PREFIX + name) if value is None else txn.put(PREFIX + name, value)
            for name, value in values.items()
        ]
        self._store.run(Batch([], writes), self._world.now_s)

    def _change(self) -> None:
        self._serial += 1
        changes = {"rate": self._serial, "batch": self._serial, "password": f"{self._serial:x>300}"}
        name = self._random.choice(list(changes))
        self._write(**{name: changes[name]})

    def _break(self) -> None:
        self._write(**self._random.choice(({"rate": "5O"}, {"rate": None}, {"batch": "5O"})))

    def _fix(self) -> None:
        self._serial += 1
        self._write(rate=self._serial, batch=self._random.choice((None, self._serial)))

    def _start(self) -> None:
        if len(self._world.workers) >= WORKERS_MAX:
            self._stop()
        Worker(self._world, self._random.choice(KINDS))

    def _some_workers(self) -> list[Worker]:
        return self._random.sample(self._world.workers, min(len(self._world.workers), 1))

    def _stop(self) -> None:
        for worker in self._some_workers():
            worker.stop()

    def _crash(self) -> None:
        for worker in self._some_workers():
            worker.crash()

    def _disconnect(self) -> None:
        for worker in self._some_workers():
            worker.disconnect(self._random.uniform(0.01, 0.5))

    def _hide_change(self) -> None:
        """Make a valid change and an invalid one, of which some workers see only the second."""
        for worker in self._world.workers:
            if self._random.random() < 0.5:
                worker.disconnect(0.05)
        self._fix()
        self._break()

    def _compact(self) -> None:
        self._store.compacted = self._store.data.revision

    def _back_up(self) -> None:
        self._backup = deepcopy(self._store.data)

    def _restore(self) -> None:
        reuses_revisions = self._random.random() < 0.5
        self._store.restore(self._backup, self._world.now_s, reuses_revisions=reuses_revisions)
        self._disturb()
        for worker in self._world.workers:
            worker.disconnect(self._random.uniform(0.01, 1))

    def _delete_records(self) -> None:
        self._store.run(Batch([], [txn.delete_range(prefix=RECORDS)]), self._world.now_s)
        self._store.data.protected.clear()
        self._disturb()

    def _disturb(self) -> None:
        self._world.epoch += 1
        self._world.floors.clear()

    # --- Checks ---

    def _check_records(self) -> None:
        for worker in self._world.workers:
            self._check_verdict(worker)
            self._check_copy(worker)

    def _check_verdict(self, worker: Worker) -> None:
        item = worker.stored_verdict()
        assert item is not None, "a running type has no verdict"
        verdict = msgspec.json.decode(item.raw, type=StoredVerdict)
        settings = self._store.settings()
        assert verdict.revision <= self._store.data.revision, "a verdict is from the future"
        assert verdict.key_count == len(settings), "a verdict is outdated"
        newest = max((key.mod_revision for key in settings), default=0)
        assert newest <= verdict.revision, "a verdict is outdated"
        assert (not verdict.problems) == _is_valid(worker.kind, settings), "a verdict is wrong"
        is_in_history = verdict.valid_revision >= max(self._store.compacted, 1)
        if verdict.problems and is_in_history and not self._store.has_reused_revisions:
            earlier = self._store.settings_at(verdict.valid_revision)
            assert _is_valid(worker.kind, earlier), "the valid revision is invalid"

    def _check_copy(self, worker: Worker) -> None:
        copy = worker.stored_copy()
        assert copy is not None, "a running type has no copy"
        items = copy.decode().items
        assert _is_valid(worker.kind, items), "a copy is invalid"
        own = self._store.revisions_with(worker.state.report.valid.items)
        copied = self._store.revisions_with(items)
        if own and copied:
            assert copied[-1] >= own[0], "a copy lacks the last valid settings"
        if _is_valid(worker.kind, self._store.settings()):
            assert {*items} == {*self._store.settings()}, "a copy lacks the accepted settings"


def _is_valid(kind: type, items: list[KeyValue]) -> bool:
    return Fields(PREFIX, items).check(kind).error is None


def play_accidents(seed: int) -> None:
    Accidents(seed).play()


def takeover_writes(seed: int, latency_s: tuple[float, float]) -> int:
    """Count the writes that a change causes among many workers whose writer has crashed."""
    world = World(seed, latency_s=latency_s, value_bytes_max=1 << 20)
    writer = Worker(world, Job)
    world.run_for(5)
    for _ in range(HERD):
        Worker(world, Job)
    world.run_for(5)
    writer.crash()
    world.store.run(Batch([], [txn.put(f"{PREFIX}batch", 1)]), world.now_s)
    world.writes = 0
    world.run_for(20)
    assert world.writes, "no worker takes over"
    return world.writes


def play_slow_cluster(seed: int) -> None:
    """Check that the workers do not all write when requests take longer than their delays."""
    writes = takeover_writes(seed, latency_s=(0.2, 0.3))
    assert writes <= HERD // 2, f"{writes} of {HERD} workers write one change"
