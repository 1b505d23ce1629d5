"""Controllers for locks and elections.

Both are a queue of waiters, each tied to a lease. The first one holds the lock, or is the leader.
"""

from collections.abc import AsyncGenerator
from contextlib import nullcontext
from typing import Annotated, ClassVar

from litestar import Controller, delete, get, post, put
from litestar.params import JSONBody
from msgspec import UNSET, Raw, UnsetType
from msgspec.structs import asdict

from kvorum.errors import Conflict, InvalidRequest, WatchEnded
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import prefix_range
from kvorum.net.asgi import EncodedResponse, cancel_on_disconnect, encode_json
from kvorum.node.api import KvService, LeaderWatch, LockService, QueueEntry
from kvorum.rest import schemas
from kvorum.rest.controllers import watch
from kvorum.rest.controllers.leases import LeaseId, TtlSeconds
from kvorum.rest.errors import CONFLICT, FULL, LEASE_NOT_FOUND, TOO_LARGE
from kvorum.rest.framework import Kv, Limit, Request, RequestId, Response, Stream, in_path, in_query
from kvorum.rest.json_body import json_value
from kvorum.rest.keys import NULL, as_json, lifetime, valid_lease
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, WRITE_ERRORS, errors
from kvorum.rest.schemas import PAGE_LIMIT, IdentifiedResponse, More, common_fields, doc
from kvorum.rest.urls import check_length

WAIT_S_MAX = 60
NAME_BYTES_MAX = 256
"""The limit before percent-encoding. In the key of a waiter, each byte takes up to three."""

Name = Annotated[str, doc("Name of the lock or election.", "reports/daily")]
Token = Annotated[
    int,
    doc(
        "Fencing token, which increases with each holder. The protected resource should reject a "
        "token lower than one it has seen.",
        42,
    ),
]
QueuePosition = Annotated[int, doc("Position in the queue. 0 is the holder or leader.", 0)]
ClaimValue = Annotated[
    Raw, doc("The JSON value given by the lock waiter or candidate, or null.", "w7")
]


class _ValueBody(schemas.RequestBody, frozen=True):
    @staticmethod
    def bytes_max(value_bytes_max: int, /) -> int:
        return value_bytes_max + schemas.ENVELOPE_BYTES_MAX


class LockBody(_ValueBody, frozen=True):
    """A lock or campaign request. Give an existing `lease`, or `ttlSeconds` to create one."""

    example: ClassVar = {"ttlSeconds": 30, "value": "w7", "waitSeconds": 10}

    lease: LeaseId | UnsetType = UNSET
    ttl_seconds: TtlSeconds | UnsetType = UNSET
    value: schemas.JsonValue | UnsetType = UNSET
    wait_seconds: Annotated[
        float,
        doc(
            "How long to wait to become the holder. After that, the waiter stays queued while its "
            "lease lives, and repeating the request with that lease keeps its position. A new "
            "lease is renewed during the wait.",
            minimum=0,
            maximum=WAIT_S_MAX,
        ),
    ] = 0
    queue: Annotated[bool, doc("If false, return 409 instead of joining the queue.")] = True


class ProclaimBody(_ValueBody, frozen=True):
    """The leader's lease and its new value."""

    example: ClassVar = {"lease": "worker-7", "value": "w7, busy"}

    lease: LeaseId
    value: schemas.JsonValue


class ClaimResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A lock waiter or candidate, and its position. Check `held`."""

    name: Name
    held: Annotated[bool, doc("Whether the lease holds the lock or is the leader.")]
    lease: LeaseId
    token: Token
    position: QueuePosition
    value: ClaimValue


class ClaimItem(schemas.Model, frozen=True, kw_only=True):
    """A holder, waiter, leader or candidate."""

    lease: LeaseId
    token: Token
    position: QueuePosition
    value: ClaimValue


class LockResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The holder of a lock, and its waiters in order."""

    name: Name
    holder: ClaimItem | None
    queue: list[ClaimItem]
    more: More


class ElectionResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The leader of an election, and the other candidates in order."""

    name: Name
    leader: ClaimItem | None
    queue: list[ClaimItem]
    more: More


class NamesResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A page of names, ordered by their percent-encoded form."""

    names: list[Name]
    more: More


class ReleaseResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The lease is no longer a holder, lock waiter or candidate."""

    released: Annotated[bool, doc("Whether it had one.")]


class LeaderEvent(schemas.Model, frozen=True):
    """The data of a `leader` event."""

    name: Name
    leader: ClaimItem | None


_NAME = "Percent-encoded UTF-8 of at most 256 bytes. Write a slash as `%2F`."
LockName = Annotated[str, in_path("name", _NAME, "reports", max_length=NAME_BYTES_MAX)]
ElectionName = Annotated[str, in_path("name", _NAME, "scheduler", max_length=NAME_BYTES_MAX)]
After = Annotated[str | None, in_query("Start the page after this name.")]
ClaimLease = Annotated[
    str,
    in_query(
        "The lease of the lock waiter or candidate.",
        pattern=schemas.LEASE_PATTERN,
        examples=["worker-7"],
    ),
]

_FIND_ERRORS = errors(TOO_LARGE, *READ_ERRORS)
_CLAIM_ERRORS = errors(*BODY_ERRORS, LEASE_NOT_FOUND, CONFLICT, *WRITE_ERRORS, FULL)
_RELEASE_ERRORS = errors(TOO_LARGE, *WRITE_ERRORS)


class LockController(Controller):
    path = "/locks"
    tags = ("locks",)

    @get(operation_id="listLocks", responses=errors(*READ_ERRORS))
    async def list_locks(
        self, kv: Kv, request_id: RequestId, after: After = None, limit: Limit = PAGE_LIMIT
    ) -> NamesResponse:
        """List the locks that are held.

        Pass the last name as `after` to get the next page. Linearizable.
        """
        return await _names(kv, kv.locks, request_id, after, limit)

    @get("/{name:str}", operation_id="findLock", responses=_FIND_ERRORS)
    async def find(
        self, kv: Kv, request_id: RequestId, name: LockName, limit: Limit = PAGE_LIMIT
    ) -> LockResponse:
        """Get the holder and the waiters of a lock.

        `limit` applies to the waiters. A free lock has a null `holder`. Linearizable.
        """
        holder, queue, more = await _queue(kv.locks, name, limit)
        return LockResponse(
            **common_fields(kv, request_id), name=name, holder=holder, queue=queue, more=more
        )

    @post("/{name:str}", operation_id="acquireLock", status_code=200, responses=_CLAIM_ERRORS)
    async def acquire(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: LockName,
        data: JSONBody[LockBody],
    ) -> Response[ClaimResponse]:
        """Acquire a lock.

        Waiters are served in order of arrival. The lock is released when the lease expires, so
        keep the lease alive, and pass `token` to the resource that the lock protects. Returns 409
        if the lock waiter is removed from the queue.
        """
        return await _acquire(request, kv, kv.locks, request_id, name, data)

    @delete("/{name:str}", operation_id="releaseLock", status_code=200, responses=_RELEASE_ERRORS)
    async def release(
        self, kv: Kv, request_id: RequestId, name: LockName, lease: ClaimLease
    ) -> Response[ReleaseResponse]:
        """Release a lock.

        Gives up the lock, or removes the lock waiter from the queue. The lease is kept.
        """
        return Response(await leave(kv, kv.locks, request_id, name, lease))


class ElectionController(Controller):
    path = "/elections"
    tags = ("elections",)

    @get(operation_id="listElections", responses=errors(*READ_ERRORS))
    async def list_elections(
        self, kv: Kv, request_id: RequestId, after: After = None, limit: Limit = PAGE_LIMIT
    ) -> NamesResponse:
        """List the elections that have candidates.

        Pass the last name as `after` to get the next page. Linearizable.
        """
        return await _names(kv, kv.elections, request_id, after, limit)

    @get("/{name:str}", operation_id="findElection", responses=_FIND_ERRORS)
    async def find(
        self, kv: Kv, request_id: RequestId, name: ElectionName, limit: Limit = PAGE_LIMIT
    ) -> ElectionResponse:
        """Get the leader and the candidates of an election.

        `limit` applies to the other candidates. Linearizable.
        """
        leader, queue, more = await _queue(kv.elections, name, limit)
        return ElectionResponse(
            **common_fields(kv, request_id), name=name, leader=leader, queue=queue, more=more
        )

    @post("/{name:str}", operation_id="campaign", status_code=200, responses=_CLAIM_ERRORS)
    async def campaign(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: ElectionName,
        data: JSONBody[LockBody],
    ) -> Response[ClaimResponse]:
        """Campaign in an election.

        The first candidate leads until it resigns or its lease expires. Observers see the leader's
        `value`. Returns 409 if the candidate is removed while it waits.
        """
        return await _acquire(request, kv, kv.elections, request_id, name, data)

    @put("/{name:str}", operation_id="proclaim", responses=_CLAIM_ERRORS)
    async def proclaim(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: ElectionName,
        data: JSONBody[ProclaimBody],
    ) -> ClaimResponse:
        """Update the leader's value.

        Observers are notified, and the token does not change. Returns 409 unless the lease leads.
        """
        _check_name(name)
        value = json_value(data.value, "value", request.options.value_bytes_max)
        lease = valid_lease(data.lease, "lease")
        _check_writer(kv, kv.elections, name)
        claim = await kv.elections.proclaim(name, lease, value, request_id)
        return _claim_response(kv, request_id, claim)

    @delete("/{name:str}", operation_id="resign", status_code=200, responses=_RELEASE_ERRORS)
    async def resign(
        self, kv: Kv, request_id: RequestId, name: ElectionName, lease: ClaimLease
    ) -> Response[ReleaseResponse]:
        """Resign from an election.

        Withdraws the lease's candidacy, whether it leads or not. The lease is kept.
        """
        return Response(await leave(kv, kv.elections, request_id, name, lease))

    @get(
        "/{name:str}/observe",
        operation_id="observeElection",
        media_type=watch.EVENT_STREAM,
        responses=_FIND_ERRORS,
        opt={"events": (LeaderEvent,)},
    )
    async def observe(
        self, kv: Kv, name: ElectionName, heartbeat_s: watch.HeartbeatSeconds = watch.HEARTBEAT_S
    ) -> Stream[watch.StreamEvent]:
        """Observe the leader of an election.

        Streams server-sent events: `leader` (data: `LeaderEvent`) at the start and after each
        change, and `cancelled` at the end, as in `/watch`. The first event is linearizable.
        """
        leaders = await kv.elections.observe(_check_name(name))
        return Stream(
            _leader_events(leaders, name, heartbeat_s), leaders.close, watch.STREAM_HEADERS
        )


def _check_name(name: str) -> str:
    check_length(name.encode(), "the name", NAME_BYTES_MAX)
    return name


async def _names(
    kv: KvService, claims: LockService, request_id: str, after: str | None, limit: int
) -> NamesResponse:
    names = await claims.names(after or "", limit=limit + 1)
    return NamesResponse(
        **common_fields(kv, request_id), names=list(names[:limit]), more=len(names) > limit
    )


async def _queue(
    claims: LockService, name: str, limit: int
) -> tuple[ClaimItem | None, list[ClaimItem], bool]:
    """Return a lock holder or leader, up to ``limit`` waiters, and whether there are more."""
    found = await claims.queue(_check_name(name), limit + 2)
    items = [_item(claim) for claim in found[: limit + 1]]
    return items[0] if items else None, items[1:], len(found) > limit + 1


async def _acquire(
    request: Request, kv: KvService, claims: LockService, request_id: str, name: str, body: LockBody
) -> Response[ClaimResponse]:
    async with cancel_on_disconnect(request.receive) if body.wait_seconds else nullcontext():
        return Response(
            await join(
                kv,
                claims,
                request_id,
                name,
                body,
                value_bytes_max=request.options.value_bytes_max,
                is_repeatable=b"idempotency-key" in request.raw_headers,
            )
        )
    raise InvalidRequest("the client disconnected while it was waiting")


async def join(
    kv: KvService,
    claims: LockService,
    request_id: str,
    name: str,
    body: LockBody,
    *,
    value_bytes_max: int,
    is_repeatable: bool,
) -> EncodedResponse:
    """Acquire a lock or campaign in an election, for a controller or the fast path."""
    _check_name(name)
    if (body.lease is UNSET) == (body.ttl_seconds is UNSET):
        raise InvalidRequest(
            "give either lease, to use an existing one, or ttlSeconds, for a new one"
        )
    lease, ttl_ms = lifetime(body.lease, body.ttl_seconds)
    wait_s, queue, value = body.wait_seconds, body.queue, b"null"
    if not 0 <= wait_s <= WAIT_S_MAX:
        raise InvalidRequest(
            f"waitSeconds must be 0 to {WAIT_S_MAX}, not {wait_s:g}; to wait longer, repeat the "
            "request with the same lease, which keeps its position"
        )
    if body.value is not UNSET:
        value = json_value(body.value, "value", value_bytes_max)
    _check_writer(kv, claims, name)
    if lease:
        claim = await claims.acquire(
            name, lease, value, wait_s=wait_s, queue=queue, request_id=request_id
        )
    else:
        claim = await claims.acquire_with_new_lease(
            name,
            ttl_ms,
            value,
            wait_s=wait_s,
            queue=queue,
            request_id=request_id,
            is_repeatable=is_repeatable,
        )
    if not (claim.is_held or queue):
        raise Conflict(f"{name!r} is taken; lease {claim.lease} is queued from an earlier request")
    return EncodedResponse(200, encode_json(_claim_response(kv, request_id, claim)))


def _check_writer(kv: KvService, claims: LockService, name: str) -> None:
    """Require read and write permission on the keys of a lock or election."""
    keys = prefix_range(claims.key_prefix(name))
    kv.checked((Access.READ, keys), (Access.WRITE, keys))


async def leave(
    kv: KvService, claims: LockService, request_id: str, name: str, lease: str
) -> EncodedResponse:
    """Release a lock or resign from an election, for a controller or the fast path."""
    released = await claims.release(_check_name(name), valid_lease(lease, "lease"), request_id)
    body = ReleaseResponse(**common_fields(kv, request_id), released=released)
    return EncodedResponse(200, encode_json(body))


async def _leader_events(
    leaders: LeaderWatch[QueueEntry | None], name: str, heartbeat_s: int
) -> AsyncGenerator[bytes]:
    def event(leader: QueueEntry | None) -> bytes:
        return watch.sse_event(
            b"leader", LeaderEvent(name, None if leader is None else _item(leader))
        )

    yield watch.RETRY + event(leaders.leader)
    try:
        while True:
            changes = await leaders.next(heartbeat_s)
            if not changes:
                yield watch.sse_heartbeat()
            for leader in changes:
                yield event(leader)
    except WatchEnded as end:
        yield watch.cancelled(end)


def _item(claim: QueueEntry) -> ClaimItem:
    value = as_json(claim.value) or NULL  # A waiter is a key, so a put can make it any bytes.
    return ClaimItem(lease=claim.lease, token=claim.token, position=claim.position, value=value)


def _claim_response(kv: KvService, request_id: str, claim: QueueEntry) -> ClaimResponse:
    common = common_fields(kv, request_id)
    return ClaimResponse(**common, name=claim.name, held=claim.is_held, **asdict(_item(claim)))
