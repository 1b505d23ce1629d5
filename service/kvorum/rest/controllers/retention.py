"""The controller for the prefixes that retain their history."""

from typing import Annotated, ClassVar

from litestar import Controller, delete, get, post, put
from litestar.params import JSONBody
from msgspec import UNSET, UnsetType, field

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import ForgetKey, RemoveRetention, RetentionCommand, SetRetention
from kvorum.net.asgi import Headers
from kvorum.node.api import KvService
from kvorum.rest import schemas
from kvorum.rest.errors import (
    CONFLICT,
    FULL,
    RETENTION_NOT_FOUND,
    TOO_LARGE,
    command_error,
    replay_headers,
)
from kvorum.rest.framework import Consistency, Kv, Request, RequestId, Response, in_query
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, errors, write_route
from kvorum.rest.schemas import common_fields, doc
from kvorum.schemas.retention import (
    AGE_S_MAX,
    BUDGET_BYTES_MAX,
    BUDGET_BYTES_MIN,
    Discards,
    RetentionItem,
)

DeclaredPrefix = Annotated[
    str, in_query("The prefix, exactly as declared.", min_length=1, examples=["shop/settings/"])
]
ForgottenKey = Annotated[str, in_query("The key.", min_length=1, examples=["shop/secrets/db"])]
DryRun = Annotated[
    bool, in_query("Change nothing, and return what the request would discard.", "dryRun")
]


class RetentionBody(schemas.RequestBody, frozen=True):
    """The limits of a prefix's history. The oldest revisions beyond either one are discarded."""

    example: ClassVar = {"bytesMax": 16777216, "ageSecondsMax": 31536000}

    budget_bytes: Annotated[
        int,
        doc(
            "The budget, which is reserved in the quota.",
            16777216,
            minimum=BUDGET_BYTES_MIN,
            maximum=BUDGET_BYTES_MAX,
        ),
    ] = field(name="bytesMax")  # The base class has a method of that name.
    age_seconds_max: Annotated[
        int | None,
        doc("The age limit, or null for none.", 31536000, minimum=1, maximum=AGE_S_MAX),
    ] = None
    only_raise: Annotated[bool, doc("Keep each present limit that is higher.", False)] = False


class RetentionListResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The declared prefixes that the caller may read, in order."""

    items: list[RetentionItem]
    revision: schemas.Revision


class RetentionResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The declaration as it is now, or null if there is none. Only a dry run has `discards`."""

    retention: RetentionItem | None
    discards: Discards | UnsetType = UNSET
    revision: schemas.Revision


class ForgetResponse(RetentionResponse, frozen=True, kw_only=True):
    """The declaration that has the key, if any. Only a dry run says what would be discarded."""

    compacted_revision: Annotated[int, doc("Oldest revision that can be read.", 9000)]
    discarded_revisions: Annotated[
        int | UnsetType, doc("Number of revisions that the store's history would lose.", 30)
    ] = UNSET


class RetentionController(Controller):
    path = "/retention"
    tags = ("operations",)

    @get(operation_id="listRetention", responses=errors(*READ_ERRORS))
    async def list_retention(
        self, kv: Kv, request_id: RequestId, consistency: Consistency = "linearizable"
    ) -> RetentionListResponse:
        """List the prefixes that retain their history.

        Returns only those that the caller may read.
        """
        items = await kv.retention.read(stale=consistency == "stale")
        fields = common_fields(kv, request_id)
        return RetentionListResponse(**fields, items=items, revision=kv.revision)

    @put(operation_id="setRetention", **write_route(*BODY_ERRORS, CONFLICT, FULL))
    async def set_retention(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        prefix: DeclaredPrefix,
        data: JSONBody[RetentionBody],
        dry_run: DryRun = False,
    ) -> Response[RetentionResponse]:
        """Retain the history of a prefix.

        Its history starts now, and is independent of other writes and of compaction. For a declared
        prefix, this replaces both limits. Returns 409 if the prefix overlaps another, or if 64 are
        declared.
        """
        if data.age_seconds_max == 0:
            raise InvalidRequest("ageSecondsMax must be at least 1; omit it for no age limit")
        name, age_s_max = request.key(prefix, "the prefix"), data.age_seconds_max or 0
        command = SetRetention(request_id, name, data.budget_bytes, age_s_max, data.only_raise)
        return await _change_declaration(kv, command, dry_run=dry_run)

    @delete(operation_id="removeRetention", **write_route(RETENTION_NOT_FOUND, CONFLICT, TOO_LARGE))
    async def remove_retention(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        prefix: DeclaredPrefix,
        dry_run: DryRun = False,
    ) -> Response[RetentionResponse]:
        """Stop retaining the history of a prefix.

        Discards its retained history, and releases its budget. The keys do not change.
        """
        if not prefix:
            raise InvalidRequest("prefix is empty; name a prefix that `GET /retention` lists")
        command = RemoveRetention(request_id, request.key(prefix, "the prefix"))
        return await _change_declaration(kv, command, dry_run=dry_run)

    @post("/forget", operation_id="forgetKey", **write_route(CONFLICT, TOO_LARGE))
    async def forget_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: ForgottenKey,
        dry_run: DryRun = False,
    ) -> Response[ForgetResponse]:
        """Erase the past values of a key.

        Discards the retained history of the key's prefix up to the key's last change, and compacts
        the history of the whole store to the present. It does not reach the current value, copies
        in other keys, logs, snapshots or backups.
        """
        if not key:
            raise InvalidRequest("key is empty; name the key whose past values are to be erased")
        command = ForgetKey(request_id, request.key(key))
        preview = await kv.retention.preview(command) if dry_run else None
        headers = () if dry_run else await _apply(kv, command)
        body = ForgetResponse(
            **common_fields(kv, request_id),
            retention=kv.retention.concerning(command),
            discards=UNSET if preview is None else preview.discards,
            revision=kv.revision,
            compacted_revision=kv.store_info().compacted_revision,
            discarded_revisions=UNSET if preview is None else preview.revisions,
        )
        return Response(body, headers)


async def _change_declaration(
    kv: KvService, command: SetRetention | RemoveRetention, *, dry_run: bool
) -> Response[RetentionResponse]:
    preview = await kv.retention.preview(command) if dry_run else None
    headers = () if dry_run else await _apply(kv, command)
    body = RetentionResponse(
        **common_fields(kv, command.request_id),
        retention=kv.retention.concerning(command),
        discards=UNSET if preview is None else preview.discards,
        revision=kv.revision,
    )
    return Response(body, headers)


async def _apply(kv: KvService, command: RetentionCommand) -> Headers:
    outcome = await kv.retention.change(command)
    if outcome.changed or not outcome.success:  # Another kind of request has used this id.
        raise command_error(outcome, expected=())
    return replay_headers(outcome)
