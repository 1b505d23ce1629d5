"""Declaring, listing and erasing retained history, on behalf of one caller.

A dry run makes the checks of the state machine on this node's copy of the state, after catching
up. Later writes can make the real request discard more, or fail.
"""

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from kvorum.errors import Conflict, Full, InvalidRequest, KvorumError, RetentionNotFound
from kvorum.mvcc.commands import ForgetKey, RemoveRetention, RetentionCommand, SetRetention
from kvorum.mvcc.history import structs
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.types import (
    NO_ROOM_FOR_BUDGET_MESSAGE,
    PREFIX_MISSING_MESSAGE,
    PREFIX_OVERLAPS_MESSAGE,
    PREFIXES_FULL_MESSAGE,
    Outcome,
    prefix_range,
)
from kvorum.node.access import Permissions, limits_action
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.history_reads import describe_retained, prefix_text
from kvorum.node.kv.writes import ReadWriteService
from kvorum.schemas.conventions import DECLARATIONS_MAX
from kvorum.schemas.own_keys import OWN_FOLDERS
from kvorum.schemas.retention import (
    AGE_S_MAX,
    BUDGET_BYTES_MAX,
    BUDGET_BYTES_MIN,
    Discards,
    RetentionItem,
)

_REJECTIONS: Final = (
    PREFIX_OVERLAPS_MESSAGE,
    PREFIXES_FULL_MESSAGE,
    PREFIX_MISSING_MESSAGE,
)


class RetentionPreview(Struct, frozen=True):
    """What a command would discard: retained changes, and revisions of the store's history."""

    discards: Discards
    revisions: int


class RetentionAdmin:
    """The operations on declarations. Changing them requires the role root.

    ``log_now_ms`` returns the present log time.
    """

    def __init__(
        self,
        context: NodeContext,
        permissions: Permissions,
        service: ReadWriteService,
        log_now_ms: Callable[[], int],
    ) -> None:
        self._context = context
        self._machine = context.machine
        self._permissions = permissions
        self._service = service
        self._log_now_ms = log_now_ms

    async def read(self, *, stale: bool) -> list[RetentionItem]:
        """Return the declarations of the prefixes that the caller may read."""
        if stale:
            self._context.restrictions.check()
            self._service.check_age()
        else:
            await self._service.catch_up()
        return [
            describe_retained(history, self._context.unix_ms())
            for history in self._machine.retention.histories
            if self._permissions.may_read(prefix_range(history.declaration.prefix))
        ]

    def concerning(self, command: RetentionCommand) -> RetentionItem | None:
        """Return the present declaration of a command's prefix, or the one that has its key."""
        history = self._history_of(command)
        return None if history is None else describe_retained(history, self._context.unix_ms())

    async def change(self, command: RetentionCommand) -> Outcome:
        """Apply a command. Raises ``Conflict``, ``Full`` or ``RetentionNotFound`` if it fails.

        Any other failed outcome is that of a different request with the same id.
        """
        self._admit(command)
        outcome = await self._service.change_retention(command)
        if outcome.message in _REJECTIONS and not isinstance(command, ForgetKey):
            raise self._error(outcome.message, command)
        if outcome.message == NO_ROOM_FOR_BUDGET_MESSAGE and isinstance(command, SetRetention):
            raise _no_room(command, outcome.detail)
        return outcome

    async def preview(self, command: RetentionCommand) -> RetentionPreview:
        """Return what :meth:`change` would discard, or raise what it would raise."""
        self._admit(command)
        await self._service.catch_up()
        self._permissions.check_root(limits_action(command))  # Again, with the newer state.
        history, revisions = self._history_of(command), 0
        found = structs.Discards()
        if isinstance(command, SetRetention):
            found = self._beyond_limits(command, history)
        elif isinstance(command, RemoveRetention):
            if history is None:
                raise self._error(PREFIX_MISSING_MESSAGE, command)
            found = history.until(self._machine.revision)
        else:
            revisions = self._machine.history_revisions
            if history is not None:
                found = history.until_last_change_of(command.key)
        return RetentionPreview(_describe_discards(found), revisions)

    def _beyond_limits(
        self, command: SetRetention, history: PrefixHistory | None
    ) -> structs.Discards:
        machine, quota_bytes = self._machine, self._context.options.quota_bytes
        if conflict := machine.retention.conflict(command.prefix):
            raise self._error(conflict, command)
        declaration = machine.retention.declaration_after(command)
        growth_bytes = machine.retention.growth_bytes(declaration)
        if growth_bytes > 0 and (exceeded := machine.exceeded_by(growth_bytes, quota_bytes)):
            raise _no_room(command, exceeded.describe())
        if history is None:
            return structs.Discards()
        by_budget = history.beyond_budget(declaration.bytes_max)
        by_age = history.beyond_age(declaration.age_s_max, self._log_now_ms())
        return by_budget if by_budget.changes > by_age.changes else by_age

    def _admit(self, command: RetentionCommand) -> None:
        self._permissions.check_root(limits_action(command))
        if isinstance(command, SetRetention):
            _check_declaration(command)

    def _history_of(self, command: RetentionCommand) -> PrefixHistory | None:
        retention = self._machine.retention
        if isinstance(command, ForgetKey):
            return retention.covering(command.key)
        return retention.named(command.prefix)

    def _error(self, message: str, command: SetRetention | RemoveRetention) -> KvorumError:
        """Turn the message of a rejected command into an error that says what to do."""
        machine, prefix = self._machine, prefix_text(command.prefix)
        overlapping = machine.retention.overlapping(prefix_range(command.prefix))
        others = ", ".join(repr(prefix_text(history.declaration.prefix)) for history in overlapping)
        if message == PREFIX_OVERLAPS_MESSAGE:
            return Conflict(
                f"the prefix {prefix!r} overlaps {others or 'another prefix'}, whose history is "
                "already retained; change that declaration, or remove it first"
            )
        if message == PREFIXES_FULL_MESSAGE:
            return Conflict(
                f"{DECLARATIONS_MAX} prefixes already retain their history, which is the limit; "
                "remove one, or declare a common parent instead"
            )
        hint = f"did you mean {others}?" if others else "see `kvorum retention list`"
        return RetentionNotFound(f"no retention is declared for the prefix {prefix!r}; {hint}")


def _no_room(command: SetRetention, why: str) -> Full:
    return Full(
        f"the budget for {prefix_text(command.prefix)!r} does not fit into the quota, which "
        f"reserves it in full; choose a smaller one, or make room: {why}"
    )


def _check_declaration(command: SetRetention) -> None:
    """Raise ``InvalidRequest`` unless a declaration's prefix and limits are allowed."""
    prefix = prefix_text(command.prefix)
    if not prefix:
        raise InvalidRequest("the prefix is empty; the whole store cannot retain its history")
    for own in OWN_FOLDERS:
        if prefix.startswith(own) or own.startswith(prefix):
            raise InvalidRequest(
                f"the prefix {prefix!r} overlaps {own!r}, which kvorum uses itself; choose another"
            )
    if not BUDGET_BYTES_MIN <= command.bytes_max <= BUDGET_BYTES_MAX:
        raise InvalidRequest(
            f"the budget (bytesMax) must be {BUDGET_BYTES_MIN} to {BUDGET_BYTES_MAX} bytes "
            f"(1 KiB to 1 TiB), not {str(command.bytes_max)[:40]}"
        )
    if not 0 <= command.age_s_max <= AGE_S_MAX:
        raise InvalidRequest(
            f"the age limit (ageSecondsMax) must be 1 to {AGE_S_MAX} seconds (100 years), "
            f"not {str(command.age_s_max)[:40]}"
        )


def _describe_discards(found: structs.Discards) -> Discards:
    last = found.last
    attribution = None if last is None else last.attribution
    return Discards(
        changes=found.changes,
        size_bytes=found.size_bytes,
        until_revision=None if last is None else last.revision,
        until_time_ms=None if attribution is None else attribution.unix_ms,
    )
