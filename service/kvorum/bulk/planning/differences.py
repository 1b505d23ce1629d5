"""The places in which two versions of a value differ.

A JSON document is compared by member and item, a text by line, and a long line by word. Each
comparison takes linear time. It finds every difference, but not always the fewest.

For example, ``{"db":{"ttl":1},"tags":["a"]}`` and ``{"db":{"ttl":2},"tags":["a","b"]}`` have two::

    place     old    new
    db.ttl    1      2
    tags[1]   None   "b"
"""

import re
from collections.abc import Iterator, Sequence
from itertools import accumulate, zip_longest
from typing import NamedTuple

import msgspec
from msgspec import Raw

from kvorum.bulk.key_changes import ChangeKind, kind_of
from kvorum.util.text import ELLIPSIS, common_prefix, counted

WIDTH = 60
"""The most characters of a value that are shown whole."""
_CONTEXT = 20
_PLACE_MAX = 4 * WIDTH
"""Longer paths are cut, because each difference below a member has a copy of its name."""
_DEPTH_MAX = 16
"""Deeper documents are compared as text, because each level parses its part again."""
_WORD = re.compile(r"\w+\W*|\W+")
_parse_level = msgspec.json.Decoder(dict[str, Raw] | list[Raw] | str).decode


class Difference(NamedTuple):
    """A changed part of a value. A side is None if it lacks the part.

    ``place`` is a path such as ``db.hosts[0]`` or ``line 7``, or empty for the whole value. A
    very long path is cut.
    """

    place: str
    old: str | None
    new: str | None

    @property
    def kind(self) -> ChangeKind:
        return kind_of(self.old, self.new)


def json_differences(old: bytes, new: bytes) -> list[Difference]:
    """Compare two JSON texts. The result is empty if only their whitespace differs."""
    try:
        old = msgspec.json.format(old, indent=-1)
        new = msgspec.json.format(new, indent=-1)
    except msgspec.DecodeError, RecursionError:
        return text_differences(old.decode(errors="replace"), new.decode(errors="replace"))
    return list(_of_documents("", old, new, _DEPTH_MAX))


def text_differences(old: str, new: str, place: str = "") -> list[Difference]:
    """Compare two texts, by line if one has several."""
    if "\n" not in old and "\n" not in new:
        return list(_of_words(place, old, new))
    start = f"{place}, " if place else ""
    old_lines = re.split(r"\r?\n", old)
    new_lines = re.split(r"\r?\n", new)
    found: list[Difference] = []
    for index, old_line, new_line in _changed_pairs(old_lines, new_lines):
        parts = _of_words(f"{start}line {index + 1}", old_line, new_line)
        found += [Difference(part.place, _quoted(part.old), _quoted(part.new)) for part in parts]
    if _line_endings(old) != _line_endings(new) and "\r\n" in old + new:
        found.append(Difference(f"{start}line endings", _line_endings(old), _line_endings(new)))
    return found or list(_of_words(place, old, new))


def _quoted(line: str | None) -> str | None:
    return None if line is None else f'"{line}"'


def _line_endings(text: str) -> str:
    crlf_count = text.count("\r\n")
    counts = {"LF": text.count("\n") - crlf_count, "CRLF": crlf_count}
    return " and ".join(name for name, count in counts.items() if count) or "none"


def _of_documents(
    place: str, old: bytes | None, new: bytes | None, depth: int
) -> Iterator[Difference]:
    if old == new:
        return
    if len(place) > _PLACE_MAX:
        place = place[:_PLACE_MAX] + ELLIPSIS
    found: list[Difference] = []
    match _level(old, depth), _level(new, depth):
        case dict() as old_members, dict() as new_members:
            for name in old_members | new_members:
                path = f"{place}.{name}" if place else name
                sides = old_members.get(name), new_members.get(name)
                found += _of_documents(path, *sides, depth - 1)
        case list() as old_items, list() as new_items:
            for index, old_item, new_item in _changed_pairs(old_items, new_items):
                found += _of_documents(f"{place}[{index}]", old_item, new_item, depth - 1)
        case str() as old_text, str() as new_text if "\n" in old_text + new_text:
            found = text_differences(old_text, new_text, place)
    # Without a changed member, the difference is in their order, an escape or a repeated name.
    yield from found or _of_words(place, _decoded(old), _decoded(new))


def _level(raw: bytes | None, depth: int) -> dict[str, bytes] | list[bytes] | str | None:
    """Parse the top level of an object, an array or a string. Return None for anything else."""
    if raw is None or not depth or raw[:1] not in b'{["':
        return None
    try:
        parsed = _parse_level(raw)
    except msgspec.DecodeError, UnicodeDecodeError:  # such as an unpaired surrogate
        return None
    if isinstance(parsed, dict):
        return {name: bytes(member) for name, member in parsed.items()}
    return parsed if isinstance(parsed, str) else [bytes(item) for item in parsed]


def _decoded(raw: bytes | None) -> str | None:
    return None if raw is None else raw.decode(errors="replace")


def _of_words(place: str, old: str | None, new: str | None) -> Iterator[Difference]:
    """Yield short texts whole, and an excerpt around each changed run of words in long ones."""
    if old == new:
        return
    if old is None or new is None or max(len(old), len(new)) <= WIDTH:
        yield Difference(place, _start_of(old), _start_of(new))
        return
    old_words = _WORD.findall(old)
    new_words = _WORD.findall(new)
    old_offsets = [0, *accumulate(map(len, old_words))]
    new_offsets = [0, *accumulate(map(len, new_words))]
    for old_run, new_run in _changed_runs(old_words, new_words):
        old_part = range(old_offsets[old_run.start], old_offsets[old_run.stop])
        new_part = range(new_offsets[new_run.start], new_offsets[new_run.stop])
        changed = old[old_part.start : old_part.stop], new[new_part.start : new_part.stop]
        # A word can be longer than an excerpt, so start at the first character that differs.
        same = len(common_prefix(changed))
        yield Difference(place, _excerpt(old, old_part[same:]), _excerpt(new, new_part[same:]))


def _start_of(text: str | None) -> str | None:
    return text if text is None or len(text) <= WIDTH else _excerpt(text, range(len(text)))


def _excerpt(text: str, part: range) -> str:
    """Return a part of a text with its context. If the part is cut, count the rest of it."""
    start = max(part.start - _CONTEXT, 0)
    opening = ELLIPSIS if start else ""
    if part.stop > start + WIDTH:
        rest = part.stop - start - WIDTH
        return (
            f"{opening}{text[start : start + WIDTH]}{ELLIPSIS} ({counted(rest, 'more character')})"
        )
    stop = min(part.stop + _CONTEXT, start + WIDTH)
    return opening + text[start:stop] + (ELLIPSIS if stop < len(text) else "")


def _changed_pairs[Element: (str, bytes)](
    old: Sequence[Element], new: Sequence[Element]
) -> Iterator[tuple[int, Element | None, Element | None]]:
    """Yield each changed element's index and sides. The index of a removed one is its old one."""
    for old_run, new_run in _changed_runs(old, new):
        for old_index, new_index in zip_longest(old_run, new_run):
            if new_index is None:
                yield old_index, old[old_index], None
            elif old_index is None:
                yield new_index, None, new[new_index]
            else:
                yield new_index, old[old_index], new[new_index]


def _changed_runs[Element: (str, bytes)](
    old: Sequence[Element], new: Sequence[Element]
) -> Iterator[tuple[range, range]]:
    """Yield the indexes of each run of ``old`` that is replaced by a run of ``new``.

    From ``a b c d`` to ``a x y c``, ``b`` is replaced by ``x y``, and ``d`` by an empty run.
    """
    old_at = 0
    new_at = 0
    while old_at < len(old) or new_at < len(new):
        old_next, new_next = _next_match(old, new, old_at, new_at)
        if (old_next, new_next) != (old_at, new_at):
            yield range(old_at, old_next), range(new_at, new_next)
        old_at = old_next + 1
        new_at = new_next + 1


def _next_match[Element: (str, bytes)](
    old: Sequence[Element], new: Sequence[Element], old_at: int, new_at: int
) -> tuple[int, int]:
    """Return the indexes of the nearest element that both have, or else their lengths.

    The search reads only as far as it skips, which keeps the whole comparison linear. It
    advances on both sides in step: in ``b c d`` and ``x y c``, it remembers ``c`` in the second
    step, and finds it on the other side in the third.
    """
    old_seen: dict[Element, int] = {}
    new_seen: dict[Element, int] = {}
    for old_index, new_index in zip_longest(range(old_at, len(old)), range(new_at, len(new))):
        if new_index is not None:
            new_seen.setdefault(new[new_index], new_index)
        if old_index is not None:
            old_seen.setdefault(old[old_index], old_index)
            if old[old_index] in new_seen:
                return old_index, new_seen[old[old_index]]
        if new_index is not None and new[new_index] in old_seen:
            return old_seen[new[new_index]], new_index
    return len(old), len(new)
