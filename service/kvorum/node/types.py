"""What somebody asks of a node, and from where, as the audit log names it."""

from asyncio import Future
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from typing import Final, Generic, Protocol, TypeVar

from msgspec import Struct

from kvorum.errors import NoLeader
from kvorum.mvcc.commands import Change as UserChange
from kvorum.mvcc.types import Change, KeyRange, Level, RangePage, Record
from kvorum.raft import membership
from kvorum.tls.peer_certificate import PeerCertificate

# --- asked

ADDRESS: Final[ContextVar[str | None]] = ContextVar("kvorum.address", default=None)
"""Where the request comes from that is being served: the authenticator sets it.

None: the node does something by itself, such as looking again at requests that wait.
"""


class Action(Struct, frozen=True):
    """An ``operation`` on a ``subject`` or on ``keys``; or a ``change`` of users that says it."""

    operation: str = ""
    subject: str = ""
    keys: KeyRange | None = None
    change: UserChange | None = None


def member_change(change: membership.Change) -> Action:
    subject = str(getattr(change, "address", "") or getattr(change, "node", ""))
    return Action(f"member{type(change).__name__}", subject)


# --- read_results:
# What a read gives back: plain values, no references into a node's insides.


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


T_contra = TypeVar("T_contra", contravariant=True)


class Waiter(Protocol[T_contra]):
    """Gets one result or one error, on the event loop and in the middle of other work.

    So neither may raise nor take long. A :class:`~asyncio.Future` is one.
    """

    def done(self) -> bool:
        """It has got one, or wants none any more."""
        ...

    def set_result(self, result: T_contra, /) -> None: ...

    def set_exception(self, error: Exception, /) -> None: ...


# --- Queries --------------------------------------------------------------------------

_Result = TypeVar("_Result")


class Query(Struct, Generic[_Result], frozen=True, kw_only=True):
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


class HistoryQuery(Query[KeyHistory], frozen=True):
    """A read of a key's last ``limit`` changes below revision ``before`` (0: no upper bound)."""

    request_id: str
    key: bytes
    before: int
    limit: int


class DirectoryQuery(Query[LevelRead], frozen=True):
    """A listing of the keys and folders directly below ``prefix``, from ``start`` on."""

    request_id: str
    prefix: bytes
    delimiter: bytes
    start: bytes
    limit: int | None
    value_bytes_max: int | None = None


class CountQuery(Query[tuple[Iterator[int | None], KeyCount]], frozen=True):
    """The start of a count of the keys in a range.

    Its result is an iterator that yields None until it has the count, and a ``KeyCount`` that
    lacks only that number.
    """

    request_id: str
    keys: KeyRange


# --- beginning:
# When what a node has may be told to clients, and new watches may begin behind it.


class Leadership(Protocol):
    """As the store's node sees it."""

    @property
    def leader_id(self) -> str:
        """Empty while none is known."""
        ...


class Store(Protocol):
    """What is to be read or watched."""

    def catch_up(self) -> "Future[None]": ...

    def staleness(self) -> Staleness: ...

    def leadership(self) -> Leadership: ...


def is_present(store: Store) -> bool:
    """Whether its state is no older than a follower's may be.

    A node starts with its last snapshot and its log, and others may have gone on long since, also
    if it hears no leader. So it has to be level with one once.
    """
    return store.staleness().behind_ms is not None


async def reach_present(store: Store) -> None:
    """A watch that is opened then tells nothing that was acknowledged before the call.

    Without a leader nobody can say what was: the watch begins behind what this node has. Raises
    ``NoLeader`` if that is or may be old, and any other ``Rejected``.
    """
    try:
        await store.catch_up()
    except NoLeader:
        if store.leadership().leader_id or not is_present(store):
            raise


# --- identity:
# Who asks.


class Identity(Struct, frozen=True):
    """Who it is, and by what; it ends with that."""

    user: int  # its number
    generation: int = 0  # of the password; 0: it was not by password
    token: str = ""  # its id
    digest: bytes = b""  # of the token's secret
    certificate: PeerCertificate | None = None

    @property
    def via(self) -> str:
        """For people."""
        if self.token:
            return f"token {self.token}"
        return "password" if self.generation else "certificate"
