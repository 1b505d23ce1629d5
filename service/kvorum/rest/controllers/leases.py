"""The controller for leases."""

from typing import Annotated, ClassVar

from litestar import Controller, delete, get, post
from litestar.params import JSONBody
from msgspec import UNSET, UnsetType
from msgspec.structs import asdict

from kvorum.mvcc.types import Label, Status
from kvorum.net.asgi import EncodedResponse, encode_json
from kvorum.node.api import KvService, LeaseView
from kvorum.rest import schemas
from kvorum.rest.errors import (
    CONFLICT,
    FULL,
    LEASE_NOT_FOUND,
    command_error,
    replay_headers,
)
from kvorum.rest.framework import Kv, Limit, RequestId, Response, WriteLabel, in_path, in_query
from kvorum.rest.keys import key_text, to_seconds, valid_lease, valid_ttl_ms
from kvorum.rest.openapi import (
    BODY_ERRORS,
    READ_ERRORS,
    REPLAYED,
    WRITE_ERRORS,
    changeset_route,
    errors,
    header,
    write_route,
)
from kvorum.rest.schemas import LEASE_PATTERN, IdentifiedResponse, Revision, common_fields, doc
from kvorum.schemas.conventions import lease_id_for

LEASE_KEYS_MAX = 10_000

LeaseId = Annotated[
    str,
    doc(
        "Lease id: 1 to 64 letters, digits, dots, underscores or dashes.",
        "worker-7",
        pattern=LEASE_PATTERN,
    ),
]
TtlSeconds = Annotated[
    float,
    doc(
        "Time to live, from 1 second to 365 days. May be fractional.",
        10,
        minimum=1,
        maximum=schemas.TTL_S_MAX,
    ),
]
RemainingSeconds = Annotated[float, doc("Seconds until it expires, as this node estimates.", 7.5)]
KeyCount = Annotated[int, doc("Number of attached keys.", 3)]
Owner = Annotated[str, doc("User that granted it. Absent if that is unknown or anonymous.", "shop")]


class GrantBody(schemas.RequestBody, frozen=True):
    """A new lease. Without `id`, the node generates one."""

    example: ClassVar = {"ttlSeconds": 10, "id": "worker-7"}

    ttl_seconds: TtlSeconds
    id: LeaseId | UnsetType = UNSET


class GrantResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The lease was granted."""

    id: LeaseId
    ttl_seconds: TtlSeconds
    revision: Revision


class KeepAliveResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The lease was renewed."""

    id: LeaseId
    ttl_seconds: TtlSeconds
    remaining_seconds: RemainingSeconds


class RevokeResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The lease was revoked."""

    revision: Revision
    deleted: Annotated[int, doc("Number of keys deleted at once, at most 10,000.", 3)]


class LeaseItem(schemas.Model, frozen=True):
    """A lease in a list."""

    id: LeaseId
    ttl_seconds: TtlSeconds
    remaining_seconds: RemainingSeconds
    key_count: KeyCount
    owner: Owner | UnsetType = UNSET


class LeasesResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A page of leases, ordered by id."""

    leases: list[LeaseItem]
    more: schemas.More


class LeaseResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A lease."""

    id: LeaseId
    ttl_seconds: TtlSeconds
    remaining_seconds: RemainingSeconds
    key_count: KeyCount
    owner: Owner | UnsetType = UNSET
    keys: Annotated[list[str] | UnsetType, doc("With `keys=true`: the first 10,000 keys.")] = UNSET


LeaseInPath = Annotated[str, in_path("id", "Lease id.", "worker-7", pattern=LEASE_PATTERN)]
After = Annotated[str | None, in_query("Start the page after this id.")]
WithKeys = Annotated[bool, in_query("Include the first 10,000 attached keys.")]

_FAILURES = (Status.LEASE_NOT_FOUND,)


class LeaseController(Controller):
    path = "/leases"
    tags = ("leases",)

    @get(operation_id="listLeases", responses=errors(*READ_ERRORS))
    async def list_leases(
        self, kv: Kv, request_id: RequestId, after: After = None, limit: Limit = schemas.PAGE_LIMIT
    ) -> LeasesResponse:
        """List leases.

        Ordered by id. Pass the last id as `after` to get the next page. Linearizable.
        """
        await kv.catch_up()
        leases = kv.leases(after or "", limit=limit + 1)
        items = [_item(lease) for lease in leases[:limit]]
        return LeasesResponse(
            **common_fields(kv, request_id), leases=items, more=len(leases) > limit
        )

    @post(
        operation_id="grantLease",
        responses=errors(*BODY_ERRORS, LEASE_NOT_FOUND, CONFLICT, *WRITE_ERRORS, FULL),
        response_headers=[header("Location", "Path of the lease.", "/leases/worker-7"), REPLAYED],
    )
    async def grant(
        self, kv: Kv, request_id: RequestId, data: JSONBody[GrantBody]
    ) -> Response[GrantResponse]:
        """Grant a lease.

        Attached keys are deleted when the lease is revoked, or `ttlSeconds` of cluster time after
        it was granted or last renewed. Returns 409 if the id is in use, and 404 if this is a retry
        and the lease has expired since.
        """
        return Response(await grant_lease(kv, request_id, data))

    @get("/{id:str}", operation_id="findLease", responses=errors(LEASE_NOT_FOUND, *READ_ERRORS))
    async def find(
        self, kv: Kv, request_id: RequestId, lease_id: LeaseInPath, keys: WithKeys = False
    ) -> LeaseResponse:
        """Get a lease.

        Returns its remaining time and, optionally, its keys. Linearizable.
        """
        valid_lease(lease_id, "the id in the path")
        await kv.catch_up()
        lease = kv.lease(lease_id, keys_max=LEASE_KEYS_MAX if keys else 0)
        names = [key_text(key) for key in lease.keys] if keys else UNSET
        return LeaseResponse(**common_fields(kv, request_id), **asdict(_item(lease)), keys=names)

    @delete("/{id:str}", operation_id="revokeLease", **changeset_route(LEASE_NOT_FOUND, CONFLICT))
    async def revoke(
        self, kv: Kv, request_id: RequestId, label: WriteLabel, lease_id: LeaseInPath
    ) -> Response[RevokeResponse]:
        """Revoke a lease.

        Its keys are deleted at one revision.
        """
        return Response(await revoke_lease(kv, request_id, lease_id, label))

    @post(
        "/{id:str}/keepalive",
        operation_id="keepLeaseAlive",
        **write_route(LEASE_NOT_FOUND, CONFLICT),
    )
    async def keep_alive(
        self, kv: Kv, request_id: RequestId, lease_id: LeaseInPath
    ) -> Response[KeepAliveResponse]:
        """Renew a lease.

        Restarts its time to live. An expired lease cannot be renewed.
        """
        return Response(await renew_lease(kv, request_id, lease_id))


# The fast path calls the next three functions too.


async def grant_lease(kv: KvService, request_id: str, data: GrantBody) -> EncodedResponse:
    ttl_ms = valid_ttl_ms(data.ttl_seconds, "ttlSeconds")
    lease = lease_id_for(request_id) if data.id is UNSET else valid_lease(data.id, "id")
    outcome = await kv.grant_lease(request_id, lease, ttl_ms)
    if outcome.changed:  # A grant changes no keys, so another request used this id.
        raise command_error(outcome, expected=())
    if outcome.status is not Status.SUCCESS:
        raise command_error(outcome, expected=(Status.CONFLICT, Status.FULL))
    body = GrantResponse(
        **common_fields(kv, request_id),
        id=lease,
        ttl_seconds=to_seconds(kv.lease(lease).ttl_ms),
        revision=outcome.revision,
    )
    headers = ((b"location", b"/leases/" + lease.encode()), *replay_headers(outcome))
    return EncodedResponse(201, encode_json(body), headers=headers)


async def revoke_lease(
    kv: KvService, request_id: str, lease_id: str, label: Label | None
) -> EncodedResponse:
    await _prepare_change(kv, lease_id)
    outcome = await kv.revoke_lease(request_id, lease_id, label)
    if outcome.status is not Status.SUCCESS:
        raise command_error(outcome, expected=_FAILURES)
    body = RevokeResponse(
        **common_fields(kv, request_id), revision=outcome.revision, deleted=outcome.changed
    )
    return EncodedResponse(200, encode_json(body), headers=replay_headers(outcome))


async def renew_lease(kv: KvService, request_id: str, lease_id: str) -> EncodedResponse:
    await _prepare_change(kv, lease_id)
    outcome = await kv.keep_alive(request_id, lease_id)
    if outcome.status is not Status.SUCCESS:
        raise command_error(outcome, expected=_FAILURES)
    lease = kv.lease(lease_id)
    body = KeepAliveResponse(
        **common_fields(kv, request_id),
        id=lease_id,
        ttl_seconds=to_seconds(lease.ttl_ms),
        remaining_seconds=to_seconds(lease.remaining_ms),
    )
    return EncodedResponse(200, encode_json(body))


def _item(lease: LeaseView) -> LeaseItem:
    ttl_s, left_s = to_seconds(lease.ttl_ms), to_seconds(lease.remaining_ms)
    return LeaseItem(lease.id, ttl_s, left_s, lease.key_count, lease.owner or UNSET)


async def _prepare_change(kv: KvService, lease_id: str) -> None:
    """Validate a lease id before a change to the lease, and prepare for the permission check.

    For a caller with limited permissions, wait until this node has caught up, because the check
    covers all attached keys.
    """
    valid_lease(lease_id, "the id in the path")
    if kv.is_bounded:
        await kv.catch_up()
