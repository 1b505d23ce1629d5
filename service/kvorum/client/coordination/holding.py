"""The state of a lock, semaphore or leadership that both clients expose. No I/O."""

from collections.abc import Callable
from typing import Any, ClassVar, Generic, Self

from kvorum.client import errors
from kvorum.client.coordination.callers import TaskOrThread
from kvorum.client.coordination.leasing import (
    ClaimPlan,
    Flag,
    Holder,
    QueueEntry,
    SemaphorePlan,
    lease_clock,
    warn_of_wait,
)
from kvorum.client.coordination.sharing import A, Acquisitions
from kvorum.client.model import Duration, Json
from kvorum.client.old_names import KeepsOldNames
from kvorum.client.request import to_seconds
from kvorum.client.txn import AllOf, Comparison
from kvorum.client.wire import calls
from kvorum.client.wire.calls import Kind


class Holding(KeepsOldNames, Generic[A]):
    """The local state of a lock or leadership, whether or not it is currently held.

    The objects that ``acquire()`` returns share all attributes with the original one, except for
    their table of acquisitions (:mod:`kvorum.client.coordination.sharing`).
    """

    __slots__ = ("_acquisitions",)
    _OLD_NAMES: ClassVar = {
        "has_lost_lease": "_holder.has_lost_lease",
        "is_over": "_holder.is_over",
        "waits": "_warn_of_wait",
    }
    _current_runner: Callable[[], TaskOrThread]
    _limit = 1

    def __init__(
        self,
        kind: Kind,
        name: str,
        lost: Flag,
        *,
        ttl_s: Duration,
        lease_id: str,
        value: Json,
        wait_s: Duration | None,
    ) -> None:
        wait_s = to_seconds(wait_s)
        calls.claim_path(kind, name)  # Rejects an invalid name early.
        if wait_s is not None and wait_s < 0:
            raise errors.InvalidRequest(
                "wait_s must not be negative; use None to wait indefinitely"
            )
        self.name = name
        self.wait_s = wait_s
        self.value = value
        self._kind = kind
        self._ttl_s = to_seconds(ttl_s)
        self._given_lease_id = lease_id
        self._first_holder: Holder[Any] = Holder(lost)  # Provides ``lost`` until it is acquired.
        self._acquisitions: Acquisitions[A] = Acquisitions()
        self._all_acquisitions = self._acquisitions

    def _add(self, acquisition: A) -> Self:
        """Record an acquisition, and return a new object that stands for it alone."""
        held = object.__new__(type(self))
        held.__dict__ = self.__dict__
        held._acquisitions = Acquisitions()  # an object of this class
        for table in {held._acquisitions, self._acquisitions, self._all_acquisitions}:
            table.add(acquisition)
        return held

    def _of_caller(self) -> list[A]:
        return self._acquisitions.of_caller(self._current_runner())

    @property
    def _holder(self) -> Holder[Any]:
        acquisitions = self._of_caller()
        return acquisitions[0].holder if acquisitions else self._first_holder

    @property
    def token(self) -> int:
        """The fencing token, which increases with each holder.

        Raises ``RuntimeError`` if it is not held.
        """
        return min(acquisition.token for acquisition in self._unreleased())

    @property
    def lease_id(self) -> str:
        """The ID of the lease behind the lock or leadership. Raises ``RuntimeError`` if not held.

        Attach keys to this lease to have them deleted when it expires or is revoked.
        """
        return self._unreleased()[0].lease_id

    @property
    def still_held(self) -> Comparison:
        """A condition for ``txn(when=…)`` that holds only while this acquisition does.

        The cluster evaluates it when it applies the transaction, so a holder that was paused or
        partitioned cannot write after its successor. Raises ``RuntimeError`` if never acquired.
        """
        fences = tuple(acquisition.fence for acquisition in self._of_caller())
        if not fences:
            raise self._not_held()
        return fences[0] if len(fences) == 1 else AllOf(fences[0].fields, fences)

    @property
    def is_held(self) -> bool:
        """Whether the lock or leadership is held with a valid lease. False in a forked child."""
        acquisitions = self._of_caller()
        # With more than the limit, one of them is lost and has not noticed it yet.
        is_possible = 0 < len(acquisitions) <= self._limit
        return is_possible and all(acquisition.holder.is_held for acquisition in acquisitions)

    def _unreleased(self) -> list[A]:
        """Return the acquisitions that the caller could own. Raise if all have been released."""
        acquisitions = self._of_caller()
        if not any(acquisition.is_live for acquisition in acquisitions):
            raise self._not_held()
        return acquisitions

    def _not_held(self) -> RuntimeError:
        return RuntimeError(f"the {self._kind.noun} {self.name!r} is not held: acquire it first")

    def _warn_of_wait(self, glances: int) -> None:
        """Implement ``Lock.waits``, which is kept for compatibility."""
        warn_of_wait(QueueEntry(self._kind, self.name, self._given_lease_id), glances)

    def _new_plan(self) -> ClaimPlan:
        if self._kind is Kind.SEMAPHORE:
            return SemaphorePlan(self.name, self._limit, ttl_s=self._ttl_s, clock=lease_clock)
        return ClaimPlan(
            self._kind, self.name, ttl_s=self._ttl_s, lease=self._given_lease_id, clock=lease_clock
        )
