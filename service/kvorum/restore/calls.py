"""Calls to the restore :mod:`~kvorum.restore.agent` of a node, and the credentials for them."""

import hashlib
import hmac
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from typing import BinaryIO

import httpx

from kvorum.errors import KvorumError
from kvorum.mvcc.auth import ROOT
from kvorum.restore.chart_files import restore_port
from kvorum.restore.participant import ParticipantUnavailable
from kvorum.restore.request import RestoreRequest
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access, read_users
from kvorum.transport.hello import PeerAuthenticator
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ToolError

WARNINGS_HEADER = "kvorum-warnings"
"""What is wrong with the data in the response to ``GET /backup``, as a JSON list."""

_CALL_S = 5.0
_TRANSFER_S = 900.0
"""How long a node may be silent while it replays its log, or syncs the staged data."""
_TRANSFERS = ("/backup", "/copies", "/staged")


def authenticator_for(
    request: RestoreRequest, peers: PeerAuthenticator, settings: Settings
) -> PeerAuthenticator:
    """Return how the calls for a request are authenticated. Raises StartError.

    Any caller can bring a command. So if the peer port is open but clients must log in, the caller
    proves that it can read the root password, as the pods of the release can.
    """
    if not (request.is_command and peers.is_open and settings.auth_setup_dir):
        return peers
    root = next(user for user in read_users(settings.auth_setup_dir) if user.name == ROOT)
    proof = hmac.new(root.password.encode(), request.text.encode(), hashlib.sha256)
    return PeerAuthenticator((proof.hexdigest(),))


@contextmanager
def call_agent(
    settings: Settings,
    node: str,
    request: RestoreRequest,
    route: str,
    query: Mapping[str, str],
    *,
    content: BinaryIO | None = None,
) -> Iterator[httpx.Response]:
    """Call a route such as ``GET /state``, with the credentials in the nodes' ``settings``.

    Raises ParticipantUnavailable, or ToolError if repeating the call would not help.
    """
    try:
        tls, peers = peer_access(settings)
        authenticator = authenticator_for(request, peers, settings)
        port = restore_port(settings)
    except KvorumError as error:
        raise ToolError(str(error)) from error
    method, path = route.split()
    host = split_address(node)[0]
    try:
        with httpx.stream(
            method,
            httpx.URL(scheme="https" if tls else "http", host=host, port=port, path=path),
            params={"request": request.text, **query},
            headers=dict(authenticator.metadata),
            content=content,
            timeout=httpx.Timeout(_TRANSFER_S if path in _TRANSFERS else _CALL_S, connect=_CALL_S),
            verify=tls.client if tls and tls.client else False,  # False: no TLS is used
            trust_env=False,
        ) as response:
            if response.status_code == HTTPStatus.OK:
                yield response
                return
            why = response.read().decode(errors="replace")
    except httpx.TransportError as error:
        other = "runs an older release" if request.is_command else "has not seen the request yet"
        raise ParticipantUnavailable(f"it is down, or {other} ({error})") from error
    if response.status_code == HTTPStatus.SERVICE_UNAVAILABLE:
        raise ParticipantUnavailable(why)
    raise ToolError(f"{node}: {why}")
