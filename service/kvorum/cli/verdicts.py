"""Show the applications' verdicts, after a write and in `kvorum status`."""

from argparse import Namespace
from collections.abc import Collection, Iterator
from contextlib import suppress

from msgspec import Struct

from kvorum.cli.change_set import rollback_command
from kvorum.cli.console import Console
from kvorum.client.calls import read_call, reader
from kvorum.client.errors import ClientError
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import Verdict
from kvorum.util.text import common_prefix, printable

WAIT_S = 2.0
_POLL_S = 0.05
_STATUS_TIMEOUT_S = 1.0


class _Verdicts(Struct):
    verdicts: list[Verdict]


class _Write(Struct):
    keys: Collection[str]
    prefix: str | None
    revision: int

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


def show_verdicts(
    client: ToolClient,
    arguments: Namespace,
    console: Console,
    *,
    keys: Collection[str] = (),
    prefix: str | None = None,
    revision: int = 0,
) -> None:
    """Wait for the verdicts on a write to ``keys`` or below ``prefix``, and print them to stderr.

    ``revision`` is that of the last write, or 0 if it is unknown.
    """
    if not keys and prefix is None:
        return
    with suppress(BrokenPipeError):  # It must not replace the command's exit code.
        console.flush()
    write = _Write(keys, prefix, revision)
    for verdict in _wait(client, write, console):
        for line in _describe(verdict, write, arguments):
            console.warn(printable(line))


def _wait(client: ToolClient, write: _Write, console: Console) -> list[Verdict]:
    verdicts: list[Verdict] = []
    deadline_s = client.executor.clock() + WAIT_S - _POLL_S
    while (left_s := deadline_s - client.executor.clock()) > 0:
        try:
            verdicts = list(filter(write.affects, _read(client, write.selection, left_s)))
        except ClientError as error:
            if not verdicts and error.status != 404:  # Nodes up to 0.9 lack the route.
                console.warn(printable(f"warning: cannot read the applications' verdicts: {error}"))
            break
        if all(map(write.is_covered_by, verdicts)):
            break
        client.executor.pause(_POLL_S)
    return verdicts


def standing_rejections(client: ToolClient) -> list[str]:
    """Return a note for each release that rejects its present settings."""
    try:
        verdicts = _read(client, (), _STATUS_TIMEOUT_S, stale=True)
    except ClientError:
        return []  # The node is too old, or the status itself shows that it is unavailable.
    return [
        printable(
            f"{_name(verdict)} rejects the settings below {verdict.prefix}, and ignores changes "
            f"until they are fixed: {_problems(verdict)}"
        )
        for verdict in verdicts
        if verdict.is_current and not verdict.is_accepted
    ]


def _read(
    client: ToolClient, query: Query, timeout_s: float, *, stale: bool = False
) -> list[Verdict]:
    call = read_call("verdicts", "/verdicts", reader(_Verdicts), query, stale=stale)
    return client.executor.run(call, timeout_s).verdicts


def _describe(verdict: Verdict, write: _Write, arguments: Namespace) -> Iterator[str]:
    """Yield the lines of a verdict. The write is blamed only if the keys were valid before it."""
    name, valid, only_key = _name(verdict), verdict.valid_revision, write.only_key
    revision = write.revision or verdict.revision
    if not write.is_covered_by(verdict):
        yield f"warning: no verdict from {name} within {WAIT_S:g} s. It may have stopped."
        return
    for warning in verdict.warnings:
        yield f"warning: {name}: {warning.text}"
    if verdict.is_accepted:
        if verdict.revision > revision:
            yield f"{name} accepts the settings as of revision {verdict.revision}"
        elif all(warning.key != only_key for warning in verdict.warnings):
            yield f"{name} accepts this change"
        return
    is_cause = valid == revision - 1
    if is_cause:
        what, ignored = "this change", "later changes"
    else:
        what, ignored = f"the settings below {verdict.prefix}", "all changes"
    yield (
        f"warning: {name} rejects {what}: {_problems(verdict)}. "
        f"It ignores {ignored} until this is fixed."
    )
    if is_cause and only_key:
        yield f"To undo it: {rollback_command(arguments, only_key, valid, is_prefix=False)}"
    elif valid:
        command = rollback_command(arguments, verdict.prefix, valid, is_prefix=True)
        yield f"To return to the settings that it uses: {command}"


def _name(verdict: Verdict) -> str:
    return f"{verdict.application} {verdict.release}"


def _problems(verdict: Verdict) -> str:
    texts = (problem.text for problem in verdict.problems)
    return "; ".join(texts) or "the reason concerns keys that you may not read"
