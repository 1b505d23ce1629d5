"""The output of `kvorum import --merge`: the keys that it keeps, and its conflicts."""

from collections.abc import Iterator, Sequence

from kvorum.bulk.deploys.merging import MergeConflict, StoreChange
from kvorum.bulk.history.past_states import author_name
from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.stdio import Exit
from kvorum.util.text import ELLIPSIS, printable, printable_key


def kept_lines(kept: Sequence[StoreChange]) -> Iterator[str]:
    return _lines(kept, "kept, because it was {} since")


def conflict_failure(conflict: MergeConflict, *, has_written: bool) -> CommandFailed:
    """Return the error of a conflict, which lists its keys."""
    return CommandFailed(
        Exit.CONFLICT,
        conflict.summary if has_written else str(conflict),
        hint="\n  ".join([*_lines(conflict.keys, "{} in the store"), conflict.hint]),
        conflicts=[store_change_fields(change) for change in conflict.keys],
    )


def store_change_fields(change: StoreChange) -> dict[str, object]:
    """Return the JSON fields of a kept or conflicting key. Those of its author may be null."""
    last = change.last
    return {
        "key": change.key,
        "change": change.kind,
        "author": last and last.author,
        "user": last and last.user,
        "message": last and last.message,
    }


def _lines(changes: Sequence[StoreChange], template: str) -> Iterator[str]:
    for key, kind, last, has_lease in changes[:LISTED_MAX]:
        line = f"! {printable_key(key)}: {template.format(kind)}"
        if last and (author := author_name(last.author, last.user)):
            line += f" by {printable(author)}"
        if last and last.message:
            line += f" ({printable(last.message)})"
        yield f"{line}; it has a lease" if has_lease else line
    if len(changes) > LISTED_MAX:
        yield f"! {ELLIPSIS} {len(changes) - LISTED_MAX} more; -o json lists all"
