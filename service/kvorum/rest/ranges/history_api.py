"""``/history``: what a key held before, and when."""

from collections.abc import Sequence

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.types import Change
from kvorum.node.reads import RANGE_BYTES_MAX
from kvorum.node.types import KeyHistory
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.query import REVISION_MAX, Query
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.keys.answers import age_fields
from kvorum.rest.keys.shown_value import CHARACTER_BYTES_MAX, preview_fields, record_fields
from kvorum.rest.ranges.schemas import HistoryAnswer, HistoryItem


async def _history(exchange: Exchange) -> Answer:
    query = exchange.query
    key = _key(query, exchange.options.key_bytes_max)
    before, limit = query.whole("before", 1, REVISION_MAX) or 0, query.limit()
    preview, stale = query.preview(), query.is_stale()
    read = await exchange.service.history(
        exchange.begin(), key, before=before, limit=limit + 1, stale=stale
    )
    shown = _first(read.changes[:limit], preview)
    body = HistoryAnswer(
        **exchange.common(),
        items=[_item(change, read, preview) for change in shown],
        more=len(read.changes) > len(shown),
        revision=read.revision,
        **age_fields(read.staleness),
    )
    return json_answer(body)


def _key(query: Query, key_bytes_max: int) -> bytes:
    key = query.take("key")
    if not key:
        raise InvalidRequest("say whose history with key")
    if len(key) > key_bytes_max:
        raise TooLarge(f"key has {len(key)} bytes; at most {key_bytes_max} are allowed")
    return key


HISTORY_ROUTES: Routes = (("GET", "/history", _history),)


def _first(changes: Sequence[Change], preview: int) -> Sequence[Change]:
    """Until their values come to ``RANGE_BYTES_MAX``, as in a page of keys."""
    value_bytes_max = preview * CHARACTER_BYTES_MAX or RANGE_BYTES_MAX
    size_bytes = 0
    for place, change in enumerate(changes):
        if size_bytes >= RANGE_BYTES_MAX:
            return changes[:place]
        if change.record is not None:
            size_bytes += min(len(change.record.value), value_bytes_max)
    return changes


def _item(change: Change, read: KeyHistory, preview: int) -> HistoryItem:
    age_ms = None if change.time_ms is None else max(0, read.now_ms - change.time_ms)
    record = change.record
    if record is None:
        return HistoryItem(revision=change.revision, deleted=True, age_ms=age_ms)
    shown = preview_fields(record, preview) if preview else record_fields(record)
    return HistoryItem(revision=change.revision, deleted=False, age_ms=age_ms, **shown)
