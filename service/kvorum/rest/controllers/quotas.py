"""The controller for the quotas of prefixes."""

from typing import Annotated, ClassVar

from litestar import Controller, delete, get, put
from litestar.params import JSONBody
from msgspec import field

from kvorum.mvcc.commands import QuotaCommand, RemoveQuota, SetQuota
from kvorum.net.asgi import Headers
from kvorum.node.api import KvService
from kvorum.rest import schemas
from kvorum.rest.errors import CONFLICT, QUOTA_NOT_FOUND, TOO_LARGE, command_error, replay_headers
from kvorum.rest.framework import Consistency, Kv, Request, RequestId, Response, in_query
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, errors, write_route
from kvorum.rest.schemas import common_fields, doc
from kvorum.schemas.quotas import QuotaItem
from kvorum.schemas.space import QUOTA_BYTES_MAX, QUOTA_BYTES_MIN

LimitedPrefix = Annotated[
    str, in_query("The prefix, exactly as declared.", min_length=1, examples=["shop/"])
]
DryRun = Annotated[bool, in_query("Only check the request, and change nothing.", "dryRun")]


class QuotaBody(schemas.RequestBody, frozen=True):
    """The quota of a prefix."""

    example: ClassVar = {"bytesMax": 67108864}

    quota_bytes: Annotated[
        int,
        doc(
            "The most that its keys may take, counted as for the store's quota.",
            67108864,
            minimum=QUOTA_BYTES_MIN,
            maximum=QUOTA_BYTES_MAX,
        ),
    ] = field(name="bytesMax")  # The base class has a method of that name.


class QuotaListResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The prefixes with a quota that the caller may read, in order."""

    items: list[QuotaItem]
    revision: schemas.Revision


class QuotaResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The quota as it is now, or null if there is none."""

    quota: QuotaItem | None
    revision: schemas.Revision


class QuotaController(Controller):
    path = "/quotas"
    tags = ("operations",)

    @get(operation_id="listQuotas", responses=errors(*READ_ERRORS))
    async def list_quotas(
        self, kv: Kv, request_id: RequestId, consistency: Consistency = "linearizable"
    ) -> QuotaListResponse:
        """List the prefixes that have a quota.

        Returns only those that the caller may read.
        """
        items = await kv.quotas.read(stale=consistency == "stale")
        return QuotaListResponse(**common_fields(kv, request_id), items=items, revision=kv.revision)

    @put(operation_id="setQuota", **write_route(*BODY_ERRORS, CONFLICT))
    async def set_quota(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        prefix: LimitedPrefix,
        data: JSONBody[QuotaBody],
        dry_run: DryRun = False,
    ) -> Response[QuotaResponse]:
        """Limit the size of a prefix.

        A write that would exceed the quota gets 507. The quota may be below the present size, and
        then only writes that need no space succeed. Returns 409 if 256 prefixes have a quota.
        """
        command = SetQuota(request_id, request.key(prefix, "the prefix"), data.quota_bytes)
        return await _change(kv, command, dry_run=dry_run)

    @delete(operation_id="removeQuota", **write_route(QUOTA_NOT_FOUND, CONFLICT, TOO_LARGE))
    async def remove_quota(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        prefix: LimitedPrefix,
        dry_run: DryRun = False,
    ) -> Response[QuotaResponse]:
        """Remove the quota of a prefix.

        Its keys and its retained history do not change.
        """
        command = RemoveQuota(request_id, request.key(prefix, "the prefix"))
        return await _change(kv, command, dry_run=dry_run)


async def _change(
    kv: KvService, command: QuotaCommand, *, dry_run: bool
) -> Response[QuotaResponse]:
    headers: Headers = ()
    if dry_run:
        await kv.quotas.check(command)
    else:
        outcome = await kv.quotas.change(command)
        if outcome.changed or not outcome.success:  # Another kind of request has used this id.
            raise command_error(outcome, expected=())
        headers = replay_headers(outcome)
    fields = common_fields(kv, command.request_id)
    body = QuotaResponse(**fields, quota=kv.quotas.of(command.prefix), revision=kv.revision)
    return Response(body, headers)
