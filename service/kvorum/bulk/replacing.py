"""How an import treats the keys that are already stored: conflicts and ``--replace``."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from kvorum.bulk.batching import OPERATIONS_MAX, batches
from kvorum.bulk.change_set import KeyChange, changes_between, is_same
from kvorum.bulk.history import Scope
from kvorum.bulk.readers import Entry
from kvorum.client import Client
from kvorum.client.errors import ClientError, TooLarge
from kvorum.client.txn import Write, delete, keys, put
from kvorum.util.reporting import ToolError
from kvorum.util.text import counted, printable, shortened

ATTEMPTS_MAX = 5
_POSITION = re.compile(r"then\[(\d+)\]\.put\.(.*)")
"""A node's error about one operation of a transaction."""

Entries = Mapping[str, Entry]
"""The entries of a file by their keys, which include the prefix."""

# --- Conflicts -------------------------------------------------------------------------------


def first_overlap(client: Client, prefix: str, entries: Entries) -> tuple[str, str] | None:
    """Return a stored key and an imported one whose value it would keep a mirror from showing.

    A key below an imported one overrides its value. A key above one must be an object or null.
    """
    if not entries:
        return None
    children = {parent: key for key in entries for parent in _parents(key, prefix)}
    first, last = min([*entries, *children]), max(f"{key}0" for key in [*entries, *children])
    for item in client.range(start=first, end=last, keys_only=True):  # "0" follows "/".
        if item.key in entries or item.key.endswith("/"):
            continue
        if parent := next((key for key in _parents(item.key, prefix) if key in entries), None):
            return item.key, parent
        if item.key in children and not _is_section(client, item.key):
            return item.key, children[item.key]
    return None


def _parents(key: str, prefix: str) -> Iterator[str]:
    while len(key := key.rpartition("/")[0]) > len(prefix):
        yield key


def _is_section(client: Client, key: str) -> bool:
    return isinstance(client.value(key, None), dict | None)


# --- --replace -------------------------------------------------------------------------------


class PartlyApplied(ToolError):
    """A request failed with ``error`` after others were applied. The text describes those."""

    def __init__(self, text: str, error: ClientError, *, hint: str) -> None:
        super().__init__(text, hint=hint)
        self.error = error


class Difference(NamedTuple):
    """The changes to the ``stored`` keys as of ``revision``, of which ``ignored`` are kvorum's."""

    revision: int
    changes: list[KeyChange]
    stored: int
    ignored: int


def difference(client: Client, prefix: str, entries: Entries) -> Difference:
    """Compare the keys below ``prefix`` with the entries. Losing a lease counts as a change."""
    added, changes, stored, ignored = dict(entries), [], 0, 0
    scope, items = Scope(prefix, is_prefix=True), client.range(prefix=prefix)
    for item in items:
        stored += 1
        entry = added.pop(item.key, None)
        if item.key_bytes is not None:
            raise ToolError(
                f"the key {printable(item.key)} is not UTF-8; delete it with etcdctl, or delete "
                "the whole prefix with `kvorum del --prefix`"
            )
        if entry is None and not scope.covers(item.key):
            ignored += 1
        elif item.lease or not is_same(item, entry):
            changes.append(KeyChange(item.key, item, entry))
    changes += changes_between({}, added)
    changes.sort(key=lambda change: change.key)
    return Difference(items.revision or 0, changes, stored, ignored)


@dataclass
class Replacement:
    """Makes the keys below ``prefix`` equal to ``entries``, writing only those that differ."""

    client: Client
    prefix: str
    entries: Entries
    check: Callable[[Difference], None] = lambda _: None
    """Raises if a difference must not be written."""
    changes: list[KeyChange] = field(default_factory=list)
    was_empty: bool = False
    revisions: list[int] = field(default_factory=list)
    """The revisions of its writes."""

    def run(self) -> int:
        """Return a revision at which the keys equal the entries. Raises ``ToolError``."""
        hint = "Run the same command again to finish."
        try:
            for _ in range(ATTEMPTS_MAX):
                if (revision := self._attempt()) is not None:
                    return revision
        except ClientError as error:
            if not self.revisions:
                raise
            done = f"{self.prefix} was partly replaced, in {counted(len(self.revisions), 'write')}"
            raise PartlyApplied(done, error, hint=hint) from error
        raise ToolError(f"another client keeps changing the keys below {self.prefix}", hint=hint)

    def _attempt(self) -> int | None:
        """Write the difference. Return None if another client has interfered."""
        found = difference(self.client, self.prefix, self.entries)
        if not self.revisions:
            self.check(found)
            self.was_empty = not found.stored
        # The largest value goes first, so that nothing has changed if the nodes reject it.
        changes = [self.entries[change.key] for change in found.changes if change.new is not None]
        changes.sort(key=lambda entry: -len(entry.raw))
        changes += [Entry(0, change.key, b"") for change in found.changes if change.new is None]
        if not changes:
            return found.revision
        if len(changes) >= OPERATIONS_MAX:
            return self._write_batches(found, changes)
        unchanged = keys(prefix=self.prefix).mod_revision < found.revision + 1
        try:
            result = self.client.txn(when=unchanged, then=map(self._operation, changes))
        except TooLarge as error:
            if position := _POSITION.match(str(error)):
                entry = changes[int(position[1])]
                reason = f"{shortened(printable(entry.key), 80)}: the {position[2]}"
                raise ToolError(f"line {entry.line}: {reason}; nothing was changed") from error
            return self._write_batches(found, changes)
        if not result.succeeded:
            return None
        self.revisions.append(result.revision)
        self.changes += found.changes
        # The comparison cannot see a key that was deleted after it was read.
        count = self.client.count(prefix=self.prefix, revision=result.revision)
        return result.revision if count == len(self.entries) + found.ignored else None

    def _write_batches(self, found: Difference, changes: list[Entry]) -> int | None:
        for batch in batches(enumerate(changes), OPERATIONS_MAX):
            self.revisions.append(self.client.batch(map(self._operation, batch.entries)).revision)
        self.changes += found.changes
        left = difference(self.client, self.prefix, self.entries)
        return None if left.changes else left.revision

    def _operation(self, entry: Entry) -> Write:
        if entry.key not in self.entries:
            return delete(entry.key)
        return put(entry.key, entry.raw, content_type=entry.content_type)
