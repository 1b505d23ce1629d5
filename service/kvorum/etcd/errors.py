"""What clients are told when a call fails: a status and etcd's own words for it.

Programs find out by the exact text what happened. The words for "no leader" promise that
nothing was applied; what may yet happen is a request that timed out.
"""

import asyncio
from collections.abc import Mapping
from enum import Enum
from types import MappingProxyType
from typing import Final, NoReturn

from kvorum.errors import (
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
from kvorum.http2.calls import CallFailed, Status
from kvorum.mvcc.types import LEASES_FULL_MESSAGE, TOO_MANY_COMPARED_MESSAGE, Outcome
from kvorum.mvcc.types import Status as Ending

_PREFIX = "etcdserver: "


class Refusal(Enum):
    """A status, and the text behind the prefix that all texts have."""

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
        "request is too large: at most 4096 operations and comparisons, nested ones too",
    )
    TOO_MUCH_WRITTEN = (
        Status.INVALID_ARGUMENT,
        "request is too large: at most 512 nested writes, which depend on at most 512 comparisons",
    )
    MEMBER_URLS = Status.INVALID_ARGUMENT, "given member URLs are invalid"
    USER_EMPTY = Status.INVALID_ARGUMENT, "user name is empty"
    AUTH_FAILED = (
        Status.INVALID_ARGUMENT,
        "authentication failed, invalid user ID or password",
    )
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
    ANSWER_TOO_LARGE = (
        Status.RESOURCE_EXHAUSTED,
        "the answer to the transaction would be larger than 64 MiB: read less at a time",
    )
    APPLIED_UNTOLD = (
        Status.RESOURCE_EXHAUSTED,
        "the transaction was applied, but its answer would be larger than 64 MiB",
    )
    LEASE_EXISTS = Status.FAILED_PRECONDITION, "lease already exists"
    PEER_URL_EXISTS = Status.FAILED_PRECONDITION, "Peer URLs already exists"
    ADDRESS_STAYS = (
        Status.FAILED_PRECONDITION,
        "a member keeps its address: add one with the new address, then remove this one",
    )
    NO_LEARNER = Status.FAILED_PRECONDITION, "can only promote a learner member"
    LEARNER_BEHIND = (
        Status.FAILED_PRECONDITION,
        "can only promote a learner member which is in sync with leader",
    )
    NOT_LEADER = Status.FAILED_PRECONDITION, "not leader"
    BAD_TRANSFEREE = Status.FAILED_PRECONDITION, "bad leader transferee"
    ROOT_WITHOUT_PASSWORD = (
        Status.FAILED_PRECONDITION,
        "the user root has no password, so nobody could disable authentication: set one first",
    )
    AUTH_NOT_ENABLED = Status.FAILED_PRECONDITION, "authentication is not enabled"
    NOT_CORRUPT = (
        Status.FAILED_PRECONDITION,
        "nodes find damaged data by themselves, and stop serving: nobody can raise this alarm",
    )
    DATA_STAYS = (
        Status.FAILED_PRECONDITION,
        "data is never made older: restore a backup that the older release has written",
    )
    COMPACTED = Status.OUT_OF_RANGE, "mvcc: required revision has been compacted"
    FUTURE_REVISION = Status.OUT_OF_RANGE, "mvcc: required revision is a future revision"
    TTL_TOO_LARGE = Status.OUT_OF_RANGE, "too large lease TTL"
    NO_LEADER = Status.UNAVAILABLE, "no leader"
    STOPPED = Status.UNAVAILABLE, "server stopped"
    TIMED_OUT = Status.UNAVAILABLE, "request timed out"
    TRANSFER_TIMED_OUT = Status.UNAVAILABLE, "request timed out, leader transfer took too long"

    @property
    def status(self) -> Status:
        return self.value[0]

    @property
    def text(self) -> str:
        return _PREFIX + self.value[1]

    def error(self) -> CallFailed:
        """To be raised."""
        return CallFailed(self.status, self.text)


_REFUSALS: Mapping[type[KvorumError], Refusal] = MappingProxyType(
    {
        Compacted: Refusal.COMPACTED,
        Forbidden: Refusal.PERMISSION_DENIED,
        Full: Refusal.NO_SPACE,
        FutureRevision: Refusal.FUTURE_REVISION,
        LeaseNotFound: Refusal.LEASE_NOT_FOUND,
        NoLeader: Refusal.NO_LEADER,
        OutcomeUnknown: Refusal.TIMED_OUT,
        Overloaded: Refusal.TOO_MANY_REQUESTS,
        Stopped: Refusal.STOPPED,
        TooLarge: Refusal.TOO_LARGE,
        Unauthenticated: Refusal.INVALID_TOKEN,
        WatchEnded: Refusal.STOPPED,
    }
)

_OWN_LIMITS: Final = (TooLarge, UserLimited)
"""Limits that etcd does not have: its words come first, then which limit it is."""
_WITHOUT_WORDS = frozenset((TOO_MANY_COMPARED_MESSAGE, LEASES_FULL_MESSAGE))
"""The same of writes that were refused as they were applied."""

_ENDINGS: Mapping[Ending, Refusal] = MappingProxyType(
    {
        Ending.COMPACTED: Refusal.COMPACTED,
        Ending.CONFLICT: Refusal.LEASE_EXISTS,
        Ending.EXPIRED: Refusal.TIMED_OUT,
        Ending.FULL: Refusal.NO_SPACE,
        Ending.FUTURE_REVISION: Refusal.FUTURE_REVISION,
        Ending.KEY_NOT_FOUND: Refusal.KEY_NOT_FOUND,
        Ending.LEASE_NOT_FOUND: Refusal.LEASE_NOT_FOUND,
        Ending.TOO_MANY: Refusal.TOO_LARGE,
    }
)


_USER_REFUSALS: Mapping[str, Refusal] = MappingProxyType(
    {
        refusal.value[1]: refusal
        for refusal in (
            Refusal.USER_EMPTY,
            Refusal.ROLE_EMPTY,
            Refusal.AUTH_FAILED,
            Refusal.INVALID_AUTH,
        )
    }
)
"""The texts of changes of users are etcd's already; most of them have the same status."""


def failure_of(error: KvorumError) -> CallFailed:
    """What the caller is told of an error of the node's service."""
    for base in type(error).__mro__:
        refusal = _REFUSALS.get(base)
        if refusal is not None:
            if isinstance(error, _OWN_LIMITS):
                return CallFailed(refusal.status, f"{refusal.text}: {error}")
            return refusal.error()
    if isinstance(error, UserChangeRefused) and str(error) in _USER_REFUSALS:
        return _USER_REFUSALS[str(error)].error()
    if isinstance(error, Rejected):
        return sent_on(error)
    if isinstance(error, Conflict):
        return CallFailed(Status.FAILED_PRECONDITION, f"{_PREFIX}{error}")
    status = Status.INVALID_ARGUMENT if isinstance(error, InvalidRequest) else Status.INTERNAL
    return CallFailed(status, f"{_PREFIX}{error}")


_SENT_ON_AFTER_S: Final = 0.5
"""Older clients for Go open an ended stream anew at once, again and again."""


def sent_on(error: KvorumError) -> CallFailed:
    """Clients go on at another node. Not by etcd's words, some of which end Go's watches."""
    return CallFailed(Status.UNAVAILABLE, f"{_PREFIX}{error}")


async def send_on(error: KvorumError) -> NoReturn:
    """The same after a moment, for who opens streams."""
    await asyncio.sleep(_SENT_ON_AFTER_S)
    raise sent_on(error) from error


def name_of(status: Status) -> str:
    """As Go spells it."""
    if status is Status.CANCELLED:
        return "Canceled"
    return "OK" if status is Status.OK else status.name.title().replace("_", "")


def in_words(failure: CallFailed) -> str:
    """As Go's clients look for it where an answer has no status of its own."""
    return f"rpc error: code = {name_of(failure.status)} desc = {failure.text}"


def check(outcome: Outcome) -> Outcome:
    """The outcome of a write that did what it was asked to; raises ``CallFailed`` for others.

    A transaction that took its other branch did, too.
    """
    refusal = _ENDINGS.get(outcome.status)
    if refusal is None:
        return outcome
    if outcome.message in _WITHOUT_WORDS:
        raise CallFailed(refusal.status, f"{refusal.text}: {outcome.message}")
    raise refusal.error()
