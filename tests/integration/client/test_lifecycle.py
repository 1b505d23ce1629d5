"""Starting and stopping the recipes: across forks, outages, replaced tokens and exits."""

import asyncio
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest

from kvorum.client import (
    AsyncClient,
    Client,
    NotSignedIn,
    PermissionDenied,
    SettingsRejected,
    TypeMismatch,
    Unavailable,
)
from kvorum.client.aio import recipes as async_recipes
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.sync import recipes as sync_recipes
from tests.support.client.scripted import call, client_of, entered, problem_response
from tests.support.wait import eventually, soon


@dataclass
class Settings:
    colour: str = "default"


@dataclass
class Required:
    colour: str


class Link(httpx.BaseTransport, httpx.AsyncBaseTransport):
    """A transport to the real node that can fail every new request, or reject it with a status."""

    def __init__(self) -> None:
        self.fault = ""
        self._sync = httpx.HTTPTransport(verify=False)
        self._async = httpx.AsyncHTTPTransport(verify=False)

    def _faulty(self) -> httpx.Response | None:
        if self.fault == "outage":
            raise httpx.ConnectError("connection refused")
        status = {"unauthenticated": 401, "permission-denied": 403}.get(self.fault)
        return problem_response(status, self.fault) if status else None

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        return self._faulty() or self._sync.handle_request(request)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return self._faulty() or await self._async.handle_async_request(request)

    def close(self) -> None:
        self._sync.close()

    async def aclose(self) -> None:
        await self._async.aclose()


@pytest.fixture
def link() -> Link:
    return Link()


@pytest.fixture
async def client(kind: str, url: str, link: Link) -> AsyncIterator[Any]:
    async with entered(client_of(kind, url, transport=link)) as opened:
        yield opened


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as opened:
        yield opened


@pytest.fixture
def name() -> str:
    return uuid4().hex


def until_lost(leadership: Any) -> Any:
    return leadership.lost.wait()


def candidates(client: Client, name: str) -> list[int]:
    election = client.elections.show(name)
    claims = [election.holder, *election.queue] if election.holder else []
    return [int(claim.value.rpartition(":")[2]) for claim in claims]


# --- Starting --------------------------------------------------------------------------------


async def test_recipes_start_during_an_outage(
    client: Any, link: Link, other: Client, name: str
) -> None:
    other.put(f"{name}/settings/colour", "green")
    link.fault, seen = "outage", []
    default = Settings("grey")
    optional = client.mirror(
        f"{name}/settings", type=Settings, on_change=seen.append, default=default
    )
    required = client.mirror(f"{name}/settings", type=Required)
    registration, job = client.register(f"{name}/me", 1), client.leader_job(name, until_lost)
    for recipe in (optional, required, registration, job):
        assert await call(recipe.start, wait_s=0.05) is recipe
    assert (optional.current, optional.is_stale, optional.revision) == (default, True, 0)
    with pytest.raises(Unavailable, match="have not been read yet"):
        _ = required.current
    link.fault = ""
    await soon(lambda: seen and registration.is_registered and job.is_leader)
    await soon(lambda: not required.is_stale)
    assert (seen, required.current) == ([Settings("green")], Required("green"))


async def test_a_mirror_starts_from_its_cache_file(
    client: Any, link: Link, other: Client, name: str, tmp_path: Path
) -> None:
    def mirror(prefix: str = name) -> Any:
        return client.mirror(prefix, type=Settings, cache_file=file)

    file = tmp_path / "cache"
    file.write_text("{ damaged")
    first = await call(mirror().start, wait_s=60)
    revision = other.put(f"{name}/colour", "green").revision
    await soon(lambda: first.revision == revision)
    other.put(f"{name}/colour", ["invalid"])
    await soon(lambda: first.error)
    assert file.stat().st_mode & 0o777 == 0o600

    with pytest.raises(TypeMismatch):  # The default would hide the stored settings.
        await call(client.mirror(name, type=Settings, default=Settings()).start, wait_s=60)
    despite_invalid = await call(mirror().start, wait_s=60)
    link.fault = "outage"
    for started in (despite_invalid, await call(mirror().start, wait_s=0)):
        assert (started.current.colour, started.revision) == ("green", revision)
        assert started.is_stale
    with pytest.raises(Unavailable):
        _ = (await call(mirror("another").start, wait_s=0)).current


async def test_start_raises_a_missing_permission(
    client: Any, link: Link, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    link.fault = "permission-denied"
    job = client.leader_job(name, until_lost)
    for recipe in (client.mirror(name), client.register(name, 1), job):
        with pytest.raises(PermissionDenied):
            await call(recipe.start, wait_s=60)
    assert "Retrying" not in caplog.text


async def test_a_class_is_no_default_of_a_mirror(client: Any, name: str) -> None:
    with pytest.raises(TypeError, match=r"such as Settings\(\)"):
        client.mirror(name, type=Settings, default=Settings)


async def test_start_returns_once_the_job_is_a_candidate(
    client: Any, other: Client, name: str
) -> None:
    with other.campaign(name):
        job = await call(client.leader_job(name, until_lost, ttl_s=600).start, wait_s=600)
        assert (len(other.elections.show(name).queue), job.is_leader) == (1, False)
    await soon(lambda: job.is_leader)


# --- Leader jobs -----------------------------------------------------------------------------


@pytest.mark.parametrize("error", [Unavailable("down"), NotSignedIn("replaced")])
async def test_run_as_leader_survives_a_transient_error_in_the_job(
    client: Any, name: str, error: Exception
) -> None:
    errors = [ExceptionGroup("of a task group", [error]), error]

    def job(_: object) -> str:
        if errors:
            raise errors.pop()
        return "done"

    assert await call(client.run_as_leader, name, job) == "done"


async def test_a_waiting_job_survives_a_replaced_token(
    client: Any, link: Link, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    with other.campaign(name):
        running = asyncio.create_task(call(client.run_as_leader, name, lambda _: "done", ttl_s=1))
        await soon(lambda: len(candidates(other, name)) == 2)
        first = other.elections.show(name).queue[0].lease
        await soon(lambda: other.leases.show(first).remaining_s < 0.75)
        await soon(lambda: other.leases.show(first).remaining_s > 0.75)  # A poll has returned.
        link.fault = "unauthenticated"
        await soon(lambda: f"the leader job {name!r} failed" in caplog.text)
        link.fault = ""
    assert await running == "done"


async def test_a_background_job_is_run_again_after_any_exception(
    client: Any, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    divisors = [1, 0]
    await call(client.leader_job(name, lambda _: 1 / divisors.pop()).start)
    await soon(lambda: not divisors and not candidates(other, name))
    assert "ZeroDivisionError" in caplog.text


# --- Stopping --------------------------------------------------------------------------------


async def test_recipes_release_on_stop_and_close_and_can_start_again(
    client: Any, other: Client, name: str
) -> None:
    leader, waiter = (client.leader_job(name, until_lost, ttl_s=60) for _ in range(2))
    registration = client.register(name, 1, ttl_s=60)
    for recipe in (leader, leader, registration):
        await call(recipe.start, wait_s=60)
    await soon(lambda: leader.is_leader)
    for remove in (waiter, leader):
        await call(waiter.start)
        await soon(lambda: len(candidates(other, name)) == 2)
        await call(remove.stop)
        assert candidates(other, name) == [os.getpid()]
    await soon(lambda: waiter.is_leader)
    await call(client.close)
    assert (candidates(other, name), other.value(name, None)) == ([], None)


async def test_a_job_that_ignores_the_stop_does_not_block_it(
    kind: str, client: Any, other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (sync_recipes, async_recipes):
        monkeypatch.setattr(module, "JOB_GRACE_S", 0.05)
    loop, may_end = asyncio.get_running_loop(), asyncio.Event()
    has_begun = asyncio.Event()

    async def stubborn(_: object) -> None:
        has_begun.set()
        try:
            await may_end.wait()
        finally:
            await may_end.wait()

    def blocking(_: object) -> None:
        asyncio.run_coroutine_threadsafe(stubborn(None), loop).result()

    job = await call(client.leader_job(name, blocking if kind == "sync" else stubborn).start)
    await has_begun.wait()
    await call(job.stop)
    assert candidates(other, name) == []
    may_end.set()


async def test_exits_during_an_outage_share_one_timeout_and_are_completed_later(
    client: Any, link: Link, other: Client, name: str
) -> None:
    async with (
        entered(client.lock(name, ttl_s=60)),
        entered(client.semaphore(name, ttl_s=60)),
        entered(client.register(name, 1, ttl_s=60)),
    ):
        job = await call(client.leader_job(name, until_lost, ttl_s=60).start)
        await soon(lambda: job.is_leader)
        link.fault, start_s = "outage", lease_clock()
        await call(job.stop)
    assert lease_clock() - start_s < 5
    link.fault = ""
    await soon(
        lambda: not [one for one in other.range(keys_only=True) if name in one.key], within_s=30
    )


def test_async_recipes_release_when_their_loop_ends(url: str, other: Client, name: str) -> None:
    client = AsyncClient(url)
    job, registration = client.leader_job(name, until_lost), client.register(name, 1)

    async def run() -> None:
        await asyncio.gather(job.start(), registration.start())
        await soon(lambda: job.is_leader and registration.is_registered)

    for _ in range(2):
        asyncio.run(run())
        assert (candidates(other, name), other.value(name, None)) == ([], None)


# --- Forks -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "how", ["plain", "multiprocessing", "before the fork", "after the fork", "by module"]
)
def test_started_recipes_run_in_a_forked_child(
    url: str, other: Client, name: str, how: str
) -> None:
    """The last three cases say when or how gevent patches."""

    def keys(folder: str) -> dict[int, object]:
        items = other.range(prefix=f"{name}/{folder}/")
        return {int(item.key.rpartition("/")[2]): item.value for item in items}

    def instances() -> set[int]:
        groups = other.mirrors(f"{name}/settings/").groups
        return {each.pid for group in groups for each in group.instances}

    command = [sys.executable, Path(__file__).with_name("forking_app.py"), url, name, how]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as parent:
        try:
            eventually("both campaign", lambda: len(candidates(other, name)) == 2)
            eventually(
                "both register", lambda: keys("workers").keys() == {*candidates(other, name)}
            )
            eventually("both are instances", lambda: instances() == keys("workers").keys())
            with pytest.raises(SettingsRejected):
                other.put(f"{name}/settings/n", "x")
            for number in range(5):  # A shared watch would deliver each change to one process.
                other.put(f"{name}/settings/n", number)
                expected = [{"n": number}] * 2
                eventually("both see it", lambda e=expected: [*keys("seen").values()] == e)
            other.put(f"{name}/end of the child", True)
            eventually("the child exits", lambda: other.value(f"{name}/child has exited", None))
            assert [*keys("workers")] == candidates(other, name) == [parent.pid]
            assert other.value(f"{name}/host") == "up"
            eventually("the parent is still an instance", lambda: instances() == {parent.pid})
        finally:
            for process in ("child", "parent"):
                other.put(f"{name}/end of the {process}", True)
        assert "Traceback" not in parent.communicate(timeout=60)[1]
    assert (keys("workers"), candidates(other, name), parent.returncode) == ({}, [], 0)


SYNC_PARENT = """
import os, sys
from kvorum.client import Client

url, prefix = sys.argv[1:]
Client(url).mirror(prefix, type=dict[str, int], application=("shop", "v1")).start(wait_s=60)
if os.fork():
    os._exit(0)
print(os.getpid(), flush=True)
sys.stdin.read()
"""
ASYNC_PARENT = """
import asyncio, os, sys
from kvorum.client import AsyncClient

async def main(url, prefix):
    client = AsyncClient(url)
    await client.mirror(prefix, type=dict[str, int], application=("shop", "v1")).start(wait_s=60)
    if not os.fork():
        print(os.getpid(), flush=True)
        sys.stdin.read()
    os._exit(0)

asyncio.run(main(*sys.argv[1:]))
"""


def test_a_child_does_not_keep_its_parent_listed(
    kind: str, url: str, other: Client, name: str
) -> None:
    program = SYNC_PARENT if kind == "sync" else ASYNC_PARENT
    command = [sys.executable, "-W", "ignore", "-c", program, url, name]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        child = int(parent.stdout.readline())
        expected = [child] if kind == "sync" else []  # Only a Client's recipes resume there.

        def listed() -> list[int]:
            return [each.pid for group in other.mirrors(name).groups for each in group.instances]

        eventually("the parent is no longer listed", lambda: listed() == expected, within_s=30)
        parent.communicate(timeout=60)
