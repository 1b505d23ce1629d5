"""The coordination recipes against one real node, on both clients."""

import asyncio
import json
import os
import platform
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta, timezone
from typing import Any
from uuid import uuid4

import httpx
import pydantic
import pytest
from pydantic_settings import BaseSettings

from kvorum.client import (
    Client,
    Conflict,
    InvalidRequest,
    NotFound,
    OutcomeUnknown,
    Taken,
    TypeMismatch,
)
from kvorum.client.recipes import TICKS_KEPT, AlreadyDecided, Once, Ticks
from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.txn import delete, key, put
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import call, client_of, entered, make_client, settled
from tests.support.wait import soon


@pytest.fixture
async def client(kind: str, url: str) -> AsyncIterator[Any]:
    async with entered(client_of(kind, url)) as opened:
        yield opened


@pytest.fixture
async def other(url: str) -> AsyncIterator[Client]:
    """Another client, for changes and checks from outside."""
    with Client(url) as opened:
        yield opened


@pytest.fixture
def name() -> str:
    return f"app/{uuid4().hex}"


# --- update, still_held ----------------------------------------------------------------------


@dataclass
class Seen:
    numbers: list[int] = field(default_factory=list)


async def test_concurrent_updates_are_each_applied_once(client: Any, name: str) -> None:
    default = Seen()

    def adding(number: int) -> Callable[[Seen], Seen]:
        def add(seen: Seen) -> Seen:
            seen.numbers.append(number)
            return seen

        return add

    await asyncio.gather(*(call(client.update, name, adding(n), default) for n in range(20)))
    assert sorted((await settled(client.value(name, type=Seen))).numbers) == list(range(20))
    assert default == Seen()


async def test_update_keeps_the_lease_and_content_type(
    client: Any, other: Client, name: str
) -> None:
    with pytest.raises(NotFound):
        await settled(client.update(name, str))
    other.put(name, b"a", content_type="text/plain", ttl_s=60)
    before = other.get(name)
    assert await settled(client.update(name, lambda text: text + b"b")) == b"ab"
    after = other.get(name)
    assert before.lease
    assert (after.raw, after.lease, after.content_type) == (b"ab", before.lease, "text/plain")


@pytest.mark.parametrize("default", [Counter(b=5), defaultdict(int, b=5)])
async def test_update_reads_a_value_as_the_mapping_class_of_its_default(
    client: Any, other: Client, name: str, default: dict[str, int]
) -> None:
    def count(hits: dict[str, int]) -> dict[str, int]:
        hits["a"] += 1
        return hits

    assert await settled(client.update(name, count, default)) == {"a": 1, "b": 5}
    other.put(name, {"c": 2})
    assert await settled(client.update(name, count, default)) == {"a": 1, "c": 2}
    assert default == {"b": 5}


async def test_update_gives_up_after_its_timeout(client: Any, other: Client, name: str) -> None:
    def interfere(_: object) -> str:
        other.put(name, "theirs")
        return "mine"

    with pytest.raises(Conflict, match="was not updated"):
        await settled(client.update(name, interfere, None, timeout_s=0.5))
    assert other.value(name) == "theirs"


async def test_still_held_fences_a_former_holder(client: Any, other: Client, name: str) -> None:
    for make in (client.lock, client.campaign):
        async with entered(make(f"{name}/ü %")) as held:
            assert other.txn(when=held.still_held, then=put(name, 4.5))
        async with entered(make(f"{name}/ü %")):
            assert not other.txn(when=held.still_held, then=put(name, 0))
    assert other.txn(when=[key(name).value >= 4.5, key(name).value <= 4.5, key(name).version >= 2])
    assert not other.txn(when=key(name).value >= 5)


async def test_increment_counts_every_call(client: Any, name: str) -> None:
    counts = await asyncio.gather(*(call(client.increment, name) for _ in range(20)))
    assert sorted(counts) == list(range(1, 21))
    for _ in range(2):
        assert await settled(client.increment(name, -25, request_id=name)) == -5


def test_the_increment_command(url: str, other: Client, name: str) -> None:
    shown = CommandLine(url).shown
    assert shown("increment", name) == ("1\n", 0)
    printed, _ = shown("increment", name, "--by", "-5", "-o", "json")
    assert json.loads(printed) == {"key": name, "value": -4, "replayed": False}
    assert shown("increment", name, "--ttl", "1m") == ("-3\n", 0)
    assert other.increment(name, ttl_s=timedelta(hours=1)) == -2
    assert other.leases.show(other.get(name).lease).ttl_s == 60
    other.put(name, "text")
    printed, code = shown("increment", name)
    assert ("integer" in printed, code) == (True, 4)


# --- once ------------------------------------------------------------------------------------


async def test_once_is_true_for_one_caller_per_tick(client: Any, other: Client, name: str) -> None:
    ticks = [5, 3, 4, 1, 2] * 4
    taken = await asyncio.gather(*(call(client.once, name, tick) for tick in ticks))
    assert sorted(tick for tick, is_first in zip(ticks, taken, strict=True) if is_first) == [
        1,
        2,
        3,
        4,
        5,
    ]
    assert name not in list(other.locks.names())
    with other.lock(name, wait_s=0):
        assert not other.once(name, 3)


async def test_once_compares_instants_and_rejects_unordered_ticks(other: Client, name: str) -> None:
    noon = datetime(2030, 1, 1, 12, tzinfo=UTC)
    assert other.once(name, noon)
    assert not other.once(name, noon.astimezone(timezone(timedelta(hours=2))))
    assert not other.once(name, int(noon.timestamp()))
    for tick in (date(2030, 1, 1), None, float("nan"), True):
        with pytest.raises(InvalidRequest, match="tick"):
            other.once(name, tick)  # type: ignore[arg-type]


@pytest.mark.parametrize("form", [int, "run-{}".format])
def test_the_record_of_once_is_bounded_and_never_repeats_a_tick(form: Any) -> None:
    record = Ticks()
    for number in range(TICKS_KEPT + 20):
        record = Once("n", form(number), {}).take(record)
    assert len(record.ticks) == TICKS_KEPT
    for number in (0, 19, 20, 100, TICKS_KEPT + 19):
        with pytest.raises(AlreadyDecided) as decided:
            Once("n", form(number), {}).take(record)
        assert not decided.value.is_first


@pytest.mark.parametrize("responses_lost", [1, 1000])
async def test_once_survives_lost_responses(
    kind: str, url: str, other: Client, name: str, responses_lost: int
) -> None:
    """One lost response is retried within the call. If all are lost, the caller repeats it."""
    left = responses_lost
    with httpx.HTTPTransport() as node:

        def lossy(request: httpx.Request) -> httpx.Response:
            nonlocal left
            response = node.handle_request(request)
            body = response.read()
            if request.method == "POST" and left:
                left -= 1
                raise httpx.ReadError("connection reset")
            return httpx.Response(response.status_code, headers=response.headers, content=body)

        async with entered(make_client(kind, lossy, url)) as client:
            if responses_lost > 1:
                with pytest.raises(OutcomeUnknown):
                    await call(client.once, name, 7, timeout_s=0.3)
                assert (other.once(name, 7), other.once(name, 8)) == (False, True)
            assert await call(client.once, name, 7)
            assert not await call(client.once, name, 7)


# --- mirror ----------------------------------------------------------------------------------


@dataclass
class Database:
    host: str
    port: int = 5432


@dataclass
class Config:
    db: Database
    debug: bool = False


class ConfigModel(pydantic.BaseModel):
    db: Database
    debug: bool = False


@pytest.mark.parametrize("model", [Config, ConfigModel])
async def test_a_mirror_applies_revisions_and_keeps_the_last_valid_value(
    client: Any, other: Client, name: str, model: Any
) -> None:
    other.batch([put(f"{name}/db", {"host": "a", "port": 1}), put(f"{name}x", "a neighbour")])
    seen, errors = [], []
    async with entered(client.mirror(name, type=model, on_error=errors.append)) as config:
        config.on_change(lambda _: 1 / 0)
        config.on_change(seen.append)
        assert config.current == model(db=Database("a", 1))
        other.batch([put(f"{name}/db/port", "2"), put(f"{name}/debug", True)])
        valid = other.put(f"{name}/unknown", b"\xff").revision
        other.put(f"{name}/db/port", "many")
        await soon(lambda: errors)
        assert (config.error.key, config.error.field) == (f"{name}/db/port", "db.port")
        assert (config.current.db.port, config.revision, errors) == (2, valid, [config.error])
        other.delete(f"{name}/db/port")
        await soon(lambda: len(seen) == 2)
    assert seen == [model(db=Database("a", port), debug=True) for port in (2, 1)]
    assert (config.error, config.is_connected, config.current) == (None, False, seen[-1])


async def test_a_mirror_without_a_type_is_a_nested_mapping(
    client: Any, other: Client, name: str
) -> None:
    other.batch([put(f"{name}/a/b/c", 1), put(f"{name}/a/", ""), put(f"{name}/d", b"x")])
    async with entered(client.mirror(f"{name}/")) as config:
        first = config.current
        other.batch([delete(f"{name}/a/b/c"), put(f"{name}/e", None)])
        await soon(lambda: config.current == {"d": b"x", "e": None})
        other.put(f"{name}/d/below", 1)
        await soon(lambda: config.error)
    assert first == {"a": {"b": {"c": 1}}, "d": b"x"}
    assert config.error.key == f"{name}/d/below"


@pytest.mark.parametrize(("model", "invalid"), [(Config, "db"), (dict[str, Database], "10.0.0.2")])
async def test_a_mirror_of_invalid_keys_fails_on_entry(
    client: Any, other: Client, name: str, model: Any, invalid: str
) -> None:
    other.batch([put(f"{name}/10.0.0.1", {"host": "a"}), put(f"{name}/10.0.0.2", {"host": []})])
    with pytest.raises(TypeMismatch) as caught:
        async with entered(client.mirror(name, type=model)):
            pass
    assert caught.value.key == f"{name}/{invalid}"


async def test_a_mirror_survives_compaction(client: Any, other: Client, name: str) -> None:
    """The history is compacted between the mirror's read and its watch."""
    opened = client._executor.open

    def compact_then_open(*arguments: Any) -> Any:
        client._executor.open = opened
        other.put(f"{name}/a", 1)
        other.cluster.compact(revision=other.put(f"{name}/a", 2).revision)
        return opened(*arguments)

    client._executor.open = compact_then_open
    async with entered(client.mirror(name)) as config:
        await soon(lambda: config.current == {"a": 2})


def test_the_pydantic_source_reads_nested_keys(
    url: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Settings(BaseSettings):
        db: Database
        pool_size: int = pydantic.Field(1, alias="poolSize")
        debug: bool = False

        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **usual: Any) -> Any:
            return usual["env_settings"], KvorumSettingsSource(settings_cls, name)

    values = {"db/host": "a", "poolSize": "8", "debug": False, "added_later": 1}
    with Client(url) as client:
        client.batch([put(f"{name}/{field}", value) for field, value in values.items()])
    monkeypatch.setenv("KVORUM_ENDPOINT", url)
    monkeypatch.setenv("DEBUG", "true")
    found = Settings()
    assert (found.db, found.pool_size, found.debug) == (Database("a"), 8, True)


# --- register --------------------------------------------------------------------------------


async def test_a_registration_returns_after_a_revocation_or_deletion(
    client: Any, other: Client, name: str
) -> None:
    async with entered(client.register(name, Database("a"), ttl_s=1)) as registration:
        assert registration.is_registered
        for remove in (
            lambda: other.leases.revoke(other.get(name).lease),
            lambda: other.delete(name),
        ):
            with other.watch(name, deletes=False) as puts:
                remove()
                await asyncio.to_thread(next, puts)
        assert other.value(name, type=Database) == Database("a")
    assert (other.value(name, None), registration.is_registered) == (None, False)


# --- semaphore -------------------------------------------------------------------------------


async def test_a_semaphore_admits_its_limit_in_order(client: Any, other: Client, name: str) -> None:
    held = [other.semaphore(name, 2).acquire() for _ in range(2)]
    for wait_s in (0, 0.1):
        with pytest.raises(Taken, match="all 2 permits"):
            await call(client.semaphore(name, limit=2, wait_s=wait_s).acquire)
    entries = f"_locks/{name.replace('/', '%2F')}:semaphore/"
    waiting = []
    for count in range(3, 6):
        waiting.append(asyncio.create_task(call(client.semaphore(name, limit=2).acquire)))
        await soon(lambda count=count: other.count(prefix=entries) == count)
    assert not [one for one in other.locks.names() if name in one]
    with other.lock(name, wait_s=0):
        pass
    while waiting:
        assert not any(task.done() for task in waiting)
        await call(held.pop().release)  # The newer holder, so the queue's head stays.
        held.append(await waiting.pop(0))
        assert other.txn(when=[permit.still_held for permit in held])
    for permit in held:
        await call(permit.release)
    assert other.count(prefix=entries) == 0


async def test_all_waiters_notice_permits_that_are_released_together(
    client: Any, other: Client, name: str
) -> None:
    """With this TTL, a waiter that is not woken would poll only after ten seconds."""
    entries = f"_locks/{name.replace('/', '%2F')}:semaphore/"
    other.batch([put(f"{entries}{number}", None, ttl_s=60) for number in range(3)])
    permits = [client.semaphore(name, limit=3, ttl_s=60) for _ in range(3)]
    waiting = asyncio.gather(*(call(permit.acquire) for permit in permits))
    await soon(lambda: other.count(prefix=entries) == 6)
    other.batch([delete(f"{entries}{number}") for number in range(3)])
    await asyncio.wait_for(waiting, 7)
    for permit in permits:
        await call(permit.release)


async def test_the_cli_shows_who_holds_and_awaits_a_semaphore(
    url: str, other: Client, name: str
) -> None:
    def entries() -> list[tuple[str, bool]]:
        printed, _ = CommandLine(url).shown("lock", name, "--show", "-o", "json")
        return [(one["value"], one["held"]) for one in json.loads(printed)["semaphore"]]

    me = f"{platform.node()}:{os.getpid()}"
    with other.semaphore(name, 1):
        waiting = asyncio.create_task(call(other.semaphore(name, 1).acquire))
        await soon(lambda: entries() == [(me, True), (me, False)])
        assert CommandLine(url).shown("lock", name, "--show")[0].count(f'("{me}")\n') == 2
    (await waiting).release()


@pytest.mark.parametrize("limit", [0, -1, 1.5, True])
def test_a_semaphore_needs_a_positive_limit(limit: Any) -> None:
    with pytest.raises(InvalidRequest, match="limit"):
        Client().semaphore("s", limit)


# --- run_as_leader ---------------------------------------------------------------------------


def waiting_job(kind: str, events: list[str]) -> Callable[..., Any]:
    """Return a job that runs until it is stopped, and records both."""

    def blocking(leadership: Any) -> None:
        events.append("started")
        leadership.lost.wait()
        events.append("stopped")

    async def cancellable() -> None:
        events.append("started")
        try:
            await asyncio.Event().wait()
        finally:
            events.append("stopped")

    return blocking if kind == "sync" else cancellable


async def test_a_leader_job_stops_and_restarts_with_the_leadership(
    kind: str, client: Any, other: Client, name: str
) -> None:
    events: list[str] = []
    running = asyncio.create_task(
        call(client.run_as_leader, name, waiting_job(kind, events), ttl_s=1)
    )
    removals = (other.leases.revoke, lambda lease: other.elections.release(name, lease))
    for count, remove in zip((1, 3), removals, strict=True):
        await soon(lambda count=count: len(events) == count)
        remove(other.elections.show(name).holder.lease)
    await soon(lambda: len(events) == 5)
    await call(client.close)
    assert await running is None
    assert events == ["started", "stopped"] * 3


async def test_a_leader_job_that_ends_resigns(client: Any, other: Client, name: str) -> None:
    assert await call(client.run_as_leader, name, lambda leadership: leadership.is_held)
    with pytest.raises(ZeroDivisionError):
        await call(client.run_as_leader, name, lambda _: 1 / 0)
    assert other.elections.show(name).holder is None


async def test_cancelling_a_leader_job_stops_it_and_resigns(
    url: str, other: Client, name: str
) -> None:
    events: list[str] = []
    async with client_of("async", url) as client:
        running = asyncio.create_task(client.run_as_leader(name, waiting_job("async", events)))
        await soon(lambda: events)
        running.cancel()
        await asyncio.wait([running])
    assert (running.cancelled(), events) == (True, ["started", "stopped"])
    assert other.elections.show(name).holder is None


async def test_a_thread_job_must_be_stoppable(other: Client, name: str) -> None:
    async def coroutine(_: object) -> None: ...

    with pytest.raises(TypeError, match="must take the leadership"):
        other.run_as_leader(name, lambda: None)
    with pytest.raises(TypeError, match="use AsyncClient"):
        other.run_as_leader(name, coroutine)
    with pytest.raises(TypeError, match="use AsyncClient"):
        other.leader_job(name, coroutine)
