"""Concurrent calls of one client share requests, and each behaves as it would alone."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from typing import Any

import httpx
import msgspec
import pytest

from kvorum.app.web import WebServer
from kvorum.client import (
    AsyncClient,
    Client,
    ClientClosed,
    DeadlineExceeded,
    InvalidRequest,
    NotFound,
    OutcomeUnknown,
    PreconditionFailed,
    RequestIdReused,
    ValueMismatch,
    Written,
)
from kvorum.client.aio import joining as task_joining
from kvorum.client.sync import joining as thread_joining
from kvorum.errors import Overloaded
from kvorum.net.asgi import EncodedResponse
from kvorum.net.listen import bind
from kvorum.schemas.joined import CALLS_MAX, JOINED_BYTES_MAX, JOINED_TYPE, REQUEST_BYTES_MAX
from tests.support.client.http_node import running_node
from tests.support.rest.connections import GET, Requests, fast_path, framework_app, put
from tests.support.rest.fake_service import FakeService
from tests.support.wait import eventually, soon


class Node:
    """A node's REST port. ``proxy`` can respond to groups in its place, unless it ``is_direct``."""

    def __init__(self, *, is_direct: bool) -> None:
        self.service, self.requests = FakeService(), Requests()
        self.proxy: EncodedResponse | None = None
        self.forwards = False
        """Whether ``proxy`` replaces only the response, after the node has served the group."""
        self.intercepted = 0
        self._app = framework_app(self.service, self.requests)
        direct = fast_path(self.service, self.requests) if is_direct else None
        self.server = WebServer(self._respond, connections_max=500, fast_path=direct)
        self.sockets = bind("127.0.0.1", 0)
        self.url = f"http://127.0.0.1:{self.sockets[0].getsockname()[1]}"
        self.client = AsyncClient(self.url, timeout_s=60, attempt_timeout_s=60)

    async def _respond(self, scope: Any, receive: Any, send: Any) -> None:
        if self.proxy is None or scope["path"] != "/joined":
            await self._app(scope, receive, send)
            return
        self.intercepted += 1
        if self.forwards:
            await self._app(scope, receive, lambda _: asyncio.sleep(0))
        await self.proxy(scope, receive, send)

    def count(self, route: str, status: int = 200) -> int:
        return sum((seen[0], seen[2]) == (route, status) for seen in self.requests.seen)

    async def hold(self, *calls: Awaitable[Any]) -> list[asyncio.Future[Any]]:
        """Start calls together, and wait until the node holds back the result of each."""
        held = self.service.held = []
        tasks = [asyncio.ensure_future(call) for call in calls]
        await soon(lambda: len(held) == len(calls))
        return tasks


@asynccontextmanager
async def serving(*, is_direct: bool) -> AsyncIterator[Node]:
    node = Node(is_direct=is_direct)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(node.server.serve(sockets=node.sockets))
        await soon(lambda: node.server.started)
        async with node.client:
            await node.client.put("colour", "green")
            node.requests.seen.clear()
            yield node
        node.service.release()
        node.server.should_exit = True


both_paths = pytest.mark.parametrize("is_direct", [True, False], ids=["fast path", "ASGI"])


def together(*calls: Awaitable[Any]) -> Awaitable[list[Any]]:
    return asyncio.gather(*calls, return_exceptions=True)


@both_paths
async def test_each_joined_write_has_its_own_revision_and_request_id(is_direct: bool) -> None:
    async with serving(is_direct=is_direct) as node:
        client, numbers = node.client, range(2 + 3 * CALLS_MAX)
        written = await together(*(client.put(f"k/{n}", n, request_id=f"id{n}") for n in numbers))
        assert (node.count("/joined"), node.count("/key/{key}")) == (3, len(numbers))
        assert [each.request_id for each in written] == [f"id{n}" for n in numbers]
        assert len({each.revision for each in written}) == len(numbers)

        found = await together(*(client.get(f"k/{n}") for n in numbers))
        assert node.count("/joined") == 6
        assert [(each.value, each.mod_revision) for each in found] == [
            (n, written[n].revision) for n in numbers
        ]


async def test_the_tasks_that_a_group_wakes_stay_together() -> None:
    async with serving(is_direct=True) as node:

        async def write(times: int) -> None:
            for number in range(times):
                await node.client.put("k", number)

        await asyncio.gather(write(1), write(1), *(write(3) for _ in range(6)))
        assert node.count("/key/{key}") == 20
        assert node.count("/joined") == 3
        assert node.client._executor._state.sender._woken == 0


async def test_a_call_of_a_busy_client_leaves_with_those_that_the_next_response_causes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(task_joining, "WAIT_S_MAX", 3600)
    async with serving(is_direct=True) as node:

        async def write_twice() -> None:
            await node.client.put("k", 1)
            await node.client.put("k", 2)

        puts = [node.client.put("k", n) for n in range(2 + task_joining.IN_FLIGHT_MIN)]
        busy = await node.hold(*puts, write_twice())
        late = asyncio.Task(node.client.put("late", 1), eager_start=True)
        node.service.release()
        await asyncio.gather(*busy, late)
        assert node.count("/joined") == 2
        assert not node.client._executor._state.sender._in_flight


async def test_a_call_of_a_busy_client_does_not_wait_for_a_slow_response() -> None:
    async with serving(is_direct=True) as node:
        count = 2 + task_joining.IN_FLIGHT_MIN
        busy = await node.hold(*(node.client.put("k", n) for n in range(count)))
        late = asyncio.ensure_future(node.client.put("late", 1))
        await soon(lambda: len(node.service.held) == count + 1)
        node.service.release()
        await asyncio.gather(*busy, late)


async def test_calls_in_turn_are_not_joined() -> None:
    async with serving(is_direct=True) as node:
        for number in range(5):
            await node.client.put("k", number)
        assert Counter(node.requests.seen) == {("/key/{key}", "POST", 200): 5}


async def test_a_lone_call_is_sent_before_it_yields_to_the_event_loop() -> None:
    async with serving(is_direct=True) as node:
        await together(*(node.client.get("colour") for _ in range(2)))  # Two idle connections.
        [waiting] = await node.hold(node.client.put("k", 1))
        busy = node.client._executor._state.pool._busy
        lone = asyncio.Task(node.client.put("k", 2), eager_start=True)
        assert len(busy) == 2
        node.service.release()
        await asyncio.gather(waiting, lone)


@both_paths
async def test_each_call_has_its_own_error(is_direct: bool) -> None:
    async with serving(is_direct=is_direct) as node:
        client = node.client
        first = await client.put("used", 1, request_id="used")
        results = await together(
            *(client.put("first", 0), client.put("second", 0)),
            client.put("colour", "red", if_absent=True),
            client.cas("colour", "blue", "red"),
            client.delete("missing"),
            client.put("used", 2, request_id="used"),
            client.put("k", 1, ttl_s=-1),
            client.put("used", 1, request_id="used"),
            client.put("binary", b"\xff\r\n\r\n"),
            client.delete("missing", missing_ok=True),
        )
        errors = [PreconditionFailed, ValueMismatch, NotFound, RequestIdReused, InvalidRequest]
        assert [type(result) for result in results[2:7]] == errors
        replayed, _, unchanged = results[7:]
        assert (replayed.revision, replayed.replayed) == (first.revision, True)
        assert not unchanged.changed
        assert node.count("/joined") == 1
        assert await client.value("binary") == b"\xff\r\n\r\n"


@both_paths
async def test_cancelling_a_call_affects_no_other(is_direct: bool) -> None:
    async with serving(is_direct=is_direct) as node:
        tasks = await node.hold(*(node.client.put(f"k{n}", n) for n in range(8)))
        cancelled = tasks.pop(2)  # The first of its group.
        cancelled.cancel()
        await asyncio.wait([cancelled])
        node.service.release()
        assert not any(written.replayed for written in await asyncio.gather(*tasks))
        assert node.count("/joined") == 1


async def test_a_call_that_is_cancelled_before_its_group_leaves_is_not_sent() -> None:
    async with serving(is_direct=True) as node:
        tasks = [asyncio.Task(node.client.put(f"k{n}", n), eager_start=True) for n in range(6)]
        tasks.pop(3).cancel()
        await asyncio.gather(*tasks)
        assert node.service.value(b"k3") is None


@both_paths
async def test_the_node_drops_the_writes_once_all_are_cancelled(is_direct: bool) -> None:
    async with serving(is_direct=is_direct) as node:
        for task in await node.hold(*(node.client.put(f"k{n}", n) for n in range(8))):
            task.cancel()
        await soon(lambda: (node.count("/key/{key}", 499), node.count("/joined", 499)) == (8, 1))


async def test_each_call_keeps_its_timeout() -> None:
    async with serving(is_direct=True) as node:
        held = node.service.held = []
        patient = together(*(node.client.put(f"k{n}", n) for n in range(6)))
        hasty = together(*(node.client.get("colour", timeout_s=0.2) for _ in range(6)))
        hasty_writes = together(*(node.client.put("k", n, timeout_s=0.2) for n in range(6)))
        assert all(
            isinstance(error, DeadlineExceeded) for error in await hasty + await hasty_writes
        )
        await soon(lambda: all(node.service.value(b"k%d" % n) for n in range(6)) and held)
        node.service.release()
        assert not any(written.replayed for written in await patient)


async def test_no_read_waits_for_a_write_and_no_stale_read_for_a_quorum() -> None:
    async with serving(is_direct=True) as node:
        client, node.service.held = node.client, []
        calls = [
            asyncio.ensure_future(call)
            for _ in range(5)
            for call in (client.put("k", 1), client.get("colour"), client.get("colour", stale=True))
        ]
        await asyncio.gather(*calls[2::3])
        assert node.count("/joined") == 1
        node.service.release()
        await asyncio.gather(*calls)
        assert node.count("/joined") == 3


async def test_large_and_long_calls_are_not_joined(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvorum.client.wire.join_rules.REQUEST_BYTES_MAX", 250)
    async with serving(is_direct=True) as node:
        client = node.client
        lease = await client.leases.grant(60)
        for make in (
            lambda: client.put("large", "x" * 150),
            lambda: client.put("k", 1, previous=True),
            lambda: client.leases.keep_alive(lease.id),
            lambda: client.increment("counter"),
        ):
            await asyncio.gather(*(make() for _ in range(6)))
        assert node.count("/joined") == 0


@both_paths
async def test_a_large_value_is_fetched_by_itself(
    is_direct: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.rest.joined.RESPONSE_BYTES_MAX", 450)
    async with serving(is_direct=is_direct) as node:
        large = "x" * 150
        await node.client.put("large", large)
        keys = ["colour"] * 5 + ["large"]
        assert await together(*map(node.client.value, keys)) == ["green"] * 5 + [large]
        assert (node.count("/joined"), node.count("/key/{key}")) == (1, 1 + len(keys) + 1)


async def test_a_rejected_call_is_retried_by_itself() -> None:
    async with serving(is_direct=True) as node:
        node.service.raised = Overloaded("busy")
        calls = together(*(node.client.put(f"k{n}", n) for n in range(6)))
        await soon(lambda: node.count("/joined") == 1)
        node.service.raised = None
        assert len({written.revision for written in await calls}) == 6
        assert node.count("/joined") == 1


async def test_closing_the_client_cuts_off_each_write() -> None:
    async with serving(is_direct=True) as node:
        tasks = await node.hold(*(node.client.put("k", n, request_id=f"id{n}") for n in range(6)))
        await node.client.close()
        errors = await together(*tasks)
        assert all(isinstance(e, ClientClosed) and isinstance(e, OutcomeUnknown) for e in errors)
        assert [error.request_id for error in errors] == [f"id{n}" for n in range(6)]


async def test_calls_survive_the_cancellation_of_their_groups_task() -> None:
    async with serving(is_direct=True) as node:
        tasks = await node.hold(*(node.client.put(f"k{n}", n) for n in range(6)))
        [group] = [task for task in asyncio.all_tasks() if task.get_name() == "kvorum joined"]
        group.cancel()
        await asyncio.wait([group])
        node.service.release()
        assert len({written.revision for written in await asyncio.gather(*tasks)}) == 6


@pytest.mark.parametrize("status", [301, 403, 404, 405, 413])
async def test_calls_go_singly_where_the_route_is_unknown(status: int) -> None:
    async with serving(is_direct=False) as node:
        node.proxy = EncodedResponse(status, b"no")
        written = await together(*(node.client.put(f"k{n}", n) for n in range(8)))
        assert len({each.revision for each in written}) == 8
        assert node.intercepted == 1
        assert not node.client._executor.router._health[node.url].failures


@pytest.mark.parametrize(
    "response",
    [
        EncodedResponse(502, b"bad gateway"),
        EncodedResponse(503, b"unavailable"),
        EncodedResponse(200, b"<html>"),
        EncodedResponse(200, msgspec.msgpack.encode([None])),
        EncodedResponse(200, msgspec.msgpack.encode([b"HTTP/1.1 200 OK\r\n"] * 6)),
        EncodedResponse(200, msgspec.msgpack.encode([b"OK\r\ncontent-length: 0\r\n\r\n"] * 6)),
    ],
)
async def test_writes_whose_responses_are_lost_are_applied_once(response: EncodedResponse) -> None:
    async with serving(is_direct=False) as node:
        node.proxy, node.forwards = response, True
        before = node.service.machine.revision
        written = await together(*(node.client.put("k", n) for n in range(8)))
        assert [each.replayed for each in written] == [False] * 2 + [True] * 6
        assert node.service.machine.revision == before + 8


# --- Threads ---------------------------------------------------------------------------------

THREADS = 8


@pytest.fixture
def threads(monkeypatch: pytest.MonkeyPatch) -> Iterator[ThreadPoolExecutor]:
    """Provide threads whose calls always join. Each test decides when a group leaves."""
    monkeypatch.setattr(thread_joining, "IN_PROGRESS_MIN", 1)
    with ThreadPoolExecutor(THREADS) as pool:
        yield pool


def leave_when_full(
    client: Client, monkeypatch: pytest.MonkeyPatch, then: Callable[[], object] = lambda: None
) -> None:
    """Make a group wait until all threads have joined it, and call ``then`` before it leaves."""
    collecting = client._executor._state._joiner._collecting

    def wait() -> None:
        eventually(
            "all have joined", lambda: len(next(iter(collecting.values())).waiters) == THREADS - 1
        )
        then()

    monkeypatch.setattr(thread_joining, "_let_others_run", wait)


def in_threads(pool: ThreadPoolExecutor, call: Callable[[int], Any]) -> Awaitable[list[Any]]:
    loop = asyncio.get_running_loop()
    return together(*(loop.run_in_executor(pool, call, number) for number in range(THREADS)))


async def test_each_thread_gets_its_own_result(
    threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with serving(is_direct=True) as node:
        with Client(node.url) as client:
            leave_when_full(client, monkeypatch)
            keys = [*(f"k{n}" for n in range(THREADS - 1)), "colour"]
            *written, error = await in_threads(
                threads, lambda n: client.put(keys[n], n, if_absent=True, request_id=f"id{n}")
            )
            assert isinstance(error, PreconditionFailed)
            assert [each.request_id for each in written] == [f"id{n}" for n in range(THREADS - 1)]
            values = await in_threads(threads, lambda n: client.value(keys[n]))
            assert values == [*range(THREADS - 1), "green"]
        assert node.count("/joined") == 2


async def test_an_exception_in_the_sending_thread_ends_only_its_own_call(
    threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt() -> None:
        raise MemoryError

    async with serving(is_direct=True) as node:
        with Client(node.url) as client:
            leave_when_full(client, monkeypatch, interrupt)
            results = await in_threads(threads, lambda n: client.put(f"k{n}", n))
        assert Counter(map(type, results)) == {MemoryError: 1, Written: THREADS - 1}


async def test_a_call_within_a_call_does_not_wait_for_its_own_thread(
    threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with serving(is_direct=True) as node:
        with Client(node.url) as client:
            leave_when_full(client, monkeypatch, lambda: client.put("finalizer", 1))
            results = await in_threads(threads, lambda n: client.put(f"k{n}", n))
        assert set(map(type, results)) == {Written}
        assert node.service.value(b"finalizer") == b"1"


async def test_closing_the_client_cuts_off_each_thread(
    threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with serving(is_direct=True) as node:
        client, held = Client(node.url), []
        node.service.held = held
        leave_when_full(client, monkeypatch)
        calls = in_threads(threads, lambda n: client.put(f"k{n}", n))
        await soon(lambda: len(held) == THREADS)
        client.close()
        assert all(
            isinstance(e, ClientClosed) and isinstance(e, OutcomeUnknown) for e in await calls
        )


@pytest.mark.usefixtures("threads")
def test_the_main_thread_never_joins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thread_joining, "_let_others_run", lambda: pytest.fail("it has joined"))
    with running_node() as node, Client(node.url) as client:
        assert client.value("k") == "k"


# --- The node's side -------------------------------------------------------------------------


async def post(node: Node, body: bytes, content_type: str = JOINED_TYPE) -> httpx.Response:
    async with httpx.AsyncClient(trust_env=False) as http:
        headers = {"content-type": content_type}
        return await http.post(f"{node.url}/joined", content=body, headers=headers)


async def statuses(node: Node, *requests: bytes) -> list[int | None]:
    response = await post(node, msgspec.msgpack.encode(requests))
    assert response.headers["content-type"] == JOINED_TYPE
    return [raw and int(raw.split()[1]) for raw in msgspec.msgpack.decode(response.content)]


@both_paths
async def test_the_node_declines_what_it_must_not_join(is_direct: bool) -> None:
    write = put(b"1", b"k")
    declined = [
        b"",
        write[:-1],
        write + write,
        write.replace(b"Host", b"X-Padding: %s\r\nHost" % (b"x" * REQUEST_BYTES_MAX)),
        write.replace(b"/k ", b"/k?previous=true "),
        write.replace(b"Host", b"Authorization: Bearer other\r\nHost"),
        write.replace(b"Host", b"X-Kvorum-Cluster: other\r\nHost"),
        b"GET /keys HTTP/1.1\r\nHost: k\r\n\r\n",
        b"POST /joined HTTP/1.1\r\nHost: k\r\nContent-Length: 1\r\n\r\n\x90",
    ]
    async with serving(is_direct=is_direct) as node:
        assert await statuses(node, *declined, GET) == [None] * len(declined) + [200]
        assert node.service.value(b"k") is None


async def test_a_joined_write_waits_for_no_check_but_its_own(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(FakeService, "is_followed", lambda _service, key: b"/" in key)
    monkeypatch.setattr(FakeService, "records_to_ask", lambda _service, write: (write.key[:3],))
    shop, pay, free = put(b"1", b"shop/a"), put(b"1", b"pay/a"), put(b"1", b"free")
    patient = shop.replace(b"Host", b"X-Kvorum-Check: wait\r\nHost")
    async with serving(is_direct=True) as node:
        assert await statuses(node, shop, free, pay, shop, GET) == [200, None, None, 200, None]
        assert await statuses(node, patient, GET, shop, free) == [None, 200, None, 200]


@both_paths
async def test_without_a_leader_every_call_is_declined(is_direct: bool) -> None:
    async with serving(is_direct=is_direct) as node:
        node.service.leads, node.service.leader_id = False, ""
        assert await statuses(node, put(b"1"), GET) == [None, None]


@both_paths
async def test_a_malformed_group_is_rejected(is_direct: bool) -> None:
    encode = msgspec.msgpack.encode
    async with serving(is_direct=is_direct) as node:
        for body in (b"", b"\xc1", encode([]), encode(["text"]), encode([GET] * (CALLS_MAX + 1))):
            response = await post(node, body)
            assert (response.status_code, JOINED_TYPE in response.text) == (400, True)
        assert (await post(node, encode([GET]), "text/plain")).status_code == 400
        assert (await post(node, encode([bytes(JOINED_BYTES_MAX)]))).status_code == 413
        assert node.count("/key/{key}") == 0
