"""Helpers that run one test on both the sync and the async client, with scripted responses."""

import asyncio
import inspect
import json
import sys
import threading
from base64 import b64decode
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager
from typing import Any

import httpx
import msgspec

from kvorum.client import AsyncClient, Client
from kvorum.client.model import JSON_TYPE
from kvorum.schemas.key_columns import COLUMNS_TYPE, KeyColumns

type AnyClient = Any
"""A Client or an AsyncClient: what they return goes through :func:`settled`."""

type Handler = Callable[[httpx.Request], httpx.Response]

KINDS = ("sync", "async")
ENDPOINTS = "http://a:1,http://b:2,http://c:3"


def client_of(kind: str, endpoints: str, **options: Any) -> AnyClient:
    return (Client if kind == "sync" else AsyncClient)(endpoints, **options)


def make_client(
    kind: str, handler: Handler, endpoints: str = ENDPOINTS, **options: Any
) -> AnyClient:
    return client_of(kind, endpoints, transport=httpx.MockTransport(handler), **options)


async def settled(value: Any) -> Any:
    """Return the result of a sync or async client call, awaiting it if necessary."""
    return await value if inspect.isawaitable(value) else value


async def call(method: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    """Call a method of either client without blocking the event loop."""
    if inspect.iscoroutinefunction(method):
        return await method(*arguments, **options)
    return await asyncio.to_thread(method, *arguments, **options)


async def listed(items: Any) -> list[Any]:
    """Collect a sync or async iterator into a list."""
    if hasattr(items, "__aiter__"):
        return [item async for item in items]
    return list(items)


async def first_of(items: Any) -> Any:
    """Return the next item of a sync or async iterator, or None, without blocking the loop."""
    if hasattr(items, "__anext__"):
        return await anext(items, None)
    return await asyncio.to_thread(next, items, None)


@asynccontextmanager
async def entered(manager: Any) -> AsyncIterator[Any]:
    """Enter a sync or async context manager, running a sync one in a thread."""
    if hasattr(manager, "__aenter__"):
        async with manager as value:
            yield value
        return
    value = await asyncio.to_thread(manager.__enter__)
    try:
        yield value
    finally:
        await asyncio.to_thread(manager.__exit__, *sys.exc_info())


async def is_set(event: threading.Event | asyncio.Event, within_s: float = 20.0) -> bool:
    """Wait for a threading or asyncio event and return whether it was set in time."""
    if isinstance(event, threading.Event):
        return await asyncio.to_thread(event.wait, within_s)
    try:
        return await asyncio.wait_for(event.wait(), within_s)
    except TimeoutError:
        return False


def ok(**fields: Any) -> httpx.Response:
    return httpx.Response(200, json={"isLeader": False, "leaderId": "", **fields})


def _raw_of(item: Mapping[str, Any]) -> bytes:
    if "value" in item:
        return msgspec.json.encode(item["value"])
    return b64decode(item.get("valueBase64", ""))


def key_page(items: Sequence[Mapping[str, Any]], revision: int, cursor: str = "") -> httpx.Response:
    """Return a page of ``GET /keys`` as the client gets it. ``items`` have their JSON form."""
    columns = KeyColumns(
        revision,
        keys=[item["key"] for item in items],
        create_revisions=[item.get("createRevision", 0) for item in items],
        mod_revisions=[item.get("modRevision", 0) for item in items],
        versions=[item.get("version", 0) for item in items],
        cursor=cursor,
        values=list(map(_raw_of, items)),
        content_types=[item.get("contentType", JSON_TYPE) for item in items],
    )
    content = msgspec.msgpack.encode(columns)
    return httpx.Response(200, content=content, headers={"content-type": COLUMNS_TYPE})


def written(revision: int = 1) -> httpx.Response:
    return ok(revision=revision, requestId="r", success=True, message="success")


def problem_response(status: int, kind: str, detail: str = "why", **fields: Any) -> httpx.Response:
    body = {"type": f"urn:kvorum:problem:{kind}", "detail": detail, "status": status, **fields}
    return httpx.Response(status, json=body)


class Log:
    """A handler wrapper that records the requests."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self.requests: list[httpx.Request] = []
        self.refuses = False
        """Whether every token is rejected."""

    def __call__(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        if self.refuses:
            return problem_response(401, "unauthenticated")
        return self._handler(request)

    @property
    def hosts(self) -> list[str]:
        return [request.url.host for request in self.requests]

    def header(self, name: str) -> list[str]:
        return [request.headers.get(name, "") for request in self.requests]


class Pieces(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A response body that arrives in pieces. A piece that is an exception is raised."""

    def __init__(self, pieces: Iterable[bytes | Exception]) -> None:
        self._pieces = list(pieces)
        self.closes = 0

    def __iter__(self) -> Iterator[bytes]:
        for piece in self._pieces:
            if isinstance(piece, Exception):
                raise piece
            yield piece

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in self:
            yield piece

    def close(self) -> None:
        self.closes += 1

    async def aclose(self) -> None:
        self.closes += 1


EVENT_STREAM = {"content-type": "text/event-stream; charset=utf-8"}


def streamed(*pieces: bytes | Exception, revision: int | None = None) -> httpx.Response:
    """Return an event stream. ``revision`` goes into a header."""
    output = {} if revision is None else {"kvorum-revision": str(revision)}
    return httpx.Response(200, headers=EVENT_STREAM | output, stream=Pieces(pieces))


def frame(event: str, *, last_id: int | None = None, **data: Any) -> bytes:
    head = "" if last_id is None else f"id: {last_id}\n"
    return f"{head}event: {event}\ndata: {json.dumps(data)}\n\n".encode()


def change(revision: int, key: str = "k") -> bytes:
    event = {"type": "put", "key": key, "value": revision, "modRevision": revision, "version": 1}
    return frame("change", last_id=revision, revision=revision, events=[event])


type Settled = Callable[[Any], Awaitable[Any]]
