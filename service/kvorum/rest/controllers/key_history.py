"""The controller for the history of a key or a range, and for the keys at a past revision."""

import asyncio
import re
from functools import partial
from typing import Annotated, Any, Literal, TypedDict

from litestar import Controller, get
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.types import Attribution, AuthorKind, Event, KeyRange, Label
from kvorum.node.api import (
    RANGE_BYTES_MAX,
    Age,
    ChangesetsPosition,
    ChangesetsQuery,
    ChangesQuery,
    ChangesRead,
    HistoryFilter,
    HistoryPosition,
    KvService,
    PastKeysQuery,
    Query,
    Reach,
    Totals,
    Walk,
    keeps_value,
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
from kvorum.util.text import MESSAGE_BYTES_MAX

_CURSOR = re.compile(r"([1-9][0-9]{0,18})\.([0-9]{1,12})")
_CHANGESETS_CURSOR = re.compile(
    rf"{_CURSOR.pattern}(?:-{_CURSOR.pattern}((?:\.[0-9]{{1,12}}){{4}})?)?"
)
"""A position in the history, then that of an unfinished walk, and then its totals."""
_INVALID_CURSOR = "cursor is invalid; pass the cursor of the previous page unchanged"
_PAST_ERRORS = errors(COMPACTED, TOO_LARGE, *READ_ERRORS)

HistoryKey = Annotated[str, in_query("The key.", min_length=1, examples=["colour"])]
Before = Annotated[
    int | None, in_query("Return only changes before this revision.", ge=1, le=REVISION_MAX)
]
HistoryCursor = Annotated[
    str | None, in_query("The `cursor` of the previous page. Repeat its selection and filters.")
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
ByUser = Annotated[
    str | None, in_query("Return only the changes by this user.", min_length=1, examples=["ann"])
]
ByAuthor = Annotated[
    Literal["user", "admin", "anonymous", "expiry"] | None,
    in_query("Return only the changes by this kind of author."),
]
WithMessage = Annotated[
    str | None,
    in_query(
        "Return only the changes whose message contains this text, regardless of case.",
        min_length=1,
        max_length=MESSAGE_BYTES_MAX,
        examples=["deploy"],
    ),
]
SinceMs = Annotated[
    int | None,
    in_query(
        "Return only the changes at or after this Unix time in milliseconds.",
        "sinceMs",
        ge=0,
        le=REVISION_MAX,
    ),
]
UntilMs = Annotated[
    int | None,
    in_query(
        "Return only the changes at or before this Unix time in milliseconds.",
        "untilMs",
        ge=0,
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
OldestAgeMs = Annotated[int, doc("The history reaches back at least this far.", 86400000)]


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
    oldest_age_ms: OldestAgeMs
    complete: Annotated[
        bool | UnsetType, doc("With `changeset`: whether the history has all of its changes.")
    ] = UNSET
    hidden: Annotated[
        int | UnsetType,
        doc("With `changeset`: how many keys this page omits for lack of permission.", 0),
    ] = UNSET


class ChangesetItem(schemas.Model, frozen=True, kw_only=True):
    """A changeset, with the totals of its changes to the selected keys.

    `firstChange` is from its oldest revision that matches the filters, and so is the time.
    """

    changeset: Annotated[int, doc("The revision at which the changeset starts.", 40)]
    time_ms: TimeMs
    author: AuthorText
    user: UserName
    message: Message
    added: Annotated[int, doc("The writes that created a key.", 2)]
    changed: Annotated[int, doc("The writes that changed a value or a content type.", 1)]
    deleted: Annotated[int, doc("The deletions.", 0)]
    unchanged: Annotated[int, doc("The writes of the value that a key had.", 0)]
    complete: Annotated[bool, doc("False if its start is compacted, so the totals may be short.")]
    first_change: KeyChange


class ChangesetsResponse(ReachResponse, frozen=True, kw_only=True):
    """A page of changesets, ordered by `firstChange`, newest first."""

    items: list[ChangesetItem]
    cursor: Annotated[str, doc("Start of the next page, if any.", "17.0")] | UnsetType = UNSET
    oldest_age_ms: OldestAgeMs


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
        user: ByUser = None,
        author: ByAuthor = None,
        message: WithMessage = None,
        since_ms: SinceMs = None,
        until_ms: UntilMs = None,
        limit: Limit = PAGE_LIMIT,
        cursor: HistoryCursor = None,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> KeyChangesResponse:
        """List the changes of a range, with old and new values.

        Returns writes and deletions, newest first, back to the last page's `oldestRevision`. A page
        examines at most 5,000 changes, so it can be empty and still have a `cursor`.
        """
        keys = request.key_range(key, prefix, start, end)
        revision, ordinal = _position(cursor)
        query = ChangesQuery(
            keys,
            limit,
            ordinal,
            _value_bytes_max(preview),
            changeset or 0,
            _filter(user, author, message, since_ms, until_ms),
            revision=revision,
            stale=consistency == "stale",
        )
        read = await _read(kv, query)
        request.context.keys = keys, len(read.changes)
        return KeyChangesResponse(
            **common_fields(kv, request_id),
            items=_changes(read, preview),
            cursor=UNSET if read.rest is None else f"{read.rest.revision}.{read.rest.ordinal}",
            revision=read.revision,
            oldest_age_ms=read.oldest_age_ms,
            complete=read.is_complete if changeset else UNSET,
            hidden=read.hidden if changeset else UNSET,
            **_reach_fields(read.reach),
            **staleness_fields(read.staleness),
        )

    @get("/changesets", operation_id="listChangesets", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def list_changesets(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        changeset: SelectChangeset = None,
        user: ByUser = None,
        author: ByAuthor = None,
        message: WithMessage = None,
        since_ms: SinceMs = None,
        until_ms: UntilMs = None,
        limit: Limit = PAGE_LIMIT,
        cursor: HistoryCursor = None,
        preview: PreviewLength = None,
        consistency: Consistency = "linearizable",
    ) -> ChangesetsResponse:
        """List the changesets of a range, with their totals.

        Returns each changeset that has a matching change, newest first. Its totals count all of its
        changes in the range. kvorum's own keys, such as those of locks, count only if the range
        starts among them. A page examines at most 5,000 changes, so it can be empty and still have
        a `cursor`.
        """
        keys = request.key_range(key, prefix, start, end)
        position = _changesets_position(cursor)
        query = ChangesetsQuery(
            keys,
            limit,
            position,
            _value_bytes_max(preview),
            changeset or 0,
            _filter(user, author, message, since_ms, until_ms),
            revision=max(position.revision, position.walk.revision if position.walk else 0),
            stale=consistency == "stale",
        )
        page = await _read(kv, query)
        read = page.oldest
        request.context.keys = keys, len(read.changes)
        return ChangesetsResponse(
            **common_fields(kv, request_id),
            items=[
                _changeset_item(change, totals, read.reach)
                for change, totals in zip(_changes(read, preview), page.totals, strict=True)
            ],
            cursor=UNSET if page.rest is None else _changesets_cursor(page.rest),
            revision=read.revision,
            oldest_age_ms=read.oldest_age_ms,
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
        raise InvalidRequest(_INVALID_CURSOR)
    return HistoryPosition(int(parts[1]), int(parts[2]))


def _changesets_position(cursor: str | None) -> ChangesetsPosition:
    if not cursor:
        return ChangesetsPosition()
    parts = _CHANGESETS_CURSOR.fullmatch(cursor)
    if parts is None:
        raise InvalidRequest(_INVALID_CURSOR)
    totals = Totals(*map(int, parts[5].split(".")[1:])) if parts[5] else None
    walk = Walk(int(parts[3]), int(parts[4]), totals) if parts[3] else None
    return ChangesetsPosition(int(parts[1]), int(parts[2]), walk)


def _changesets_cursor(position: ChangesetsPosition) -> str:
    text, walk = f"{position.revision}.{position.ordinal}", position.walk
    if walk is None:
        return text
    return f"{text}-{'.'.join(map(str, (walk.revision, walk.ordinal, *(walk.totals or ()))))}"


def _filter(
    user: str | None,
    author: str | None,
    message: str | None,
    since_ms: int | None,
    until_ms: int | None,
) -> HistoryFilter:
    for name, text in (("user", user), ("message", message)):
        if text is not None and not text.strip():
            raise InvalidRequest(f"{name} is empty; give a text to search for, or omit it")
    if message is not None and len(message) > MESSAGE_BYTES_MAX:
        raise InvalidRequest(
            f"a message has at most {MESSAGE_BYTES_MAX} bytes; search for a part of this text"
        )
    if since_ms is not None and until_ms is not None and until_ms < since_ms:
        raise InvalidRequest("the period ends before it starts; swap its two times")
    kind = None if author is None else AuthorKind[author.upper()]
    return HistoryFilter(kind, user or "", message or "", since_ms, until_ms)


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


def _changes(read: ChangesRead, preview: int | None) -> list[KeyChange]:
    return [
        _item(event, age, attribution, read.labels[event.revision], preview or 0)
        for event, age, attribution in read.changes
    ]


def _changeset_item(change: KeyChange, totals: Totals, reach: Reach) -> ChangesetItem:
    return ChangesetItem(
        changeset=change.changeset,
        time_ms=change.time_ms,
        author=change.author,
        user=change.user,
        message=change.message,
        added=totals.added,
        changed=totals.changed,
        deleted=totals.deleted,
        unchanged=totals.unchanged,
        complete=change.changeset > reach.oldest_revision,
        first_change=change,
    )


def _item(
    event: Event, age: Age, attribution: Attribution | None, label: Label, preview: int
) -> KeyChange:
    return KeyChange(
        revision=event.revision,
        key=key_text(event.key),
        old=None if event.previous is None else key_value(event.key, event.previous, preview),
        new=None if event.record is None else key_value(event.key, event.record, preview),
        unchanged=keeps_value(event),
        changeset=label.changeset or event.revision,
        message=label.message or None,
        age_ms=age.min_ms,
        age_max_ms=age.max_ms,
        **attribution_fields(attribution),
    )
