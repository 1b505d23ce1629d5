"""The revert of a changeset on the routes of a node, in virtual time."""

import asyncio
import itertools
from random import Random
from typing import Any

import pytest

from kvorum.mvcc.changesets import Label
from kvorum.mvcc.commands import (
    Access,
    DeleteOp,
    GrantPermission,
    Permission,
    PutOp,
    WriteOp,
)
from kvorum.mvcc.types import EVERYTHING, prefix_range
from kvorum.node.kv import reverts
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.rest.asgi import Reply
from tests.support.rest.secured_api import Api, api_of
from tests.support.tasks import cancel_and_join
from tests.support.virtual_time import in_virtual_time

type State = dict[bytes, tuple[bytes, str]]


async def write(api: Api, *ops: WriteOp, changeset: int = 0) -> int:
    kv = api.node.member.auth.internal
    return (await kv.write(kv.new_request_id(), (), ops, label=Label(changeset))).changeset


async def write_many(api: Api, count: int, *last: WriteOp) -> int:
    ops = [*(PutOp(b"s/%04d" % number, b"1") for number in range(count)), *last]
    number = 0
    for first in range(0, len(ops), 500):
        number = await write(api, *ops[first : first + 500], changeset=number)
    return number


def state(api: Api) -> State:
    page = api.node.member.auth.internal.local_store().range(
        EVERYTHING, limit=10_000, bytes_max=1 << 30
    )
    return {key: (record.value, record.content_type) for key, record in page.items}


async def pages(api: Api, method: str, number: int, query: str = "") -> list[Any]:
    found = [{"cursor": ""}]
    while "cursor" in found[-1]:
        line = f"{method} /changesets/{number}/revert?cursor={found[-1]['cursor']}{query}"
        found.append(await api(line))
    return found[1:]


def actions(found: list[Any]) -> dict[str, str]:
    return {item["key"]: item["action"] for page in found for item in page["items"]}


@in_virtual_time
async def test_only_keys_with_the_changesets_value_return() -> None:
    async with api_of() as api:
        await api.secure()
        image = PutOp(b"s/\xff", b"\0", content_type="image/png")
        await write(api, image, *(PutOp(key, b"0") for key in (b"s/gone", b"s/kept", b"s/same")))
        before = state(api)
        changed = (PutOp(key, b"1") for key in (image.key, b"s/kept", b"s/new"))
        number = await write(api, *changed, DeleteOp(b"s/gone"), PutOp(b"s/same", b"0"))
        await api.put("s/kept", 2, user="ann")
        await api.put("s/new", 1, user="ann")

        [preview] = await pages(api, "GET", number, "&values=true")
        gone, kept, new, binary = preview["items"]
        assert (gone["action"], gone["old"], gone["new"]["value"]) == ("recreate", None, 0)
        assert kept == {"key": "s/kept", "action": "keep", "author": "user", "user": "ann"}
        assert (new["action"], binary["action"], preview["unchanged"]) == ("delete", "restore", 1)

        [done] = await pages(api, "POST", number)
        assert (actions([done]), done["changed"]) == (actions([preview]), 3)
        assert state(api) == before | {b"s/kept": (b"2", "")}
        assert (await api("GET /history?key=s/new"))["items"][0]["message"] == f"revert {number}"


@in_virtual_time
async def test_a_key_returns_with_its_lease_unless_that_has_ended() -> None:
    async with api_of() as api:
        await api.node.member.auth.internal.grant_lease("grant", "l", 60_000)
        await write(api, PutOp(b"leased", b"0", lease="l"), PutOp(b"ttl", b"0", ttl_ms=60_000))
        number = await write(api, DeleteOp(b"leased"), DeleteOp(b"ttl"))
        done = await pages(api, "POST", number)
        assert actions(done) == {"leased": "recreate", "ttl": "leaseEnded"}
        assert (await api("GET /key/leased"))["lease"] == "l"


@in_virtual_time
async def test_a_change_of_only_the_lease_is_reverted() -> None:
    async with api_of() as api:
        await api.node.member.auth.internal.grant_lease("grant", "l", 60_000)
        await write(api, PutOp(b"leased", b"0", lease="l"), PutOp(b"lasting", b"0"))
        number = await write(api, PutOp(b"leased", b"0"), PutOp(b"lasting", b"0", ttl_ms=60_000))
        done = await pages(api, "POST", number)
        assert actions(done) == {"leased": "restore", "lasting": "restore"}
        assert (await api("GET /key/leased"))["lease"] == "l"
        assert "lease" not in await api("GET /key/lasting")
        assert actions(await pages(api, "POST", number)) == {}


@in_virtual_time
@pytest.mark.parametrize("is_readable", [False, True])
async def test_one_forbidden_key_stops_it_before_its_first_write(is_readable: bool) -> None:
    async with api_of() as api:
        await api.secure()
        if is_readable:
            grant = GrantPermission("s", Permission(Access.READ, prefix_range(b"t/")))
            await api.node.member.auth.internal.users.change(grant)
        number = await write_many(api, 600, PutOp(b"t/secret", b"1"))
        for method in ("GET", "POST"):
            reply = await api.send(f"{method} /changesets/{number}/revert", user="ann")
            assert (reply.status, b"secret" in reply.body) == (403, is_readable)
        assert len(state(api)) == 601


@in_virtual_time
async def test_it_needs_the_start_but_outlives_a_compaction_between_its_steps() -> None:
    async with api_of() as api:
        number = await write_many(api, 600)
        line = f"/changesets/{number}/revert"
        cursor = (await api(f"POST {line}"))["cursor"]
        await api.compact()
        for rejected in (f"POST {line}", f"GET {line}", f"GET {line}?cursor={cursor}"):
            assert (await api.send(rejected)).status == 410
        assert len(state(api)) == 88
        await api(f"POST {line}?cursor={cursor}")
        assert state(api) == {}
        await asyncio.sleep(reverts.HELD_IDLE_S + 1)
        assert (await api.send(f"POST {line}?cursor={cursor}")).status == 410


@in_virtual_time
async def test_a_page_is_bounded_by_the_size_of_its_values() -> None:
    async with api_of() as api:
        large = [PutOp(b"%d" % number, bytes(200_000), content_type="a/b") for number in range(5)]
        found = await pages(api, "GET", await write(api, *large), "&values=true")
        assert [len(page["items"]) for page in found] == [2, 2, 1]


@in_virtual_time
async def test_a_retried_step_has_the_result_of_its_first_attempt() -> None:
    async with api_of() as api:
        line = f"POST /changesets/{await write_many(api, 2)}/revert"
        first = await api.send(line, key="step")
        await api.put("s/0000", 1)
        second = await api.send(line, key="step")
        assert second.json == first.json
        assert second.headers[b"kvorum-changeset"] == first.headers[b"kvorum-changeset"]
        assert list(state(api)) == [b"s/0000"]


@in_virtual_time
@pytest.mark.parametrize("value", [b"1", b"2"])
async def test_a_write_between_plan_and_step_is_kept(
    value: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with api_of() as api:
        number = await write_many(api, 2)
        kv, guard_of = api.node.member.auth.internal, reverts._guard_of

        def overtake(item: reverts.RevertItem) -> object:
            kv.put(kv.new_request_id(), b"s/0000", value)
            return guard_of(item)

        monkeypatch.setattr(reverts, "_guard_of", overtake)
        lost, done = await pages(api, "POST", number)
        assert (lost["items"], actions([done])) == ([], {"s/0000": "keep", "s/0001": "delete"})
        assert state(api) == {b"s/0000": (value, "")}


@in_virtual_time
@pytest.mark.parametrize("target", ["0/revert", "x/revert", "99/revert", "1/revert?cursor=0.a"])
async def test_a_bad_number_or_cursor_is_rejected(target: str) -> None:
    async with api_of() as api:
        await api.put("a", 1)
        assert (await api.send(f"POST /changesets/{target}")).status == 400


@in_virtual_time
async def test_an_operator_sees_unfinished_and_impossible_reverts(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level("INFO", "kvorum.node")
    async with api_of() as api:
        await api.secure()
        number = await write_many(api, 600)
        line = f"POST /changesets/{number}/revert"
        await api(line, user="ann")
        await pages(api, "POST", number)
        await api.compact()
        await api.send(line)
        events = ("started", "finished", "compacted")
        assert [api.node.sample("kvorum_reverts_total", event=each) for each in events] == [2, 1, 1]
    assert f"'ann' has started the revert of changeset {number}, which has 600 keys" in caplog.text


# --- Interleaved changesets against a model ---


class Model:
    """The store, and for each changeset and key the values before and after its last run."""

    def __init__(self) -> None:
        self.values: dict[str, int] = {}
        self.changes: dict[int, dict[str, tuple[int | None, int | None]]] = {}
        self._last_writers: dict[str, int] = {}

    def write(self, number: int, key: str, value: int | None) -> None:
        before = self.values.pop(key, None)
        if value is not None:
            self.values[key] = value
        elif before is None:
            return
        changes = self.changes.setdefault(number, {})
        is_absent_again = key in changes and changes[key][1] is None and before is None
        if self._last_writers.get(key) == number or is_absent_again:
            before = changes[key][0]
        changes[key] = before, value
        self._last_writers[key] = number

    def undoing(self, number: int) -> dict[str, int | None]:
        changes = self.changes[number].items()
        return {key: old for key, (old, new) in changes if old != new == self.values.get(key)}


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


async def revert_until_killed(
    api: Killer, model: Model, number: int, user: str, steps: int
) -> bool:
    """Send up to ``steps`` requests, and return whether the revert is complete."""
    undoing, own, cursor = model.undoing(number), 0, ""
    for _ in range(steps):
        line = f"POST /changesets/{number}/revert?cursor={cursor}"
        reply = await api.send(line, user=user, changeset=own)
        own = int(reply.headers.get(b"kvorum-changeset", own))
        for key, action in actions([reply.json]).items():
            if action != "keep":
                model.write(own, key, undoing.pop(key))
        cursor = reply.json.get("cursor")
        if cursor is None:
            assert not undoing
            return True
    return False


@pytest.mark.parametrize("seed", range(6))
@in_virtual_time
async def test_interleaved_changesets_revert_as_in_a_model(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two users write, lose history, and are killed within commands and reverts, as are nodes."""
    monkeypatch.setattr(reverts, "TXN_OPS_MAX", 2)
    random, model, compacted, completed = Random(seed), Model(), 0, 0
    running = {"root": 0, "ann": 0}
    async with cluster_of(3, seed=seed, snapshot_entries=25, snapshot_keep_entries=5) as cluster:
        await cluster.settled()
        await asyncio.sleep(1)  # The format level rises.
        api = Killer(cluster, random)
        await api.api.secure()
        for _ in range(120):
            user, chance = random.choice(list(running)), random.random()
            if chance < 0.6 or not model.changes:
                keys = random.sample([f"s/{name}" for name in "abcdefgh"], 3)
                values = {key: random.choice((None, 1, 2, 3)) for key in keys}
                operations = [
                    {"put": {"key": key, "value": value}} if value else {"delete": {"key": key}}
                    for key, value in values.items()
                ]
                body = {"operations": operations}
                reply = await api.send("POST /batch", body, user=user, changeset=running[user])
                running[user] = int(reply.headers.get(b"kvorum-changeset", running[user]))
                for key, value in values.items():
                    model.write(running[user], key, value)
            elif chance < 0.75:
                running[user] = 0
            elif chance < 0.78:
                await api.api.compact()
                compacted = api.api.node.member.auth.internal.revision
            elif (number := random.choice(list(model.changes)[-4:])) <= compacted:
                reply = await api.send(f"POST /changesets/{number}/revert", user=user)
                assert reply.status == 410
            else:
                steps = random.choice((1, 2, 9, 9))
                completed += await revert_until_killed(api, model, number, user, steps)
            await cluster.level()
            stored = {key.decode(): int(value) for key, (value, _) in state(api.api).items()}
            assert stored == model.values
    assert completed
    assert api.kills
