"""Calls to the restore :mod:`~kvorum.restore.agent` of a node."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from typing import BinaryIO

import httpx

from kvorum.errors import KvorumError
from kvorum.restore.agent_protocol import authenticator_for
from kvorum.restore.chart_files import restore_port
from kvorum.restore.participant import ParticipantUnavailable
from kvorum.restore.request import RestoreRequest
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ToolError

_CALL_S = 5.0
_TRANSFER_S = 900.0
"""How long a node may be silent while it replays its log, or syncs the staged data."""
_TRANSFERS = ("/backup", "/copies", "/staged")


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
        raise ParticipantUnavailable(f"it is down or unreachable ({error})") from error
    if response.status_code == HTTPStatus.SERVICE_UNAVAILABLE:
        raise ParticipantUnavailable(why)
    raise ToolError(f"{node}: {why}")
