"""The base of a prefix, which the cluster stores in the key ``_deploy_bases/PREFIX``.

A node gives that key the permissions of the prefix. It is written outside of the deploy's
changeset, for two reasons. A revert by hand must leave it alone, so that the next deploy keeps the
reverted values. And a retained history can revert only changesets that lie within its prefix.

The keys and the base therefore cannot change together. A deploy writes the base twice:

1. It records the file that it is about to write, beside the old base.
2. It writes the keys, on the condition that the record is still its own.
3. It makes the file the base.

If it stops before step 3, the next deploy finds out from the stored keys how far it got.
"""

from collections.abc import Mapping
from itertools import batched, islice

import msgspec
from msgspec import Struct

from kvorum.bulk.deploys.three_way import (
    DIGEST_BYTES,
    Base,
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
"""The most keys of a file."""
REPLACED_MAX = 5_000
"""The most keys whose replaced value a record has. It drops those that were written first.

With both limits, a record that has two files stays below the default size limit of a value.
"""


class _Record(Struct, frozen=True, rename="camel", omit_defaults=True):
    """The packed digests of a :class:`Base`, in ``base`` and ``replaced``.

    ``unfinished`` and ``replacing`` are those of a deploy that has started after
    ``started_revision``. The CLI of 0.17.0 ignores the replaced values, and drops them.

    Only that CLI sets ``is_rejected``. It means that the keys of ``unfinished`` were written up to
    ``started_revision``, or up to an unknown revision if that is 0, and were then being reverted.
    """

    base: bytes
    replaced: bytes = b""
    unfinished: bytes | None = None
    replacing: bytes = b""
    started_revision: int = 0
    is_rejected: bool = False


def _packed(digests: Digests) -> bytes:
    return b"".join(name + digests[name] for name in sorted(digests))


def _packed_first(digests: Digests, count: int) -> bytes:
    return b"".join(name + digest for name, digest in islice(digests.items(), max(count, 0)))


def _unpacked(packed: bytes) -> dict[bytes, bytes]:
    rows = map(bytes, batched(packed, 2 * DIGEST_BYTES, strict=False))
    return {row[:DIGEST_BYTES]: row[DIGEST_BYTES:] for row in rows}


class StoredBase:
    """The base of a prefix. Each write returns False if another deploy has written it since."""

    def __init__(self, client: ToolClient, prefix: str) -> None:
        """Read the base."""
        self._key = DEPLOY_BASES + prefix
        self._client = client
        self._record: _Record | None = None
        self._mod_revision = 0  # of the last read or write, or 0 if there is no base
        try:
            item = client.get(self._key)
            self._mod_revision = item.mod_revision
            self._record = msgspec.json.decode(item.raw, type=_Record)
        except NotFound:
            return
        except msgspec.DecodeError:
            raise StepRejected(
                f"{printable(self._key)} is not the base of a deploy",
                hint="Delete that key, and repeat this command.",
            ) from None

    @property
    def exists(self) -> bool:
        return self._record is not None

    @property
    def guard(self) -> Comparison:
        """The condition that no other deploy has started since the last read or write."""
        return key(self._key).mod_revision == self._mod_revision

    def is_overtaken(self) -> bool:
        """Read whether ``guard`` would fail now."""
        try:
            return self._client.get(self._key).mod_revision != self._mod_revision
        except NotFound:
            return self._mod_revision != 0

    def current(self, plan: Plan, file: Digests) -> Base | None:
        """Return the base, or None. ``plan`` compares the stored keys with ``file``."""
        record = self._record
        if record is None:
            return None
        base = Base(_unpacked(record.base), _unpacked(record.replaced))
        if record.unfinished is None:
            return base
        stored = dict(file)
        for change in (*plan.changes, *plan.leased_changes):
            with_digest(stored, name_digest(change.key), value_digest(change.old))
        unfinished = _unpacked(record.unfinished)
        touched = _written_after(plan.mod_revisions, record.started_revision)
        if record.is_rejected:  # A key that was written since has been reverted, or edited.
            for name in touched if record.started_revision else ():
                with_digest(unfinished, name, base.file.get(name))
            touched = set()
        interrupted = Base(unfinished, _unpacked(record.replacing))
        return after_interruption(base, interrupted, stored, touched, next_file=file)

    def start(self, base: Base, deploy: Base, revision: int) -> bool:
        """Record that ``deploy`` is about to be written to the keys as of ``revision``."""
        record = _Record(
            base=_packed(base.file),
            replaced=_packed_first(base.replaced, REPLACED_MAX - len(deploy.replaced)),
            unfinished=_packed(deploy.file),
            replacing=_packed_first(deploy.replaced, REPLACED_MAX),
            started_revision=revision,
        )
        return self._write(record)

    def set(self, base: Base | None) -> bool:
        """Store a base, or delete it. This writes nothing if it is stored already."""
        record = None
        if base is not None:
            record = _Record(_packed(base.file), _packed_first(base.replaced, REPLACED_MAX))
        return record == self._record or self._write(record)

    def _write(self, record: _Record | None) -> bool:
        operation: Write = delete(self._key) if record is None else put(self._key, record)
        with changing_nothing():  # It changes none of the user's keys.
            done = self._client.txn(when=self.guard, then=operation, skip_check=True)
        if done.succeeded:
            self._record = record
            self._mod_revision = 0 if record is None else done.revision
        return done.succeeded


def _written_after(mod_revisions: Mapping[str, int], revision: int) -> set[bytes]:
    return {name_digest(name) for name, written in mod_revisions.items() if written > revision}
