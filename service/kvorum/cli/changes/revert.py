"""The `revert` command. The node plans the revert; this shows, asks, and sends its steps."""

from collections import Counter
from collections.abc import Iterable, Iterator

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.history.past_states import author_name, revert_preview
from kvorum.bulk.key_changes import KINDS, KeyChange, SentKeys
from kvorum.bulk.writing.batching import OPERATIONS_MAX
from kvorum.cli.changes.previews import change_fields, confirm, show_preview, shows_values
from kvorum.cli.errors import CommandFailed
from kvorum.cli.mirrors.writes import await_rollout, report_dry_run
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import LISTED_MAX, counted, json_block_from_list, printable
from kvorum.cli.parsers.changes import RevertArguments
from kvorum.cli.session import with_writer
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import Compacted, Full
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import revert_calls
from kvorum.client.wire.revert_calls import RevertItem, RevertPage, RevertTally
from kvorum.schemas.checks import CheckReport
from kvorum.util.text import ELLIPSIS, printable_key

_COMPACTED_HINT = "For an older state, use `kvorum rollback --from BACKUP`."


class _Pages:
    """Turns the pages of a preview, or of the steps, into changes, and counts them."""

    def __init__(self, number: int) -> None:
        self.tally = RevertTally(number)
        self.counts = Counter[str]()
        self.title = f"changeset {number}"
        self.revert_cursor = ""
        self.check: CheckReport | None = None
        self.shortage: Full | None = None
        self._number = number

    def previewed(self, pages: Iterable[RevertPage]) -> Iterator[KeyChange]:
        """Yield the changes of a preview, also if a quota has no room for them."""
        try:
            yield from self.changes(pages)
        except Full as error:
            if not self.counts:
                raise
            self.shortage = error

    def changes(self, pages: Iterable[RevertPage]) -> Iterator[KeyChange]:
        for page in pages:
            self.tally.add(page)
            self.revert_cursor = page.revert_cursor
            self.check = self.check or page.check  # Only the first page of a preview has it.
            if page.message:
                self.title = f"changeset {self._number} ({printable(page.message)})"
            for item in page.items:
                if item.action not in ("keep", "leaseEnded"):
                    change = _change_of(item)
                    self.counts[change.kind] += 1
                    yield change

    def left_alone(self) -> Iterator[str]:
        """Yield a line for each key that is not reverted, once the pages have been read."""
        for key in self.tally.lease_ended:
            yield f"! {printable_key(key)}: not restored, because its lease has ended"
        for kept in self.tally.kept:
            author = author_name(kept.author, kept.user)
            by = f" by {printable(author)}" if author else ""
            yield f"! {printable_key(kept.key)}: kept, because it was changed since{by}"
        for key in self.tally.locks:
            yield f"! {printable_key(key)}: left alone, because it belongs to a lock or an election"
        for key in self.tally.expired:
            yield f"! {printable_key(key)}: not restored, because it would have expired by now"

    def summary(self, verb: str) -> str:
        tally = self.tally
        left = len(tally.kept) + len(tally.lease_ended) + len(tally.locks) + len(tally.expired)
        if not self.counts and left:
            return f"nothing to change: {counted(left, 'key')} of {self.title} left alone"
        if not self.counts:
            return f"nothing to change: the keys of {self.title} are as they were before it"
        counts = [f"{self.counts[kind]} {kind}" for kind in KINDS]
        if left:
            counts.append(f"{left} left alone")
        return f"{verb} {self.title}: {', '.join(counts)}"

    def fields(self) -> dict[str, object]:
        tally = self.tally
        return {
            "kept": tally.kept,
            "leaseEnded": tally.lease_ended,
            "locks": tally.locks,
            "expired": tally.expired,
            "unchanged": tally.unchanged,
        }

    def dry_run_fields(self) -> dict[str, object]:
        return self.fields() | {"dryRun": True, "undo": None, "check": self.check}

    @property
    def exit_code(self) -> int:
        """4 if a key that no other client has changed cannot be restored."""
        return Exit.CONFLICT if self.tally.lease_ended else Exit.DONE


def _change_of(item: RevertItem) -> KeyChange:
    omitted = Entry(0, item.key, b"")  # A value that was not requested.
    old = omitted if item.old is None else item.old.item()
    new = omitted if item.new is None else item.new.item()
    return KeyChange(
        item.key,
        None if item.action == "recreate" else old,
        None if item.action == "delete" else new,
    )


def _bounded(lines: Iterable[str]) -> Iterator[str]:
    listed = list(lines)
    yield from listed[:LISTED_MAX]
    if len(listed) > LISTED_MAX:
        yield f"! {ELLIPSIS} {len(listed) - LISTED_MAX} more; --dry-run -o json lists all"


def _compacted(error: Compacted) -> CommandFailed:
    text = f"{error}. Nothing was changed"
    return CommandFailed(Exit.FAILED, text, hint=_COMPACTED_HINT, kind="compacted")


class _RevertRun(MultiWrite):
    verb = "reverted"
    _is_compacted = False

    def steps(self, client: ToolClient, number: int, cursor: str) -> Iterator[RevertPage]:
        journal = self.journal
        own = journal.begin(client)
        while True:
            try:
                with journal.sending(changes=OPERATIONS_MAX):
                    page = own.run(revert_calls.step(number, cursor))
                    if page.changed:
                        journal.record(page.changed, page.revision)
            except Compacted as error:
                if not journal.writes:
                    raise _compacted(error) from error
                self._is_compacted = True
                hint = f"The revert cannot be finished. {_COMPACTED_HINT}"
                raise CommandFailed(Exit.FAILED, str(error), hint=hint) from error
            yield page
            cursor = page.cursor
            if not cursor:
                journal.mark_complete()
                return
            journal.announce()

    def finish_command(self) -> str | None:
        return None if self._is_compacted else super().finish_command()

    def hides_error_kind(self) -> bool:
        return bool(self.journal.writes)


@with_writer
def run_revert(client: ToolClient, arguments: RevertArguments, console: Console) -> int:
    console = console.outliving_reader()
    asks = console.stdin.isatty() and not (arguments.yes or arguments.dry_run)
    try:
        preview = _preview(client, arguments, console, asks=asks)
    except Compacted as error:
        raise _compacted(error) from error
    if preview.shortage:
        console.flush()
        raise preview.shortage
    preview.tally.check()
    if arguments.dry_run:
        if arguments.output not in ("json", "raw"):
            console.say(preview.summary("would revert"))
        if preview.counts:
            report_dry_run(preview.check, arguments, console)
        return preview.exit_code
    if asks and preview.counts:
        report_dry_run(preview.check, arguments, console)
        confirm(f"Revert {counted(preview.counts.total(), 'key')} of {preview.title}?", console)
    return _revert(client, preview, arguments, console)


def _preview(
    client: ToolClient, arguments: RevertArguments, console: Console, *, asks: bool
) -> _Pages:
    pages = _Pages(arguments.changeset)
    values = shows_values(arguments, console.stderr if asks else console.stdout)
    is_checked = asks or arguments.dry_run  # Otherwise the first step's check is enough.
    changes = pages.previewed(
        revert_preview(client, arguments.changeset, values=values, is_checked=is_checked)
    )
    if arguments.dry_run and arguments.output == "json":
        items = (change_fields(change, values=arguments.values) for change in changes)
        console.say_lines(json_block_from_list("changes", items, pages.dry_run_fields))
    else:
        show_preview(changes, _bounded(pages.left_alone()), arguments, console, asks=asks)
        for _change in changes:  # They are counted also if they are not shown.
            pass
    return pages


def _revert(
    client: ToolClient, preview: _Pages, arguments: RevertArguments, console: Console
) -> int:
    """Send the steps that a preview has shown, print the result, and return the exit code."""
    run = _RevertRun(arguments, console)
    done, sent = _Pages(arguments.changeset), SentKeys()
    changes = []
    with run.running():
        for change in done.changes(run.steps(client, arguments.changeset, preview.revert_cursor)):
            sent.add(change.key)
            if run.as_json:
                changes.append(change_fields(change, values=False))
        done.tally.check()
        revision = run.journal.last_revision
        if run.as_json:
            fields = done.fields() | {"revision": revision or None, "dryRun": False}
            lines = json_block_from_list("changes", changes, lambda: fields | run.undo_fields())
        elif arguments.output == "raw":
            lines = iter([str(revision or "")])
        else:
            known = set(preview.left_alone())
            newly = _bounded(line for line in done.left_alone() if line not in known)
            lines = iter([*newly, done.summary("reverted"), *run.undo_lines()])
        console.say_lines(lines)
        await_rollout(
            client, arguments, console, keys=sent.keys, prefix=sent.rest_prefix, revision=revision
        )
    return done.exit_code
