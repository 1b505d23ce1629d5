"""Act on the applications' verdicts after a write, and choose the command's exit code."""

from collections.abc import Callable, Collection
from contextlib import nullcontext, suppress

from kvorum.cli.errors import NotInForce as SettingsRejected
from kvorum.cli.keys.take_back import TakeBackCommand, TakingBack
from kvorum.cli.keys.verdict_texts import (
    by_release,
    describe_rejection,
    describe_release,
    name_of,
    pinned,
)
from kvorum.cli.keys.verdict_wait import VerdictWait, Write, release_names
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import Compacted
from kvorum.client.tool_client import ToolClient
from kvorum.util.text import printable
lazy from kvorum.cli.multi_write import MultiWrite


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
    is_repeat: bool = False,
    taking_back: TakingBack = nullcontext,
    print_result: Callable[[], None] = lambda: None,
) -> None:
    """Wait for the verdicts on a write to ``keys`` or below ``prefix``, and print them to stderr.

    Give the ``revision`` of a single write, or the ``run`` of a command that can have several.
    Without --keep-rejected, a rejection raises ``SettingsRejected``, and so does the silence of a
    running mirror. If the write has caused a rejection, a node takes it back first, unless it
    ``is_undo`` itself. That runs inside ``taking_back``. If the write ``is_repeat`` of a request
    that was taken back, it fails as that did.

    ``print_result`` is for a result with an undo. It is called before the verdicts are printed, but
    after any take-back, which leaves the ``run`` without an undo.
    """
    if not keys and prefix is None:
        print_result()
        return
    with suppress(Unprintable):  # It must not prevent a take-back. A later flush reports it.
        _flush(console)
    write = Write(keys, prefix, revision, revision, revision)
    if run is not None:
        write = _write_of(run, keys, prefix)
    wait = VerdictWait(client, console, as_json=arguments.output == "json")
    take_back = TakeBackCommand(wait, write, arguments.invocation, taking_back)
    try:
        if is_repeat:
            take_back.check_repeat()
        is_kept = arguments.keep_rejected or is_undo
        verdicts = wait.verdicts(write) if is_kept else take_back.wait()
    except SettingsRejected as failure:
        if run is not None:
            run.journal.is_compacted |= isinstance(failure.__cause__, Compacted)
        with suppress(Unprintable):  # Its report would say that the change is stored.
            print_result()
            _flush(console)
        raise
    print_result()
    _flush(console)
    for release in by_release(verdicts):
        invocation = pinned(arguments.invocation, client)
        for line in describe_release(release, write, invocation):
            console.warn(printable(line))
    if not arguments.keep_rejected and any(map(write.is_rejected_by, verdicts)):
        text = "the change is stored, but an application rejects its settings"
        raise SettingsRejected(Exit.REJECTED, text)
    _require_verdicts(wait, arguments, console, "the change is stored")


def _require_verdicts(
    wait: VerdictWait, arguments: CommandArguments, console: Console, outcome: str
) -> None:
    """Fail if it is unknown whether the running applications accept their settings."""
    if wait.error is not None:
        problem = f"the applications' verdicts cannot be read: {wait.error}"
    elif wait.unanswered:
        problem = f"there is no verdict from {release_names(wait.unanswered)}"
    else:
        return
    if not arguments.keep_rejected:
        hint = "A later rejection takes nothing back. `kvorum status` will show it."
        raise SettingsRejected(Exit.NOT_IN_FORCE, f"{outcome}, but {problem}", hint=hint)
    if wait.error is not None:
        console.warn(printable(f"warning: {problem}"))


def is_rejected(client: ToolClient, run: MultiWrite, prefix: str) -> bool:
    """Wait for the verdicts on a run's writes so far, and return whether one rejects them."""
    write = _write_of(run, (), prefix)
    polls = VerdictWait(client, run.console, as_json=run.as_json).poll(write)
    return any(write.is_rejected_by(verdict) for verdicts in polls for verdict in verdicts)


def _write_of(run: MultiWrite, keys: Collection[str], prefix: str | None) -> Write:
    journal = run.journal
    return Write(keys, prefix, journal.first_revision, journal.last_revision, run.revertible)


def check_deployed(
    client: ToolClient, arguments: CommandArguments, console: Console, *, prefix: str, revision: int
) -> None:
    """Report the rejections of a prefix that had nothing to change at ``revision``.

    Otherwise the retry of a rejected or interrupted deploy would succeed, although it has no effect
    on the application. Without --keep-rejected, a rejection raises ``SettingsRejected``.
    """
    _flush(console)
    write = Write((), prefix, 0, revision, 0)
    wait = VerdictWait(client, console, as_json=arguments.output == "json")
    rejections = [
        verdict
        for verdict in wait.verdicts(write)
        if write.is_covered_by(verdict) and not verdict.is_accepted
    ]
    invocation = pinned(arguments.invocation, client)
    for release in by_release(rejections):
        for verdict in release:
            for line in describe_rejection(verdict, name_of(verdict, release), write, invocation):
                console.warn(printable(line))
    if rejections and not arguments.keep_rejected:
        text = "nothing has changed, and an application still rejects its settings"
        raise SettingsRejected(Exit.REJECTED, text)
    _require_verdicts(wait, arguments, console, "nothing has changed")


def _flush(console: Console) -> None:
    with suppress(BrokenPipeError):  # It must not replace the command's exit code.
        console.flush()
