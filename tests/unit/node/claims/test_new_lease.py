"""A claim with a lease of its own: the lease goes where nobody could use it any more."""

import asyncio

import pytest

from kvorum.errors import (
    Conflict,
    Full,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    PermissionDenied,
    Stopped,
)
from kvorum.mvcc.commands import LeaseGrant, Put, SetAlarm
from kvorum.node import locks
from kvorum.node.locks import QueueEntry, revoke
from tests.support.virtual_time import in_virtual_time
from tests.unit.rest.fake_service import FakeService


@pytest.fixture
async def service() -> FakeService:
    service = FakeService()
    service.append(LeaseGrant("grant", "holder", 10_000))
    return service


async def acquire(
    service: FakeService, *, wait_s: float = 0, queue: bool = True, is_repeatable: bool = False
) -> QueueEntry:
    return await service.locks.acquire_with_new_lease(
        "n",
        10_000,
        wait_s=wait_s,
        queue=queue,
        request_id="mine",
        is_repeatable=is_repeatable,
    )


async def test_a_repeated_request_means_the_same_lease(service: FakeService) -> None:
    claim = await acquire(service)
    assert claim.is_held
    again = await acquire(service)
    assert (again.lease, again.token) == (claim.lease, claim.token)
    assert service.machine.lease_count == 2


async def test_the_lease_goes_if_the_lock_is_taken(service: FakeService) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    with pytest.raises(Conflict, match="taken by lease holder"):
        await acquire(service, queue=False)
    assert service.machine.lease_count == 1


async def test_the_lease_goes_if_there_is_no_room_for_the_claim(service: FakeService) -> None:
    service.quota_bytes = 1
    with pytest.raises(Full):
        await acquire(service)
    assert service.machine.lease_count == 1


@pytest.mark.parametrize("is_repeatable", [True, False])
async def test_who_cannot_ask_again_leaves_no_lease(
    service: FakeService, *, is_repeatable: bool
) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(acquire(service, wait_s=60, is_repeatable=is_repeatable))
    await service.watched()
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert service.machine.lease_count == (2 if is_repeatable else 1)
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


@pytest.mark.parametrize("is_repeatable", [True, False])
async def test_a_node_that_stops_leaves_no_claim_that_its_client_does_not_know(
    service: FakeService, *, is_repeatable: bool
) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(acquire(service, wait_s=60, is_repeatable=is_repeatable))
    await service.watched()
    service.hub.close()
    with pytest.raises(OutcomeUnknown if is_repeatable else Stopped) as told:
        await waiting
    if isinstance(told.value, OutcomeUnknown):
        assert told.value.request_id == "mine"
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


@pytest.mark.parametrize("is_repeatable", [True, False])
@in_virtual_time
async def test_a_renewal_of_unknown_outcome_leaves_no_claim_that_nobody_waits_for(
    monkeypatch: pytest.MonkeyPatch, *, is_repeatable: bool
) -> None:
    service = FakeService()
    service.append(LeaseGrant("grant", "holder", 10_000))
    await service.locks.acquire("n", "holder", wait_s=0)
    monkeypatch.setattr(service, "keep_alive", leave_in_doubt)
    with pytest.raises(OutcomeUnknown if is_repeatable else NoLeader) as told:
        await acquire(service, wait_s=60, is_repeatable=is_repeatable)
    if isinstance(told.value, OutcomeUnknown):
        assert told.value.request_id == "mine"
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


async def leave_in_doubt(request_id: str, _lease: str) -> None:
    raise OutcomeUnknown("not confirmed in time", request_id=request_id)


async def test_a_claim_of_a_known_lease_is_not_called_refused(service: FakeService) -> None:
    service.append(LeaseGrant("grant second", "second", 10_000))
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(
        service.locks.acquire("n", "second", wait_s=60, request_id="mine")
    )
    await service.watched()
    service.hub.close()
    with pytest.raises(OutcomeUnknown, match="keep its place") as told:
        await waiting
    assert told.value.request_id == "mine"


async def test_a_lease_that_is_granted_for_nobody_goes(service: FakeService) -> None:
    service.held = []
    asking = asyncio.create_task(acquire(service))
    while not service.held:  # noqa: ASYNC110 - nobody tells when it is asked
        await asyncio.sleep(0)
    asking.cancel()
    with pytest.raises(asyncio.CancelledError):
        await asking
    assert service.machine.lease_count == 1


async def test_an_id_of_another_request_makes_no_lease(service: FakeService) -> None:
    service.append(Put("mine", b"k", b"1"))
    with pytest.raises(Conflict, match="already used"):
        await acquire(service)
    assert service.machine.lease_count == 1


async def test_the_lease_goes_if_the_queue_is_full(
    service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(locks, "QUEUE_LENGTH_MAX", 1)
    await service.locks.acquire("n", "holder", wait_s=0)
    with pytest.raises(Overloaded):
        await acquire(service, is_repeatable=True)
    assert service.machine.lease_count == 1
    await service.locks.release("n", "holder")
    assert (await acquire(service, is_repeatable=True)).is_held, "the same request, later"


async def test_a_request_that_could_not_claim_yet_may_come_again(
    service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as busy:
        busy.setattr(service, "write", refuse_to_write)
        with pytest.raises(Overloaded):
            await acquire(service, is_repeatable=True)
    assert (await acquire(service, is_repeatable=True)).is_held


def refuse_to_write(*_: object) -> None:
    raise Overloaded("too much waits for the log")


async def test_a_request_that_comes_again_after_the_release_claims_nothing(
    service: FakeService,
) -> None:
    claim = await acquire(service, is_repeatable=True)
    assert await service.locks.release("n", claim.lease)
    with pytest.raises(Conflict):
        await acquire(service, is_repeatable=True)
    assert await service.locks.queue("n") == ()


async def test_a_repeated_request_leaves_what_the_leader_proclaimed(service: FakeService) -> None:
    claim = await acquire(service, is_repeatable=True)
    await service.locks.proclaim("n", claim.lease, b'"busy"')
    again = await acquire(service, is_repeatable=True)
    assert (again.value, again.token) == (b'"busy"', claim.token)


async def test_a_repeated_request_that_cannot_be_kept_is_refused(service: FakeService) -> None:
    await acquire(service, is_repeatable=True)
    service.append(SetAlarm("alarm", 1, is_on=True))
    with pytest.raises(Full):
        await acquire(service, is_repeatable=True)
    assert await service.locks.queue("n") == ()


@pytest.mark.parametrize("error", [PermissionDenied("no more"), NoLeader("none")])
@in_virtual_time
async def test_a_lease_that_cannot_be_revoked_is_told_of_at_last(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    service = FakeService()
    service.raised = error
    revoke(service, "l")
    await asyncio.sleep(3600)
    assert [one.message for one in caplog.records if one.levelname == "WARNING"] == [
        f"cannot remove the lease l, so it stays until the TTL expires: {error}"
    ]
