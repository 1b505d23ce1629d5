"""Controllers for single keys, ranges, transactions and request outcomes."""

import asyncio
import logging
from asyncio import Future
from collections.abc import Sequence
from functools import partial
from typing import Annotated, Any

from litestar import Controller, delete, get, patch, post, put
from litestar.params import JSONBody
from msgspec import UNSET, Raw, UnsetType

from kvorum.errors import PermissionDenied, Rejected
from kvorum.mvcc.apply import COUNTER_MAX, COUNTER_MIN
from kvorum.mvcc.commands import DELETE_KEYS_MAX, Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.requests.results import incremented_value, with_result_in_message
from kvorum.mvcc.types import (
    READ_MISSING_MESSAGE,
    SUCCESS_MESSAGE,
    KeyRange,
    Label,
    Outcome,
    Record,
    Status,
    single_key,
)
from kvorum.node.api import RANGE_KEYS_MAX, KeyRead, KvService, ReadResult
from kvorum.rest import ranges, schemas
from kvorum.rest.errors import (
    COMPACTED,
    CONFLICT,
    FULL,
    KEY_NOT_FOUND,
    LEASE_NOT_FOUND,
    NO_LEADER,
    PRECONDITION_FAILED,
    TOO_LARGE,
    VALUE_MISMATCH,
    command_error,
    command_location,
    replay_headers,
)
from kvorum.rest.framework import (
    AllKeys,
    Consistency,
    ExplicitEnd,
    ExplicitPrefix,
    ExplicitStart,
    Kv,
    PreviewLength,
    Previous,
    Request,
    RequestId,
    Response,
    SelectEnd,
    SelectKey,
    SelectPrefix,
    SelectStart,
    WriteLabel,
    in_header,
    in_path,
    in_query,
)
from kvorum.rest.headers import (
    REVISION_MAX,
    parse_media_type,
    parse_request_id,
    prefers_async,
)
from kvorum.rest.key_columns import columns_response, wants_columns
from kvorum.rest.keys import (
    NULL,
    authorize_previous,
    command_for,
    key_text,
    new_value,
    parse_write,
    read_response,
    record_fields,
    staleness_fields,
    swap_values,
    valid_ttl_ms,
    write_response,
)
from kvorum.rest.openapi import (
    ACCEPTED,
    BODY_ERRORS,
    ETAG,
    NOT_MODIFIED,
    READ_ERRORS,
    changeset_route,
    errors,
    header,
)
from kvorum.rest.schemas import PAGE_LIMIT, KeyValue, common_fields, doc, leader_fields
from kvorum.rest.txn import batch_response, parse_batch, parse_txn, txn_response
from kvorum.rest.types import (
    KeyWrite,
    LevelCursor,
    ListQuery,
    NewValue,
    TxnRequest,
)
from kvorum.rest.urls import Query, select_explicitly
from kvorum.util.logs import log_failure

_log = logging.getLogger("kvorum.rest")

# --- /key/{key} ------------------------------------------------------------------------

Key = Annotated[
    str,
    in_path(
        "key",
        "Percent-encoded UTF-8, at most KEY_BYTES_MAX bytes (default 4096) after decoding. It may "
        "contain `/`, encoded or not, and is never normalized: `a//b` and `a/b` are two keys.",
        "colour",
    ),
]
AtRevision = Annotated[
    int | None,
    in_query(
        "Read as of this revision. A node that has not reached it yet waits for it.",
        ge=1,
        le=REVISION_MAX,
    ),
]
KeyLease = Annotated[
    str | None,
    in_query("For raw values: the lease to attach the key to.", pattern=schemas.LEASE_PATTERN),
]
KeyTtl = Annotated[
    float | None,
    in_query(
        "For raw values: delete the key after this many seconds, unless it is written again. "
        "Cannot be combined with `lease`.",
        "ttlSeconds",
        minimum=1,
        maximum=schemas.TTL_S_MAX,
    ),
]
_TAG_PATTERN = '^([*]|"[1-9][0-9]{0,17}")?$'
IfMatch = Annotated[
    str | None,
    in_header(
        "If-Match",
        'Write only if the key has this ETag (its `modRevision`, as in `"42"`). `*` requires the '
        "key to exist. An empty value gets 400.",
        pattern=_TAG_PATTERN,
    ),
]
IfNoneMatch = Annotated[
    str | None,
    in_header(
        "If-None-Match",
        "Write only if the key does not have this ETag. `*` requires the key not to exist. "
        "An empty value gets 400.",
        pattern=_TAG_PATTERN,
    ),
]
CachedTag = Annotated[
    str | None, in_header("If-None-Match", "Return 304 if the key still has this ETag.")
]
Prefer = Annotated[
    str | None,
    in_header(
        "Prefer",
        "`respond-async` (RFC 7240) returns 202 at once. Look up the outcome at "
        "`/command/{requestId}`.",
    ),
]
_key_write = partial(changeset_route, CONFLICT, PRECONDITION_FAILED, TOO_LARGE, may_defer=True)
_PUT = _key_write(*BODY_ERRORS, LEASE_NOT_FOUND, FULL)
_SWAP = _key_write(*BODY_ERRORS, KEY_NOT_FOUND, VALUE_MISMATCH, FULL)
_DELETE = _key_write(KEY_NOT_FOUND)
_RANGE_ERRORS = errors(COMPACTED, TOO_LARGE, *READ_ERRORS)


class KeyController(Controller):
    path = "/key/{key:str}"
    tags = ("keys",)
    opt = {  # noqa: RUF012 - Litestar declares it as an instance attribute
        "hints": {
            "revision": 'to write only if the key is unchanged, send If-Match: "<modRevision>"',
            **dict.fromkeys(("prefix", "start", "end"), "to read or delete a range, use /keys"),
        }
    }

    @get(
        operation_id="getKey",
        responses=ACCEPTED
        | NOT_MODIFIED
        | errors(KEY_NOT_FOUND, COMPACTED, TOO_LARGE, *READ_ERRORS),
        response_headers=[
            ETAG,
            header("Kvorum-Revision", "Raw values: the revision of the store.", 42),
            header("Kvorum-Mod-Revision", "Raw values: the revision of the last write.", 42),
            header("Kvorum-Create-Revision", "Raw values: the revision that created the key.", 7),
            header("Kvorum-Version", "Raw values: the number of writes since creation.", 3),
        ],
        response_description="The value.",
    )
    async def get_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: Key,
        consistency: Consistency = "linearizable",
        revision: AtRevision = None,
        if_none_match: CachedTag = None,
        prefer: Prefer = None,
    ) -> Response[schemas.ReadResponse | bytes]:
        """Read a key.

        If `Accept` excludes JSON, for example `application/octet-stream`, the response is the raw
        value with the media type it was stored with. With `Prefer: respond-async`, fetch the value
        from `/command/{requestId}` on the same node.
        """
        name, stale = request.key(key), consistency == "stale"
        if revision:
            result = await kv.read_at(request_id, name, revision, stale=stale)
        elif stale:
            result = kv.get_stale(request_id, name)
        elif prefers_async(_raw(prefer)):
            return _accepted(kv, request_id, kv.get(request_id, name, is_awaited=True))
        else:
            result = await kv.get(request_id, name)
        accept = request.header(b"accept")
        return Response(read_response(kv, name, result, accept, _raw(if_none_match)))

    # ruff: disable[ARG002]  # Options are only declared here, and read by `parse_write`.
    @put(operation_id="putKeyAgain", **_PUT)
    async def put_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: Key,
        data: JSONBody[schemas.PutBody | bytes] = b"",
        lease: KeyLease = None,
        ttl_seconds: KeyTtl = None,
        previous: Previous = False,
        if_match: IfMatch = None,
        if_none_match: IfNoneMatch = None,
        prefer: Prefer = None,
    ) -> Response[schemas.WriteResponse]:
        """Set a key to JSON or to raw bytes.

        A JSON body, including a `+json` type, is handled as in POST. A body of any other type is
        stored as it is, except that forms are rejected. To store bytes with a `+json` type, use
        `valueBase64` and `contentType`.
        """
        name = request.key(key)
        if isinstance(data, bytes):
            new = NewValue(data, parse_media_type(request.header(b"content-type"), "Content-Type"))
        else:
            new = new_value(data, request.options.value_bytes_max)
        return await _write(request, kv, request_id, label, name, new)

    @post(operation_id="putKey", **_PUT)
    async def post_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: Key,
        data: JSONBody[schemas.PutBody],
        lease: KeyLease = None,
        ttl_seconds: KeyTtl = None,
        previous: Previous = False,
        if_match: IfMatch = None,
        if_none_match: IfNoneMatch = None,
        prefer: Prefer = None,
    ) -> Response[schemas.WriteResponse]:
        """Set a key.

        Creates the key or replaces its value, and returns after the write is applied.
        """
        name, new = request.key(key), new_value(data, request.options.value_bytes_max)
        return await _write(request, kv, request_id, label, name, new)

    @patch(operation_id="compareAndSetKey", **_SWAP)
    async def swap_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: Key,
        data: JSONBody[schemas.SwapBody],
        previous: Previous = False,
        if_match: IfMatch = None,
        prefer: Prefer = None,
    ) -> Response[schemas.WriteResponse]:
        """Compare and set a key.

        Stores `newValue` if the key's value equals `oldValue`. Values are compared deeply: `1`
        equals `1.0`, and the order of an object's fields is irrelevant. The key keeps its lease.
        Numbers are compared exactly. If either value exceeds 64 KiB, integers equal only integers,
        and floats are compared as doubles.
        """
        name = request.key(key)
        new, expected = swap_values(data, request.options.value_bytes_max)
        return await _write(request, kv, request_id, label, name, new, expected)

    @delete(operation_id="deleteKey", **_DELETE)
    async def delete_key(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: Key,
        previous: Previous = False,
        if_match: IfMatch = None,
        if_none_match: IfNoneMatch = None,
        prefer: Prefer = None,
    ) -> Response[schemas.WriteResponse]:
        """Delete a key.

        Returns after the deletion is applied.
        """
        return await _write(request, kv, request_id, label, request.key(key))

    # ruff: enable[ARG002]


def _raw(header_value: str | None) -> bytes:
    return header_value.encode("latin-1") if header_value else b""


async def _write(
    request: Request,
    kv: KvService,
    request_id: str,
    label: Label | None,
    key: bytes,
    new: NewValue | None = None,
    expected: bytes | None = None,
) -> Response[schemas.WriteResponse]:
    query = Query(request.scope["query_string"])
    if_match, if_none_match = request.header(b"if-match"), request.header(b"if-none-match")
    write = parse_write(
        key, new, expected, query=query, if_match=if_match, if_none_match=if_none_match
    )
    if write.previous:
        kv = authorize_previous(kv, key)
    command = command_for(request_id, write)
    # A 202 has no `previous`, and a later refusal would leave no outcome to look up.
    is_deferred = prefers_async(request.header(b"prefer")) and not write.previous
    is_deferred = is_deferred and not kv.records_to_ask(command)
    if write.expected is not None and any(c.field is Field.MOD_REVISION for c in write.conditions):
        future = await _submit_conditional_swap(kv, request_id, write, label)
    else:
        future = kv.propose(command, label)
    if is_deferred:
        return _accepted(kv, request_id, future)
    return Response(write_response(kv, write, await future))


async def _submit_conditional_swap(
    kv: KvService, request_id: str, write: KeyWrite, label: Label | None
) -> Future[Outcome]:
    """Submit a compare-and-set that also has an If-Match header, as a transaction.

    A compare-and-set keeps the key's lease and never matches a non-JSON value. Both can be read
    beforehand, because neither can change while If-Match holds.
    """
    key, (if_match,) = write.key, write.conditions
    assert write.new is not None, "a swap has a new value"
    assert write.expected is not None, "a swap has an expected value"
    compares = [if_match, Compare(key, Field.VALUE, Relation.EQUAL, write.expected)]
    read, lease = await kv.range(request_id, single_key(key), limit=1), ""
    is_current = False  # If not, an earlier attempt may have had other contents.
    for _, record in read.page.items:
        if record.mod_revision == if_match.operand:
            is_current = True
            lease = record.lease
            if record.content_type:
                compares.append(Compare(key, Field.VERSION, Relation.LESS, 0))  # Never true.
    put = PutOp(key, write.new.value, lease)
    return kv.write(request_id, tuple(compares), (put,), label=label, is_derived=not is_current)


def _accepted(kv: KvService, request_id: str, future: Future[Any]) -> Response[Any]:
    """Return 202 Accepted for ``Prefer: respond-async``, or raise if the request already failed."""
    if future.done():
        future.result()
    else:
        future.add_done_callback(
            log_failure(_log, logging.DEBUG, "a request failed after its 202 response")
        )
    headers = (
        (b"location", command_location(request_id).encode("ascii")),
        (b"preference-applied", b"respond-async"),
    )
    body = schemas.AcceptedResponse(**common_fields(kv, request_id))
    return Response(body, headers, status_code=202)


# --- /increment/{key} ------------------------------------------------------------------

By = Annotated[
    int, in_query("The amount to add. It may be negative.", ge=COUNTER_MIN, le=COUNTER_MAX)
]
CounterTtl = Annotated[
    float | None,
    in_query(
        "Delete the key after this many seconds. Ignored if the key already has a TTL or a lease.",
        "ttlSeconds",
        minimum=1,
        maximum=schemas.TTL_S_MAX,
    ),
]


class IncrementResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The increment is committed and applied."""

    key: Annotated[str, doc("The key.", "visits")]
    value: Annotated[int, doc("The value that this request stored.", 8)]
    revision: schemas.Revision


class IncrementController(Controller):
    tags = ("keys",)

    @post(
        "/increment/{key:str}",
        operation_id="incrementKey",
        **changeset_route(CONFLICT, TOO_LARGE, FULL),
    )
    async def increment(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: Key,
        by: By = 1,
        ttl_seconds: CounterTtl = None,
    ) -> Response[IncrementResponse]:
        """Increment a counter.

        Atomically adds `by` to the key's value, and returns the new value. A missing key counts as
        0, and an existing key keeps its lease. Returns 409 if the value is not a JSON integer, or
        would leave the range of a signed 64-bit integer.
        """
        ttl_ms = 0 if ttl_seconds is None else valid_ttl_ms(ttl_seconds, "ttlSeconds")
        outcome = await kv.increment(request_id, request.key(key), by, ttl_ms, label)
        value = incremented_value(outcome)
        if value is None:
            raise command_error(outcome, expected=(Status.CONFLICT, Status.FULL))
        body = IncrementResponse(
            **common_fields(kv, request_id), key=key, value=value, revision=outcome.revision
        )
        return Response(body, replay_headers(outcome))


# --- /keys ----------------------------------------------------------------------------

PageLimit = Annotated[
    int,
    in_query(
        "Maximum number of keys to return. A page of large values ends earlier.",
        ge=1,
        le=RANGE_KEYS_MAX,
    ),
]
PageCursor = Annotated[
    str | None,
    in_query(
        "The `cursor` of the previous page. It determines the range, revision and direction, so "
        "those parameters may be omitted."
    ),
]
Reverse = Annotated[bool, in_query("List the keys in descending order.")]
KeysOnly = Annotated[bool, in_query("Omit the values.", "keysOnly")]
CountOnly = Annotated[
    bool,
    in_query(
        "Only count the keys, and with `delimiter` those of each folder. Cannot be combined with "
        "paging parameters.",
        "countOnly",
    ),
]
Offset = Annotated[
    int | None,
    in_query(
        "Skip this many keys of the current range, and return the range's `count`. Cannot be "
        "combined with `cursor` or `revision`.",
        ge=0,
        le=REVISION_MAX,
    ),
]
Delimiter = Annotated[
    str | None,
    in_query(
        "One character, such as `/`. List the keys directly below `prefix`, and group deeper keys "
        "into `folders`. A page scans about 50,000 keys, at the current revision.",
        max_length=1,
    ),
]
Contains = Annotated[
    str | None,
    in_query(
        "Return only keys that contain this text after `prefix`. A page scans about 10,000 keys, "
        "so it may be empty and still have a `cursor`. Repeat this parameter with the cursor."
    ),
]
IgnoreCase = Annotated[bool, in_query("Ignore case when matching `contains`.", "ignoreCase")]
DeleteLimit = Annotated[
    int | None,
    in_query(
        "Delete at most this many keys. Without it, a range of more than 10,000 keys is rejected.",
        ge=1,
        le=RANGE_KEYS_MAX,
    ),
]


class RangeController(Controller):
    tags = ("keys",)

    # ruff: disable[ARG002]  # Options are only declared here, and read by `parse_list_query`.
    @get(
        "/keys",
        operation_id="listKeys",
        responses=_RANGE_ERRORS,
        response_description="A page of keys, one level with `delimiter`, or a count.",
    )
    async def list_keys(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        limit: PageLimit = PAGE_LIMIT,
        cursor: PageCursor = None,
        reverse: Reverse = False,
        keys_only: KeysOnly = False,
        count_only: CountOnly = False,
        offset: Offset = None,
        delimiter: Delimiter = None,
        contains: Contains = None,
        ignore_case: IgnoreCase = False,
        preview: PreviewLength = None,
        revision: AtRevision = None,
        consistency: Consistency = "linearizable",
    ) -> Response[schemas.KeysResponse | schemas.LevelResponse | schemas.CountResponse]:
        """List keys in order.

        Select keys with one of `key`, `prefix` and `start`/`end`; the default is all keys. Follow
        `cursor` to get the next page. All pages of a listing show the same revision, on any node.

        With `Accept: application/vnd.kvorum.keys+msgpack`, a page of keys is MessagePack with one
        array per field. Errors, and requests with `countOnly`, `delimiter`, `offset` or `preview`,
        still get JSON.

        | field | content | omitted |
        |---|---|---|
        | `revision`, `cursor` | as in JSON | `cursor` on the last page |
        | `keys`, `createRevisions`, `modRevisions`, `versions` | one element per key | never |
        | `values` | the stored bytes | with `keysOnly` |
        | `contentTypes` | the media types | if all are `application/json`, and with `keysOnly` |
        | `leases` | each key's lease, or `""` | if no key has one |
        | `keyBytes` | the bytes of each key that is not UTF-8, otherwise nil | if all are UTF-8 |
        """
        raw = Query(request.scope["query_string"])
        query = ranges.parse_list_query(raw, request.options.key_bytes_max)
        listing = ranges.plan_listing(query)
        if isinstance(listing, LevelCursor):
            return Response(await _list_level(kv, request_id, query, listing))
        if query.count_only:
            counted = await kv.count(
                request_id, listing.rest, revision=listing.revision, stale=query.stale
            )
            count = schemas.CountResponse(
                **common_fields(kv, request_id),
                count=counted.count,
                revision=counted.revision,
                **staleness_fields(counted.staleness),
            )
            return Response(count)
        reading: Future[KeyRead] = asyncio.get_running_loop().create_future()
        ranges.read_page(kv, reading, request_id, query, listing)
        read = await reading
        request.context.keys = listing.whole, len(read.page.items)
        if wants_columns(request.header(b"accept"), query):
            return Response(columns_response(read, query, listing))
        items = await _items(read.page.items, query)
        return Response(ranges.page_response(kv, read, listing, items))

    # ruff: enable[ARG002]

    @delete("/keys", operation_id="deleteKeys", **changeset_route(CONFLICT, TOO_LARGE))
    async def delete_keys(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        key: SelectKey = None,
        prefix: ExplicitPrefix = None,
        start: ExplicitStart = None,
        end: ExplicitEnd = None,
        limit: DeleteLimit = None,
        everything: AllKeys = False,
    ) -> Response[schemas.KeysDeletedResponse]:
        """Delete a range of keys.

        Select keys with one of `key`, `prefix` and `start`/`end`. They are deleted at one
        revision. Deleting every key requires `all=true`.
        """
        selection = select_explicitly(
            key, prefix, start, end, request.options.key_bytes_max, everything=everything
        )
        operation = DeleteOp(selection.range.start, selection.end, limit or 0)
        outcome = await kv.write(request_id, (), (operation,), label=label)
        if outcome.status is Status.TOO_MANY:
            raise command_error(
                outcome,
                detail=f"the range has more than {DELETE_KEYS_MAX} keys, so nothing was deleted; "
                f"give limit={DELETE_KEYS_MAX} or less, and repeat the request while more is true",
            )
        if outcome.status is not Status.SUCCESS:
            raise command_error(outcome, expected=())
        request.context.keys = selection.range, outcome.changed
        is_at_limit = limit is not None and outcome.changed >= limit
        more = is_at_limit and await _has_keys(kv, request_id, selection.range)
        body = schemas.KeysDeletedResponse(
            **common_fields(kv, request_id),
            deleted=outcome.changed,
            more=more,
            revision=outcome.revision,
        )
        return Response(body, replay_headers(outcome))


async def _list_level(
    kv: KvService, request_id: str, query: ListQuery, cursor: LevelCursor
) -> schemas.LevelResponse:
    read = await kv.level(
        request_id,
        cursor.prefix,
        cursor.delimiter,
        cursor.start,
        limit=None if query.count_only else query.limit,
        value_bytes_max=query.value_bytes_max,
        stale=query.stale,
    )
    level = read.level
    next_cursor: str | UnsetType = UNSET
    if level.rest is not None:
        next_cursor = ranges.new_level_cursor(cursor.prefix, cursor.delimiter, level.rest)
    items = UNSET if query.count_only else await _items(level.items, query)
    folders = [schemas.FolderItem(key_text(f.prefix), f.keys, f.offset) for f in level.folders]
    return schemas.LevelResponse(
        **common_fields(kv, request_id),
        items=items,
        folders=folders,
        count=level.count,
        more=level.rest is not None,
        cursor=next_cursor,
        revision=level.revision,
        **staleness_fields(read.staleness),
    )


async def _items(found: Sequence[tuple[bytes, Record]], query: ListQuery) -> list[KeyValue]:
    """Convert a page of keys to JSON items, yielding to the event loop between batches."""
    items: list[KeyValue] = []
    for first in range(0, len(found), ranges.SLICE_ITEMS):
        if first:
            await asyncio.sleep(0)
        items += ranges.page_items(found[first : first + ranges.SLICE_ITEMS], query)
    return items


async def _has_keys(kv: KvService, request_id: str, keys: KeyRange) -> bool:
    """Return whether keys remain after a deletion, or True if that cannot be read.

    The deletion has succeeded, so a stopping node or a missing read permission must not fail it.
    """
    try:
        left = await kv.range(request_id, keys, limit=1, stale=True)
    except Rejected, PermissionDenied:
        return True
    return bool(left.page.items)


# --- /txn and /batch -------------------------------------------------------------------

_TXN = changeset_route(*BODY_ERRORS, LEASE_NOT_FOUND, CONFLICT, FULL)


class TxnController(Controller):
    tags = ("keys",)

    @post("/txn", operation_id="txn", **_TXN)
    async def txn(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        data: JSONBody[schemas.TxnBody],
    ) -> Response[schemas.TxnResponse]:
        """Run a transaction.

        Runs `then` if all comparisons are true, and otherwise `else`, atomically and at one
        revision. Reads see the store as it was before the writes. Both branches return 200; check
        `succeeded`.
        """
        txn = request.context.txn = parse_txn(data, request.options)
        result = await kv.txn(request_id, txn.compares, txn.then, txn.orelse, label)
        return Response(txn_response(kv, result.outcome, result.results))

    @post("/batch", operation_id="batch", **_TXN)
    async def batch(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        label: WriteLabel,
        data: JSONBody[schemas.BatchBody],
    ) -> Response[schemas.BatchResponse]:
        """Write several keys atomically.

        Applies all operations at one revision, or none of them.
        """
        ops = parse_batch(data, request.options)
        request.context.txn = TxnRequest((), ops, ())
        outcome = await kv.write(request_id, (), ops, label=label)
        return Response(batch_response(kv, outcome))


# --- /command/{id} ---------------------------------------------------------------------

CommandId = Annotated[
    str,
    in_path(
        "id",
        "The `requestId` of a response, or the Idempotency-Key of a request, percent-encoded.",
        "7c9e6679f4254d0e",
        max_length=128,
    ),
]


class CommandInfo(schemas.Model, frozen=True, kw_only=True):
    """The outcome of a request. The key's revisions are present for a read that found it."""

    found: Annotated[bool, doc("Whether the outcome is known.")]
    value: Annotated[Raw, doc("The value that was read. Null for writes and non-JSON values.")]
    value_base64: schemas.ValueBase64 | UnsetType = UNSET
    content_type: schemas.ContentType | UnsetType = UNSET
    message: schemas.Message
    success: schemas.Success
    changed: Annotated[
        int | UnsetType,
        doc(
            "Number of keys written or deleted. A transaction that ran `else` may have changed "
            "keys although `success` is false."
        ),
    ] = UNSET
    revision: schemas.Revision | UnsetType = UNSET
    create_revision: schemas.CreateRevision | UnsetType = UNSET
    mod_revision: schemas.ModRevision | UnsetType = UNSET
    version: schemas.Version | UnsetType = UNSET
    lease: schemas.Lease | UnsetType = UNSET


class CommandResponse(schemas.NodeResponse, frozen=True, kw_only=True):
    """The outcome of a request, if it is known."""

    info: CommandInfo


class CommandController(Controller):
    tags = ("commands",)

    @get("/command/{id:str}", operation_id="findCommand", responses=errors(NO_LEADER))
    async def find(
        self, kv: Kv, command: CommandId, consistency: Consistency = "linearizable"
    ) -> CommandResponse:
        """Look up the outcome of a request.

        The outcome of a write is available on every node for as long as outcomes are kept. The
        result of a recent read is available on the node that served it. An unknown id returns 200
        with `found: false`; unless `consistency=stale`, the node catches up first.
        """
        request_id = parse_request_id(command.encode(), "the request id")
        known = kv.find_command(request_id)
        if known is None and consistency != "stale":
            await kv.catch_up()
            known = kv.find_command(request_id)
        return CommandResponse(**leader_fields(kv), info=_command_info(known))


def _command_info(known: Outcome | ReadResult | None) -> CommandInfo:
    if known is None:
        return CommandInfo(found=False, value=NULL, message="request not found", success=False)
    if isinstance(known, Outcome):
        return CommandInfo(
            found=True,
            value=NULL,
            message=with_result_in_message(known).message,
            success=known.success,
            changed=known.changed,
            revision=known.revision,
        )
    fields: dict[str, Any] = {"value": NULL, "message": READ_MISSING_MESSAGE, "success": False}
    if known.record is not None:
        fields |= {"message": SUCCESS_MESSAGE, "success": True, **record_fields(known.record)}
    return CommandInfo(found=True, revision=known.revision, **fields)
