"""Value types of the state machine: records, events, key ranges, leases and command outcomes.

They are in a module of their own because mypyc cannot compile msgspec Structs.
"""

from collections.abc import Callable, Iterator, Sequence
from enum import IntEnum
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple, replace

from kvorum.mvcc.ordered import FrozenMap, OrderedKeys
from kvorum.schemas.lease_ids import IMPLICIT_PREFIX
from kvorum.schemas.space import (
    Limit,
    describe_lock_limit,
    describe_prefix_limit,
    describe_store_limit,
    folder_text,
    leases_text,
)
from kvorum.util.sizes import size_text


class Row(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """The base of structs that are stored in the log and in snapshots, as arrays of their fields.

    Unknown fields are rejected, never ignored, because replicas of two releases would otherwise
    derive different states from one entry. Rows are not tracked by the cyclic garbage collector.
    """


# --- Records, events and ranges -----------------------------------------------------------


class Record(Row, frozen=True):
    """A key's value and metadata, like etcd's KeyValue.

    ``version`` counts the writes since the key was created, starting at 1. ``lease`` is the ID of
    the lease that the key is attached to, or "". If ``content_type`` is "", the value is JSON text;
    otherwise it is arbitrary bytes of that media type.
    """

    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: str = ""
    content_type: str = ""


class Event(Struct, frozen=True, gc=False):
    """A change to one key at ``revision``: a put, or a delete if ``record`` is None.

    ``previous`` is the key's prior record, or None if it did not exist. The events of one revision
    are adjacent and in write order.
    """

    revision: int
    key: bytes
    record: Record | None
    previous: Record | None


class Folder(Struct, frozen=True, gc=False):
    """A common key prefix in a directory listing.

    ``keys`` is the number of keys under it. ``offset`` is the number of keys that precede it under
    the listed prefix.
    """

    prefix: bytes
    keys: int
    offset: int


class Level(Struct, frozen=True):
    """One page of a directory listing at ``revision``.

    ``count`` is the number of keys under the prefix, including those in folders. ``rest`` is the
    key at which the next page starts, or None.
    """

    revision: int
    count: int
    items: Sequence[tuple[bytes, Record]]
    folders: Sequence[Folder]
    rest: bytes | None


class KeyRange(Row, frozen=True):
    """The keys from ``start`` (inclusive) to ``end`` (exclusive, or None for no upper bound)."""

    start: bytes
    end: bytes | None

    def __contains__(self, key: bytes) -> bool:
        return self.start <= key and (self.end is None or key < self.end)


EVERYTHING: Final = KeyRange(b"", None)


def prefix_range(prefix: bytes) -> KeyRange:
    """Return the range of keys that start with ``prefix``. An empty prefix matches every key."""
    stem = prefix.rstrip(b"\xff")
    return KeyRange(prefix, stem[:-1] + bytes((stem[-1] + 1,)) if stem else None)


def single_key(key: bytes) -> KeyRange:
    """Return the range that contains only ``key``."""
    return KeyRange(key, key + b"\0")


class RangePage(Struct, frozen=True, gc=False):
    """One page of a range read at ``revision``, in the requested order.

    If ``more`` is set, the next page starts after ``last``. That is the last key examined, not the
    last one returned: a page at a past revision can be empty.
    """

    revision: int
    items: tuple[tuple[bytes, Record], ...]
    more: bool
    last: bytes | None = None


# Outcome messages are stored in the replicated state and included in its hash. Changing one would
# make replicas of different releases diverge.

SUCCESS_MESSAGE = "success"
MISMATCH_MESSAGE = "old value does not match"
READ_MISSING_MESSAGE = "key not found"
"""The message for reading a missing key. Writes use :func:`missing_key_message`."""
EXPIRED_MESSAGE = "an earlier attempt may have been applied and forgotten"
"""The message for a command that was in flight for longer than outcomes are retained."""
MEMBER_TAKEN_MESSAGE = "this member is known with another uid"
"""The message for a member that registers with a different data directory than before."""
INTERNAL_KEY_MESSAGE = "cannot get value of internal key"
"""The message for a client that accesses the reserved key of the outcome table."""


OTHERWISE_MESSAGE = "a comparison does not hold"
"""The message for a transaction whose comparisons failed."""
LEASE_TAKEN_MESSAGE = "this lease id is taken"
LEASE_RESERVED_MESSAGE = 'lease ids that begin with "ttl-" are made by the store'
FULL_MESSAGE = "the store is full: delete keys, or raise its quota"
PREFIX_FULL_MESSAGE = "the prefix is at its quota: delete keys, or raise it"
LEASES_FULL_MESSAGE = "there are as many leases as there may be: revoke some"
TOO_MANY_DELETED_MESSAGE = "it would delete too many keys at once: use several, with a limit"
TOO_MANY_COMPARED_MESSAGE = "it compares too many keys or too large values: compare fewer"
NOT_AN_INTEGER_MESSAGE = "cannot increment the key: its value is not a JSON integer"
OVERFLOW_MESSAGE = "cannot increment the key: the value must stay within a signed 64-bit integer"
PREFIX_OVERLAPS_MESSAGE = "the prefix overlaps another one whose history is retained"
PREFIXES_FULL_MESSAGE = "too many prefixes retain their history: remove one"
PREFIX_MISSING_MESSAGE = "the prefix does not retain its history"
NO_ROOM_FOR_BUDGET_MESSAGE = "the budget does not fit into the quota"
NOT_PINNED_MESSAGE = "the changeset cannot be pinned"
CHANGESET_REFUSED_MESSAGE = (
    "cannot continue the changeset: this user has not started one at that revision"
)
_LIMITS = {
    LEASES_FULL_MESSAGE: "1,000,000 leases",
    TOO_MANY_DELETED_MESSAGE: "10,000 keys",
    TOO_MANY_COMPARED_MESSAGE: "10,000 keys and 4 MiB of JSON",
}


def missing_key_message(key: bytes) -> str:
    """Build the error message for a compare-and-set or delete of a missing key. Never raises."""
    return f'key "{key.decode("utf-8", "backslashreplace")}" doesn\'t exist'


def missing_lease_message(lease: str) -> str:
    """Build the error message for a lease that never existed, has expired or was revoked."""
    return f'lease "{lease}" doesn\'t exist'


def compacted_message(revision: int, oldest: int) -> str:
    """Build the error message for compacting to a revision that is already compacted."""
    return f"revision {revision} is compacted; the oldest one left is {oldest}"


def future_message(revision: int, newest: int) -> str:
    """Build the error message for compacting to a revision that the store has not reached."""
    return f"revision {revision} is not there yet; the newest one is {newest}"


class Status(IntEnum):
    """The result code of a command. The numbers are replicated state and are never reused."""

    SUCCESS = 0
    KEY_NOT_FOUND = 1
    VALUE_MISMATCH = 2
    EXPIRED = 3  # not executed, because an earlier attempt's outcome may have been evicted
    CONFLICT = 4  # A lease ID, member ID or prefix is taken, or an increment is impossible.
    OTHERWISE = 5  # A transaction's comparisons failed, so its else branch ran.
    LEASE_NOT_FOUND = 6  # It never existed, has expired or was revoked.
    FULL = 7  # The store or a prefix has reached its quota.
    TOO_MANY = 8  # It would delete or compare more than one command may.
    COMPACTED = 9  # The compaction target is already compacted.
    FUTURE_REVISION = 10  # The store has not reached the requested revision.
    USERS_REFUSED = 11  # An auth change was rejected; see kvorum.mvcc.users.auth.
    CHANGESET_REFUSED = 12  # The write names a changeset that its author has not started.


class Incremented(Row, frozen=True, tag=1):
    """The value that an increment stored."""

    value: int


class Branches(Row, frozen=True, tag=2):
    """Whether the comparisons held, for each nested transaction that ran, in order."""

    nested: tuple[bool, ...]


class Renewed(Row, frozen=True, tag=3):
    """The TTL of each lease in a renewal, or 0 if it is gone.

    Outcomes of renewals are not stored, so they have this result at every format level.
    """

    ttls_ms: tuple[int, ...]


_SHOWN_BYTES_MAX: Final = 200


class Consumer(Row, frozen=True):
    """A user of the store's space: a folder, or else the leases of a user ("" for no user).

    For the locks and elections of a prefix with a quota, ``folder`` is the key prefix of the locks.
    """

    folder: bytes = b""
    lease_owner: str | None = None

    def is_visible(self, may_read: Callable[[KeyRange], bool]) -> bool:
        """Return whether a caller may learn of it: it names no folder, or one that is readable."""
        return not self.folder or may_read(prefix_range(self.folder))

    def describe(self, size_bytes: int) -> str:
        folder = self.folder[:_SHOWN_BYTES_MAX].decode(errors="backslashreplace")
        name = folder_text(folder) if self.lease_owner is None else leases_text(self.lease_owner)
        return f"{name} ({size_text(size_bytes)})"


class Exceeded(Row, frozen=True, tag=4):
    """The limit that rejected a write for lack of space, as it was then (format level 12).

    ``growth_bytes`` is what the write needed. ``prefix`` is set for the quota of a prefix, and the
    rest for the store's: the size of the retention budgets, and the largest consumer.
    """

    limit: Limit
    used_bytes: int
    max_bytes: int
    growth_bytes: int
    prefix: bytes = b""
    budgets_bytes: int = 0
    largest: Consumer | None = None
    largest_bytes: int = 0

    @property
    def is_of_prefix(self) -> bool:
        return self.limit in (Limit.PREFIX, Limit.LOCKS)

    def visible(self, may_read: Callable[[KeyRange], bool]) -> Exceeded:
        """Return what a caller may learn. ``prefix`` stays, since the write's own key has it."""
        if self.largest is None or self.largest.is_visible(may_read):
            return self
        return replace(self, largest=None, largest_bytes=0)

    def describe(self) -> str:
        sizes = {
            "used_bytes": self.used_bytes,
            "max_bytes": self.max_bytes,
            "growth_bytes": self.growth_bytes,
        }
        prefix = self.prefix.decode(errors="backslashreplace")
        if self.limit is Limit.PREFIX:
            return describe_prefix_limit(prefix, **sizes)
        if self.limit is Limit.LOCKS:
            return describe_lock_limit(prefix, **sizes)
        largest = "" if self.largest is None else self.largest.describe(self.largest_bytes)
        return describe_store_limit(
            self.limit, **sizes, budgets_bytes=self.budgets_bytes, largest=largest
        )


class CommandRejected(Exception):
    """A command changes nothing, and its outcome has this status, message and result."""

    def __init__(self, status: Status, message: str, result: Exceeded | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.result = result


type Result = Incremented | Branches | Renewed | Exceeded
"""What a command returns besides its status. Read it with :mod:`kvorum.mvcc.requests.results`."""


class Outcome(Struct, frozen=True, gc=False):
    """The result of a command, stored under its request ID to deduplicate retries.

    ``revision`` is the store's revision after the command, whether or not the command changed it.
    """

    request_id: str
    status: Status
    message: str
    revision: int
    time_ms: int  # the batch's log time, for retention
    changed: int = 0  # keys put or deleted; 0 if it created no revision
    result: Result | None = None
    fingerprint: int = (
        0  # of the command (kvorum.mvcc.requests.fingerprints); 0 below format level 11
    )
    changeset: int = 0  # set only if the command was an InChangeset that created a revision

    @property
    def success(self) -> bool:
        return self.status is Status.SUCCESS

    @property
    def detail(self) -> str:
        """The message with the limit that it concerns, which the stored message cannot gain."""
        if isinstance(self.result, Exceeded):
            return self.result.describe()
        limit = _LIMITS.get(self.message)
        return self.message if limit is None else f"{self.message} (the limit is {limit})"

    @property
    def is_lease_limit(self) -> bool:
        """Whether ``Status.FULL`` stands for the limit on leases, and not for the quota.

        The stored format has one status for both. Only the message, which is replicated state and
        never changes, distinguishes them.
        """
        return self.status is Status.FULL and self.message == LEASES_FULL_MESSAGE


class Repeated(Outcome, frozen=True, gc=False):
    """The result of a duplicate command. It equals the original outcome and is never stored."""

    @classmethod
    def of(cls, first: Outcome) -> Repeated:
        return cls(*astuple(first))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Outcome) and astuple(self) == astuple(other)

    def __hash__(self) -> int:
        return super().__hash__()


# --- Authors and retention (format level 10) ----------------------------------------------


class AuthorKind(IntEnum):
    """What created a revision. The numbers are stored in snapshots."""

    ANONYMOUS = 0  # a client without credentials, or any client while authentication is off
    USER = 1
    ADMIN = 2  # a caller on a node's admin socket
    EXPIRY = 3  # the expiry of a lease or a TTL


class Author(Row, frozen=True):
    """The author of a revision. Only a user has a ``name``, which outlives that user."""

    kind: AuthorKind
    name: str


ANONYMOUS: Final = Author(AuthorKind.ANONYMOUS, "")
ADMIN: Final = Author(AuthorKind.ADMIN, "")
EXPIRY: Final = Author(AuthorKind.EXPIRY, "")


class Attribution(Row, frozen=True):
    """The time of a revision by its leader's clock, and its author."""

    unix_ms: int
    author: Author


class Label(Row, frozen=True):
    """The changeset that a write continues, or 0 if it starts one, and that changeset's message."""

    changeset: int = 0
    message: str = ""


class Introduction(Row, frozen=True):
    """The metadata that a member registers about itself.

    ``uid`` is generated with its data directory, so a different one means a different disk.
    ``name`` is its SELF_ID.
    """

    uid: str
    name: str


class Position(Row, frozen=True):
    """A member's current term and its last log index."""

    term: int
    last_index: int

    def covers(self, other: Position) -> bool:
        return self.term >= other.term and self.last_index >= other.last_index


class MemberProgress(Row, frozen=True):
    """A position that one process of a member has durably reached.

    A member's log and term only move forward, also across restarts (thesis §3.8). Two rules follow:

    - A process has everything that it acknowledged itself.
    - When it starts, it has everything that any *other* process of its member acknowledges, ever.
      The others are its predecessors, and have ended.

    A process that breaks the first rule was resumed from a memory image. One that breaks the second
    was started from an old disk image, or is one of two that descend from one data directory. The
    test involves no clock, and a late or outdated record cannot make an up-to-date process fail it.

    ``uid`` identifies its data directory, and ``incarnation`` the process. The index is committed,
    so no later leader can truncate it (§3.6.3).
    """

    uid: str
    incarnation: int
    position: Position


class RetentionDeclaration(Row, frozen=True):
    """A prefix that retains its history, up to a size and an age in log time (0 for any age)."""

    prefix: bytes
    bytes_max: int
    age_s_max: int


class StartReason(IntEnum):
    """What last moved the start of a retained history. The numbers are stored in snapshots."""

    DECLARED = 0
    AGE = 1
    BUDGET = 2
    FORGET = 3
    RESTORE = 4


class Start(Row, frozen=True):
    """The revision after which a retained history has every change.

    It is complete from log time ``time_ms`` and from Unix time ``unix_ms`` on. A start whose Unix
    time is unknown has 0, until it gets the time of the next stamped batch.
    """

    revision: int
    time_ms: int
    unix_ms: int
    reason: StartReason


# --- History, leases and views ------------------------------------------------------------


class Lease(Struct, gc=False, eq=False):
    """A lease and its attached keys. Only :mod:`kvorum.mvcc.leases.live_leases` may modify it.

    It expires when log time reaches ``deadline_ms``: the time of its grant or last renewal plus
    ``ttl_ms``. The garbage collector tracks neither a lease nor its tuple of sorted keys, so a
    full collection takes no longer with a million of them.

    ``owner`` is the name of the user that granted it. It is "" for an anonymous client, for a key's
    own TTL, and for a lease from before format level 12.
    """

    id: str
    ttl_ms: int
    deadline_ms: int
    owner: str = ""
    attached: tuple[bytes, ...] | OrderedKeys[bytes] = ()

    @property
    def key_count(self) -> int:
        return len(self.attached)

    def keys(self, limit: int) -> tuple[bytes, ...]:
        """Return the first ``limit`` attached keys, in order."""
        return tuple(islice(self.attached, limit))

    def __iter__(self) -> Iterator[bytes]:
        """Iterate over the attached keys in order. They must not change meanwhile."""
        return iter(self.attached)

    @property
    def span(self) -> KeyRange:
        """The smallest range that contains all attached keys. There must be at least one."""
        keys = self.attached
        if isinstance(keys, OrderedKeys):
            return KeyRange(keys.first(), keys.last() + b"\0")
        return KeyRange(keys[0], keys[-1] + b"\0")


class Change(Struct, frozen=True, gc=False):
    """An entry in a key's history: a put, or a delete if ``record`` is None.

    ``time_ms`` is the log time, or None if the revision has been compacted. Only the sources in
    :mod:`kvorum.mvcc.history.history_sources` set ``attribution``.
    """

    revision: int
    record: Record | None
    time_ms: int | None
    attribution: Attribution | None = None


def implicit_lease_id(revision: int, number: int = 0) -> str:
    """Return the ID of the ``number``-th implicit lease created at this revision.

    The store creates an implicit lease for each key that is put with a TTL.
    """
    return f"{IMPLICIT_PREFIX}{revision:x}" + (f"-{number:x}" if number else "")


def is_implicit(lease_id: str) -> bool:
    """Return whether a lease is implicit. Such a lease is removed with its last key."""
    return lease_id.startswith(IMPLICIT_PREFIX)


class StoreView(Struct, eq=False):
    """A point-in-time view of a store's records and history, which can be read once."""

    records: FrozenMap[bytes, Record]
    events: Iterator[tuple[Event, int]]
    compacted_revision: int
