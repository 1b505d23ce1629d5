"""What the replicated state and its log are made of."""

from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from kvorum.mvcc.keys import FrozenMap

# --- row


class Row(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """In the log and in snapshots an array of its fields in their order.

    A field that this release does not know is refused, never ignored. Otherwise replicas of two
    releases would make different states of one entry. The cyclic garbage collector passes rows by.
    """


# --- record:
# What is kept of a key, and of a change of a key.


class Record(Row, frozen=True):
    """A key's value and the revisions that made it.

    ``version`` counts the writes since the key was created, from 1. ``content_type`` "" says
    that the value is JSON text; otherwise it is any bytes, of that media type. ``lease`` is the
    id of the lease whose end deletes the key, "" for none.
    """

    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: str = ""
    content_type: str = ""


class Event(Struct, frozen=True, gc=False):
    """One key changed at ``revision``: it was put if ``record`` is there, else deleted.

    ``previous`` is what it held before, None if it did not exist. Several keys may change at
    one revision; their events stand together, in the order in which they were written.
    """

    revision: int
    key: bytes
    record: Record | None
    previous: Record | None


class Folder(Struct, frozen=True, gc=False):
    """The ``keys`` that begin with ``prefix``, behind ``offset`` others below the same level."""

    prefix: bytes
    keys: int
    offset: int


class Level(Struct, frozen=True):
    """One level as it is at ``revision``, or a part of it, which goes on at ``rest``.

    ``count``: all keys below, those in folders included.
    """

    revision: int
    count: int
    items: Sequence[tuple[bytes, Record]]
    folders: Sequence[Folder]
    rest: bytes | None


# --- key_range:
# Ranges of keys, and what reading one gives.


class KeyRange(Row, frozen=True):
    """All keys from ``start`` up to, but without, ``end``; ``end`` None: no upper bound."""

    start: bytes
    end: bytes | None

    def __contains__(self, key: bytes) -> bool:
        return self.start <= key and (self.end is None or key < self.end)


EVERYTHING: Final = KeyRange(b"", None)


def prefix_range(prefix: bytes) -> KeyRange:
    """All keys that begin with ``prefix``; every key for an empty one."""
    stem = prefix.rstrip(b"\xff")
    return KeyRange(prefix, stem[:-1] + bytes((stem[-1] + 1,)) if stem else None)


def single_key(key: bytes) -> KeyRange:
    """This key alone."""
    return KeyRange(key, key + b"\0")


class RangePage(Struct, frozen=True, gc=False):
    """Keys of a range as they were at ``revision``, in the order that was asked for.

    ``more``: there may be keys beyond ``last``, behind which the next page begins. That is the
    last key looked at: a page of the past may have no items at all.
    """

    revision: int
    items: tuple[tuple[bytes, Record], ...]
    more: bool
    last: bytes | None = None


# --- outcome:
# What became of a command: kept in the replicated state under its request id.
#
# Messages are part of that state too, so a release that changes one must be able
# to stand beside a release that did not.

SUCCESS_MESSAGE = "success"
MISMATCH_MESSAGE = "old value does not match"
READ_MISSING_MESSAGE = "key not found"
"""For a read of a missing key; a write of one answers :func:`missing_key_message`."""
EXPIRED_MESSAGE = "an earlier attempt may have been applied and forgotten"
"""For a command that was on its way for longer than outcomes are kept."""
MEMBER_TAKEN_MESSAGE = "this member is known with another uid"
"""For an introduction under the id of a member whose data directory is another one."""
INTERNAL_KEY_MESSAGE = "cannot get value of internal key"
"""For a client that names the key under which outcomes are kept."""


OTHERWISE_MESSAGE = "a comparison does not hold"
"""For a transaction that took its other branch."""
LEASE_TAKEN_MESSAGE = "this lease id is taken"
LEASE_RESERVED_MESSAGE = 'lease ids that begin with "ttl-" are made by the store'
FULL_MESSAGE = "the store is full: delete keys, or raise its quota"
LEASES_FULL_MESSAGE = "there are as many leases as there may be: revoke some"
TOO_MANY_DELETED_MESSAGE = "it would delete too many keys at once: use several, with a limit"
TOO_MANY_COMPARED_MESSAGE = "it compares too many keys or too large values: compare fewer"


def missing_key_message(key: bytes) -> str:
    """For a compare-and-set or delete of a key that does not exist; never raises."""
    return f'key "{key.decode("utf-8", "backslashreplace")}" doesn\'t exist'


def missing_lease_message(lease: str) -> str:
    """For whatever names a lease that never was, or has ended."""
    return f'lease "{lease}" doesn\'t exist'


def compacted_message(revision: int, oldest: int) -> str:
    """For compacting to a revision below the oldest that is left."""
    return f"revision {revision} is compacted; the oldest one left is {oldest}"


def future_message(revision: int, newest: int) -> str:
    """For compacting to a revision that the store has not reached."""
    return f"revision {revision} is not there yet; the newest one is {newest}"


class Status(IntEnum):
    """How a command ended; numbers are part of the replicated state, never reused."""

    SUCCESS = 0
    KEY_NOT_FOUND = 1
    VALUE_MISMATCH = 2
    EXPIRED = 3  # not executed: an earlier attempt may have been, and been forgotten
    CONFLICT = 4  # what it names belongs to somebody else
    OTHERWISE = 5  # a transaction whose comparisons did not hold: its other branch was taken
    LEASE_NOT_FOUND = 6  # it never existed, or has ended
    FULL = 7  # the store is at its quota
    TOO_MANY = 8  # it would delete, or compare, more than one command may
    COMPACTED = 9  # the revision to compact to is below the one compacted to already
    FUTURE_REVISION = 10  # the store has not reached the revision that it names
    USERS_REFUSED = 11  # a change of users broke a rule: kvorum.mvcc.auth has the message


class Outcome(Struct, frozen=True, gc=False):
    """The first and only result of a request id.

    ``revision`` is the store's revision after the command: the one it made if it
    changed something, else the one it saw.
    """

    request_id: str
    status: Status
    message: str
    revision: int
    time_ms: int  # of the batch, for retention
    changed: int = 0  # how many keys it put or deleted; 0: it made no revision

    @property
    def success(self) -> bool:
        return self.status is Status.SUCCESS


class Repeated(Outcome, frozen=True, gc=False):
    """What a command is told whose request id had an outcome before: one equal to that.

    Never stored.
    """

    @classmethod
    def of(cls, first: Outcome) -> "Repeated":
        return cls(*astuple(first))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Outcome) and astuple(self) == astuple(other)

    def __hash__(self) -> int:
        return super().__hash__()


# --- change:
# What one write did to a key.


class Change(Struct, frozen=True, gc=False):
    """A key was written at ``revision``, or deleted (None), at the log time ``time_ms``."""

    revision: int
    record: Record | None
    time_ms: int | None


# --- own_leases:
# Ids of leases that the store makes by itself, for keys with a time to live.

_OWN: Final = "ttl-"


def own_lease_id(revision: int, number: int = 0) -> str:
    """Of a key that got a time to live at this revision, as the ``number``-th one there."""
    return f"{_OWN}{revision:x}-{number:x}" if number else f"{_OWN}{revision:x}"


def is_own(lease_id: str) -> bool:
    """Whether the store makes such ids: the lease vanishes with its last key."""
    return lease_id.startswith(_OWN)


# --- store_view:
# A store as it was at one moment.


class StoreView(Struct, eq=False):
    """What a store held at one moment: its records, to be read once, and its history."""

    records: FrozenMap[bytes, Record]
    events: Iterator[tuple[Event, int]]
    compacted_revision: int
