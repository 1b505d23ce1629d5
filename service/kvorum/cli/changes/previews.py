"""The rendering of changes to keys.

Values may be secrets, so they are shown only on a terminal or with --values.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import TextIO

from kvorum.bulk.key_changes import KINDS, KeyChange, Value
from kvorum.bulk.planning.differences import WIDTH, Difference, json_differences, text_differences
from kvorum.cli.output import LISTED_MAX, counted, printable, shortened, value_fields, value_text
from kvorum.cli.parsers.changes import ValuesArguments
from kvorum.cli.stdio import Console
from kvorum.client.model import KeyValue
from kvorum.util.reporting import ToolError
from kvorum.util.text import ELLIPSIS, printable_key

DIFFERENCES_MAX = 20
"""The differences within one value that the text form lists."""
_OF_OTHERS = "of others"
_SIGNS = {_OF_OTHERS: "!", "added": "+", "changed": "~", "deleted": "-"}


def shows_values(arguments: ValuesArguments, stream: TextIO) -> bool:
    """Return whether the text that is printed to ``stream`` includes values."""
    return arguments.values or stream.isatty()


def show_preview(
    changes: Iterable[KeyChange],
    notes: Iterable[str],
    arguments: ValuesArguments,
    console: Console,
    *,
    asks: bool,
) -> None:
    """List the changes that a command will make, and then ``notes`` about the keys it leaves."""
    # The preview belongs with the question, also if standard output is redirected.
    say, stream = (console.warn, console.stderr) if asks else (console.log, console.stdout)
    if asks or arguments.output not in ("json", "raw"):
        for line in (*change_lines(changes, values=shows_values(arguments, stream)), *notes):
            say(line)


def leased_lines(keys: Sequence[str]) -> list[str]:
    """Return the line, if any, about the keys that a command skips because they have a lease."""
    if not keys:
        return []
    return [f"leaving alone {counted(len(keys), 'key')} with a lease, such as {printable(keys[0])}"]


def confirm(question: str, console: Console) -> None:
    if not console.confirm(f"{question} [y/N]"):
        raise ToolError("nothing was changed")


def change_lines(changes: Iterable[KeyChange], *, values: bool) -> Iterator[str]:
    """Yield a bounded list of the changes: first those that replace another author's."""
    counts = Counter[str]()
    lines: dict[str, list[str]] = {group: [] for group in _SIGNS}
    for change in changes:
        group = _OF_OTHERS if change.author else change.kind
        counts[group] += 1
        if counts[group] <= LISTED_MAX:
            first, *details = describe(change, values=values)
            verb = "deleted" if change.old is None else "changed"
            author = f"  ({verb} by {printable(change.author)})" if change.author else ""
            ttl = "  (ends its TTL)" if change.ends_ttl else ""
            lines[group] += [first + ttl + author, *details]
    for group, sign in _SIGNS.items():
        yield from lines[group]
        if counts[group] > LISTED_MAX:
            whose = " of other authors" if group == _OF_OTHERS else ""
            yield f"{sign} {ELLIPSIS} {counts[group] - LISTED_MAX} more{whose}; -o json lists all"


def describe(change: KeyChange, *, values: bool) -> list[str]:
    """Describe a change, as in ``~ app/rate: 5 -> 50``.

    For a long value, the key is followed by an indented line for each difference.
    """
    heading = f"{_SIGNS[change.kind]} {printable_key(change.key)}"
    if not values:
        return [heading]
    sides = [_as_item(side) for side in (change.old, change.new) if side is not None]
    texts = [value_text(side) for side in sides]
    is_short = all(len(text) <= WIDTH and "\n" not in text for text in texts)
    if len(sides) == 1 or is_short:
        texts = [_start_of(text) for text in texts]
        if sides[0].content_type != sides[-1].content_type:
            pairs = zip(texts, sides, strict=True)
            texts = [f"{text} ({printable(side.content_type)})" for text, side in pairs]
        return [f"{heading}: {' -> '.join(texts)}"]
    found = _differences(*sides)
    if not found:
        return [f"{heading}: {_why_no_difference(*sides)}"]
    lines = [_difference_line(difference) for difference in found[:DIFFERENCES_MAX]]
    if len(found) > DIFFERENCES_MAX:
        rest = counted(len(found) - DIFFERENCES_MAX, "more difference")
        lines.append(f"{ELLIPSIS} {rest}; --values -o json has both values")
    return [heading, *(f"    {line}" for line in lines)]


def describe_sides(change: KeyChange) -> list[str]:
    """Describe the stored value and the file's, and for long ones also where they differ."""
    old, new = (None if side is None else _as_item(side) for side in (change.old, change.new))
    names_types = old is not None and new is not None and old.content_type != new.content_type
    lines = []
    for place, side in (("store", old), ("file", new)):
        text = "(missing)" if side is None else _start_of(value_text(side))
        content_type = f" ({printable(side.content_type)})" if side and names_types else ""
        lines.append(f"    in the {place}: {text}{content_type}")
    _heading, *differences = describe(change, values=True)
    return lines + differences


def describe_unchanged(change: KeyChange, *, values: bool) -> str:
    """Describe a write of the value that a key had, as in ``= app/rate: 5 (unchanged)``."""
    assert change.new is not None, "a write has a value"
    value = f": {_start_of(value_text(_as_item(change.new)))}" if values else ""
    return f"= {printable_key(change.key)}{value} (unchanged)"


def _start_of(text: str) -> str:
    return shortened(printable(text[: WIDTH + 1]), WIDTH) if len(text) > WIDTH else _shown(text)


def _shown(text: str) -> str:
    return printable(text) or "(empty)"


def _differences(old: KeyValue, new: KeyValue) -> list[Difference]:
    if old.is_json and new.is_json:
        return json_differences(old.raw, new.raw)
    found = text_differences(value_text(old), value_text(new))
    if old.content_type != new.content_type:
        found.insert(0, Difference("content type", old.content_type, new.content_type))
    return found


def _why_no_difference(old: KeyValue, new: KeyValue) -> str:
    if old.raw == new.raw:
        return "the same value"
    return "only whitespace differs" if old.is_json else "other bytes"


def _difference_line(difference: Difference) -> str:
    place, old, new = difference
    label = f"{printable(shortened(place, 2 * WIDTH))}: " if place else ""
    sides = " -> ".join(_shown(side) for side in (old, new) if side is not None)
    return f"{_SIGNS[difference.kind]} {label}{sides}"


def change_counts(changes: Iterable[KeyChange], revisions: Sequence[int] = ()) -> str:
    """Summarize a change set, as in ``1 added, 2 changed, 0 deleted, at revision 7``.

    ``revisions`` are those of the transactions that wrote it, if any.
    """
    counts = Counter(change.kind for change in changes)
    parts = [f"{counts[kind]} {kind}" for kind in KINDS]
    if len(revisions) == 1:
        parts.append(f"at revision {revisions[0]}")
    elif revisions:
        parts.append(f"in {len(revisions)} transactions")
    return ", ".join(parts)


def change_fields(change: KeyChange, *, values: bool) -> dict[str, object]:
    """Return the JSON fields of a change."""
    fields: dict[str, object] = {"key": change.key, "change": change.kind}
    if change.author:
        fields["changedBy"] = change.author
    if change.ends_ttl:
        fields["endsTtl"] = True
    return fields | side_fields(change) if values else fields


def side_fields(change: KeyChange) -> dict[str, object]:
    """Return the JSON fields with the two values of a change."""
    sides = (("old", change.old), ("new", change.new))
    return {name: None if side is None else value_fields(_as_item(side)) for name, side in sides}


def _as_item(value: Value) -> KeyValue:
    return KeyValue("", value.raw, 0, 0, 0, content_type=value.content_type)
