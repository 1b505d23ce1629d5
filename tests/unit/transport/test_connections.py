"""How the dialler chooses addresses and falls back from TLS."""

import asyncio
import errno
import gc
import socket
import ssl
import threading
from collections.abc import Callable
from typing import Any

import pytest

from kvorum.transport.connections import Dialler, PeerConnector, direct_host
from tests.support.wait import soon


class Names:
    """A fake resolver that blocks until the test lets it respond."""

    def __init__(self) -> None:
        self.asked = 0
        self.answers = threading.Event()
        self.hosts: tuple[str, ...] = ()

    def getaddrinfo(self, _host: str, port: int, **_: object) -> list[Any]:
        self.asked += 1
        assert self.answers.wait(60)
        if not self.hosts:
            raise socket.gaierror(socket.EAI_NONAME, "no such name")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (host, port)) for host in self.hosts]


@pytest.fixture
def names(monkeypatch: pytest.MonkeyPatch) -> Names:
    names = Names()
    monkeypatch.setattr("kvorum.transport.connections.socket.getaddrinfo", names.getaddrinfo)
    return names


async def test_only_one_lookup_is_in_flight(names: Names) -> None:
    dialler = Dialler("peer:8001", PeerConnector())
    for _ in range(3):
        with pytest.raises(TimeoutError):
            await dialler.dial(asyncio.Protocol, within_s=0.01)
        await soon(lambda: names.asked)  # The lookup runs on a thread.
    assert names.asked == 1
    names.answers.set()
    for _ in range(2):
        with pytest.raises(socket.gaierror):
            await dialler.dial(asyncio.Protocol, within_s=60)
    assert names.asked == 2


async def test_all_addresses_of_a_name_are_tried(names: Names) -> None:
    names.answers.set()
    server = await asyncio.start_server(lambda _reader, writer: writer.close(), "127.0.0.3", 0)
    dialler = Dialler(f"peer:{server.sockets[0].getsockname()[1]}", PeerConnector())
    names.hosts = ("127.0.0.2", "127.0.0.3")
    protocol = await dialler.dial(asyncio.Protocol, within_s=60)
    assert protocol is not None
    names.hosts = ("127.0.0.2",)
    with pytest.raises(ConnectionRefusedError):
        await dialler.dial(asyncio.Protocol, within_s=60)
    server.close()


async def test_an_abandoned_lookup_failure_is_not_logged(names: Names) -> None:
    reported: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reported.append(context))
    await _give_up_before_it_fails(names)
    gc.collect()
    assert not reported


async def _give_up_before_it_fails(names: Names) -> None:
    dialler = Dialler("peer:8001", PeerConnector())
    dialling = asyncio.create_task(dialler.dial(asyncio.Protocol, within_s=60))
    await soon(lambda: names.asked)
    found = dialler._found
    assert found is not None
    dialling.cancel()
    with pytest.raises(asyncio.CancelledError):
        await dialling
    names.answers.set()
    await soon(found.done)


class Choosy(PeerConnector):
    """A connector where plain text works and TLS fails for the addresses in ``failures``."""

    allows_plaintext = True

    def __init__(self, failures: dict[str, OSError]) -> None:
        super().__init__()
        self.failures = failures

    async def connect(
        self, make: Callable[[], Any], host: str, port: int, *, name: str, plain: bool = False
    ) -> Any:
        if host in self.failures and not plain:
            raise self.failures[host]
        return make()


def distrusted() -> OSError:
    error = ssl.SSLCertVerificationError("certificate verify failed")
    error.verify_message = "unable to get local issuer certificate"
    return error


async def test_a_certificate_error_is_kept_until_tls_succeeds(names: Names) -> None:
    names.answers.set()
    names.hosts = ("127.0.0.1", "127.0.0.2")
    connector = Choosy({"127.0.0.1": distrusted(), "127.0.0.2": ConnectionRefusedError()})
    dialler = Dialler("peer:8001", connector)
    with pytest.raises(ssl.SSLCertVerificationError):
        await dialler.dial(asyncio.Protocol, within_s=60)
    dialler.learn(has_responded=False)
    await dialler.dial(asyncio.Protocol, within_s=60)
    assert dialler.certificate_error == "unable to get local issuer certificate"
    dialler.learn(has_responded=True)
    del connector.failures["127.0.0.2"]
    await dialler.dial(asyncio.Protocol, within_s=60)
    assert not dialler.certificate_error


@pytest.mark.parametrize(
    "failure",
    [
        ConnectionRefusedError(),
        OSError(errno.EHOSTUNREACH, "no route to host"),
        OSError(errno.EHOSTDOWN, "host is down"),
        TimeoutError(),
    ],
    ids=repr,
)
async def test_an_unreachable_peer_is_retried_with_tls(names: Names, failure: OSError) -> None:
    names.answers.set()
    names.hosts = ("127.0.0.1",)
    dialler = Dialler("peer:8001", Choosy({"127.0.0.1": failure}))
    for _ in range(2):
        with pytest.raises(type(failure)):
            await dialler.dial(asyncio.Protocol, within_s=60)
        dialler.learn(has_responded=False)


@pytest.mark.parametrize("failure", [ssl.SSLError("wrong version"), ConnectionResetError()])
async def test_an_aborted_tls_handshake_falls_back_to_plaintext(
    names: Names, failure: OSError
) -> None:
    names.answers.set()
    names.hosts = ("127.0.0.1", "127.0.0.2")
    dialler = Dialler("peer:8001", Choosy({"127.0.0.1": failure, "127.0.0.2": TimeoutError()}))
    with pytest.raises(type(failure)):
        await dialler.dial(asyncio.Protocol, within_s=60)
    dialler.learn(has_responded=False)
    await dialler.dial(asyncio.Protocol, within_s=60)


class Network(PeerConnector):
    """Hosts in ``up`` accept connections, those in ``silent`` hang, and the rest refuse."""

    def __init__(self, *up: str, silent: str = "") -> None:
        super().__init__()
        self.up, self.silent = set(up), silent
        self.dialled: list[str] = []

    async def connect(
        self, make: Callable[[], Any], host: str, port: int, *, name: str, plain: bool = False
    ) -> Any:
        assert name == "peer", "certificates are verified against the name"
        self.dialled.append(host)
        if host == self.silent:
            await asyncio.Event().wait()
        if host not in self.up:
            raise ConnectionRefusedError
        return make()


async def attempt(dialler: Dialler) -> bool:
    try:
        await dialler.dial(asyncio.Protocol, within_s=3600)
    except OSError:
        dialler.learn(has_responded=False)
        return False
    dialler.learn(has_responded=True)
    return True


async def test_a_hint_aborts_an_attempt_at_a_stale_address(names: Names) -> None:
    names.answers.set()
    names.hosts = ("127.0.0.2",)
    network = Network("127.0.0.3", silent="127.0.0.2")
    dialler = Dialler("peer:8001", network)
    stale = asyncio.create_task(attempt(dialler))
    await soon(lambda: network.dialled)
    dialler.set_hint("127.0.0.3")
    await soon(stale.done)
    assert await attempt(dialler)
    assert network.dialled == ["127.0.0.2", "127.0.0.3"]


@pytest.mark.parametrize(
    ("hint", "dialled"),
    [("127.0.0.3", ["127.0.0.3", "127.0.0.2"]), ("not-an-ip-address", ["127.0.0.2"])],
)
async def test_a_wrong_hint_falls_back_to_dns(names: Names, hint: str, dialled: list[str]) -> None:
    names.answers.set()
    names.hosts = ("127.0.0.2",)
    network = Network("127.0.0.2")
    dialler = Dialler("peer:8001", network, lookup_delay_s=3600)
    dialler.set_hint(hint)
    outcomes = [await attempt(dialler) for _ in dialled]
    assert (network.dialled, outcomes[-1]) == (dialled, True)


@pytest.mark.parametrize(("delay_s", "lookups"), [(3600, 0), (0, 2)])
async def test_lookups_of_a_lost_peer_are_delayed(names: Names, delay_s: int, lookups: int) -> None:
    names.answers.set()
    network = Network("127.0.0.3")
    dialler = Dialler("peer:8001", network, lookup_delay_s=delay_s)
    dialler.set_hint("127.0.0.3")
    assert await attempt(dialler)
    network.up.clear()
    for _ in range(3):
        assert not await attempt(dialler)
    assert names.asked == lookups
    assert not dialler.hint, "an address that does not respond is not passed on"


@pytest.mark.parametrize(
    ("self_address", "listen_address", "expected"),
    [
        ("node:8001", "0.0.0.0:8001", "10.0.0.7"),
        ("node:8001", "10.0.0.7:8001", "10.0.0.7"),
        ("node:8001", "10.1.0.7:8001", ""),  # another interface
        ("node:9001", "0.0.0.0:8001", ""),  # a forwarded port
        ("10.2.0.7:8001", "0.0.0.0:8001", ""),  # no DNS involved
    ],
)
def test_a_node_only_states_an_address_that_it_listens_on(
    self_address: str, listen_address: str, expected: str
) -> None:
    assert direct_host("10.0.0.7", self_address, listen_address) == expected
