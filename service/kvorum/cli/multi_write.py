"""The one exit path of the commands that write more than once.

Such a command runs inside :meth:`MultiWrite.running`, and records its writes in a
:class:`~kvorum.bulk.journal.Journal`. If an error or a signal stops it, the report says what was
applied, and gives the commands that finish it and that undo it::

    kvorum: changed 1024 keys at revisions 8 to 9, then: the store is full
      To finish it: kvorum import new.jsonl --only app/ --replace
      Keep this undo: that of a second run restores only the half-changed state.
      To undo it: kvorum rollback --prefix app/ --cluster-uid 5f0c… --to 7 --batched

SIGKILL leaves no time for a report, so the undo of several transactions is also printed before the
first one. With ``-o json``, both are parts of one object.

An undo is one command, and selects what its command selected. Its warning is printed only once.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kvorum.bulk.journal import Journal, StepRejected, Undo
from kvorum.bulk.selection import Span
from kvorum.cli.errors import CommandFailed, as_failure, report_failure
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import ClientError, OutcomeUnknown
from kvorum.util.reporting import ToolError
from kvorum.util.text import counted, json_line

_NOT_APPLIED = re.compile(r"[.;] [Nn]othing was (applied|changed)")
"""The claim of a node or the client about one request. Neither sends it as a field.

An error of a command that can follow a write is a ``StepRejected``, which has one.
"""


class MultiWrite:
    """One run of a command. A subclass says how that command describes and finishes its work."""

    noun = "key"
    verb = "changed"

    def __init__(self, invocation: Invocation, console: Console, *, as_json: bool) -> None:
        self.invocation = invocation
        self.undo_invocation = invocation  # the command that `import --undo` repeats
        self.console = console
        self.as_json = as_json
        self.journal = Journal(self._announce)
        self.reads_stream = False  # Its input cannot be read a second time.
        self._shown_warning = ""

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

    def hides_error_kind(self) -> bool:
        """Return whether a client's error ends as ``failed`` or ``unknown``, whatever its class.

        This decides the exit code. For example, a ``Conflict`` then ends with 1 instead of 4.
        Released scripts depend on each command's choice.
        """
        return False

    def undo_lines(self, undo: Undo | None) -> list[str]:
        """Return the warning about an undo, unless it was announced, and then its command."""
        if undo is None:
            return []
        command = self._undo_command(undo)
        warning = self._undo_warning(undo, command)
        lines = [] if warning == self._shown_warning else [warning]
        if command:
            condition = ", with the same input" if undo.repeats_import and self.reads_stream else ""
            lines.append(f"To undo it{condition}: {command}")
        return lines

    def undo_fields(self, undo: Undo | None) -> dict[str, object]:
        if undo is None:
            return {"undo": None}
        command = self._undo_command(undo)
        return {"undo": command, "undoWarning": self._undo_warning(undo, command)}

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
        assert undo is not None, "Journal.begin() comes first"
        if not self.as_json:
            warning, *command = self.undo_lines(undo)
            text = f"kvorum: this takes several transactions. {warning}"
            if self._is_lost_by_repeating(undo):
                text += " Keep it if you must repeat this command."
            self.console.warn("\n  ".join([text, *command]))
            self._shown_warning = warning
        elif not self.console.is_merged:  # Otherwise the result would land inside this object.
            self.console.start_json_report(json_line({"beforeWrites": self.undo_fields(undo)}))

    def _print(self, cause: CommandFailed) -> None:
        with suppress(Unprintable):  # The command's last flush reports it.
            self.console.flush()
        report_failure(self._report(cause, str(cause)), self.console, as_json=self.as_json)

    def _failure(self, error: ClientError | ToolError) -> CommandFailed:
        """Correct the exit code of an error for the writes before it, and add the report."""
        cause = as_failure(error)
        if isinstance(error, OutcomeUnknown):
            cause.hint = ""  # The finishing command is safe whatever the outcome was.
        if isinstance(error, ClientError) and self.hides_error_kind():
            cause.code = Exit.UNKNOWN if cause.code == Exit.UNKNOWN else Exit.FAILED
            del cause.fields["kind"]
        if cause.code == Exit.UNAVAILABLE and self.journal.may_have_changed:
            cause.code = Exit.UNKNOWN if self.journal.unconfirmed else Exit.FAILED
            cause.fields.pop("kind", None)
        if isinstance(error, StepRejected):
            return self._report(cause, error.reason)
        if _comes_from_client(error):
            return self._report(cause, _NOT_APPLIED.sub("", str(cause)))
        return self._report(cause, str(cause))

    def _report(self, cause: CommandFailed, reason: str) -> CommandFailed:
        """``reason`` is the text of ``cause``, without any claim that nothing was applied."""
        journal = self.journal
        text = reason if journal.may_have_changed else str(cause)
        lines = [cause.hint] if cause.hint else []
        if journal.writes:
            text = f"{self.applied()}, then: {text}"
        if journal.unconfirmed:
            lines.append(self._unconfirmed_text())
        elif journal.is_complete:
            lines.append("No write remains.")
        elif not journal.writes and text == reason:
            lines.append("Nothing was changed.")
        finish = None if journal.is_complete else self.finish_command()
        if finish:
            condition = ", with the same input" if self.reads_stream else ""
            lines.append(f"To finish it{condition}: {finish}")
        undo = self.undo() if journal.may_have_changed else None
        if finish and undo and self._is_lost_by_repeating(undo):
            lines.append(
                "Keep this undo: that of a second run restores only the half-changed state."
            )
        lines += self.undo_lines(undo)
        fields = cause.fields | self.details() | self.undo_fields(undo)
        fields |= {"applied": journal.changes, "unconfirmedWrites": journal.unconfirmed}
        return CommandFailed(cause.code, text, hint="\n  ".join(lines), finish=finish, **fields)

    def _unconfirmed_text(self) -> str:
        count = self.journal.unconfirmed_changes
        if not count:
            return "The outcome of its last request is unknown."
        changes = counted(count, f"more {self.noun}" if self.journal.writes else self.noun)
        return f"It may have {self.verb} {'up to ' if count > 1 else ''}{changes}."

    def _undo_command(self, undo: Undo) -> str | None:
        if undo.repeats_import:
            return self.undo_invocation.import_undo(undo.revision, undo.cluster_uid)
        if undo.selection is None:
            return None
        names = undo.selection.names
        return self.invocation.rollback(
            names,
            undo.selection.bounds,
            undo.revision,
            fits=undo.fits or len(names) == 1,
            cluster_uid=undo.cluster_uid,
        )

    def _undo_warning(self, undo: Undo, command: str | None) -> str:
        if command is None:
            before = f"Before this run, the keys were at revision {undo.revision}."
            return f"No command undoes this. {before}"
        if undo.repeats_import:
            effect = "restores the keys that still have the imported values"
        else:
            effect = (
                f"returns {_described(undo)} to the start of this run, so it also reverts other "
                "clients' later writes"
            )
        lost = "" if undo.leased == 0 else f" It does not bring back {_leased_keys(undo.leased)}."
        return f"The undo {effect}.{lost}"

    def _is_lost_by_repeating(self, undo: Undo) -> bool:
        """Return whether a second run cannot know the revision at which this one started."""
        has_command = undo.selection is not None or undo.repeats_import
        return has_command and not self.journal.is_start_saved


def _comes_from_client(error: BaseException | None) -> bool:
    """Return whether an error is the client's, or translates one and may repeat its text."""
    while error is not None and not isinstance(error, ClientError):
        error = error.__cause__
    return error is not None


def lease_preview(count: int | None) -> list[str]:
    """Return the line of a dry run, if any, about the keys with a lease that it would remove."""
    return [] if count == 0 else [f"an undo would not bring back {_leased_keys(count)}"]


def _leased_keys(count: int | None) -> str:
    return f"{'keys' if count is None else counted(count, 'key')} with a lease"


def _described(undo: Undo) -> str:
    selection = undo.selection
    assert selection is not None
    if len(selection.names) == 1:
        return "the key"
    if isinstance(selection, Span):
        return "the range"
    return "the whole store" if selection.bounds == {"prefix": ""} else str(selection)
