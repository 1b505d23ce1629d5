"""The controller for the quotas of prefixes."""

from typing import Annotated, ClassVar

from litestar import Controller, delete, get, post, put
from litestar.params import JSONBody
from msgspec import Meta, field

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import QuotaCommand, RemoveQuota, SetQuota
from kvorum.net.asgi import Headers
from kvorum.node.api import TXN_OPS_MAX, KvService
from kvorum.rest import schemas
from kvorum.rest.errors import CONFLICT, QUOTA_NOT_FOUND, TOO_LARGE, command_error, replay_headers
from kvorum.rest.framework import Consistency, Kv, Request, RequestId, Response, in_query
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, errors, write_route
from kvorum.rest.schemas import common_fields, doc
from kvorum.schemas.quotas import CHECKED_WRITES_MAX, PlannedWrite, QuotaItem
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


class RoomBody(schemas.RequestBody, frozen=True):
    """Transactions that a client plans to send, one after the other."""

    example: ClassVar = {"transactions": [[{"key": "shop/colour", "valueBytes": 7}]]}

    transactions: Annotated[
        list[Annotated[list[PlannedWrite], Meta(max_length=TXN_OPS_MAX)]],
        Meta(max_length=CHECKED_WRITES_MAX),
        doc(f"The writes of each, at most {CHECKED_WRITES_MAX:,} in all."),
    ]
    cursor: Annotated[str, doc("From the check of the transactions before these.", "")] = ""
    may_fill: Annotated[
        bool, doc("Whether they may make the store full, and continue in its reserve.", True)
    ] = True

    @staticmethod
    def bytes_max(_value_bytes_max: int, /) -> int:
        return 4 << 20


class RoomResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """Whether the transactions would have room now."""

    problem: Annotated[str, doc("The limit that would reject one, or empty if all fit.", "")]
    cursor: Annotated[str, doc("Continues the check with further transactions.", "kpCQ")]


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

    @post(
        "/check",
        operation_id="checkRoom",
        status_code=200,
        responses=errors(*BODY_ERRORS, *READ_ERRORS),
    )
    async def check_room(
        self, request: Request, kv: Kv, request_id: RequestId, data: JSONBody[RoomBody]
    ) -> RoomResponse:
        """Check whether planned writes have room.

        Applies the quotas of prefixes and of the store to each transaction in turn, and changes
        nothing. It needs permission to read the keys. Other writers can still take the space.
        """
        if sum(map(len, data.transactions)) > CHECKED_WRITES_MAX:
            raise InvalidRequest(
                f"one request checks at most {CHECKED_WRITES_MAX} writes; send the rest with the "
                "cursor of its response"
            )
        for writes in data.transactions:
            for write in writes:
                request.key(write.key)
        problem, cursor = await kv.quotas.check_room(
            data.transactions, data.cursor, may_fill=data.may_fill
        )
        return RoomResponse(**common_fields(kv, request_id), problem=problem, cursor=cursor)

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

        A write that would exceed the quota gets 507. The locks and elections whose names start with
        the prefix may take as much again. The quota may be below the present size, and then only
        writes that need no space succeed. Returns 409 if 256 prefixes have a quota.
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
