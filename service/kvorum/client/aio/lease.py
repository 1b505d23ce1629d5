"""A lease that keeps itself alive, by a task in the background."""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol, Self

from kvorum.client import calls
from kvorum.client.aio.connections import Background, Lost
from kvorum.client.aio.shell import Shell
from kvorum.client.errors import ClientError, LeaseNotFound, Refused
from kvorum.client.leasing import Keeper, is_transient, lease_clock, new_lease_id
from kvorum.client.model import LeaseInfo
from kvorum.client.request import Call

OnLost = Callable[[], object]

_log = logging.getLogger("kvorum.client")


class Debt(Protocol):
    """What hangs on a lease, and could not be given back yet."""

    async def is_paid(self, due_s: float) -> bool:
        """Tries again, until then by the clock of leases; whether nothing is left to be done."""


class Lease:
    """A lease of one's own: granted on entering ``async with``, kept alive, revoked on leaving.

    ``lost`` is set as soon as it can no longer be relied on: the cluster says that it ended, or
    could not be asked for as long as it lasts. Then ``on_lost`` is called, once, in the task
    that keeps it alive; what is to be awaited of it is awaited.
    """

    def __init__(
        self,
        shell: Shell,
        ttl_s: float,
        *,
        lease_id: str = "",
        on_lost: OnLost | None = None,
        lost: Lost | None = None,
    ) -> None:
        self.id = lease_id or new_lease_id()
        self.lost: Lost = lost or Lost()
        self._shell = shell
        self._ttl_s = ttl_s
        self._listeners = [] if on_lost is None else [on_lost]
        self._debts: list[Debt] = []
        self._keeper: Keeper | None = None
        self._renewing = Background()

    @property
    def ttl_s(self) -> float:
        return self._keeper.ttl_s if self._keeper else self._ttl_s

    @property
    def remaining_s(self) -> float:
        """For how long it lasts at least, if it is not renewed any more; 0 once it is lost."""
        if self._keeper is None or self.lost.is_set():
            return 0.0
        return self._keeper.remaining_s(lease_clock())

    async def grant(self) -> Self:
        """Create it and keep it alive from now on, without ``with``."""
        if self._keeper is not None:
            raise RuntimeError("this lease was granted before: make another one")
        await self._shell.settled(self.id)
        while True:
            call = calls.grant_lease(self._ttl_s, self.id)
            with suppress(LeaseNotFound):  # it ended before anybody heard of it
                keeper = await self._shell.run_or_undo(
                    partial(self._granted, call), partial(self._take_back, call), self.id
                )
                return self.keep(keeper)

    async def _granted(self, grant: Call[LeaseInfo]) -> Keeper:
        """Renewed at once if that took long: an attempt without an answer may have begun it."""
        sent_s = lease_clock()
        info = await self._shell.run(grant)
        keeper = Keeper(info.id, info.ttl_s, sent_s)
        if keeper.is_due(sent_s := lease_clock()):
            timeout_s = min(self._shell.limits.timeout_s, info.ttl_s * 2 / 3)  # the next needs time
            info = await self._shell.run(calls.keep_alive(info.id), timeout_s)
            keeper.renewed(sent_s, info.ttl_s)
        return keeper

    async def _take_back(self, grant: Call[LeaseInfo]) -> None:
        await self._shell.run(grant)  # whether it is this one's; an earlier attempt may yet arrive
        await self._shell.run(calls.revoke_lease(self.id))

    def keep(self, keeper: Keeper) -> Self:
        """Keep alive what was granted already."""
        self.id, self._keeper = keeper.lease, keeper
        self.lost.refusal = None
        self.lost.validity.begin(lambda: keeper.remaining_s(lease_clock()))
        self._shell.adopt(self)
        self._renewing.start(partial(self._run, keeper), f"kvorum-lease-{self.id}")
        return self

    async def _run(self, keeper: Keeper) -> None:
        try:
            while await self._renewing.pause(keeper.pause_s(lease_clock())):
                if not await self._renew(keeper):
                    break
        except Exception:  # noqa: BLE001 - whatever it is, it is not kept alive any more
            _log.exception("the lease %s is renewed no more", self.id)
        finally:
            if not self._renewing.stopped.is_set():
                self.lost.set()
                self._shell.disown(self)
        if not self._renewing.stopped.is_set():
            await self._renewing.notify(tuple(self._listeners))

    def tell(self, on_lost: OnLost) -> None:
        """Call that, too, if it is lost."""
        self._listeners.append(on_lost)

    def tell_no_more(self, on_lost: OnLost) -> None:
        """The opposite of :meth:`tell`."""
        self._listeners.remove(on_lost)

    def owe(self, debt: Debt) -> None:
        """Pay it once the cluster can be reached: it would last for as long as this is renewed."""
        self._debts.append(debt)

    async def _pay(self, due_s: float) -> None:
        for debt in tuple(self._debts):
            if await debt.is_paid(due_s):
                self._debts.remove(debt)

    async def _renew(self, keeper: Keeper) -> bool:
        """Whether it may still be relied on."""
        if keeper.has_ended(sent_s := lease_clock()):
            return False
        call = calls.keep_alive(keeper.lease)
        timeout_s = keeper.keepalive_s(sent_s, len(self._shell.router.endpoints))
        try:
            info = await self._shell.run(call, timeout_s, stop=self._renewing.stopped)
        except ClientError as error:
            self.lost.refusal = error if isinstance(error, Refused) else None
            return is_transient(error) and not keeper.has_ended(lease_clock())
        if keeper.has_ended(lease_clock()):
            return False  # ``lost`` has said so: a lease that came back would be kept for ever
        keeper.renewed(sent_s, info.ttl_s)
        self.lost.refusal = None
        now_s = lease_clock()
        await self._pay(now_s + keeper.pause_s(now_s))  # the next renewal comes first
        return True

    async def close(self) -> None:
        """Stop keeping it alive, without revoking it: it ends when its time is over."""
        if self.lost.validity.is_inherited:
            return  # the parent of this process keeps it
        self._shell.disown(self)
        await self._renewing.stop()

    async def revoke(self) -> None:
        """End it now, and with it its keys; a forked process leaves it to its parent."""
        if self.lost.validity.is_inherited:
            return
        await self._shell.finish(self._revoke, self.id)

    async def _revoke(self) -> None:
        await self.close()
        with suppress(LeaseNotFound):  # it has ended already
            await self._shell.run(calls.revoke_lease(self.id))
        self.lost.validity.is_released = True

    async def __aenter__(self) -> Self:
        if self._keeper is None:
            return await self.grant()
        if self._renewing.stopped.is_set():
            raise RuntimeError("this lease is over: make another one")
        return self

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        if self.lost.is_set():
            return
        try:
            await self.revoke()
        except ClientError as error:  # the block was done all the same
            _log.warning(
                "the lease %s was not revoked, and ends after its time to live: %s", self.id, error
            )
