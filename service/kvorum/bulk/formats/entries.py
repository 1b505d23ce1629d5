"""The entries of a file."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec import Raw, Struct

from kvorum.client.model import JSON_TYPE
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

SETTINGS_BYTES_MAX = 32 << 20
"""The limit of a file in another format than plain JSON or JSON Lines."""
LINE_END = re.compile(r"\r\n?|\n")
_LISTED_MAX = 20

INCOMPLETE = "ERROR - the export failed, so this output is incomplete"
"""The last line of a failed export to a stream. Every reader rejects it, also on its own."""
INCOMPLETE_ERROR = (
    "the export that wrote this input has failed, so keys are missing. If a later attempt "
    "succeeded, remove this line"
)


class Entry(NamedTuple):
    """A key to import. ``raw`` is JSON text if the content type is JSON.

    Entries with ``had_lease`` are skipped because they would never expire. Entries with
    ``is_record`` are kvorum's internal keys, and are skipped too. An entry with ``is_delete`` has
    no value, and deletes its key. ``line`` is 0 if the reader does not know it.
    """

    line: int
    key: str
    raw: bytes
    content_type: str = JSON_TYPE
    had_lease: bool = False
    is_record: bool = False
    is_delete: bool = False


class EtcdEntry(Entry):
    """An entry from etcd. If its value is a JSON string, the quotes are part of its bytes."""


members_of = msgspec.json.Decoder(dict[str, Raw]).decode
encode = msgspec.json.Encoder(decimal_format="number").encode


def flattened(entry: Entry) -> Iterator[Entry]:
    """Split an entry whose value is a JSON object into one for each member, recursively.

    An object stays whole if one of its names is empty or contains "/", which a key cannot express.
    """
    waiting = [entry]
    while waiting:
        part = waiting.pop()
        is_object = part.content_type == JSON_TYPE and part.raw.startswith(b"{")
        members = members_of(part.raw) if is_object else {}
        if not members or any("/" in name or not name for name in members):
            yield part
            continue
        for name, raw in reversed(members.items()):
            waiting.append(part._replace(key=f"{part.key}/{name}", raw=bytes(raw)))


class InvalidEntry(NamedTuple):
    """An invalid entry in a file, with the reason."""

    line: int
    reason: str


class Skipped(Struct):
    """The number of skipped keys, by reason."""

    leased: int = 0
    records: int = 0
    not_utf8: int = 0

    @property
    def count(self) -> int:
        return self.leased + self.records + self.not_utf8

    @property
    def summary(self) -> str:
        """The counts as text, such as ``; 2 skipped (internal)``, or "" if no key was skipped."""
        kinds = {"with a lease": self.leased, "internal": self.records, "not UTF-8": self.not_utf8}
        return "".join(f"; {count} skipped ({kind})" for kind, count in kinds.items() if count)


class Unreadable(Exception):
    """An error that rejects the whole file. ``line`` is 0 if it is unknown."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(f"line {line}: {reason}" if line else reason)
        self.line = line


class Unwritable(ToolError):
    """A format cannot represent some keys of an export. ``reasons`` has the reason of each."""

    def __init__(self, form: str, reasons: Mapping[str, str]) -> None:
        keys = listed([printable(f"{key} ({reason})") for key, reason in reasons.items()])
        super().__init__(
            f"these keys cannot be written as {form}: {keys}. Use --format json or jsonl"
        )


class SeveralDocuments(Unreadable):
    """The file has several documents, and none was chosen."""


def listed(names: Sequence[str]) -> str:
    """Join the first names, and count the rest."""
    more = len(names) - _LISTED_MAX
    return ", ".join(names[:_LISTED_MAX]) + (f" and {more} more" if more > 0 else "")
