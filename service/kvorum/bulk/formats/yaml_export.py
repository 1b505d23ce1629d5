"""The writer for YAML: a nested file that ``import --flatten`` reads back as the same keys.

The file means the same to YAML 1.1, to YAML 1.2 and to Go's readers, which Helm and kubectl use.
They disagree on what text without quotes is, such as ``08``, ``0X1F``, ``1_0``, ``1:30`` or ``y``.
So a string has quotes unless it starts as no other type does in any of them.
"""

import json
import math
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

lazy import yaml

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX, Entry, Unwritable, flattened
from kvorum.bulk.formats.yaml_files import plain_scalar
from kvorum.client.model import KeyValue
from kvorum.util.reporting import ToolError
from kvorum.util.sizes import size_text

DEPTH_MAX = 100
"""The most levels of a key's folders, and of its value."""
_UNWRAPPED_COLUMNS = 1 << 30
_WORD_OF_ANOTHER_TYPE = re.compile(r"y|n|yes|no|on|off|true|false|null|e[-+]?\d+", re.IGNORECASE)
"""The text that starts with a letter, and is no string to some reader."""
_PORTABLE_NUMBER = re.compile(r"[-0-9]+(?:\.[0-9]+(?:[eE][-+][0-9]+)?)?")
"""In YAML 1.1, a number with an exponent needs a point, and a sign in the exponent."""
_FLOAT_TAG = "tag:yaml.org,2002:float"


class _Number(NamedTuple):
    """A number with its exact digits."""

    text: str


type _Folder = dict[str, _Folder | list[yaml.Event]]
"""The subfolders and the values of a folder, by name."""


def yaml_text(items: Iterable[KeyValue]) -> str:
    """Return the keys as nested YAML. Raise ``ToolError`` unless all of them can be written."""
    root: _Folder = {}
    problems: dict[str, str] = {}
    size_bytes = 0
    for item in items:
        size_bytes += len(item.raw) + 1
        _check_size(size_bytes)  # This bounds the memory, before the file's size is known.
        try:
            _insert(root, item.key, _events_of(item))
        except ValueError as error:
            problems[item.key] = str(error)
    if problems:
        raise Unwritable("yaml", problems)
    text = _emitted(_folder_events(root))
    _check_size(len(text.encode()))
    return text


def yaml_of_json(text: str) -> str:
    """Convert a JSON value, keeping the digits of its numbers. Raises ``ValueError``."""
    value = json.loads(text, parse_int=_Number, parse_float=_Number)
    return _emitted(_value_events(value, depth=0))


def _emitted(content: Iterable[yaml.Event]) -> str:
    events = [
        yaml.StreamStartEvent(),
        yaml.DocumentStartEvent(),
        *content,
        yaml.DocumentEndEvent(),
        yaml.StreamEndEvent(),
    ]
    text: str = yaml.emit(events, allow_unicode=True, width=_UNWRAPPED_COLUMNS)
    return text


def _check_size(size_bytes: int) -> None:
    if size_bytes > SETTINGS_BYTES_MAX:
        raise ToolError(
            f"the YAML file would exceed {size_text(SETTINGS_BYTES_MAX)}, the limit of an import. "
            "Export a smaller --prefix, or use JSON Lines"
        )


def _insert(root: _Folder, key: str, events: list[yaml.Event]) -> None:
    """Add a key, or raise ``ValueError``."""
    *path, name = names = key.split("/")
    if not all(names):
        raise ValueError("a part of its name is empty")
    if len(names) > DEPTH_MAX:
        raise ValueError("nested too deeply")
    folder = root
    for depth, part in enumerate(path, 1):
        child = folder.setdefault(part, {})
        if not isinstance(child, dict):
            parent = "/".join(path[:depth])
            raise ValueError(f"below the key {parent}")  # noqa: TRY004 - invalid data
        folder = child
    if name in folder:
        raise ValueError("also a folder")
    folder[name] = events


def _events_of(item: KeyValue) -> list[yaml.Event]:
    """Convert a key's value, or raise ``ValueError``."""
    if not item.is_json:
        raise ValueError("binary")
    try:
        value = json.loads(
            item.raw.decode(), parse_int=_Number, parse_float=_Number, object_pairs_hook=_distinct
        )
        events = list(_value_events(value, depth=1))
    except RecursionError:
        raise ValueError("nested too deeply") from None
    if next(flattened(Entry(0, item.key, item.raw.lstrip()))).key != item.key:
        raise ValueError("an object, which --flatten would split into keys")
    return events


def _distinct(members: list[tuple[str, object]]) -> dict[str, object]:
    found = dict(members)
    if len(found) < len(members):
        raise ValueError("its value has a name twice")
    return found


def _folder_events(folder: _Folder) -> Iterator[yaml.Event]:
    yield yaml.MappingStartEvent(None, None, implicit=True)
    for name, child in folder.items():
        yield _string(name)
        yield from _folder_events(child) if isinstance(child, dict) else child
    yield yaml.MappingEndEvent()


def _value_events(value: object, depth: int) -> Iterator[yaml.Event]:
    if depth > DEPTH_MAX:
        raise ValueError("nested too deeply")
    match value:
        case str():
            yield _string(value)
        case _Number(text):
            yield _number(text)
        case list():
            yield yaml.SequenceStartEvent(None, None, implicit=True)
            for member in value:
                yield from _value_events(member, depth + 1)
            yield yaml.SequenceEndEvent()
        case dict():
            yield yaml.MappingStartEvent(None, None, implicit=True)
            for name, member in value.items():
                yield _string(name)
                yield from _value_events(member, depth + 1)
            yield yaml.MappingEndEvent()
        case _:
            yield _scalar(json.dumps(value))


def _number(text: str) -> yaml.Event:
    """Keep a number's digits. A tag marks one that YAML 1.1 would take for a string."""
    if plain_scalar(text) != text.encode():
        raise ValueError("its exponent is too long")
    if math.isinf(float(text)):
        raise ValueError("a number that is too large for other readers")
    if _PORTABLE_NUMBER.fullmatch(text):
        return _scalar(text)
    return yaml.ScalarEvent(None, _FLOAT_TAG, (False, False), text)


def _string(text: str) -> yaml.Event:
    """Choose a style in which the text is a string. The emitter adds quotes for YAML's syntax."""
    if not text.replace("\n", "").isprintable():
        return _scalar(text, '"')
    if "\n" in text:
        return _scalar(text, "|")
    starts_as_text = text[:1].isalpha() or text.startswith("/")
    is_plain = starts_as_text and not _WORD_OF_ANOTHER_TYPE.fullmatch(text)
    return _scalar(text, None if is_plain else "'")


def _scalar(text: str, style: str | None = None) -> yaml.Event:
    return yaml.ScalarEvent(None, None, (True, True), text, style=style)
