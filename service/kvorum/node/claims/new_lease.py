"""Leases that are granted for one claim: renewed while it waits, revoked if nobody can use them."""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable
from hashlib import sha256

from kvorum.errors import (
    Conflict,
    Full,
    InvalidRequest,
    KvorumError,
    NoLeader,
    OutcomeUnknown,
)
from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.types import Outcome, Repeated, Status, single_key
from kvorum.node.claims.queue import ClaimStore

_PAUSE_S = 1.0
_PAUSE_S_MAX = 1800.0
"""Pauses between attempts double: the last one is made after about half an hour."""
_log = logging.getLogger("kvorum.node")


def lease_of_request(request_id: str) -> str:
    """The id of a lease that a request makes without naming it: repeated, it means the same."""
    return sha256(request_id.encode()).hexdigest()[:16]


def claim_of_request(request_id: str) -> str:
    """The id of the write that claims under that lease: repeated, it claims nothing again."""
    return "claim-" + sha256(request_id.encode()).hexdigest()[:32]


async def grant(store: ClaimStore, request_id: str, lease: str, ttl_ms: int) -> bool:
    """Whether it is new: a repeated request has it already.

    Raises ``Full`` and ``Conflict``: there is no such lease for this request then.
    """
    outcome = await store.grant_lease(request_id, lease, ttl_ms)
    if outcome.status is Status.FULL:
        raise Full(outcome.message)
    if outcome.changed:  # keys, which no grant does
        raise Conflict(
            f"a request of another kind used the Idempotency-Key {request_id} before; nothing "
            "was applied now: choose a new key"
        )
    if outcome.status is not Status.SUCCESS:
        raise Conflict(f"no lease could be made for this claim: {outcome.message}")
    return type(outcome) is not Repeated


class Renewal:
    """Of a lease whose client cannot renew it yet: the answer tells its id."""

    def __init__(self, store: ClaimStore, lease: str, ttl_ms: int, renewed_s: float) -> None:
        """``renewed_s``: when its time began, by the event loop's clock."""
        self._store = store
        self._lease = lease
        self._ttl_s = ttl_ms / 1000
        self._renewed_s = renewed_s

    async def go_on(self) -> float:
        """Renew the lease if a third of its time is over; the seconds until the next third is.

        Raises ``Conflict`` if it has ended, and ``Rejected`` if nobody confirms that it lives on.
        """
        if self._age_s() >= self._ttl_s / 3:
            await self._renew()
        return max(0.0, self._ttl_s / 3 - self._age_s())

    async def hand_over(self) -> None:
        """To the client, which has nearly all of its time from now on. Raises as ``go_on``."""
        if self._age_s() > self._ttl_s / 10:
            await self._renew()

    async def _renew(self) -> None:
        began_s = asyncio.get_running_loop().time()
        try:
            outcome = await self._store.keep_alive(self._store.new_request_id(), self._lease)
        except OutcomeUnknown as error:  # of the renewal, which says nothing of the claim
            raise NoLeader(
                f"the lease {self._lease} of the claim could not be renewed in time"
            ) from error
        if outcome.status is Status.LEASE_NOT_FOUND:
            raise Conflict(f"the claim is gone: its lease {self._lease} has ended")
        self._renewed_s = began_s

    def _age_s(self) -> float:
        return asyncio.get_running_loop().time() - self._renewed_s


async def withdraw(store: ClaimStore, key: bytes, revision: int) -> bool:
    """Whether the claim made at ``revision`` is certainly gone.

    If not it goes later, unless :func:`keep` is faster. A later claim under the same key stays.
    """
    try:
        await _delete(store, key, revision)
    except KvorumError:
        insist_on_withdrawal(store, key, revision)
        return False
    return True


def insist_on_withdrawal(store: ClaimStore, key: bytes, revision: int) -> None:
    """As :func:`withdraw`, without waiting."""
    _insist(lambda: _delete(store, key, revision), f"the claim {key!r}")


def _delete(store: ClaimStore, key: bytes, revision: int) -> "Future[Outcome]":
    unchanged = _unchanged_since(key, revision)
    return store.write(store.new_request_id(), (unchanged,), (DeleteOp(key),))


async def keep(store: ClaimStore, key: bytes, lease: str) -> None:
    """Once this is done :func:`withdraw` does nothing more, on any node.

    The claim is written again as it is. What its holder has proclaimed since stays.
    """
    read = await store.range(store.new_request_id(), single_key(key), limit=1, stale=True)
    for _, record in read.page.items:
        again = PutOp(key, record.value, lease)
        unchanged = _unchanged_since(key, record.create_revision)
        outcome = await store.write(store.new_request_id(), (unchanged,), (again,))
        if outcome.status is Status.FULL:
            raise Full(outcome.message)


def _unchanged_since(key: bytes, revision: int) -> Compare:
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)


def revoke(store: ClaimStore, lease: str) -> None:
    """Without waiting."""
    _insist(lambda: store.revoke_lease(store.new_request_id(), lease), f"the lease {lease}")


def _insist(
    attempt: Callable[[], "Future[Outcome]"], ended: str, pause_s: float = _PAUSE_S
) -> None:
    """Nobody waits for the end of ``ended``; if an attempt fails, another follows after a pause."""

    def follow_up(done: "Future[Outcome]") -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            again(error)

    def again(error: BaseException) -> None:
        if pause_s > _PAUSE_S_MAX or isinstance(error, InvalidRequest):
            _log.warning("%s, which nobody needs, lives until its time is over: %s", ended, error)
            return
        _log.debug("%s, which nobody needs, is still there: %s", ended, error)
        asyncio.get_running_loop().call_later(pause_s, _insist, attempt, ended, 2 * pause_s)

    try:
        attempt().add_done_callback(follow_up)
    except KvorumError as error:
        again(error)
