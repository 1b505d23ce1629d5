"""The rules by which concurrent calls share one request, the joined request. No I/O.

A call is joined only in its first attempt, and only if it is small and about one key. The joined
request carries the call's own HTTP request and response (:mod:`kvorum.schemas.joined`), so the call
keeps its request ID, conditions, changeset, trace and error. A call that the node declines is sent
again singly. So are all retries, which is why this module needs no retry rules.

Calls that must first probe their endpoint share one probe in the same way, and are then joined.

Writes, linearizable reads and stale reads are never joined with each other. The client sends a call
singly if its response exceeds 16 KiB or if the node has no leader. Where joining fails, as behind a
proxy that blocks the route, it pauses for up to a minute. The metrics count each call under its own
route, and the joined request under ``/joined``.
"""

import re
from collections.abc import Hashable, Sequence
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from kvorum.client.request import Call, Query, Response
from kvorum.client.wire.http import build_request
from kvorum.client.wire.retry import PROBE, NoResponse, Reply, RetryDecision, Send, classify
from kvorum.schemas.joined import JOINED_ROUTE, JOINED_TYPE, REQUEST_BYTES_MAX

PAUSE_S_MIN = 0.1
PAUSE_S_MAX = 60.0

_STATUS_LINE = re.compile(rb"HTTP/1\.1 ([2-5][0-9][0-9]) ")
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[bytes | None]).decode


def kind_of(step: Send, default_headers: Query) -> Hashable:
    """Return what the calls of one joined request have in common.

    Writes, linearizable reads and stale reads are kept apart, because each kind can succeed while
    the one before it waits. The calls also share their timeout, which becomes that of the request.
    """
    call = step.call
    if call is PROBE:
        return step.endpoint, step.total_s, default_headers
    return step.endpoint, call.is_write, call.prefers_leader, step.total_s, default_headers


def request_for(step: Send) -> bytes | None:
    """Encode an attempt without credentials, for a joined request. None if it is too large."""
    if len(step.call.content or b"") > REQUEST_BYTES_MAX:
        return None
    request = build_request(step, ())
    return request if len(request) <= REQUEST_BYTES_MAX else None


def joined_step(first: Send, requests: Sequence[bytes]) -> Send:
    """Return the attempt that carries ``requests``, of which the first belongs to ``first``."""
    if first.call is PROBE:
        return first
    content = _encode(requests)
    call = Call(
        "joined", "POST", JOINED_ROUTE, lambda _: None, content=content, content_type=JOINED_TYPE
    )
    return replace(first, call=call)


def replies_in(reply: Response | NoResponse, count: int, first: Send) -> list[Reply]:
    """Split the reply to a joined request by call. None means to send that call singly."""
    if isinstance(reply, NoResponse) or first.call is PROBE:
        return [reply] * count
    is_write = first.call.is_write
    if reply.status != 200:  # Such as a 404 from a proxy that does not know the route.
        may_be_applied = is_write and classify(reply, is_write=True) is RetryDecision.UNSURE
        return [reply if may_be_applied else None] * count
    try:
        return _split(reply, count)
    except (msgspec.DecodeError, ConnectionError) as error:
        return [NoResponse(f"the response is not valid: {error}", was_sent=True)] * count


def _split(response: Response, count: int) -> list[Reply]:
    parts = _decode(response.body)
    if len(parts) != count:
        raise ConnectionError(f"it has {len(parts)} parts instead of {count}")
    return [None if raw is None else _parse(raw, response.endpoint) for raw in parts]


def _parse(raw: bytes, endpoint: str) -> Response:
    """Parse one part. A node has formatted it, and no proxy has changed it, so it has a length."""
    head, _, body = raw.partition(b"\r\n\r\n")
    status_line, *lines = head.split(b"\r\n")
    headers = dict(map(_header_in, lines))
    if headers.get("content-length") != str(len(body)):
        raise ConnectionError("one of its parts is incomplete")
    return Response(_status_in(status_line), headers, body, endpoint)


@lru_cache(256)
def _header_in(line: bytes) -> tuple[str, str]:
    name, _, value = line.decode("latin-1").partition(": ")
    return name.lower(), value


@lru_cache(16)
def _status_in(line: bytes) -> int:
    found = _STATUS_LINE.match(line)
    if found is None:
        raise ConnectionError("one of its parts is not an HTTP response")
    return int(found[1])


class JoinPauses:
    """The endpoints at which joining has failed, so that calls go there singly for a while.

    That happens with a proxy that routes only keys, and with large values.
    Threads can share it without a lock.
    """

    def __init__(self) -> None:
        self._pauses: dict[str, tuple[float, float]] = {}  # The length and the end of each.

    def is_paused(self, endpoint: str, now_s: float) -> bool:
        pause = self._pauses.get(endpoint)
        return pause is not None and now_s < pause[1]

    def record(self, endpoint: str, replies: Sequence[Reply], now_s: float) -> None:
        """End the pauses at an endpoint if most joined calls were served, or double them."""
        served = sum(isinstance(reply, Response) and reply.status < 500 for reply in replies)
        if 2 * served > len(replies):
            self._pauses.pop(endpoint, None)
        elif not self.is_paused(endpoint, now_s):  # Concurrent requests usually fail together.
            last_s, _ = self._pauses.get(endpoint, (0.0, 0.0))
            pause_s = min(max(2 * last_s, PAUSE_S_MIN), PAUSE_S_MAX)
            self._pauses[endpoint] = pause_s, now_s + pause_s
