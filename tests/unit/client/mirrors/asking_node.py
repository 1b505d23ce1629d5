"""A fake node for one mirror of ``app/``, which a test drives through the watch and the stream."""

import asyncio
import socket
import threading
from collections import deque
from collections.abc import AsyncIterator, Iterator
from itertools import count
from types import SimpleNamespace

import httpx
import msgspec

from kvorum.client.wire.http import is_readable
from kvorum.schemas.checks import ANSWERS_ROUTE, Answer, Edit, Question
from kvorum.schemas.instances import REPORTS_ROUTE, STREAM_ROUTE, Hello, Report
from tests.support.client.scripted import EVENT_STREAM, frame, key_page, ok, problem_response
from tests.support.wait import soon

_POLL_S = 0.01


class Pipe(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A response body that stays open. Its reader polls, which is free in virtual time."""

    def __init__(self, *pieces: bytes) -> None:
        self.pieces = deque(pieces)
        self.closed = threading.Event()
        self._sockets = socket.socketpair()  # The sync client shuts one down to wake the reader.

    def response(self) -> httpx.Response:
        extensions = {"network_stream": SimpleNamespace(get_extra_info=lambda _: self._sockets[0])}
        return httpx.Response(200, headers=EVENT_STREAM, stream=self, extensions=extensions)

    def __iter__(self) -> Iterator[bytes]:
        while not (self.closed.wait(_POLL_S) or is_readable(self._sockets[1].fileno())):
            while self.pieces:
                yield self.pieces.popleft()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while not self.closed.is_set():
            await asyncio.sleep(_POLL_S)
            while self.pieces:
                yield self.pieces.popleft()

    def close(self) -> None:
        self.closed.set()
        for each in self._sockets:
            each.close()

    async def aclose(self) -> None:
        self.close()


class _RoundTrip(httpx.SyncByteStream, httpx.AsyncByteStream):
    """An empty response body, which takes as long as it does to deliver an event."""

    def __iter__(self) -> Iterator[bytes]:
        threading.Event().wait(2 * _POLL_S)
        yield b""

    async def __aiter__(self) -> AsyncIterator[bytes]:
        await asyncio.sleep(2 * _POLL_S)
        yield b""


def edits(**values: object) -> list[Edit]:
    """Return the writes of keys below ``app/``. None deletes a key."""
    return [
        Edit(f"app/{name}".encode(), None if value is None else msgspec.json.encode(value))
        for name, value in values.items()
    ]


class AskingNode:
    """Records what an instance sends. ``rejections`` maps a host and a path to its response."""

    def __init__(self) -> None:
        self.revision = 1
        self.cluster = ""
        self.values: dict[str, object] = {"rate": 1}
        self.rejections: dict[tuple[str, str], httpx.Response] = {}
        self.requests: list[tuple[str, str]] = []
        self.hellos: list[Hello] = []
        self.reports: list[Report] = []
        self.answers: list[Answer] = []
        self.streams: list[Pipe] = []
        self.watches: list[Pipe] = []
        self._numbers = count(1)

    def __call__(self, request: httpx.Request) -> httpx.Response:
        response = self._respond(request)
        if self.cluster:
            response.headers["Kvorum-Cluster"] = self.cluster
        return response

    def _respond(self, request: httpx.Request) -> httpx.Response:
        path = request.url.path
        self.requests.append((request.url.host, path))
        if (rejection := self.rejections.get(self.requests[-1])) is not None:
            return httpx.Response(
                rejection.status_code, headers=rejection.headers, content=rejection.content
            )
        if path == STREAM_ROUTE:
            self.hellos.append(msgspec.json.decode(request.content, type=Hello))
            self.streams.append(Pipe(frame("ticket", ticket=f"t{len(self.hellos)}")))
            return self.streams[-1].response()
        if path == "/watch":
            self.watches.append(Pipe())
            return self.watches[-1].response()
        if path == REPORTS_ROUTE:
            self.reports.append(msgspec.json.decode(request.content, type=Report))
            return httpx.Response(204, stream=_RoundTrip())
        if path == ANSWERS_ROUTE:
            self.answers.append(msgspec.json.decode(request.content, type=Answer))
            return httpx.Response(204, stream=_RoundTrip())
        return self._keys(request)

    def _keys(self, request: httpx.Request) -> httpx.Response:
        """Serve the settings, and a record that is always empty and accepts every write."""
        if request.url.path == "/txn":
            return ok(succeeded=True, revision=self.revision, results=[])
        if request.url.path != "/keys":
            return problem_response(404, "key-not-found")
        is_settings = request.url.params["prefix"] == "app/"
        values = self.values if is_settings else {}
        items = [{"key": f"app/{name}", "value": value} for name, value in values.items()]
        return key_page(items, self.revision)

    def store(self, **values: object) -> int:
        """Send a revision to the watch, and return it. None deletes a key."""
        self.revision += 1
        events = []
        for name, value in values.items():
            if value is None:
                del self.values[name]
                events.append({"key": f"app/{name}", "type": "delete"})
            else:
                version = 2 if name in self.values else 1
                self.values[name] = value
                events.append({"key": f"app/{name}", "value": value, "version": version})
        self.watches[-1].pieces.append(frame("change", revision=self.revision, events=events))
        return self.revision

    def send(self, *steps: list[Edit], timeout_s: float = 2) -> int:
        """Send a question with all stored keys, and return its number."""
        number = next(self._numbers)
        question = Question(number, edits(**self.values), list(steps), timeout_s, is_whole=True)
        self.streams[-1].pieces.append(frame("question", **msgspec.to_builtins(question)))
        return number

    async def results(self, number: int) -> list[str]:
        """Wait for the answer to a question, and return the states of its steps."""

        def final() -> list[Answer]:
            return [one for one in self.answers if one.number == number and one.results is not None]

        await soon(final, poll_s=_POLL_S)
        return [result.state for result in final()[0].results]

    async def ask(self, **values: object) -> str:
        [state] = await self.results(self.send(edits(**values)))
        return state

    def close(self) -> None:
        for pipe in (*self.streams, *self.watches):
            pipe.close()
