"""The rendering of a change set.

Values may be secrets, so they are shown only on a terminal or with --values.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import TextIO

from kvorum.bulk.change_set import KINDS, KeyChange, Value
from kvorum.bulk.differences import WIDTH, Difference, json_differences, text_differences
from kvorum.cli.declarations import CommandArguments
from kvorum.cli.output import LISTED_MAX, counted, printable, shortened, value_fields, value_text
from kvorum.client.model import KeyValue
from kvorum.util.text import ELLIPSIS, printable_key

DIFFERENCES_MAX = 20
"""The differences within one value that the text form lists."""
_SIGNS = {"added": "+", "changed": "~", "deleted": "-"}


class ValuesArguments(CommandArguments):
    values: bool


def shows_values(arguments: ValuesArguments, stream: TextIO) -> bool:
    """Return whether the text that is printed to ``stream`` includes values."""
    return arguments.values or stream.isatty()


def change_lines(changes: Iterable[KeyChange], *, values: bool) -> Iterator[str]:
    """Yield a bounded list of the added, changed and deleted keys."""
    counts = Counter[str]()
    lines: dict[str, list[str]] = {kind: [] for kind in KINDS}
    for change in changes:
        counts[change.kind] += 1
        if counts[change.kind] <= LISTED_MAX:
            lines[change.kind] += describe(change, values=values)
    for kind in KINDS:
        yield from lines[kind]
        if counts[kind] > LISTED_MAX:
            yield f"{_SIGNS[kind]} {ELLIPSIS} {counts[kind] - LISTED_MAX} more; -o json lists all"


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
    if values:
        for name, side in (("old", change.old), ("new", change.new)):
            fields[name] = None if side is None else value_fields(_as_item(side))
    return fields


def _as_item(value: Value) -> KeyValue:
    return KeyValue("", value.raw, 0, 0, 0, content_type=value.content_type)
