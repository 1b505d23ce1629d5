"""Writers for the export formats: JSON Lines, JSON and env files."""

import re
from collections.abc import Iterable, Iterator

import msgspec

from kvorum.client.model import KeyValue
from kvorum.util.reporting import ToolError
from kvorum.util.text import json_line, printable

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_ESCAPED = re.compile(r"[\\']")
_ESCAPED_IN_DOUBLE = re.compile(r'[\\"$`]')
_EXPANDED = re.compile(r"[$`]")
_PLAIN = re.compile(r"[A-Za-z0-9_./:@%+,-]+")


def lines_of(items: Iterable[KeyValue], form: str) -> Iterator[str]:
    """Serialize keys to lines. Raise ToolError for a key that the format cannot represent."""
    if form == "json":
        return _object(items)
    return map(_assignment if form == "env" else _entry, items)


def delete_line(key: str) -> str:
    """Return the JSON line that makes an import delete a key."""
    return json_line({"key": key, "delete": True}) + "\n"


def value_fields(item: KeyValue) -> dict[str, object]:
    """Return the JSON fields for a value: ``value``, or ``valueBase64`` and ``contentType``.

    The result is empty for a keys-only read. JSON is passed through unparsed, so numbers keep all
    their digits.
    """
    if item.is_json:
        return {"value": msgspec.Raw(item.raw)} if item.raw else {}
    return {"valueBase64": item.raw, "contentType": item.content_type}


def _entry(item: KeyValue) -> str:
    """Serialize a key on one line. ``valueText`` keeps the layout of a multi-line JSON value."""
    fields = {"key": item.key} | value_fields(item)
    if item.is_json and (b"\n" in item.raw or b"\r" in item.raw):
        fields["valueText"] = item.raw.decode()
    return json_line(fields) + "\n"


def _object(items: Iterable[KeyValue]) -> Iterator[str]:
    between = "{\n"
    for item in items:
        if not item.is_json:
            raise _unrepresentable(item, "json", f"its value is binary ({item.content_type})")
        yield f"{between}  {json_line(item.key)}: {item.raw.decode()}"
        between = ",\n"
    yield "{}\n" if between == "{\n" else "\n}\n"


def _assignment(item: KeyValue) -> str:
    if not _NAME.fullmatch(item.key):
        why = "it is not a valid variable name (--strip removes the prefix)"
        raise _unrepresentable(item, "env", why)
    if not item.is_json:
        raise _unrepresentable(item, "env", f"its value is binary ({item.content_type})")
    text = item.raw.decode()
    value = msgspec.json.decode(item.raw, type=str) if text.startswith('"') else text
    return f"{item.key}={_quoted(value)}\n"


def _quoted(text: str) -> str:
    r"""Quote a value for python-dotenv and, where possible, for a shell too.

    Shells have no escapes in single quotes, and python-dotenv has no ``\$`` in double quotes.
    Carriage returns are escaped, although shells do not decode that, because editors and Git change
    them at line ends.
    """
    if _PLAIN.fullmatch(text):
        return text
    if "\r" in text or (_ESCAPED.search(text) and not _EXPANDED.search(text)):
        escaped = _ESCAPED_IN_DOUBLE.sub(r"\\\g<0>", text).replace("\r", r"\r")
        return f'"{escaped}"'
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"


def _unrepresentable(item: KeyValue, form: str, why: str) -> ToolError:
    return ToolError(
        f"{printable(item.key)} cannot be written as {form}: {why}. Use --format jsonl"
    )
