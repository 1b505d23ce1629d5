"""A mirror validates the changes that arrive together once."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import httpx
import pytest

from tests.support.client.scripted import EVENT_STREAM, entered, frame, key_page, make_client
from tests.support.wait import soon

pytestmark = pytest.mark.usefixtures("virtual_clock")


class Burst(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A watch that delivers a revision for each value at once, and then stays open."""

    def __init__(self, values: list[object]) -> None:
        self.ended = threading.Event()
        self._frames = [
            frame("change", revision=revision, events=[{"key": "app/rate", "value": value}])
            for revision, value in enumerate(values, start=2)
        ]

    def __iter__(self) -> Iterator[bytes]:
        yield from self._frames
        self.ended.wait()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in self._frames:
            yield piece
        await asyncio.Event().wait()


class Application:
    """Records what happens to its settings."""

    def __init__(self) -> None:
        self.validated: list[int] = []
        self.changes: list[int] = []
        self.errors: list[Exception] = []

    @asynccontextmanager
    async def mirror(self, kind: str, values: list[object]) -> AsyncIterator[Any]:
        burst = Burst(values)

        @dataclass
        class Settings:
            rate: int

            def __post_init__(settings) -> None:  # noqa: N805 - self is the application
                self.validated.append(settings.rate)
                if settings.rate < 0:
                    raise ValueError("negative")

        def respond(request: httpx.Request) -> httpx.Response:
            if request.url.path == "/watch":
                return httpx.Response(200, headers=EVENT_STREAM, stream=burst)
            return key_page([{"key": "app/rate", "value": 0}], revision=1)

        async with entered(make_client(kind, respond)) as client:
            mirror = client.mirror("app/", type=Settings, on_error=self.errors.append)
            mirror.on_change(lambda settings: self.changes.append(settings.rate))
            try:
                async with entered(mirror):
                    yield mirror
            finally:
                burst.ended.set()


async def test_a_burst_costs_one_validation(kind: str) -> None:
    application = Application()
    async with application.mirror(kind, list(range(1, 201))) as mirror:
        await soon(lambda: 200 in application.changes)
        assert (application.validated, application.changes) == ([0, 200], [200])
        assert mirror.revision == 201


async def test_an_error_that_its_own_burst_corrects_is_not_reported(kind: str) -> None:
    application = Application()
    async with application.mirror(kind, [1, -1, 3]):
        await soon(lambda: 3 in application.changes)
        assert not application.errors


@pytest.mark.parametrize("last_valid", [0, 1, 77, 199])
async def test_a_burst_that_ends_invalid_leaves_its_last_valid_value(
    kind: str, last_valid: int
) -> None:
    application = Application()
    values = [number if number <= last_valid else -number for number in range(1, 201)]
    async with application.mirror(kind, values) as mirror:
        await soon(lambda: application.errors)
        assert (mirror.current.rate, mirror.revision) == (last_valid, last_valid + 1)
        assert len(application.validated) < 20
