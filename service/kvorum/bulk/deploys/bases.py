"""The base of a prefix, which the cluster stores in the key ``_deploy_bases/PREFIX``.

A node gives that key the permissions of the prefix. It is written outside of the deploy's
changeset, for two reasons. A revert by hand must leave it alone, so that the next deploy keeps the
reverted values. And a retained history can revert only changesets that lie within its prefix.

The keys and the base therefore cannot change together. A deploy writes the base twice:

1. It records the file that it is about to write, beside the old base.
2. It writes the keys, on the condition that the record is still its own.
3. It makes the file the base.

If it stops before step 3, the next deploy finds out from the stored keys how far it got.

A take-back is the same in reverse: it records the file as rejected, beside the earlier base, then
reverts the keys, and then drops the file. Until then, only the keys that still have the file's
value count as deployed, unless another client has written that value again.

Step 1 also stops the take-back of any earlier change, because a node starts none once the base is
newer than that change. A take-back that lands between a deploy's plan and its step 1 is in the
history, where the deploy looks for it before it writes a key. So is one that has further pages to
write, which no base stops.
"""

from collections.abc import Mapping
from itertools import batched

import msgspec
from msgspec import Struct

from kvorum.bulk.deploys.three_way import (
    DIGEST_BYTES,
    Digests,
    after_interruption,
    name_digest,
    value_digest,
    with_digest,
)
from kvorum.bulk.planning.reconciling import Plan
from kvorum.bulk.writing.journal import StepRejected, changing_nothing
from kvorum.client.errors import NotFound
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison, Write, delete, key, put
from kvorum.schemas.conventions import DEPLOY_BASES
from kvorum.util.text import printable

KEYS_MAX = 20_000
"""The most keys of a file. With the old base, its record stays below a value's default limit."""


class _Record(Struct, frozen=True, rename="camel", omit_defaults=True):
    """Packed digests. A deploy of ``unfinished`` has started after ``started_revision``.

    If that file ``is_rejected``, its take-back has started instead, and its own last write was at
    that revision. 0 means that this is unknown.
    """

    base: bytes
    unfinished: bytes | None = None
    started_revision: int = 0
    is_rejected: bool = False


def _packed(digests: Digests) -> bytes:
    return b"".join(name + digests[name] for name in sorted(digests))


def _unpacked(packed: bytes) -> dict[bytes, bytes]:
    rows = map(bytes, batched(packed, 2 * DIGEST_BYTES, strict=False))
    return {row[:DIGEST_BYTES]: row[DIGEST_BYTES:] for row in rows}


class StoredBase:
    """The base of a prefix. Each write returns False if another deploy has written it since."""

    def __init__(self, client: ToolClient, prefix: str) -> None:
        """Read the base."""
        self.key = DEPLOY_BASES + prefix
        self.client = client
        self._record: _Record | None = None
        self._found: _Record | None = None
        self.mod_revision = 0
        """That of the last read or write, or 0 if there is no base."""
        try:
            item = client.get(self.key)
            self.mod_revision = item.mod_revision
            self._record = msgspec.json.decode(item.raw, type=_Record)
            self._found = self._record
        except NotFound:
            return
        except msgspec.DecodeError:
            raise StepRejected(
                f"{printable(self.key)} is not the base of a deploy",
                hint="Delete that key, and repeat this command.",
            ) from None

    @property
    def exists(self) -> bool:
        return self._record is not None

    @property
    def guard(self) -> Comparison:
        """The condition that no other deploy has started since the last read or write."""
        return key(self.key).mod_revision == self.mod_revision

    def is_overtaken(self) -> bool:
        """Read whether ``guard`` would fail now."""
        try:
            return self.client.get(self.key).mod_revision != self.mod_revision
        except NotFound:
            return self.mod_revision != 0

    @property
    def before_interruption(self) -> Digests | None:
        """The base without the writes of an interrupted deploy."""
        return None if self._record is None else _unpacked(self._record.base)

    def current(self, plan: Plan, file: Digests) -> Digests | None:
        """Return the base, or None. ``plan`` compares the stored keys with ``file``."""
        record = self._record
        if record is None or record.unfinished is None:
            return self.before_interruption
        stored = dict(file)
        for change in (*plan.changes, *plan.leased_changes):
            with_digest(stored, name_digest(change.key), value_digest(change.old))
        base, unfinished = _unpacked(record.base), _unpacked(record.unfinished)
        touched = _written_after(plan.mod_revisions, record.started_revision)
        if not record.is_rejected:
            return after_interruption(base, unfinished, stored, touched)
        for name in touched if record.started_revision else ():
            with_digest(unfinished, name, base.get(name))
        return after_interruption(base, unfinished, stored, ())

    def start(self, base: Digests | None, file: Digests, revision: int) -> bool:
        """Record that ``file`` is about to be written to the keys as of ``revision``."""
        return self._write(_Record(_packed(base or {}), _packed(file), revision))

    def start_take_back(self, base: Digests | None, file: Digests, revision: int) -> bool:
        """Record that ``file``, written up to ``revision``, is about to be reverted to ``base``."""
        return self._write(_Record(_packed(base or {}), _packed(file), revision, is_rejected=True))

    def cancel(self) -> bool:
        """Put back the record that was read, because the deploy stops before its first key."""
        return self._write(self._found)

    def set(self, base: Digests | None) -> bool:
        """Store a base, or delete it. This writes nothing if it is stored already."""
        record = None if base is None else _Record(_packed(base))
        return record == self._record or self._write(record)

    def _write(self, record: _Record | None) -> bool:
        operation: Write = delete(self.key) if record is None else put(self.key, record)
        with changing_nothing():  # It changes none of the user's keys.
            done = self.client.txn(when=self.guard, then=operation)
        if done.succeeded:
            self._record = record
            self.mod_revision = 0 if record is None else done.revision
        return done.succeeded


def _written_after(mod_revisions: Mapping[str, int], revision: int) -> list[bytes]:
    return [name_digest(name) for name, written in mod_revisions.items() if written > revision]
