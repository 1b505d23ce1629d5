"""The statements of env files."""

import re
from collections.abc import Iterator
from io import StringIO
from typing import NamedTuple

from kvorum.util.reporting import ToolError

_FIRST_LINE = re.compile(r"(\s*)([^\r\n]*)")
_LINE_END = re.compile(r"\r\n?|\n")
_LEADING_MARK = re.compile(r"(?<![^\r\n])\ufeff")
_INNER_LINE = re.compile(r"[\r\n][ \t]*(?:export[ \t]+)?([A-Za-z_][\w./-]*)[ \t]*=(?![=\r\n])")
_SAME_LINE = re.compile(r"[^=]*=[ \t]*(?:[^\s'\"#][^#]*?)?[ \t]([A-Z_][A-Z0-9_]*)=")


class Assignment(NamedTuple):
    """A statement of an env file. ``value`` is None if its first line, ``shown``, is invalid."""

    line: int
    name: str
    value: str | None
    text: str
    shown: str

    @property
    def swallowed(self) -> str:
        """The name in an assignment that became part of this value, perhaps by mistake, or "".

        That happens if two share a line, or if a quote is closed by one on a later line.
        """
        found = _INNER_LINE.search(self.text) or _SAME_LINE.match(self.shown)
        return found[1] if found else ""


def assignments(text: str) -> Iterator[Assignment]:
    """Parse an env file as python-dotenv does, but continue on the next line after an error.

    python-dotenv would discard everything from an unclosed quote to the next quote.
    """
    try:
        from dotenv.parser import Reader, parse_binding  # noqa: PLC0415  # not in kvorum-client
    except ModuleNotFoundError as error:
        advice = "run `pip install python-dotenv`"
        raise ToolError(f"reading an env file requires python-dotenv: {advice}") from error

    reader = Reader(StringIO(_LEADING_MARK.sub("", text)))  # `cat` leaves BOMs in the middle
    while reader.has_next():
        binding = parse_binding(reader)
        if binding.key is None and not binding.error:
            continue
        name, value = binding.key or "", binding.value
        blank, shown = _FIRST_LINE.findall(binding.original.string)[0]
        if value is None or _LINE_END.search(name):
            name, value = "", None
            reader.position.set(reader.mark)
            reader.read_regex(_FIRST_LINE)
        line = binding.original.line + len(_LINE_END.findall(blank))
        yield Assignment(line, name, value, binding.original.string.strip(), shown.rstrip())
