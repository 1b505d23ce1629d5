"""The controller that lists and releases the holders of locks, semaphores and elections."""

from typing import Annotated

from litestar import Controller, delete, get

from kvorum.errors import Conflict, InvalidRequest
from kvorum.mvcc.types import Status
from kvorum.net.asgi import EncodedResponse, encode_json
from kvorum.rest import schemas
from kvorum.rest.controllers.locks import NAME_BYTES_MAX, ClaimLease
from kvorum.rest.errors import CONFLICT, TOO_LARGE, command_error, replay_headers
from kvorum.rest.framework import Consistency, Kv, Limit, RequestId, Response, WriteLabel, in_query
from kvorum.rest.keys import valid_lease
from kvorum.rest.openapi import READ_ERRORS, changeset_route, errors
from kvorum.rest.schemas import PAGE_LIMIT, IdentifiedResponse, common_fields, doc
from kvorum.rest.urls import check_length
from kvorum.schemas.holders import HeldQueue
from kvorum.schemas.lock_keys import Kind, QueueName

NamePrefix = Annotated[
    str | None, in_query("List only the names that start with this.", min_length=1)
]
Cursor = Annotated[str | None, in_query("The `cursor` of the previous page.")]
HeldKind = Annotated[Kind, in_query("What is held.", examples=["lock"])]
HeldName = Annotated[str, in_query("Its name.", min_length=1, examples=["reports"])]
HeldToken = Annotated[
    int, in_query("The fencing token of the acquisition.", ge=1, le=2**63 - 1, examples=[42])
]


class HoldersResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A page of elections, followed by locks and semaphores, ordered by percent-encoded name."""

    items: list[HeldQueue]
    cursor: Annotated[str | None, doc("Continues the listing. It is null on the last page.", None)]


class HolderReleaseResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The acquisition was released."""

    revision: schemas.Revision


class HolderController(Controller):
    path = "/holders"
    tags = ("locks",)

    @get(operation_id="listHolders", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def list_holders(
        self,
        kv: Kv,
        request_id: RequestId,
        prefix: NamePrefix = None,
        cursor: Cursor = None,
        limit: Limit = PAGE_LIMIT,
        consistency: Consistency = "linearizable",
    ) -> HoldersResponse:
        """List locks, semaphores and elections with their holders.

        Returns those that you may read. For the next page, pass `cursor` with the same `prefix`.
        A page can end before `limit` if it has thousands of holders and waiters.
        """
        if prefix == "":
            raise InvalidRequest("the prefix must not be empty; omit it to list all names")
        check_length((prefix or "").encode(), "the prefix", NAME_BYTES_MAX)
        stale = consistency == "stale"
        page = await kv.holders.page(prefix or "", cursor or "", limit=limit, stale=stale)
        return HoldersResponse(
            **common_fields(kv, request_id), items=page.items, cursor=page.cursor
        )

    @delete(operation_id="releaseHolder", **changeset_route(CONFLICT, TOO_LARGE))
    async def release_holder(
        self,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        kind: HeldKind,
        name: HeldName,
        lease: ClaimLease,
        token: HeldToken,
    ) -> Response[HolderReleaseResponse]:
        """Release another client's acquisition.

        Returns 409, and changes nothing, if the acquisition with this `token` has ended, even if
        its lease holds the lock again. The lease and its other keys are kept.
        """
        if not name:
            raise InvalidRequest("the name must not be empty")
        check_length(name.encode(), "the name", NAME_BYTES_MAX)
        queue, lease = QueueName(kind, name), valid_lease(lease, "lease")
        outcome = await kv.holders.release(request_id, queue, lease, token, label)
        if outcome.status is Status.OTHERWISE:
            raise Conflict(
                f"the acquisition of {name!r} with token {token} has already ended, so nothing was "
                "released; list the holders again"
            )
        if outcome.status is not Status.SUCCESS:
            raise command_error(outcome, expected=())
        body = HolderReleaseResponse(**common_fields(kv, request_id), revision=outcome.revision)
        return Response(EncodedResponse(200, encode_json(body), headers=replay_headers(outcome)))
