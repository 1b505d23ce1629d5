"""The output of a deploy about the keys that it does not write: those it keeps, and conflicts."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kvorum.bulk.deploys.conflicts import AllDeleted, MergeConflict, StoreChange
from kvorum.bulk.history.past_states import author_name
from kvorum.bulk.key_changes import KeyChange
from kvorum.cli.changes.previews import change_fields, describe_sides, side_fields
from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.parsers.changes import ImportArguments
from kvorum.cli.stdio import Exit
from kvorum.client.model import JSON_TYPE
from kvorum.util.shell import option, path_word, positional
from kvorum.util.text import ELLIPSIS, counted, printable, printable_key


class SettlingCommands(NamedTuple):
    """The commands that each change one key of a conflict, and show no value."""

    arguments: ImportArguments
    file: str | None  # None if the commands cannot import it

    def take_file(self, change: StoreChange) -> str:
        """Return the command that makes a stored key equal to the file."""
        wanted = change.difference.new
        if wanted is None:
            return self.delete(change.key)
        if self.file is None or not change.is_separate:
            options = ["--string"] if wanted.raw.startswith(b'"') else []
            if wanted.content_type != JSON_TYPE:
                options = ["--raw", *option("--content-type", wanted.content_type)]
            put = self.arguments.invocation.command("put", *positional(change.key, options))
            return f"{put} <VALUE>"  # A shell rejects it until the value is filled in.
        only = option("--only", change.key.removeprefix(self.arguments.prefix))
        words = [path_word(self.file), *self._reading_options(), *only]
        return self.arguments.invocation.command("import", *words)

    def delete(self, key: str) -> str:
        return self.arguments.invocation.command("del", *positional(key))

    def _reading_options(self) -> Iterator[str]:
        given = self.arguments
        values = {"--format": given.format, "--document": given.document, "--prefix": given.prefix}
        for name, value in values.items():
            yield from option(name, str(value)) if value else ()
        flags = {
            "--expand": given.expand,
            "--extended-ini": given.extended_ini,
            "--flatten": given.flatten,
            "--raw": given.raw,
        }
        yield from (name for name, is_given in flags.items() if is_given)


def kept_lines(kept: Sequence[StoreChange]) -> Iterator[str]:
    return _lines(kept, "kept, because it was {} since", values=False)


def conflict_failure(
    conflict: MergeConflict, commands: SettlingCommands, *, has_written: bool, values: bool
) -> CommandFailed:
    """Return the error of a conflict, which lists its keys and the commands that settle them."""
    lines = _lines(conflict.keys, "{} in the store", values=values)
    return CommandFailed(
        Exit.CONFLICT,
        conflict.summary if has_written else str(conflict),
        hint="\n  ".join([*lines, *_advice(conflict, commands)]),
        conflicts=[
            store_change_fields(change, values=values) | {"command": commands.take_file(change)}
            for change in conflict.keys
        ],
    )


def _advice(conflict: MergeConflict, commands: SettlingCommands) -> Iterator[str]:
    if isinstance(conflict, AllDeleted):
        yield "To write the file's keys again, forget that deploy:"
        yield f"  {commands.delete(conflict.base_key)}"
    elif conflict.keys:
        yield "To give a key the file's value, run its command:"
        yield from (f"  {commands.take_file(change)}" for change in conflict.keys[:LISTED_MAX])
        yield "To keep a key as it is stored, change the file instead."
        if any(change.has_lease and not change.overlaps for change in conflict.keys):
            yield "A key with a lease or a TTL then still needs its command."
    yield "Then deploy again." if conflict.keys else "Deploy again."


def blocked_failure(blocked: Sequence[KeyChange], *, values: bool) -> CommandFailed:
    """Return the error of a replacement that leaves keys with other values than the file's."""
    lines = []
    for change in blocked[:LISTED_MAX]:
        lines.append(f"! {printable_key(change.key)}")
        lines += describe_sides(change) if values else ()
    advice = "Put each of these keys without a lease, or remove it from the file."
    return CommandFailed(
        Exit.CONFLICT,
        f"a lease holds {counted(len(blocked), 'key')} with another value than the file's",
        hint="\n  ".join([*lines, *_omitted(len(blocked)), advice]),
        conflicts=[change_fields(change, values=values) for change in blocked],
    )


def store_change_fields(change: StoreChange, *, values: bool) -> dict[str, object]:
    """Return the JSON fields of a kept or conflicting key. Those of its author may be null."""
    last = change.last
    fields: dict[str, object] = {
        "key": change.key,
        "change": change.kind,
        "author": last and last.author,
        "user": last and last.user,
        "message": last and last.message,
    }
    if change.overlaps:
        fields["overlaps"] = change.overlaps
    return fields | side_fields(change.difference) if values else fields


def _lines(changes: Sequence[StoreChange], template: str, *, values: bool) -> Iterator[str]:
    for change in changes[:LISTED_MAX]:
        last = change.last
        line = f"! {printable_key(change.key)}: {template.format(change.kind)}"
        if last and (author := author_name(last.author, last.user)):
            line += f" by {printable(author)}"
        if last and last.message:
            line += f" ({printable(last.message)})"
        if change.has_lease:
            line += "; it has a lease"
        if change.overlaps:
            line += f"; the file has {printable_key(change.overlaps)}"
        yield line
        if values:
            yield from describe_sides(change.difference)
    yield from _omitted(len(changes))


def _omitted(count: int) -> Iterator[str]:
    if count > LISTED_MAX:
        yield f"! {ELLIPSIS} {count - LISTED_MAX} more; -o json lists all"
