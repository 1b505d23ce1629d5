"""Both clients' connection pools, over real sockets with scripted bytes."""

import asyncio
import socket
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from itertools import cycle
from typing import Any

import httpx
import pytest

from kvorum.client import AsyncClient
from kvorum.client.errors import (
    ClientClosed,
    NotSignedIn,
    OutcomeUnknown,
    TooLarge,
    Unavailable,
    UnexpectedAnswer,
    WriteUnconfirmed,
)
from kvorum.client.wire import dialing, http
from tests.support.client.fake_cluster import until
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import call, client_of, entered, first_of, settled
from tests.unit.client.byte_node import BODY, OPENED, WHOLE, raw_problem

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.fixture
async def open_client(kind: str) -> AsyncIterator[Callable[..., Any]]:
    """Yield a function that creates a client, which is closed after the test."""
    clients: list[Any] = []

    def create(endpoints: str, **options: Any) -> Any:
        clients.append(client_of(kind, endpoints, **options))
        return clients[-1]

    yield create
    for client in clients:
        await settled(client.close())


async def value(client: Any) -> object:
    return await settled(client.value("k"))


@pytest.mark.parametrize(
    "response",
    [
        (WHOLE[:5], WHOLE[5:40], WHOLE[40:]),
        (b"HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n", WHOLE),
        (
            b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n",
            b"%x\r\n%b\r\n" % (10, BODY[:10]),
            b"%x\r\n%b\r\n0\r\n\r\n" % (len(BODY) - 10, BODY[10:]),
        ),
        (b"HTTP/1.1 200 OK\r\n\r\n", BODY, None),
        (b"HTTP/1.0 200 OK\r\n\r\n" + BODY, None),
    ],
    ids=["in pieces", "after another head", "in chunks", "up to the end", "of HTTP/1.0"],
)
async def test_every_response_framing_is_parsed(
    open_client: Any, response: Any, start: Any
) -> None:
    client = open_client(start(response).url)
    assert await value(client) == "v"


async def test_a_connection_serves_one_call_after_the_other(open_client: Any, start: Any) -> None:
    node = start((WHOLE,), (WHOLE,), (WHOLE,))
    client = open_client(node.url)
    assert [await value(client) for _ in range(3)] == ["v"] * 3
    assert node.connections == 1
    assert node.requests[0].startswith(b"GET /key/k HTTP/1.1\r\nhost: 127.0.0.1:")


async def test_a_rejected_token_is_renewed(open_client: Any, start: Any) -> None:
    rejection = raw_problem(401, "unauthenticated")
    node = start((rejection,), (WHOLE,), (WHOLE,), (rejection,))
    client = open_client(node.url, token="old", renew_token=lambda: "new")
    assert [await value(client) for _ in range(2)] == ["v"] * 2
    with pytest.raises(NotSignedIn):  # There is no other token.
        await value(client)
    sent = [request.partition(b"Bearer ")[2][:3] for request in node.requests]
    assert sent == [b"old", b"new", b"new", b"new"]


@pytest.mark.parametrize(
    "end",
    [(WHOLE, None), (WHOLE.replace(b"\r\n\r\n", b"\r\nconnection: close\r\n\r\n", 1), b"")],
    ids=["closed", "to be closed"],
)
async def test_a_connection_closed_by_the_node_is_not_reused(
    open_client: Any, end: Any, start: Any
) -> None:
    node = start(end, (WHOLE,))
    client = open_client(node.url)
    assert await value(client) == "v"
    assert await asyncio.to_thread(node.ended.wait, 10)
    assert await value(client) == "v"
    assert (node.connections, len(node.requests)) == (2, 2)


@pytest.mark.parametrize("status", [503, 504])
async def test_a_node_that_cannot_serve_is_not_asked_again_over_its_connection(
    open_client: Any, status: int, start: Any
) -> None:
    """Behind a load balancer, only a new connection can reach another node."""
    node = start((raw_problem(status, "no-leader"), b""), (WHOLE,))
    client = open_client(node.url)
    assert await value(client) == "v"
    assert node.connections == 2


async def test_a_stream_leaves_no_connection_to_a_node_that_refused_it(
    open_client: Any, start: Any
) -> None:
    node = start((raw_problem(503, "no-leader"), b""), (OPENED, b""))
    client = open_client(node.url)
    async with entered(client.watch("k")) as watch:
        assert watch.revision == 4
    assert node.connections == 2


async def test_an_unsolicited_response_discards_the_connection(
    open_client: Any, start: Any
) -> None:
    node = start((WHOLE + WHOLE.replace(b'"v"', b'"w"'), b""), (WHOLE,))
    client = open_client(node.url)
    assert [await value(client) for _ in range(2)] == ["v"] * 2
    assert node.connections == 2


REFUSED = b"HTTP/1.1 412 No\r\ncontent-length: 0\r\n\r\n"


async def test_trailing_data_does_not_change_the_status(open_client: Any, start: Any) -> None:
    client = open_client(start((WHOLE + REFUSED[:20], b""), (WHOLE + REFUSED, b"")).url)
    assert [await value(client) for _ in range(2)] == ["v"] * 2


async def test_a_call_is_retried_after_a_dropped_connection(open_client: Any, start: Any) -> None:
    node = start((WHOLE[:-5], None), (None,), (WHOLE[:25], None), (WHOLE,))
    client = open_client(node.url)
    assert await value(client) == "v"
    assert node.connections == 4


@pytest.mark.parametrize(
    "response",
    [(b"HTTP/1.1 200 OK", b"\r\nb ad: x\r\n"), (b"HTTP/1.1 101 Go\r\nupgrade: x\r\n\r\n",)],
    ids=["malformed", "another protocol"],
)
async def test_an_invalid_response_makes_a_write_unknown(
    open_client: Any, response: Any, start: Any
) -> None:
    client = open_client(start(*[(*response, b"")] * 50).url, timeout_s=1)
    with pytest.raises(WriteUnconfirmed, match="not valid HTTP"):
        await settled(client.put("k", 1))


async def test_a_request_that_is_rejected_before_its_end_is_sent_once(kind: str) -> None:
    refused = b"HTTP/1.1 413 Too Large\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}"
    requests: list[int] = []

    def serve() -> None:
        while True:
            connection, _ = listening.accept()
            with connection:
                if not connection.recv(1000):
                    return
                requests.append(1)
                connection.sendall(refused)
                connection.shutdown(socket.SHUT_WR)

    with socket.create_server(("127.0.0.1", 0)) as listening:
        thread = threading.Thread(target=serve)
        thread.start()
        url = f"http://127.0.0.1:{listening.getsockname()[1]}"
        client = client_of(kind, url)
        with pytest.raises(TooLarge):
            await settled(client.put("k", "x" * (20 << 20)))
        await settled(client.close())
        socket.create_connection(listening.getsockname()).close()
        thread.join()
    assert requests == [1]


async def test_a_port_of_something_else_is_named(open_client: Any, start: Any) -> None:
    node = start(*[(b"\0\0\x12\x04\0\0\0\0\0", b"")] * 50)
    client = open_client(node.url, timeout_s=0.3)
    with pytest.raises(Unavailable, match="does not speak plain HTTP"):
        await settled(client.put("k", 1))


async def test_a_port_without_tls_is_named(open_client: Any, start: Any) -> None:
    rejection = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n"
    node = start(*[(rejection, None)] * 2)
    client = open_client(node.url.replace("http:", "https:"))
    with pytest.raises(Unavailable, match="does not use TLS: use http://"):
        await value(client)
    with pytest.raises(Unavailable, match="does not use TLS: use http://"):
        async with entered(client.watch("k")) as watch:
            await first_of(watch)


async def test_an_abandoned_connection_is_reset_and_an_idle_one_is_not(
    kind: str, start: Any
) -> None:
    """After an ordinary close, the kernel would keep retransmitting the request."""
    silent, healthy = start((b"",)), start((WHOLE,))
    client = client_of(kind, f"{silent.url},{healthy.url}", attempt_timeout_s=1)
    await value(client)
    await settled(client.close())
    for node in (silent, healthy):
        assert await asyncio.to_thread(node.ended.wait, 10)
    assert (silent.resets, healthy.resets) == (1, 0)


async def test_a_silent_node_times_out(open_client: Any, start: Any) -> None:
    client = open_client(start((b"",)).url, timeout_s=0.2)
    with pytest.raises(Exception, match=r"no response within 0\.\d* s"):
        await value(client)


@pytest.mark.parametrize("over_httpx", [False, True])
async def test_a_response_may_take_longer_than_the_read_timeout(
    open_client: Any, kind: str, start: Any, over_httpx: bool
) -> None:
    """The response trickles in, as over a slow link."""
    transports = {"sync": httpx.HTTPTransport, "async": httpx.AsyncHTTPTransport}
    options = {"transport": transports[kind]()} if over_httpx else {}
    pieces = [WHOLE[:-10], *(bytes([byte]) for byte in WHOLE[-10:])]
    node = start(pieces)
    node.pause_s = 0.1
    client = open_client(node.url, attempt_timeout_s=0.6, **options)
    assert await value(client) == "v"
    assert len(node.requests) == 1


async def test_a_stalled_response_ends_the_attempt(open_client: Any, start: Any) -> None:
    node = start((WHOLE[:-5], b""), (WHOLE,))
    client = open_client(node.url, attempt_timeout_s=0.1)
    assert await value(client) == "v"


async def test_closing_ends_a_call_that_waits(kind: str, start: Any) -> None:
    node = start((b"",))
    client = client_of(kind, node.url)
    waiting = asyncio.create_task(
        value(client) if kind == "async" else asyncio.to_thread(client.value, "k")
    )
    assert await asyncio.to_thread(node.asked.wait, 10)
    await settled(client.close())
    with pytest.raises(ClientClosed):
        await asyncio.wait_for(waiting, 5)


async def test_closing_during_a_write_gives_an_unknown_outcome(kind: str, start: Any) -> None:
    node = start((b"",))
    client = client_of(kind, node.url)

    async def put() -> None:
        await settled(client.put("k", 1, request_id="mine"))

    waiting = asyncio.create_task(
        put() if kind == "async" else asyncio.to_thread(client.put, "k", 1, request_id="mine")
    )
    assert await asyncio.to_thread(node.asked.wait, 10)
    await settled(client.close())
    with pytest.raises(OutcomeUnknown, match="may or may not be applied") as caught:
        await asyncio.wait_for(waiting, 5)
    assert isinstance(caught.value, ClientClosed)
    assert caught.value.request_id == "mine"


async def test_an_oversized_response_is_rejected(
    open_client: Any, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http, "RESPONSE_BYTES_MAX", 20)
    client = open_client(start((WHOLE, b"")).url)
    with pytest.raises(UnexpectedAnswer, match="larger than 20 bytes"):
        await value(client)


@pytest.fixture
def deaf() -> Iterator[Any]:
    """Yield an address whose accept queue is full, so that connecting to it hangs."""
    with socket.socket() as full, socket.socket() as first, socket.socket() as second:
        full.bind(("127.0.0.1", 0))
        full.listen(0)
        for waiting in (first, second):
            waiting.setblocking(False)
            waiting.connect_ex(full.getsockname())
        yield full.getsockname()


async def test_a_host_that_takes_no_connections_did_not_get_the_write(
    open_client: Any, deaf: Any
) -> None:
    client = open_client(f"http://127.0.0.1:{deaf[1]}", timeout_s=0.3)
    with pytest.raises(Unavailable, match=r"cannot be reached: timed out.*Nothing was applied"):
        await settled(client.put("k", 1))


@pytest.mark.parametrize("use", ["call", "watch"])
async def test_a_dead_address_does_not_hide_the_next_one(
    open_client: Any, use: str, start: Any, deaf: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = start((WHOLE,) if use == "call" else (OPENED, b""))
    port = int(node.url.rpartition(":")[2])
    found = [
        (socket.AF_INET, socket.SOCK_STREAM, 0, "", address)
        for address in (deaf, ("127.0.0.1", port))
    ]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **_options: found)
    client = open_client(f"http://two.example:{port}", connect_timeout_s=0.2, timeout_s=10)
    if use == "call":
        assert await value(client) == "v"
    else:
        async with entered(client.watch("k")) as watch:
            assert watch.revision == 4
    assert f"host: two.example:{port}\r\n".encode() in node.requests[0].lower()


@pytest.mark.parametrize("use", ["call", "watch"])
@pytest.mark.parametrize("timeout_s", [1, 4])
async def test_dead_ipv6_addresses_do_not_hide_ipv4(
    open_client: Any, use: str, timeout_s: float, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The shorter timeout is less than the time that one address usually gets."""
    node = start((WHOLE,) if use == "call" else (OPENED, b""))
    port = int(node.url.rpartition(":")[2])
    with (
        socket.create_server(("::1", 0), family=socket.AF_INET6, backlog=0) as full,
        socket.create_connection(full.getsockname()[:2]),
    ):
        found = [(socket.AF_INET6, socket.SOCK_STREAM, 0, "", full.getsockname())] * 5
        found.append((socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)))
        resolve = socket.getaddrinfo

        def both(host: str, *rest: Any, **options: Any) -> Any:
            return found if host == "two.example" else resolve(host, *rest, **options)

        monkeypatch.setattr(socket, "getaddrinfo", both)
        client = open_client(f"http://two.example:{port}", timeout_s=timeout_s)
        if use == "call":
            assert await value(client) == "v"
        else:
            async with entered(client.watch("k")) as watch:
                assert watch.revision == 4


@pytest.mark.parametrize("hosts", [["localhost"], ["localhost", "127.0.0.1"]])
async def test_a_lease_survives_the_silent_loss_of_all_pooled_connections(
    open_client: Any, node: EchoServer, hosts: list[str]
) -> None:
    endpoints = [f"http://{host}:{node.server_port}" for host in hosts]
    client = open_client(",".join(endpoints))
    for client._executor.router.current in endpoints:
        await asyncio.gather(*(call(client.value, "k") for _ in range(4)))
    async with entered(client.lease(3)) as lease:
        node.dropped_ports = {port for port, _ in node.asked}
        assert len(node.dropped_ports) >= 2 * len(hosts)
        await until(lambda: node.cluster.leases[lease.id] >= 2 or lease.lost.is_set())
        assert not lease.lost.is_set()
    assert sum(port in node.dropped_ports for port, line in node.asked if "keepalive" in line) == 1


async def test_a_node_that_cannot_serve_does_not_hide_the_next_address(
    open_client: Any, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes = start(*[(raw_problem(503, "no-leader"), b"")] * 50), start((WHOLE, None), (OPENED, b""))
    ports = [int(node.url.rpartition(":")[2]) for node in nodes]
    resolve = socket.getaddrinfo

    def both(host: str, *rest: Any, **options: Any) -> Any:
        if host != "two.example":
            return resolve(host, *rest, **options)
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]

    monkeypatch.setattr(socket, "getaddrinfo", both)
    monkeypatch.setattr(dialing, "random_share", cycle([0.0, 1.0, 1.0, 0.0]).__next__)
    client = open_client("http://two.example", timeout_s=5)
    assert await value(client) == "v"
    async with entered(client.watch("k")) as watch:
        assert watch.revision == 4
    assert [len(node.requests) for node in nodes] == [2, 2]


async def test_a_look_up_may_take_longer_than_connecting(
    open_client: Any, node: EchoServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    resolve, never = socket.getaddrinfo, threading.Event()

    def slowly(*args: Any, **options: Any) -> Any:
        never.wait(0.4)
        return resolve(*args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", slowly)
    client = open_client(node.url, connect_timeout_s=0.2, timeout_s=5)
    assert await value(client) == "k"
    async with entered(client.watch("k")) as watch:
        assert (await first_of(watch)).revision == 1


@pytest.mark.parametrize("is_late", ["resolved", "connected"])
async def test_nothing_is_sent_when_its_time_is_over(
    open_client: Any, node: EchoServer, monkeypatch: pytest.MonkeyPatch, is_late: str
) -> None:
    slow, name = {
        "resolved": (socket, "getaddrinfo"),
        "connected": (socket.socket, "connect"),
    }[is_late]
    real, never = getattr(slow, name), threading.Event()

    def slowly(*args: Any, **options: Any) -> Any:
        never.wait(0.4)
        return real(*args, **options)

    monkeypatch.setattr(slow, name, slowly)
    client = open_client(node.url, timeout_s=0.2)
    with pytest.raises(Unavailable, match="cannot be reached: timed out"):
        await settled(client.cluster.add("n4:1"))
    assert not node.asked


async def test_the_address_family_that_worked_is_tried_first(
    kind: str, start: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise every new connection might first time out on the other address family."""
    node = start((WHOLE, None), (WHOLE, None))
    port = int(node.url.rpartition(":")[2])
    with socket.socket(socket.AF_INET6) as deaf:
        deaf.bind(("::1", 0))
        unused = deaf.getsockname()[1]
        asked: list[int] = []

        def both(_host: str, _port: int, family: int = 0, *_: int, **_more: int) -> Any:
            found = [
                (socket.AF_INET6, socket.SOCK_STREAM, 0, "", ("::1", unused)),
                (socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)),
            ]
            return [one for one in found if family in (0, one[0])]

        monkeypatch.setattr(socket, "getaddrinfo", both)
        client = client_of(kind, f"http://two.example:{port}")
        real = socket.socket.connect

        def connect(wire: socket.socket, address: Any) -> None:
            asked.append(wire.family)
            real(wire, address)

        monkeypatch.setattr(socket.socket, "connect", connect)
        for _ in range(2):
            assert await value(client) == "v"
            assert await asyncio.to_thread(node.ended.wait, 10)
            node.ended.clear()
        await settled(client.close())
    assert asked == [socket.AF_INET6, socket.AF_INET, socket.AF_INET]


async def test_a_busy_loop_notices_that_a_connection_was_closed(start: Any) -> None:
    node = start((WHOLE, None), (WHOLE,))
    async with AsyncClient(node.url) as client:
        assert await client.value("k") == "v"
        node.ended.wait(10)  # Blocks the event loop, so it cannot notice the close.
        assert await client.value("k") == "v"
    assert len(node.requests) == 2


async def test_a_cancelled_call_leaves_no_connection(start: Any) -> None:
    node = start((b"",))
    async with AsyncClient(node.url) as client:
        reading = asyncio.create_task(client.value("k"))
        assert await asyncio.to_thread(node.asked.wait, 10)
        reading.cancel()
        with pytest.raises(asyncio.CancelledError):
            await reading
        assert await asyncio.to_thread(node.ended.wait, 10)
        assert node.resets == 1
