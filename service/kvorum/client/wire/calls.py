"""Functions that build the :class:`~kvorum.client.request.Call` of each REST operation.

The private Structs describe the response bodies. The public methods in ``aio`` document the
semantics of each operation. Nothing here performs I/O.
"""

from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from functools import cache
from types import GenericAlias
from typing import Any, NoReturn, TypedDict, cast

from msgspec import NODEFAULT, UNSET, Raw, Struct, UnsetType, defstruct
from msgspec.structs import replace

from kvorum.client.errors import (
    ClientError,
    Conflict,
    InvalidRequest,
    NotFound,
    Taken,
    ValueMismatch,
)
from kvorum.client.model import (
    BatchResult,
    Claim,
    ClaimQueue,
    Duration,
    Json,
    KeyValue,
    Leased,
    LeaseInfo,
    Members,
    NewToken,
    NodeStatus,
    OpResult,
    Outcome,
    Page,
    RangeDeleted,
    TxnResult,
    UserChange,
    Written,
)
from kvorum.client.request import (
    Call,
    Query,
    Response,
    WireKeyValue,
    decoded,
    encode,
    explicit_selector,
    flag,
    json_text,
    put_fields,
    quoted,
    selector,
    to_seconds,
    to_text,
    write_id,
)
from kvorum.client.txn import Comparison, Get, Operation, Write, many_of
from kvorum.client.wire.key_pages import PAGE_HEADERS, read_page
from kvorum.schemas.lock_keys import Kind, QueueName


def reader[T](shape: type[T]) -> Callable[[Response], T]:
    """Return a function that decodes a response body as ``shape``."""
    return lambda response: decoded(response, shape)


@cache
def _field(name: str, kind: Any, default: object = NODEFAULT) -> Callable[[Response], Any]:
    """Return a function that decodes one field of a response body."""
    shape = defstruct(name, [(name, kind, default)])
    return lambda response: getattr(decoded(response, shape), name)


def write_call[T](
    operation: str,
    method: str,
    path: str,
    read: Callable[[Response], T],
    body: Mapping[str, object] | None = None,
    *,
    request_id: str | None = None,
    **options: Any,
) -> Call[T]:
    """Build a write with a request ID, so that it is applied at most once despite retries.

    An empty ``request_id`` is generated. None does the same, and also means that the public method
    does not accept an ID. ``options`` are further fields of the call.
    """
    content = None if body is None else encode(body)
    return Call(
        operation,
        method,
        path,
        read,
        content=content,
        request_id=write_id(request_id),
        takes_request_id=request_id is not None,
        **options,
    )


# --- Keys ------------------------------------------------------------------------------------


class _Written(Struct, rename="camel"):
    revision: int
    request_id: str
    previous: WireKeyValue | UnsetType | None = UNSET


class _WrittenWithoutPrevious(Written, frozen=True):
    """A replayed result whose previous value was compacted. Accessing ``previous`` raises."""

    @property  # type: ignore[misc]  # overrides a field
    def previous(self) -> NoReturn:
        raise ClientError(
            "the write was applied, but the key's previous value is no longer available"
        )


def key_path(key: str) -> str:
    return f"/key/{quoted(key, 'key')}"


class ReadOptions(TypedDict, total=False):
    """The keyword arguments of ``Client.get``."""

    revision: int
    stale: bool
    timeout_s: Duration | None


def get(key: str, *, revision: int = 0, stale: bool = False) -> Call[KeyValue]:
    """Build a read of one key. Revision 0 means the current revision."""

    def read(response: Response) -> KeyValue:
        return decoded(response, WireKeyValue).item(key)

    path = key_path(key)
    return read_call("get", path, read, revision=revision, stale=stale, is_joinable=not revision)


def find(key: str) -> Call[KeyValue | None]:
    """Build a read of one key, whose result is None if it does not exist."""

    def missing(error: ClientError) -> None:
        if not isinstance(error, NotFound):
            raise error

    return Call("get", "GET", key_path(key), get(key).read, is_joinable=True, on_error=missing)


def read_call[T](
    operation: str,
    path: str,
    read: Callable[[Response], T],
    query: Query = (),
    *,
    revision: int = 0,
    stale: bool = False,
    is_joinable: bool = False,
) -> Call[T]:
    """Build a read, which is linearizable unless ``stale`` is set."""
    if revision:
        query += (("revision", str(revision)),)
    if stale:
        query += (("consistency", "stale"),)
    return Call(
        operation, "GET", path, read, query, prefers_leader=not stale, is_joinable=is_joinable
    )


def put(
    key: str,
    value: object,
    *,
    content_type: str = "",
    ttl_s: Duration | None = None,
    lease: Leased | str = "",
    if_revision: int | None = None,
    if_absent: bool = False,
    previous: bool = False,
    request_id: str = "",
) -> Call[Written]:
    """Build a put. It uses POST because proxies retry a PUT, and report only the last attempt."""
    return write_call(
        "put",
        "POST",
        key_path(key),
        _read_written(key, previous=previous),
        put_fields(value, content_type, ttl_s, lease),
        query=flag("previous", previous),
        headers=_conditions(if_revision, if_absent),
        is_joinable=not previous,
        request_id=request_id,
    )


def delete(
    key: str, if_revision: int | None, missing_ok: bool, previous: bool, request_id: str
) -> Call[Written]:
    return write_call(
        "delete",
        "DELETE",
        key_path(key),
        _read_written(key, previous=previous),
        query=flag("previous", previous),
        headers=_conditions(if_revision, if_absent=False),
        is_joinable=not previous,
        request_id=request_id,
        on_error=_ignore_missing if missing_ok else None,
    )


def cas(key: str, old: object, new: object, *, request_id: str = "") -> Call[Written]:
    """Build a compare-and-swap that sets ``key`` to ``new`` if its value is ``old``."""
    body = {"oldValue": Raw(json_text(old)), "newValue": Raw(json_text(new))}
    read = _read_written(key)
    return write_call(
        "cas", "PATCH", key_path(key), read, body, request_id=request_id, is_joinable=True
    )


def increment(
    key: str, by: int, *, ttl_s: Duration | None = None, request_id: str = ""
) -> Call[int]:
    """Build an atomic addition to an integer value. Its result is the new value."""
    if type(by) is not int:
        raise InvalidRequest(f"by must be an integer, not {by!r}")
    read = _field("value", int)
    path = f"/increment/{quoted(key, 'key')}"
    query: Query = (("by", str(by)),)
    if ttl_s is not None:
        query += (("ttlSeconds", str(to_seconds(ttl_s))),)
    return write_call("increment", "POST", path, read, query=query, request_id=request_id)


def _conditions(if_revision: int | None, if_absent: bool) -> Query:
    """Return the If-Match or If-None-Match header of a conditional write (RFC 9110 §13.1)."""
    if if_revision is not None and if_absent:
        raise InvalidRequest("if_revision and if_absent cannot be combined")
    if if_absent or if_revision == 0:  # A missing key has revision 0.
        return (("if-none-match", "*"),)
    return () if if_revision is None else (("if-match", f'"{if_revision}"'),)


def _read_written(key: str, *, previous: bool = False) -> Callable[[Response], Written]:
    """Return a function that parses the response to a single-key write into ``Written``.

    ``previous`` is whether the request asked for the key's previous value.
    """

    def read(response: Response) -> Written:
        parsed = decoded(response, _Written)
        kind = _WrittenWithoutPrevious if previous and parsed.previous is UNSET else Written
        before = parsed.previous.item(key) if parsed.previous else None
        return kind(
            parsed.revision,
            parsed.request_id,
            True,
            before,
            response.is_replay,
            response.is_unchecked,
        )

    return read


def _ignore_missing(error: ClientError) -> Written:
    if not isinstance(error, NotFound) or error.problem is None:
        raise error
    problem = error.problem
    return Written(
        problem.number("revision"), problem.request_id, changed=False, replayed=error.replayed
    )


def outcome(request_id: str) -> Call[Outcome]:
    """Build a lookup of the result of the write with this request ID."""
    path = f"/command/{quoted(request_id, 'request id')}"
    return Call("outcome", "GET", path, _field("info", Outcome))


# --- Ranges and transactions -----------------------------------------------------------------


class Range(Struct, frozen=True):
    """The parameters of a range read. See :meth:`kvorum.client.Client.range`."""

    prefix: str | None = None
    start: str | None = None
    end: str | None = None
    reverse: bool = False
    keys_only: bool = False
    revision: int = 0
    stale: bool = False

    @property
    def selected(self) -> Query:
        return tuple(selector(prefix=self.prefix, start=self.start, end=self.end).items())

    def page(self, cursor: str, limit: int) -> Call[Page[KeyValue]]:
        """Build the read of one page. A cursor encodes the range, direction and revision."""
        query = (("limit", str(limit)), *flag("keysOnly", self.keys_only))
        if cursor:
            query += (("cursor", cursor),)
        else:
            query += (*self.selected, *flag("reverse", self.reverse))
        revision = 0 if cursor else self.revision
        call = read_call("range", "/keys", read_page, query, revision=revision, stale=self.stale)
        return replace(call, headers=PAGE_HEADERS)


class _Deleted(Struct, rename="camel"):
    revision: int
    deleted: int
    more: bool = False
    request_id: str = ""


class _OpResult(Struct):
    items: tuple[WireKeyValue, ...] = ()
    more: bool = False
    deleted: int = 0


class _NamedResult(Struct, gc=False):
    """The result of an operation, under its name. That of a put has no fields."""

    get: _OpResult | None = None
    delete: _OpResult | None = None


class _Txn(Struct, rename="camel"):
    succeeded: bool
    revision: int
    results: tuple[_NamedResult, ...] | None = None
    request_id: str = ""


class _Batch(Struct, rename="camel"):
    revision: int
    changed: int
    request_id: str = ""


def count(keys: Range) -> Call[int]:
    read, query = _field("count", int), (*keys.selected, ("countOnly", "true"))
    return read_call("count", "/keys", read, query, revision=keys.revision, stale=keys.stale)


def delete_range(
    keys: Range, limit: int | None, everything: bool, request_id: str
) -> Call[RangeDeleted]:
    """Build a range delete. Deleting all keys requires ``everything``."""
    selected = explicit_selector(
        prefix=keys.prefix, start=keys.start, end=keys.end, everything=everything
    )
    query = flag("all", True) if everything else tuple(selected.items())
    if limit is not None:
        query += (("limit", str(limit)),)

    def read(response: Response) -> RangeDeleted:
        parsed = decoded(response, _Deleted)
        return RangeDeleted(
            parsed.revision,
            parsed.request_id,
            parsed.deleted,
            parsed.more,
            response.is_replay,
            response.is_unchecked,
        )

    return write_call("delete_range", "DELETE", "/keys", read, query=query, request_id=request_id)


class _UnavailableResults(tuple[OpResult, ...]):
    """A placeholder for transaction results that the node did not send. Any access raises."""

    __slots__ = ()
    reason = "its results were compacted or are too large for one response: read the keys again"

    def _raise(self, *_: object) -> NoReturn:
        raise ClientError(f"the transaction was applied, but {self.reason}")

    __getitem__ = __iter__ = __len__ = __contains__ = __eq__ = __ne__ = __add__ = _raise
    __hash__ = tuple.__hash__

    def __repr__(self) -> str:
        return f"<unavailable: {self.reason}>"


class _CutResults(_UnavailableResults):
    """A placeholder for results in which the node's default limit has cut a listing."""

    __slots__ = ()
    reason = (
        "a get without a limit selects more than 100 keys or about 8 MiB: give it a limit of up to "
        "10,000, or list the keys outside the transaction"
    )


_PUT_RESULT = OpResult()


def _without_defaults(fields: Mapping[str, object], **defaults: object) -> dict[str, object]:
    """Omit fields that have the node's default, since they make it parse a body a second time."""
    return {name: value for name, value in fields.items() if defaults.get(name, UNSET) != value}


def _is_unlimited(operation: Operation) -> bool:
    return isinstance(operation, Get) and "limit" not in operation.fields


def txn(
    when: Comparison | Iterable[Comparison],
    then: Operation | Iterable[Operation],
    otherwise: Operation | Iterable[Operation],
    *,
    request_id: str = "",
) -> Call[TxnResult]:
    if_true, if_false = many_of(Operation, then), many_of(Operation, otherwise)
    conditions = many_of(Comparison, when)
    fields = {
        "compare": [_without_defaults(condition.fields, op="=") for condition in conditions],
        "then": if_true,
        "else": if_false,
    }
    body = {name: items for name, items in fields.items() if items}

    def read(response: Response) -> TxnResult:
        parsed = decoded(response, _Txn)
        results = _results_of(if_true if parsed.succeeded else if_false, parsed.results)
        return TxnResult(
            parsed.succeeded,
            parsed.revision,
            parsed.request_id,
            results,
            response.is_replay,
            response.is_unchecked,
        )

    return write_call("txn", "POST", "/txn", read, body, request_id=request_id)


def _results_of(
    branch: tuple[Operation, ...], parsed: tuple[_NamedResult, ...] | None
) -> tuple[OpResult, ...]:
    if parsed is None:
        return _UnavailableResults()
    results = [_PUT_RESULT] * len(parsed)
    for position, named in enumerate(parsed):
        if (found := named.get or named.delete) is None:
            continue
        if found.more and any(map(_is_unlimited, branch[position : position + 1])):
            return _CutResults()
        items = tuple([item.item() for item in found.items])
        results[position] = OpResult(items, found.more, found.deleted)
    return tuple(results)


def batch(operations: Write | Iterable[Write], *, request_id: str = "") -> Call[BatchResult]:
    body = {"operations": many_of(Write, operations)}

    def read(response: Response) -> BatchResult:
        parsed = decoded(response, _Batch)
        return BatchResult(
            parsed.revision,
            parsed.request_id,
            parsed.changed,
            response.is_replay,
            response.is_unchecked,
        )

    return write_call("batch", "POST", "/batch", read, body, request_id=request_id)


# --- Leases ----------------------------------------------------------------------------------


class _Lease(Struct, rename="camel"):
    id: str
    ttl_seconds: float = 0.0
    remaining_seconds: float = 0.0
    key_count: int = 0
    keys: tuple[str, ...] = ()
    owner: str = ""

    def info(self) -> LeaseInfo:
        return LeaseInfo(
            self.id, self.ttl_seconds, self.remaining_seconds, self.key_count, self.keys, self.owner
        )


class _Leases(Struct):
    leases: tuple[_Lease, ...]
    more: bool = False


def _lease_path(lease: str) -> str:
    return f"/leases/{quoted(lease, 'lease')}"


def _after(after: str, limit: int) -> Query:
    """Return the query for the page that starts after this ID or name."""
    return (("after", after), ("limit", str(limit))) if after else (("limit", str(limit)),)


def _read_lease(response: Response) -> LeaseInfo:
    return decoded(response, _Lease).info()


def grant_lease(
    ttl_s: Duration, lease: str = "", *, request_id: str | None = None
) -> Call[LeaseInfo]:
    """Build a lease grant. If ``lease`` is empty, the node generates the ID."""
    body: dict[str, object] = {"ttlSeconds": to_seconds(ttl_s)}
    if lease:
        body["id"] = lease

    def read(response: Response) -> LeaseInfo:
        parsed = decoded(response, _Lease)
        return LeaseInfo(parsed.id, parsed.ttl_seconds, parsed.ttl_seconds)

    return write_call("lease_grant", "POST", "/leases", read, body, request_id=request_id)


def keep_alive(lease: str) -> Call[LeaseInfo]:
    """Build a keep-alive, which restarts the lease's TTL."""
    path = f"{_lease_path(lease)}/keepalive"
    call = write_call("lease_keepalive", "POST", path, _read_lease, {}, reconnects=True)
    return replace(call, keeps_connection=True)


def show_lease(lease: str, *, keys: bool = False) -> Call[LeaseInfo]:
    return Call("lease_show", "GET", _lease_path(lease), _read_lease, flag("keys", keys))


def list_leases(after: str, limit: int) -> Call[Page[LeaseInfo]]:
    """Build the read of one page of leases whose IDs sort after ``after``."""

    def read(response: Response) -> Page[LeaseInfo]:
        parsed = decoded(response, _Leases)
        found = tuple(lease.info() for lease in parsed.leases)
        return Page(found, found[-1].id if parsed.more and found else "")

    return Call("lease_list", "GET", "/leases", read, _after(after, limit))


def revoke_lease(lease: str, *, request_id: str | None = None) -> Call[int]:
    """Build a lease revocation. Its result is the number of keys deleted immediately."""
    path, read = _lease_path(lease), _field("deleted", int, 0)
    return write_call("lease_revoke", "DELETE", path, read, request_id=request_id)


# --- Locks and elections ---------------------------------------------------------------------


class QueueKind(Enum):
    """What a queue belongs to. The value is the first path segment; semaphores have no routes."""

    LOCK = "locks"
    ELECTION = "elections"
    SEMAPHORE = "semaphores"

    @property
    def noun(self) -> str:
        return self.name.lower()


class _Queue(Struct):
    name: str = ""
    holder: Claim | None = None
    leader: Claim | None = None
    queue: tuple[Claim, ...] = ()
    more: bool = False


class _Names(Struct):
    names: tuple[str, ...]
    more: bool = False


def claim_path(kind: QueueKind, name: str) -> str:
    return f"/{kind.value}/{quoted(name, 'name')}"


def queue_key(kind: QueueKind, name: str) -> str:
    """Return the key below which the waiters of a name are, after a "/"."""
    return QueueName(cast("Kind", kind.noun), to_text(name, "name")).prefix.removesuffix("/")


def acquire(
    kind: QueueKind, name: str, lease: str, *, value: Json = None, wait_s: float, queue: bool
) -> Call[Claim]:
    """Build a request to acquire a lock or leadership, waiting up to ``wait_s`` (at most 60).

    Repeating it with the same lease keeps the position. If ``queue`` is false, the call acquires
    immediately or raises ``Taken``.
    """
    return _acquire(kind, name, {"lease": lease}, value, wait_s, queue=queue)


def acquire_with_new_lease(
    kind: QueueKind, name: str, ttl_s: float, *, value: Json, queue: bool
) -> Call[Claim]:
    """Build a request that grants a lease and acquires with it, without waiting for the holder."""
    return _acquire(kind, name, {"ttlSeconds": ttl_s}, value, 0.0, queue=queue)


def _acquire(
    kind: QueueKind, name: str, lease: dict[str, object], value: Json, wait_s: float, *, queue: bool
) -> Call[Claim]:
    options = _without_defaults({"waitSeconds": wait_s, "queue": queue}, waitSeconds=0, queue=True)
    body = {**lease, "value": Raw(json_text(value)), **options}
    operation, path, read = f"{kind.noun}_acquire", claim_path(kind, name), reader(Claim)
    return write_call(operation, "POST", path, read, body, long_poll_s=wait_s, on_error=_taken)


def _taken(error: ClientError) -> Claim:
    if isinstance(error, Conflict) and not isinstance(error, ValueMismatch):
        raise Taken(error.detail, problem=error.problem) from error
    raise error


def show_queue(kind: QueueKind, name: str) -> Call[ClaimQueue]:
    """Build a read of the holder and the first waiters."""

    def read(response: Response) -> ClaimQueue:
        parsed = decoded(response, _Queue)
        first = parsed.holder or parsed.leader
        holder = replace(first, held=True) if first else None
        return ClaimQueue(name, holder, parsed.queue, parsed.more)

    return Call(f"{kind.noun}_show", "GET", claim_path(kind, name), read, (("limit", "1000"),))


def list_queues(kind: QueueKind, after: str, limit: int) -> Call[Page[str]]:
    """Build the read of one page of lock or election names that sort after ``after``."""

    def read(response: Response) -> Page[str]:
        parsed = decoded(response, _Names)
        return Page(parsed.names, parsed.names[-1] if parsed.more and parsed.names else "")

    return Call(f"{kind.noun}_list", "GET", f"/{kind.value}", read, _after(after, limit))


def release(kind: QueueKind, name: str, lease: str) -> Call[bool]:
    """Build a request that removes ``lease`` as holder or waiter of a lock or election.

    Its result is whether the lease was either.
    """
    read, query = _field("released", bool, True), (("lease", lease),)
    return write_call(f"{kind.noun}_release", "DELETE", claim_path(kind, name), read, query=query)


def proclaim(name: str, lease: str, value: Json) -> Call[Claim]:
    """Build an update of the leader's value. It raises ``Conflict`` unless ``lease`` leads."""
    body = {"lease": lease, "value": Raw(json_text(value))}
    path = claim_path(QueueKind.ELECTION, name)
    return write_call("election_proclaim", "PUT", path, reader(Claim), body)


# --- Cluster ---------------------------------------------------------------------------------

_MEMBERS = "/cluster/members"

_BACKUP_READ_TIMEOUT_S = 60.0
"""A backup download fails after this long without data."""


class _Info(Struct, rename="camel"):
    is_leader: bool
    leader_id: str
    info: Mapping[str, Any]
    store: Mapping[str, Any] = {}


def node_status() -> Call[NodeStatus]:
    """Build a read of the responding node's own status."""

    def read(response: Response) -> NodeStatus:
        parsed = decoded(response, _Info)
        return NodeStatus(
            response.endpoint,
            is_leader=parsed.is_leader,
            leader_id=parsed.leader_id,
            info=parsed.info,
            store=parsed.store or parsed.info.get("store", {}),
        )

    return Call("status", "GET", "/cluster/info", read, prefers_leader=False)


def members() -> Call[Members]:
    """Build a read of the membership. It prefers the leader, which knows each member's progress."""
    return Call("members", "GET", _MEMBERS, reader(Members))


# Membership and leadership changes have no request ID, so an unknown outcome is not retried.


def add_member(address: str) -> Call[Members]:
    """Build a request that adds a learner with this peer address."""
    content = encode({"address": address})
    return Call("member_add", "POST", _MEMBERS, reader(Members), content=content)


def promote_member(member: str) -> Call[Members]:
    return Call("member_promote", "POST", f"{_member_path(member)}/promote", reader(Members))


def remove_member(member: str) -> Call[Members]:
    return Call("member_remove", "DELETE", _member_path(member), reader(Members))


def drain_member(member: str, seconds: float) -> Call[Members]:
    """Build a request that marks a member as not ready. It must be sent to that member."""
    path, content = f"{_member_path(member)}/drain", encode({"seconds": seconds})
    return Call("member_drain", "POST", path, reader(Members), content=content)


def transfer_leadership(member: str | None) -> Call[str]:
    """Build a leadership transfer to ``member``, or to the most up-to-date voter if it is None."""
    read = _field("leaderId", str)
    return Call("transfer", "POST", "/cluster/transfer", read, content=encode({"target": member}))


def _member_path(member: str) -> str:
    return f"{_MEMBERS}/{quoted(member, 'member')}"


def compact(
    revision: int | None = None, *, keep_revisions: int | None = None, request_id: str = ""
) -> Call[int]:
    """Build a compaction. Its result is the oldest revision that remains."""
    if (revision is None) is (keep_revisions is None):
        raise InvalidRequest(
            "specify either the revision to compact to or the number of revisions to keep"
        )
    body = {"keepRevisions": keep_revisions} if revision is None else {"revision": revision}
    read = _field("compactedRevision", int)
    return write_call("compact", "POST", "/compact", read, body, request_id=request_id)


def snapshot(first_byte_s: float, *, stale: bool = False) -> Call[Response]:
    """Build a backup download. Its result is the response headers; the body is streamed."""
    return Call(
        "snapshot",
        "GET",
        "/snapshot",
        lambda response: response,
        query=(("consistency", "stale"),) if stale else (),
        headers=(("accept-encoding", "identity"),),
        is_stream=True,
        first_byte_s=first_byte_s,
        read_timeout_s=_BACKUP_READ_TIMEOUT_S,
        prefers_leader=False,
    )


# --- Authentication --------------------------------------------------------------------------


def auth_read[T](path: str, shape: type[T]) -> Call[T]:
    return Call("auth_view", "GET", path, reader(shape))


def auth_list[T](name: str, shape: type[T], query: Query = ()) -> Call[tuple[T, ...]]:
    """Build the read of all "users", "roles" or "tokens"."""
    read = _field(name, GenericAlias(tuple, (shape, ...)))
    return Call("auth_view", "GET", f"/auth/{name}", read, query)


def auth_write[T](
    method: str, path: str, shape: type[T], query: Query = (), /, **body: object
) -> Call[T]:
    """Build a change to users, roles or tokens. Fields of the body that are None are omitted."""
    return write_call("auth_change", method, path, reader(shape), _given(body) or None, query=query)


def new_secret(path: str, **body: object) -> Call[NewToken]:
    """Build a call that creates a token's secret. That is returned once, so there is no retry."""
    return Call("auth_secret", "POST", path, reader(NewToken), content=encode(_given(body)))


def _given(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None}


def user_path(name: str) -> str:
    return f"/auth/users/{quoted(name, 'user name')}"


def user_role_path(name: str, role: str) -> str:
    return f"{user_path(name)}/roles/{quoted(role, 'role name')}"


def role_path(name: str) -> str:
    return f"/auth/roles/{quoted(name, 'role name')}"


def token_path(token_id: str) -> str:
    return f"/auth/tokens/{quoted(token_id, 'token ID')}"


def revoke_tokens(owner: str, *, everybody: bool) -> Call[UserChange]:
    if bool(owner) is everybody:
        raise InvalidRequest("specify whose tokens to revoke: either one user or all users")
    query = (("user", owner),) if owner else (("all", "true"),)
    return auth_write("DELETE", "/auth/tokens", UserChange, query)
