"""Managing the quotas of prefixes, and checking planned writes, on behalf of one caller."""

from asyncio import sleep
from collections.abc import Callable, Sequence
from itertools import chain

from kvorum.errors import Conflict, InvalidRequest, QuotaNotFound
from kvorum.mvcc.commands import QuotaCommand, SetQuota
from kvorum.mvcc.space.declaration_table import (
    DECLARATIONS,
    QUOTA_MISSING_MESSAGE,
    QUOTAS_FULL_MESSAGE,
)
from kvorum.mvcc.space.declarations import DeclaredPrefix
from kvorum.mvcc.space.usage import Cost, cost_of, growth_between, padded
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, prefix_range
from kvorum.node.access import Permissions, limits_action
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.history_reads import prefix_text
from kvorum.node.kv.space_forecast import Cursor, SpaceForecast
from kvorum.node.kv.writes import ReadWriteService
from kvorum.schemas.quotas import PlannedWrite, QuotaItem, quota_warning
from kvorum.schemas.space import QUOTA_BYTES_MAX, QUOTA_BYTES_MIN, QUOTAS_MAX, charge


class QuotaAdmin:
    """The operations on quotas. Changing them requires the role root."""

    def __init__(
        self, context: NodeContext, permissions: Permissions, service: ReadWriteService
    ) -> None:
        self._context = context
        self._machine = context.machine
        self._permissions = permissions
        self._service = service

    async def read(self, *, stale: bool) -> list[QuotaItem]:
        """Return the quotas of the prefixes that the caller may read."""
        if stale:
            self._context.restrictions.check()
            self._service.check_age()
        else:
            await self._service.catch_up()
        return describe_quotas(self._machine, self._permissions.may_read)

    def of(self, prefix: bytes) -> QuotaItem | None:
        """Return the present quota of exactly this prefix."""
        declared = self._machine.table(DECLARATIONS).by_prefix.get(prefix)
        return _item(self._machine, declared) if declared and declared.limits.quota_bytes else None

    async def change(self, command: QuotaCommand) -> Outcome:
        """Apply a command. Raises ``Conflict`` or ``QuotaNotFound`` if it fails.

        Any other failed outcome is that of a different request with the same id.
        """
        self._admit(command)
        outcome = await self._service.propose(command)
        if outcome.message == QUOTAS_FULL_MESSAGE:
            raise _too_many()
        if outcome.message == QUOTA_MISSING_MESSAGE:
            raise _missing(command.prefix)
        return outcome

    async def check(self, command: QuotaCommand) -> None:
        """Raise what :meth:`change` would raise now."""
        self._admit(command)
        await self._service.catch_up()
        self._permissions.check_root(limits_action(command))  # Again, with the newer state.
        if self.of(command.prefix) is not None:
            return
        if not isinstance(command, SetQuota):
            raise _missing(command.prefix)
        if len(self._machine.table(DECLARATIONS).with_quota) >= QUOTAS_MAX:
            raise _too_many()

    async def check_room(
        self, transactions: Sequence[Sequence[PlannedWrite]], cursor: str, *, may_fill: bool
    ) -> tuple[str, str]:
        """Describe the limit that would reject one of some transactions, or return "" for none.

        The second result continues the check with further transactions. It takes permission to
        read the keys, because the result depends on their sizes.
        """
        earlier, machine = Cursor.decode(cursor), self._machine
        await self._service.catch_up()
        for growth in chain(earlier.with_room, earlier.while_full):
            self._permissions.check_key(growth.key)
        forecast = SpaceForecast(machine, self._context.options.quota_bytes, may_fill=may_fill)
        forecast.resume(earlier)
        written: dict[bytes, Cost] = {}
        for writes in transactions:
            growths = []
            for write in writes:
                key = write.key.encode()
                self._permissions.check_key(key)
                old = written[key] if key in written else cost_of(key, machine.get(key))
                written[key] = _cost_after(key, write)
                growths.append(growth_between(key, old, written[key]))
            has_put = any(write.value_bytes is not None for write in writes)
            forecast.add_step(growths, has_put=has_put)
            await sleep(0)
        exceeded, may_read = forecast.exceeded, self._permissions.may_read
        problem = "" if exceeded is None else exceeded.visible(may_read).describe()
        return problem, forecast.cursor.encode()

    def _admit(self, command: QuotaCommand) -> None:
        self._permissions.check_root(limits_action(command))
        if not command.prefix:
            raise InvalidRequest("the prefix is empty; QUOTA_BYTES limits the whole store")
        if isinstance(command, SetQuota):
            _check_size(command.quota_bytes)


def describe_quotas(machine: StateMachine, may_read: Callable[[KeyRange], bool]) -> list[QuotaItem]:
    """Describe the quotas of the prefixes that a caller may read."""
    return [
        _item(machine, declared)
        for declared in machine.table(DECLARATIONS).with_quota
        if may_read(prefix_range(declared.limits.prefix))
    ]


def _item(machine: StateMachine, declared: DeclaredPrefix) -> QuotaItem:
    prefix, bytes_max = declared.limits.prefix, declared.limits.quota_bytes
    locks = machine.table(DECLARATIONS).locks.get(prefix)
    lock_bytes = None if locks is None else locks.used_bytes
    return QuotaItem(
        prefix=prefix_text(prefix),
        bytes_max=bytes_max,
        size_bytes=declared.size_bytes,
        keys=machine.count(prefix_range(prefix)),
        is_counting=declared.uncounted is not None or (locks is not None and locks.is_counting),
        lock_bytes=lock_bytes,
        warning=quota_warning(prefix_text(prefix), bytes_max, declared.size_bytes, lock_bytes or 0),
    )


def _cost_after(key: bytes, write: PlannedWrite) -> Cost:
    if write.value_bytes is None:
        return Cost()
    size_bytes = charge(key, write.value_bytes, write.content_type, has_ttl=False)
    return padded(size_bytes, write.value_bytes)


def _check_size(quota_bytes: int) -> None:
    if not QUOTA_BYTES_MIN <= quota_bytes <= QUOTA_BYTES_MAX:
        raise InvalidRequest(
            f"the quota (bytesMax) must be {QUOTA_BYTES_MIN} to {QUOTA_BYTES_MAX} bytes "
            f"(1 KiB to 1 TiB), not {str(quota_bytes)[:40]}"
        )


def _too_many() -> Conflict:
    return Conflict(
        f"{QUOTAS_MAX} prefixes already have a quota, which is the limit; remove one, or give a "
        "common parent a quota instead"
    )


def _missing(prefix: bytes) -> QuotaNotFound:
    return QuotaNotFound(
        f"the prefix {prefix_text(prefix)!r} has no quota; see `kvorum quota list`"
    )
