"""Every kvorum error maps to a gRPC status and an etcd error string."""

from unittest.mock import Mock

import pytest

from kvorum import errors
from kvorum.errors import KvorumError
from kvorum.etcd.errors import check, failure_of
from kvorum.mvcc.types import Outcome
from kvorum.mvcc.types import Status as Ending
from kvorum.net.http2.calls import CallFailed, Status


@pytest.mark.parametrize(
    ("error", "status", "text"),
    [
        (errors.NoLeader("x"), Status.UNAVAILABLE, "etcdserver: no leader"),
        (errors.Overloaded("x"), Status.RESOURCE_EXHAUSTED, "etcdserver: too many requests"),
        (
            errors.UserLimited("ask less"),
            Status.RESOURCE_EXHAUSTED,
            "etcdserver: too many requests: ask less",
        ),
        (
            errors.TooLarge("the key is too long"),
            Status.INVALID_ARGUMENT,
            "etcdserver: request is too large: the key is too long",
        ),
        (errors.Rejected("ask another"), Status.UNAVAILABLE, "etcdserver: ask another"),
        (errors.Stopped("x"), Status.UNAVAILABLE, "etcdserver: server stopped"),
        (
            errors.OutcomeUnknown("x", request_id="1"),
            Status.UNAVAILABLE,
            "etcdserver: request timed out",
        ),
        (
            errors.Compacted("x", oldest_revision=3),
            Status.OUT_OF_RANGE,
            "etcdserver: mvcc: required revision has been compacted",
        ),
        (errors.Conflict("a is b"), Status.FAILED_PRECONDITION, "etcdserver: a is b"),
        (errors.InvalidRequest("a is b"), Status.INVALID_ARGUMENT, "etcdserver: a is b"),
        (  # Clients retry even writes after this, unlike after UNAVAILABLE.
            errors.AuthEnabledMeanwhile("x"),
            Status.UNAUTHENTICATED,
            "etcdserver: invalid auth token",
        ),
    ],
)
def test_errors_of_the_service(error: KvorumError, status: Status, text: str) -> None:
    failure = failure_of(error)
    assert (failure.status, failure.text) == (status, text)


def outcome(status: Ending) -> Outcome:
    return Outcome("1", status, "", 1, 1)


@pytest.mark.parametrize("status", [Ending.SUCCESS, Ending.OTHERWISE])
def test_an_expected_status_raises_no_error(status: Ending) -> None:
    assert check(outcome(status), Mock()).status is status


def test_a_rejected_write_is_an_error() -> None:
    with pytest.raises(CallFailed, match="etcdserver: requested lease not found"):
        check(outcome(Ending.LEASE_NOT_FOUND), Mock())
