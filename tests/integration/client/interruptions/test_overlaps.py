"""Every pair of calls overlaps on one object: the second begins wherever the first waits.

A call may be rejected. Afterwards the object's state matches the cluster's, and the application can
release whatever is held.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count, product
from typing import Any

import pytest

from kvorum.client import ClientClosed, ClientError
from kvorum.client.txn import put
from tests.integration.client.interruptions.application import TTL_S, Application, Use
from tests.integration.client.interruptions.scenarios import RECIPES
from tests.support.client.scripted import settled
from tests.support.sampling import sampled

BLOCK_S = 0.1
WAIT_S = 0.3
"""How long a caller waits for a holder, which may never release."""


class Subject(ABC):
    """An object under test. Its ``CALLS`` are methods of this class, or else of the object."""

    CALLS: tuple[str, ...]
    BEGIN: str
    END: str
    BLOCKS_MAX = 1
    shared: Any

    def __init__(self, app: Application) -> None:
        self.app = app
        self.blocks = 0
        self.calls: list[str] = []

    @abstractmethod
    async def create(self) -> None: ...

    @abstractmethod
    async def check(self) -> None:
        """Check that the object is right about its state, while no call is in progress."""

    async def call(self, name: str) -> None:
        self.calls.append(name)
        await settled((getattr(self, name, None) or getattr(self.shared, name))())

    async def end(self) -> None:
        await settled(getattr(self.shared, self.END)())

    async def close_client(self) -> None:
        await settled(self.app.client.close())

    async def block(self) -> None:
        async with self.app.block(self.shared):
            self.blocks += 1
            try:
                assert self.blocks <= self.BLOCKS_MAX, "too many blocks use the object"
                await self.app.sleep(BLOCK_S)
            finally:
                self.blocks -= 1


class Lock(Subject):
    CALLS, BEGIN, END = ("block", "acquire", "release"), "acquire", "release"

    def __init__(self, app: Application) -> None:
        super().__init__(app)
        self._acquired: list[Any] = []

    async def create(self) -> None:
        self.shared = self.app.client.lock("l", ttl_s=TTL_S, wait_s=WAIT_S)

    async def acquire(self) -> None:
        self._acquired.append(await settled(self.shared.acquire()))

    async def check(self) -> None:
        holders = [held for held in self._acquired if held.is_held]
        assert len(self.app.node.leased_keys) == len(holders)
        for held in holders:
            assert (await settled(self.app.client.txn(when=held.still_held))).succeeded

    async def end(self) -> None:
        for held in self._acquired:
            await settled(held.release())


class LockWithALease(Lock):
    async def create(self) -> None:
        self._lease = await settled(self.app.client.lease(TTL_S).grant())
        self.shared = self.app.client.lock("l", lease=self._lease, wait_s=WAIT_S)

    async def end(self) -> None:
        await super().end()
        if not self.app.client.is_closed:
            assert not self.app.node.leased_keys
            await settled(self._lease.revoke())


class Semaphore(Lock):
    BLOCKS_MAX = 2

    async def create(self) -> None:
        self.shared = self.app.client.semaphore("s", limit=2, ttl_s=TTL_S, wait_s=WAIT_S)


class Leadership(Lock):
    CALLS = (*Lock.CALLS, "proclaim")

    async def create(self) -> None:
        self.shared = self.app.client.campaign("e", ttl_s=TTL_S, wait_s=WAIT_S)

    async def proclaim(self) -> None:
        await settled(self.shared.proclaim("ready"))


class Lease(Subject):
    CALLS, BEGIN, END = ("block", "grant", "revoke", "close"), "grant", "close"
    BLOCKS_MAX = 2

    async def create(self) -> None:
        self.shared = self.app.client.lease(TTL_S)

    async def check(self) -> None:
        if set(self.calls) == {"grant"}:
            await self.app.sleep(TTL_S + 1)
            assert self.app.node.leases == [self.shared.id]


class Recipe(Subject):
    CALLS, BEGIN, END = ("block", "start", "stop"), "start", "stop"
    NAME: str

    async def create(self) -> None:
        self.shared = RECIPES[self.NAME][0](self.app)

    async def check(self) -> None:
        """If it counts as running, ``start`` does nothing, so then it must work by itself."""
        await settled(self.shared.start())
        await RECIPES[self.NAME][1](self.app, self.shared)


class Mirror(Recipe):
    CALLS, NAME = (*Recipe.CALLS, "catch_up"), "mirror"


class Registration(Recipe):
    CALLS, NAME = (*Recipe.CALLS, "close"), "registration"


class LeaderJob(Recipe):
    NAME, BLOCKS_MAX = "job", 2


class Watch(Subject):
    CALLS, BEGIN, END = ("open", "read", "close"), "open", "close"

    async def create(self) -> None:
        self._seen: list[int] = []
        self._revisions = [(await settled(self.app.client.put("k", n))).revision for n in range(3)]
        self.shared = self.app.client.watch("k", from_revision=self._revisions[0])

    async def read(self) -> None:
        if change := await self.app.next(self.shared):
            self._seen.append(change.revision)

    async def check(self) -> None:
        await self.read()
        assert self._seen == self._revisions[: len(self._seen)]
        assert self._seen or "close" in self.calls


class Range(Subject):
    CALLS, BEGIN = ("read",), "read"

    async def create(self) -> None:
        await settled(self.app.client.batch([put(f"page/{n}", n) for n in range(4)]))
        self._seen: list[int] = []
        self.shared = self.app.client.range(prefix="page/", page_size=1)

    async def read(self) -> None:
        self._seen.append((await self.app.next(self.shared)).value)

    async def check(self) -> None:
        await self.read()
        assert self._seen == [*range(len(self._seen))]

    async def end(self) -> None:
        """Do nothing, because it holds nothing."""


SUBJECTS = (
    Lock,
    LockWithALease,
    Semaphore,
    Leadership,
    Lease,
    Mirror,
    Registration,
    LeaderJob,
    Watch,
    Range,
)
IN_CI = (Lock, Watch, Range)
"""The other subjects are leases, and further recipes that use a lease or a watch."""


class Overlap:
    """One run, in which the second call begins at a point of the first if that has the point."""

    def __init__(self, subject: Subject, calls: tuple[str, str], *, has_begun: bool) -> None:
        self._subject = subject
        self._calls = calls
        self._has_begun = has_begun
        self._second: Use | None = None

    def reaches(self, point: int) -> bool:
        try:
            self._subject.app.run(partial(self._check, point))
        except BaseException as error:
            error.add_note(f"the calls were {self._subject.calls}, the last at point {point}")
            raise
        return self._second is not None

    def _begin_second(self) -> None:
        self._second = self._subject.app.spawn(partial(self._subject.call, self._calls[1]))

    async def _check(self, point: int) -> None:
        subject, app = self._subject, self._subject.app
        await subject.create()
        if self._has_begun:
            await subject.call(subject.BEGIN)
        first = partial(subject.call, self._calls[0])
        error = await app.disturbed(first, {point: self._begin_second})
        for each in (error, await self._second() if self._second else None):
            if each is not None and not isinstance(each, RuntimeError | ClientError):
                raise each
        if not app.client.is_closed:
            await subject.check()
        with suppress(ClientClosed):  # The lease then expires.
            await subject.end()
        await app.check_released(TTL_S + 1 if app.client.is_closed else 1)
        await app.close()


@pytest.mark.parametrize("subject", sampled(SUBJECTS, IN_CI, others=pytest.mark.long))
def test_two_calls_overlap(
    subject: type[Subject],
    new_application: Callable[[], Application],
    record_property: Callable[[str, object], None],
) -> None:
    runs = 0
    for calls in product((*subject.CALLS, "close_client"), repeat=2):
        for has_begun in (False, True):
            for point in count():
                run = Overlap(subject(new_application()), calls, has_begun=has_begun)
                if not run.reaches(point):
                    break
                runs += 1
    record_property("runs", runs)
    assert runs
