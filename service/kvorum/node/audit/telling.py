"""From what somebody does to events of the audit log."""

from asyncio import CancelledError, Future
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final, Generic, NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import OutcomeUnknown, PermissionDenied
from kvorum.mvcc.commands import (
    Access,
    Change,
    ChangeUsers,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    SetAlarm,
    Txn,
)
from kvorum.mvcc.types import KeyRange, Outcome, Status, single_key
from kvorum.node.asked import ADDRESS, Asked
from kvorum.node.audit.change_words import name_of, words_of
from kvorum.node.rights import Rights
from kvorum.node.users.needs import needs_of
from kvorum.node.waiter import Waiter
from kvorum.telemetry.audit import Event, Kind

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
