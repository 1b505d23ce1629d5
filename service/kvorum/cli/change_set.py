"""The rendering of a change set, and the command that undoes one.

Values may be secrets, so they are shown only on a terminal or with --values.
"""

import shlex
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from operator import eq
from typing import TextIO

from kvorum.bulk.change_set import KINDS, KeyChange, Value
from kvorum.cli.output import printable, shortened, value_fields, value_text
from kvorum.client.model import KeyValue
from kvorum.util.text import ELLIPSIS

LISTED_MAX = 20
"""The keys of each kind that the text form lists. Additions thus never hide a deletion."""
_VALUE_WIDTH = 60
_CONTEXT_WIDTH = 20
_SIGNS = {"added": "+", "changed": "~", "deleted": "-"}


def shows_values(arguments: Namespace, stream: TextIO) -> bool:
    """Return whether the text that is printed to ``stream`` includes values."""
    return arguments.values or stream.isatty()


def change_lines(changes: Iterable[KeyChange], *, values: bool) -> Iterator[str]:
    """Yield a bounded list of the added, changed and deleted keys."""
    counts = Counter[str]()
    lines: dict[str, list[str]] = {kind: [] for kind in KINDS}
    for change in changes:
        counts[change.kind] += 1
        if counts[change.kind] <= LISTED_MAX:
            lines[change.kind].append(change_line(change, values=values))
    for kind in KINDS:
        yield from lines[kind]
        if counts[kind] > LISTED_MAX:
            yield f"{_SIGNS[kind]} {ELLIPSIS} {counts[kind] - LISTED_MAX} more; -o json lists all"


def change_line(change: KeyChange, *, values: bool) -> str:
    """Describe a change on one line, such as ``~ app/rate: 5 -> 50``."""
    line = f"{_SIGNS[change.kind]} {printable(change.key)}"
    if not values:
        return line
    sides = [side for side in (change.old, change.new) if side is not None]
    texts = _excerpts([value_text(_as_item(side)) for side in sides])
    if sides[0].content_type != sides[-1].content_type:
        texts = [f"{text} ({side.content_type})" for text, side in zip(texts, sides, strict=True)]
    return f"{line}: {' -> '.join(texts)}"


def _excerpts(texts: list[str]) -> list[str]:
    """Shorten a key's old and new value so that their first difference stays visible."""
    if texts[0] != texts[-1] and max(map(len, texts)) > _VALUE_WIDTH:
        start = sum(takewhile(bool, map(eq, texts[0], texts[1]))) - _CONTEXT_WIDTH
        texts = [ELLIPSIS + text[start:] for text in texts] if start > 0 else texts
    return [
        shortened(printable(text[: _VALUE_WIDTH + 1]), _VALUE_WIDTH) or "(empty)" for text in texts
    ]


def change_counts(changes: Iterable[KeyChange]) -> str:
    """Summarize a change set, as in ``1 added, 2 changed, 0 deleted``."""
    counts = Counter(change.kind for change in changes)
    return ", ".join(f"{counts[kind]} {kind}" for kind in KINDS)


def change_fields(change: KeyChange, *, values: bool) -> dict[str, object]:
    """Return the JSON fields of a change."""
    fields: dict[str, object] = {"key": change.key, "change": change.kind}
    if values:
        for name, side in (("old", change.old), ("new", change.new)):
            fields[name] = None if side is None else value_fields(_as_item(side))
    return fields


def _as_item(value: Value) -> KeyValue:
    return KeyValue("", value.raw, 0, 0, 0, content_type=value.content_type)


# --- Commands to copy ------------------------------------------------------------------------


def command_line(arguments: Namespace, command: str, *words: str) -> str:
    """Quote a command that reaches the same cluster, as the same user, as the running one."""
    return shell_line(["kvorum", command, *arguments.connection_words, *words])


def shell_line(words: Sequence[str]) -> str:
    """Quote words for a shell. Unprintable characters become escapes in ``$'…'``."""
    return " ".join(shlex.quote(word) if word.isprintable() else _escaped(word) for word in words)


def _escaped(word: str) -> str:
    raw = word.encode(errors="surrogateescape")
    return "$'" + raw.decode("latin-1").encode("unicode_escape").decode().replace("'", r"\'") + "'"


def _option(name: str, value: str) -> list[str]:
    return [f"{name}={value}"] if value.startswith("-") else [name, value]


def rollback_command(arguments: Namespace, name: str, revision: int, *, is_prefix: bool) -> str:
    """Return the command that rolls a key or a prefix back to a revision."""
    target = ["--to", str(revision)]
    if is_prefix:
        return command_line(arguments, "rollback", *_option("--prefix", name), *target)
    words = [*target, "--", name] if name.startswith("-") else [name, *target]
    return command_line(arguments, "rollback", *words)


def reimport_command(arguments: Namespace, prefix: str, revision: int, *, was_empty: bool) -> str:
    """Return the commands that give a prefix its keys of a revision, in several transactions."""
    selected, file = _option("--prefix", prefix), f"revision-{revision}.jsonl"
    if was_empty:
        return command_line(arguments, "del", *selected)
    save = command_line(arguments, "export", file, *selected, "--revision", str(revision))
    load = command_line(arguments, "import", file, *_option("--only", prefix), "--replace")
    return f"{save} && {load}"
