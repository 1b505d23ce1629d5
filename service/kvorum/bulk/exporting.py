"""An export: read keys at one revision, select them, and write them to a file."""

import os
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from kvorum.bulk.formats.entries import INCOMPLETE, Skipped
from kvorum.bulk.formats.writers import delete_line, lines_of
from kvorum.bulk.recovery.merging import Transition
from kvorum.client import Client
from kvorum.client.model import KeyValue
from kvorum.schemas.lease_ids import is_lock_entry
from kvorum.schemas.lock_keys import LOCK_PREFIXES
from kvorum.schemas.own_keys import INTERNAL_PREFIXES, OWN_PREFIXES, is_internal
from kvorum.schemas.verdicts import is_record
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.new_file import resolve_links, write_advice, written
from kvorum.util.reporting import InvalidOption, Progress, Reporter, ToolError
from kvorum.util.text import printable

INCOMPLETE_LINE = f"\n{INCOMPLETE}\n".encode()
"""It starts with a line break, because a signal can cut the line before it."""
_KEYS_PER_REPORT = 50
"""Updating a progress bar takes longer than exporting a key."""


class Listing(NamedTuple):
    """The keys to export. ``revision`` is 0 if it is known only once ``items`` were read."""

    revision: int
    total: int
    items: Iterable[KeyValue]


def list_prefix(client: Client, prefix: str, revision: int, timeout_s: float) -> Listing:
    """List the keys with a prefix at a revision (0 for the latest). The timeout is per page."""
    total = client.count(prefix=prefix, revision=revision)
    return Listing(
        revision, total, client.range(prefix=prefix, revision=revision, timeout_s=timeout_s)
    )


class FileExport(Struct):
    """One export. It counts the keys that it writes and skips."""

    reporter: Reporter
    form: str
    prefix: str
    strip: bool  # removes the prefix
    leased: bool  # includes keys with a lease
    is_complete: bool = True  # The source has all keys, unlike a damaged one.
    exported: int = 0
    skipped: Skipped = field(default_factory=Skipped)

    def run(self, listing: Listing, write: Callable[[Iterable[bytes]], None]) -> int:
        """Pass the file's lines to ``write``, and return the revision of the keys."""
        with self.reporter.progress("exporting", listing.total) as on_progress:
            selected = self._not_empty(self._selected(listing.items, on_progress))
            lines = lines_of(selected, self.form, "" if self.strip else self.prefix)
            write(map(str.encode, lines))
        return getattr(listing.items, "revision", 0) or listing.revision

    def run_changes(
        self, steps: Sequence[Transition], write: Callable[[Iterable[bytes]], None]
    ) -> list[Transition]:
        """Pass puts and deletes to ``write`` as JSON lines. Return those that were not skipped."""
        included = [step for step in steps if self._include(step.item)]  # This also counts them.
        puts = lines_of((self._stripped(step.new) for step in included if step.new), "jsonl")
        deletes = (delete_line(self._stripped(step.item).key) for step in included if not step.new)
        write(map(str.encode, chain(puts, deletes)))
        return included

    def covers(self, item: KeyValue) -> bool:
        """Return whether a key is of a kind that this export includes."""
        return not (self._is_temporary(item) or self._is_internal(item))

    def _is_temporary(self, item: KeyValue) -> bool:
        return _is_lock_key(item) or (bool(item.lease) and not self.leased)

    def _is_internal(self, item: KeyValue) -> bool:
        is_asked_for = self.prefix.startswith(INTERNAL_PREFIXES) and not is_record(item.key)
        return is_internal(item.key) and not is_asked_for

    def _selected(self, items: Iterable[KeyValue], on_progress: Progress) -> Iterator[KeyValue]:
        number = 0
        for number, item in enumerate(items, 1):
            if self._include(item):
                yield self._stripped(item) if self.strip else item
            if not number % _KEYS_PER_REPORT:
                on_progress(number)
        on_progress(number)

    def _not_empty(self, items: Iterator[KeyValue]) -> Iterator[KeyValue]:
        """Yield the keys. Raise ``ToolError`` if there are none, so that an old file stays."""
        yield from items
        if self.exported:
            return
        if self.skipped.count:
            raise ToolError(f"nothing was exported{self.skipped.summary}")
        selection = f"starts with {printable(self.prefix)}" if self.prefix else "exists"
        raise ToolError(f"nothing was exported, because no key {selection}")

    def _include(self, item: KeyValue) -> bool:
        """Count a key as exported or skipped, and return whether it is exported."""
        if not (item.lease or item.key_bytes or item.key.startswith(OWN_PREFIXES)):
            self.exported += 1  # The usual key needs none of the slower tests.
            return True
        if self._is_temporary(item) and not is_record(item.key):
            self.skipped.leased += 1
        elif self._is_internal(item):
            self.skipped.records += 1
        elif item.key_bytes is not None:
            self.skipped.not_utf8 += 1
            self.reporter.failure(item.key, "the key is not UTF-8")
        else:
            self.exported += 1
            return True
        return False

    def _stripped(self, item: KeyValue) -> KeyValue:
        return replace(item, key=item.key[len(self.prefix) :]) if self.strip else item


def _is_lock_key(item: KeyValue) -> bool:
    """Return whether a key belongs to a lock or election, in kvorum's or etcd's key layout."""
    return is_lock_entry(item.key.encode(), item.lease) or item.key.startswith(LOCK_PREFIXES)


@contextmanager
def marking_failure(write: Callable[[bytes], object]) -> Iterator[None]:
    """End a stream with a line that an import rejects, if the block fails.

    The reader of a pipe cannot see the exit code, and `import --replace` would delete the keys that
    are missing. Invalid usage writes nothing, whether the parser or the command detects it.
    """
    try:
        yield
    except InvalidOption:
        raise
    except BaseException:
        with suppress(OSError):  # The first error is the one to report.
            write(INCOMPLETE_LINE)
        raise


def write_file(path: Path, parts: Iterable[bytes]) -> None:
    """Replace a file atomically, or write to a pipe. Raises :class:`ToolError`."""
    try:
        if path.exists() and not path.is_file():  # a pipe or terminal cannot be replaced
            with path.open("wb") as out, marking_failure(out.write):
                out.writelines(parts)
            return
        target = resolve_links(path)
        with written(OsFileSystem(), target, parts) as unfinished:
            _copy_owner_and_mode(unfinished, target)
    except OSError as error:
        text = f"{path} cannot be written: {error.strerror or error}"
        raise ToolError(text, hint=write_advice(path, error)) from error


def _copy_owner_and_mode(new: Path, old: Path) -> None:
    """Copy the owner and mode of the file being replaced. A new file is only for its owner."""
    try:
        status = old.stat()
    except FileNotFoundError:
        new.chmod(0o600)
        return
    if hasattr(os, "chown"):  # not on Windows
        with suppress(PermissionError):  # an unprivileged user keeps ownership
            os.chown(new, status.st_uid, status.st_gid)
    new.chmod(stat.S_IMODE(status.st_mode))
