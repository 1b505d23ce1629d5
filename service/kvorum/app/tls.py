"""TLS of a node: one certificate for its clients' ports, one for the other nodes."""

import asyncio
import re
import ssl
import time
from collections.abc import Callable, Coroutine
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final, Literal, cast

from kvorum.addresses import split_address
from kvorum.app.refusals import refusal
from kvorum.app.room import PROBES
from kvorum.errors import StartError
from kvorum.rest.http.asgi import ASGIApp, HTTPScope, Receive, Scope, Send
from kvorum.settings import Settings
from kvorum.telemetry.metrics.process import CertificateSample, TlsMetrics
from kvorum.tls.certificates import Certificates, Files
from kvorum.tls.connection import Gate, Handshakes, Rules
from kvorum.transport.connections import PeerTls, Wire
from kvorum.transport.peers.admission import WITHOUT_SECRET, Admission

_REST, _ETCD = ("http/1.1",), ("http/1.1", "h2")
"""By ALPN. Clients of gRPC speak nothing but h2; those that speak both want the gateway."""
_PEERS = ("h2",)
_SPEAKS_HTTPS = refusal(
    HTTPStatus.BAD_REQUEST, "This port speaks HTTPS: begin the URL with https://."
)
_SPEAKS_TLS = refusal(
    HTTPStatus.BAD_REQUEST, "This port is for nodes with a certificate, by TLS alone."
)
_SECRET: Final = re.compile(r"[!-~]{16,4096}")
_NO_CERTIFICATE: Final = (
    b'{"type":"urn:kvorum:problem:permission-denied","title":"Permission denied","status":403,'
    b'"detail":"this node requires a client certificate; send one, for example with --cert and '
    b'--key"}'
)


class NodeTls:
    """Reads all files at the start, raising ``StartError``; :meth:`renewals` read them again."""

    def __init__(self, settings: Settings, metrics: TlsMetrics) -> None:
        self._settings = settings
        self._metrics = metrics
        self._clients = self._peers = None
        if settings.tls_mode != "off":
            self._clients = Certificates(_client_files(settings), (_REST, _ETCD))
            metrics.sample_from("clients", _sampled(self._clients))
        if settings.peer_tls_mode != "off":
            self._peers = Certificates(_peer_files(settings), (_PEERS,))
            metrics.sample_from("peers", _sampled(self._peers))
        self._secrets = _secrets(settings.cluster_secret_file)
        self._handshakes: Handshakes | None = None

    @property
    def _all(self) -> list[Certificates]:
        return [each for each in (self._clients, self._peers) if each is not None]

    def renewals(self) -> list[Coroutine[Any, Any, None]]:
        """Run them until the end."""
        return [each.run() for each in self._all]

    def look_soon(self) -> None:
        for each in self._all:
            each.look_soon()

    def gate(self, port: Literal["rest", "etcd"], free: Callable[[], int]) -> Gate | None:
        """Before the protocols of a port for clients; None without TLS.

        ``free``: how many connections there may still be. Clients share their handshakes' time.
        """
        certificates = self._clients
        if certificates is None:
            return None
        number = 0 if port == "rest" else 1

        def context() -> ssl.SSLContext:
            current = certificates.context(number)
            # The REST port checks each request instead, because probes have no certificate.
            if port == "etcd" and self._settings.tls_client_cert_required:
                current.verify_mode = ssl.CERT_REQUIRED
            return current

        rules = Rules(
            context=context,
            refusal=_SPEAKS_HTTPS if self._settings.tls_mode == "required" else None,
            counted=self._metrics.connections(port),
            are_users=True,
        )
        self._handshakes = self._handshakes or _handshakes()
        return Gate(rules, self._handshakes, free)

    def wire(self) -> Wire:
        """To the other nodes, whose handshakes wait for no client's."""
        certificates = self._peers
        if certificates is None:
            return Wire()
        is_required = self._settings.peer_tls_mode == "required"
        rules = Rules(
            context=lambda: certificates.context(0),
            refusal=_SPEAKS_TLS if is_required else None,
            counted=lambda _: None,
        )
        return Wire(PeerTls(certificates, Gate(rules, _handshakes()), is_required))

    def admission(self) -> Admission:
        is_required = self._settings.peer_tls_mode == "required"
        return Admission(self._secrets, needs_certificate=is_required)


def without_certificate(app: ASGIApp) -> ASGIApp:
    """Restrict ``app`` to probes and metrics, for a client that lacks the required certificate."""
    headers = [
        (b"content-type", b"application/problem+json"),
        (b"content-length", b"%d" % len(_NO_CERTIFICATE)),
        (b"cache-control", b"no-store"),
        (b"connection", b"close"),
    ]

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        if cast("HTTPScope", scope)["path"] in PROBES:
            await app(scope, receive, send)
            return
        await send({"type": "http.response.start", "status": 403, "headers": headers})
        await send({"type": "http.response.body", "body": _NO_CERTIFICATE, "more_body": False})

    return serve


def _handshakes() -> Handshakes:
    return Handshakes(asyncio.get_running_loop().call_later, time.perf_counter)


def _sampled(certificates: Certificates) -> Callable[[], CertificateSample]:
    return lambda: CertificateSample(
        certificates.left_s, certificates.lifetime_s, certificates.failures
    )


def _client_files(settings: Settings) -> Files:
    return Files(
        prefix="TLS",
        certificate=_given(settings.tls_cert_file),
        key=_given(settings.tls_key_file),
        authorities=settings.tls_client_ca_file,
        authorities_variable="TLS_CLIENT_CA_FILE",
    )


def _peer_files(settings: Settings) -> Files:
    return Files(
        prefix="PEER_TLS",
        certificate=_given(settings.peer_tls_cert_file),
        key=_given(settings.peer_tls_key_file),
        authorities=_given(settings.peer_tls_ca_file),
        authorities_variable="PEER_TLS_CA_FILE",
        proves=True,
        host=split_address(settings.self_address)[0],
    )


def _given(path: Path | None) -> Path:
    assert path is not None, "the settings were checked"
    return path


def _secrets(path: Path | None) -> tuple[str, ...]:
    if path is None:
        return ()
    name = f"CLUSTER_SECRET_FILE {path}"
    try:
        lines = [line.strip() for line in path.read_text(encoding="ascii").splitlines()]
    except OSError as error:
        raise StartError(f"{name} cannot be read: {error.strerror}") from error
    except UnicodeDecodeError:
        lines = [""]
    secrets = tuple(lines)
    if not secrets or any(not _SECRET.fullmatch(x) for x in secrets if x != WITHOUT_SECRET):
        raise StartError(
            f"{name} has to hold a secret of 16 or more characters, such as `openssl rand -hex 32` "
            "makes, in each line"
        )
    return secrets
