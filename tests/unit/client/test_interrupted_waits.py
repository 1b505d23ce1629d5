"""An exception from a signal handler ends every wait of the sync client, whatever its class."""

import signal
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NoReturn

import httpx
import pytest

from kvorum.client import Client, Unavailable
from kvorum.client.environment import read_secret, reread_token
from tests.support.client.scripted import make_client

STREAM_HEAD = (
    b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"
)
HALF_A_BODY = b'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{"'
KINDS = [TimeoutError, ConnectionResetError, OSError, RuntimeError, StopIteration, ValueError]


@contextmanager
def interrupting_with(error: Exception) -> Iterator[None]:
    """Let SIGUSR1 raise ``error``, and require that it ends the block."""

    def handler(_number: int, _frame: object) -> None:
        raise error

    previous = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(type(error)) as raised:
            yield
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert raised.value is error


def interrupt(*_: object) -> NoReturn:
    signal.raise_signal(signal.SIGUSR1)
    raise AssertionError("the handler has not raised")


@contextmanager
def stalling_server(response: bytes) -> Iterator[str]:
    """Yield the address of a server that sends the start of a response, and then SIGUSR1."""
    main = threading.get_ident()
    with socket.create_server(("127.0.0.1", 0)) as listener, ExitStack() as connections:

        def serve() -> None:
            connection = connections.enter_context(listener.accept()[0])
            connection.recv(1)
            connection.sendall(response)
            signal.pthread_kill(main, signal.SIGUSR1)

        listener.settimeout(10)
        server = threading.Thread(target=serve)
        server.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            server.join()


WAITS: dict[str, tuple[bytes, Callable[[Client], object]]] = {
    "send": (b"", lambda client: client.put("k", bytes(8 << 20))),
    "response": (b"", lambda client: client.get("k")),
    "body": (HALF_A_BODY, lambda client: client.get("k")),
    "watch": (STREAM_HEAD, lambda client: next(client.watch("k", from_revision=1))),
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("wait", WAITS)
def test_a_signal_ends_a_wait_for_the_network(wait: str, kind: type[Exception]) -> None:
    response, call = WAITS[wait]
    with (
        interrupting_with(kind("time limit")),
        stalling_server(response) as address,
        Client(address, timeout_s=5) as client,
    ):
        call(client)


def test_a_signal_ends_a_handshake() -> None:
    with (
        interrupting_with(TimeoutError()),
        stalling_server(b"") as address,
        Client(f"https://{address}", timeout_s=5) as client,
    ):
        client.get("k")


def test_a_signal_ends_a_wait_in_a_transport_of_httpx() -> None:
    with (
        interrupting_with(TimeoutError()),
        stalling_server(b"") as address,
        Client(address, timeout_s=5, transport=httpx.HTTPTransport(verify=False)) as client,
    ):
        client.get("k")


@pytest.mark.parametrize("error", [StopIteration(), Unavailable("time limit")])
def test_an_exception_that_a_lock_would_handle_ends_its_wait(error: Exception) -> None:
    requests = []

    def respond(request: httpx.Request) -> httpx.Response:
        requests.append(request)
        if len(requests) == 1:
            interrupt()
        return httpx.Response(400)

    with make_client("sync", respond) as client, interrupting_with(error):
        client.lock("job").acquire()


def test_a_handler_may_close_the_client_and_raise() -> None:
    def respond(_request: httpx.Request) -> httpx.Response:
        client.close()
        interrupt()

    client = make_client("sync", respond)
    with interrupting_with(RuntimeError()):
        client.get("k")


@pytest.mark.parametrize("read", [read_secret, reread_token])
def test_a_signal_ends_a_wait_for_a_secret(
    read: Callable[[str], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with interrupting_with(TimeoutError()), monkeypatch.context() as patch:
        patch.setattr(Path, "open", interrupt)
        read(__file__)
