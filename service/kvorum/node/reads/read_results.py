"""What a read gives back: plain values, no references into a node's insides."""

from collections.abc import Sequence

from msgspec import Struct

from kvorum.mvcc.types import Change, Level, RangePage, Record


class Staleness(Struct, frozen=True, gc=False):
    """How far behind a local read may be.

    ``last_contact_ms`` is the time since this node last heard from a leader (0 on
    the leader); None if it never did since it started. Everything that was committed
    ``behind_ms`` ago is in what was read; None if that is not known yet.
    """

    last_contact_ms: int | None
    applied_index: int
    commit_index: int
    behind_ms: int | None = None


class ReadResult(Struct, frozen=True, gc=False):
    """One read: ``record`` is None if the key does not exist at ``revision``."""

    request_id: str
    record: Record | None
    revision: int  # of the store when it was read
    staleness: Staleness | None = None  # for stale reads only


class KeyRead(Struct, frozen=True, gc=False):
    """Keys of a range at ``page.revision``; ``staleness`` for stale reads only.

    ``count``: how many the whole range has, if the page was found by an offset.
    """

    request_id: str
    page: RangePage
    staleness: Staleness | None = None
    count: int | None = None


class KeyHistory(Struct, frozen=True, gc=False):
    """What happened to a key, the newest first; ``now_ms`` is the log's time of the read."""

    request_id: str
    changes: Sequence[Change]
    revision: int  # of the store
    now_ms: int
    staleness: Staleness | None = None


class LevelRead(Struct, frozen=True, gc=False):
    """One level of keys as they are now, or a part of it."""

    request_id: str
    level: Level
    staleness: Staleness | None = None


class KeyCount(Struct, frozen=True, gc=False):
    """How many keys a range has at ``revision``."""

    request_id: str
    count: int
    revision: int
    staleness: Staleness | None = None


class LeaseView(Struct, frozen=True, gc=False):
    """A lease, by the log's time as this node knows it; ``keys`` in order."""

    id: str
    ttl_ms: int
    remaining_ms: int
    key_count: int
    keys: tuple[bytes, ...] = ()
