"""The one exit path of the commands that write more than once.

Such a command runs inside :meth:`MultiWrite.running`, and records its writes in a
``Journal``. If an error or a signal stops it, the report says what was
applied, and gives the commands that finish it and that undo it::

    kvorum: changed 1024 keys at revisions 8 to 9, then: the store is full
      To finish it: kvorum import new.jsonl --only app/ --replace
      To undo it: kvorum revert 8 --cluster-uid 5f0c…

The undo is the revert of the run's changeset, and is printed once. SIGKILL leaves no time for a
report, so a run of several transactions prints it after the first one. With ``-o json``, that
announcement and the report are parts of one object.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kvorum.bulk.writing.journal import Journal, StepRejected
from kvorum.cli.errors import CommandFailed, NotInForce, as_failure, report_failure
from kvorum.cli.output import json_line
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import (
    ClientError,
    OutcomeUnknown,
    RequestIdReused,
    SettingsRejected,
    Unavailable,
)
from kvorum.util.reporting import ToolError
from kvorum.util.text import counted


class MultiWrite:
    """One run of a command. A subclass says how that command describes and finishes its work."""

    noun = "key"
    verb = "changed"

    def __init__(self, arguments: CommandArguments, console: Console) -> None:
        self.invocation = arguments.invocation
        self.console = console
        self.as_json = arguments.output == "json"
        self.journal = Journal(arguments.message, self._announce)
        self.reads_stream = False  # Its input cannot be read a second time.
        self._shown_undo = ""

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

    def hides_error_kind(self) -> bool:
        """Return whether a client's error ends as ``failed`` or ``unknown``, whatever its class.

        This decides the exit code. For example, a ``Conflict`` then ends with 1 instead of 4.
        After a write, the usual code would wrongly say that nothing was changed.
        """
        return False

    def undo_lines(self) -> Iterator[str]:
        """Yield the line with the undo, or with the reason that there is none, only once."""
        command = self._undo_command()
        line = f"To undo it: {command}" if command else self._undo_warning()
        if line and line != self._shown_undo:
            self._shown_undo = line
            yield line

    def undo_fields(self) -> dict[str, object]:
        warning = self._undo_warning()
        return {"undo": self._undo_command()} | ({"undoWarning": warning} if warning else {})

    @property
    def revertible(self) -> int:
        """The number of the changeset whose revert undoes the run, or 0 if there is none."""
        changeset = self.journal.changeset
        if changeset is None or not changeset.is_whole or self.journal.is_compacted:
            return 0
        return changeset.number

    def _undo_command(self) -> str | None:
        if not self.revertible:
            return None
        return self.invocation.pinned(self.journal.cluster_uid()).revert(self.revertible)

    def _undo_warning(self) -> str:
        if self.journal.is_compacted:
            return (
                "This can no longer be reverted, because the history is too short for all of its "
                "writes. For the earlier values, use `kvorum rollback --from BACKUP`."
            )
        changeset = self.journal.changeset
        if changeset is None or changeset.is_whole:
            return ""
        history = self.invocation.command("history", "--changesets")
        if not changeset.number:
            return f"If it was applied, find the changeset to revert with: {history}"
        return (
            "This cannot be reverted as a whole, because its writes are in several changesets. "
            f"Use `kvorum rollback`, or revert each of them: {history}"
        )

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
                self._shown_undo = ""  # It may have been lost with the rest of the output.
                if self.journal.may_have_changed:
                    self._print(CommandFailed(Exit.FAILED, "the output cannot be written"))
                raise

    def _needs_report(self, error: ClientError | ToolError) -> bool:
        """Return False if the error says it all, because it precedes or follows every write."""
        if isinstance(error, NotInForce):
            return False
        journal = self.journal
        if journal.may_have_changed or journal.is_announced:
            return True
        if isinstance(error, RequestIdReused | SettingsRejected):  # It would fail again.
            return False
        return journal.is_started and isinstance(error, ClientError)

    def _announce(self) -> None:
        if not self.as_json:
            lines = ["kvorum: this takes several transactions.", *self.undo_lines()]
            self.console.warn("\n  ".join(lines))
        elif not self.console.is_merged:  # Otherwise the result would land inside this object.
            self.console.start_json_report(json_line({"beforeWrites": self.undo_fields()}))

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
        if isinstance(error, StepRejected | Unavailable | SettingsRejected):
            return self._report(cause, error.summary)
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
            lines.append("All of its writes were applied.")
        elif not journal.writes and text == reason:
            lines.append("Nothing was changed.")
        finish = None if journal.is_complete else self.finish_command()
        if finish:
            condition = ", with the same input" if self.reads_stream else ""
            lines.append(f"To finish it{condition}: {finish}")
        lines += self.undo_lines()
        fields = cause.fields | self.details() | self.undo_fields()
        fields |= {"applied": journal.changes, "unconfirmedWrites": journal.unconfirmed}
        return CommandFailed(cause.code, text, hint="\n  ".join(lines), finish=finish, **fields)

    def _unconfirmed_text(self) -> str:
        count = self.journal.unconfirmed_changes
        if not count:
            return "The outcome of its last request is unknown."
        changes = counted(count, f"more {self.noun}" if self.journal.writes else self.noun)
        return f"It may have {self.verb} {'up to ' if count > 1 else ''}{changes}."
