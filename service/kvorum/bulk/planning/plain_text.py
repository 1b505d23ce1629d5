"""The rule that a string stays plain text in a key that holds plain text.

etcd clients and `put --raw` write such keys. Their readers would take the quotes of a JSON string
for part of the text.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import batched

import msgspec

from kvorum.bulk.caller import caller_of, readable_spans
from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.planning.lookups import read_keys
from kvorum.client import Client
from kvorum.client.errors import InvalidRequest, PermissionDenied
from kvorum.client.model import JSON_TYPE, KeyValue, Me

_READ_AT_ONCE = 128


def plain_types(client: Client, keys: Iterable[str], me: Me | None) -> dict[str, str]:
    """Return the content types of those keys that hold plain text.

    Keys that ``me`` may not read are left out, because a denied read would be audited and listed
    by `auth status`.
    """
    if me is not None:
        spans = readable_spans(me)
        keys = (key for key in keys if any(start <= key < end for start, end in spans))
    types: dict[str, str] = {}
    for names in batched(keys, _READ_AT_ONCE, strict=False):
        for item in read_keys(client, names, skipped=(InvalidRequest, PermissionDenied)):
            if _is_plain(item):
                types[item.key] = item.content_type
    return types


def _is_plain(item: KeyValue) -> bool:
    with suppress(UnicodeDecodeError):
        item.raw.decode()
        return not item.is_json
    return False


def plain_types_of_entries(client: Client, entries: Iterable[object]) -> dict[str, str]:
    """Return the content types of the keys whose plain text the entries replace with strings."""
    keys = [entry.key for entry in entries if isinstance(entry, Entry) and _is_string(entry)]
    return plain_types(client, keys, caller_of(client)) if keys else {}


def as_stored(entry: Entry, types: Mapping[str, str]) -> Entry:
    """Convert an entry's string to plain text if ``types`` has its key."""
    if entry.key not in types or not _is_string(entry):
        return entry
    text = msgspec.json.decode(entry.raw, type=str)
    return entry._replace(raw=text.encode(), content_type=types[entry.key])


def _is_string(entry: Entry) -> bool:
    return entry.content_type == JSON_TYPE and entry.raw.startswith(b'"')
