"""Act on the applications' verdicts after a write, and show them in `kvorum status`.

A change is reverted if it is the only write between settings that a release has accepted and
settings that it rejects. With any other write in between, the cause could be either, so both stay.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress

from msgspec import Struct
from msgspec.structs import replace

from kvorum.cli.errors import SettingsRejected
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.shell_commands import Invocation, option
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import ClientError, OutcomeUnknown
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.schemas.verdicts import ListedChangeset, Remark, Verdict, take_back_message
from kvorum.util.text import ELLIPSIS, common_prefix, printable
lazy from kvorum.cli.multi_write import MultiWrite

WAIT_S = 2.0
_POLL_S = 0.05
_STATUS_TIMEOUT_S = 1.0


class _TakenBack(SettingsRejected):
    """The revert of a rejected write has finished, so repeating it would change nothing."""


class _Verdicts(Struct):
    verdicts: list[Verdict]


class _Write(Struct):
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


def check_verdicts(
    client: ToolClient,
    arguments: CommandArguments,
    console: Console,
    *,
    keys: Collection[str] = (),
    prefix: str | None = None,
    revision: int = 0,
    run: MultiWrite | None = None,
    is_undo: bool = False,
    taking_back: Callable[[], AbstractContextManager[None]] = nullcontext,
    print_result: Callable[[], None] = lambda: None,
) -> None:
    """Wait for the verdicts on a write to ``keys`` or below ``prefix``, and print them to stderr.

    Give the ``revision`` of a single write, or the ``run`` of a command that can have several.
    Without --keep-rejected, a rejection raises ``SettingsRejected``. If the write has caused it,
    that is reverted first, unless it ``is_undo`` itself. The revert runs inside ``taking_back``.

    ``print_result`` is for a result with an undo. It is called before the verdicts are printed, but
    after any take-back, which leaves the ``run`` without an undo.
    """
    if not keys and prefix is None:
        print_result()
        return
    with suppress(Unprintable):  # It must not prevent a take-back. A later flush reports it.
        _flush(console)
    write = _Write(keys, prefix, revision, revision, revision)
    if run is not None:
        write = _write_of(run, keys, prefix)
    takes_back = not (arguments.keep_rejected or is_undo)
    verdicts = _wait(client, write, console, until_caused=takes_back)
    invocation = _pinned(arguments.invocation, client)
    if takes_back and any(map(write.has_caused, verdicts)):
        failure = _take_back(client, write, verdicts, invocation, console, taking_back=taking_back)
        if run is not None:
            run.is_taken_back = isinstance(failure, _TakenBack)
        with suppress(Unprintable):  # Its report would say that the change is stored.
            print_result()
            _flush(console)
        raise failure
    print_result()
    _flush(console)
    for release in _by_release(verdicts):
        for line in _describe_release(release, write, invocation):
            console.warn(printable(line))
    if not arguments.keep_rejected and any(map(write.is_rejected_by, verdicts)):
        text = "the change is stored, but an application rejects its settings"
        raise SettingsRejected(Exit.REJECTED, text)


def is_rejected(client: ToolClient, run: MultiWrite, prefix: str) -> bool:
    """Wait for the verdicts on a run's writes so far, and return whether one rejects them."""
    write = _write_of(run, (), prefix)
    return any(map(write.is_rejected_by, _wait(client, write, run.console, until_caused=True)))


def _write_of(run: MultiWrite, keys: Collection[str], prefix: str | None) -> _Write:
    journal = run.journal
    return _Write(keys, prefix, journal.first_revision, journal.last_revision, run.revertible)


def check_deployed(
    client: ToolClient, arguments: CommandArguments, console: Console, *, prefix: str, revision: int
) -> None:
    """Report the rejections of a prefix that had nothing to change at ``revision``.

    Otherwise the retry of a rejected or interrupted deploy would succeed, although it has no effect
    on the application. Without --keep-rejected, a rejection raises ``SettingsRejected``.
    """
    _flush(console)
    write = _Write((), prefix, 0, revision, 0)
    rejections = [
        verdict
        for verdict in _wait(client, write, console)
        if write.is_covered_by(verdict) and not verdict.is_accepted
    ]
    invocation = _pinned(arguments.invocation, client)
    for release in _by_release(rejections):
        for verdict in release:
            for line in _describe_rejection(verdict, _name(verdict, release), write, invocation):
                console.warn(printable(line))
    if rejections and not arguments.keep_rejected:
        text = "nothing has changed, and an application still rejects its settings"
        raise SettingsRejected(Exit.REJECTED, text)


def _flush(console: Console) -> None:
    with suppress(BrokenPipeError):  # It must not replace the command's exit code.
        console.flush()


def _take_back(
    client: ToolClient,
    write: _Write,
    verdicts: list[Verdict],
    invocation: Invocation,
    console: Console,
    *,
    taking_back: Callable[[], AbstractContextManager[None]],
) -> SettingsRejected:
    """Revert a write that has caused a rejection, and return the error that ends the command."""
    text = "; ".join(
        f"{_name(verdict, release)} rejects this change: {_problems(verdict)}"
        for release in _by_release(verdicts)
        for verdict in release
        if write.has_caused(verdict)
    )
    undo = f"To undo it: {invocation.revert(write.changeset)}"
    try:
        with graceful_termination(), taking_back():
            done = client.revert(write.changeset, message=take_back_message(write.changeset))
    except KeyboardInterrupt as interrupt:
        hint = f"Its take-back was interrupted, so all or a part of it may remain.\n  {undo}"
        code = getattr(interrupt, "code", Exit.INTERRUPTED)
        return SettingsRejected(code, text, hint=hint, kind="interrupted")
    except ClientError as error:
        is_unknown = isinstance(error, OutcomeUnknown)
        outcome = "It may not have been" if is_unknown else "It could not be"
        hint = f"{outcome} taken back: {error}\n  {undo}"
        code = Exit.UNKNOWN if is_unknown else Exit.REJECTED
        return SettingsRejected(code, text, hint=hint)
    # A worker that saw the next write together with the revert could not name that as a cause.
    _wait(client, replace(write, revision=0), console)
    if done.lease_ended:
        lost = _listed(list(done.lease_ended[:LISTED_MAX]), len(done.lease_ended))
        hint = (
            f"It was taken back only in part, because the leases of these keys have ended: {lost}"
        )
        return _TakenBack(Exit.REJECTED, text, hint=hint)
    hint = "It was taken back. To keep it for a later release, add --keep-rejected."
    return _TakenBack(Exit.FAILED, text, hint=hint, kind="taken-back", revert=done.changeset)


def _wait(
    client: ToolClient, write: _Write, console: Console, *, until_caused: bool = False
) -> list[Verdict]:
    """Wait until all verdicts cover the write, or optionally until it has caused a rejection."""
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
        if until_caused and any(map(write.has_caused, verdicts)):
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
    return [note, *_changeset_lines(verdict, invocation)]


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
    """Yield the lines of a rejection. The write is blamed only if it is the one cause."""
    is_cause = write.has_caused(verdict)
    what = "this change" if is_cause else f"the settings below {verdict.prefix}"
    ignored = "later changes" if is_cause else "all changes"
    yield (
        f"warning: {name} rejects {what}: {_problems(verdict)}. "
        f"It ignores {ignored} until this is fixed."
    )
    yield from _changeset_lines(verdict, invocation)


def _changeset_lines(verdict: Verdict, invocation: Invocation) -> Iterator[str]:
    """Yield the revert of each changeset since the last valid settings, newest first."""
    for changeset in verdict.changesets:
        yield f"To undo {_described(changeset)}: {invocation.revert(changeset.number)}"
    if not (verdict.has_all_changesets or "\0" in verdict.prefix):
        command = invocation.command("history", "--changesets", *option("--prefix", verdict.prefix))
        yield f"To find {'further' if verdict.changesets else 'the'} changes: {command}"


def _described(changeset: ListedChangeset) -> str:
    by = f" by {changeset.user}" if changeset.user else ""
    message = f" ({changeset.message})" if changeset.message else ""
    return f"the change of {_listed(changeset.keys, changeset.key_count)}{by}{message}"


def _listed(keys: list[str], count: int) -> str:
    more = count - len(keys)
    return ", ".join(keys) + (f" and {more} more" if more else "")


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
