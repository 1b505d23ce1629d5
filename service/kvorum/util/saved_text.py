"""Text that people write: its encoding, and paths with ``~``.

Notepad and PowerShell on Windows write UTF-16, or UTF-8 with a byte order mark (BOM).
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress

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
