"""The changes that a plain import would make, computed in constant memory.

The changes are listed in key order, and the last entry of a repeated key counts. Both need all
entries at once, so they go into a temporary SQLite database. It has a small cache, and beyond that
a file that only this process can open and that disappears with it.
"""

import sqlite3
import weakref
from collections.abc import Callable, Iterator

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.history.past_states import OtherAuthors
from kvorum.bulk.key_changes import KeyChange, Value, is_equivalent
from kvorum.bulk.planning.revert_limits import RevertLimits
from kvorum.bulk.writing.batching import OPERATIONS_MAX, batches
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import get
from kvorum.schemas.lease_ids import has_own_ttl
from kvorum.util.reporting import Progress, ToolError

_TABLES = """
CREATE TABLE entries (key BLOB PRIMARY KEY, raw BLOB, type TEXT, line INTEGER);
CREATE TABLE changes (
    key TEXT, old_raw BLOB, old_type TEXT, new_raw BLOB, new_type TEXT, author TEXT,
    ends_ttl INTEGER
);
"""


class Preview:
    """Takes the entries of a file, compares them with a cluster, and then yields the changes."""

    def __init__(self) -> None:
        # The finalizer closes it in whichever thread runs the garbage collector.
        self._database = sqlite3.connect("", check_same_thread=False)
        self._database.executescript(_TABLES)
        self._failure = ""
        self.revert_limits = RevertLimits()
        self.rewritten = 0
        """How many keys it would write with the value that they have."""
        weakref.finalize(self, self._database.close)

    def add(self, entry: Entry) -> None:
        row = (entry.key.encode(), *_columns(None if entry.is_delete else entry), entry.line)
        self._insert("REPLACE INTO entries VALUES (?, ?, ?, ?)", row)

    def compare(
        self,
        client: ToolClient,
        on_progress: Progress,
        accepted: Callable[[list[KeyChange]], list[KeyChange]],
    ) -> None:
        """Read the keys that the entries name, and store the changes that ``accepted`` returns.

        Raises :class:`ToolError` if the temporary file could not be written, now or before.
        """
        self._check_file()
        authors = OtherAuthors(client)
        for batch in batches(enumerate(self._entries()), OPERATIONS_MAX):
            results = client.txn(then=[get(entry.key) for entry in batch.entries]).results
            stored = {item.key: item for result in results for item in result.items}
            for item in stored.values():
                self.revert_limits.add(item.key.encode(), item.lease)
            changes = []
            for entry in batch.entries:
                change = _change_of(entry, stored.get(entry.key))
                if change.ends_ttl or not is_equivalent(change.old, change.new):
                    changes.append(change)
                elif not entry.is_delete:
                    self.rewritten += 1
            for change in accepted(changes):
                author = "" if change.old is None else authors.of_value(stored[change.key])
                sides = (*_columns(change.old), *_columns(change.new))
                row = (change.key, *sides, author, change.ends_ttl)
                self._insert("INSERT INTO changes VALUES (?, ?, ?, ?, ?, ?, ?)", row)
            self._check_file()
            on_progress(batch.end)

    def __iter__(self) -> Iterator[KeyChange]:
        rows = self._database.execute("SELECT * FROM changes ORDER BY rowid")
        for key, old_raw, old_type, new_raw, new_type, author, ends_ttl in rows:
            old, new = _value(key, old_raw, old_type), _value(key, new_raw, new_type)
            yield KeyChange(key, old, new, author, bool(ends_ttl))

    def in_file_order(self) -> Iterator[KeyChange]:
        """Yield the changes without their old values, in the order of their last entries."""
        rows = self._database.execute(
            "SELECT changes.key, new_raw, new_type FROM changes "
            "JOIN entries ON entries.key = CAST(changes.key AS BLOB) ORDER BY entries.rowid"
        )
        for key, raw, content_type in rows:
            yield KeyChange(key, None, _value(key, raw, content_type))

    def __bool__(self) -> bool:
        return any(True for _ in self)

    def _entries(self) -> Iterator[Entry]:
        rows = self._database.execute("SELECT * FROM entries ORDER BY key")
        for name, raw, content_type, line in rows:
            yield Entry(line, name.decode(), raw or b"", content_type, is_delete=raw is None)

    def _insert(self, statement: str, row: tuple[object, ...]) -> None:
        """Insert a row. A failure is reported later, so that the whole file is still checked."""
        if not self._failure:
            try:
                self._database.execute(statement, row)
            except sqlite3.OperationalError as error:
                self._failure = str(error)

    def _check_file(self) -> None:
        if self._failure:
            raise ToolError(f"a temporary file cannot be written ({self._failure}); set TMPDIR")


def _change_of(entry: Entry, stored: KeyValue | None) -> KeyChange:
    if entry.is_delete:
        return KeyChange(entry.key, stored, None)
    has_ttl = stored is not None and has_own_ttl(entry.key.encode(), stored.lease)
    return KeyChange(entry.key, stored, entry, ends_ttl=has_ttl)


def _columns(value: Value | None) -> tuple[bytes | None, str]:
    return (None, "") if value is None else (value.raw, value.content_type)


def _value(key: str, raw: bytes | None, content_type: str) -> Entry | None:
    return None if raw is None else Entry(0, key, raw, content_type)
