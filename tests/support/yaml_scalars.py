"""Names and values on whose type the readers of YAML disagree, unless an export marks it."""

import json
from itertools import product

from kvorum.bulk.formats.writers import lines_of
from kvorum.client.model import KeyValue

_NUMBER_PARTS = ("", "-", "+", "0", "8", "1", ".", "_", "e", ":")
_OTHER_TEXTS = (
    *("08540", "0123e45", "0x1F", "0X1F", "-0x1f", "0o17", "0O17", "0b11", "-0B1", "0x1p-2", "E+5"),
    *(
        "1_000",
        "1,000",
        "190:20:30.15",
        "1e-05",
        "1.0E+3",
        ".e+5",
        "9" * 30,
        ".inf",
        "-.Inf",
        ".NaN",
    ),
    *(
        "y",
        "N",
        "yes",
        "No",
        "ON",
        "oFF",
        "True",
        "FALSE",
        "null",
        "Null",
        "NULL",
        "~",
        "inf",
        "NaN",
    ),
    *("2026-01-02", "2026-1-2", "2026-01-02T03:04:05Z", "2026-1-2 3:4:5", "12:30", "30s", "1.2.3"),
    *("<<", "=", "!", "&a", "*a", "!!int 1", "%a", "@a", "`a", "#a", "a #b", "a: b", "a:", ":a"),
    *("- a", "? a", "---", "...", "[a]", "{a}", "a,b", "|", ">", "'", '"', "\\", "a?b", "é", "١٢"),
    *(" a", "a ", "a\tb", "\n", "a\n", " a\nb", "a\n\n", "\n a", "a\n---\nb", "a \nb", "a\r\nb"),
    *("\x85", "\u2028", "\xa0", "\ufeff", "\x7f", "\0", "😀", "a" * 1100),
)
_NUMBERS = (
    *("0", "-1", "10", "1.10", "-0.5", "0.0", "1e-05", "1e5", "1E5", "-1E+5", "1.5e3", "1.5e+3"),
    *("1.5E-3", "0e0", "1e+300", "9007199254740991", "true", "false", "[null]"),
)


def ambiguous_keys() -> dict[str, bytes]:
    """Return keys with their JSON. Each text is a name, a value and an item of a list."""
    numeric = {"".join(parts) for parts in product(_NUMBER_PARTS, repeat=3)}
    texts = sorted(numeric.union(_OTHER_TEXTS))
    stored = {f"texts/{text}": _compact(text) for text in texts if text}
    stored |= {f"numbers/n{at}": text.encode() for at, text in enumerate(_NUMBERS)}
    return stored | {"list": _compact(texts)}


def as_yaml(stored: dict[str, bytes]) -> str:
    items = [KeyValue(key, raw, 1, 1, 1) for key, raw in sorted(stored.items())]
    return "".join(lines_of(items, "yaml"))


def as_nested(stored: dict[str, bytes]) -> dict[str, object]:
    """Return what a reader must make of the export of :func:`ambiguous_keys`."""
    nested = {"texts": {}, "numbers": {}}
    for key, raw in stored.items():
        folder, _, name = key.rpartition("/")
        (nested[folder] if folder else nested)[name] = json.loads(raw)
    return nested


def _compact(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()
