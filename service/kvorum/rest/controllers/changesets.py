"""The controller that reverts a changeset."""

import re
from typing import Annotated

from litestar import Controller, get, post
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import Record
from kvorum.net.asgi import Headers
from kvorum.node.api import (
    KvService,
    RevertAction,
    RevertItem,
    RevertPage,
    RevertPosition,
    RevertTooLarge,
)
from kvorum.rest import schemas
from kvorum.rest.controllers.key_history import (
    AuthorText,
    Message,
    TimeMs,
    UserName,
    attribution_fields,
)
from kvorum.rest.errors import (
    COMPACTED,
    CONFLICT,
    FULL,
    TOO_LARGE,
    RequestFailed,
    check_headers,
    command_error,
    replay_headers,
)
from kvorum.rest.framework import (
    CheckOption,
    Kv,
    PreviewLength,
    RequestId,
    Response,
    WriteLabel,
    in_path,
    in_query,
)
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import key_text, key_value, to_base64
from kvorum.rest.openapi import READ_ERRORS, changeset_route, errors
from kvorum.rest.schemas import common_fields, doc
from kvorum.schemas.checks import CheckReport

_NUMBER = "[1-9][0-9]{0,18}"
_CURSOR = re.compile(r"([0-9]{1,19})\.((?:[0-9a-f]{2})*)")
_ACTIONS = {
    RevertAction.RESTORE: ("restore", ""),
    RevertAction.RECREATE: ("recreate", ""),
    RevertAction.DELETE: ("delete", ""),
    RevertAction.KEEP: ("keep", ""),
    RevertAction.LOCK: ("keep", "lock"),
    RevertAction.LEASE_ENDED: ("leaseEnded", ""),
    RevertAction.EXPIRED: ("leaseEnded", "expired"),
}
"""The fields ``action`` and ``reason`` of each action."""

Number = Annotated[str, in_path("number", "The changeset.", "46", pattern=f"^{_NUMBER}$")]
RevertCursor = Annotated[str | None, in_query("The `cursor` of the previous response.")]
WithValues = Annotated[bool, in_query("Include `old` and `new` for the keys that would change.")]


class RevertedKey(schemas.Model, frozen=True, kw_only=True):
    """A key that is not as it was before the changeset."""

    key: schemas.Key
    key_base64: Annotated[str, doc("The key, if it is not UTF-8.", "/w==")] | UnsetType = UNSET
    action: Annotated[
        str,
        doc(
            "`restore`, `recreate` or `delete` returns the key to its earlier state. `keep` leaves "
            "it because it has changed since, and `leaseEnded` because its earlier lease has. "
            "With `leaseEnded` and no `reason`, the revert is incomplete.",
            "restore",
        ),
    ]
    reason: Annotated[
        str | UnsetType,
        doc(
            "`lock` if the key is kept because it belongs to a lock or an election, and `expired` "
            "if it would have expired by now.",
            "lock",
        ),
    ] = UNSET
    author: Annotated[
        str | UnsetType | None, doc("With `keep`: the author of the last change, if known.", "user")
    ] = UNSET
    user: UserName | UnsetType = UNSET
    old: schemas.KeyValue | UnsetType | None = UNSET
    new: schemas.KeyValue | UnsetType | None = UNSET


class RevertResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """A page of a revert, and the changeset that is reverted."""

    changeset: Annotated[int, doc("The changeset that is reverted.", 46)]
    message: Message
    time_ms: TimeMs
    author: AuthorText
    user: UserName
    keys: Annotated[int, doc("The number of keys in the whole changeset.", 1200)]
    items: list[RevertedKey]
    unchanged: Annotated[int, doc("The keys of this page that need no revert.", 0)]
    changed: Annotated[int, doc("The keys that this request has written.", 512)]
    revision: schemas.Revision
    cursor: Annotated[str, doc("Start of the next page, if any.", "0.6b")] | UnsetType = UNSET
    revert_cursor: Annotated[
        str | UnsetType,
        doc(
            "In a preview: the `cursor` for the first POST. The revert then keeps every key that "
            "is written after the preview.",
            "52.",
        ),
    ] = UNSET
    check: CheckReport | UnsetType = UNSET


class ChangesetController(Controller):
    path = "/changesets/{number:str}"
    tags = ("keys",)

    @get(
        "/revert",
        operation_id="previewRevert",
        responses=errors(COMPACTED, FULL, TOO_LARGE, *READ_ERRORS),
    )
    async def preview_revert(
        self,
        kv: Kv,
        request_id: RequestId,
        check_option: CheckOption,  # noqa: ARG002 - The node reads it.
        number: Number,
        cursor: RevertCursor = None,
        values: WithValues = False,
        preview: PreviewLength = None,
    ) -> RevertResponse:
        """Preview the revert of a changeset.

        Returns a page of its keys, with what a revert would do now. It fails as the revert would,
        except that the first page has the applications' answers in `check`, even for a refusal.
        If a quota has no room for the revert, the error has a `cursor` that lists the keys anyway.
        """
        changeset = _parse_number(number)
        try:
            page = await kv.reverts.preview(changeset, _position(cursor))
        except RevertTooLarge as error:
            raise RequestFailed(FULL, str(error), cursor=_cursor(error.listing)) from error
        items = [_item(item, (preview or 0) if values else None) for item in page.items]
        return replace(_response(kv, request_id, page, items), check=page.check or UNSET)

    @post(
        "/revert",
        operation_id="revertChangeset",
        **changeset_route(COMPACTED, CONFLICT, FULL, TOO_LARGE),
    )
    async def revert(
        self,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        number: Number,
        cursor: RevertCursor = None,
    ) -> Response[RevertResponse]:
        """Revert a changeset.

        Each key that still has the value that the changeset gave it returns to its earlier state.
        One request is one transaction of up to 512 keys. Repeat it with `cursor`, a new
        `Idempotency-Key` and the same `X-Kvorum-Changeset` until the response has no `cursor`.

        The first request fails unless the caller may read and write all of the changeset's keys,
        the history has all of its changes, and no application rejects the whole revert. A changeset
        of several pages then stays available for an hour, on every node. If too many reverts are
        unfinished, that request gets 429.
        """
        changeset = _parse_number(number)
        page = await kv.reverts.step(request_id, changeset, _position(cursor), label)
        return Response(_step_body(kv, request_id, page), _step_headers(page))


def _step_body(kv: KvService, request_id: str, page: RevertPage) -> RevertResponse:
    """Return the response to a step, or raise the error of its transaction."""
    if page.outcome is not None and not page.outcome.success:
        raise command_error(page.outcome)
    return _response(kv, request_id, page, [_item(item, None) for item in page.items])


def _step_headers(page: RevertPage) -> Headers:
    """Return the headers of a step. The first one has the check of the whole revert."""
    headers = {} if page.outcome is None else dict(replay_headers(page.outcome))
    if page.check is not None:
        headers.update(check_headers(page.check))
    return tuple(headers.items())


def _parse_number(text: str) -> int:
    if not re.fullmatch(_NUMBER, text) or int(text) > REVISION_MAX:
        raise InvalidRequest(f"{text[:40]!r} is not a changeset: give its number from the history")
    return int(text)


def _position(cursor: str | None) -> RevertPosition:
    if not cursor:
        return RevertPosition()
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        raise InvalidRequest("cursor is invalid; pass the cursor of the previous page unchanged")
    return RevertPosition(bytes.fromhex(parts[2]), int(parts[1]))


def _cursor(position: RevertPosition | None) -> str | UnsetType:
    return UNSET if position is None else f"{position.seen_revision}.{position.key.hex()}"


def _response(
    kv: KvService, request_id: str, page: RevertPage, items: list[RevertedKey]
) -> RevertResponse:
    outcome = page.outcome
    return RevertResponse(
        **common_fields(kv, request_id),
        changeset=page.changeset.number,
        message=page.changeset.message or None,
        **attribution_fields(page.changeset.attribution),
        keys=len(page.changeset.changes),
        items=items,
        unchanged=page.unchanged,
        changed=0 if outcome is None else outcome.changed,
        revision=kv.revision if outcome is None else outcome.revision,
        cursor=_cursor(page.rest),
        revert_cursor=_cursor(page.confirmation),
    )


def _item(item: RevertItem, preview: int | None) -> RevertedKey:
    """Convert a key to JSON. ``preview`` is None for no values, and 0 for whole ones."""

    def side(record: Record | None) -> schemas.KeyValue | UnsetType | None:
        if preview is None or not item.action.writes:
            return UNSET
        return None if record is None else key_value(item.key, record, preview)

    text = key_text(item.key)
    last_change = attribution_fields(item.attribution)
    action, reason = _ACTIONS[item.action]
    is_kept = item.action is RevertAction.KEEP
    return RevertedKey(
        key=text,
        key_base64=UNSET if text.encode() == item.key else to_base64(item.key),
        action=action,
        reason=reason or UNSET,
        author=last_change["author"] if is_kept else UNSET,
        user=last_change["user"] if is_kept else UNSET,
        old=side(item.current),
        new=side(item.restored),
    )
