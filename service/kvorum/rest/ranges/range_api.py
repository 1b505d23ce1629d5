"""``/keys``: many keys at once, page by page."""

import asyncio
from collections.abc import Sequence

import msgspec
from msgspec import UNSET, UnsetType

from kvorum.errors import PermissionDenied, Rejected
from kvorum.mvcc.commands import DELETE_KEYS_MAX, DeleteOp
from kvorum.mvcc.types import KeyRange, Outcome, Record, Status
from kvorum.node.status import Leadership
from kvorum.node.types import KeyCount, KeyRead, LevelRead
from kvorum.rest.http.answer import Answer, replay_headers
from kvorum.rest.http.problems import refusal_of
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.http.route_labels import KEYS_ROUTE
from kvorum.rest.keys.answers import age_fields
from kvorum.rest.keys.schemas import KeyValue
from kvorum.rest.keys.shown_value import key_only, key_preview, key_text, key_value
from kvorum.rest.ranges.cursor import new_cursor, new_level_cursor
from kvorum.rest.ranges.requests import LevelRequest, ListRequest, Shown, parse_delete, parse_list
from kvorum.rest.ranges.schemas import (
    CountAnswer,
    FolderItem,
    KeysAnswer,
    KeysDeletedAnswer,
    LevelAnswer,
)

_TOO_MANY_ADVICE = (
    f"more than {DELETE_KEYS_MAX} keys: nothing was deleted; give limit={DELETE_KEYS_MAX} or less, "
    "and repeat the request while the answer says that there are more"
)

_REFUSALS = (Status.TOO_MANY, Status.EXPIRED)
PART_ITEMS = 1000
"""Of a page that are made in one go: about half a millisecond."""
_encode = msgspec.json.Encoder().encode


async def _list(exchange: Exchange) -> Answer:
    wanted = parse_list(exchange.scope["query_string"], exchange.options.key_bytes_max)
    request_id = exchange.begin()
    if isinstance(wanted, LevelRequest):
        return await _level(exchange, wanted)
    if wanted.count_only:
        count = await exchange.service.count(
            request_id, wanted.keys, revision=wanted.revision, stale=wanted.stale
        )
        return _counted(count, exchange)
    read = await exchange.service.range(
        request_id,
        wanted.keys,
        revision=wanted.revision,
        limit=wanted.limit,
        reverse=wanted.reverse,
        stale=wanted.stale,
        offset=wanted.offset,
        containing=wanted.containing,
        value_bytes_max=wanted.shown.value_bytes_max,
    )
    items = await _in_parts(read.page.items, wanted.shown)
    return page_answer(read, wanted, items, exchange.service.leadership())


def _counted(count: KeyCount, exchange: Exchange) -> Answer:
    body = CountAnswer(
        **exchange.common(),
        count=count.count,
        revision=count.revision,
        **age_fields(count.staleness),
    )
    return Answer(200, _encode(body))


async def _delete(exchange: Exchange) -> Answer:
    wanted = parse_delete(exchange.scope["query_string"], exchange.options.key_bytes_max)
    keys = wanted.selection.range
    request_id = exchange.begin()
    op = DeleteOp(keys.start, wanted.selection.end, wanted.limit)
    outcome = await exchange.service.write(request_id, (), (op,))
    if outcome.status is not Status.SUCCESS:
        advice = _TOO_MANY_ADVICE if outcome.status is Status.TOO_MANY else ""
        return refusal_of(outcome, exchange.context(), detail=advice, possible=_REFUSALS)
    body = KeysDeletedAnswer(
        **exchange.common(),
        deleted=outcome.changed,
        more=await _is_more(exchange, keys, outcome, wanted.limit),
        revision=outcome.revision,
    )
    return Answer(200, _encode(body), headers=replay_headers(outcome))


RANGE_ROUTES: Routes = ("GET", KEYS_ROUTE, _list), ("DELETE", KEYS_ROUTE, _delete)


async def _level(exchange: Exchange, wanted: LevelRequest) -> Answer:
    read = await exchange.service.level(
        exchange.request_id,
        wanted.prefix,
        wanted.delimiter,
        wanted.start,
        limit=wanted.limit,
        value_bytes_max=wanted.shown.value_bytes_max,
        stale=wanted.stale,
    )
    items = None if wanted.limit is None else await _in_parts(read.level.items, wanted.shown)
    return level_answer(read, wanted, items, exchange.service.leadership())


async def _is_more(exchange: Exchange, keys: KeyRange, outcome: Outcome, limit: int) -> bool:
    """Whether keys are left; this node has applied the deletion at least.

    If it has stopped serving since, there may be: the deletion itself is no failure. So it is for
    somebody who may delete keys and not read them.
    """
    if not limit or outcome.changed < limit:
        return False
    try:
        left = await exchange.service.range(outcome.request_id, keys, limit=1, stale=True)
    except (Rejected, PermissionDenied):
        return True
    return bool(left.page.items)


async def _in_parts(found: Sequence[tuple[bytes, Record]], shown: Shown) -> list[KeyValue]:
    """A long page in parts, so that it does not hold up everybody else."""
    items: list[KeyValue] = []
    for first in range(0, len(found), PART_ITEMS):
        if first:
            await asyncio.sleep(0)
        items += shown_items(found[first : first + PART_ITEMS], shown)
    return items


def shown_items(items: Sequence[tuple[bytes, Record]], shown: Shown) -> list[KeyValue]:
    """Keys as the answer has them."""
    if shown.preview:
        return [key_preview(key, record, shown.preview) for key, record in items]
    show = key_only if shown.keys_only else key_value
    return [show(key, record) for key, record in items]


def page_answer(
    read: KeyRead, wanted: ListRequest, items: list[KeyValue], leadership: Leadership
) -> Answer:
    """200 with the page, whose keys are ``items``."""
    page = read.page
    body = KeysAnswer(
        is_leader=leadership.is_leader,
        leader_id=leadership.leader_id,
        request_id=read.request_id,
        items=items,
        more=page.more,
        cursor=_cursor(read, wanted),
        count=UNSET if read.count is None else read.count,
        revision=page.revision,
        **age_fields(read.staleness),
    )
    return Answer(200, _encode(body))


def level_answer(
    read: LevelRead, wanted: LevelRequest, items: list[KeyValue] | None, leadership: Leadership
) -> Answer:
    """200 with the folders of one level, and its keys unless these were only to be counted."""
    level = read.level
    cursor: str | UnsetType = UNSET
    if level.rest is not None:
        cursor = new_level_cursor(wanted.prefix, wanted.delimiter, level.rest)
    body = LevelAnswer(
        is_leader=leadership.is_leader,
        leader_id=leadership.leader_id,
        request_id=read.request_id,
        items=UNSET if items is None else items,
        folders=[
            FolderItem(prefix=key_text(each.prefix), keys=each.keys, offset=each.offset)
            for each in level.folders
        ],
        count=level.count,
        more=level.rest is not None,
        cursor=cursor,
        revision=level.revision,
        **age_fields(read.staleness),
    )
    return Answer(200, _encode(body))


def _cursor(read: KeyRead, wanted: ListRequest) -> str | UnsetType:
    page = read.page
    if not page.more or page.last is None:
        return UNSET
    return new_cursor(page.revision, wanted.whole, page.last, reverse=wanted.reverse)
