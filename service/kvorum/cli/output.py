"""A command's result, and its formatting as JSON and aligned tables.

Control characters in stored text are escaped before they reach a terminal.
"""
# ruff: noqa: PLC0414  # Commands import all formatting helpers from here.

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from kvorum.bulk.formats.writers import value_fields as value_fields
from kvorum.cli.stdio import Console, Exit
from kvorum.client.model import KeyValue, RetainedPrefix
from kvorum.util.local_time import local_time
from kvorum.util.text import counted as counted
from kvorum.util.text import on_one_line, printable_json
from kvorum.util.text import printable as printable
from kvorum.util.text import printable_key as printable_key
from kvorum.util.text import shortened as shortened
from kvorum.util.text import width_of as width_of

LISTED_MAX = 20
"""The items of each kind that text output lists. Additions thus never hide a deletion."""


class Result(NamedTuple):
    """What a command prints: ``fields`` as JSON, ``raw`` for -o raw, and otherwise ``text``.

    Without ``raw``, -o raw prints the text.
    """

    fields: object
    text: str
    raw: object = None
    code: int = Exit.DONE
    is_one_line: bool = False  # The JSON is not indented.

    def print(self, output: str | None, console: Console) -> None:
        """Print and flush the form that ``-o`` selects."""
        if output == "json":
            console.say(json_line(self.fields) if self.is_one_line else json_block(self.fields))
        else:
            console.say(str(self.raw) if output == "raw" and self.raw is not None else self.text)
        console.flush()


def printable_lines(text: str) -> str:
    """Escape unprintable characters, but keep newlines and tabs."""
    return printable(text, keep=frozenset("\n\t"))


def columns(rows: Iterable[Sequence[str]], widths: list[int] | None = None) -> list[str]:
    """Format rows as aligned lines.

    ``widths`` has the minimum width of each column, and is updated for the next rows of the table.
    """
    padded = []
    for number, column in enumerate(zip(*rows, strict=True)):
        text = "".join(column)
        cells = column if text.isprintable() else list(map(printable, column))
        sizes = list(map(len if text.isascii() else width_of, cells))
        width = max(sizes)
        if widths:
            width = widths[number] = max(width, widths[number])
        padded.append(
            [cell + " " * (width - size) for cell, size in zip(cells, sizes, strict=True)]
        )
    return ["  ".join(row).rstrip() for row in zip(*padded, strict=True)]


def json_line(value: object) -> str:
    """Encode a value as one line of JSON, even if it contains stored multi-line JSON."""
    return printable_json(on_one_line(msgspec.json.encode(value)).decode())


def json_block(value: object) -> str:
    """Encode a value as indented JSON."""
    return printable_json(msgspec.json.format(msgspec.json.encode(value), indent=2).decode())


def json_block_from_list(
    name: str, items: Iterable[object], fields: Callable[[], Mapping[str, object]]
) -> Iterator[str]:
    """Like :func:`json_block_with_list`, but put the list first, and get ``fields`` after it."""
    lines = json_block_with_list({}, name, items)
    last = next(lines)
    for line in lines:
        yield last
        last = line
    yield last.removesuffix("\n}") + "," + json_block(fields()).removeprefix("{")


def json_block_with_list(
    fields: Mapping[str, object], name: str, items: Iterable[object]
) -> Iterator[str]:
    """Yield the lines of ``json_block(fields | {name: list(items)})``, one item at a time."""
    start = json_block({**fields, name: []}).removesuffix("]\n}")
    last = None
    for item in items:
        yield start if last is None else f"{last},"
        last = "    " + json_block(item).replace("\n", "\n    ")
    yield f"{start}]\n}}" if last is None else f"{last}\n  ]\n}}"


def as_fields(item: KeyValue) -> dict[str, object]:
    """Return a key's JSON fields, named as in REST responses."""
    fields: dict[str, object] = {
        "key": item.key,
        **({} if item.key_bytes is None else {"keyBase64": item.key_bytes}),
        **value_fields(item),
        "createRevision": item.create_revision,
        "modRevision": item.mod_revision,
        "version": item.version,
    }
    return fields | {"lease": item.lease} if item.lease else fields


def value_text(item: KeyValue) -> str:
    """Return a value as text: JSON on one line, UTF-8 as it is, or a summary of binary data."""
    if item.is_json:
        return on_one_line(item.raw).decode(errors="replace")
    try:
        return item.raw.decode()
    except UnicodeDecodeError:
        return f"({len(item.raw)} bytes of {item.content_type})"


def start_text(item: RetainedPrefix) -> str:
    """Describe where a retained history starts, as in ``revision 7 (2026-11-23 14:30:00)``."""
    return point_text(item.oldest_revision, item.oldest_time_ms)


def point_text(revision: int | None, time_ms: int | None) -> str:
    return f"revision {revision}" + ("" if time_ms is None else f" ({local_time(time_ms)})")
