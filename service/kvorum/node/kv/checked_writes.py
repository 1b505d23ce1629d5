"""The checks of one caller's changes by running applications (:mod:`kvorum.node.mirrors`).

A write that is held for its check is submitted again afterwards, because the check can take longer
than outcomes are kept. Every test of :mod:`kvorum.node.kv.writes` is thus repeated just before the
write is proposed.
"""

from asyncio import sleep
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from kvorum.errors import KvorumError, OutcomeUnknown
from kvorum.mvcc.commands import Access, Txn, WriteOp
from kvorum.mvcc.types import Outcome
from kvorum.node.access import Permissions, needs_of
from kvorum.node.kv.audit import Auditor
from kvorum.node.mirrors.checks import CHECK_MODE, Checks, ReportingWaiter, Submission
from kvorum.node.mirrors.results import SettingsRejected
from kvorum.node.waiters import Waiter
from kvorum.schemas.checks import CheckReport, CheckState

_AUTHORIZED_AT_ONCE: Final = 2000


class CheckedWrites:
    """``may_be_applied`` says whether an attempt with a request ID is or may yet be applied."""

    def __init__(
        self,
        checks: Checks,
        permissions: Permissions,
        auditor: Auditor | None,
        catch_up: Callable[[], Awaitable[None]],
        may_be_applied: Callable[[str], bool],
    ) -> None:
        self._checks = checks
        self._permissions = permissions
        self._auditor = auditor
        self._catch_up = catch_up
        self._may_be_applied = may_be_applied
        self.followed = checks.followed

    def admit(
        self, write: Submission, waiter: Waiter[Outcome], check: CheckReport | None
    ) -> Waiter[Outcome] | None:
        """Return the waiter with which to propose a write, or None if it is held for its check.

        A write that returns from there has its ``check``. Raises ``SettingsRejected``.
        """
        if check is None:
            mode = "skip" if write.is_repeated else CHECK_MODE.get()
            plan = self._checks.plan(write.command, mode)
            if plan.asked:
                request_id = write.command.request_id.removeprefix(self._permissions.prefix)
                reject = partial(self._rejection, request_id)
                self._checks.hold(plan, write, waiter, self._catch_up, reject)
                return None
            check = self._checks.without_asking(plan, write.permissions)
        if check.state is CheckState.REFUSED and not write.is_repeated:
            raise SettingsRejected(check)
        return ReportingWaiter(waiter, check)

    async def try_out(self, ops: Sequence[WriteOp]) -> CheckReport:
        """Ask the applications about writes without making them. A refusal is no exception.

        The answers reveal something of the keys, and the values reach an application's host. So the
        caller must be allowed to read and write the keys.
        """
        command = Txn("", (), tuple(ops))
        if ops:
            await self._catch_up()
        for count, (_, keys) in enumerate(needs_of(command), 1):
            self._permissions.check_keys(Access.WRITE, keys)
            self._permissions.check_keys(Access.READ, keys)
            if count % _AUTHORIZED_AT_ONCE == 0:
                await sleep(0)
        return await self._checks.try_out(command, self._permissions, self._catch_up)

    async def check_whole(
        self, operation: str, ops: Sequence[WriteOp], request_id: str = ""
    ) -> CheckReport:
        """Do as :meth:`try_out`, but audit a refusal as ``operation``, and raise it.

        ``request_id`` is that of the write that would follow, if it may have had another attempt.
        """
        report = await self.try_out(ops)
        if report.state is not CheckState.REFUSED:
            return report
        error = SettingsRejected(report)
        if self._auditor is not None:
            self._auditor.record_refusal(operation, Txn("", (), tuple(ops)), error)
        raise self._rejection(request_id, error) if request_id else error

    def _rejection(self, request_id: str, error: KvorumError) -> KvorumError:
        """Return the error for a write that its check has stopped.

        ``error`` says that it was not applied, which may be false of another attempt.
        """
        if not self._may_be_applied(self._permissions.prefix + request_id):
            return error
        return OutcomeUnknown(
            f"the outcome is unknown: an earlier attempt was sent to the cluster, and {error}",
            request_id=request_id,
        )
