"""What `kvorum rollout restore-job` learns from the pod in which it runs. It needs no quorum."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from typing import BinaryIO

import httpx
import msgspec

from kvorum.errors import KvorumError, StartError
from kvorum.restore.in_place.agent import authenticator_for, read_chart_files, restore_port
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.participant import ParticipantUnavailable
from kvorum.restore.in_place.request import INQUIRY, RestoreRequest
from kvorum.restore.in_place.undo import cluster_to_bring_back
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access
from kvorum.storage import staging
from kvorum.storage.fs import OsFileSystem, describe_error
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


class OwnPod:
    """What `kvorum rollout restore-job` learns from the pod in which it runs.

    It needs no quorum. Methods raise ToolError.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def job_template(self) -> str:
        try:
            template = read_chart_files(self._settings).job_template
        except StartError as error:
            raise ToolError(str(error)) from error
        if not template:
            raise ToolError(
                "there is no template of the restore Job here",
                hint="Run this with `kubectl exec` in a node's pod, after upgrading the Helm "
                "chart. On machines, use `kvorum snapshot restore`.",
            )
        return template

    def state(self) -> NodeState:
        fields = msgspec.json.decode(self._call("GET /state"), type=dict[str, object])
        return NodeState.from_fields(fields)

    def record_intent(self) -> None:
        """Report a new manifest to the node, which never hears of a Job that does not start."""
        self._call("POST /intent")

    def _call(self, route: str) -> bytes:
        settings = self._settings
        try:
            with call_agent(settings, settings.self_address, INQUIRY, route, {}) as response:
                return response.read()
        except ParticipantUnavailable as error:
            raise ToolError(
                f"{settings.self_id} cannot say which data it has: {error}",
                hint="Try again, or run this command in another pod.",
            ) from error

    def cluster_to_bring_back(self, choice: str, node: NodeState) -> str:
        """Resolve the value of ``--undo-to``, in which a directory may be given by its path."""
        data_dir = self._settings.data_dir
        try:
            kept = staging.kept_clusters(OsFileSystem(), data_dir)
        except OSError as error:
            raise ToolError(describe_error(error, data_dir)) from error
        return cluster_to_bring_back(choice.removeprefix(f"{data_dir}/").rstrip("/"), node, kept)
