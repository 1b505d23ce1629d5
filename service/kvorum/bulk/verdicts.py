"""Read the applications' verdicts on their settings."""

from msgspec import Struct

from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.schemas.verdicts import Verdict


class _Verdicts(Struct):
    verdicts: list[Verdict]


def read_verdicts(
    client: ToolClient, query: Query, timeout_s: float | None = None, *, stale: bool = False
) -> list[Verdict]:
    call = read_call("verdicts", "/verdicts", reader(_Verdicts), query, stale=stale)
    return client.executor.run(call, timeout_s).verdicts
