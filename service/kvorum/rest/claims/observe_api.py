"""``GET /elections/{name}/observe``: who leads, now and at each change, as server-sent events."""

from collections.abc import AsyncGenerator

import msgspec

from kvorum.errors import WatchEnded
from kvorum.node.lock_queue import Claim
from kvorum.node.locks import LeaderWatch
from kvorum.node.service import KvService
from kvorum.rest.claims.claim_api import claim_item
from kvorum.rest.claims.names_in_paths import parse_name
from kvorum.rest.claims.schemas import LeaderEvent
from kvorum.rest.http import event_stream as sse
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.query import Query
from kvorum.rest.http.streaming import Streamed
from kvorum.rest.watches.watch_api import HEARTBEAT_S, HEARTBEAT_S_MAX, cancelled

_encode = msgspec.json.Encoder().encode


async def open_observation(scope: HTTPScope, service: KvService) -> Streamed:
    """The first event shows every change that was acknowledged before the request.

    Raises ``InvalidRequest`` and ``Rejected``.
    """
    name = parse_name(scope["raw_path"], b"/elections/", b"/observe")
    query = Query(scope["query_string"])
    heartbeat_s = query.whole("heartbeatSeconds", 1, HEARTBEAT_S_MAX) or HEARTBEAT_S
    leaders = await service.elections.observe(name)
    parts = _parts(leaders, name, heartbeat_s)
    return Streamed(sse.EVENT_STREAM_TYPE, parts, leaders.close, sse.HEADERS)


async def _parts(
    leaders: LeaderWatch[Claim | None], name: str, heartbeat_s: int
) -> AsyncGenerator[bytes, None]:
    yield sse.opening(b"leader", _data(name, leaders.leader))
    try:
        while True:
            changes = await leaders.next(heartbeat_s)
            if not changes:
                yield sse.heartbeat()
            for leader in changes:
                yield sse.frame(b"leader", _data(name, leader))
    except WatchEnded as end:
        yield cancelled(end)


def _data(name: str, leader: Claim | None) -> bytes:
    item = None if leader is None else claim_item(leader)
    return _encode(LeaderEvent(name=name, leader=item))
