"""The entry to the checks, for the write path: whom a write concerns, and holding it back."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Final, NamedTuple

from kvorum.errors import InvalidRequest, KvorumError, Overloaded, Rejected
from kvorum.mvcc.commands import KeyCommand, PlainCommand, PutOp, Txn
from kvorum.mvcc.types import Outcome
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.directory import Directory
from kvorum.node.mirrors.edits import concerned_prefixes
from kvorum.node.mirrors.notes import Pace
from kvorum.node.mirrors.queues import Answers, Follow, HeldWrite, Queues
from kvorum.node.mirrors.records import name_of
from kvorum.node.mirrors.results import CheckedOutcome, Plan, report_of
from kvorum.node.waiters import Waiter
from kvorum.schemas.checks import (
    CHECK_BYTES_MAX,
    CHECK_HEADER,
    CHECK_OPERATIONS_MAX,
    CHECK_S,
    STARTED_CHECK_S,
    CheckMode,
    CheckReport,
    CheckState,
)
from kvorum.telemetry.spans import Span
from kvorum.util.futures import drop_traceback
from kvorum.util.logs import Throttle

CHECK_MODE: Final[ContextVar[CheckMode | None]] = ContextVar("kvorum.check", default=None)
"""What the client of the current request has asked for, if anything."""

_QUIET_S: Final = 60.0

_log = logging.getLogger("kvorum.node")


def check_mode(text: str) -> CheckMode:
    """Parse the value of ``CHECK_HEADER``, or raise ``InvalidRequest``."""
    match text.strip().lower():
        case "skip":
            return "skip"
        case "wait":
            return "wait"
    raise InvalidRequest(f"{CHECK_HEADER} must be skip or wait, not {text[:40]!r}")


class Submission(NamedTuple):
    """A validated and authorized write. ``is_repeated`` says that its request ID has an outcome.

    ``again`` submits it once more, with the result of its check. That may raise as the first time.
    """

    command: PlainCommand
    size_bytes: int
    permissions: Permissions
    is_repeated: bool
    again: Callable[[Waiter[Outcome], CheckReport], None]


class ReportingWaiter:
    """A waiter that adds the result of the check to a write's outcome."""

    __slots__ = ("_check", "_waiter")

    def __init__(self, waiter: Waiter[Outcome], check: CheckReport) -> None:
        self._waiter = waiter
        self._check = check

    def done(self) -> bool:
        return self._waiter.done()

    def set_result(self, result: Outcome, /) -> None:
        self._waiter.set_result(CheckedOutcome.of(result, self._check))

    def set_exception(self, error: Exception, /) -> None:
        self._waiter.set_exception(error)


class Checks:
    """The checks of this node's writes."""

    def __init__(self, context: NodeContext, directory: Directory, queues: Queues) -> None:
        self._machine = context.machine
        self._now_s = context.clock.monotonic_s
        self._metrics = context.metrics.mirrors
        self._spans = None if context.tracing is None else context.tracing.spans
        self._directory = directory
        self._queues = queues
        self._warnings = Throttle(_QUIET_S, self._now_s)
        self.followed = directory.followed

    def plan(self, command: object, mode: CheckMode | None) -> Plan:
        """Return the mirrors that a command concerns, and which of them to ask."""
        directory = self._directory
        if not isinstance(command, KeyCommand):
            return Plan(())
        concerned = concerned_prefixes(command, self.followed, self._machine)
        slowest = Pace.SLOW if mode == "wait" else Pace.QUICK
        asked, unable, absent = list[str](), list[str](), list[str]()
        for prefix, has_setting in sorted(concerned.items()):
            for record in directory.records_of(prefix) if has_setting and mode != "skip" else ():
                if paces := directory.holders_of(record):
                    (asked if min(paces.values()) <= slowest else unable).append(record)
                elif directory.is_expected(record):
                    asked.append(record)
                else:
                    (unable if directory.is_watched(record) else absent).append(record)
        prefixes = tuple(prefix.decode() for prefix in concerned)
        is_complete = mode is None or not directory.has_old_member()
        return Plan(prefixes if is_complete else None, tuple(asked), tuple(unable), tuple(absent))

    def without_asking(self, plan: Plan, permissions: Permissions) -> CheckReport:
        """Return the result for a write whose plan has no record to ask."""
        return self._conclude(plan, {}, permissions, self._now_s(), self._start_span(plan))

    def hold(
        self,
        plan: Plan,
        write: Submission,
        waiter: Waiter[Outcome],
        catch_up: Callable[[], Awaitable[None]],
        reject: Callable[[KvorumError], KvorumError],
    ) -> None:
        """Check a write, and then submit it again in the current context.

        ``reject`` chooses what to report for an error that stops the write on the way.
        """
        assert isinstance(write.command, KeyCommand), "only writes of keys have records to ask"
        context = copy_context()

        def proceed(report: CheckReport, follow: Follow) -> None:
            followed = follow(waiter)
            try:
                context.run(write.again, followed, report)
            except (InvalidRequest, Rejected) as error:
                drop_traceback(error)
                followed.set_exception(reject(error))
            except Exception as error:  # noqa: BLE001 - The front end reports it.
                followed.set_exception(error)

        self._enqueue(
            plan,
            write.command,
            write.size_bytes,
            write.permissions,
            is_trial=False,
            has_left=waiter.done,
            catch_up=partial(context.run, catch_up),
            proceed=proceed,
            fail=lambda error: waiter.set_exception(reject(error)),
        )

    async def try_out(
        self,
        command: Txn,
        permissions: Permissions,
        catch_up: Callable[[], Awaitable[None]],
    ) -> CheckReport:
        """Check a change without writing it. Raises ``Rejected`` without a leader or room."""
        plan = self.plan(command, CHECK_MODE.get())
        ops = command.then
        size_bytes = sum(
            len(op.key) + (len(op.value) if isinstance(op, PutOp) else 0) for op in ops
        )
        if len(ops) > CHECK_OPERATIONS_MAX or size_bytes > CHECK_BYTES_MAX:
            plan = plan._replace(asked=(), unable=(*plan.asked, *plan.unable))
        if not plan.asked:
            return self.without_asking(plan, permissions)
        result: asyncio.Future[CheckReport] = asyncio.get_running_loop().create_future()
        self._enqueue(
            plan,
            command,
            size_bytes,
            permissions,
            is_trial=True,
            has_left=result.done,
            catch_up=partial(copy_context().run, catch_up),
            proceed=lambda report, _follow: result.set_result(report),
            fail=result.set_exception,
        )
        return await result

    def _enqueue(
        self,
        plan: Plan,
        command: KeyCommand,
        size_bytes: int,
        permissions: Permissions,
        *,
        is_trial: bool,
        has_left: Callable[[], bool],
        catch_up: Callable[[], Awaitable[None]],
        proceed: Callable[[CheckReport, Follow], None],
        fail: Callable[[KvorumError], None],
    ) -> None:
        start_s, span = self._now_s(), self._start_span(plan)

        def conclude(answers: Answers, follow: Follow) -> None:
            proceed(self._conclude(plan, answers, permissions, start_s, span), follow)

        limit_s = STARTED_CHECK_S if CHECK_MODE.get() == "wait" else CHECK_S
        write = HeldWrite(
            command, size_bytes, limit_s, is_trial, has_left, catch_up, conclude, fail
        )
        try:
            self._queues.add(plan.asked, write)
        except Overloaded as error:
            drop_traceback(error)
            fail(error)

    def _start_span(self, plan: Plan) -> Span | None:
        spans = self._spans
        request = None if spans is None else spans.current()
        if spans is None or request is None or not (plan.asked or plan.unable or plan.absent):
            return None
        return spans.start("kvorum.check", request.context, spans.now_ns())

    def _conclude(
        self,
        plan: Plan,
        answers: Answers,
        permissions: Permissions,
        start_s: float,
        span: Span | None,
    ) -> CheckReport:
        report = report_of(plan, answers, permissions)
        if span is not None and self._spans is not None:
            span.set("kvorum.check.state", report.state.value)
            span.end(self._spans.now_ns())
        if report.state is not CheckState.SKIPPED:
            self._metrics.checks.inc(report.state.value)
            self._metrics.check_times.observe(self._now_s() - start_s)
        silent = [record for record in (*plan.asked, *plan.unable) if record not in answers]
        if silent and report.state is CheckState.UNCHECKED and self._warnings.allows():
            _log.warning(
                "a write was not checked, because an application has not answered in time; "
                "`kvorum mirrors` lists its instances",
                extra={"applications": ", ".join(map(name_of, silent))},
            )
        return report
