"""The `kvorum selftest` command: a smoke test of the basic operations.

The test's keys have a lease, so they expire if the command is killed.
"""

import asyncio
from collections.abc import Awaitable, Callable
from secrets import token_hex
from time import perf_counter

from kvorum.cli.credentials import Connection
from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import json_line, printable
from kvorum.cli.parsers.common import ClientArguments
from kvorum.cli.session import options_of, reports_errors, timeout_of
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client import AsyncClient
from kvorum.client.aio.streams import Watch
from kvorum.client.errors import ClientError, NotFound, ValueMismatch
from kvorum.util.reporting import ToolError
from kvorum.util.sizes import milliseconds_text

PREFIX = "_selftest"
_MARGIN_S = 30.0
"""The time added to the lease TTL, so that the keys outlive all steps."""
_FIRST, _SECOND, _THIRD = "first", "second", "third"

type OnStep = Callable[[str, str, float], None]
"""A callback that receives a step's name, result text and duration in seconds."""


class SmokeTest:
    """One run of the smoke test. ``step_s`` is the timeout of each step."""

    def __init__(self, client: AsyncClient, step_s: float, on_step: OnStep) -> None:
        self._client = client
        self._step_s = step_s
        self._on_step = on_step
        self._prefix = f"{PREFIX}/{token_hex(8)}/"
        self._key = f"{self._prefix}key"
        self._lease = ""
        self._begun = 0  # revision of the first put

    async def run(self) -> None:
        """Run all steps. Raise ClientError or ToolError at the first failure."""
        steps: tuple[tuple[str, Callable[[], Awaitable[str]]], ...] = (
            ("lease", self._grant),
            ("put", self._put),
            ("get", self._get),
            ("compare-and-set", self._swap),
            ("list", self._list),
            ("watch", self._watch),
            ("delete", self._delete),
        )
        try:
            for name, step in steps:
                await self._timed(name, step)
        except BaseException:
            await self._clean_up()
            raise
        await self._timed("clean up", self._end)

    async def _timed(self, name: str, step: Callable[[], Awaitable[str]]) -> None:
        begun = perf_counter()
        try:
            async with asyncio.timeout(self._step_s):
                message = await step()
        except TimeoutError:
            why = f"{name}: timed out after {self._step_s:g} s"
            raise CommandFailed(Exit.UNAVAILABLE, why, step=name) from None
        self._on_step(name, message, perf_counter() - begun)

    # --- Steps -------------------------------------------------------------------------------

    async def _grant(self) -> str:
        lease = await self._client.leases.grant(8 * self._step_s + _MARGIN_S)
        self._lease = lease.id
        return f"granted with a TTL of {lease.ttl_s:g} s"

    async def _put(self) -> str:
        written = await self._client.put(self._key, _FIRST, lease=self._lease, if_absent=True)
        self._begun = written.revision
        return f"acknowledged at revision {written.revision}"

    async def _get(self) -> str:
        found = await self._client.get(self._key)
        if found.value != _FIRST:
            raise ToolError(f"get: read {found.value!r}, expected {_FIRST!r}")
        if found.mod_revision != self._begun:
            raise ToolError(f"get: read at revision {found.mod_revision}, put at {self._begun}")
        return "linearizable read returned the value"

    async def _swap(self) -> str:
        revision = (await self._client.cas(self._key, _FIRST, _SECOND)).revision
        if revision <= self._begun:
            raise ToolError(f"compare-and-set: revision {revision} does not follow {self._begun}")
        try:
            await self._client.cas(self._key, _FIRST, _THIRD)
        except ValueMismatch:
            return "accepted the correct old value, rejected a wrong one"
        raise ToolError("compare-and-set: succeeded although the old value was wrong")

    async def _list(self) -> str:
        found = [(item.key, item.value) async for item in self._client.range(prefix=self._prefix)]
        if found != [(self._key, _SECOND)]:
            raise ToolError(f"list: got {found}, expected only the test key")
        return "returned the key and its value"

    async def _watch(self) -> str:
        """Check that a watch replays the two earlier writes and then delivers a new one."""
        async with self._client.watch(prefix=self._prefix, from_revision=self._begun) as changes:
            past = [await _next(changes) for _ in range(2)]
            if past != [_FIRST, _SECOND]:
                raise ToolError(f"watch: got {past}, expected the two earlier values")
            await self._client.put(self._key, _THIRD, lease=self._lease)
            if (now := await _next(changes)) != _THIRD:
                raise ToolError(f"watch: got {now!r}, expected the value just written")
        return "received all three writes in order"

    async def _delete(self) -> str:
        await self._client.delete(self._key)
        try:
            await self._client.get(self._key)
        except NotFound:
            return "deleted the key"
        raise ToolError("delete: the key can still be read")

    async def _end(self) -> str:
        lease, self._lease = self._lease, ""
        await self._client.leases.revoke(lease)
        return "revoked the lease"

    async def _clean_up(self) -> None:
        """Revoke the lease after a failed step, without hiding that step's error."""
        if not self._lease:
            return
        try:
            async with asyncio.timeout(self._step_s):
                await self._end()
        except (ClientError, TimeoutError) as error:
            why = str(error) or "no response"
            self._on_step(
                "clean up", f"revoke failed, so the lease will expire instead: {why}", 0.0
            )


async def _next(changes: Watch) -> object:
    """Return the value written by the next change, or None for a deletion."""
    event = (await anext(changes)).events[0]
    return None if event.item is None else event.item.value


@reports_errors
def run_selftest(arguments: ClientArguments, console: Console) -> None:
    as_json = arguments.output == "json"
    begun = perf_counter()

    def on_step(step: str, text: str, seconds: float) -> None:
        if as_json:
            console.log(json_line({"step": step, "text": text, "ms": round(seconds * 1000, 3)}))
        else:
            console.log(f"{step:15}  {milliseconds_text(seconds):>9}  {printable(text)}")

    with graceful_termination():  # revoke the lease on SIGTERM too
        asyncio.run(_try(arguments.connection, on_step))
    on_step("passed", "all steps succeeded", perf_counter() - begun)


async def _try(connection: Connection, on_step: OnStep) -> None:
    async with AsyncClient(**options_of(connection)) as client:
        await SmokeTest(client, timeout_of(connection), on_step).run()
