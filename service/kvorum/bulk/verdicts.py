"""Read the applications' verdicts on their settings."""

from msgspec import Raw, Struct
from msgspec.structs import replace

from kvorum.client.request import Query, Response, decoded
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call
from kvorum.schemas.verdicts import CONNECTIONS_HEADER, Verdict


class _Verdicts[T](Struct):
    verdicts: list[T]


def _verdicts_in(response: Response) -> list[Verdict]:
    """Decode the verdicts. Most writes have none, and need not spend time on loading their type."""
    if not decoded(response, _Verdicts[Raw]).verdicts:
        return []
    return decoded(response, _Verdicts[Verdict]).verdicts


def read_verdicts(
    client: ToolClient,
    query: Query,
    timeout_s: float | None = None,
    *,
    stale: bool = False,
    connections: bool = False,
) -> list[Verdict]:
    """With ``connections``, the node asks its peers, and sets ``is_connected``."""
    call = read_call("verdicts", "/verdicts", _verdicts_in, query, stale=stale)
    if connections:
        call = replace(call, headers=(*call.headers, (CONNECTIONS_HEADER.lower(), "true")))
    return client.executor.run(call, timeout_s)
