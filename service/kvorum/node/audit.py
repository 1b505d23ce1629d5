"""From what somebody does to events of the audit log."""

from asyncio import CancelledError, Future, ensure_future
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from functools import partial
from typing import Any, Final, Generic, NamedTuple, TypeVar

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
    Compare,
    CompareAndSet,
    Delete,
    GrantPermission,
    GrantRole,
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
from kvorum.mvcc.types import EVERYTHING, KeyRange, Outcome, Status, prefix_range, single_key
from kvorum.node.access import UNRESTRICTED, Need, Permissions, Waiter, needs_of
from kvorum.node.context import NodeContext
from kvorum.node.reads import ReadService
from kvorum.node.service import Components, KvService
from kvorum.node.snapshots import Backup
from kvorum.node.status import Leadership, LogPage, MembersView
from kvorum.node.txn_results import Get, TxnOp, TxnResult, branch_taken
from kvorum.node.types import (
    ADDRESS,
    Action,
    KeyCount,
    KeyHistory,
    KeyRead,
    LeaseView,
    LevelRead,
    ReadResult,
    member_change,
)
from kvorum.node.watches.watch import Watch
from kvorum.node.writes import WriteService
from kvorum.raft.membership import Change as MembershipChange
from kvorum.raft.types import NodeId
from kvorum.security import NAME_CHARACTERS_MAX
from kvorum.telemetry.audit import Event, Kind

# --- change_words:
# What the audit log says of changes of users, roles and tokens: names and ids, never secrets.


class ChangeWords(Struct, frozen=True, kw_only=True):
    """``subject``: whom or what it is about. The others: what is given, or taken away."""

    subject: str = ""
    roles: tuple[str, ...] = ()
    access: str = ""
    keys: KeyRange | None = None
    tokens: tuple[str, ...] = ()
    name: str = ""  # of a token


def name_of(change: Change) -> str:
    name = type(change).__name__
    return name[0].lower() + name[1:]


def words_of(change: Change) -> ChangeWords:
    words = ChangeWords(subject=str(getattr(change, "user", "") or getattr(change, "name", "")))
    match change:
        case SetMode(mode):
            words = ChangeWords(subject=mode.name)
        case SetUp(users, roles):
            words = ChangeWords(subject=", ".join(user.name for user in users), roles=roles)
        case AddUser(name, _, roles):
            words = ChangeWords(subject=name, roles=roles)
        case GrantRole(user, role) | RevokeRole(user, role):
            words = ChangeWords(subject=user, roles=(role,))
        case GrantPermission(role, permission):
            access = permission.access.name.lower()
            words = ChangeWords(subject=role, access=access, keys=permission.keys)
        case RevokePermission(role, keys):
            words = ChangeWords(subject=role, keys=keys)
        case AddToken(token, user, _, name):
            words = ChangeWords(subject=user, tokens=(token,), name=name)
        case RotateToken(token):
            words = ChangeWords(subject=token, tokens=(token,))
        case RevokeTokens(tokens):
            words = ChangeWords(tokens=tokens)
    return words


# --- telling

KEYS_MAX: Final = 16
TOLD_KEY_BYTES_MAX: Final = 4096
"""Of a key that is told: a range may have any ends, and requests that are refused any keys."""
_Result = TypeVar("_Result")


class Audit(Struct, frozen=True):
    """Where events go. ``trace_id``: of the request that is being served, "" if it has none.

    ``has_reads``: those, watches and renewals of leases are told, too.
    """

    tell: Callable[[Event], None]
    trace_id: Callable[[], str] = str
    has_reads: bool = False


class Whence(NamedTuple):
    """Of a request, as it came: its outcome is told from elsewhere."""

    address: str
    trace_id: str


_OPERATIONS: Final = {
    Put: "put",
    CompareAndSet: "compareAndSet",
    Delete: "delete",
    Txn: "txn",
    LeaseGrant: "grantLease",
    LeaseRevoke: "revokeLease",
    LeaseKeepAlive: "renewLease",
    Compact: "compact",
    SetAlarm: "setAlarm",
}


class Auditor:
    """On behalf of one user."""

    def __init__(self, audit: Audit, permissions: Permissions) -> None:
        self._audit = audit
        self._permissions = permissions

    def whence(self) -> Whence:
        """While a request is being taken."""
        return Whence(ADDRESS.get() or "", self._audit.trace_id())

    @property
    def has_reads(self) -> bool:
        """Whether they are told."""
        return self._audit.has_reads

    def tells(self, command: Command) -> bool:
        """Renewals come often, and change nothing."""
        return self._audit.has_reads or type(command) is not LeaseKeepAlive

    def told(self, command: Command, waiter: Waiter[Outcome]) -> Waiter[Outcome]:
        """``waiter``, with an event once it gets its outcome."""
        if not self.tells(command):
            return waiter
        return Told(partial(self.ended, command, self.whence()), waiter)

    def ended(
        self, command: Command, whence: Whence, outcome: Outcome | None, error: BaseException | None
    ) -> None:
        """One of the two is there."""
        (status, reason), revision = ending(error), 0
        if outcome is not None:
            status, revision = outcome.status.name.lower().replace("_", "-"), outcome.revision
            reason = "" if outcome.status is Status.SUCCESS else outcome.message
        event = self._event(
            _kind_of(command),
            _OPERATIONS.get(type(command), "other"),
            whence,
            status,
            reason,
            subject=_lease_of(command),
            keys=_keys_of(command),
            revision=revision,
            request_id=command.request_id.removeprefix(self._permissions.prefix),
        )
        if isinstance(command, ChangeUsers):
            event = with_change(event, command.change)
        self._audit.tell(event)

    def read(
        self,
        operation: str,
        keys: Iterable[KeyRange],
        whence: Whence,
        _result: object = None,
        error: BaseException | None = None,
    ) -> None:
        """Of keys, in whatever way; if reads are told at all."""
        if self.has_reads:
            told = tuple(map(range_text, keys))
            event = self._event(Kind.READS, operation, whence, *ending(error), keys=told)
            self._audit.tell(event)

    def administration(self, action: Action, error: BaseException | None) -> None:
        """Of members, leadership and backups. What the user may not do, the guard tells."""
        if isinstance(error, PermissionDenied):
            return
        kind, operation, whence = Kind.ADMINISTRATION, action.operation, self.whence()
        event = self._event(kind, operation, whence, *ending(error), subject=action.subject)
        self._audit.tell(event)

    def _event(
        self,
        kind: Kind,
        operation: str,
        whence: Whence,
        status: str,
        reason: str,
        *,
        subject: str = "",
        keys: tuple[str, ...] = (),
        revision: int = 0,
        request_id: str = "",
    ) -> Event:
        return Event(
            kind=kind,
            operation=operation,
            user=self._permissions.user,
            via=self._permissions.via,
            address=whence.address,
            subject=subject,
            keys=keys[:KEYS_MAX],
            more=max(0, len(keys) - KEYS_MAX),
            status=status,
            reason=reason,
            revision=revision,
            request_id=request_id,
            trace_id=whence.trace_id,
        )


class Told(Generic[_Result]):
    """Passes on what it gets, once it has been told."""

    __slots__ = ("_ended", "_waiter")

    def __init__(
        self,
        ended: Callable[[_Result | None, BaseException | None], None],
        waiter: Waiter[_Result],
    ) -> None:
        self._ended = ended
        self._waiter = waiter

    def done(self) -> bool:
        return self._waiter.done()

    def set_result(self, result: _Result, /) -> None:
        self._ended(result, None)
        self._waiter.set_result(result)

    def set_exception(self, error: Exception, /) -> None:
        self._ended(None, error)
        self._waiter.set_exception(error)


def tell_end(
    ended: Callable[[_Result | None, BaseException | None], None], future: "Future[_Result]"
) -> None:
    """As a callback of the future. If nobody waits any more, nobody knows what becomes of it."""
    if not future.cancelled():
        error = future.exception()
        ended(None if error else future.result(), error)


async def audited(
    work: Awaitable[_Result], ended: Callable[[BaseException | None], None]
) -> _Result:
    """What ``work`` gives; ``ended`` hears what became of it, also if nobody waits any more."""
    try:
        result = await work
    except BaseException as error:
        ended(error)
        raise
    ended(None)
    return result


def ending(error: BaseException | None) -> tuple[str, str]:
    """The status of an event, and the reason for it."""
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


def _keys_of(command: Command) -> tuple[str, ...]:
    """Those that it writes, or might have; of a range its ends."""
    if not isinstance(command, Put | CompareAndSet | Delete | Txn):
        return ()
    written = (keys for access, keys in needs_of(command) if access is Access.WRITE)
    return tuple(dict.fromkeys(map(range_text, written)))


def range_text(keys: KeyRange) -> str:
    """One key, or the ends of a range; without an end it has none."""
    if keys == single_key(keys.start):
        return _text(keys.start)
    return f"{_text(keys.start)} … {_text(keys.end or b'')}".rstrip()


def _text(key: bytes) -> str:
    if len(key) > TOLD_KEY_BYTES_MAX:
        return f"{_text(key[:TOLD_KEY_BYTES_MAX])}…"
    return key.decode("utf-8", "backslashreplace")


def _lease_of(command: Command) -> str:
    match command:
        case LeaseGrant(_, lease) | LeaseRevoke(_, lease) | LeaseKeepAlive(_, lease):
            return lease
    return ""


def with_change(event: Event, change: Change) -> Event:
    """The event of a change of users says what it was."""
    words = words_of(change)
    return replace(
        event,
        operation=name_of(change),
        subject=words.subject,
        roles=words.roles,
        access=words.access,
        keys=() if words.keys is None else (range_text(words.keys),),
        tokens=words.tokens[:KEYS_MAX],
        name=words.name,
    )


# --- audited_reads:
# Reads that are told to the audit log, if it is to have them.


class AuditedReads(ReadService):
    """Methods as of the base class."""

    def __init__(self, auditor: Auditor, *parts: Any, **named: Any) -> None:
        super().__init__(*parts, **named)
        self._auditor = auditor

    def get(self, request_id: str, key: bytes, *, is_awaited: bool = False) -> "Future[ReadResult]":
        future = super().get(request_id, key, is_awaited=is_awaited)
        return self._followed("get", single_key(key), future)

    def get_for(self, waiter: Waiter[ReadResult], request_id: str, key: bytes) -> None:
        super().get_for(Told(self._reading("get", single_key(key)), waiter), request_id, key)

    def get_stale(self, request_id: str, key: bytes) -> ReadResult:
        result = super().get_stale(request_id, key)
        self._tell("get", single_key(key))
        return result

    def read_at(
        self, request_id: str, key: bytes, revision: int, *, stale: bool = False
    ) -> "Future[ReadResult]":
        future = super().read_at(request_id, key, revision, stale=stale)
        return self._followed("get", single_key(key), future)

    def range_for(
        self, waiter: Waiter[KeyRead], request_id: str, keys: KeyRange, **options: Any
    ) -> None:
        if isinstance(waiter, Future):  # traces follow futures alone
            super().range_for(waiter, request_id, keys, **options)
            waiter.add_done_callback(partial(tell_end, self._reading("range", keys)))
        else:
            told = Told(self._reading("range", keys), waiter)
            super().range_for(told, request_id, keys, **options)

    def history(self, request_id: str, key: bytes, **options: Any) -> Awaitable[KeyHistory]:
        future = ensure_future(super().history(request_id, key, **options))
        return self._followed("history", single_key(key), future)

    def level(
        self, request_id: str, prefix: bytes, delimiter: bytes, start: bytes, **options: Any
    ) -> "Future[LevelRead]":
        future = super().level(request_id, prefix, delimiter, start, **options)
        return self._followed("range", prefix_range(prefix), future)

    def count(
        self, request_id: str, keys: KeyRange, **options: Any
    ) -> Coroutine[Any, Any, KeyCount]:
        ended = partial(self._reading("count", keys), None)
        return audited(super().count(request_id, keys, **options), ended)

    def leases(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        found = super().leases(after, limit=limit)
        self._tell("leases", EVERYTHING)
        return found

    # --- parts -------------------------------------------------------------------------

    def _tell(self, operation: str, keys: KeyRange) -> None:
        self._auditor.read(operation, (keys,), self._auditor.whence())

    def _reading(
        self, operation: str, keys: KeyRange
    ) -> Callable[[object, BaseException | None], None]:
        """To be called with what becomes of a read that begins now."""
        return partial(self._auditor.read, operation, (keys,), self._auditor.whence())

    def _followed(
        self, operation: str, keys: KeyRange, future: "Future[_Result]"
    ) -> "Future[_Result]":
        future.add_done_callback(partial(tell_end, self._reading(operation, keys)))
        return future


# --- audited_service:
# Administration that is told to the audit log; watches, too, if reads are.


class AuditedService(KvService):
    def __init__(self, auditor: Auditor, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._auditor = auditor

    @property
    def is_bounded(self) -> bool:
        """Front ends say what they need, so that it can be told."""
        return self._auditor.has_reads or super().is_bounded

    def checked(self, *needs: Need, leases: Iterable[str] = ()) -> KvService:
        service = super().checked(*needs, leases=leases)
        read = [keys for access, keys in needs if access is Access.READ]
        if read:
            self._auditor.read("read", read, self._auditor.whence())
        return service

    def watch(self, keys: KeyRange, **options: Any) -> Watch:
        watch = super().watch(keys, **options)
        whence = self._auditor.whence()
        watch.address = whence.address
        self._auditor.read("watch", (keys,), whence)
        return watch

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        page = super().cluster_log(first_index, limit)
        self._auditor.read("clusterLog", (EVERYTHING,), self._auditor.whence())
        return page

    async def open_backup(self, *, stale: bool = False) -> Backup:
        ended = partial(self._auditor.administration, Action("backup"))
        return await audited(super().open_backup(stale=stale), ended)

    async def change_members(self, change: MembershipChange) -> MembersView:
        ended = partial(self._auditor.administration, member_change(change))
        return await audited(super().change_members(change), ended)

    def drain_member(self, member: NodeId, seconds: float) -> None:
        action = Action("drain", member)
        try:
            super().drain_member(member, seconds)
        except Exception as error:
            self._auditor.administration(action, error)
            raise
        self._auditor.administration(action, None)

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        ended = partial(self._auditor.administration, Action("transfer", target or ""))
        return await audited(super().transfer_leadership(target), ended)


# --- audited_writes:
# Writes whose outcomes are told to the audit log.


class AuditedWrites(WriteService):
    def __init__(self, auditor: Auditor, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._auditor = auditor

    def txn_for(
        self,
        waiter: Waiter[Outcome],
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> None:
        if self._auditor.has_reads:
            waiter = Told(partial(self._tell_reads, then, orelse, self._auditor.whence()), waiter)
        super().txn_for(waiter, request_id, compares, then, orelse)

    async def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> TxnResult:
        whence = self._auditor.whence()
        result = await super().txn(request_id, compares, then, orelse)
        self._tell_reads(then, orelse, whence, result.outcome, None)
        return result

    def _tell_reads(
        self,
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
        whence: Whence,
        outcome: Outcome | None,
        _error: BaseException | None,
    ) -> None:
        """Of the branch that was taken; the command knows nothing of them."""
        taken = () if outcome is None else branch_taken(outcome, then, orelse)
        read = [op.range for op in taken if isinstance(op, Get)]
        if read:
            self._auditor.read("txn", read, whence)

    def _queue(
        self,
        command: Command,
        waiter: Waiter[Outcome],
        weight: int = 1,
        reads: Sequence[KeyRange] = (),
    ) -> None:
        super()._queue(command, self._auditor.told(command, waiter), weight, reads)

    def _submit(self, command: Command, reads: Sequence[KeyRange] = ()) -> "Future[Outcome]":
        auditor, future = self._auditor, super()._submit(command, reads)
        if auditor.tells(command):
            ended = partial(auditor.ended, command, auditor.whence())
            future.add_done_callback(partial(tell_end, ended))
        return future


# --- guard_telling:
# What the guard tells the audit log: who signed in, and who was refused.


class AuthAuditor:
    """Without an ``audit`` nothing is told."""

    def __init__(self, audit: Audit | None) -> None:
        self._audit = audit

    def authentication_failed(self, user: str, via: str, address: str, error: Exception) -> None:
        """A request came without valid credentials."""
        self._tell(Kind.REFUSALS, "signIn", (user, via), address, error)

    def login(self, user: str, address: str, token: str, error: BaseException | None) -> None:
        """A password was sent; ``token`` is the id of the one that it was to give, if any.

        One that was certainly not made is not named.
        """
        is_made = token and ending(error)[0] != "refused"
        via = f"token {token}" if is_made else "password"
        self._tell(Kind.LOGINS, "login", (user[:NAME_CHARACTERS_MAX], via), address, error)

    def permission_denied(self, permissions: Permissions, reason: str, action: Action) -> None:
        """A user lacks a right."""
        address = ADDRESS.get()
        if self._audit is None or (address is None and self._is_followed(action)):
            return
        event = Event(
            kind=Kind.REFUSALS,
            operation="ask",
            asked=action.operation,
            user=permissions.user,
            via=permissions.via,
            address=address or "",
            subject=action.subject,
            keys=() if action.keys is None else (range_text(action.keys),),
            status="refused",
            reason=reason,
            trace_id=self._audit.trace_id(),
        )
        if action.change is not None:
            changed = with_change(event, action.change)
            event = replace(changed, operation="ask", asked=changed.operation)
        self._audit.tell(event)

    def _is_followed(self, action: Action) -> bool:
        """Whether the outcome of a request that waits is told anyway."""
        assert self._audit is not None
        return self._audit.has_reads or action.operation != "read"

    def _tell(
        self,
        kind: Kind,
        operation: str,
        caller: tuple[str, str],
        address: str,
        error: BaseException | None,
    ) -> None:
        if self._audit is None:
            return
        status, reason = ending(error)
        self._audit.tell(
            Event(
                kind=kind,
                operation=operation,
                user=caller[0],
                via=caller[1],
                address=address,
                status=status,
                reason=reason,
                trace_id=self._audit.trace_id(),
            )
        )


def make_service(
    context: NodeContext, components: Components, permissions: Permissions
) -> KvService:
    """Create the service for a caller with the given permissions."""
    audit = components.audit
    auditor = None if audit is None or permissions is UNRESTRICTED else Auditor(audit, permissions)
    new_writes = WriteService if auditor is None else partial(AuditedWrites, auditor)
    new_service = KvService if auditor is None else partial(AuditedService, auditor)
    new_reads = partial(AuditedReads, auditor) if auditor and auditor.has_reads else ReadService
    writes = new_writes(context, components.proposals, permissions=permissions)
    reads = new_reads(
        context,
        components.reads,
        log_time=components.log_time,
        recent=components.recent_reads,
        awaited=components.awaited_reads,
        permissions=permissions,
    )
    make = partial(make_service, context, components)
    return new_service(context, components, permissions, writes=writes, reads=reads, make=make)
