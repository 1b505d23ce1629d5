"""Reads that wait for their turn: until what was acknowledged before them is applied here."""

from asyncio import Future
from collections.abc import Callable
from typing import Generic, TypeVar

from kvorum.compiling import mypyc_attr
from kvorum.errors import Forbidden, InvalidRequest, TooLarge
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import INTERNAL_KEY_MESSAGE
from kvorum.node.health.fence import Fence
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.node.reads.linearizable import LinearizableReads
from kvorum.node.reads.read_results import Staleness
from kvorum.node.request_cost import weight_of_page
from kvorum.node.rights import Rights
from kvorum.node.waiter import Futures, Waiter
from kvorum.raft.core import Core

_Result = TypeVar("_Result")


@mypyc_attr(allow_interpreted_subclasses=True)
class DeferredReads:
    """What all reads need; a stale one is served at once, and told how old it may be."""

    def __init__(
        self,
        options: NodeOptions,
        core: Core,
        machine: StateMachine,
        reads: LinearizableReads,
        *,
        leadership: KnownLeader,
        fence: Fence,
        rights: Rights,
    ) -> None:
        self._options = options
        self._core = core
        self._machine = machine
        self._reads = reads
        self._leadership = leadership
        self._fence = fence
        self._rights = rights
        self._futures = Futures()

    def staleness(self) -> Staleness:
        """How far behind this node's own state may be."""
        log, leadership = self._core.state.log, self._leadership
        contact_ms = _milliseconds(leadership.last_contact_s())
        behind_ms = _milliseconds(leadership.freshness.age_s(log))
        return Staleness(contact_ms, log.applied, log.commit, behind_ms)

    def _weight(self, limit: int, revision: int) -> int:
        return weight_of_page(limit, self._machine.revision - revision if revision else 0)

    def _perform(
        self,
        read: Callable[[Staleness | None], _Result],
        weight: int = 1,
        *,
        stale: bool,
        revision: int = 0,
    ) -> "Future[_Result]":
        future = self._futures.new()
        self._perform_for(future, read, weight, stale=stale, revision=revision)
        return future

    def _perform_for(
        self,
        waiter: Waiter[_Result],
        read: Callable[[Staleness | None], _Result],
        weight: int,
        *,
        stale: bool,
        revision: int = 0,
    ) -> None:
        """``revision`` is the one that is read, 0: the present one.

        Another node may have told the client of one that is still to come here. Then a stale read
        waits as others do.
        """
        self._fence.check()
        if not stale:
            self._reads.submit(_Deferred(read, weight, waiter))
        elif revision > self._machine.revision:
            self._reads.submit(_Deferred(lambda _: read(self.staleness()), weight, waiter))
        else:
            staleness = self.staleness()
            self._rights.check_age(staleness.behind_ms)
            _Deferred(read, weight, waiter).serve(staleness)

    def _check(self, key: bytes) -> None:
        if key == self._options.internal_key:
            raise Forbidden(INTERNAL_KEY_MESSAGE)
        self._rights.check_key(key)
        if len(key) > self._options.key_bytes_max:
            raise TooLarge(f"the key has {len(key)} bytes, over the limit of KEY_BYTES_MAX")


def _milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


class _Deferred(Generic[_Result]):
    """Any other read, which may fail for the revision that it asks for."""

    __slots__ = ("read", "waiter", "weight")

    def __init__(
        self,
        read: Callable[[Staleness | None], _Result],
        weight: int,
        waiter: Waiter[_Result],
    ) -> None:
        self.read = read
        self.weight = weight
        self.waiter = waiter

    def serve(self, staleness: Staleness | None = None) -> None:
        try:
            self.waiter.set_result(self.read(staleness))
        except InvalidRequest as error:
            self.waiter.set_exception(error)
