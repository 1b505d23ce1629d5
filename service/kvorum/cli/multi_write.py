"""The one exit path of the commands that write more than once.

Such a command runs inside :meth:`MultiWrite.running`, and records its writes in a
:class:`~kvorum.bulk.journal.Journal`. If an error or a signal stops it, the report says what was
applied, and gives the commands that finish it and that undo it::

    kvorum: changed 1024 keys at revisions 8 to 9, then: the store is full
      To finish it: kvorum import new.jsonl --only app/ --replace
      The undo returns app/ to the start of this run, so it also reverts other clients' later …
      To undo it: kvorum rollback --prefix app/ --to 7 --batched

SIGKILL leaves no time for a report, so the undo of several transactions is also printed before the
first one. With ``-o json``, both are parts of one object.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kvorum.bulk.journal import Journal, Undo
from kvorum.cli.errors import CommandFailed, as_failure, report_failure
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import ClientError, OutcomeUnknown
from kvorum.util.reporting import ToolError
from kvorum.util.text import counted, json_line, printable

_NOTHING_CHANGED = re.compile(r"[.;] [Nn]othing was (applied|changed|imported|rolled back)")
"""An error's claim that is true only of the last request."""


class MultiWrite:
    """One run of a command. A subclass says how that command describes and finishes its work."""

    noun = "key"
    verb = "changed"

    def __init__(self, invocation: Invocation, console: Console, *, as_json: bool) -> None:
        self.invocation = invocation
        self.console = console
        self.as_json = as_json
        self.journal = Journal(self._announce)
        self.reads_stream = False  # Its input cannot be read a second time.

    def applied(self) -> str:
        """Describe the writes that the cluster has confirmed."""
        journal = self.journal
        text = f"{self.verb} {counted(journal.changes, self.noun)}"
        if not journal.last_revision:
            return text
        if journal.first_revision == journal.last_revision:
            return f"{text} at revision {journal.last_revision}"
        return f"{text} at revisions {journal.first_revision} to {journal.last_revision}"

    def finish_command(self) -> str | None:
        return self.invocation.repeated()

    def details(self) -> dict[str, object]:
        """Return the command's own fields of a JSON report."""
        return {}

    def undo(self) -> Undo | None:
        return self.journal.undo

    def is_summarized(self) -> bool:
        """Return whether a client's error ends as ``failed`` or ``unknown``, whatever its class.

        Otherwise it keeps its ``kind`` and its exit code. Scripts depend on each command's choice.
        """
        return False

    @contextmanager
    def running(self, *, is_enabled: bool = True) -> Iterator[None]:
        """Report what the block has written if it stops. SIGTERM and SIGHUP stop it like Ctrl-C.

        ``is_enabled`` is false for a form of the command that needs no report, such as a dry run.
        """
        if not is_enabled:
            yield
            return
        with graceful_termination():
            try:
                yield
            except (ClientError, ToolError) as error:
                if not self._needs_report(error):
                    raise
                raise self._failure(error) from error
            except KeyboardInterrupt as interrupt:
                code = getattr(interrupt, "code", Exit.INTERRUPTED)
                self._print(CommandFailed(code, "interrupted", kind="interrupted"))
                raise
            except Unprintable:
                if self.journal.may_have_changed:
                    self._print(CommandFailed(Exit.FAILED, "the output cannot be written"))
                raise

    def _needs_report(self, error: ClientError | ToolError) -> bool:
        """Return False if the error says it all, because it precedes every write."""
        journal = self.journal
        is_write_rejected = journal.is_started and isinstance(error, ClientError)
        return journal.may_have_changed or journal.is_announced or is_write_rejected

    def _announce(self) -> None:
        undo = self.journal.undo
        if self.as_json:
            notice = {"beforeWrites": undo_fields(undo, self.invocation)}
            self.console.start_json_report(json_line(notice))
        else:
            lines = ["kvorum: this takes several transactions", *undo_lines(undo, self.invocation)]
            self.console.warn("\n  ".join(lines))

    def _print(self, cause: CommandFailed) -> None:
        with suppress(Unprintable):  # The command's last flush reports it.
            self.console.flush()
        report_failure(self._report(cause), self.console, as_json=self.as_json)

    def _failure(self, error: ClientError | ToolError) -> CommandFailed:
        """Correct the exit code of an error for the writes before it, and add the report."""
        cause = as_failure(error)
        if isinstance(error, OutcomeUnknown):
            cause.hint = ""  # The finishing command is safe whatever the outcome was.
        if isinstance(error, ClientError) and self.is_summarized():
            cause.code = Exit.UNKNOWN if cause.code == Exit.UNKNOWN else Exit.FAILED
            del cause.fields["kind"]
        if cause.code == Exit.UNAVAILABLE and self.journal.may_have_changed:
            cause.code = Exit.UNKNOWN if self.journal.unconfirmed else Exit.FAILED
            cause.fields.pop("kind", None)
        return self._report(cause)

    def _report(self, cause: CommandFailed) -> CommandFailed:
        journal = self.journal
        text = str(cause)
        lines = [cause.hint] if cause.hint else []
        if journal.may_have_changed:
            text = _NOTHING_CHANGED.sub("", text)
        if journal.writes:
            text = f"{self.applied()}, then: {text}"
        if journal.unconfirmed:
            more = "more write" if journal.writes else "write"
            lines.append(f"{counted(journal.unconfirmed, more)} may have been applied.")
        elif journal.is_complete:
            lines.append("No write remains.")
        elif not (journal.writes or _NOTHING_CHANGED.search(text)):
            lines.append("Nothing was changed.")
        finish = None if journal.is_complete else self.finish_command()
        if finish:
            condition = ", with the same input" if self.reads_stream else ""
            lines.append(f"To finish it{condition}: {finish}")
        undo = self.undo() if journal.may_have_changed else None
        lines += undo_lines(undo, self.invocation)
        fields = cause.fields | self.details() | undo_fields(undo, self.invocation)
        fields |= {"applied": journal.changes, "unconfirmedWrites": journal.unconfirmed}
        return CommandFailed(cause.code, text, hint="\n  ".join(lines), finish=finish, **fields)


def undo_lines(undo: Undo | None, invocation: Invocation) -> list[str]:
    """Return the warning about an undo, and then its command."""
    if undo is None:
        return []
    command = _undo_command(undo, invocation)
    return [_undo_warning(undo, command), *([f"To undo it: {command}"] if command else [])]


def undo_fields(undo: Undo | None, invocation: Invocation) -> dict[str, object]:
    if undo is None:
        return {"undo": None}
    command = _undo_command(undo, invocation)
    return {"undo": command, "undoWarning": _undo_warning(undo, command)}


def _undo_command(undo: Undo, invocation: Invocation) -> str | None:
    commands = [
        invocation.rollback(prefix, undo.revision, is_prefix=True, fits=undo.fits)
        for prefix in undo.prefixes
    ]
    commands += (invocation.rollback(key, undo.revision, is_prefix=False) for key in undo.keys)
    # Not &&, because the rollback of a key that did not exist fails.
    return "; ".join(filter(None, commands)) or None


def _undo_warning(undo: Undo, command: str | None) -> str:
    if command is None:
        return (
            f"No command undoes this. Before this run, the keys were at revision {undo.revision}."
        )
    if undo.keys:
        scope = "the key" if len(undo.keys) == 1 else "the keys"
    else:
        scope = printable(", ".join(undo.prefixes)) or "the whole store"
    return (
        f"The undo returns {scope} to the start of this run, so it also reverts other clients' "
        "later writes."
    )
