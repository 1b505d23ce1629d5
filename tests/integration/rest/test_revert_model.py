"""Interleaved changesets, with TTLs and locks, are reverted as in a model, through interruptions.

Time passes in *epochs*. A short TTL outlasts the rest of its epoch, and has expired in the next.
"""

import asyncio
import itertools
from collections import Counter
from random import Random
from typing import Any, NamedTuple

import pytest

from kvorum.mvcc.history import pins
from kvorum.node.kv import revert_rules
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.rest.asgi import Reply
from tests.support.rest.secured_api import Api
from tests.support.tasks import cancel_and_join
from tests.support.virtual_time import in_virtual_time

PAGE_KEYS = 2
SHORT_S, LONG_S = 20, 86_400
LOCK = "s/lock/holder"
KEYS = [*(f"s/{name}" for name in "abcdef"), LOCK]


class Value(NamedTuple):
    """A key's value. ``ttl`` is unique to the put that set it, and starts with its seconds."""

    number: int
    ttl: tuple[int, int] | None = None


type Changes = dict[str, tuple[Value | None, Value | None]]


class Model:
    """The store, and for each changeset and key the values before and after its last run."""

    def __init__(self) -> None:
        self.values: dict[str, Value] = {}
        self.changes: dict[int, Changes] = {}
        self.compacted = 0
        self.pins: dict[int, Changes] = {}
        self.finished: set[int] = set()
        self.short_ttls: set[tuple[int, int]] = set()  # of this epoch
        self._last_writers: dict[str, int] = {}
        self._expired: dict[str, Value] = {}  # as far as the history shows

    def write(self, number: int, key: str, value: Value | None) -> None:
        before = self.values.pop(key, None)
        if value is not None:
            self.values[key] = value
        elif before is None:
            return
        self._expired.pop(key, None)
        changes = self.changes.setdefault(number, {})
        is_absent_again = key in changes and changes[key][1] is None and before is None
        if self._last_writers.get(key) == number or is_absent_again:
            before = changes[key][0]
        changes[key] = before, value
        self._last_writers[key] = number

    def compact(self, revision: int) -> None:
        self.compacted = revision
        self._expired.clear()

    def end_epoch(self) -> None:
        self.short_ttls.clear()
        for key, value in list(self.values.items()):
            if self._has_expired(value):
                self._expired[key] = self.values.pop(key)
                self._last_writers[key] = 0
        while self.finished:
            del self.pins[self.finished.pop()]

    def _has_expired(self, value: Value | None) -> bool:
        ttl = value and value.ttl
        return ttl is not None and ttl[0] == SHORT_S and ttl not in self.short_ttls

    def start_revert(self, number: int) -> Changes | None:
        """Return the changes to revert, or None if they are gone."""
        if number not in self.pins and number > self.compacted:
            if len(self.changes[number]) <= PAGE_KEYS:
                return self.changes[number]
            self.pins[number] = {
                key: (old, None if new == self._expired.get(key) else new)
                for key, (old, new) in self.changes[number].items()
            }
        self.finished.discard(number)
        return self.pins.get(number)

    def action(self, key: str, old: Value | None, new: Value | None) -> str | None:
        now = self.values.get(key)
        if old in (new, now):
            return None
        if key == LOCK:
            return "lock"
        if now is None and self._has_expired(old):
            return "expired"
        if new not in (now, self._expired.get(key, now)):
            return "keep"
        if old is None or self._has_expired(old):
            return "delete"
        return "recreate" if now is None else "restore"


class Killer:
    """Sends requests to three nodes, and cuts their power in the middle of some."""

    def __init__(self, cluster: NodeCluster, random: Random) -> None:
        self.api = Api(cluster, cluster.ids[0], [])
        self.kills = 0
        self._cluster = cluster
        self._random = random
        self._ids = map(str, itertools.count())

    async def send(self, line: str, body: object = None, **options: Any) -> Reply:
        """Return the response to a request, or to its retry with the same ID after a kill."""
        cluster, random, key = self._cluster, self._random, next(self._ids)
        if random.random() < 0.07:
            lost = asyncio.create_task(self.api.send(line, body, key=key, **options))
            await asyncio.sleep(random.uniform(0, 0.008))
            victims = {self.api.node.id, *random.sample(cluster.ids, random.choice((0, 1, 3)))}
            await cancel_and_join(lost)
            await cluster.restart(*sorted(victims))
            await cluster.settled()
            self.kills += 1
            tokens = self.api.tokens
            self.api = Api(cluster, random.choice(cluster.ids), [])
            self.api.tokens = tokens
        return await self.api.send(line, body, key=key, **options)


class Scenario:
    """Two users write, lose history, and are killed within commands and reverts, as are nodes."""

    def __init__(self, cluster: NodeCluster, random: Random) -> None:
        self.client = Killer(cluster, random)
        self.model = Model()
        self.running = {"root": 0, "ann": 0}
        self.seen = Counter[str]()
        self._random = random
        self._ttls = itertools.count()

    async def write(self, user: str) -> None:
        values = {key: self._value(key) for key in self._random.sample(KEYS, 3)}
        body = {"operations": [_operation(key, value) for key, value in values.items()]}
        reply = await self.client.send("POST /batch", body, user=user, changeset=self.running[user])
        self.running[user] = int(reply.headers.get(b"kvorum-changeset", self.running[user]))
        for key, value in values.items():
            self.model.write(self.running[user], key, value)

    def _value(self, key: str) -> Value | None:
        number, ttl_s = self._random.randrange(4), self._random.choice((0, 0, SHORT_S, LONG_S))
        if not number or not ttl_s or key == LOCK:
            return Value(number) if number else None
        ttl = ttl_s, next(self._ttls)
        self.model.short_ttls.add(ttl)
        return Value(number, ttl)

    async def compact(self) -> None:
        await self.client.api.compact()
        self.model.compact(self.client.api.node.service.revision)

    async def revert(self, user: str, number: int, steps: int) -> None:
        """Send up to ``steps`` requests, and compact the history between some of them."""
        model, own, cursor = self.model, 0, ""
        self.running = {name: 0 if each == number else each for name, each in self.running.items()}
        changes = model.start_revert(number)
        for step in range(steps):
            line = f"POST /changesets/{number}/revert?cursor={cursor}"
            reply = await self.client.send(line, user=user, changeset=own)
            if changes is None:
                assert reply.status == 410
                return
            own = int(reply.headers.get(b"kvorum-changeset", own))
            keys = sorted(changes)[step * PAGE_KEYS : (step + 1) * PAGE_KEYS]
            expected = {key: each for key in keys if (each := model.action(key, *changes[key]))}
            items = reply.json["items"]
            assert {item["key"]: item.get("reason", item["action"]) for item in items} == expected
            for key, action in expected.items():
                if action in ("restore", "recreate", "delete"):
                    model.write(own, key, None if action == "delete" else changes[key][0])
            self.seen.update(expected.values())
            self.seen["steps after a compaction"] += number <= model.compacted
            cursor = reply.json.get("cursor")
            if cursor is None:
                model.finished |= {number} & model.pins.keys()
                return
            if self._random.random() < 0.1:
                await self.compact()

    async def check(self) -> None:
        items = (await self.client.api("GET /keys"))["items"]
        stored = {item["key"]: (item["value"], "lease" in item) for item in items}
        values = self.model.values.items()
        assert stored == {key: (each.number, bool(each.ttl) or key == LOCK) for key, each in values}


def _operation(key: str, value: Value | None) -> object:
    if value is None:
        return {"delete": {"key": key}}
    ttl = {"ttlSeconds": value.ttl[0]} if value.ttl else {}
    return {
        "put": {"key": key, "value": value.number} | ({"lease": "holder"} if key == LOCK else ttl)
    }


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_interleaved_changesets_revert_as_in_a_model(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(revert_rules, "TXN_OPS_MAX", PAGE_KEYS)
    monkeypatch.setattr(pins, "FINISHED_MS", SHORT_S * 1000)
    random, time_s = Random(seed), asyncio.get_running_loop().time
    async with cluster_of(3, seed=seed, snapshot_entries=25, snapshot_keep_entries=5) as cluster:
        await cluster.settled()
        await asyncio.sleep(1)  # The format level rises.
        scenario = Scenario(cluster, random)
        await scenario.client.api.node.service.grant_lease("grant", "holder", LONG_S * 1000)
        await scenario.client.api.secure()
        epoch_s = time_s()
        for turn in range(1, 120):
            user, chance = random.choice(list(scenario.running)), random.random()
            if turn % 30 == 0 or time_s() > epoch_s + SHORT_S / 2:
                await asyncio.sleep(SHORT_S + 2)
                scenario.model.end_epoch()
                epoch_s = time_s()
            if chance < 0.45 or not scenario.model.changes:
                await scenario.write(user)
            elif chance < 0.6:
                scenario.running[user] = 0
            elif chance < 0.62:
                await scenario.compact()
            else:
                number = random.choice(list(scenario.model.changes)[-5:])
                await scenario.revert(user, number, steps=random.choice((1, 2, 9, 9)))
            await scenario.check()
    assert scenario.client.kills
    assert len(+scenario.seen) >= 6, scenario.seen
