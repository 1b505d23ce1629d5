"""Clients that write continuously through the Service and record each acknowledgement.

Every second client opens a new connection per request. Each writes its own keys sequentially, and
retries with the same request ID until it knows the outcome. An acknowledged write that is missing
at the end was therefore lost, and a revision that does not increase was assigned twice.
"""

import asyncio
import time
from collections import Counter

from msgspec import Struct, field

from tests.faults.chaos.rest_client import Access, Broken, NotSent, RestClient, RestResponse
from tests.support.tasks import cancel_and_join

_PREFIX = "traffic/"
_PAUSE_S = 0.02
_REQUEST_S = 5.0
_LISTED = 1000


class Tally(Struct):
    """Request statistics for one period.

    ``errors`` counts failed attempts by kind. All were retried, so only a client without retries
    would see them.
    """

    acknowledged: int = 0
    errors: Counter[str] = field(default_factory=Counter)
    longest_s: float = 0.0  # From the first attempt to the acknowledgement.

    def __str__(self) -> str:
        failed = sum(self.errors.values())
        share = 100 * failed / max(1, failed + self.acknowledged)
        kinds = ", ".join(f"{kind}: {count}" for kind, count in sorted(self.errors.items()))
        return (
            f"{self.acknowledged} writes acknowledged, {failed} errors ({share:.2f} %)"
            f"{': ' if kinds else ''}{kinds}; the slowest took {self.longest_s:.2f} s"
        )


class Traffic:
    """Writers for the Service at ``address``, which run after :meth:`start`."""

    def __init__(
        self, address: str, port: int, *, writers: int = 3, access: Access | None = None
    ) -> None:
        self.access = access
        self._place = {0: (address, port)}
        self._count = writers
        self._tasks: list[asyncio.Task[None]] = []
        self._span = Tally()
        self.problems: list[str] = []
        self.acknowledged: dict[str, tuple[int, int]] = {}  # key → value and revision

    def start(self) -> None:
        names = [f"w{number}" for number in range(self._count)]
        self._tasks = [
            asyncio.create_task(self._write(name, keeps_connection=bool(number % 2)), name=name)
            for number, name in enumerate(names)
        ]

    async def stop(self) -> None:
        """Stop the writers and raise their errors. Writes in flight remain unacknowledged."""
        await cancel_and_join(*self._tasks)

    def take(self) -> Tally:
        """Return the tally since the last call. Raise the exception of any failed writer."""
        for task in self._tasks:
            if task.done() and not task.cancelled():
                task.result()
        span, self._span = self._span, Tally()
        return span

    async def _write(self, name: str, *, keeps_connection: bool) -> None:
        last = 0
        with RestClient(self._place, self.access) as client:
            number = 0
            while True:
                number += 1
                key = f"{_PREFIX}{name}/{number:06}"
                start_s = time.monotonic()
                revision = await self._until_known(client, key, number)
                self._span.longest_s = max(self._span.longest_s, time.monotonic() - start_s)
                self._span.acknowledged += 1
                if not keeps_connection:
                    client.close()
                if revision <= last:
                    self.problems.append(f"{key} has revision {revision}, the one before {last}")
                last = revision
                self.acknowledged[key] = number, revision
                await asyncio.sleep(_PAUSE_S)

    async def _until_known(self, client: RestClient, key: str, value: int) -> int:
        """Retry a write until it is acknowledged and return its revision."""
        path = f"/key/{key.replace('/', '%2F')}"
        while True:
            try:
                response = await client.ask(
                    0, "PUT", path, {"value": value}, request_id=key, timeout_s=_REQUEST_S
                )
            except NotSent:
                self._span.errors["not sent"] += 1
            except Broken:
                self._span.errors["broken"] += 1
            else:
                if response.status in (200, 201):
                    return int(response.body["revision"])
                self._refused(key, response)
            await asyncio.sleep(_PAUSE_S)

    def _refused(self, key: str, answer: RestResponse) -> None:
        self._span.errors[str(answer.status)] += 1
        if answer.status not in (429, 503, 504):
            self.problems.append(f"{key}: {answer.status} {answer.text}")

    async def verdict(self, address: str, port: int) -> list[str]:
        """Read the idle store linearizably from one node, and list lost or altered writes."""
        with RestClient({0: (address, port)}, self.access) as client:
            stored = await _everything(client)
        problems = list(self.problems)
        for key, (value, revision) in self.acknowledged.items():
            if key not in stored:
                problems.append(f"{key} was acknowledged at revision {revision} and is lost")
            elif stored[key] != (value, revision):
                problems.append(f"{key}: {stored[key]} instead of {(value, revision)}")
        return problems


async def _everything(client: RestClient) -> dict[str, tuple[int, int]]:
    stored: dict[str, tuple[int, int]] = {}
    path = f"/keys?prefix={_PREFIX}&limit={_LISTED}"
    while True:
        response = await client.ask(0, "GET", path)
        assert response.status == 200, response.text
        for item in response.body["items"]:
            stored[item["key"]] = item["value"], item["modRevision"]
        if not response.body["more"]:
            return stored
        path = f"/keys?cursor={response.body['cursor']}"
