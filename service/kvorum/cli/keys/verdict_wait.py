"""Read the applications' verdicts, and wait until they cover a write."""

from collections.abc import Collection

from msgspec import Struct

from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.schemas.verdicts import Verdict
from kvorum.util.text import common_prefix, printable

WAIT_S = 2.0
_POLL_S = 0.05


class _Verdicts(Struct):
    verdicts: list[Verdict]


class Write(Struct):
    keys: Collection[str]
    prefix: str | None
    first_revision: int  # or 0 if it has changed nothing
    revision: int
    changeset: int  # whose revert undoes the write, or 0

    @property
    def names(self) -> list[str]:
        return [*self.keys] if self.prefix is None else [*self.keys, self.prefix]

    @property
    def only_key(self) -> str | None:
        return self.names[0] if len(self.keys) == 1 and self.prefix is None else None

    @property
    def selection(self) -> Query:
        return (("key" if self.only_key else "prefix", common_prefix(self.names)),)

    def affects(self, verdict: Verdict) -> bool:
        is_inside = self.prefix is not None and verdict.prefix.startswith(self.prefix)
        return is_inside or any(name.startswith(verdict.prefix) for name in self.names)

    def is_covered_by(self, verdict: Verdict) -> bool:
        return verdict.is_current or 0 < self.revision <= verdict.revision

    def is_rejected_by(self, verdict: Verdict) -> bool:
        """Return whether a verdict rejects settings that include this write."""
        is_included = 0 < self.first_revision <= verdict.revision and self.is_covered_by(verdict)
        return is_included and not verdict.is_accepted

    def has_caused(self, verdict: Verdict) -> bool:
        return self.is_rejected_by(verdict) and verdict.is_caused_by(self.changeset)


def wait_for_verdicts(
    client: ToolClient, write: Write, console: Console, *, until_caused: bool = False
) -> list[Verdict]:
    """Wait until all verdicts cover the write, or optionally until it has caused a rejection."""
    verdicts: list[Verdict] = []
    deadline_s = client.executor.clock() + WAIT_S - _POLL_S
    while (left_s := deadline_s - client.executor.clock()) > 0:
        try:
            verdicts = list(filter(write.affects, read_verdicts(client, write.selection, left_s)))
        except ClientError as error:
            if not verdicts:
                console.warn(printable(f"warning: cannot read the applications' verdicts: {error}"))
            break
        if all(map(write.is_covered_by, verdicts)):
            break
        if until_caused and any(map(write.has_caused, verdicts)):
            break
        client.executor.pause(_POLL_S)
    return verdicts


def read_verdicts(
    client: ToolClient, query: Query, timeout_s: float, *, stale: bool = False
) -> list[Verdict]:
    call = read_call("verdicts", "/verdicts", reader(_Verdicts), query, stale=stale)
    return client.executor.run(call, timeout_s).verdicts
