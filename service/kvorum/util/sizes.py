"""Parsing and formatting of sizes and durations."""

import re
from fractions import Fraction

_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")
_MINUTE_S, _HOUR_S, _DAY_S = 60, 3600, 86_400
_NUMBER = r"([0-9]{1,30}(?:\.[0-9]{0,30})?|\.[0-9]{1,30})\s*"
_SIZE = re.compile(_NUMBER + r"(?:([kmgt])(i?))?b?", re.IGNORECASE | re.ASCII)
_DURATION = re.compile(_NUMBER + r"(ms|s|min|m|h|d|w|y)\s*")
UNITS_MS = {
    "ms": 1,
    "s": 1000,
    "m": 60_000,
    "min": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
    "w": 7 * 86_400_000,
    "y": 365 * 86_400_000,
}


def parse_size(text: str) -> int | None:
    """Return the bytes in a size such as ``2GiB``, ``512Mi`` or ``1.5 MB``, or None if invalid.

    As in Kubernetes, units with an "i" are powers of 1024, and the others are powers of 1000.
    """
    if (size := _SIZE.fullmatch(text.strip())) is None:
        return None
    power = " kmgt".index((size[2] or " ").lower())
    return int(Fraction(size[1]) * (1024 if size[3] else 1000) ** power)


def parse_duration_ms(text: str) -> Fraction | None:
    """Return the milliseconds in a duration such as ``1.5s`` or ``1h30m``, or None if invalid."""
    parts = _DURATION.findall(text)
    if not parts or _DURATION.sub("", text).strip():
        return None
    return sum((Fraction(number) * UNITS_MS[unit] for number, unit in parts), Fraction())


def size_text(size_bytes: float) -> str:
    """Format a size with at most three significant digits, such as ``512 B`` or ``1.5 MiB``."""
    size, unit = float(size_bytes), 0
    while size >= 1000 and unit + 1 < len(_UNITS):
        size, unit = size / 1024, unit + 1
    if unit == 0:
        return f"{size:.0f} B"
    return f"{size:.{0 if size >= 99.95 else 1}f} {_UNITS[unit]}"


def duration_text(seconds: float) -> str:
    """Format a long duration, such as ``45 s``, ``12 min``, ``5.3 h`` or ``12 d``."""
    if seconds < _MINUTE_S:
        return f"{seconds:.0f} s"
    if seconds < _HOUR_S:
        return f"{seconds / _MINUTE_S:.0f} min"
    if seconds < 2 * _DAY_S:
        return f"{seconds / _HOUR_S:.1f} h"
    return f"{seconds / _DAY_S:.0f} d"


def milliseconds_text(seconds: float) -> str:
    """Format a short duration, such as ``0.21 ms``, ``14 ms`` or ``1.2 s``."""
    if seconds >= 1:
        return f"{seconds:.1f} s"
    ms = seconds * 1000
    if ms < 0.1:
        return f"{ms * 1000:.1f} µs"
    return f"{ms:.2f} ms" if ms < 1 else f"{ms:.1f} ms" if ms < 10 else f"{ms:.0f} ms"
