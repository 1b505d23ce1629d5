"""Writers for the export formats: JSON Lines, JSON, env files and YAML."""

import re
from collections.abc import Iterable, Iterator

import msgspec

from kvorum.bulk.formats.entries import Unreadable, Unwritable
from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.util.reporting import ToolError
from kvorum.util.text import json_line, printable
lazy from kvorum.bulk.formats.json_files import check_document
lazy from kvorum.bulk.formats.yaml_export import yaml_text

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_SHELL_NAME = re.compile(
    r"BASH.*|PS[0-4]|PROMPT_COMMAND|SHELLOPTS|S?RANDOM|SECONDS|EPOCH(SECONDS|REALTIME)|OPTIND"
    r"|LINENO|HISTCMD|MAILCHECK|E?UID|PPID|GROUPS|FUNCNAME|DIRSTACK|PIPESTATUS|_"
)
"""The variables whose value a shell evaluates, or that it sets itself."""
_PLAIN = re.compile(r"[A-Za-z0-9_./:@%+,-]+")
_CHANGED_ANYWHERE = re.compile(r"[\0\r\ufeff]|\$\{[^}]*\}|[^\S\n]{1001}")
"""What some reader changes in any quotes, or rejects, as an import does so many spaces."""
_CHANGED_IN_SINGLE_QUOTES = re.compile(r"'|\\\\|\\\Z")
_CHANGED_IN_DOUBLE_QUOTES = re.compile(r"""["$`]|\\(?:[\\'abcfnrtv0\n]|\Z)""")
"""These include the escapes of shells, python-dotenv, systemd, Compose and Node.js."""

_encode = msgspec.json.Encoder().encode


def lines_of(items: Iterable[KeyValue], form: str, prefix: str = "") -> Iterator[str]:
    """Serialize keys to lines. Raise ToolError for a key that the format cannot represent.

    ``prefix`` is the part of each key that --strip would still remove.
    """
    if form == "json":
        return _object(items)
    if form == "yaml":
        return _document(items)
    return _assignments(items, prefix) if form == "env" else map(_entry, items)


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
    if item.content_type == JSON_TYPE and item.raw:
        text = item.raw.decode()
        if "\n" not in text and "\r" not in text:  # The usual case needs no dictionary.
            return f'{{"key":{_encode(item.key).decode()},"value":{text}}}\n'
    fields = {"key": item.key} | value_fields(item)
    if item.is_json and (b"\n" in item.raw or b"\r" in item.raw):
        fields["valueText"] = item.raw.decode()
    return json_line(fields) + "\n"


def _object(items: Iterable[KeyValue]) -> Iterator[str]:
    between = "{\n"
    for item in items:
        if not item.is_json:
            raise ToolError(
                f"{printable(item.key)} cannot be written as json: its value is binary "
                f"({item.content_type}). Use --format jsonl"
            )
        if b"{" in item.raw:
            _check_names(item)
        yield f"{between}  {json_line(item.key)}: {item.raw.decode()}"
        between = ",\n"
    yield "{}\n" if between == "{\n" else "\n}\n"


def _check_names(item: KeyValue) -> None:
    """Reject a value that an import of the file would reject."""
    try:
        check_document(item.raw.decode())
    except Unreadable:
        raise ToolError(
            f"{printable(item.key)} cannot be written as json: its value has a name twice. Use "
            "--format jsonl"
        ) from None


def _document(items: Iterable[KeyValue]) -> Iterator[str]:
    yield yaml_text(items)


def _assignments(items: Iterable[KeyValue], prefix: str) -> Iterator[str]:
    """Yield the lines of an env file, but none unless all keys can be written."""
    lines, problems = [], {}
    for item in items:
        try:
            lines.append(env_line(item))
        except ValueError as error:
            advice = "" if _NAME.fullmatch(item.key) else f"; {_naming_advice(item.key, prefix)}"
            problems[item.key] = f"{error}{advice}"
    if problems:
        raise Unwritable("env", problems)
    yield from lines


def env_line(item: KeyValue) -> str:
    """Return a line that a shell, python-dotenv and an import read alike, or raise ValueError."""
    if not _NAME.fullmatch(item.key):
        raise ValueError("not a variable name")
    if _SHELL_NAME.fullmatch(item.key):
        raise ValueError("a variable of the shell")
    if not item.is_json:
        raise ValueError("binary")
    text = _env_value(item)
    return f"{item.key}={_without_escapes(text) or _with_escapes(text)}\n"


def env_warning(item: KeyValue) -> str:
    """Return the end of a sentence about a key whose :func:`env_line` Node.js misreads, or ""."""
    if _without_escapes(_env_value(item)):
        return ""
    return "needs escapes in an env file, which Node.js misreads. Give Node.js a JSON file"


def _env_value(item: KeyValue) -> str:
    text = item.raw.decode()
    return msgspec.json.decode(item.raw, type=str) if text.startswith('"') else text


def _naming_advice(key: str, prefix: str) -> str:
    if _NAME.fullmatch(key.removeprefix(prefix)):
        return "--strip removes the prefix"
    if _NAME.fullmatch(key.rpartition("/")[2]):
        return "it is in a folder, so give that as the --prefix to remove"
    return "a name has only letters, digits and _, and starts with no digit"


def _without_escapes(text: str) -> str | None:
    """Return a form that shells, python-dotenv, systemd, Compose and Node.js read alike, if any."""
    if _PLAIN.fullmatch(text):
        return text
    if _CHANGED_ANYWHERE.search(text):
        return None
    if not _CHANGED_IN_SINGLE_QUOTES.search(text):
        return f"'{text}'"
    return None if _CHANGED_IN_DOUBLE_QUOTES.search(text) else f'"{text}"'


def _with_escapes(text: str) -> str:
    r"""Put a value in double quotes, or raise ValueError.

    Shells have no escapes in single quotes, where python-dotenv decodes ``\\`` and ``\'``.
    python-dotenv has no ``\$`` in double quotes, and expands ``${NAME}`` in any quotes.
    """
    if _CHANGED_ANYWHERE.search(text) or "$" in text or "`" in text:
        raise ValueError("a shell or python-dotenv would change its value")
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
