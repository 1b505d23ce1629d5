"""The controller for the history of a key or a range, and for the keys at a past revision."""

import asyncio
import re
from functools import partial
from typing import Annotated, Any, TypedDict

from litestar import Controller, get
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.changesets import Label
from kvorum.mvcc.types import Attribution, AuthorKind, Event, KeyRange
from kvorum.node.api import (
    RANGE_BYTES_MAX,
    Age,
    ChangesQuery,
    HistoryPosition,
    KvService,
    PastKeysQuery,
    Query,
    Reach,
)
from kvorum.rest import ranges, schemas
from kvorum.rest.errors import COMPACTED, TOO_LARGE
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
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import key_text, key_value, preview_fields, staleness_fields
from kvorum.rest.openapi import READ_ERRORS, errors
from kvorum.rest.schemas import PAGE_LIMIT, common_fields, doc
from kvorum.rest.types import CHARACTER_BYTES_MAX, Cursor, Listing
from kvorum.schemas.retention import RetentionItem

_CURSOR = re.compile(r"([1-9][0-9]{0,18})\.([0-9]{1,12})")
_PAST_ERRORS = errors(COMPACTED, TOO_LARGE, *READ_ERRORS)

HistoryKey = Annotated[str, in_query("The key.", min_length=1, examples=["colour"])]
Before = Annotated[
    int | None, in_query("Return only changes before this revision.", ge=1, le=REVISION_MAX)
]
HistoryCursor = Annotated[
    str | None, in_query("The `cursor` of the previous page. Select the same keys again.")
]
SelectChangeset = Annotated[
    int | None,
    in_query(
        "Return only the changes of this changeset. Without a selection of keys, those that the "
        "caller may not read are omitted.",
        ge=1,
        le=REVISION_MAX,
    ),
]
PastRevision = Annotated[
    int, in_query("List the keys as of this revision.", ge=1, le=REVISION_MAX, examples=[42])
]

TimeMs = Annotated[
    int | None,
    doc(
        "Unix time of the change in milliseconds, by its leader's clock. Null if the change is "
        "older than the history, or was made below format level 10.",
        1795444269000,
    ),
]
AuthorText = Annotated[
    str | None,
    doc(
        "`user`, `admin` (a node's admin socket), `anonymous`, or `expiry` (of a lease or a TTL). "
        "Null if `timeMs` is.",
        "user",
    ),
]
UserName = Annotated[str | None, doc("The name of the user, if `author` is `user`.", "ann")]
Message = Annotated[str | None, doc("The message of the changeset, if it has one.", "deploy 1a2b")]


class ReachResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The base of responses that say how far back a history reaches."""

    revision: schemas.Revision
    oldest_revision: Annotated[int, doc("The history has all changes after this revision.", 7)]
    oldest_time_ms: Annotated[
        int | None, doc("Unix time from which the history is complete, if known.", 1795357869000)
    ]
    retention: Annotated[
        RetentionItem | None, doc("The declaration that contains all selected keys, if any.")
    ]
    retained_prefixes: Annotated[
        list[str],
        doc("Declarations that contain only some selected keys. Their history may be longer."),
    ]
    last_contact_ms: schemas.LastContactMs | UnsetType = UNSET
    behind_ms: schemas.BehindMs | UnsetType = UNSET
    applied_index: schemas.AppliedIndex | UnsetType = UNSET
    commit_index: schemas.CommitIndex | UnsetType = UNSET


class HistoryItem(schemas.Model, frozen=True, kw_only=True):
    """One write or deletion of a key."""

    revision: Annotated[int, doc("Revision of the change.", 42)]
    deleted: Annotated[bool, doc("Whether the key was deleted. If so, there is no value.")]
    time_ms: TimeMs
    author: AuthorText
    user: UserName
    changeset: Annotated[
        int | None,
        doc("The changeset of the change. Null if the change is older than the history.", 40),
    ]
    message: Message
    age_ms: Annotated[
        int | None,
        doc(
            "Milliseconds since the change. Without `timeMs`, this excludes time when all nodes "
            "were down. Null if the time has been compacted.",
            120000,
        ),
    ]
    value: schemas.JsonValue | UnsetType = UNSET
    value_base64: schemas.ValueBase64 | UnsetType = UNSET
    content_type: schemas.ContentType | UnsetType = UNSET
    preview: schemas.Preview | UnsetType = UNSET
    size_bytes: schemas.SizeBytes | UnsetType = UNSET
    create_revision: schemas.CreateRevision | UnsetType = UNSET
    mod_revision: schemas.ModRevision | UnsetType = UNSET
    version: schemas.Version | UnsetType = UNSET
    lease: schemas.Lease | UnsetType = UNSET


class HistoryResponse(ReachResponse, frozen=True, kw_only=True):
    """The changes of a key, newest first."""

    items: list[HistoryItem]
    more: Annotated[bool, doc("Whether older changes exist. Pass the last `revision` as `before`.")]


class KeyChange(schemas.Model, frozen=True, kw_only=True):
    """One write or deletion. `old` is null if the key was created, and `new` if it was deleted."""

    revision: Annotated[int, doc("Revision of the change.", 42)]
    key: schemas.Key
    old: schemas.KeyValue | None
    new: schemas.KeyValue | None
    unchanged: Annotated[
        bool, doc("Whether the write kept the key's bytes and content type, also with `preview`.")
    ]
    time_ms: TimeMs
    author: AuthorText
    user: UserName
    changeset: Annotated[int, doc("The revision at which the change's changeset starts.", 40)]
    message: Message
    age_ms: Annotated[int, doc("The change is at least this many milliseconds old.", 120000)]
    age_max_ms: Annotated[
        int | None,
        doc(
            "It is at most this old. With `timeMs`, this equals `ageMs`. Without it, this is null "
            "if the node has started since the change.",
            120000,
        ),
    ]


class KeyChangesResponse(ReachResponse, frozen=True, kw_only=True):
    """A page of the changes of a range, newest revision first."""

    items: list[KeyChange]
    cursor: Annotated[str, doc("Start of the next page, if any.", "17.0")] | UnsetType = UNSET
    oldest_age_ms: Annotated[int, doc("The history reaches back at least this far.", 86400000)]
    complete: Annotated[
        bool | UnsetType, doc("With `changeset`: whether the history has all of its changes.")
    ] = UNSET
    hidden: Annotated[
        int | UnsetType,
        doc("With `changeset`: how many keys this page omits for lack of permission.", 0),
    ] = UNSET


class HistoryController(Controller):
    path = "/history"
    tags = ("keys",)

    @get(operation_id="keyHistory", responses=_PAST_ERRORS)
    async def history(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: HistoryKey,
        before: Before = None,
        limit: Limit = PAGE_LIMIT,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> HistoryResponse:
        """List the changes of a key.

        Returns writes and deletions, newest first, back to `oldestRevision`. The list is empty if
        the key has not existed since then.
        """
        if not key:
            raise InvalidRequest("key is empty; name the key whose history you want")
        read = await kv.history(
            request_id,
            request.key(key),
            before=before or 0,
            limit=limit + 1,
            stale=consistency == "stale",
        )
        value_bytes_max = _value_bytes_max(preview) or RANGE_BYTES_MAX
        items, size = list[HistoryItem](), 0
        for change, age_ms in zip(read.changes[:limit], read.ages_ms, strict=False):
            if size >= RANGE_BYTES_MAX:
                break
            fields = attribution_fields(change.attribution)
            label = read.labels.get(change.revision)
            item = partial(
                HistoryItem,
                revision=change.revision,
                age_ms=age_ms,
                changeset=None if label is None else label.changeset or change.revision,
                message=None if label is None else label.message or None,
                **fields,
            )
            if change.record is None:
                items.append(item(deleted=True))
            else:
                items.append(item(deleted=False, **preview_fields(change.record, preview or 0)))
                size += min(len(change.record.value), value_bytes_max)
        return HistoryResponse(
            **common_fields(kv, request_id),
            items=items,
            more=len(read.changes) > len(items),
            revision=read.revision,
            **_reach_fields(read.reach),
            **staleness_fields(read.staleness),
        )

    @get("/changes", operation_id="listChanges", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def list_changes(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        changeset: SelectChangeset = None,
        limit: Limit = PAGE_LIMIT,
        cursor: HistoryCursor = None,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> KeyChangesResponse:
        """List the changes of a range, with old and new values.

        Returns writes and deletions, newest first, back to the last page's `oldestRevision`. A page
        may examine 5,000 changes of other keys, so it can be empty and still have a `cursor`.
        """
        keys = request.key_range(key, prefix, start, end)
        revision, ordinal = _position(cursor)
        query = ChangesQuery(
            keys,
            limit,
            ordinal,
            _value_bytes_max(preview),
            changeset or 0,
            revision=revision,
            stale=consistency == "stale",
        )
        read = await _read(kv, query)
        request.context.keys = keys, len(read.changes)
        return KeyChangesResponse(
            **common_fields(kv, request_id),
            items=[
                _item(event, age, attribution, read.labels[event.revision], preview or 0)
                for event, age, attribution in read.changes
            ],
            cursor=UNSET if read.rest is None else f"{read.rest.revision}.{read.rest.ordinal}",
            revision=read.revision,
            oldest_age_ms=read.oldest_age_ms,
            complete=read.is_complete if changeset else UNSET,
            hidden=read.hidden if changeset else UNSET,
            **_reach_fields(read.reach),
            **staleness_fields(read.staleness),
        )

    @get("/keys", operation_id="listPastKeys", responses=_PAST_ERRORS)
    async def list_past_keys(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        revision: PastRevision,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        limit: Limit = PAGE_LIMIT,
        cursor: HistoryCursor = None,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> schemas.KeysResponse:
        """List keys as they were at a past revision.

        Unlike `GET /keys`, this also reads retained history, so it reaches as far back as
        `/history/changes`. A page examines 2,000 keys, so it may be empty and have a `cursor`.
        """
        keys = request.key_range(key, prefix, start, end)
        query = PastKeysQuery(
            request_id,
            keys,
            limit,
            _first_key(cursor, keys, revision),
            _value_bytes_max(preview),
            revision=revision,
            stale=consistency == "stale",
        )
        read = await _read(kv, query)
        request.context.keys = keys, len(read.page.items)
        items = [key_value(name, record, preview or 0) for name, record in read.page.items]
        return ranges.page_response(kv, read, Listing(keys, keys, revision, reverse=False), items)


def _read[Result](kv: KvService, query: Query[Result]) -> asyncio.Future[Result]:
    reading: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
    kv.read(query, reading)
    return reading


def _value_bytes_max(preview: int | None) -> int | None:
    return preview * CHARACTER_BYTES_MAX if preview else None


def _position(cursor: str | None) -> HistoryPosition:
    if not cursor:
        return HistoryPosition(0, 0)
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        raise InvalidRequest("cursor is invalid; pass the cursor of the previous page unchanged")
    return HistoryPosition(int(parts[1]), int(parts[2]))


def _first_key(text: str | None, keys: KeyRange, revision: int) -> bytes:
    """Return the key at which a page of past keys starts."""
    if not text:
        return keys.start
    cursor = ranges.parse_cursor(text.encode())
    if isinstance(cursor, Cursor) and cursor == replace(
        cursor, keys=keys, revision=revision, reverse=False
    ):
        return cursor.last + b"\0"
    raise InvalidRequest(
        "the cursor belongs to another listing: the keys and revision must match the first request"
    )


class _AttributionFields(TypedDict):
    time_ms: int | None
    author: str | None
    user: str | None


def attribution_fields(attribution: Attribution | None) -> _AttributionFields:
    if attribution is None:
        return {"time_ms": None, "author": None, "user": None}
    author = attribution.author
    user = author.name if author.kind is AuthorKind.USER else None
    return {"time_ms": attribution.unix_ms, "author": author.kind.name.lower(), "user": user}


def _reach_fields(reach: Reach) -> dict[str, Any]:
    return {
        "oldest_revision": reach.oldest_revision,
        "oldest_time_ms": reach.oldest_unix_ms or None,
        "retention": reach.retention,
        "retained_prefixes": list(reach.other_prefixes),
    }


def _keeps_value(event: Event) -> bool:
    old, new = event.previous, event.record
    if old is None or new is None:
        return False
    return old.content_type == new.content_type and old.value == new.value


def _item(
    event: Event, age: Age, attribution: Attribution | None, label: Label, preview: int
) -> KeyChange:
    return KeyChange(
        revision=event.revision,
        key=key_text(event.key),
        old=None if event.previous is None else key_value(event.key, event.previous, preview),
        new=None if event.record is None else key_value(event.key, event.record, preview),
        unchanged=_keeps_value(event),
        changeset=label.changeset or event.revision,
        message=label.message or None,
        age_ms=age.min_ms,
        age_max_ms=age.max_ms,
        **attribution_fields(attribution),
    )
