"""``/key/{key}``: from a request to a call of the service, and from its result to an answer.

The one implementation of these routes, for the hot path and for those within Litestar. Requests
with neither query nor conditions take the short way; what others ask for is in
:mod:`kvorum.rest.keys.requests`.
"""

import logging
from asyncio import Future
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Final, TypeVar

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from kvorum.errors import Compacted
from kvorum.mvcc.commands import Access, Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.types import Outcome, Record, Status, single_key
from kvorum.node.types import ReadResult
from kvorum.rest.http.answer import JSON_TYPE, Answer
from kvorum.rest.http.asgi import Method
from kvorum.rest.http.headers import is_raw, prefers_async, prefers_raw
from kvorum.rest.http.json_body import body_bytes_max
from kvorum.rest.http.paths import parse_key
from kvorum.rest.http.problems import refusal_of
from kvorum.rest.http.quota_details import full_detail
from kvorum.rest.http.request_errors import MethodNotAllowed
from kvorum.rest.http.request_handler import Exchange, Handle, Routes
from kvorum.rest.http.route_labels import KEY_ROUTE
from kvorum.rest.http.route_rules import allowed
from kvorum.rest.keys.answers import (
    accepted_answer,
    mismatch_answer,
    missing_answer,
    not_found_answer,
    precondition_failed_answer,
    raw_answer,
    read_answer,
    unchanged_answer,
    write_answer,
)
from kvorum.rest.keys.new_value import parse_put, raw_value
from kvorum.rest.keys.preconditions import entity_tag, failed, is_known, required_revision
from kvorum.rest.keys.requests import (
    NO_READ_OPTIONS,
    NO_WRITE_OPTIONS,
    WriteOptions,
    parse_swap,
    read_options,
    write_options,
)
from kvorum.rest.keys.schemas import KeyValue
from kvorum.rest.keys.shown_value import key_value

ALLOWED = allowed(KEY_ROUTE)

_BASE64_GROWTH = 4 / 3

_Result = TypeVar("_Result", Outcome, ReadResult)

_logger = logging.getLogger("kvorum.rest")


async def answer_key(exchange: Exchange) -> Answer:
    """Of every method; raises what makes a problem of it."""
    handler = _HANDLERS.get(exchange.scope["method"], _refuse_method)
    exchange.key = parse_key(exchange.scope["raw_path"], exchange.options.key_bytes_max)
    return await handler(exchange)


# --- reads -------------------------------------------------------------------------


async def _get(exchange: Exchange) -> Answer:
    query = exchange.scope["query_string"]
    options = read_options(query) if query else NO_READ_OPTIONS
    request_id = exchange.begin()
    if options.revision:  # not kept: a preference for respond-async has no use
        result = await exchange.service.read_at(
            request_id, exchange.key, options.revision, stale=options.stale
        )
    elif options.stale:  # answered from memory: nor has it here
        result = exchange.service.get_stale(request_id, exchange.key)
    else:
        preferences = exchange.head.preferences
        is_awaited = bool(preferences) and prefers_async(preferences)
        future = exchange.service.get(request_id, exchange.key, is_awaited=is_awaited)
        if is_awaited:
            return _accepted(exchange, future)
        result = await future
    return _shown(exchange, result)


def _shown(exchange: Exchange, result: ReadResult) -> Answer:
    record, head = result.record, exchange.head
    if record is None:
        return not_found_answer(result, exchange.context())
    as_bytes = bool(head.accept) and prefers_raw(head.accept, record.content_type)
    if head.if_none_match:
        tag = entity_tag(record.mod_revision, as_bytes=as_bytes)
        if is_known(head.if_none_match, tag):
            return unchanged_answer(tag)
    if as_bytes:
        return raw_answer(record, result.revision)
    return read_answer(result, record, exchange.service.leadership())


# --- writes ------------------------------------------------------------------------


async def _put(exchange: Exchange) -> Answer:
    head, key = exchange.head, exchange.key
    value_bytes_max = exchange.options.value_bytes_max
    if (
        head.content_type != JSON_TYPE
        and is_raw(head.content_type)
        and exchange.scope["method"] == "PUT"
    ):
        new = raw_value(await exchange.raw_body(), head.content_type, value_bytes_max)
    else:
        bytes_max = body_bytes_max(1, int(value_bytes_max * _BASE64_GROWTH) + 4)
        new = parse_put(await exchange.json_body(bytes_max), value_bytes_max)
    options = _write_options(exchange)
    new = options.kept_by(new)
    request_id = exchange.begin()
    if options.compares:
        op = PutOp(key, new.value, new.lease, new.ttl_ms, new.content_type)
        future = exchange.service.write(request_id, options.compares, (op,))
    else:
        future = exchange.service.put(
            request_id,
            key,
            new.value,
            lease=new.lease,
            ttl_ms=new.ttl_ms,
            content_type=new.content_type,
        )
    return await _written(exchange, future, options, len(new.value))


async def _swap(exchange: Exchange) -> Answer:
    value_bytes_max = exchange.options.value_bytes_max
    body = await exchange.json_body(body_bytes_max(2, value_bytes_max))
    expected, value = parse_swap(body, value_bytes_max)
    key, options = exchange.key, _write_options(exchange)
    request_id = exchange.begin()
    revision = required_revision(options.compares)
    if revision:
        compares = (*options.compares, Compare(key, Field.VALUE, Relation.EQUAL, expected))
        future = await _swap_at(exchange, revision, compares, PutOp(key, value))
    else:
        future = exchange.service.compare_and_set(request_id, key, expected, value)
    return await _written(exchange, future, options, len(value))


async def _delete(exchange: Exchange) -> Answer:
    key, options = exchange.key, _write_options(exchange)
    request_id = exchange.begin()
    if not options.compares:
        future = exchange.service.delete(request_id, key)
    else:
        future = exchange.service.write(request_id, options.compares, (DeleteOp(key),))
    return await _written(exchange, future, options)


def _write_options(exchange: Exchange) -> WriteOptions:
    scope, head = exchange.scope, exchange.head
    if not scope["query_string"] and not head.is_conditional:
        return NO_WRITE_OPTIONS
    options = write_options(scope["method"], scope["query_string"], head, exchange.key)
    if options.previous:  # refused before anything is written
        key = single_key(exchange.key)
        exchange.service = exchange.service.checked((Access.READ, key), (Access.WRITE, key))
    return options


# --- outcomes ----------------------------------------------------------------------


async def _written(
    exchange: Exchange,
    future: "Future[Outcome]",
    options: WriteOptions,
    value_bytes: int = 0,
) -> Answer:
    preferences = exchange.head.preferences
    if preferences and not options.previous and prefers_async(preferences):
        return _accepted(exchange, future)  # there ``previous`` would be lost
    outcome = await future
    if outcome.status is not Status.SUCCESS:
        return _refused(exchange, outcome, options, value_bytes)
    if options.compares and not outcome.changed:  # a deletion that met nothing
        return missing_answer(outcome, exchange.key, exchange.context())
    previous = _previous(exchange, outcome) if options.previous else UNSET
    return write_answer(outcome, exchange.service.leadership(), previous)


def _refused(
    exchange: Exchange, outcome: Outcome, options: WriteOptions, value_bytes: int
) -> Answer:
    context = exchange.context()
    if outcome.status is Status.KEY_NOT_FOUND and options.compares:
        return precondition_failed_answer(outcome, None, context)  # a PATCH with If-Match: *
    if outcome.status is not Status.OTHERWISE:
        detail = full_detail(outcome, exchange.service.store_info(), value_bytes)
        return refusal_of(outcome, context, detail=detail)
    record = _record_before(exchange, outcome)
    if record is UNSET or failed(options.compares, record):
        return precondition_failed_answer(outcome, record, context)
    return mismatch_answer(outcome, context)  # of a PATCH with If-Match: what else is left


def _accepted(exchange: Exchange, future: "Future[_Result]") -> Answer:
    if future.done():
        future.result()  # refused at once: better said now
    else:
        future.add_done_callback(_log_lost_failure)
    return accepted_answer(exchange.request_id, exchange.service.leadership())


async def _swap_at(
    exchange: Exchange, revision: int, compares: Sequence[Compare], put: PutOp
) -> "Future[Outcome]":
    """A swap leaves the key in its lease, and never matches bytes that are not JSON.

    What a key holds since ``revision`` cannot change without another revision, so it can be
    read before.
    """
    service, request_id = exchange.service, exchange.request_id
    read = await service.range(request_id, single_key(put.key), limit=1)
    record = read.page.items[0][1] if read.page.items else None
    if record is not None and record.mod_revision == revision:
        put = replace(put, lease=record.lease)
        if record.content_type:
            compares = (*compares, Compare(put.key, Field.VERSION, Relation.LESS, 0))
    return service.write(request_id, compares, (put,))


def _previous(exchange: Exchange, outcome: Outcome) -> KeyValue | UnsetType | None:
    record = _record_before(exchange, outcome)
    return key_value(exchange.key, record) if isinstance(record, Record) else record


def _record_before(exchange: Exchange, outcome: Outcome) -> Record | UnsetType | None:
    """UNSET if nobody knows any more: the outcome is that of an earlier attempt."""
    try:
        return exchange.service.previous(outcome, exchange.key)
    except Compacted:
        return UNSET


async def _refuse_method(exchange: Exchange) -> Answer:
    raise MethodNotAllowed(exchange.scope["method"], ALLOWED)


async def _options(_: Exchange) -> Answer:
    return Answer(204, b"", headers=((b"allow", ALLOWED.encode("ascii")),))


def _log_lost_failure(future: "Future[_Result]") -> None:
    """Nobody waits for this future: say what became of it."""
    if not future.cancelled() and (error := future.exception()) is not None:
        _logger.debug("a request answered with 202 has failed: %s", error)


_HANDLERS: Final[Mapping[Method, Handle]] = MappingProxyType(
    {
        "GET": _get,
        "HEAD": _get,  # the server leaves the body out
        "POST": _put,
        "PUT": _put,
        "PATCH": _swap,
        "DELETE": _delete,
        "OPTIONS": _options,
    }
)
_METHODS: Final = tuple(_HANDLERS)

KEY_ROUTES: Routes = ((_METHODS, "/key", answer_key), (_METHODS, "/key/{key:path}", answer_key))
"""Within the framework, whose own parameter is normalised: the raw path has the key."""
