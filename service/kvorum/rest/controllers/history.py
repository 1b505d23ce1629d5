"""The controller for the history of a range."""

import asyncio
import re
from typing import Annotated

from litestar import Controller, get
from msgspec import UNSET, UnsetType

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import EVERYTHING, Event
from kvorum.node.api import Age, ChangesQuery, ChangesRead, HistoryPosition
from kvorum.rest import schemas
from kvorum.rest.errors import TOO_LARGE
from kvorum.rest.framework import (
    Consistency,
    Kv,
    Limit,
    PreviewLength,
    Request,
    RequestId,
    SelectEnd,
    SelectKey,
    SelectPrefix,
    SelectStart,
    in_query,
)
from kvorum.rest.keys import key_text, key_value, staleness_fields
from kvorum.rest.openapi import READ_ERRORS, errors
from kvorum.rest.schemas import PAGE_LIMIT, common_fields, doc

_CURSOR = re.compile(r"([1-9][0-9]{0,18})\.([0-9]{1,12})")

HistoryCursor = Annotated[
    str | None, in_query("The `cursor` of the previous page. Select the same keys again.")
]


class KeyChange(schemas.Model, frozen=True, kw_only=True):
    """One write or deletion. `old` is null if the key was created, and `new` if it was deleted."""

    revision: Annotated[int, doc("Revision of the change.", 42)]
    key: schemas.Key
    old: schemas.KeyValue | None
    new: schemas.KeyValue | None
    age_ms: Annotated[int, doc("The change is at least this many milliseconds old.", 120000)]
    age_max_ms: Annotated[
        int | None,
        doc("It is at most this old. Null if this node has started since the change.", 120060),
    ]


class KeyChangesResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """A page of the changes of a range, newest revision first."""

    items: list[KeyChange]
    cursor: Annotated[str, doc("Start of the next page, if any.", "17.0")] | UnsetType = UNSET
    revision: schemas.Revision
    oldest_revision: Annotated[int, doc("The history has all changes after this revision.", 7)]
    oldest_age_ms: Annotated[int, doc("The history reaches back at least this far.", 86400000)]
    last_contact_ms: schemas.LastContactMs | UnsetType = UNSET
    behind_ms: schemas.BehindMs | UnsetType = UNSET
    applied_index: schemas.AppliedIndex | UnsetType = UNSET
    commit_index: schemas.CommitIndex | UnsetType = UNSET


class HistoryController(Controller):
    tags = ("keys",)

    @get("/history/changes", operation_id="listChanges", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def list_changes(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        limit: Limit = PAGE_LIMIT,
        cursor: HistoryCursor = None,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> KeyChangesResponse:
        """List the changes of a range, with old and new values.

        Returns writes and deletions, newest first, back to the last compaction. A page scans
        5,000 changes of the whole store, so it may be empty and still have a `cursor`.
        """
        selection = request.selection(key, prefix, start, end)
        keys = EVERYTHING if selection is None else selection.range
        revision, place = _position(cursor)
        query = ChangesQuery(keys, limit, place, revision=revision, stale=consistency == "stale")
        reading: asyncio.Future[ChangesRead] = asyncio.get_running_loop().create_future()
        kv.read(query, reading)
        read = await reading
        request.context.keys = keys, len(read.changes)
        return KeyChangesResponse(
            **common_fields(kv, request_id),
            items=[_item(event, age, preview or 0) for event, age in read.changes],
            cursor=UNSET if read.rest is None else f"{read.rest.revision}.{read.rest.place}",
            revision=read.revision,
            oldest_revision=read.oldest_revision,
            oldest_age_ms=read.oldest_age_ms,
            **staleness_fields(read.staleness),
        )


def _position(cursor: str | None) -> HistoryPosition:
    if not cursor:
        return HistoryPosition(0, 0)
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        raise InvalidRequest("cursor is invalid; pass the cursor of the previous page unchanged")
    return HistoryPosition(int(parts[1]), int(parts[2]))


def _item(event: Event, age: Age, preview: int) -> KeyChange:
    return KeyChange(
        revision=event.revision,
        key=key_text(event.key),
        old=None if event.previous is None else key_value(event.key, event.previous, preview),
        new=None if event.record is None else key_value(event.key, event.record, preview),
        age_ms=age.min_ms,
        age_max_ms=age.max_ms,
    )
