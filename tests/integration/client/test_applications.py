"""What an application sees of its recipes without a watch, a key, its cluster or its client."""

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import ModuleType
from typing import Any
from uuid import uuid4

import httpx
import pytest
from msgspec import Struct

from kvorum.client import Client, DeadlineExceeded, Unavailable
from kvorum.client.coordination import clock as client_clock
from kvorum.client.mirrors import mirror_state
from kvorum.client.mirrors.mirror_cache import SourceCluster
from tests.support.client.fake_cluster import until
from tests.support.client.scripted import (
    call,
    client_of,
    entered,
    is_set,
    make_client,
    problem_response,
)
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually


@pytest.fixture
def name() -> str:
    return uuid4().hex


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as client:
        yield client


# --- Status ----------------------------------------------------------------------------------


async def test_a_mirror_without_a_watch_is_stale(kind: str, tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.start(WATCHERS_MAX="1")
        async with entered(client_of(kind, node.url)) as client:
            await call(client.put, "app/mode", "old")
            async with entered(client.watch("the last one")):
                mirror = await call(client.mirror("app/").start, wait_s=0)
                await until(lambda: mirror.revision)
                assert (mirror.is_stale, mirror.is_connected) == (True, False)
                await call(client.put, "app/mode", "new")
            await until(lambda: not mirror.is_stale and mirror.current == {"mode": "new"})


def test_a_mirror_whose_callback_blocks_becomes_stale(
    other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_blocked, may_return = threading.Event(), threading.Event()
    with other.mirror(name, on_change=lambda _: (is_blocked.set(), may_return.wait())) as mirror:
        other.put(f"{name}/mode", 1)
        assert is_blocked.wait(30)
        monkeypatch.setattr(mirror_state, "lease_clock", lambda: client_clock.lease_clock() + 13)
        assert mirror.is_stale
        with pytest.raises(DeadlineExceeded):
            mirror.catch_up(timeout_s=0.01)
        may_return.set()
        mirror.catch_up()
        assert not mirror.is_stale


async def test_a_key_that_cannot_be_written_again_is_not_registered(kind: str) -> None:
    is_deleted = False

    def respond(request: httpx.Request) -> httpx.Response:
        if request.url.path.startswith("/leases"):  # Far longer than asked: it is never lost.
            return httpx.Response(200, json={"id": "l", "ttlSeconds": 3600, "revision": 1})
        if request.method == "GET":
            return problem_response(404, "key-not-found")
        return problem_response(507, "full") if is_deleted else httpx.Response(200, json=written)

    written = {"revision": 1, "requestId": "r"}
    async with (
        entered(make_client(kind, respond)) as client,
        entered(client.register("k", 1, ttl_s=0.1)) as registration,
    ):
        await until(lambda: registration.is_registered)
        is_deleted = True
        await until(lambda: not registration.is_registered)


# --- catch_up --------------------------------------------------------------------------------


async def test_catch_up_waits_for_all_earlier_writes(
    kind: str, url: str, other: Client, name: str
) -> None:
    seen: list[Any] = []
    async with (
        entered(client_of(kind, url)) as client,
        entered(client.mirror(name, on_change=seen.append)) as mirror,
    ):
        for number in range(5):
            other.put(f"{name}/number", number)
            other.put(f"{name}/brief", True)
            last = other.delete(f"{name}/brief").revision
            await asyncio.gather(call(mirror.catch_up), call(mirror.catch_up))
            assert mirror.current == seen[-1] == {"number": number}
            assert mirror.revision >= last
            assert not mirror.is_stale
        other.put(f"{name}/number", "later")
        await until(lambda: mirror.current == {"number": "later"})
    with pytest.raises(RuntimeError):
        await call(mirror.catch_up)


# --- The cache -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("endpoints", "uid", "is_same"),
    [("bc", "", True), ("c", "", False), ("c", "one", True), ("ab", "two", False)],
)
def test_a_cluster_is_recognized_by_its_uid_or_else_an_endpoint(
    endpoints: str, uid: str, is_same: bool
) -> None:
    assert SourceCluster(("a", "b"), "one").matches(SourceCluster(tuple(endpoints), uid)) is is_same


def test_only_its_own_cluster_starts_from_a_cache(
    other: Client, url: str, name: str, tmp_path: Path
) -> None:
    def start_offline(endpoint: str) -> Any:
        with make_client("sync", lambda _: httpx.Response(503), endpoint) as client:
            return client.mirror(name, type=Mode, cache_file=cache).start(wait_s=0).current.mode

    cache = tmp_path / "settings.json"
    other.put(f"{name}/mode", "real")
    other.mirror(name, cache_file=cache).start(wait_s=30).stop()
    assert start_offline(url) == "real"
    with pytest.raises(Unavailable):
        start_offline("http://elsewhere:1")
    cache.write_text(cache.read_text().partition(',"origin"')[0] + "}")  # As 0.6.0 wrote it.
    assert start_offline("http://elsewhere:1") == "real"


class Mode(Struct):
    mode: str


TEST_OF_AN_APPLICATION = """
from kvorum.client import Client

settings = Client.from_env().mirror("{name}", cache_file="settings.json")

def test_mode(kvorum_client):
    settings.start()
    kvorum_client.put("{name}/mode", "test")
    settings.catch_up()
    assert settings.current == dict(mode="test")
"""


def test_tests_leave_the_cache_of_the_application_alone(
    other: Client, url: str, name: str, tmp_path: Path
) -> None:
    cache = tmp_path / "settings.json"
    other.put(f"{name}/mode", "real")
    other.mirror(name, cache_file=cache).start(wait_s=30).stop()
    before = cache.read_bytes()
    (tmp_path / "test_app.py").write_text(TEST_OF_AN_APPLICATION.format(name=name))
    only_ours = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "KVORUM_ENDPOINT": url}
    command = [sys.executable, "-m", "pytest", "-p", "kvorum.testing.pytest_plugin"]
    subprocess.run(command, cwd=tmp_path, env=os.environ | only_ours, check=True, timeout=100)
    assert cache.read_bytes() == before


# --- uWSGI -----------------------------------------------------------------------------------


def test_the_master_of_uwsgi_reads_settings_but_starts_nothing(
    other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """test_servers.py runs the real server."""
    uwsgi: Any = ModuleType("uwsgi")
    hooks = []
    uwsgi.has_threads, uwsgi.post_fork_hook = 1, lambda: hooks.append("the application's")
    uwsgi.worker_id = uwsgi.mule_id = uwsgi.masterpid = lambda: 0
    monkeypatch.setitem(sys.modules, "uwsgi", uwsgi)
    other.put(f"{name}/mode", "real")
    threads = set(threading.enumerate())
    mirror, registration = other.mirror(name).start(), other.register(f"{name}.key", 1).start()
    assert (mirror.current, mirror.is_stale) == ({"mode": "real"}, True)
    assert set(threading.enumerate()) <= threads

    uwsgi.worker_id = lambda: 1
    uwsgi.post_fork_hook()
    assert hooks == ["the application's"]
    eventually("the recipes run", lambda: registration.is_registered and not mirror.is_stale)


# --- Closing ---------------------------------------------------------------------------------


@pytest.mark.parametrize("is_closed_by_job", [False, True])
async def test_closing_the_client_resigns_after_the_job(
    kind: str, url: str, other: Client, name: str, is_closed_by_job: bool
) -> None:
    """A signal handler that interrupts the job is like the job itself: it cannot wait for it."""
    client, leads = client_of(kind, url), threading.Event()
    leaders_at_the_end = []

    def blocking(leadership: Any) -> None:
        leads.set()
        if is_closed_by_job:
            client.close()
        leadership.lost.wait()
        leaders_at_the_end.append(other.elections.show(name).holder)

    async def coroutine() -> None:
        leads.set()
        try:
            await (client.close() if is_closed_by_job else asyncio.Future())
            await asyncio.Future()
        finally:
            leaders_at_the_end.append(other.elections.show(name).holder)

    job = blocking if kind == "sync" else coroutine
    running = asyncio.create_task(call(client.run_as_leader, name, job, ttl_s=600))
    assert await is_set(leads)
    if not is_closed_by_job:
        await call(client.close)
    assert await running is None
    assert [holder is not None for holder in leaders_at_the_end] == [True]
    assert other.elections.show(name).holder is None
