"""Turns requests and their results into audit log events.

The services call an ``Auditor`` when they accept a request. It observes the request's waiter, and
logs the event when the result arrives.
"""

from asyncio import CancelledError, Future
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final, Generic, NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import OutcomeUnknown, PermissionDenied
from kvorum.mvcc.commands import (
    Access,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    EtcdTxn,
    GrantPermission,
    GrantRole,
    Increment,
    KeyCommand,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    RotateToken,
    SetAlarm,
    SetMode,
    SetUp,
    Txn,
)
from kvorum.mvcc.types import KeyRange, Outcome, Status, single_key
from kvorum.node.access import Permissions, needs_of
from kvorum.node.txn_results import Get, Transaction, branch_taken
from kvorum.node.types import (
    ADDRESS,
    Action,
    Waiter,
)
from kvorum.security import NAME_CHARACTERS_MAX
from kvorum.telemetry.audit import Event, Kind

KEYS_MAX: Final = 16
"""The number of keys or tokens that one event lists."""
LOGGED_KEY_BYTES_MAX: Final = 4096
"""Longer keys are truncated. Range bounds and the keys of rejected requests have no other limit."""

_OPERATIONS: Final = {
    Put: "put",
    CompareAndSet: "compareAndSet",
    Delete: "delete",
    Increment: "increment",
    Txn: "txn",
    EtcdTxn: "txn",
    LeaseGrant: "grantLease",
    LeaseRevoke: "revokeLease",
    LeaseKeepAlive: "renewLease",
    Compact: "compact",
    SetAlarm: "setAlarm",
}

_Result = TypeVar("_Result")
_Callback = Callable[[_Result | None, BaseException | None], None]
"""Receives either the result of a request or its error."""


class Audit(Struct, frozen=True):
    """The destination and the settings of the audit log."""

    record: Callable[[Event], None]
    trace_id: Callable[[], str] = str  # Returns the current request's trace id, or "".
    has_reads: bool = False  # Also log reads, watches and lease renewals.


class _Source(NamedTuple):
    """A request's client address and trace id, captured because it completes in another context."""

    address: str
    trace_id: str


class Auditor:
    """Writes the requests of one caller to the audit log."""

    def __init__(self, audit: Audit, permissions: Permissions) -> None:
        self._audit = audit
        self._permissions = permissions
        self.has_reads = audit.has_reads

    def follow_write(
        self, command: Command, txn: Transaction | None, waiter: Waiter[Outcome]
    ) -> Waiter[Outcome]:
        """Wrap ``waiter`` so that the write is added to the audit log when it completes.

        ``txn`` is the request of a ``Txn`` command; it names the reads that the command omits.
        """
        if type(command) is LeaseKeepAlive and not self.has_reads:  # Frequent, and changes no key.
            return waiter
        return _observe(waiter, partial(self._write_done, command, txn, self._source()))

    def follow_read(
        self, operation: str, keys: KeyRange, waiter: Waiter[_Result]
    ) -> Waiter[_Result]:
        """Wrap ``waiter`` so that the read is added to the audit log when it completes."""
        return _observe(waiter, partial(self._read_done, operation, (keys,), self._source()))

    def record_read(self, operation: str, keys: Iterable[KeyRange]) -> None:
        """Log a read that succeeded just now, if reads are audited."""
        self._read_done(operation, keys, self._source(), None, None)

    @contextmanager
    def administration(self, action: Action) -> Iterator[None]:
        """Log the result of the enclosed operation on members, leadership or backups."""
        error: BaseException | None = None
        try:
            yield
        except BaseException as raised:
            error = raised
            raise
        finally:
            if not isinstance(error, PermissionDenied):  # AuthAuditor has logged that.
                event = self._event(Kind.ADMINISTRATION, action.operation, self._source(), error)
                self._audit.record(replace(event, subject=action.subject))

    def _source(self) -> _Source:
        return _Source(ADDRESS.get() or "", self._audit.trace_id())

    def _write_done(
        self,
        command: Command,
        txn: Transaction | None,
        source: _Source,
        outcome: Outcome | None,
        error: BaseException | None,
    ) -> None:
        operation = _OPERATIONS.get(type(command), "other")
        event = replace(
            self._event(_kind_of(command), operation, source, error, _written_keys(command)),
            subject=_lease_of(command),
            request_id=command.request_id.removeprefix(self._permissions.prefix),
        )
        if outcome is not None:
            event = replace(
                event,
                status=outcome.status.name.lower().replace("_", "-"),
                reason="" if outcome.status is Status.SUCCESS else outcome.message,
                revision=outcome.revision,
            )
        if isinstance(command, ChangeUsers):
            event = _with_change(event, command.change)
        self._audit.record(event)
        if self.has_reads and txn is not None and outcome is not None:
            branch = branch_taken(outcome, txn.then, txn.orelse)
            reads = [op.range for op in branch if isinstance(op, Get)]
            if reads:
                self._read_done("txn", reads, source, None, None)

    def _read_done(
        self,
        operation: str,
        keys: Iterable[KeyRange],
        source: _Source,
        _result: object,
        error: BaseException | None,
    ) -> None:
        if self.has_reads:
            texts = tuple(map(_range_text, keys))
            self._audit.record(self._event(Kind.READS, operation, source, error, texts))

    def _event(
        self,
        kind: Kind,
        operation: str,
        source: _Source,
        error: BaseException | None,
        keys: tuple[str, ...] = (),
    ) -> Event:
        status, reason = _status_of(error)
        return Event(
            kind=kind,
            operation=operation,
            user=self._permissions.user,
            via=self._permissions.via,
            address=source.address,
            keys=keys[:KEYS_MAX],
            more=max(0, len(keys) - KEYS_MAX),
            status=status,
            reason=reason,
            trace_id=source.trace_id,
        )


class AuthAuditor:
    """Logs logins, failed authentication and denied requests. Does nothing without ``audit``."""

    def __init__(self, audit: Audit | None) -> None:
        self._audit = audit

    def authentication_failed(self, user: str, via: str, address: str, error: Exception) -> None:
        """Log a request without valid credentials, under the identity that it claimed."""
        self._record(Kind.REFUSALS, "signIn", (user, via), address, error)

    def login(self, user: str, address: str, token: str, error: BaseException | None) -> None:
        """Add a login attempt to the audit log. ``token`` is the requested token's id, if any.

        The token is not named if it was certainly not created.
        """
        may_exist = token and _status_of(error)[0] != "refused"
        via = f"token {token}" if may_exist else "password"
        self._record(Kind.LOGINS, "login", (user[:NAME_CHARACTERS_MAX], via), address, error)

    def permission_denied(self, permissions: Permissions, reason: str, action: Action) -> None:
        """Log that a user lacks the permission for ``action``."""
        audit, address = self._audit, ADDRESS.get()
        if audit is None:
            return
        # Without an address, this is the recheck of a pending request. Its failure is logged with
        # its outcome, unless it is a read and reads are not audited.
        if address is None and (audit.has_reads or action.operation != "read"):
            return
        event = Event(
            kind=Kind.REFUSALS,
            operation="ask",
            asked=action.operation,
            user=permissions.user,
            via=permissions.via,
            address=address or "",
            subject=action.subject,
            keys=() if action.keys is None else (_range_text(action.keys),),
            status="refused",
            reason=reason,
            trace_id=audit.trace_id(),
        )
        if action.change is not None:
            changed = _with_change(event, action.change)
            event = replace(changed, operation="ask", asked=changed.operation)
        audit.record(event)

    def _record(
        self,
        kind: Kind,
        operation: str,
        identity: tuple[str, str],
        address: str,
        error: BaseException | None,
    ) -> None:
        if self._audit is None:
            return
        user, via = identity
        status, reason = _status_of(error)
        self._audit.record(
            Event(
                kind=kind,
                operation=operation,
                user=user,
                via=via,
                address=address,
                status=status,
                reason=reason,
                trace_id=self._audit.trace_id(),
            )
        )


# --- Observing completion -------------------------------------------------------------


def _observe(waiter: Waiter[_Result], callback: _Callback[_Result]) -> Waiter[_Result]:
    """Return a waiter that also passes its result or error to ``callback``.

    A future gets a done callback instead of a wrapper, so that tracing still recognizes it.
    """
    if isinstance(waiter, Future):
        waiter.add_done_callback(partial(_future_done, callback))
        return waiter
    return _ObservedWaiter(waiter, callback)


def _future_done(callback: _Callback[_Result], future: "Future[_Result]") -> None:
    if not future.cancelled():  # The result of a cancelled request is never delivered.
        error = future.exception()
        callback(None if error else future.result(), error)


class _ObservedWaiter(Generic[_Result]):
    """A waiter that calls ``callback`` before it passes the result on."""

    __slots__ = ("_callback", "_waiter")

    def __init__(self, waiter: Waiter[_Result], callback: _Callback[_Result]) -> None:
        self._waiter = waiter
        self._callback = callback

    def done(self) -> bool:
        return self._waiter.done()

    def set_result(self, result: _Result, /) -> None:
        self._callback(result, None)
        self._waiter.set_result(result)

    def set_exception(self, error: Exception, /) -> None:
        self._callback(None, error)
        self._waiter.set_exception(error)


async def audited(
    work: Awaitable[_Result], on_done: Callable[[BaseException | None], None]
) -> _Result:
    """Await ``work``, then call ``on_done`` with its error or None, even after cancellation."""
    try:
        result = await work
    except BaseException as error:
        on_done(error)
        raise
    on_done(None)
    return result


# --- Event fields ---------------------------------------------------------------------


def _status_of(error: BaseException | None) -> tuple[str, str]:
    """Return the audit log's ``status`` and ``reason`` for a request that ended with ``error``."""
    if error is None:
        return "success", ""
    is_unknown = isinstance(error, OutcomeUnknown | CancelledError)
    return "unknown" if is_unknown else "refused", str(error)


def _kind_of(command: Command) -> Kind:
    match command:
        case ChangeUsers() | Compact() | SetAlarm():
            return Kind.ADMINISTRATION
        case LeaseKeepAlive():
            return Kind.READS
    return Kind.WRITES


def _lease_of(command: Command) -> str:
    match command:
        case LeaseGrant(_, lease) | LeaseRevoke(_, lease) | LeaseKeepAlive(_, lease):
            return lease
    return ""


def _written_keys(command: Command) -> tuple[str, ...]:
    """Return the keys and ranges that a command may write, in either branch."""
    if not isinstance(command, KeyCommand):
        return ()
    written = (keys for access, keys in needs_of(command) if access is Access.WRITE)
    return tuple(dict.fromkeys(map(_range_text, written)))


def _range_text(keys: KeyRange) -> str:
    """Format a key range for the audit log: a single key as itself, otherwise its bounds."""
    if keys == single_key(keys.start):
        return _key_text(keys.start)
    return f"{_key_text(keys.start)} … {_key_text(keys.end or b'')}".rstrip()


def _key_text(key: bytes) -> str:
    if len(key) > LOGGED_KEY_BYTES_MAX:
        return f"{_key_text(key[:LOGGED_KEY_BYTES_MAX])}…"
    return key.decode("utf-8", "backslashreplace")


def _with_change(event: Event, change: Change) -> Event:
    """Return the audit ``event`` with the names and ids from an auth change, but no secrets."""
    fields: dict[str, object]
    match change:
        case SetMode(mode):
            fields = {"subject": mode.name}
        case SetUp(users, roles):
            fields = {"subject": ", ".join(user.name for user in users), "roles": roles}
        case AddUser(name, _, roles):
            fields = {"subject": name, "roles": roles}
        case GrantRole(user, role) | RevokeRole(user, role):
            fields = {"subject": user, "roles": (role,)}
        case GrantPermission(role, permission):
            access, keys = permission.access.name.lower(), permission.keys
            fields = {"subject": role, "access": access, "keys": (_range_text(keys),)}
        case RevokePermission(role, keys):
            fields = {"subject": role, "keys": (_range_text(keys),)}
        case AddToken(token, user, _, name):
            fields = {"subject": user, "tokens": (token,), "name": name}
        case RotateToken(token):
            fields = {"subject": token, "tokens": (token,)}
        case RevokeTokens(tokens):
            fields = {"tokens": tokens[:KEYS_MAX]}
        case _:
            fields = {"subject": str(getattr(change, "user", "") or getattr(change, "name", ""))}
    kind = type(change).__name__
    return replace(event, operation=kind[0].lower() + kind[1:], **fields)
