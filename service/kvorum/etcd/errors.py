"""etcd's gRPC errors, and the mapping from kvorum's errors to them.

Clients identify an error by its exact text, so etcd's strings must not change. "no leader"
guarantees that a write was not applied; "request timed out" means that its outcome is unknown.
"""

import asyncio
from collections.abc import Mapping
from enum import Enum, StrEnum
from typing import Final, NoReturn

from kvorum.errors import (
    AnonymousDenied,
    Compacted,
    Conflict,
    Forbidden,
    Full,
    FutureRevision,
    InvalidRequest,
    KvorumError,
    LeaseNotFound,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    Rejected,
    Stopped,
    TooLarge,
    Unauthenticated,
    UserChangeRefused,
    UserLimited,
    WatchEnded,
)
from kvorum.mvcc.types import Exceeded, Outcome
from kvorum.mvcc.types import Status as WriteStatus
from kvorum.mvcc.users.auth import AuthReason
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.api import KvService, SettingsRejected

_PREFIX = "etcdserver: "


class EtcdError(Enum):
    """A gRPC status and an error string, without the ``etcdserver:`` prefix."""

    KEY_EMPTY = Status.INVALID_ARGUMENT, "key is not provided"
    KEY_NOT_FOUND = Status.INVALID_ARGUMENT, "key not found"
    VALUE_PROVIDED = Status.INVALID_ARGUMENT, "value is provided"
    LEASE_PROVIDED = Status.INVALID_ARGUMENT, "lease is provided"
    TOO_MANY_OPERATIONS = Status.INVALID_ARGUMENT, "too many operations in txn request"
    DUPLICATE_KEY = Status.INVALID_ARGUMENT, "duplicate key given in txn request"
    SORT_OPTION = Status.INVALID_ARGUMENT, "invalid sort option"
    TOO_LARGE = Status.INVALID_ARGUMENT, "request is too large"
    TOO_MUCH_NESTED = (
        Status.INVALID_ARGUMENT,
        (
            "request is too large: at most 16384 operations and comparisons including nested ones, "
            "or three times ETCD_MAX_TXN_OPS if that is more"
        ),
    )
    MEMBER_URLS = Status.INVALID_ARGUMENT, "given member URLs are invalid"
    USER_EMPTY = Status.INVALID_ARGUMENT, "user name is empty"
    AUTH_FAILED = Status.INVALID_ARGUMENT, "authentication failed, invalid user ID or password"
    ROLE_EMPTY = Status.INVALID_ARGUMENT, "role name is empty"
    NO_PERMISSION_GIVEN = Status.INVALID_ARGUMENT, "permission not given"
    INVALID_AUTH = Status.INVALID_ARGUMENT, "invalid auth management"
    VERSION_FORMAT = Status.INVALID_ARGUMENT, "wrong downgrade target version format"
    VERSION_TARGET = Status.INVALID_ARGUMENT, "invalid downgrade target version"
    INVALID_TOKEN = Status.UNAUTHENTICATED, "invalid auth token"
    LEASE_NOT_FOUND = Status.NOT_FOUND, "requested lease not found"
    MEMBER_NOT_FOUND = Status.NOT_FOUND, "member not found"
    PERMISSION_DENIED = Status.PERMISSION_DENIED, "permission denied"
    NO_SPACE = Status.RESOURCE_EXHAUSTED, "mvcc: database space exceeded"
    TOO_MANY_REQUESTS = Status.RESOURCE_EXHAUSTED, "too many requests"
    RESPONSE_TOO_LARGE = (
        Status.RESOURCE_EXHAUSTED,
        "the transaction's response would be larger than 64 MiB: read less at a time",
    )
    APPLIED_RESPONSE_TOO_LARGE = (
        Status.RESOURCE_EXHAUSTED,
        "the transaction was applied, but its response would be larger than 64 MiB",
    )
    LEASE_EXISTS = Status.FAILED_PRECONDITION, "lease already exists"
    PEER_URL_EXISTS = Status.FAILED_PRECONDITION, "Peer URLs already exists"
    NO_LEARNER = Status.FAILED_PRECONDITION, "can only promote a learner member"
    LEARNER_BEHIND = (
        Status.FAILED_PRECONDITION,
        "can only promote a learner member which is in sync with leader",
    )
    NOT_LEADER = Status.FAILED_PRECONDITION, "not leader"
    BAD_TRANSFEREE = Status.FAILED_PRECONDITION, "bad leader transferee"
    ROOT_WITHOUT_PASSWORD = (
        Status.FAILED_PRECONDITION,
        "user root has no password, so authentication could not be disabled again: set one first",
    )
    AUTH_NOT_ENABLED = Status.FAILED_PRECONDITION, "authentication is not enabled"
    CORRUPT_ALARM_UNSUPPORTED = (
        Status.FAILED_PRECONDITION,
        "the CORRUPT alarm cannot be raised manually: a node that detects corruption stops serving",
    )
    DOWNGRADE_UNSUPPORTED = (
        Status.FAILED_PRECONDITION,
        "downgrading data is not supported: restore a backup written by the older release",
    )
    COMPACTED = Status.OUT_OF_RANGE, "mvcc: required revision has been compacted"
    FUTURE_REVISION = Status.OUT_OF_RANGE, "mvcc: required revision is a future revision"
    TTL_TOO_LARGE = Status.OUT_OF_RANGE, "too large lease TTL"
    NO_LEADER = Status.UNAVAILABLE, "no leader"
    STOPPED = Status.UNAVAILABLE, "server stopped"
    TIMED_OUT = Status.UNAVAILABLE, "request timed out"
    TRANSFER_TIMED_OUT = Status.UNAVAILABLE, "request timed out, leader transfer took too long"

    def __init__(self, status: Status, text: str) -> None:
        self.status = status
        self.text = _PREFIX + text

    def error(self) -> CallFailed:
        """Return this error as an exception to raise."""
        return CallFailed(self.status, self.text)


_BY_EXCEPTION: Mapping[type[KvorumError], EtcdError] = {
    Compacted: EtcdError.COMPACTED,
    Forbidden: EtcdError.PERMISSION_DENIED,
    Full: EtcdError.NO_SPACE,
    FutureRevision: EtcdError.FUTURE_REVISION,
    LeaseNotFound: EtcdError.LEASE_NOT_FOUND,
    NoLeader: EtcdError.NO_LEADER,
    OutcomeUnknown: EtcdError.TIMED_OUT,
    Overloaded: EtcdError.TOO_MANY_REQUESTS,
    Stopped: EtcdError.STOPPED,
    TooLarge: EtcdError.TOO_LARGE,
    Unauthenticated: EtcdError.INVALID_TOKEN,
    WatchEnded: EtcdError.STOPPED,
}

_OWN_RULES: Final = (AnonymousDenied, TooLarge, UserLimited)
"""Rules that etcd does not have. Their message is appended to etcd's closest error string."""

_BY_WRITE_STATUS: Mapping[WriteStatus, EtcdError] = {
    WriteStatus.COMPACTED: EtcdError.COMPACTED,
    WriteStatus.CONFLICT: EtcdError.LEASE_EXISTS,
    WriteStatus.FULL: EtcdError.NO_SPACE,
    WriteStatus.FUTURE_REVISION: EtcdError.FUTURE_REVISION,
    WriteStatus.KEY_NOT_FOUND: EtcdError.KEY_NOT_FOUND,
    WriteStatus.LEASE_NOT_FOUND: EtcdError.LEASE_NOT_FOUND,
    WriteStatus.TOO_MANY: EtcdError.TOO_LARGE,
}
_BY_AUTH_REASON: Mapping[StrEnum, EtcdError] = {
    AuthReason.USER_EMPTY: EtcdError.USER_EMPTY,
    AuthReason.ROLE_EMPTY: EtcdError.ROLE_EMPTY,
    AuthReason.AUTH_FAILED: EtcdError.AUTH_FAILED,
    AuthReason.INVALID: EtcdError.INVALID_AUTH,
}
"""The store already uses etcd's strings for user errors. Only these need a status of their own."""


def failure_of(error: KvorumError) -> CallFailed:
    """Convert an error from the node to the gRPC error that etcd would return."""
    for base in type(error).__mro__:
        kind = _BY_EXCEPTION.get(base)
        if kind is not None:
            if isinstance(error, _OWN_RULES):
                return CallFailed(kind.status, f"{kind.text}: {error}")
            return kind.error()
    if isinstance(error, UserChangeRefused) and error.reason and error.reason in _BY_AUTH_REASON:
        return _BY_AUTH_REASON[error.reason].error()
    if isinstance(error, Rejected):
        return unavailable(error)
    if isinstance(error, Conflict):
        return CallFailed(Status.FAILED_PRECONDITION, f"{_PREFIX}{error}")
    status = Status.INVALID_ARGUMENT if isinstance(error, InvalidRequest) else Status.INTERNAL
    text = error.report.message if isinstance(error, SettingsRejected) else error
    return CallFailed(status, f"{_PREFIX}{text}")


_RECONNECT_DELAY_S: Final = 0.5
"""Older Go clients reopen a failed stream in a tight loop unless the error is delayed."""


def unavailable(error: KvorumError) -> CallFailed:
    """Return an UNAVAILABLE error, which makes clients retry on another node.

    It keeps kvorum's message, because some of etcd's strings make the Go client end its watches.
    """
    return CallFailed(Status.UNAVAILABLE, f"{_PREFIX}{error}")


async def raise_unavailable(error: KvorumError) -> NoReturn:
    """Raise ``error`` as gRPC UNAVAILABLE after a short delay, which paces client retries."""
    await asyncio.sleep(_RECONNECT_DELAY_S)
    raise unavailable(error) from error


def go_status_name(status: Status) -> str:
    """Return the name of a status as grpc-go spells it, such as ``DeadlineExceeded``."""
    if status is Status.CANCELLED:
        return "Canceled"
    return "OK" if status is Status.OK else status.name.title().replace("_", "")


def go_error_string(failure: CallFailed) -> str:
    """Format an error as grpc-go does. Go clients match this in a watch's ``cancel_reason``."""
    return f"rpc error: code = {go_status_name(failure.status)} desc = {failure.text}"


def check(outcome: Outcome, node: KvService) -> Outcome:
    """Return the outcome of a write, or raise ``CallFailed`` if the store rejected the write.

    A transaction that ran its failure branch is not an error.
    """
    kind = _BY_WRITE_STATUS.get(outcome.status)
    if kind is None:
        return outcome
    if isinstance(outcome.result, Exceeded) and outcome.result.is_of_prefix:
        node.limits.log_etcd_rejection(outcome.result, node.user)
    if outcome.status is WriteStatus.TOO_MANY or outcome.is_lease_limit:  # etcd has neither limit
        raise CallFailed(kind.status, f"{kind.text}: {outcome.detail}")
    raise kind.error()
