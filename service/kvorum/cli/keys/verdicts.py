"""Show the applications' verdicts, after a write and in `kvorum status`."""

from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import suppress

from msgspec import Struct

from kvorum.cli.output import LISTED_MAX
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.shell_commands import Invocation, option
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.schemas.verdicts import Remark, Remedy, Verdict
from kvorum.util.text import ELLIPSIS, common_prefix, printable
lazy from kvorum.bulk.planning.reconciling import CHANGES_MAX
lazy from kvorum.cli.multi_write import MultiWrite

WAIT_S = 2.0
_POLL_S = 0.05
_STATUS_TIMEOUT_S = 1.0


class _Verdicts(Struct):
    verdicts: list[Verdict]


class _Write(Struct):
    keys: Collection[str]
    prefix: str | None
    revision: int
    changeset: int  # whose revert undoes the write, or 0
    undo: Iterator[str]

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
    arguments: CommandArguments,
    console: Console,
    *,
    keys: Collection[str] = (),
    prefix: str | None = None,
    revision: int = 0,
    run: MultiWrite | None = None,
) -> None:
    """Wait for the verdicts on a write to ``keys`` or below ``prefix``, and print them to stderr.

    Give the ``revision`` of a single write, or the ``run`` of a command that can have several.
    """
    if not keys and prefix is None:
        return
    with suppress(BrokenPipeError):  # It must not replace the command's exit code.
        console.flush()
    if run is None:
        undo = f"To undo it: {_pinned(arguments.invocation, client).revert(revision)}"
        write = _Write(keys, prefix, revision, revision, iter([undo]))
    else:
        write = _Write(keys, prefix, run.journal.last_revision, run.revertible, run.undo_lines())
    verdicts = _wait(client, write, console)
    invocation = _pinned(arguments.invocation, client)
    for release in _by_release(verdicts):
        for line in _describe_release(release, write, invocation):
            console.warn(printable(line))


def _wait(client: ToolClient, write: _Write, console: Console) -> list[Verdict]:
    verdicts: list[Verdict] = []
    deadline_s = client.executor.clock() + WAIT_S - _POLL_S
    while (left_s := deadline_s - client.executor.clock()) > 0:
        try:
            verdicts = list(filter(write.affects, _read(client, write.selection, left_s)))
        except ClientError as error:
            if not verdicts:
                console.warn(printable(f"warning: cannot read the applications' verdicts: {error}"))
            break
        if all(map(write.is_covered_by, verdicts)):
            break
        client.executor.pause(_POLL_S)
    return verdicts


def standing_rejections(client: ToolClient, invocation: Invocation) -> list[str]:
    """Return the notes on each type that rejects its present settings, or that this is unknown."""
    try:
        verdicts = _read(client, (), _STATUS_TIMEOUT_S, stale=True)
    except ClientError as error:
        return [printable(f"cannot read the applications' verdicts: {error}")]
    invocation = _pinned(invocation, client)
    notes: list[str] = []
    for release in _by_release(verdicts):
        for verdict in release:
            if verdict.is_current and not verdict.is_accepted:
                notes += _rejection_notes(verdict, _name(verdict, release), invocation)
    return [printable(note) for note in notes]


def _rejection_notes(verdict: Verdict, name: str, invocation: Invocation) -> list[str]:
    note = (
        f"{name} rejects the settings below {verdict.prefix}, and ignores changes "
        f"until they are fixed: {_problems(verdict)}"
    )
    remedy = verdict.remedy
    command = _command(remedy, verdict.valid_revision, invocation)
    if command is None:
        return [". ".join([note, *_history_advice(verdict, invocation)])]
    advice = f"{_purpose(remedy)}: {command}"
    if not remedy.kept:
        return [f"{note}. {advice}"]
    return [note, _kept_changes(remedy, name), _mistakes_first(verdict), advice]


def _read(
    client: ToolClient, query: Query, timeout_s: float, *, stale: bool = False
) -> list[Verdict]:
    call = read_call("verdicts", "/verdicts", reader(_Verdicts), query, stale=stale)
    return client.executor.run(call, timeout_s).verdicts


def _pinned(invocation: Invocation, client: ToolClient) -> Invocation:
    """Restrict the advised commands to the cluster that has returned the verdicts."""
    return invocation.pinned(client.executor.router.cluster.uid)


# --- Descriptions ----------------------------------------------------------------------------


def _by_release(verdicts: list[Verdict]) -> list[list[Verdict]]:
    """Group the verdicts of the types that one release has for one prefix."""
    releases = defaultdict(list)
    for verdict in verdicts:
        releases[verdict.prefix, verdict.application, verdict.release].append(verdict)
    return list(releases.values())


def _describe_release(
    release: list[Verdict], write: _Write, invocation: Invocation
) -> Iterator[str]:
    """Yield the warnings of a release, and then the verdict of each of its types."""
    covering = list(filter(write.is_covered_by, release))
    warnings = _shared_warnings(covering)
    title = f"{release[0].application} {release[0].release}"
    omitted = min((verdict.omitted_warnings for verdict in covering), default=0)
    for text in _shortened(warnings, omitted):
        yield f"warning: {title}: {text}"
    is_ignored = any(warning.key == printable(write.only_key or "") for warning in warnings)
    for verdict in release:
        name = _name(verdict, release)
        if not write.is_covered_by(verdict):
            yield f"warning: no verdict from {name} within {WAIT_S:g} s. It may have stopped."
        elif not verdict.is_accepted:
            yield from _describe_rejection(verdict, name, write, invocation)
        elif 0 < write.revision < verdict.revision:
            yield f"{name} accepts the settings as of revision {verdict.revision}"
        elif not (write.only_key and is_ignored):
            yield f"{name} accepts this change"


def _shared_warnings(verdicts: list[Verdict]) -> list[Remark]:
    """Return the warnings about keys that no type uses. The longest may suggest a field."""
    if not verdicts:
        return []
    first, *others = verdicts
    warnings = first.warnings
    for verdict in others:
        by_key = {warning.key: warning for warning in verdict.warnings}
        warnings = [
            max(warning, by_key[warning.key], key=lambda each: len(each.text))
            for warning in warnings
            if warning.key in by_key
        ]
    return warnings


def _describe_rejection(
    verdict: Verdict, name: str, write: _Write, invocation: Invocation
) -> Iterator[str]:
    """Yield the lines of a rejection. The write is blamed only if the keys were valid before it.

    The fix is then its revert. A rollback is advised only for a fault that precedes the write.
    """
    valid = verdict.valid_revision
    is_cause = (write.changeset or write.revision) - 1 <= valid < write.revision
    what = "this change" if is_cause else f"the settings below {verdict.prefix}"
    ignored = "later changes" if is_cause else "all changes"
    yield (
        f"warning: {name} rejects {what}: {_problems(verdict)}. "
        f"It ignores {ignored} until this is fixed."
    )
    if is_cause and write.changeset:
        yield from write.undo
        return
    remedy = verdict.remedy
    command = _command(remedy, valid, invocation)
    if command is None:
        yield from _history_advice(verdict, invocation)
        return
    if remedy.kept:
        yield f"warning: {_kept_changes(remedy, name)}"
        yield _mistakes_first(verdict)
    yield f"{_purpose(remedy)}: {command}"


def _command(remedy: Remedy, revision: int, invocation: Invocation) -> str | None:
    """Return a remedy as one command, or None if it is empty or a shell cannot name a key."""
    if remedy.prefix:
        fits = remedy.key_count <= CHANGES_MAX
        return invocation.rollback((), {"prefix": remedy.prefix}, revision, fits=fits)
    return invocation.rollback(remedy.keys, {}, revision, fits=True) if remedy.keys else None


def _history_advice(verdict: Verdict, invocation: Invocation) -> list[str]:
    """Point to the history if it has the last valid settings, but no rollback is safe."""
    if not (verdict.is_current and verdict.valid_revision) or "\0" in verdict.prefix:
        return []
    command = invocation.command("history", *option("--prefix", verdict.prefix))
    return [f"No rollback is known to be safe. To find the earlier values: {command}"]


def _purpose(remedy: Remedy) -> str:
    if remedy.prefix:
        return "To restore the last valid settings"
    return f"To roll back only the rejected {'key' if len(remedy.keys) == 1 else 'keys'}"


def _kept_changes(remedy: Remedy, name: str) -> str:
    """Name every change that a remedy releases, because it may have been a mistake too."""
    changes = ", ".join(f"{kept.key} ({kept.change})" for kept in remedy.kept)
    return f"after the following rollback, {name} also takes these changes: {changes}"


def _mistakes_first(verdict: Verdict) -> str:
    return (
        "If one of the listed changes was a mistake, first roll that key back to "
        f"revision {verdict.valid_revision}."
    )


def _name(verdict: Verdict, release: list[Verdict]) -> str:
    """Name a verdict's release, and its type if the release has several."""
    name = f"{verdict.application} {verdict.release}"
    return name if len(release) == 1 or not verdict.type else f"{name} ({verdict.type})"


def _problems(verdict: Verdict) -> str:
    texts = _shortened(verdict.problems, verdict.omitted_problems)
    return "; ".join(texts) or "the reason concerns keys that you may not read"


def _shortened(remarks: list[Remark], omitted: int) -> list[str]:
    """Return the first texts, and count the others along with those that a verdict omits."""
    texts = [remark.for_display().text for remark in remarks[:LISTED_MAX]]
    more = len(remarks) - len(texts) + omitted
    return [*texts, f"{ELLIPSIS} {more} more"] if texts and more else texts
