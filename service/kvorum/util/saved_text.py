"""Text that people write: its encoding, and paths with ``~``.

Notepad and PowerShell on Windows write UTF-16, or UTF-8 with a byte order mark (BOM).
"""

import errno
import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import BinaryIO


def decoded(raw: bytes) -> str:
    """Decode a text and remove its BOM. Raise ``UnicodeDecodeError`` if it is invalid."""
    return raw.decode(json.detect_encoding(raw))


def read_at_most(stream: BinaryIO, bytes_max: int) -> bytes:
    """Read a stream to its end. Raise ``OSError`` as soon as it is longer than ``bytes_max``."""
    raw = stream.read(bytes_max + 1)
    if len(raw) > bytes_max:
        from kvorum.util.sizes import size_text  # noqa: PLC0415  # `fractions` slows each start

        raise OSError(errno.EFBIG, f"it is larger than the limit of {size_text(bytes_max)}")
    return raw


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
