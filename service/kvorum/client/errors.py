"""Exceptions raised by the client, grouped by what the caller can do about them.

::

    ClientError
      Refused              not applied; an identical request fails the same way
        InvalidRequest       the request is malformed
          TooLarge  Forbidden  FutureRevision  RequestIdReused
        NotSignedIn          credentials are missing or invalid
        PermissionDenied     the user lacks a permission
        NotFound             the key does not exist
        LeaseNotFound        the lease never existed, expired or was revoked
        PreconditionFailed   if_revision or if_absent did not match
        Conflict             the request conflicts with the current state
          ValueMismatch        cas found a different value
          Taken                another lease holds the lock or leadership
        Compacted            the revision has been compacted
        SettingsRejected     a running application rejects the change
        Full                 the store or a prefix has reached its quota
      OutcomeUnknown       the write may be applied; retry only with its request_id
      DeadlineExceeded     the call timed out
        Unavailable          nothing was applied
          WrongCluster         every endpoint belongs to another cluster
        WriteUnconfirmed     the write may be applied (also an OutcomeUnknown)
      RevertIncomplete     a revert stopped after some of its writes; repeat it
      TypeMismatch         a stored value does not fit the requested type (also a ValueError)
      ServerFault          a read failed with an internal server error
      UnexpectedAnswer     the response is not from a compatible kvorum node
      ClientClosed         the client was closed
        WriteCutOff          closed during a write (also an OutcomeUnknown)

All of them can be pickled, so they propagate out of process pools.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from msgspec import Struct, ValidationError, convert

from kvorum.errors import KvorumError

if TYPE_CHECKING:
    from kvorum.schemas.checks import CheckReport

_NOTHING: Mapping[str, object] = frozendict()


class Problem(Struct, frozen=True):
    """An error response from a node (an RFC 9457 problem document).

    Attributes:
        status: The HTTP status code.
        kind: The last part of the problem's type URI, such as ``"key-not-found"``. Empty if the
            response did not come from kvorum, for example from a proxy.
        detail: The error message.
        endpoint: The URL of the node that responded.
        request_id: The ID of the request, if the node reported it.
        fields: The whole document.
        is_replay: Whether this is the stored result of an earlier request with the same ID.
    """

    status: int
    kind: str
    detail: str
    endpoint: str = ""
    request_id: str = ""
    fields: Mapping[str, object] = _NOTHING
    is_replay: bool = False

    def __reduce__(self) -> tuple[type[Problem], tuple[object, ...]]:
        """Pickle ``fields`` as a dict, because its default, a mapping proxy, cannot be pickled."""
        head = (self.status, self.kind, self.detail, self.endpoint, self.request_id)
        return type(self), (*head, dict(self.fields), self.is_replay)

    @property
    def summary(self) -> str:
        """The error message without the node's advice on sending the request again."""
        return str(self.fields.get("summary") or self.detail)

    def number(self, name: str) -> int:
        """Return the integer field ``name``, or 0 if it is missing."""
        value = self.fields.get(name)
        return value if isinstance(value, int) else 0


class ClientError(KvorumError):
    """Base class of all client errors.

    ``detail`` is the message. ``problem`` is the node's error response, or None if there was none.
    ``summary`` is the message without advice on retrying, and without the claim that nothing was
    applied. Use it to report a call that other writes have preceded.
    """

    def __init__(self, detail: str, *, problem: Problem | None = None) -> None:
        super().__init__(detail)
        self.detail = detail
        self.summary = detail
        self.problem = problem
        self.reasons: Mapping[str, str] = {}
        """After a timeout, the last failure at each endpoint, keyed by endpoint URL."""
        self._causes: Mapping[str, Any] = {}  # Read it with retry.causes_of.

    @property
    def status(self) -> int | None:
        """The HTTP status code, or None if there was no response."""
        return self.problem.status if self.problem else None

    @property
    def replayed(self) -> bool:
        """Whether this is the stored result of an earlier request with the same ``request_id``."""
        return self.problem is not None and self.problem.is_replay


class Refused(ClientError):
    """The request was not applied, and will fail the same way until something changes."""


class InvalidRequest(Refused):
    """The request is malformed. Retrying it cannot succeed."""


class TooLarge(InvalidRequest):
    """A key, value or request body exceeds its size limit."""


class Forbidden(InvalidRequest):
    """The request is not allowed for any client, regardless of permissions."""


class NotSignedIn(Refused):
    """Authentication is enabled, and the credentials are missing or invalid."""


class PermissionDenied(Refused):
    """The user lacks a permission that the request requires."""


class FutureRevision(InvalidRequest):
    """The requested revision is newer than the store's current revision."""


class RequestIdReused(InvalidRequest):
    """A different request has used this ``request_id``. Give each write its own."""


class NotFound(Refused):
    """The key or the quota does not exist, or the key did not at the requested revision."""


class LeaseNotFound(Refused):
    """The lease never existed, has expired or was revoked."""


class PreconditionFailed(Refused):
    """The ``if_revision`` or ``if_absent`` condition of a write was not met."""

    @property
    def mod_revision(self) -> int:
        """The key's actual mod revision; 0 if the key does not exist or the node did not say."""
        return self.problem.number("modRevision") if self.problem else 0


class Conflict(Refused):
    """The request conflicts with the current state of the cluster. It may succeed later."""


class ValueMismatch(Conflict):
    """A compare-and-swap found a value other than the expected one."""


class Taken(Conflict):
    """Another lease holds the lock or leads the election."""


class Compacted(Refused):
    """The requested revision has been compacted."""

    def __init__(
        self, detail: str, *, oldest_revision: int = 0, problem: Problem | None = None
    ) -> None:
        super().__init__(detail, problem=problem)
        reported = problem.number("oldestRevision") if problem else 0
        self.oldest_revision = oldest_revision or reported
        """The oldest revision that can be read or watched; 0 if the node did not report it."""


class SettingsRejected(Refused):
    """A running application rejects the change, which would make its valid settings invalid.

    ``report`` names the application, its host and the invalid keys, as far as the user may read
    them. To store the change anyway, pass ``skip_check=True``.
    """

    def __init__(self, detail: str, *, problem: Problem | None = None) -> None:
        super().__init__(detail, problem=problem)
        self.report: CheckReport = _report_in(problem, detail)


def _report_in(problem: Problem | None, detail: str) -> CheckReport:
    from kvorum.client.fork_locks import decoder_lock, import_lock  # noqa: PLC0415  # slow imports

    with import_lock:
        from kvorum.schemas.checks import CheckReport, CheckState  # noqa: PLC0415  # likewise
    try:
        with decoder_lock:
            return convert(problem and problem.fields.get("check"), CheckReport)
    except ValidationError:  # The change is refused, whether or not the details can be read.
        return CheckReport(CheckState.REFUSED, message=detail)


class Full(Refused):
    """The store or a prefix has reached its quota. Deletes are still allowed, and free space."""


class OutcomeUnknown(ClientError):
    """The write may have been applied, or may still be.

    Retry it only with ``request_id=error.request_id``, so that it is applied at most once (Raft
    thesis §6.3). If ``request_id`` is empty, the operation does not support request IDs: read the
    current state to find out whether it took effect.
    """

    def __init__(
        self, detail: str, *, request_id: str = "", problem: Problem | None = None
    ) -> None:
        super().__init__(detail, problem=problem)
        self.request_id = request_id


class DeadlineExceeded(ClientError):
    """The call timed out. Reads raise this class itself; writes raise one of its subclasses."""


class Unavailable(DeadlineExceeded):
    """No endpoint could serve the call in time. Nothing was applied.

    A proxy that retries DELETE requests on its own, such as nginx, may still deliver one.
    """


class WrongCluster(Unavailable):
    """Every endpoint belongs to another cluster than the one first reached, or the pinned one.

    If the cluster was created again on purpose, create a new client.
    """


class WriteUnconfirmed(OutcomeUnknown, DeadlineExceeded):
    """A write timed out, and one of its attempts may still be applied."""


class RevertIncomplete(ClientError):
    """A revert stopped after it had written keys. Repeat it within an hour to finish it.

    ``reverted`` is the number of those keys, and ``changeset`` is the revert's own changeset.
    ``__cause__`` is the error that stopped it. If that is ``Compacted``, it cannot be finished.
    """

    def __init__(
        self, detail: str, *, changeset: int = 0, reverted: int = 0, problem: Problem | None = None
    ) -> None:
        super().__init__(detail, problem=problem)
        self.changeset = changeset
        self.reverted = reverted


class TypeMismatch(ClientError, ValueError):
    """A stored value does not fit the requested type.

    ``field`` is the path of the invalid field, such as ``db.port``, or "" for the whole value.
    It names the members of a stored mapping, which can be secrets. A mirror's message shows their
    positions instead, and so does ``vars()``, which error reporters log.
    """

    __slots__ = ("_named_field",)  # A slot is no part of vars().

    def __init__(
        self, detail: str, *, key: str = "", field: str = "", problem: Problem | None = None
    ) -> None:
        super().__init__(detail, problem=problem)
        self.key = key
        self.field = field

    @property
    def field(self) -> str:
        return self._named_field

    @field.setter
    def field(self, path: str) -> None:
        self._named_field = path
        vars(self)["field"] = path

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args, {**vars(self), "_named_field": self._named_field}


class ServerFault(ClientError):
    """A read repeatedly failed with an internal server error. See the node's log."""


class UnexpectedAnswer(ClientError):
    """The response did not come from a kvorum node, or came from an incompatible release."""


class ClientClosed(ClientError):
    """The client was closed before or during the call."""


class WriteCutOff(OutcomeUnknown, ClientClosed):
    """The client was closed during a write, which may still be applied."""
