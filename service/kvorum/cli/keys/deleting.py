"""The `del` command."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from kvorum.bulk.caller import caller_of, end_of_prefix, readable_spans
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.planning.revert_limits import RevertLimits
from kvorum.bulk.writing.journal import current_revision
from kvorum.bulk.writing.whole_check import check_dry_run, checked_whole
from kvorum.cli.errors import CommandFailed, report
from kvorum.cli.keys.commands import key_not_found_error, prefix_hint, show_written
from kvorum.cli.mirrors.writes import await_rollout, report_dry_run
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import LISTED_MAX, Result, counted, json_block_from_list, printable
from kvorum.cli.parsers.keys import DeleteArguments
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import note_replay, with_writer
from kvorum.cli.shell_commands import check_prefix, option
from kvorum.cli.stdio import Console, Exit, Unprintable
from kvorum.client.errors import NotFound, Refused
from kvorum.client.model import KeyValue, RangeDeleted
from kvorum.client.request import write_id
from kvorum.client.sync.changesets import Changeset
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.checks import CheckReport
from kvorum.util.reporting import InvalidOption
from kvorum.util.shell import positionals
from kvorum.util.text import ELLIPSIS, common_prefix, printable_key

DELETED_AT_ONCE = 10_000
"""The largest number of keys that a node deletes in one request."""


class _Range(NamedTuple):
    """The selected range. It has no bounds with --all."""

    prefix: str | None
    start: str | None
    end: str | None

    @property
    def is_everything(self) -> bool:
        return self == (None, None, None)


def _check_options(arguments: DeleteArguments, selected: _Range) -> None:
    keys, if_revision = arguments.keys, arguments.if_revision
    if bool(keys) + (not selected.is_everything) + arguments.all != 1:
        raise InvalidOption(
            "give exactly one of: KEY arguments, a range (--prefix, or --start and --end), or --all"
        )
    check_prefix(selected.prefix)
    if if_revision is not None and len(keys) > 1:
        raise InvalidOption("--if-revision requires a single KEY")
    if arguments.request_id and len(keys) > 1:
        raise InvalidOption(
            "--request-id requires a single KEY, because each key is a separate request"
        )
    if not keys and (if_revision is not None or arguments.previous):
        raise InvalidOption("--if-revision and --previous cannot be used with a range")


@with_writer
def run_del(client: ToolClient, arguments: DeleteArguments, console: Console) -> int:
    console = console.outliving_reader()
    selected = _Range(arguments.prefix, arguments.start, arguments.end)
    keys = arguments.keys
    _check_options(arguments, selected)
    if arguments.dry_run and keys:
        return _preview_keys(client, arguments, console)
    if arguments.dry_run:
        return _preview_range(client, selected, arguments, console)
    if len(keys) == 1:
        return _delete_one(client, keys[0], arguments, console)
    if keys:
        each = _KeysDeletion(arguments, console)
        with each.running():
            warn = ConsoleReporter(console, as_json=each.as_json).warning
            with checked_whole(client, _deletions(keys), warn, prefix=common_prefix(keys)):
                code = each.delete(client)
            each.print_undo(arguments.output)
            revision = each.journal.last_revision
            await_rollout(client, arguments, console, keys=each.deleted, revision=revision)
        return code
    deletion = _RangeDeletion(selected, arguments, console)
    with deletion.running():
        warn = ConsoleReporter(console, as_json=deletion.as_json).warning
        deletions = _deletions(_keys_of_several_requests(client, selected))
        with checked_whole(client, deletions, warn, prefix=selected.prefix or ""):
            first = deletion.delete(client, arguments.request_id)
        # After `more`, a later request has changed something.
        replayed = note_replay(arguments, console, is_replay=first.replayed and not first.more)
        deletion.print_result(arguments.output, replayed=replayed)
        revision = deletion.journal.last_revision if deletion.journal.changes else 0
        await_rollout(client, arguments, console, prefix=selected.prefix or "", revision=revision)
    return Exit.DONE


def _delete_one(client: ToolClient, key: str, arguments: DeleteArguments, console: Console) -> int:
    try:
        written = client.delete(
            key,
            if_revision=arguments.if_revision,
            previous=arguments.previous,
            request_id=arguments.request_id,
            message=arguments.message,
        )
    except NotFound as error:
        raise key_not_found_error(key, hint=prefix_hint(key)) from error
    show_written("deleted", key, written, arguments, console, wants_previous=arguments.previous)
    await_rollout(client, arguments, console, keys=[key], revision=written.revision)
    return Exit.DONE


def _deletions(keys: Iterable[str]) -> Iterator[KeyChange]:
    return (KeyChange(key, None, None) for key in keys)


def _report_missing(key: str, console: Console, *, as_json: bool) -> int:
    return report(key_not_found_error(key, hint=prefix_hint(key)), console, as_json=as_json)


# --- Several keys ----------------------------------------------------------------------------


class _KeysDeletion(MultiWrite):
    """Deletes keys one by one, and continues after a missing key or an output error.

    It announces no undo, because cron reports any output on stderr.
    """

    verb = "deleted"

    def __init__(self, arguments: DeleteArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self.deleted: list[str] = []
        self._arguments = arguments
        self._keys = arguments.keys
        self._stored: dict[str, KeyValue] | None = None  # at the start, if they can be read
        self._position = 0  # of the key that is being deleted
        self._request_id = ""  # of that key's request

    def delete(self, client: ToolClient) -> int:
        """Return the exit code."""
        journal, arguments = self.journal, self._arguments
        previous = arguments.previous
        changeset = journal.begin(client)
        self._stored = _stored_keys(client, self._keys)
        code: int = Exit.DONE
        unprintable: Unprintable | None = None
        for position, key in enumerate(self._keys):
            self._position = position
            self._request_id = write_id(None)
            try:
                with journal.sending():
                    written = client.delete(
                        key, previous=previous, request_id=self._request_id, changeset=changeset
                    )
                    journal.record(1, written.revision)
                    self.deleted.append(key)
                    self._position += 1
            except NotFound:
                code = _report_missing(key, self.console, as_json=self.as_json)
                continue
            try:
                show_written(
                    "deleted", key, written, arguments, self.console, wants_previous=previous
                )
            except Unprintable as error:
                unprintable = error
        journal.mark_complete()
        if unprintable:
            raise unprintable
        return code

    def print_undo(self, output: str | None) -> None:
        """Print the undo only on a terminal, because scripts read one line for each key."""
        if output not in ("json", "raw") and self.console.stdout.isatty():
            self.console.say_lines(self.undo_lines())

    @property
    def _remaining(self) -> Sequence[str]:
        return self._keys[self._position :]

    def applied(self) -> str:
        before = "".join(f" before {printable(key)}" for key in self._remaining[:1])
        return f"deleted {counted(len(self.deleted), 'key')}{before}"

    def finish_command(self) -> str | None:
        keys = self._remaining
        invocation = self.invocation.with_message(self.journal.message)
        commands = []
        # By its ID, the request is applied only once. A missing key needs none, and its exit code
        # would keep the second command from running.
        if keys and self.journal.unconfirmed and (self._stored is None or keys[0] in self._stored):
            words = positionals(keys[0], options=option("--request-id", self._request_id))
            commands.append(invocation.command("del", *words))
            keys = keys[1:]
        if keys:
            commands.append(invocation.command("del", *positionals(*keys)))
        return " && ".join(commands) or None

    def details(self) -> dict[str, object]:
        fields: dict[str, object] = {"deleted": len(self.deleted)}
        return fields | {"key": self._remaining[0]} if self._remaining else fields

    def hides_error_kind(self) -> bool:
        return self.journal.may_have_changed


def _stored_keys(client: ToolClient, keys: Sequence[str]) -> dict[str, KeyValue] | None:
    """Return those of the keys that exist, without values, or None if one cannot be read."""
    ranges = (client.range(start=key, end=f"{key}\0", keys_only=True) for key in keys)
    try:
        return {item.key: item for items in ranges for item in items}
    except Refused:
        return None


# --- A range ---------------------------------------------------------------------------------


def _keys_of_several_requests(client: ToolClient, selected: _Range) -> Iterator[str]:
    """Yield the keys of a readable range, unless one request deletes it, which the node checks."""
    prefix, start, end = selected
    if me := caller_of(client):
        first, after = prefix or start or "", end or end_of_prefix(prefix or "")
        if not any(low <= first and after <= high for low, high in readable_spans(me)):
            return
    if client.count(prefix=prefix, start=start, end=end) > DELETED_AT_ONCE:
        for item in client.range(prefix=prefix, start=start, end=end, keys_only=True):
            yield item.key


class _RangeDeletion(MultiWrite):
    verb = "deleted"

    def __init__(self, selected: _Range, arguments: DeleteArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self._selected = selected
        self._request_id = ""  # of the last request

    def delete(self, client: ToolClient, request_id: str) -> RangeDeleted:
        """Return the result of the first request, which has the ID ``request_id``."""
        journal = self.journal
        changeset = journal.begin(client)
        first = last = self._delete_part(client, changeset, request_id)
        while last.more:
            journal.announce()
            last = self._delete_part(client, changeset, "")
        journal.mark_complete()
        return first

    def _delete_part(
        self, client: ToolClient, changeset: Changeset, request_id: str
    ) -> RangeDeleted:
        prefix, start, end = self._selected
        self._request_id = request_id or write_id(None)
        with self.journal.sending(changes=DELETED_AT_ONCE):
            done = client.delete_range(
                prefix=prefix,
                start=start,
                end=end,
                everything=self._selected.is_everything,
                limit=DELETED_AT_ONCE,
                request_id=self._request_id,
                changeset=changeset,
            )
            self.journal.record(done.deleted, done.revision)
        return done

    def finish_command(self) -> str:
        if not self.journal.may_have_changed:
            return self.invocation.repeated()
        same_id = option("--request-id", self._request_id) if self.journal.unconfirmed else []
        return self.invocation.without_option("--request-id").repeated(*same_id)

    def details(self) -> dict[str, object]:
        journal = self.journal
        if not journal.writes:
            return {}
        revisions = {"firstRevision": journal.first_revision, "revision": journal.last_revision}
        return {"deleted": journal.changes, **revisions}

    def hides_error_kind(self) -> bool:
        return bool(self.journal.writes)

    def print_result(self, output: str | None, *, replayed: bool) -> None:
        fields = self.details() | self.undo_fields() | {"replayed": replayed}
        Result(fields, self.applied(), raw=self.journal.changes).print(output, self.console)
        if not self.as_json:
            for line in self.undo_lines():
                self.console.warn(line)


# --- --dry-run -------------------------------------------------------------------------------


def _preview_keys(client: ToolClient, arguments: DeleteArguments, console: Console) -> int:
    """Print the keys that exist, and return the exit code that deleting them would have."""
    code: int = Exit.DONE
    found: dict[str, KeyValue] = {}
    for key in arguments.keys:
        try:
            item = None if key in found else client.get(key)
        except NotFound:
            item = None
        revision = 0 if item is None else item.mod_revision
        if arguments.if_revision not in (None, revision):
            state = f"was last modified at revision {revision}" if revision else "does not exist"
            text = f"condition not met: the key {state}"
            raise CommandFailed(
                Exit.CONFLICT, text, kind="precondition-failed", modRevision=revision
            )
        if item is not None:
            found[key] = item
        else:
            code = _report_missing(key, console, as_json=arguments.output == "json")
    warn = ConsoleReporter(console, as_json=arguments.output == "json").warning
    check = check_dry_run(client, _deletions(found), warn, prefix=common_prefix(arguments.keys))
    _print_preview(found.values(), len(found), check, arguments.output, console)
    if found:
        report_dry_run(check, arguments, console)
    return code


def _preview_range(
    client: ToolClient, selected: _Range, arguments: DeleteArguments, console: Console
) -> int:
    prefix, start, end = selected
    revision = current_revision(client, prefix or start or "")
    count = client.count(prefix=prefix, start=start, end=end, revision=revision)

    def items() -> Iterator[KeyValue]:
        yield from client.range(
            prefix=prefix, start=start, end=end, revision=revision, keys_only=True
        )

    warn = ConsoleReporter(console, as_json=arguments.output == "json").warning
    deletions = _deletions(item.key for item in items())  # read only if an application follows them
    check = check_dry_run(client, deletions, warn, prefix=prefix or "")
    _print_preview(items(), count, check, arguments.output, console)
    if count:
        report_dry_run(check, arguments, console)
    return Exit.DONE


def _print_preview(
    items: Iterable[KeyValue],
    count: int,
    check: CheckReport | None,
    output: str | None,
    console: Console,
) -> None:
    if output == "raw":
        console.say(str(count))
        return
    limits = RevertLimits()

    def counted_keys() -> Iterator[str]:
        for item in items:
            limits.add(item.key_bytes or item.key.encode(), item.lease)
            yield item.key

    def last_fields() -> dict[str, object]:
        return {"deleted": count, "dryRun": True, "check": check} | limits.fields()

    if output == "json":
        changes = ({"key": key, "change": "deleted"} for key in counted_keys())
        console.say_lines(json_block_from_list("changes", changes, last_fields))
        return
    for number, key in enumerate(counted_keys()):
        if number < LISTED_MAX:
            console.say(f"- {printable_key(key)}")
        elif number == LISTED_MAX:
            console.say(f"- {ELLIPSIS} {count - LISTED_MAX} more; -o json lists all")
    console.say_lines(limits.lines())
    console.say(f"would delete {counted(count, 'key')}")
