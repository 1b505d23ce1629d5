"""Setting, listing and removing the quotas of prefixes, on behalf of one caller."""

from kvorum.errors import Conflict, InvalidRequest, QuotaNotFound
from kvorum.mvcc.commands import QuotaCommand, SetQuota
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.space.declaration_table import (
    DECLARATIONS,
    QUOTA_MISSING_MESSAGE,
    QUOTAS_FULL_MESSAGE,
)
from kvorum.mvcc.space.declarations import DeclaredPrefix
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.access import Permissions, limits_action
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.history_reads import prefix_text
from kvorum.node.kv.writes import ReadWriteService
from kvorum.schemas.quotas import QuotaItem
from kvorum.schemas.space import QUOTA_BYTES_MAX, QUOTA_BYTES_MIN, QUOTAS_MAX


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
        return [
            self._item(declared)
            for declared in self._machine.table(DECLARATIONS).with_quota
            if self._permissions.may_read(prefix_range(declared.limits.prefix))
        ]

    def of(self, prefix: bytes) -> QuotaItem | None:
        """Return the present quota of exactly this prefix."""
        declared = self._machine.table(DECLARATIONS).by_prefix.get(prefix)
        return self._item(declared) if declared and declared.limits.quota_bytes else None

    async def change(self, command: QuotaCommand) -> Outcome:
        """Apply a command. Raises ``Conflict`` or ``QuotaNotFound`` if it fails.

        Any other failed outcome is that of a different request with the same id.
        """
        await self._admit(command)
        outcome = await self._service.propose(command)
        if outcome.message == QUOTAS_FULL_MESSAGE:
            raise _too_many()
        if outcome.message == QUOTA_MISSING_MESSAGE:
            raise _missing(command.prefix)
        return outcome

    async def check(self, command: QuotaCommand) -> None:
        """Raise what :meth:`change` would raise now."""
        await self._admit(command)
        await self._service.catch_up()
        self._permissions.check_root(limits_action(command))  # Again, with the newer state.
        if self.of(command.prefix) is not None:
            return
        if not isinstance(command, SetQuota):
            raise _missing(command.prefix)
        if len(self._machine.table(DECLARATIONS).with_quota) >= QUOTAS_MAX:
            raise _too_many()

    async def _admit(self, command: QuotaCommand) -> None:
        self._permissions.check_root(limits_action(command))
        if not command.prefix:
            raise InvalidRequest("the prefix is empty; QUOTA_BYTES limits the whole store")
        if isinstance(command, SetQuota):
            _check_size(command.quota_bytes)
        await self._service.formats.require(TEAMS_LEVEL, "a quota")

    def _item(self, declared: DeclaredPrefix) -> QuotaItem:
        prefix = declared.limits.prefix
        return QuotaItem(
            prefix=prefix_text(prefix),
            bytes_max=declared.limits.quota_bytes,
            size_bytes=declared.size_bytes,
            keys=self._machine.count(prefix_range(prefix)),
            is_counting=declared.uncounted is not None,
        )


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
