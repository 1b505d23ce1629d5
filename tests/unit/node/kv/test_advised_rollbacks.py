"""The advice after random writes, which workers see or miss, is compared with a model.

The mirror's state, the recorder's plan and the node's state machine are the real ones. The model
knows what they cannot: the settings after every write, and whether those were valid.
"""

from dataclasses import dataclass
from random import Random
from typing import NamedTuple
from uuid import uuid4

import msgspec
import pytest

from kvorum.client.mirrors import recorder_plan
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_state import MirrorState
from kvorum.client.model import Change, Event, KeyValue
from kvorum.mvcc.commands import DeleteOp, Put, PutOp, Txn
from kvorum.mvcc.types import prefix_range
from kvorum.node.kv.verdicts import find_verdicts
from kvorum.schemas.verdicts import Verdict
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench

PREFIX = "app/"
REQUIRED = ("app/password", "app/rate")
KEYS = (*REQUIRED, "app/retries", "app/timeout")

type Values = dict[str, int | str]


@dataclass
class Settings:
    password: int
    rate: int
    retries: int = 0
    timeout: int = 0


def invalid_keys(values: Values) -> set[str]:
    missing = {key for key in REQUIRED if key not in values}
    return missing | {key for key, value in values.items() if isinstance(value, str)}


def changed_keys(old: Values, new: Values) -> set[str]:
    return {key for key in KEYS if old.get(key) != new.get(key)}


@dataclass
class Write:
    revision: int
    keys: set[str]
    result: Values
    is_rejected: bool = False
    """Whether a worker has rejected exactly this revision."""

    @property
    def is_innocent(self) -> bool:
        """Whether it wrote values, all of which are valid."""
        written = self.keys & self.result.keys()
        return bool(written) and written.isdisjoint(invalid_keys(self.result))


class Advice(NamedTuple):
    """The settings after a remedy, and the changes that it names as kept."""

    result: Values
    kept: set[str]


class World:
    """A store with settings, and at most one worker."""

    def __init__(self) -> None:
        self.bench = ServiceBench()
        self.writes: list[Write] = []
        self.worker: MirrorState[Settings] | None = None
        self._copies: list[SavedKeys] = []
        self._verdict: KeyValue | None = None
        self.write(dict.fromkeys(KEYS, 0))
        self.accepted = self.writes[0]  # The last write whose result a worker has accepted.
        self.start_worker()

    @property
    def values(self) -> Values:
        return self.writes[-1].result if self.writes else {}

    @property
    def revision(self) -> int:
        return self.bench.machine.store.revision

    def write(self, changes: dict[str, int | str | None]) -> None:
        """Write in one transaction. None deletes a key."""
        merged = self.values | changes
        result = {key: value for key, value in merged.items() if value is not None}
        keys = changed_keys(self.values, result)
        if not keys:
            return
        operations = tuple(
            PutOp(key.encode(), msgspec.json.encode(result[key]))
            if key in result
            else DeleteOp(key.encode())
            for key in sorted(keys)
        )
        apply(self.bench, Txn(uuid4().hex, (), operations))
        self.writes.append(Write(self.revision, keys, result))
        if self.worker is not None:
            items = {item.key: item for item in self._items()}
            events = tuple(Event(key, items.get(key)) for key in sorted(keys))
            self.worker.apply([Change(self.revision, events)])
            self._record(self.worker)

    def write_elsewhere(self) -> None:
        apply(self.bench, Put(uuid4().hex, b"other", b"1"))

    def start_worker(self) -> None:
        worker = MirrorState(PREFIX, Settings, 5, None, None, application=("shop", "v1"))
        worker.publish(worker.load(self._items(), self.revision), self._copies)
        self.worker = worker
        self._record(worker)

    def _items(self) -> list[KeyValue]:
        keys = prefix_range(PREFIX.encode())
        page = self.bench.machine.store.range(keys, limit=len(KEYS), bytes_max=1 << 20)
        return [
            KeyValue(key.decode(), record.value, 1, record.mod_revision, 1)
            for key, record in page.items
        ]

    def _record(self, worker: MirrorState[Settings]) -> None:
        write = self.writes[-1]
        if not invalid_keys(write.result):
            self.accepted = write
        elif write.revision == self.revision:
            write.is_rejected = True
        self._copies = [worker.report.valid]
        found = recorder_plan.Found(recorder_plan.Read(deferred=None), None, self._verdict)
        inputs = recorder_plan.Inputs(worker.report, now_s=0, chance=0)
        _, step = recorder_plan.next_step(recorder_plan.RecorderState(worker.record), found, inputs)
        raw = msgspec.json.encode(step.result.verdict)
        key = worker.record.verdict_key
        apply(self.bench, Put(uuid4().hex, key.encode(), raw))
        self._verdict = KeyValue(key, raw, 1, self.revision, 1)

    async def verdict(self) -> Verdict:
        keys = prefix_range(PREFIX.encode())
        [verdict] = await find_verdicts(self.bench.machine, keys, lambda _: True)
        return verdict

    def follow(self, verdict: Verdict) -> Advice | None:
        """Return what the remedy of a verdict would do, or None if there is none."""
        remedy = verdict.remedy
        restored = KEYS if remedy.prefix else remedy.keys
        if not restored:
            return None
        earlier = [write for write in self.writes if write.revision <= verdict.valid_revision]
        result = {key: value for key, value in self.values.items() if key not in restored}
        result |= {key: value for key, value in earlier[-1].result.items() if key in restored}
        return Advice(result, {change.key for change in remedy.kept})


def random_changes(random: Random) -> dict[str, int | str | None]:
    """Return few different values, so that keys often return to an earlier one."""
    keys = random.sample(KEYS, random.choice((1, 1, 2, 3)))
    return {key: random.choice((0, 1, 2, 3, 4, "x", "y", None)) for key in keys}


def check(world: World, advice: Advice | None) -> None:
    accepted = world.accepted
    writes = [write for write in world.writes if write.revision > accepted.revision]
    if advice is None:
        assert any(write.is_innocent or not write.is_rejected for write in writes)
        return
    assert not invalid_keys(advice.result)
    assert advice.kept == changed_keys(accepted.result, advice.result)

    restored = changed_keys(world.values, advice.result)
    rejected = invalid_keys(world.values)
    last_write_of = {key: write for write in writes for key in write.keys}
    for write in writes:
        if write.keys & restored:
            owns_a_rejected_value = any(last_write_of[key] is write for key in rejected)
            is_at_fault = write.is_rejected and not write.is_innocent
            assert owns_a_rejected_value or is_at_fault, f"{write} is blamed"
            assert invalid_keys(write.result), f"{write} was valid"


async def play(seed: int, *, stop_chance: float) -> int:
    """Play one sequence, and return how many remedies it has checked."""
    random = Random(seed)
    world = World()
    remedies = 0
    for _ in range(30):
        if random.random() < stop_chance:
            world.worker = None
        for _ in range(random.randint(1, 3) if world.worker is None else 1):
            world.write(random_changes(random))
        if random.random() < 0.3:
            world.write_elsewhere()
        if world.worker is None or random.random() < stop_chance / 2:
            world.start_worker()
        verdict = await world.verdict()
        assert verdict.is_accepted == (not invalid_keys(world.values))
        if verdict.is_accepted:
            continue
        advice = world.follow(verdict)
        check(world, advice)
        remedies += advice is not None
        if random.random() < 0.5:  # The operator corrects the keys.
            world.write(dict.fromkeys(invalid_keys(world.values), random.randint(0, 4)))
    return remedies


@pytest.mark.parametrize("stop_chance", [0, 0.3, 1])
@pytest.mark.parametrize("sequences", [5, pytest.param(200, marks=pytest.mark.long)])
async def test_the_advice_agrees_with_the_model(sequences: int, stop_chance: float) -> None:
    remedies = [await play(seed, stop_chance=stop_chance) for seed in range(sequences)]
    assert sum(remedies) > 5 * sequences


async def test_a_password_that_was_changed_during_a_rejection_is_not_passed_over() -> None:
    world = World()
    world.write({"app/rate": "x"})
    world.write({"app/password": 1})
    assert world.follow(await world.verdict()).result["app/password"] == 1
    world.write({"app/password": None})
    assert world.follow(await world.verdict()) is None
