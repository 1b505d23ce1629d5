"""Certificates that are renewed while a client runs."""

import asyncio
import shutil
import socket
import ssl
from pathlib import Path
from typing import Any

import anyio.to_thread
import pytest

from kvorum.client import AsyncClient
from kvorum.client.state import tls_context
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import client_of, entered, first_of, settled
from tests.support.net.certificates import Authority, PairFiles

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def own(tmp_path: Path) -> PairFiles:
    """Return the paths of the client's certificate and key."""
    return PairFiles(tmp_path / "own.crt", tmp_path / "own.key")


def renew(own: PairFiles, pair: PairFiles) -> None:
    for old, new in zip(own, pair, strict=True):
        shutil.copy(new, old)


def server_context(authority: Authority, own: PairFiles | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(*(own or authority.node()))
    return context


async def test_calls_and_watches_use_a_renewed_certificate(
    kind: str, node: EchoServer, authority: Authority, own: PairFiles
) -> None:
    node.socket = server_context(authority).wrap_socket(node.socket, server_side=True)
    accept: Any = node.get_request
    seen: list[str] = []

    def noting() -> Any:
        connection, address = accept()
        seen.append(connection.getpeercert()["subject"][-1][0][1])
        return connection, address

    node.get_request = noting  # type: ignore[method-assign]
    renew(own, authority.user("alice"))
    files: dict[str, Any] = {"cert_file": own.certificate, "key_file": own.key}
    url = node.url.replace("http:", "https:")
    client = client_of(kind, url, ca_file=authority.ca, **files)
    async with entered(client):
        renew(own, authority.user("bob"))
        assert await settled(client.value("k")) == "k"
        renew(own, authority.user("carol"))
        async with entered(client.watch("k")) as watch:
            assert (await first_of(watch)).revision == 1
            renew(own, authority.user("dave"))
            async with entered(client.watch("k")) as other:
                assert (await first_of(other)).revision == 1
            assert (await first_of(watch)).revision == 2
    assert seen == ["bob", "carol", "dave"]


async def test_a_name_may_end_with_a_dot(
    kind: str, node: EchoServer, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A trailing dot disables the DNS search list. Names in certificates never have one."""
    look_up = socket.getaddrinfo
    monkeypatch.setattr(
        socket, "getaddrinfo", lambda _host, *rest, **more: look_up("localhost", *rest, **more)
    )
    node.socket = server_context(authority).wrap_socket(node.socket, server_side=True)
    cert, key = authority.user("alice")
    url = node.url.replace("http://localhost:", "https://localhost.:")
    client = client_of(kind, url, ca_file=authority.ca, cert_file=cert, key_file=key)
    async with entered(client):
        assert await settled(client.value("k")) == "k"
        async with entered(client.watch("k")) as watch:
            assert (await first_of(watch)).revision == 1


async def test_a_certificate_of_an_ordinary_recipe_is_trusted(
    kind: str, node: EchoServer, authority: Authority
) -> None:
    context = server_context(authority, authority.ordinary())
    node.socket = context.wrap_socket(node.socket, server_side=True)
    cert, key = authority.user("alice")
    url = node.url.replace("http:", "https:")
    client = client_of(kind, url, ca_file=authority.ca, cert_file=cert, key_file=key)
    async with entered(client):
        assert await settled(client.value("k")) == "k"


async def test_a_watch_needs_no_thread_of_the_application(
    node: EchoServer, authority: Authority
) -> None:
    """All threads in anyio's pool may be busy."""
    node.socket = server_context(authority).wrap_socket(node.socket, server_side=True)
    cert, key = authority.user("alice")
    url = node.url.replace("http:", "https:")
    threads = anyio.to_thread.current_default_thread_limiter()
    for _ in range(int(threads.total_tokens)):
        threads.acquire_on_behalf_of_nowait(object())
    async with (
        AsyncClient(url, ca_file=authority.ca, cert_file=cert, key_file=key) as client,
        client.watch("k") as watch,
    ):
        assert (await asyncio.wait_for(anext(watch), 10)).revision == 1


def shown(context: ssl.SSLContext, authority: Authority) -> str:
    """Return the serial number of the client certificate that a new connection presents."""
    there, here = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = server_context(authority).wrap_bio(there, here, server_side=True)
    client = context.wrap_bio(here, there, server_hostname="localhost")
    for side in (client, server, client):
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            continue
    server.do_handshake()
    return str((server.getpeercert() or {})["serialNumber"])


def test_a_half_renewed_key_pair_keeps_the_old_certificate(
    authority: Authority, own: PairFiles, caplog: pytest.LogCaptureFixture
) -> None:
    renew(own, authority.user("alice"))
    context = tls_context(("https://a:1",), authority.ca, *own)
    assert context is not None
    before, renewed = shown(context, authority), authority.user("alice")
    shutil.copy(renewed.certificate, own.certificate)
    assert [shown(context, authority) for _ in range(2)] == [before] * 2
    assert len(caplog.messages) == 1
    assert "Continuing with the previous certificates" in caplog.text
    shutil.copy(renewed.key, own.key)
    assert shown(context, authority) != before


def test_a_file_that_could_not_be_read_is_tried_again(
    authority: Authority, own: PairFiles, caplog: pytest.LogCaptureFixture, monkeypatch: Any
) -> None:
    """A file's owner or mode may be fixed after its content, without changing its version."""
    renew(own, authority.user("alice"))
    context = tls_context(("https://a:1",), authority.ca, *own)
    assert context is not None
    before = shown(context, authority)
    renew(own, authority.user("alice"))

    def refuse(*_: object) -> None:
        raise PermissionError(13, "Permission denied")

    with monkeypatch.context() as patch:
        patch.setattr(ssl.SSLContext, "load_cert_chain", refuse)
        assert [context.latest for _ in range(2)] == [context.latest] * 2
    assert len(caplog.messages) == 1
    assert "Permission denied" in caplog.text
    assert shown(context, authority) != before


def test_cas_from_ssl_cert_file_survive_its_removal(
    authority: Authority, tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: Any
) -> None:
    trusted = tmp_path / "trusted.crt"
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    shutil.copy(authority.ca, trusted)
    context = tls_context(("https://a:1",), None, *authority.user("alice"))
    assert context is not None
    for spoil in (trusted.unlink, trusted.touch):
        spoil()
        assert shown(context, authority)
        assert f"SSL_CERT_FILE {trusted} cannot be read" in caplog.messages[-1]
    shutil.copy(Authority(tmp_path, "other").ca, trusted)
    with pytest.raises(ssl.SSLCertVerificationError):
        shown(context, authority)


def test_a_changed_ca_file_is_reloaded(authority: Authority, tmp_path: Path) -> None:
    trusted = tmp_path / "trusted.crt"
    shutil.copy(Authority(tmp_path, "former").ca, trusted)
    context = tls_context(("https://a:1",), trusted, *authority.user("alice"))
    assert context is not None
    with pytest.raises(ssl.SSLCertVerificationError):
        shown(context, authority)
    shutil.copy(authority.ca, trusted)
    assert shown(context, authority)
