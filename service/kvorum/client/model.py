"""Immutable result types of the client's operations."""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, ClassVar, Literal, Protocol

from msgspec import Struct, field
from msgspec.json import Decoder

JSON_TYPE = "application/json"

_decode = Decoder().decode


class TypedDictionary(Protocol):
    """A protocol that matches any ``TypedDict``, which type checkers do not treat as a mapping."""

    __required_keys__: ClassVar[frozenset[str]]
    __optional_keys__: ClassVar[frozenset[str]]


type Json = bool | int | float | str | Sequence[Json] | Mapping[str, Json] | TypedDictionary | None
"""A value that ``put`` stores as JSON. ``bytes`` are stored unchanged instead."""

type Duration = float | timedelta
"""A number of seconds, or a ``timedelta``."""

MISSING: Any = sentinel("MISSING")
"""Marks an argument that was not given."""


class Leased(Protocol):
    """An object with a lease ID, such as the result of :meth:`kvorum.client.Client.lease`."""

    id: str


class KeyValue(Struct, frozen=True, gc=False):
    """A key with its value and metadata.

    Attributes:
        key: The key.
        raw: The stored bytes: JSON text, or data of another ``content_type``. Empty after a
            ``keys_only`` read.
        create_revision: The revision at which the key was created.
        mod_revision: The revision of the last write to the key.
        version: The number of writes since the key was created, starting at 1.
        lease: The ID of the lease that the key is attached to, or "".
        content_type: The media type of the value. Not meaningful after a ``keys_only`` read.
        key_bytes: The exact key if it is not valid UTF-8, otherwise None. Only etcd clients can
            create or address such a key; ``key`` is then for display only.
    """

    key: str
    raw: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: str = ""
    content_type: str = JSON_TYPE
    key_bytes: bytes | None = None

    @property
    def is_json(self) -> bool:
        """Whether the value is stored as JSON."""
        return self.content_type == JSON_TYPE

    @property
    def value(self) -> Any:
        """The decoded JSON value, or the raw bytes for any other content type.

        Raises ``ValueError`` after a ``keys_only`` read.
        """
        if self.content_type != JSON_TYPE:
            return self.raw
        if not self.raw:
            raise ValueError(f"the value of {self.key!r} was not fetched (keys_only=True)")
        try:
            return _decode(self.raw)
        except ValueError, RecursionError:  # msgspec rejects 1e999 and lone surrogates.
            return json.loads(self.raw)


class Written(Struct, frozen=True):
    """The result of a write that is committed and durable on a majority of voters.

    Attributes:
        revision: The revision that the write created, or the current one if it changed nothing.
        request_id: The ID under which the write was applied.
        changed: False if a delete with ``missing_ok=True`` found no key.
        previous: The key before the write, if it was requested and the key existed. After a replay
            it may have been compacted; accessing it then raises ``ClientError``.
        replayed: Whether this is the stored result of an earlier request with the same
            ``request_id``. If so, nothing was written this time.
        unchecked: Whether it was stored although an application that validates these keys has not
            answered in time, or could not check them.
    """

    revision: int
    request_id: str
    changed: bool = True
    previous: KeyValue | None = None
    replayed: bool = False
    unchecked: bool = False


class BatchResult(Struct, frozen=True):
    """The result of a batch. ``changed`` is the number of keys that were put or deleted.

    The other fields are described in :class:`Written`.
    """

    revision: int
    request_id: str
    changed: int
    replayed: bool = False
    unchecked: bool = False


class RangeDeleted(Struct, frozen=True):
    """The result of a range delete.

    ``deleted`` is the number of deleted keys. ``more`` is true if ``limit`` left keys in the range.
    The other fields are described in :class:`Written`.
    """

    revision: int
    request_id: str
    deleted: int
    more: bool
    replayed: bool = False
    unchecked: bool = False


class Page[T](Struct, frozen=True):
    """One page of a listing. ``cursor`` is empty on the last page.

    Key ranges also set ``revision``, at which the keys were read, and ``size_bytes``, the size of
    the response.
    """

    items: tuple[T, ...]
    cursor: str = ""
    revision: int = 0
    size_bytes: int = 0


class OpResult(Struct, frozen=True):
    """The result of one operation in a transaction.

    A get sets ``items``, and ``more`` if its limit cut them short. A delete sets ``deleted``.
    """

    items: tuple[KeyValue, ...] = ()
    more: bool = False
    deleted: int = 0

    @property
    def item(self) -> KeyValue | None:
        """The first key that a get found, or None."""
        return self.items[0] if self.items else None


class TxnResult(Struct, frozen=True):
    """The result of a transaction. It is truthy if all comparisons held.

    ``results`` has one entry per operation of the branch that ran, in order. Accessing it raises
    ``ClientError`` if a ``get_range`` without a limit selected more than 100 keys, if the results
    exceeded 64 MiB, or if this is a replay and the revision has been compacted. The other fields
    are described in :class:`Written`.
    """

    succeeded: bool
    revision: int
    request_id: str
    results: tuple[OpResult, ...] = ()
    replayed: bool = False
    unchecked: bool = False

    def __bool__(self) -> bool:
        return self.succeeded


class Outcome(Struct, frozen=True):
    """The recorded result of a write, looked up by its request ID.

    Attributes:
        found: False if the write has not been applied so far, or its record has expired.
        success: Whether the write succeeded. False for a transaction that ran ``otherwise``.
        message: The node's description of the result.
        revision: The revision that the write created or saw.
        changed: The number of keys put or deleted, by either branch of a transaction. None if no
            write was found.
    """

    found: bool
    success: bool
    message: str
    revision: int = 0
    changed: int | None = None


type Author = Literal["user", "admin", "anonymous", "expiry"]
"""Who made a change: a user, the admin socket, an unauthenticated client, or a lease's expiry."""


class PastChange(Struct, frozen=True):
    """A change in the history.

    Attributes:
        revision: The revision of the change. A transaction's changes share one.
        key: The key.
        old: The key before the change, or None if it was created.
        new: The key after the change, or None if it was deleted.
        time: The leader's clock at the change, in UTC. None below format level 10.
        author: The kind of its author. None below format level 10.
        user: The name of the user if ``author`` is "user", otherwise None.
        changeset: The number of the changeset that the change is in.
        message: The message of that changeset, or None.
    """

    revision: int
    key: str
    old: KeyValue | None
    new: KeyValue | None
    time: datetime | None = None
    author: Author | None = None
    user: str | None = None
    changeset: int = 0
    message: str | None = None


class KeptKey(Struct, frozen=True):
    """A key that a revert has left alone, because it has changed since the changeset.

    Attributes:
        key: The key.
        author: The kind of the author of its last change, or None if the history lacks it.
        user: The name of the user if ``author`` is "user", otherwise None.
    """

    key: str
    author: Author | None
    user: str | None


class Reverted(Struct, frozen=True):
    """The result of a revert.

    Attributes:
        changeset: The revert's own changeset, or 0 if it wrote nothing.
        reverted: The number of keys that returned to their earlier state.
        unchanged: The number of keys that were in that state already.
        kept: The keys that have changed since, and were left alone.
        lease_ended: The keys that could not be restored, because their earlier lease is gone.
            If there are any, the revert is incomplete.
        locks: The entries of locks and elections, which a revert never writes.
        expired: The keys that stay missing, because they would have expired by now.
    """

    changeset: int
    reverted: int
    unchanged: int
    kept: tuple[KeptKey, ...]
    lease_ended: tuple[str, ...]
    locks: tuple[str, ...] = ()
    expired: tuple[str, ...] = ()


class PrefixQuota(Struct, frozen=True, rename="camel"):
    """A prefix whose size is limited.

    Attributes:
        prefix: The prefix.
        bytes_max: The quota.
        size_bytes: What its keys count toward the quota.
        keys: The number of its keys.
        is_counting: Whether the sizes still lack some keys, just after the quota was set.
        lock_bytes: The size of the locks and elections whose names start with the prefix, which the
            quota limits separately. None below format level 13.
        warning: Says that one of the sizes is at or near the quota, or is empty.
    """

    prefix: str
    bytes_max: int
    size_bytes: int
    keys: int
    is_counting: bool
    lock_bytes: int | None = None
    warning: str = ""


class RetainedPrefix(Struct, frozen=True, rename="camel"):
    """A prefix that keeps its own history.

    Attributes:
        prefix: The prefix.
        bytes_max: The budget, beyond which the oldest changes are dropped.
        age_seconds_max: The age beyond which changes are dropped, or None without a limit.
        size_bytes: The part of the budget that is used.
        changes: The number of retained changes.
        oldest_revision: The history has every change after this revision.
        oldest_time_ms: The Unix time from which the history is complete, or None if it is unknown.
        start_reason: What last moved the start: "declared", "age", "budget", "forget" or "restore".
        is_short: Whether the budget has moved the start to less than a day ago.
    """

    prefix: str
    bytes_max: int
    age_seconds_max: int | None
    size_bytes: int
    changes: int
    oldest_revision: int
    oldest_time_ms: int | None
    start_reason: str
    is_short: bool


class DiscardedChanges(Struct, frozen=True, rename="camel"):
    """The oldest retained changes of a prefix, up to and including ``until_revision``.

    ``until_revision`` and its Unix time ``until_time_ms`` are None if ``changes`` is 0.
    """

    changes: int
    size_bytes: int
    until_revision: int | None
    until_time_ms: int | None


class RetentionResult(Struct, frozen=True, rename="camel"):
    """The result of a change to retention.

    Attributes:
        revision: The store's revision.
        retention: The prefix's retention afterwards, or before it in a dry run. None without one.
        discards: In a dry run, the retained changes that would be lost.
        compacted_revision: After ``forget``, the revision to which the store is compacted.
        discarded_revisions: In a dry run of ``forget``, how many revisions would be compacted.
    """

    revision: int
    retention: RetainedPrefix | None = None
    discards: DiscardedChanges | None = None
    compacted_revision: int | None = None
    discarded_revisions: int | None = None


class Event(Struct, frozen=True):
    """A change to one key. ``item`` is the new state of the key, or None if it was deleted.

    ``previous`` is the state before the change, if it was requested and the key existed.
    """

    key: str
    item: KeyValue | None
    previous: KeyValue | None = None

    @property
    def is_delete(self) -> bool:
        """Whether the key was deleted."""
        return self.item is None


class Change(Struct, frozen=True):
    """All events that one revision caused in the watched range, in the order they were written.

    ``changeset`` is the changeset that the revision continues, or 0 if it starts one.
    """

    revision: int
    events: tuple[Event, ...]
    changeset: int = 0


class LeaseInfo(Struct, frozen=True):
    """The state of a lease at the time of the response.

    ``keys`` is filled only on request. ``owner`` is the user that granted it, or "" if that is
    unknown or anonymous. The result of a grant or a keep-alive has no owner, and no ``key_count``.
    """

    id: str
    ttl_s: float
    remaining_s: float = 0.0
    key_count: int = 0
    keys: tuple[str, ...] = ()
    owner: str = ""


class Claim(Struct, frozen=True):
    """An entry in the queue of a lock or an election. The entry at ``position`` 0 is the holder.

    ``token`` is a fencing token. It increases from holder to holder, so a protected resource can
    reject requests from an earlier holder.
    """

    lease: str
    token: int = 0
    value: Any = None
    position: int = 0
    held: bool = False


class ClaimQueue(Struct, frozen=True):
    """The holder of a lock or leader of an election (None if there is none), and the waiters.

    ``queue`` is in order. ``more`` is true if there are more waiters than it lists.
    """

    name: str
    holder: Claim | None
    queue: tuple[Claim, ...] = ()
    more: bool = False


class Acquisition(Struct, frozen=True):
    """A holder or a waiter. ``preview`` is the start of its value, as JSON text."""

    lease: str
    token: int
    preview: str


class HeldQueue(Struct, frozen=True):
    """A lock, semaphore or election. ``waiters`` has the first 20, and ``waiting`` counts all."""

    kind: Literal["lock", "semaphore", "election"]
    name: str
    holders: tuple[Acquisition, ...]
    waiters: tuple[Acquisition, ...]
    waiting: int


class Observation(Struct, frozen=True):
    """The current leader of an election, or None if there is none."""

    leader: Claim | None


class NodeStatus(Struct, frozen=True):
    """The status that one endpoint reports, or in ``error`` the reason why it reported none.

    ``info`` and ``store`` are the unmodified objects from ``GET /cluster/info``.
    """

    endpoint: str
    error: str = ""
    is_leader: bool = False
    leader_id: str = ""
    info: Mapping[str, Any] = {}
    store: Mapping[str, Any] = {}

    @property
    def is_reachable(self) -> bool:
        """Whether the endpoint returned its status."""
        return not self.error


class Member(Struct, frozen=True, rename="camel"):
    """A cluster member. Only the leader reports ``active``, ``match_index`` and ``lag``."""

    id: str
    name: str
    address: str
    role: str
    is_leader: bool
    active: bool | None = None
    match_index: int | None = None
    lag: int | None = None


class Members(Struct, frozen=True, rename="camel"):
    """The cluster membership as the responding node sees it.

    After an add or a promote, ``member`` is the affected member. ``margin`` is how many voters can
    fail while the others can still elect a leader, or None if the node does not know.
    """

    cluster_id: str
    index: int
    is_joint: bool
    members: tuple[Member, ...]
    is_leader: bool = False
    leader_id: str = ""
    member: Member | None = None
    margin: int | None = None


# --- Users, roles and tokens -----------------------------------------------------------------

type Access = Literal["read", "write", "both"]
type UsersModeName = Literal["off", "optional", "on"]


class Permission(Struct, frozen=True, omit_defaults=True):
    """Access to one ``key``, all keys with a ``prefix``, or the keys from ``start`` to ``end``.

    ``end`` is exclusive. If it is None, the range has no upper bound.
    """

    access: Access
    key: str | None = None
    prefix: str | None = None
    start: str | None = None
    end: str | None = None


class User(Struct, frozen=True, rename="camel", omit_defaults=True):
    """A user. A user without a password authenticates with a token or a client certificate."""

    name: str
    roles: tuple[str, ...]
    has_password: bool
    request_id: str = ""


class Role(Struct, frozen=True, rename="camel", omit_defaults=True):
    """A role. ``is_fixed`` marks a built-in role, which grants more than access to keys."""

    name: str
    permissions: tuple[Permission, ...]
    is_fixed: bool
    request_id: str = ""


class UserChange(Struct, frozen=True, rename="camel", omit_defaults=True):
    """The result of a change to users, roles or tokens.

    After revoking tokens, ``ended`` is their number, or None if the node did not report it.
    """

    request_id: str
    ended: int | None = None


class NewToken(Struct, frozen=True, rename="camel", omit_defaults=True):
    """A new or rotated token. ``text`` is its secret, which cannot be retrieved again.

    ``ends_in_s`` is the time until it expires. It is None if the token never expires, or expires
    only after a period without use.
    """

    id: str
    text: str = field(name="token")
    user: str = ""
    request_id: str = ""
    ends_in_s: float | None = field(default=None, name="endsInSeconds")


class Token(Struct, frozen=True, rename="camel", omit_defaults=True):
    """A token's metadata, without its secret. Times are in seconds.

    ``is_login`` marks a login token, which expires after a period without use. ``ends_in_s`` is
    None if the token has no fixed expiry, and ``unused_s`` is None if it was never used.
    ``has_two_secrets`` is true during the overlap after a rotation.
    """

    id: str
    user: str
    name: str
    is_login: bool
    age_s: float = field(name="ageSeconds")
    ends_in_s: float | None = field(default=None, name="endsInSeconds")
    unused_s: float | None = field(default=None, name="unusedSeconds")
    has_two_secrets: bool = False


class Me(Struct, frozen=True, omit_defaults=True):
    """The client's identity and permissions.

    ``user`` is empty if the client is anonymous or authentication is disabled.
    """

    mode: UsersModeName
    roles: tuple[str, ...]
    permissions: tuple[Permission, ...]
    user: str = ""


class Visitor(Struct, frozen=True, omit_defaults=True):
    """A client that would be rejected if authentication were enforced.

    ``user`` is the name that it presented, if any. ``last_seen_s`` is the time since its last
    request.
    """

    address: str
    reason: str
    requests: int
    last_seen_s: float = field(name="lastSeenSeconds")
    user: str = ""


class UsersMode(Struct, frozen=True, rename="camel"):
    """The authentication mode, the number of users, and this node's unauthenticated clients.

    ``has_open_peers`` is true if other machines can use the peer port without a secret or a
    certificate, which bypasses client authentication.
    """

    mode: UsersModeName
    users: int
    has_open_peers: bool
    visitors: tuple[Visitor, ...]
