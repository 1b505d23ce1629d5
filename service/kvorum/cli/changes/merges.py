"""The output of a deploy about the keys that it does not write: those it keeps, and conflicts."""

from collections.abc import Iterator, Sequence

from kvorum.bulk.deploys.conflicts import MergeConflict, StoreChange
from kvorum.bulk.history.past_states import author_name
from kvorum.bulk.key_changes import KeyChange
from kvorum.cli.changes.previews import change_fields, describe_sides, side_fields
from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.stdio import Exit
from kvorum.util.text import ELLIPSIS, counted, printable, printable_key


def kept_lines(kept: Sequence[StoreChange]) -> Iterator[str]:
    return _lines(kept, "kept, because it was {} since", values=False)


def conflict_failure(conflict: MergeConflict, *, has_written: bool, values: bool) -> CommandFailed:
    """Return the error of a conflict, which lists its keys."""
    return CommandFailed(
        Exit.CONFLICT,
        conflict.summary if has_written else str(conflict),
        hint="\n  ".join([*_lines(conflict.keys, "{} in the store", values=values), conflict.hint]),
        conflicts=[store_change_fields(change, values=values) for change in conflict.keys],
    )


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
