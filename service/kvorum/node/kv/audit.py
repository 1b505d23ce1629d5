"""Turns requests and their results into audit log events.

The services call an ``Auditor`` when they accept a request. It observes the request's waiter, and
logs the event when the result arrives.
"""

from asyncio import CancelledError
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import OutcomeUnknown, PermissionDenied
from kvorum.mvcc import commands
from kvorum.mvcc.commands import Access, Change, Command
from kvorum.mvcc.types import KeyRange, Outcome, Status, single_key
from kvorum.node.access import Permissions, limits_action, needs_of
from kvorum.node.kv.txn_results import Get, Transaction, branch_taken
from kvorum.node.types import ADDRESS, Action
from kvorum.node.waiters import Waiter, observe
from kvorum.telemetry.audit import AuditKind, Event

KEYS_MAX: Final = 16
"""The number of keys or tokens that one event lists."""
LOGGED_KEY_BYTES_MAX: Final = 4096
"""Longer keys are truncated. Range bounds and the keys of rejected requests have no other limit."""

_OPERATIONS: Final = {
    commands.Put: "put",
    commands.CompareAndSet: "compareAndSet",
    commands.Delete: "delete",
    commands.Increment: "increment",
    commands.IncrementWithTtl: "increment",
    commands.Txn: "txn",
    commands.EtcdTxn: "txn",
    commands.RevertTxn: "txn",
    commands.PinChangeset: "pinChangeset",
    commands.LeaseGrant: "grantLease",
    commands.LeaseRevoke: "revokeLease",
    commands.LeaseKeepAlive: "renewLease",
    commands.LeaseKeepAlives: "renewLease",
    commands.Compact: "compact",
    commands.CompactShared: "compact",
    commands.SetAlarm: "setAlarm",
}

_AdminCommand = (
    commands.ChangeUsers
    | commands.Compact
    | commands.SetAlarm
    | commands.RetentionCommand
    | commands.QuotaCommand
)
_Renewal = commands.LeaseKeepAlive | commands.LeaseKeepAlives
_LeaseCommand = commands.LeaseGrant | commands.LeaseRevoke | commands.LeaseKeepAlive


class Audit(Struct, frozen=True):
    """The destination and the settings of the audit log."""

    record: Callable[[Event], None]
    trace_id: Callable[[], str] = lambda: ""  # of the current request, if it has one
    has_reads: bool = False  # Also log reads, watches and lease renewals.


class _Source(NamedTuple):
    """A request's client address and trace id, captured because it completes in another context."""

    address: str
    trace_id: str

    def event(
        self, kind: AuditKind, operation: str, user: str, via: str, error: BaseException | None
    ) -> Event:
        """Build the event for a request that succeeded, or ended with ``error``."""
        status, reason = _status_of(error)
        return Event(
            kind=kind,
            operation=operation,
            user=user,
            via=via,
            address=self.address,
            status=status,
            reason=reason,
            trace_id=self.trace_id,
        )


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
        if not self.has_reads and isinstance(command, _Renewal):
            return waiter  # Renewals are frequent, and change no key.
        return observe(waiter, partial(self._write_done, command, txn, self._source()))

    def follow_read[Result](
        self, operation: str, keys: KeyRange, waiter: Waiter[Result]
    ) -> Waiter[Result]:
        """Wrap ``waiter`` so that the read is added to the audit log when it completes."""
        return observe(waiter, partial(self._read_done, operation, (keys,), self._source()))

    def record_read(self, operation: str, keys: Iterable[KeyRange]) -> None:
        """Log a read that succeeded just now, if reads are audited."""
        self._read_done(operation, keys, self._source(), None, None)

    def record_refusal(self, operation: str, command: Command, error: Exception) -> None:
        """Log that an application has refused a change that was checked as a whole."""
        keys = _written_keys(command)
        self._audit.record(self._event(_kind_of(command), operation, self._source(), error, keys))

    def administration(self, action: Action) -> AbstractContextManager[None]:
        """Log the result of the enclosed operation on members, leadership or backups."""

        def done(error: BaseException | None) -> None:
            if not isinstance(error, PermissionDenied):  # AuthAuditor has logged that.
                event = self._event(
                    AuditKind.ADMINISTRATION, action.operation, self._source(), error
                )
                self._audit.record(replace(event, subject=action.subject))

        return on_exit(done)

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
            subject=_leases_of(command),
            request_id=command.request_id.removeprefix(self._permissions.prefix),
        )
        if outcome is not None:
            event = replace(
                event,
                status=outcome.status.name.lower().replace("_", "-"),
                reason="" if outcome.status is Status.SUCCESS else outcome.message,
                revision=_created_revision(command, outcome),
            )
        if isinstance(command, commands.ChangeUsers):
            event = _with_change(event, command.change)
        elif isinstance(command, commands.RetentionCommand | commands.QuotaCommand):
            event = _with_action(event, limits_action(command))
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
        if self.has_reads and not isinstance(error, CancelledError):  # Then nothing was returned.
            texts = tuple(map(_range_text, keys))
            self._audit.record(self._event(AuditKind.READS, operation, source, error, texts))

    def _event(
        self,
        kind: AuditKind,
        operation: str,
        source: _Source,
        error: BaseException | None,
        keys: tuple[str, ...] = (),
    ) -> Event:
        event = source.event(kind, operation, self._permissions.user, self._permissions.via, error)
        return replace(event, keys=keys[:KEYS_MAX], more=max(0, len(keys) - KEYS_MAX))


class AuthAuditor:
    """Logs logins, failed authentication and denied requests. Does nothing without ``audit``."""

    def __init__(self, audit: Audit | None) -> None:
        self._audit = audit

    def authentication_failed(self, user: str, via: str, address: str, error: Exception) -> None:
        """Log a request without valid credentials, under the identity that it claimed."""
        if (audit := self._audit) is not None:
            source = _Source(address, audit.trace_id())
            audit.record(source.event(AuditKind.REFUSALS, "signIn", user, via, error))

    def login(self, user: str, address: str, token: str, error: BaseException | None) -> None:
        """Add a login attempt to the audit log. ``token`` is the requested token's id, if any.

        The token is not named if it was certainly not created.
        """
        may_exist = token and _status_of(error)[0] != "refused"
        via = f"token {token}" if may_exist else "password"
        if (audit := self._audit) is not None:
            source = _Source(address, audit.trace_id())
            audit.record(source.event(AuditKind.LOGINS, "login", user, via, error))

    def permission_denied(self, permissions: Permissions, reason: str, action: Action) -> None:
        """Log that a user lacks the permission for ``action``."""
        audit, address = self._audit, ADDRESS.get()
        if audit is None:
            return
        # Without an address, this is the recheck of a pending request. Its failure is logged with
        # its outcome, unless it is a read and reads are not audited.
        if address is None and (audit.has_reads or action.operation != "read"):
            return
        source, error = _Source(address or "", audit.trace_id()), PermissionDenied(reason)
        event = source.event(AuditKind.REFUSALS, "ask", permissions.user, permissions.via, error)
        event = replace(_with_action(event, action), operation="ask", asked=action.operation)
        if action.change is not None:
            changed = _with_change(event, action.change)
            event = replace(changed, operation="ask", asked=changed.operation)
        audit.record(event)


@contextmanager
def on_exit(callback: Callable[[BaseException | None], None]) -> Iterator[None]:
    """Call ``callback`` with the enclosed block's error or None, even after cancellation."""
    try:
        yield
    except BaseException as error:
        callback(error)
        raise
    callback(None)


# --- Event fields ---------------------------------------------------------------------


def _status_of(error: BaseException | None) -> tuple[str, str]:
    """Return the audit log's ``status`` and ``reason`` for a request that ended with ``error``."""
    if error is None:
        return "success", ""
    is_unknown = isinstance(error, OutcomeUnknown | CancelledError)
    return "unknown" if is_unknown else "refused", str(error)


def _created_revision(command: Command, outcome: Outcome) -> int:
    """Return the revision that a command created, or 0 if it created none."""
    writes_keys = isinstance(command, commands.KeyCommand | commands.LeaseRevoke)
    return outcome.revision if writes_keys and outcome.changed else 0


def _with_action(event: Event, action: Action) -> Event:
    keys = () if action.keys is None else (_range_text(action.keys),)
    return replace(event, operation=action.operation, subject=action.subject, keys=keys)


def _leases_of(command: Command) -> str:
    """Return the IDs of the leases that a command grants, renews or revokes, space-separated."""
    if isinstance(command, commands.LeaseKeepAlives):
        return " ".join(command.leases)
    return command.lease if isinstance(command, _LeaseCommand) else ""


def _kind_of(command: Command) -> AuditKind:
    if isinstance(command, _AdminCommand):
        return AuditKind.ADMINISTRATION
    return AuditKind.READS if isinstance(command, _Renewal) else AuditKind.WRITES


def _written_keys(command: Command) -> tuple[str, ...]:
    """Return the keys and ranges that a command may write, in either branch."""
    if not isinstance(command, commands.KeyCommand):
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
        case commands.SetMode(mode):
            fields = {"subject": mode.name}
        case commands.SetUp(users, roles):
            fields = {"subject": ", ".join(user.name for user in users), "roles": roles}
        case commands.AddUser(name, _, roles):
            fields = {"subject": name, "roles": roles}
        case commands.GrantRole(user, role) | commands.RevokeRole(user, role):
            fields = {"subject": user, "roles": (role,)}
        case commands.GrantPermission(role, permission):
            access, keys = permission.access.name.lower(), permission.keys
            fields = {"subject": role, "access": access, "keys": (_range_text(keys),)}
        case commands.RevokePermission(role, keys):
            fields = {"subject": role, "keys": (_range_text(keys),)}
        case commands.AddToken(token, user, _, name):
            fields = {"subject": user, "tokens": (token,), "name": name}
        case commands.RotateToken(token):
            fields = {"subject": token, "tokens": (token,)}
        case commands.RevokeTokens(tokens):
            fields = {"tokens": tokens[:KEYS_MAX]}
        case _:
            fields = {"subject": str(getattr(change, "user", "") or getattr(change, "name", ""))}
    kind = type(change).__name__
    return replace(event, operation=kind[0].lower() + kind[1:], **fields)
