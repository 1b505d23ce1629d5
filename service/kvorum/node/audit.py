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
from kvorum.node.access import Need, Rights, Waiter
from kvorum.node.auth.login import Claimed
from kvorum.node.auth.permissions import needs_of
from kvorum.node.reads import ReadService
from kvorum.node.service import KvService
from kvorum.node.snapshots import Backup
from kvorum.node.status import Leadership, LogPage, MembersView
from kvorum.node.txn_results import Get, TxnOp, TxnResult, branch_taken
from kvorum.node.types import (
    ADDRESS,
    Asked,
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


class Telling:
    """On behalf of one user."""

    def __init__(self, audit: Audit, rights: Rights) -> None:
        self._audit = audit
        self._rights = rights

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
            request_id=command.request_id.removeprefix(self._rights.prefix),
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

    def administration(self, asked: Asked, error: BaseException | None) -> None:
        """Of members, leadership and backups. What the user may not do, the guard tells."""
        if isinstance(error, PermissionDenied):
            return
        kind, operation, whence = Kind.ADMINISTRATION, asked.operation, self.whence()
        event = self._event(kind, operation, whence, *ending(error), subject=asked.subject)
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
            user=self._rights.user,
            via=self._rights.via,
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


async def followed(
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

    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        super().__init__(*parts, **named)
        self._telling = telling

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
        return followed(super().count(request_id, keys, **options), ended)

    def leases(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        found = super().leases(after, limit=limit)
        self._tell("leases", EVERYTHING)
        return found

    # --- parts -------------------------------------------------------------------------

    def _tell(self, operation: str, keys: KeyRange) -> None:
        self._telling.read(operation, (keys,), self._telling.whence())

    def _reading(
        self, operation: str, keys: KeyRange
    ) -> Callable[[object, BaseException | None], None]:
        """To be called with what becomes of a read that begins now."""
        return partial(self._telling.read, operation, (keys,), self._telling.whence())

    def _followed(
        self, operation: str, keys: KeyRange, future: "Future[_Result]"
    ) -> "Future[_Result]":
        future.add_done_callback(partial(tell_end, self._reading(operation, keys)))
        return future


# --- audited_service:
# Administration that is told to the audit log; watches, too, if reads are.


class AuditedService(KvService):
    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._telling = telling

    @property
    def is_bounded(self) -> bool:
        """Front ends say what they need, so that it can be told."""
        return self._telling.has_reads or super().is_bounded

    def checked(self, *needs: Need, leases: Iterable[str] = ()) -> KvService:
        service = super().checked(*needs, leases=leases)
        read = [keys for access, keys in needs if access is Access.READ]
        if read:
            self._telling.read("read", read, self._telling.whence())
        return service

    def watch(self, keys: KeyRange, **options: Any) -> Watch:
        watch = super().watch(keys, **options)
        whence = self._telling.whence()
        watch.address = whence.address
        self._telling.read("watch", (keys,), whence)
        return watch

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        page = super().cluster_log(first_index, limit)
        self._telling.read("clusterLog", (EVERYTHING,), self._telling.whence())
        return page

    async def open_backup(self, *, stale: bool = False) -> Backup:
        ended = partial(self._telling.administration, Asked("backup"))
        return await followed(super().open_backup(stale=stale), ended)

    async def change_members(self, change: MembershipChange) -> MembersView:
        ended = partial(self._telling.administration, member_change(change))
        return await followed(super().change_members(change), ended)

    def drain_member(self, member: NodeId, seconds: float) -> None:
        asked = Asked("drain", member)
        try:
            super().drain_member(member, seconds)
        except Exception as error:
            self._telling.administration(asked, error)
            raise
        self._telling.administration(asked, None)

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        ended = partial(self._telling.administration, Asked("transfer", target or ""))
        return await followed(super().transfer_leadership(target), ended)


# --- audited_writes:
# Writes whose outcomes are told to the audit log.


class AuditedWrites(WriteService):
    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._telling = telling

    def txn_for(
        self,
        waiter: Waiter[Outcome],
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> None:
        if self._telling.has_reads:
            waiter = Told(partial(self._tell_reads, then, orelse, self._telling.whence()), waiter)
        super().txn_for(waiter, request_id, compares, then, orelse)

    async def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> TxnResult:
        whence = self._telling.whence()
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
            self._telling.read("txn", read, whence)

    def _queue(
        self,
        command: Command,
        waiter: Waiter[Outcome],
        weight: int = 1,
        reads: Sequence[KeyRange] = (),
    ) -> None:
        super()._queue(command, self._telling.told(command, waiter), weight, reads)

    def _submit(self, command: Command, reads: Sequence[KeyRange] = ()) -> "Future[Outcome]":
        telling, future = self._telling, super()._submit(command, reads)
        if telling.tells(command):
            ended = partial(telling.ended, command, telling.whence())
            future.add_done_callback(partial(tell_end, ended))
        return future


# --- guard_telling:
# What the guard tells the audit log: who signed in, and who was refused.


class GuardTelling:
    """Without an ``audit`` nothing is told."""

    def __init__(self, audit: Audit | None) -> None:
        self._audit = audit

    def stranger(self, who: Claimed, address: str, error: Exception) -> None:
        """A request came without valid credentials."""
        self._tell(Kind.REFUSALS, "signIn", who, address, error)

    def login(self, user: str, address: str, token: str, error: BaseException | None) -> None:
        """A password was sent; ``token`` is the id of the one that it was to give, if any.

        One that was certainly not made is not named.
        """
        is_made = token and ending(error)[0] != "refused"
        via = f"token {token}" if is_made else "password"
        who = Claimed(user[:NAME_CHARACTERS_MAX], via)
        self._tell(Kind.LOGINS, "login", who, address, error)

    def refused(self, rights: Rights, reason: str, asked: Asked) -> None:
        """A user lacks a right."""
        address = ADDRESS.get()
        if self._audit is None or (address is None and self._is_followed(asked)):
            return
        event = Event(
            kind=Kind.REFUSALS,
            operation="ask",
            asked=asked.operation,
            user=rights.user,
            via=rights.via,
            address=address or "",
            subject=asked.subject,
            keys=() if asked.keys is None else (range_text(asked.keys),),
            status="refused",
            reason=reason,
            trace_id=self._audit.trace_id(),
        )
        if asked.change is not None:
            changed = with_change(event, asked.change)
            event = replace(changed, operation="ask", asked=changed.operation)
        self._audit.tell(event)

    def _is_followed(self, asked: Asked) -> bool:
        """Whether the outcome of a request that waits is told anyway."""
        assert self._audit is not None
        return self._audit.has_reads or asked.operation != "read"

    def _tell(
        self,
        kind: Kind,
        operation: str,
        who: Claimed,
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
                user=who.user,
                via=who.via,
                address=address,
                status=status,
                reason=reason,
                trace_id=self._audit.trace_id(),
            )
        )
