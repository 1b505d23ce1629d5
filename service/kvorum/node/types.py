"""The types that front ends exchange with a node: callers, queries and results.

They are separate from the modules that use them because mypyc cannot compile msgspec Structs.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import Final, NamedTuple, Protocol

from msgspec import Struct

from kvorum.mvcc.commands import Change as UserChange
from kvorum.mvcc.types import (
    Attribution,
    AuthorKind,
    Change,
    Event,
    KeyRange,
    Label,
    Level,
    RangePage,
    Record,
)
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.raft import membership
from kvorum.schemas.retention import RetentionItem

# --- Callers and actions --------------------------------------------------------------

ADDRESS: Final[ContextVar[str | None]] = ContextVar("kvorum.address", default=None)
"""The client address of the current request, which the authenticator sets if auditing is on.

It is None for the node's own work, such as rechecking pending requests.
"""

ATTEMPT: Final[ContextVar[tuple[str, int] | None]] = ContextVar("kvorum.attempt", default=None)
"""The current request's id, and a log index that its client knew before it first used that id.

It is None unless the client sent both. See :mod:`kvorum.node.kv.writes`.
"""


class OidcToken(Protocol):
    """A verified token of the OIDC issuer."""

    @property
    def subject(self) -> str: ...

    @property
    def left_s(self) -> float:
        """The time for which the token is still valid, or 0."""


class Identity(Struct, frozen=True):
    """An authenticated user and the credential that was used."""

    user: int  # the user's number
    generation: int = 0  # the password's generation, or 0 for other credentials
    token: str = ""  # the token's id
    digest: bytes = b""  # the hash of the token's secret
    certificate: PeerCertificate | None = None
    oidc: OidcToken | None = None

    @property
    def via(self) -> str:
        """How the user authenticated, as the audit log shows it."""
        if self.token:
            return f"token {self.token}"
        if self.oidc is not None:
            return f"oidc {self.oidc.subject}"
        return "password" if self.generation else "certificate"


class Action(Struct, frozen=True):
    """An operation on a ``subject`` or on ``keys``, or a ``change`` of users, for the audit log."""

    operation: str = ""
    subject: str = ""
    keys: KeyRange | None = None
    change: UserChange | None = None


def member_change(change: membership.Change) -> Action:
    """Describe a membership change for the audit log."""
    subject = " to ".join(
        getattr(change, name) for name in ("node", "address") if hasattr(change, name)
    )
    return Action(f"member{type(change).__name__}", subject)


# --- Results --------------------------------------------------------------------------


class Staleness(Struct, frozen=True, gc=False):
    """How far a stale read may lag behind the cluster.

    ``last_contact_ms`` is the time since this node heard from a leader: 0 on the leader, and None
    if it has not since it started. The read includes everything that was committed ``behind_ms``
    ago; None means that this is not known yet.
    """

    last_contact_ms: int | None
    applied_index: int
    commit_index: int
    behind_ms: int | None = None


class ReadResult(Struct, frozen=True, gc=False):
    """The result of reading one key. ``record`` is None if it does not exist at ``revision``."""

    request_id: str
    record: Record | None
    revision: int  # the store's revision at the read
    staleness: Staleness | None = None  # for stale reads only


class KeyRead(Struct, frozen=True, gc=False):
    """One page of a range, at ``page.revision``.

    ``staleness`` is set for stale reads. ``count`` is the size of the whole range, and is set if
    the query had an offset.
    """

    request_id: str
    page: RangePage
    staleness: Staleness | None = None
    count: int | None = None


class Reach(Struct, frozen=True):
    """How far back the history of a selection of keys reaches.

    It has all changes after ``oldest_revision``, and all from ``oldest_unix_ms`` on (0 if unknown).
    ``retention`` is the declaration that contains the selection. ``other_prefixes`` are the
    declarations that only overlap it, and may reach further back.
    """

    oldest_revision: int
    oldest_unix_ms: int
    retention: RetentionItem | None
    other_prefixes: Sequence[str]


class KeyHistory(Struct, frozen=True):
    """The changes of a key, newest first, and their ages in milliseconds where they are known."""

    request_id: str
    changes: Sequence[Change]
    ages_ms: Sequence[int | None]
    revision: int  # the store's current revision
    reach: Reach
    staleness: Staleness | None = None
    labels: Mapping[int, Label] = {}  # by revision; none for a change older than the history


class Age(NamedTuple):
    """The bounds of the time since a revision. ``max_ms`` is None if it is unknown."""

    min_ms: int
    max_ms: int | None


class HistoryPosition(NamedTuple):
    """A revision, and a position among its events."""

    revision: int
    ordinal: int


class ChangesRead(Struct, frozen=True):
    """One page of a range's changes, newest revision first. The next page starts at ``rest``."""

    changes: Sequence[tuple[Event, Age, Attribution | None]]
    rest: HistoryPosition | None
    revision: int  # the store's current revision
    reach: Reach
    oldest_age_ms: int  # a lower bound
    staleness: Staleness | None = None
    labels: Mapping[int, Label] = {}  # by revision
    is_complete: bool = True  # The history has every change of the selected changeset.
    hidden: int = 0  # the changeset's changes that this page omits for lack of permission


class Totals(NamedTuple):
    """The numbers of a changeset's changes, by kind. ``unchanged`` writes kept their values."""

    added: int = 0
    changed: int = 0
    deleted: int = 0
    unchanged: int = 0


class Walk(NamedTuple):
    """A position within a changeset, and its totals so far if it is being counted."""

    revision: int
    ordinal: int
    totals: Totals | None


class ChangesetsPosition(NamedTuple):
    """A change in the history, and the unfinished walk over its changeset, if any."""

    revision: int = 0
    ordinal: int = 0
    walk: Walk | None = None


class ChangesetsRead(Struct, frozen=True):
    """One page of changesets. ``oldest`` has a change of each, in the order of ``totals``."""

    oldest: ChangesRead
    totals: Sequence[Totals]
    rest: ChangesetsPosition | None


class LevelRead(Struct, frozen=True, gc=False):
    """One page of a directory listing, at the current revision."""

    request_id: str
    level: Level
    staleness: Staleness | None = None


class KeyCount(Struct, frozen=True, gc=False):
    """The number of keys in a range at ``revision``."""

    request_id: str
    count: int
    revision: int
    staleness: Staleness | None = None


class LeaseView(Struct, frozen=True, gc=False):
    """A lease, with its remaining TTL by this node's log time and its keys in order."""

    id: str
    ttl_ms: int
    remaining_ms: int
    key_count: int
    keys: tuple[bytes, ...] = ()
    owner: str = ""


# --- Queries --------------------------------------------------------------------------


class Query[Result](Struct, frozen=True, kw_only=True):
    """A read of the store, typed by its result.

    ``revision`` selects a past revision; 0 means the current one. A ``stale`` query is served from
    local state without contacting the leader.
    """

    revision: int = 0
    stale: bool = False


class KeyQuery(Query[ReadResult], frozen=True):
    """A read of one key.

    ``is_awaited`` means that the client will fetch the result later by its request id, so ordinary
    reads must not evict it from the cache.
    """

    request_id: str
    key: bytes
    is_awaited: bool = False


class RangeQuery(Query[KeyRead], frozen=True):
    """A read of at most ``limit`` keys of a range, in key order."""

    request_id: str
    keys: KeyRange
    limit: int
    reverse: bool = False
    offset: int | None = None  # Skip this many keys, counted at the current revision.
    containing: bytes = b""  # Return only keys that contain this.
    value_bytes_max: int | None = None  # The response will show only this much of each value.
    ignore_case: bool = False  # Applies to ``containing``.


class HistoryQuery(Query[KeyHistory], frozen=True):
    """A read of a key's last ``limit`` changes below revision ``before`` (0: no upper bound).

    Without ``is_retained``, it ignores declarations, as etcd's API must.
    """

    request_id: str
    key: bytes
    before: int
    limit: int
    is_retained: bool = True


class HistoryFilter(Struct, frozen=True):
    """The conditions that a listed change must meet. Both times are inclusive Unix times.

    ``message`` is a part of its message, regardless of case and of the kind of white space.
    """

    author: AuthorKind | None = None
    user: str = ""
    message: str = ""
    since_ms: int | None = None
    until_ms: int | None = None


UNFILTERED: Final = HistoryFilter()


class ChangesQuery(Query[ChangesRead], frozen=True):
    """A read of a range's changes, backward from position ``ordinal`` of ``revision``.

    ``changeset`` limits it to that changeset. If the range is then all keys, it needs no
    permission, and omits the keys that the caller may not read.
    """

    keys: KeyRange
    limit: int
    ordinal: int = 0
    value_bytes_max: int | None = None
    changeset: int = 0
    wanted: HistoryFilter = UNFILTERED


class ChangesetsQuery(Query[ChangesetsRead], frozen=True):
    """A read of the changesets that changed a range. The fields are as in :class:`ChangesQuery`.

    ``revision`` is the newest one that ``start`` refers to.
    """

    keys: KeyRange
    limit: int
    start: ChangesetsPosition
    value_bytes_max: int | None = None
    changeset: int = 0
    wanted: HistoryFilter = UNFILTERED


class PastKeysQuery(Query[KeyRead], frozen=True):
    """A read of a range's keys from ``first`` on at ``revision``, from the range's history."""

    request_id: str
    keys: KeyRange
    limit: int
    first: bytes = b""
    value_bytes_max: int | None = None


class DirectoryQuery(Query[LevelRead], frozen=True):
    """A listing of the keys and folders directly below ``prefix``, from ``start`` on."""

    request_id: str
    prefix: bytes
    delimiter: bytes
    start: bytes
    limit: int | None
    value_bytes_max: int | None = None


class CountQuery(Query[tuple[Iterator[int | None], KeyCount]], frozen=True):
    """A query that counts the keys in a range incrementally.

    Its result is an iterator that yields None until it has the count, and a ``KeyCount`` that
    lacks only that number.
    """

    request_id: str
    keys: KeyRange
