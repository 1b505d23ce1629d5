"""A node's decision on a take-back, in virtual time. The tests write the verdicts themselves."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import msgspec
import pytest

from kvorum.mvcc.commands import DeleteOp, PutOp, WriteOp
from kvorum.mvcc.types import Label, prefix_range
from kvorum.node.kv import reverts
from kvorum.schemas.verdicts import Remark, StoredVerdict, take_back_message
from tests.support.rest.secured_api import Api, api_of
from tests.support.virtual_time import in_virtual_time

VERDICT = b"_mirrors/s/@shop/verdict/v1/@Settings/"
VALID = {"enabled": True, "rate": 50}
REJECTED = {"enabled": False, "rate": -5}


class Shop:
    """An application with settings below ``s/``. Ann, who writes them, may not read its record."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self.valid_revision = 0
        self._kv = api.node.member.auth.internal

    async def write(self, values: dict[str, object], changeset: int = 0) -> int:
        ops: list[WriteOp] = [
            DeleteOp(key) if value is None else PutOp(key, json.dumps(value).encode())
            for name, value in values.items()
            if (key := f"s/{name}".encode())
        ]
        written = self._kv.write(self._kv.new_request_id(), (), ops, label=Label(changeset))
        return (await written).changeset

    def stored(self) -> dict[str, object]:
        page = self._kv.local_store().range(prefix_range(b"s/"), limit=9999, bytes_max=1 << 30)
        return {key[2:].decode(): json.loads(record.value) for key, record in page.items}

    async def judge(self, *, accepts: bool) -> None:
        revision = self._kv.revision
        self.valid_revision = revision if accepts else self.valid_revision
        problems = [] if accepts else [Remark("s/rate", "rate is negative")]
        verdict = StoredVerdict(revision, len(self.stored()), self.valid_revision, problems, [])
        await self.put(VERDICT, msgspec.json.encode(verdict))

    async def rejected(self, values: dict[str, object] = REJECTED) -> int:
        number = await self.write(values)
        await self.judge(accepts=False)
        return number

    async def put(self, key: bytes, value: bytes = b"1") -> int:
        return (await self._kv.put(self._kv.new_request_id(), key, value)).revision

    async def step(self, number: int, query: str = "", *, key: str = "", own: int = 0) -> Any:
        line = f"POST /changesets/{number}/take-back?{query}"
        reply = await self.api.send(line, user="ann", key=key, changeset=own)
        assert reply.status == 200, reply.body
        return reply.json


@asynccontextmanager
async def shop_of() -> AsyncIterator[Shop]:
    async with api_of() as api:
        await api.secure()
        shop = Shop(api)
        await shop.write(VALID)
        await shop.judge(accepts=True)
        yield shop


def kept(page: Any) -> list[str]:
    return [item["key"] for item in page["items"] if item["action"] == "keep"]


@in_virtual_time
async def test_a_rejected_change_is_taken_back_once(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO", "kvorum.node")
    async with shop_of() as shop:
        api, number = shop.api, await shop.rejected()
        preview = f"GET /changesets/{number}/take-back"
        decision = (await api(preview, user="ann"))["decision"]
        assert (decision["declined"], shop.stored()) == (None, REJECTED)
        assert [each["application"] for each in decision["rejections"]] == ["shop"]

        done = await shop.step(number, key="first")
        assert (done["decision"], done["changed"], shop.stored()) == (decision, 2, VALID)
        [change, *_] = (await api("GET /history?key=s/rate"))["items"]
        assert (change["message"], change["user"]) == (take_back_message(number), "ann")

        await shop.judge(accepts=True)
        for _ in range(300):
            await shop.write(REJECTED)
        assert (await shop.step(number, key="first"))["revision"] == done["revision"]
        for again in (await api(preview, user="ann"), await shop.step(number)):
            assert again["decision"]["takenBackBy"] == done["revision"]
        assert shop.stored() == REJECTED
        assert api.node.sample("kvorum_reverts_total", event="taken_back") == 1
    assert f"changeset {number} is taken back" in caplog.text


@in_virtual_time
@pytest.mark.parametrize("is_judged", [False, True])
async def test_a_later_write_of_an_equal_value_is_kept(is_judged: bool) -> None:
    async with shop_of() as shop:
        number = await shop.rejected()
        await shop.write({"enabled": False})
        if is_judged:  # The newest verdict lists two changesets.
            await shop.judge(accepts=False)
        assert kept(await shop.step(number)) == ["s/enabled"]
        assert shop.stored() == {"enabled": False, "rate": 50}


@in_virtual_time
@pytest.mark.parametrize("value", [False, None])
async def test_an_equal_write_between_two_transactions_of_the_change_is_kept(value: object) -> None:
    async with shop_of() as shop:
        number = await shop.write({"enabled": value, "new": 1})
        await shop.write({"enabled": True})
        await shop.write({"enabled": value})
        await shop.judge(accepts=True)
        await shop.write({"rate": -5}, number)
        await shop.judge(accepts=False)
        assert kept(await shop.step(number)) == ["s/enabled"]
        assert shop.stored() == ({"rate": 50} if value is None else VALID | {"enabled": False})


@in_virtual_time
async def test_a_change_stays_once_the_settings_are_accepted_again() -> None:
    async with shop_of() as shop:
        number = await shop.rejected()
        await shop.write({"rate": 60})
        await shop.judge(accepts=True)
        assert (await shop.step(number))["decision"]["declined"] == "notRejected"
        await shop.rejected({"rate": -6})
        assert (await shop.step(number))["decision"]["declined"] == "otherCause"
        assert shop.stored() == {"enabled": False, "rate": -6}
        assert shop.api.node.sample("kvorum_reverts_total", event="declined") == 2


@in_virtual_time
async def test_a_change_stays_if_another_may_be_the_cause() -> None:
    async with shop_of() as shop:
        first, second = await shop.write({"rate": -5}), await shop.rejected({"enabled": False})
        for number in (first, second):
            assert (await shop.step(number))["decision"]["declined"] == "otherCause"
        assert shop.stored() == REJECTED


@in_virtual_time
async def test_a_rejection_of_a_part_of_the_change_decides_nothing() -> None:
    async with shop_of() as shop:
        number = await shop.rejected()
        await shop.write({"rate": 60}, number)
        assert (await shop.step(number))["decision"]["declined"] == "otherCause"


LONG = "x" * 80


@in_virtual_time
@pytest.mark.parametrize("is_racing", [False, True])
@pytest.mark.parametrize(
    ("prefix", "stays"),
    [
        ("", True),
        ("s/", True),
        ("s/ra", True),
        (f"s/{LONG}/", True),
        ("s/f/", False),
        ("t/", False),
    ],
)
async def test_a_change_stays_once_a_later_deploy_of_its_keys_has_started(
    prefix: str, stays: bool, is_racing: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with shop_of() as shop:
        values = REJECTED | {f"{LONG}/a": 1}
        number = await shop.rejected(values)
        base, kv = f"_deploy_bases/{prefix}".encode(), shop.api.node.member.auth.internal
        guard_of = reverts._guard_of

        def overtake(item: reverts.RevertItem) -> object:
            kv.put(kv.new_request_id(), base, b"1")
            monkeypatch.undo()
            return guard_of(item)

        if is_racing:  # between the decision and the transaction
            monkeypatch.setattr(reverts, "_guard_of", overtake)
        else:
            await shop.put(base)
        page = await shop.step(number)
        if "cursor" in page:
            page = await shop.step(number, f"cursor={page['cursor']}")
        assert page["decision"]["declined"] == ("laterDeploy" if stays else None)
        assert shop.stored() == (values if stays else VALID)


@in_virtual_time
async def test_only_the_deploys_own_write_of_its_base_does_not_count() -> None:
    async with shop_of() as shop:
        await shop.put(b"_deploy_bases/")
        number = await shop.rejected()
        own = await shop.put(b"_deploy_bases/s/")
        line = f"GET /changesets/{number}/take-back?deployRevision="
        assert (await shop.api(f"{line}{own}"))["decision"]["declined"] is None
        await shop.put(b"_deploy_bases/")
        own = await shop.put(b"_deploy_bases/s/")
        assert (await shop.api(f"{line}{own}"))["decision"]["declined"] == "laterDeploy"


@in_virtual_time
@pytest.mark.parametrize("is_repeated", [False, True])
async def test_once_begun_it_finishes(is_repeated: bool) -> None:
    async with shop_of() as shop:
        number = await shop.write({f"{count:03}": 1 for count in range(512)})
        await shop.write(REJECTED, number)
        await shop.judge(accepts=False)
        page = await shop.step(number)
        own = page["revision"]
        assert page["changed"] == 512
        await shop.judge(accepts=True)
        await shop.put(b"_deploy_bases/s/")
        if is_repeated:
            page, own = await shop.step(number), 0
        else:
            await shop.api.compact()
        await shop.write({"enabled": False})
        assert kept(await shop.step(number, f"cursor={page['cursor']}", own=own)) == ["s/enabled"]
        assert shop.stored() == {"enabled": False, "rate": 50}


@in_virtual_time
async def test_a_delayed_attempt_writes_nothing_after_another_was_declined() -> None:
    async with shop_of() as shop:
        number = await shop.write(REJECTED)
        assert (await shop.step(number, key="once"))["decision"]["declined"]
        await shop.judge(accepts=False)
        late = await shop.step(number, key="once")
        assert (late["changed"], late["items"], shop.stored()) == (0, [], REJECTED)


@in_virtual_time
async def test_the_caller_needs_every_key_of_the_change() -> None:
    async with shop_of() as shop:
        puts = [{"put": {"key": key, "value": -5}} for key in ("s/rate", "t/secret")]
        number = (await shop.api("POST /txn", {"then": puts}))["revision"]
        await shop.judge(accepts=False)
        for method in ("GET", "POST"):
            reply = await shop.api.send(f"{method} /changesets/{number}/take-back", user="ann")
            assert (reply.status, b"t/secret" in reply.body) == (403, False)
        assert shop.stored()["rate"] == -5
