"""Exceptions raised inside a node. The Python client's are in :mod:`kvorum.client.errors`.

::

    KvorumError
      InvalidRequest     not applied; an identical request fails the same way
        Forbidden  Unauthenticated  TooLarge  Compacted  FutureRevision
        LeaseNotFound  Full  Conflict  AttemptTooOld  RequestIdReused
      Rejected           not applied; safe to retry
        NoLeader  Stopped  Overloaded
      OutcomeUnknown     may be applied; retry only with the same request ID (thesis §6.3)
      WatchEnded         the node ended a watch
      SnapshotDamaged    a snapshot file is corrupt
      StartError         the node cannot start
        ConfigurationError  DataDirectoryError
"""

from enum import StrEnum


class KvorumError(Exception):
    """Base class of all exceptions that kvorum raises deliberately."""


class InvalidRequest(KvorumError):
    """The request is invalid. Retrying it unchanged cannot succeed."""


class Forbidden(InvalidRequest):
    """The request is not allowed, for example because it accesses a reserved key."""


class PermissionDenied(Forbidden):
    """The user lacks the permission that the message names."""


class AnonymousDenied(PermissionDenied):
    """Authentication is not required, but this caller is not served without credentials."""


class UnknownHost(AnonymousDenied):
    """The Host header is not a name of this node."""

    def __init__(self, host: bytes) -> None:
        super().__init__(
            f"{host[:100].decode('latin-1')} is not a name of this node; if clients or a proxy use "
            "this name, add it to ALLOWED_HOSTS"
        )


class Unauthenticated(InvalidRequest):
    """Authentication is enabled, and the credentials are missing or invalid."""


class AuthEnabledMeanwhile(Unauthenticated):
    """Authentication was enabled while the request was in progress.

    Its credentials were never checked, so a retry may succeed.
    """


class TooLarge(InvalidRequest):
    """A key, value or request body exceeds its size limit."""


class Compacted(InvalidRequest):
    """The requested revision has been compacted. ``oldest_revision`` is the oldest that remains."""

    def __init__(self, message: str, *, oldest_revision: int) -> None:
        super().__init__(message)
        self.oldest_revision = oldest_revision


class FutureRevision(InvalidRequest):
    """The requested revision is newer than the store's current revision."""


class QuotaNotFound(InvalidRequest):
    """Exactly this prefix has no quota."""


class RetentionNotFound(InvalidRequest):
    """No retention is declared for exactly this prefix."""


class LeaseNotFound(InvalidRequest):
    """The lease never existed, has expired or was revoked."""


class Full(InvalidRequest):
    """A quota or the limit on leases has been reached. Deletes are still allowed."""


class AttemptTooOld(InvalidRequest):
    """The write may be a late duplicate of one whose outcome was evicted.

    Its request ID has no outcome as of log index ``index``. A client that is still waiting can
    retry with that index.
    """

    def __init__(self, message: str, *, index: int) -> None:
        super().__init__(message)
        self.index = index


class RequestIdReused(InvalidRequest):
    """Another request has used this request ID, so this one was not applied."""


class WatchEnded(KvorumError):
    """The node ended a watch.

    ``reason`` is ``compacted``, ``lagging`` (the reader was too slow), ``stopping`` (the node is
    shutting down) or ``forbidden`` (the user lost read permission). Resume from
    ``resume_revision``. After ``compacted``, read the keys again and watch from that read.
    """

    def __init__(self, message: str, *, reason: str, resume_revision: int) -> None:
        super().__init__(message)
        self.reason = reason
        self.resume_revision = resume_revision


class Conflict(InvalidRequest):
    """The request conflicts with the current state of the cluster. It may succeed later."""


class UserChangeRefused(Conflict):
    """A change to users, roles or tokens is not allowed.

    ``reason`` is a :class:`kvorum.mvcc.users.auth.AuthReason`, or None if it is unknown.
    """

    def __init__(self, *args: object, reason: StrEnum | None = None) -> None:
        super().__init__(*args)
        self.reason = reason

    @classmethod
    def because(cls, reason: StrEnum) -> UserChangeRefused:
        """Return the error whose message is the reason's text."""
        return cls(reason.value, reason=reason)


class Rejected(KvorumError):
    """The request was not applied, and is safe to retry after ``retry_after_s``.

    The message gives only the reason, which stays true if an earlier attempt was applied.
    """

    def __init__(self, message: str, *, retry_after_s: float = 1.0) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class NoLeader(Rejected):
    """No leader is known, or the leader could not confirm its leadership in time."""


class Stopped(Rejected):
    """This node has stopped serving, or is about to. Another node may serve the request."""


class Overloaded(Rejected):
    """A bounded queue is full."""


class PasswordsWait(Overloaded):
    """The queue of password checks has no room for this one."""


class UserLimited(Overloaded):
    """The user has exceeded a per-user limit of this node."""


class OutcomeUnknown(KvorumError):
    """The write may still be applied. Retry it only with the same request ID (thesis §6.3).

    ``is_told`` is false if looking up the request ID would not settle the result, as when the
    question is whether a lock is held.
    """

    def __init__(self, message: str, *, request_id: str, is_told: bool = True) -> None:
        super().__init__(message)
        self.request_id = request_id
        self.is_told = is_told


class StartError(KvorumError):
    """The node cannot start. The message says what to change."""


class ConfigurationError(StartError):
    """A setting is missing, unknown or invalid, or conflicts with another."""


class DataDirectoryError(StartError):
    """The data directory is locked, belongs to another node, or is otherwise unusable."""


class SnapshotDamaged(KvorumError):
    """A snapshot file is corrupt. The message names the file."""


class StateDamaged(KvorumError):
    """Data in a node's memory has changed since it was written."""

    def __init__(self, part: str) -> None:
        super().__init__(f"the {part} in its memory are damaged")


class CorruptLog(DataDirectoryError):
    """A durable part of the write-ahead log is corrupt. It is never repaired by guessing."""

    def __init__(self, file: str, offset: int, reason: str) -> None:
        super().__init__(
            f"{file}: damaged at byte {offset}: {reason}. "
            "Nothing was changed. If a majority of the members is healthy, set this node's data "
            "aside and start with an empty directory to replace it. For the steps, see "
            "docs/runbooks/quarantined.md."
        )
        self.file = file
        self.offset = offset
        self.reason = reason
