"""The recipes that work in the background: mirrors, registrations and leader jobs."""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Generic, Self, TypeVar

from kvorum.client import calls
from kvorum.client.aio.claims import Leadership
from kvorum.client.aio.connections import Background, resolve, run_until_lost
from kvorum.client.aio.lease import Lease
from kvorum.client.aio.shell import Shell
from kvorum.client.aio.streams import RangeItems, Watch
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    LeaseNotFound,
    NotFound,
    PreconditionFailed,
    Taken,
    Unavailable,
)
from kvorum.client.feeds import Pager
from kvorum.client.model import Duration
from kvorum.client.recipes import Callback, MirrorOptions, MirrorState, Retries
from kvorum.client.request import frozen_value, to_seconds

T = TypeVar("T")

_log = logging.getLogger("kvorum.client")


class Mirror(MirrorState[T], Generic[T]):
    """A local copy of the keys below a prefix, which ``async with`` loads and keeps current.

    Attributes:
        revision: The revision that ``current`` shows.
        error: The ``TypeMismatch`` while the stored keys are invalid, and otherwise None.
        is_connected: Whether changes are being received. If not, ``current`` may be outdated.
    """

    def __init__(self, shell: Shell, prefix: str, kind: Any, options: MirrorOptions) -> None:
        super().__init__(prefix, kind, options)
        self._shell = shell
        self._background = Background()
        self._watch: Watch | None = None

    async def __aenter__(self) -> Self:
        self._background.check_unused("mirror")
        await self._read()
        self._start()
        self._shell.adopt(self)
        self._background.start(self._run, f"kvorum-mirror-{self._prefix}")
        return self

    async def _read(self) -> list[Callback]:
        items = RangeItems(self._shell, Pager(calls.Range(prefix=self._prefix).page), None)
        return self._load([item async for item in items], items.revision)  # noqa: C416, RUF100  # for sync

    async def _run(self) -> None:
        retries = Retries(f"the mirror of {self._prefix!r} is disconnected")
        while True:
            try:
                if not self.is_connected:
                    await self._notify(await self._read())
                await self._follow(retries)
            except ClientClosed:
                return
            except ClientError as error:
                self.is_connected = False
                if await self._background.pause(retries.delay_s(error)):
                    continue
            return

    async def _follow(self, retries: Retries) -> None:
        # The watch does not resume, because a recovered cluster may have reused its revisions.
        self._watch = Watch(self._shell, self._feed(), timeout_s=None, outage_s=0)
        if not self._background.stopped.is_set():
            async with self._watch as changes:
                retries.succeeded()
                try:
                    async for change in changes:
                        await self._notify(self._apply(change))
                except Unavailable:
                    raise Unavailable("its watch was interrupted") from None

    async def _notify(self, callbacks: list[Callback]) -> None:
        for callback in callbacks:
            try:
                if not self._background.stopped.is_set():
                    await resolve(callback())
            except Exception:  # noqa: BLE001 - the mirror must keep running
                _log.exception("a callback of the mirror of %r raised an exception", self._prefix)

    async def close(self) -> None:
        """Stop following changes. ``current`` keeps its last value."""
        self._stop()
        self._shell.disown(self)
        await self._background.stop()
        if self._watch is not None:
            await self._watch.close()

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        await self.close()


class Registration:
    """A key that ``async with`` creates, keeps alive, and deletes on exit."""

    def __init__(self, shell: Shell, key: str, value: object, ttl_s: Duration) -> None:
        self.key = key
        self._shell = shell
        self._value = frozen_value(value)
        self._ttl_s = to_seconds(ttl_s)
        self._background = Background()
        self._lease = Lease(shell, ttl_s)
        self._is_written = False  # Whether the key has been attached to this lease.

    @property
    def is_registered(self) -> bool:
        """Whether the key has been written with a lease that is still valid."""
        is_running = not self._background.stopped.is_set()
        return is_running and self._is_written and not self._lease.lost.is_set()

    async def __aenter__(self) -> Self:
        self._background.check_unused("registration")
        try:
            await self._register()
            self._shell.adopt(self)
        except BaseException:
            await self.__aexit__(None, None, None)
            raise
        self._background.start(self._run, f"kvorum-register-{self.key}")
        return self

    async def _register(self) -> None:
        """Replace the lease if it is lost, and write the key if it is new or was deleted."""
        if not self._lease.remaining_s:
            self._is_written = False
            self._lease = await Lease(self._shell, self._ttl_s).grant()
            if self._background.stopped.is_set():  # The exit may have seen the previous lease.
                await self._lease.revoke()
                return
        if self._is_written:
            with suppress(NotFound):
                await self._shell.run(calls.get(self.key))
                return
        put = calls.put(self.key, self._value, lease=self._lease, if_absent=self._is_written)
        try:
            with suppress(PreconditionFailed):  # Another client has just written it.
                await self._shell.run(put)
        except LeaseNotFound:
            self._lease.lost.set()
            raise
        self._is_written = True

    async def _run(self) -> None:
        retries, delay_s = Retries(f"cannot confirm the registration {self.key!r}"), None
        while await self._background.pause(delay_s or self._ttl_s / 3):
            try:
                await self._register()
            except ClientError as error:
                if self._background.stopped.is_set():
                    return
                delay_s = retries.delay_s(error)
            else:
                delay_s = None
                retries.succeeded()

    async def close(self) -> None:
        """Stop the keep-alives without deleting the key, which then expires after its TTL."""
        self._shell.disown(self)
        await self._background.stop()
        await self._lease.close()

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            await self.close()
        finally:
            if self._lease.remaining_s:
                await self._lease.__aexit__(None, None, None)


class LeaderJob(Generic[T]):
    """A job that runs whenever this client leads an election."""

    def __init__(self, shell: Shell, campaign: Callable[[], Leadership], ttl_s: Duration) -> None:
        self._shell = shell
        self._campaign = campaign
        self._check_s = to_seconds(ttl_s) / 3
        self._leadership = campaign()

    async def run(self, job: Callable[[Leadership], Any]) -> T | None:
        """Return the job's result once it ends as the leader, or None if the client is closed."""
        self._shell.adopt(self)
        while True:
            leadership = self._leadership = self._campaign()
            try:
                await leadership.acquire()
            except (Taken, LeaseNotFound):  # An operator removed it from the queue.
                continue
            except ClientClosed:
                return None
            checks = Background()
            try:
                checks.start(partial(self._check, leadership, checks), "kvorum-leader-check")
                result: T = await run_until_lost(partial(job, leadership), leadership.lost)
                if leadership.is_held:
                    return result
            except Exception as error:
                if isinstance(error, ClientClosed) and self._shell.is_closed:
                    return None
                if leadership.is_held:
                    raise
                _log.exception("the job of %r failed after losing leadership", leadership.name)
            finally:
                try:
                    await checks.stop()
                finally:
                    await leadership.__aexit__(None, None, None)
            if self._shell.is_closed:
                return None
            _log.warning("lost the leadership of %r, and stopped its job", leadership.name)

    async def _check(self, leadership: Leadership, checks: Background) -> None:
        """Detect that an operator has released the leadership, which leaves its lease alive."""
        read = calls.get(str(leadership.still_held.fields["key"]))
        while await checks.pause(self._check_s):
            with suppress(ClientError):  # In an outage, the lease decides.
                try:
                    await self._shell.run(read, stop=checks.stopped)
                except NotFound:
                    leadership.lost.set()

    async def close(self) -> None:
        """Stop the job, because the client is closing and no longer renews the lease."""
        if self._leadership.is_held:
            self._leadership.lost.set()
