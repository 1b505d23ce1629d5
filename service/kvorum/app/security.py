"""A node's security set-up: TLS, the cluster secret, the initial users and the admin socket.

- TLS uses one certificate for the client ports and another for peers.
- AUTH_SETUP_DIR provides a cluster's users, so that it is never open to anonymous clients.
- The admin socket is a Unix socket in the data directory. A process that can open it can already
  read the data, so it is authenticated as ``root``. This prevents lockout after lost passwords.
"""

import asyncio
import logging
import os
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Final, Literal

from kvorum.app.http_limits import error_response, probes_only
from kvorum.errors import (
    Conflict,
    OutcomeUnknown,
    Rejected,
    StartError,
)
from kvorum.mvcc.commands import GrantRole
from kvorum.mvcc.users.auth import MONITOR, ROOT
from kvorum.net.asgi import ASGIApp
from kvorum.net.listen import is_local_only, listen
from kvorum.net.tls.certificates import Certificates, Files
from kvorum.net.tls.connection import Gate, Handshakes, Rules
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.security import PASSWORD_CHARACTERS_MIN
from kvorum.node.authenticator import Authenticator
from kvorum.raft.types import Index
from kvorum.settings import Settings
from kvorum.settings.credentials import (
    PROMETHEUS,
    SELFTEST,
    SELFTEST_PERMISSION,
    client_files,
    cluster_secrets,
    peer_files,
    read_users,
)
from kvorum.telemetry.metrics.process import CertificateSample, TlsMetrics
from kvorum.transport.connections import PeerConnector, PeerTls
from kvorum.transport.hello import PeerAuthenticator
from kvorum.util.addresses import ADMIN_SOCKET, socket_path, split_address

# --- TLS ------------------------------------------------------------------------------------------

_REST, _ETCD = ("http/1.1",), ("h2", "http/1.1")
"""The ALPN protocols. The first one wins, and a gRPC proxy may offer both."""
_PEERS = ("h2",)
_REQUIRES_HTTPS = error_response(
    HTTPStatus.BAD_REQUEST, "This port requires HTTPS. Use an https:// URL."
)
_REQUIRES_TLS = error_response(
    HTTPStatus.BAD_REQUEST, "This port is for cluster peers and requires TLS with a certificate."
)
_NO_CERTIFICATE: Final = (
    b'{"type":"urn:kvorum:problem:permission-denied","title":"Permission denied","status":403,'
    b'"detail":"this node requires a client certificate; send one, for example with --cert and '
    b'--key"}'
)


class NodeTls:
    """The node's certificates and secrets. Creating it raises ``StartError`` for a bad file."""

    def __init__(self, settings: Settings, metrics: TlsMetrics) -> None:
        self._settings = settings
        self._metrics = metrics
        self.certificates: list[Certificates] = []
        self._clients = self._peers = None
        if settings.tls_mode != "off":
            self._clients = self._load("clients", client_files(settings), _REST, _ETCD)
        if settings.peer_tls_mode != "off":
            self._peers = self._load("peers", peer_files(settings), _PEERS)
        self.authenticator = peer_authenticator(settings)
        self._handshakes: Handshakes | None = None

    def _load(self, use: str, files: Files, *protocols: Sequence[str]) -> Certificates:
        loaded = Certificates(files, protocols)
        self.certificates.append(loaded)
        self._metrics.sample_from(
            use, lambda: CertificateSample(loaded.left_s, loaded.lifetime_s, loaded.failures)
        )
        return loaded

    def gate(self, port: Literal["rest", "etcd"], free: Callable[[], int]) -> Gate | None:
        """Return the TLS acceptor for a client port, or None if TLS is disabled.

        ``free`` returns how many more connections the port can accept. Both client ports share one
        time budget for TLS handshakes.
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
            plaintext_response=_REQUIRES_HTTPS if self._settings.tls_mode == "required" else None,
            counted=self._metrics.connections(port),
            close_on_expiry=True,
        )
        self._handshakes = self._handshakes or _handshakes()
        return Gate(rules, self._handshakes, free)

    def connector(self) -> PeerConnector:
        """Return the factory of peer connections, whose handshakes never queue behind clients'."""
        certificates = self._peers
        if certificates is None:
            return PeerConnector()
        is_required = self._settings.peer_tls_mode == "required"
        rules = Rules(
            context=lambda: certificates.context(0),
            plaintext_response=_REQUIRES_TLS if is_required else None,
            counted=lambda _: None,
        )
        return PeerConnector(PeerTls(certificates, Gate(rules, _handshakes()), is_required))


def peer_authenticator(settings: Settings) -> PeerAuthenticator:
    secrets = cluster_secrets(settings.cluster_secret_file)
    return PeerAuthenticator(secrets, needs_certificate=settings.peer_tls_mode == "required")


def has_open_peers(settings: Settings, authenticator: PeerAuthenticator) -> bool:
    """Return whether other machines can use the peer port without a secret or a certificate."""
    address = settings.listen_address
    variable = "SELF_ADDRESS" if address == settings.self_address else "LISTEN_ADDRESS"
    return authenticator.is_open and not is_local_only(*split_address(address), variable)


def check_peer_authentication(settings: Settings) -> None:
    """Raise ``StartError`` if the peer port would be open to other machines without consent."""
    if not settings.allow_anonymous and has_open_peers(settings, peer_authenticator(settings)):
        raise StartError(
            f"the peer port {settings.listen_address} would give any machine that reaches it all "
            "data. Set CLUSTER_SECRET_FILE on all nodes to a file with one secret (`openssl rand "
            "-hex 32`) and no line `-`, or require peer TLS (PEER_TLS_MODE=required). Set "
            "ALLOW_ANONYMOUS=true instead if the network is trusted, or while the nodes of a "
            "running cluster get a secret one by one"
        )


def without_certificate(app: ASGIApp) -> ASGIApp:
    """Restrict ``app`` to probes and metrics, for a client that lacks the required certificate."""
    return probes_only(app, 403, _NO_CERTIFICATE)


def _handshakes() -> Handshakes:
    return Handshakes(asyncio.get_running_loop().call_later, time.perf_counter)


# --- Initial users --------------------------------------------------------------------------------

_PAUSE_S = 0.2
_GRANT_RETRY_S = 1.0

_log = logging.getLogger("kvorum.node")


async def provide_users(auth: Authenticator, directory: Path) -> None:
    """Set up the users of AUTH_SETUP_DIR, and give its user ``prometheus`` the role for metrics.

    The cluster may have a user that is older than that role.
    """
    await set_up_users(auth, partial(read_users, directory))
    if not os.access(directory / PROMETHEUS, os.F_OK):
        return
    while not await _grant_monitor_role(auth):  # noqa: ASYNC110  # a retry, with no event to wait for
        await asyncio.sleep(_GRANT_RETRY_S)


async def _grant_monitor_role(auth: Authenticator) -> bool:
    """Grant the role to ``prometheus``, if that user lacks it. Return False to be called again."""
    try:
        users = await auth.internal.users.users()
        if any(user.name == PROMETHEUS and MONITOR not in user.roles for user in users):
            await auth.bootstrap.users.change(GrantRole(PROMETHEUS, MONITOR))
            _log.info("granted %s to %s, a user of AUTH_SETUP_DIR", MONITOR, PROMETHEUS)
    except (Conflict, Rejected, OutcomeUnknown) as error:
        _log.debug("%s is not granted yet: %s", MONITOR, error)
        return False
    return True


async def set_up_users(auth: Authenticator, read: Callable[[], Sequence[NewUser]]) -> None:
    """Enable authentication with the users from ``read``, retrying until some node has done so.

    ``read`` is called only if authentication is not enabled. Its ``StartError`` propagates only if
    there is no ``root``, so the password files can be deleted once the users exist.
    """
    users: Sequence[NewUser] | None = None
    while True:
        try:
            await auth.internal.catch_up()
            if auth.is_required or (users is None and auth.first_users.are_in_effect):
                break
            users = users or await _missing_users(auth, read)
            await auth.bootstrap.users.set_up(users, (SELFTEST,), (SELFTEST_PERMISSION,))
        except (Conflict, Rejected, OutcomeUnknown) as error:  # such as another node being first
            _log.debug("users are not set up yet: %s", error)
            await asyncio.sleep(_PAUSE_S)
        else:
            _log_set_up(users)
            break
    auth.first_users.is_done = True


async def _missing_users(
    auth: Authenticator, read: Callable[[], Sequence[NewUser]]
) -> Sequence[NewUser]:
    existing = {user.name for user in await auth.internal.users.users()}
    try:
        return [user for user in read() if user.name not in existing]
    except StartError as error:
        if ROOT not in existing:
            raise
        _log.info("adding no users: %s", error)
        return ()


def _log_set_up(users: Sequence[NewUser]) -> None:
    extra = {"users": [user.name for user in users]}
    _log.info("authentication is enabled, because AUTH_SETUP_DIR is set", extra=extra)
    short = [user.name for user in users if 0 < len(user.password) < PASSWORD_CHARACTERS_MIN]
    if short:
        _log.warning(
            "some passwords in AUTH_SETUP_DIR have fewer than %d characters; change them with "
            "kvorum user passwd",
            PASSWORD_CHARACTERS_MIN,
            extra={"users": short},
        )


# --- Admin socket ---------------------------------------------------------------------------------


class AdminSocket:
    """The admin socket, which exists once there are users or a client CA.

    The applier calls this object, so that the socket is created together with the first user. If a
    task created it, the node could report that it is ready before the socket exists.
    """

    def __init__(self, directory: Path, auth: Authenticator, *, has_client_ca: bool) -> None:
        self._path = directory / ADMIN_SOCKET
        self._auth = auth
        self._has_client_ca = has_client_ca
        self._cleanup = ExitStack()
        self._listening: asyncio.Future[socket.socket | None] = asyncio.Future()
        """The socket, or None if creating it failed. Cancelling ``serve`` cancels this future."""

    def applied(self, _index: Index, _size_bytes: int, /) -> None:
        self._open_if_needed()

    def restored(self) -> None:
        self._open_if_needed()

    async def serve(self, protocol: Callable[[], asyncio.Protocol]) -> None:
        """Accept connections once the socket exists, and remove it when cancelled."""
        with self._cleanup:
            self._open_if_needed()
            listening = await self._listening
            if listening is not None:
                server = await listen(protocol, listening)
                await server.serve_forever()

    def _open_if_needed(self) -> None:
        is_needed = self._has_client_ca or self._auth.has_users
        if is_needed and not self._listening.done():
            self._listening.set_result(self._open())

    def _open(self) -> socket.socket | None:
        try:
            listening = self._cleanup.enter_context(_bind(self._path))
        except OSError as error:
            _log.warning("cannot create the admin socket %s: %s", self._path, error)
            return None
        self._cleanup.callback(self._remove)
        return listening

    def _remove(self) -> None:
        try:
            self._path.unlink(missing_ok=True)
        except OSError as error:  # The next start replaces it.
            _log.warning("cannot remove the admin socket %s: %s", self._path, error.strerror)


def _bind(path: Path) -> socket.socket:
    """Bind the admin socket with mode 0600. An existing file is stale: DATA_DIR is locked."""
    path.unlink(missing_ok=True)
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        os.fchmod(listening.fileno(), 0o600)  # before bind(), so it is never accessible
        listening.bind(socket_path(path))
        path.chmod(0o600)
        listening.listen()  # Connections are queued until the server accepts them.
        listening.setblocking(False)
    except OSError:
        listening.close()
        raise
    return listening
