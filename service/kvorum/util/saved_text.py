"""Text that people write: its encoding, the lines of env files, and paths with ``~``.

Notepad and PowerShell on Windows write UTF-16, or UTF-8 with a byte order mark (BOM).
"""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from io import StringIO
from typing import NamedTuple

from kvorum.util.reporting import ToolError

_MARKS = (
    (b"\xff\xfe\x00\x00", "utf-32"),  # Must come first: it starts with the UTF-16 BOM.
    (b"\x00\x00\xfe\xff", "utf-32"),
    (b"\xff\xfe", "utf-16"),
    (b"\xfe\xff", "utf-16"),
)


def encoding_of(start: bytes) -> str:
    """Return the codec for a text, given at least its first four bytes.

    Without a BOM, UTF-16 is recognised by a zero byte in the first character. That works because
    JSON, env files and transactions start with ASCII.
    """
    for mark, encoding in _MARKS:
        if start.startswith(mark):
            return encoding
    if len(start) > 1 and (start[0] == 0) != (start[1] == 0):
        return "utf-16-be" if start[0] == 0 else "utf-16-le"
    return "utf-8-sig"


def decoded(raw: bytes) -> str:
    """Decode a text and remove its BOM. Raise ``UnicodeDecodeError`` if it is invalid."""
    return raw.decode(encoding_of(raw))


# --- Env files -------------------------------------------------------------------------------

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


# --- Paths -----------------------------------------------------------------------------------

STANDARD_INPUT = "-"

_EXPANDED = re.compile(r"^~[^/]*|\$(?:([A-Za-z_]\w*)|\{([^}]*)\})")


def expand_path(text: str, environ: Mapping[str, str]) -> str:
    """Expand ``~``, ``~user``, ``$NAME`` and ``${NAME}``. Raise ValueError if one is undefined."""

    def expanded(found: re.Match[str]) -> str:
        value = environ.get("HOME" if found[0] == "~" else found[1] or found[2] or "")
        if not value and found[0].startswith("~"):
            value = os.path.expanduser(found[0])  # noqa: PTH111  # Path's method raises instead
        if not value or value == found[0]:
            raise ValueError(f"contains {found[0]}, which is not defined")
        return value

    return _EXPANDED.sub(expanded, text)


def with_home(text: str) -> str:
    """Expand a path that starts with ``~`` or ``$HOME``, unless it exists as written.

    Shells leave them alone in ``--file=~/a`` and in quotes, and so do systemd and containers.
    """
    if text.startswith(("~", "$HOME", "${HOME}")) and not os.path.lexists(text):
        with suppress(ValueError):  # a name such as ~draft.json
            return expand_path(text, os.environ)
    return text
