"""Telling an application's ``OSError`` from a network failure."""

import errno
import inspect
import signal
import socket
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import gevent
import gevent.socket
import pytest

from kvorum.client import Client, request
from kvorum.client.interruptions import is_from_signal_handler, raise_interruption, run_with_timer
from kvorum.client.sync import pool
from kvorum.client.sync.gevent_dns import ClientResolver
from kvorum.util import dns
from tests.support.client.scripted import make_client, problem_response


@pytest.fixture(autouse=True)
def restore_handler() -> Iterator[None]:
    previous = signal.getsignal(signal.SIGUSR1)
    yield
    signal.signal(signal.SIGUSR1, previous)


def fail() -> None:
    raise TimeoutError("timed out")


def uninstalls_itself(number: int, _frame: object) -> None:
    signal.signal(number, signal.SIG_IGN)
    fail()


def deletes_its_arguments(number: int, frame: object, _extra: object = None) -> None:
    del number, frame
    fail()


class Alarm:
    def __init__(self, kind: type[Exception] = TimeoutError) -> None:
        self._kind = kind

    def __call__(self, *_: object) -> None:
        raise self._kind("timed out")


@pytest.mark.parametrize(
    "handler",
    [uninstalls_itself, deletes_its_arguments, partial(deletes_its_arguments, _extra=1), Alarm()],
)
def test_the_exception_of_a_signal_handler_is_recognized(handler: Callable[..., None]) -> None:
    signal.signal(signal.SIGUSR1, handler)
    with pytest.raises(TimeoutError) as ordinary:
        fail()
    with pytest.raises(TimeoutError) as interruption:
        signal.raise_signal(signal.SIGUSR1)
    assert is_from_signal_handler(interruption.value)
    assert not is_from_signal_handler(ordinary.value)


def test_a_function_that_inspects_its_caller_is_not_a_signal_handler() -> None:
    def log_and_fail() -> None:
        caller = inspect.stack(0)[1].frame
        raise TimeoutError(caller.f_code.co_name)

    with pytest.raises(TimeoutError) as raised:
        log_and_fail()
    assert not is_from_signal_handler(raised.value)


@pytest.fixture
def silent_gevent_socket() -> Iterator[socket.socket]:
    ours, theirs = gevent.socket.socketpair()
    with ours, theirs:
        yield ours
    gevent.get_hub().destroy(destroy_loop=True)


def test_the_timeout_of_a_gevent_socket_is_a_network_failure(
    silent_gevent_socket: socket.socket,
) -> None:
    silent_gevent_socket.settimeout(0.001)
    with pytest.raises(TimeoutError) as raised:
        silent_gevent_socket.recv(1)
    raise_interruption(raised.value)


def test_a_gevent_socket_that_is_closed_during_a_read_is_a_network_failure(
    silent_gevent_socket: socket.socket,
) -> None:
    gevent.spawn(silent_gevent_socket.close)
    with pytest.raises(OSError, match="closed in another greenlet") as raised:
        silent_gevent_socket.recv(1)
    gevent.idle()  # The hub closes the descriptor later.
    raise_interruption(raised.value)


def test_an_error_of_a_gevent_socket_is_a_network_failure(
    silent_gevent_socket: socket.socket,
) -> None:
    silent_gevent_socket.shutdown(socket.SHUT_WR)
    with pytest.raises(BrokenPipeError) as raised:
        silent_gevent_socket.send(b"x")
    raise_interruption(raised.value)


@pytest.mark.parametrize(
    "error",
    [
        TimeoutError(),
        TimeoutError("the request timed out"),
        TimeoutError(errno.ETIMEDOUT, "too late"),
        ConnectionError("too late"),
    ],
)
def test_a_gevent_timer_reaches_the_caller(
    silent_gevent_socket: socket.socket, error: OSError
) -> None:
    with pytest.raises(type(error)) as raised, gevent.Timeout(0.001, error):
        silent_gevent_socket.recv(1)
    with pytest.raises(type(error)):
        raise_interruption(raised.value)


@pytest.mark.parametrize(("timer_s", "socket_s"), [(0.001, 60), (0.01, 0.01), (60, 0.001)])
def test_the_first_timer_decides_whose_timeout_it_is(
    silent_gevent_socket: socket.socket, timer_s: float, socket_s: float
) -> None:
    error = TimeoutError("timed out")
    silent_gevent_socket.settimeout(socket_s)
    with pytest.raises(TimeoutError) as raised, gevent.Timeout(timer_s, error):
        run_with_timer(socket_s, silent_gevent_socket.recv, 1)
    assert (raised.value is error) == (timer_s <= socket_s)
    with pytest.raises(TimeoutError) if timer_s <= socket_s else nullcontext():
        raise_interruption(raised.value)


def send_signal(*_: object) -> None:
    signal.raise_signal(signal.SIGUSR1)


def test_a_signal_at_the_start_of_a_dns_lookup_is_not_taken_for_the_thread_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    signal.signal(signal.SIGUSR1, Alarm(RuntimeError))
    monkeypatch.setattr(dns, "_thread", SimpleNamespace(start_new_thread=send_signal))
    resolver = ClientResolver(dns.AddressBook(Mock()), [("localhost", 8081)])
    with pytest.raises(RuntimeError, match=r"^timed out$"):
        resolver.refresh()


def test_a_signal_during_the_encoding_of_a_value_is_not_taken_for_an_invalid_value(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    signal.signal(signal.SIGUSR1, Alarm(ValueError))
    monkeypatch.setattr(request, "dumps", send_signal)
    with pytest.raises(ValueError, match=r"^timed out$"):
        request.json_text([1])


def test_a_signal_during_a_token_renewal_reaches_the_caller() -> None:
    def renew_token() -> str:
        signal.raise_signal(signal.SIGUSR1)
        return "new"

    signal.signal(signal.SIGUSR1, Alarm())
    rejects = Mock(return_value=problem_response(401, "unauthenticated"))
    client: Client = make_client("sync", rejects, token="old", renew_token=renew_token)
    with client, pytest.raises(TimeoutError, match=r"^timed out$"):
        client.get("k")


def test_a_socket_of_eventlet_can_be_shut_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """eventlet replaces the socket class with one that has no ``shutdown`` of its own."""
    monkeypatch.setattr(pool, "socket", SimpleNamespace(socket=object, SHUT_RDWR=socket.SHUT_RDWR))
    ours, theirs = socket.socketpair()
    with ours, theirs:
        pool.shut_down(ours)
        assert theirs.recv(1) == b""
