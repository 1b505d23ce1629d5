"""How an import treats the keys that a prefix already has: ``--replace``, and conflicts."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from kvorum.bulk.batching import OPERATIONS_MAX, batches
from kvorum.bulk.readers import LOCK_PREFIXES, Entry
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
    """The keys to write and to delete, as of ``revision``. ``lock_keys`` are left alone."""

    revision: int
    puts: list[Entry]
    deletes: list[str]
    lock_keys: int


def difference(client: Client, prefix: str, entries: Entries) -> Difference:
    """Compare the keys below ``prefix`` with the entries."""
    puts, deletes, lock_keys = dict(entries), [], 0
    items = client.range(prefix=prefix)
    for item in items:
        entry = entries.get(item.key)
        if item.key_bytes is not None:
            raise ToolError(
                f"the key {printable(item.key)} is not UTF-8; delete it with etcdctl, or delete "
                "the whole prefix with `kvorum del --prefix`"
            )
        if item.key.startswith(LOCK_PREFIXES):
            lock_keys += 1
        elif entry is None:
            deletes.append(item.key)
        elif (item.raw, item.content_type, item.lease) == (entry.raw, entry.content_type, ""):
            del puts[item.key]
    return Difference(items.revision or 0, list(puts.values()), deletes, lock_keys)


@dataclass
class Replacement:
    """Makes the keys below ``prefix`` equal to ``entries``, writing only those that differ."""

    client: Client
    prefix: str
    entries: Entries
    deleted: int = 0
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
        # The largest value goes first, so that nothing has changed if the nodes reject it.
        changes = sorted(found.puts, key=lambda entry: -len(entry.raw))
        changes += [Entry(0, key, b"") for key in found.deletes]
        if not changes:
            return found.revision
        if len(changes) >= OPERATIONS_MAX:
            self._write_batches(changes)
            return self._confirmed()
        unchanged = keys(prefix=self.prefix).mod_revision < found.revision + 1
        try:
            result = self.client.txn(when=unchanged, then=map(self._operation, changes))
        except TooLarge as error:
            if position := _POSITION.match(str(error)):
                entry = changes[int(position[1])]
                reason = f"{shortened(printable(entry.key), 80)}: the {position[2]}"
                raise ToolError(f"line {entry.line}: {reason}; nothing was changed") from error
            self._write_batches(changes)
            return self._confirmed()
        if not result.succeeded:
            return None
        self.revisions.append(result.revision)
        self.deleted += len(found.deletes)
        # The comparison cannot see a key that was deleted after it was read.
        count = self.client.count(prefix=self.prefix, revision=result.revision)
        return result.revision if count == len(self.entries) + found.lock_keys else None

    def _write_batches(self, changes: list[Entry]) -> None:
        for batch in batches(enumerate(changes), OPERATIONS_MAX):
            self.revisions.append(self.client.batch(map(self._operation, batch.entries)).revision)
            self.deleted += sum(key not in self.entries for key in batch.keys)

    def _confirmed(self) -> int | None:
        found = difference(self.client, self.prefix, self.entries)
        return None if found.puts or found.deletes else found.revision

    def _operation(self, entry: Entry) -> Write:
        if entry.key not in self.entries:
            return delete(entry.key)
        return put(entry.key, entry.raw, content_type=entry.content_type)
