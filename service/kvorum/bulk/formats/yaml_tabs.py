"""Tabs that YAML 1.2 allows and libyaml rejects: in a blank line, before a comment, after a dash.

Outside a scalar, they mean nothing. But the same line can be a part of a scalar, such as a script
in a block. So the text is parsed once without them, and the lines of scalars get theirs back.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

_AFTER_BREAK = re.compile("(?<=[\n\x85\u2028\u2029])|(?<=\r)(?!\n)")
"""The start of a line, as libyaml counts them."""
_BREAKS = "\r\n\x85\u2028\u2029"
_IDLE_TABS = re.compile(rf"(?P<kept> *+(?:- ++)*+-? *+)\t[ \t]*+(?=[#{_BREAKS}]|\Z)")


def without_idle_tabs(text: str, parse: Callable[[str], Iterable[Any]]) -> str:
    """Remove those tabs, and keep the line numbers. Raises the errors of ``parse``."""
    if "\t" not in text:
        return text
    lines = _AFTER_BREAK.split(text)
    cleaned = [_cleaned(line) for line in lines]
    if cleaned == lines:
        return text
    for event in parse("".join(cleaned)):
        if style := getattr(event, "style", None):
            # A block ends at the start of the next line, unless the file ends first.
            end = event.end_mark.line + (event.end_mark.column > 0)
            numbers = range(event.start_mark.line + 1, min(end, len(lines)))
            indent: int | None = 0
            if style in "|>":
                indent = _block_indent([cleaned[number] for number in numbers], event.value)
            for number in numbers:
                if indent is not None and _indent(lines[number]) >= indent:
                    cleaned[number] = lines[number]
    return "".join(cleaned)


def _cleaned(line: str) -> str:
    found = _IDLE_TABS.match(line)
    if found is None:
        return line
    space = " " if found["kept"].endswith("-") else ""
    return found["kept"] + space + line[found.end() :]


def _block_indent(lines: Sequence[str], value: str) -> int | None:
    """Return the number of spaces that a block removes from its lines, or None if it is blank."""
    in_file, in_value = _first_text(lines), _first_text(_AFTER_BREAK.split(value))
    return _indent(in_file) - _indent(in_value) if in_file else None


def _first_text(lines: Iterable[str]) -> str:
    return next((line for line in lines if line.strip(" " + _BREAKS)), "")


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip(" "))
