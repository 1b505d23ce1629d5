"""A finished HTTP answer, independent of who sends it."""

from typing import Final

import msgspec
from msgspec import Struct

from kvorum.mvcc.types import Outcome, Repeated
from kvorum.rest.http.asgi import HTTPResponseBodyEvent, HTTPResponseStartEvent, Send

Headers = tuple[tuple[bytes, bytes], ...]

JSON_TYPE = b"application/json"
PROBLEM_TYPE = b"application/problem+json"
TEXT_TYPE = b"text/plain; charset=utf-8"

BODILESS = frozenset({204, 304})

REVALIDATED = b"no-cache"
"""Files of pages may be kept, but only used after asking the node."""
UNCACHED = b"no-store"
"""Answers about data: an ``ETag`` tells that a key is unchanged, but not the store's revision."""

_REPLAYED: Final[Headers] = ((b"idempotent-replayed", b"true"),)

_encode = msgspec.json.Encoder().encode


class Answer(Struct, frozen=True, gc=False):
    """Status, body, its media type, other headers, and what caches may do with it."""

    status: int
    body: bytes
    media_type: bytes = JSON_TYPE
    headers: Headers = ()
    caching: bytes = UNCACHED


def json_answer(body: Struct, status: int = 200, headers: Headers = ()) -> Answer:
    return Answer(status, _encode(body), headers=headers)


def replay_headers(outcome: Outcome) -> Headers:
    """Of an answer that repeats the outcome of an earlier request under its Idempotency-Key."""
    return _REPLAYED if type(outcome) is Repeated else ()


def header_list(answer: Answer) -> list[tuple[bytes, bytes]]:
    if answer.status in BODILESS:
        return [(b"cache-control", answer.caching), *answer.headers]
    return [
        (b"content-type", answer.media_type),
        (b"cache-control", answer.caching),
        (b"content-length", b"%d" % len(answer.body)),
        *answer.headers,
    ]


async def send_answer(answer: Answer, send: Send) -> None:
    """Send it as the two messages of ASGI."""
    start: HTTPResponseStartEvent = {
        "type": "http.response.start",
        "status": answer.status,
        "headers": header_list(answer),
    }
    await send(start)
    end: HTTPResponseBodyEvent = {
        "type": "http.response.body",
        "body": answer.body,
        "more_body": False,
    }
    await send(end)
