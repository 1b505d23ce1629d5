"""The client of kvorum's own commands, which need more than the public API."""

import math
from collections.abc import Iterable
from threading import Event
from typing import TYPE_CHECKING, Unpack, override

from msgspec.structs import replace

from kvorum.client.environment import ClientOptions
from kvorum.client.errors import ClientError, NotSignedIn, WrongCluster
from kvorum.client.fork_locks import import_lock
from kvorum.client.model import Duration
from kvorum.client.recipes import is_outage
from kvorum.client.request import Call, Response
from kvorum.client.state import Config
from kvorum.client.sync.client import Client
from kvorum.client.sync.executor import Executor
from kvorum.client.txn import Write
from kvorum.client.wire.retry import Router, Send
from kvorum.client.wire.write_checks import WriteChecks

if TYPE_CHECKING:
    from kvorum.schemas.checks import CheckReport

_READINESS = Call("probe", "GET", "/readyz", lambda _: None)


def is_mistake(error: ClientError) -> bool:
    """Return whether a command that has just started should fail, instead of waiting.

    Once it has worked, it outlasts invalid credentials like an outage, until they are replaced.
    """
    return isinstance(error, NotSignedIn | WrongCluster) or not is_outage(error)


class ToolExecutor(Executor):
    """An executor that sends each write of keys in the mode of ``checks``, and records it there."""

    def __init__(self, config: Config) -> None:
        super().__init__(config)
        self.checks = WriteChecks()

    @override
    def run[T](
        self,
        call: Call[T],
        timeout_s: Duration | None = None,
        *,
        router: Router | None = None,
        stop: Event | None = None,
    ) -> T:
        if self.checks.applies_to(call):
            call = self.in_check_mode(self.checks.recorded(call))
        return super().run(call, timeout_s, router=router, stop=stop)

    def in_check_mode[T](self, call: Call[T]) -> Call[T]:
        """Return a call that skips its check, or waits for a slow one, as ``checks`` says.

        A slow check and a frozen node both send nothing, so a longer timeout would delay every
        failover. Instead, the call outlasts its timeout only while the node says that it is ready.
        """
        started_s = self.clock()

        def is_worth_waiting(endpoint: str) -> bool:
            waited_s = self.clock() - started_s
            if waited_s >= self.checks.wait_s or not self._is_ready(endpoint):
                return False
            self.checks.on_wait(waited_s)
            return True

        return self.checks.in_mode(call, is_worth_waiting)

    def _is_ready(self, endpoint: str) -> bool:
        within_s = self.limits.connect_s
        reply = self._exchange(Send(endpoint, _READINESS, within_s, within_s, within_s), [])
        # A proxy that routes only keys responds with 403 or 404.
        return isinstance(reply, Response) and reply.status < 500


class ToolClient(Client):
    """A client that can send any call, choose endpoints, and give up early.

    ``unreached_s`` and ``one_round`` are described at :class:`kvorum.client.wire.retry.Limits`.
    """

    _executor_class = ToolExecutor
    _executor: ToolExecutor

    def __init__(
        self,
        *,
        unreached_s: float = math.inf,
        one_round: bool = False,
        **options: Unpack[ClientOptions],
    ) -> None:
        super().__init__(**options)
        executor = self._executor
        executor.limits = replace(executor.limits, unreached_s=unreached_s, one_round=one_round)

    @property
    def executor(self) -> ToolExecutor:
        return self._executor

    @property
    def checks(self) -> WriteChecks:
        """The mode in which keys are written, and the results of their checks."""
        return self._executor.checks

    def check(self, operations: Write | Iterable[Write]) -> CheckReport:
        """Ask the running applications about writes, without storing them. Note it in ``checks``.

        Raises ``SettingsRejected``, ``TooLarge`` above the limits of a check, ``PermissionDenied``
        unless the user may read and write the keys, and an error for which
        :func:`is_unknown_route` is true at a node of 0.17.0.
        """
        with import_lock:
            from kvorum.client.wire import mirror_calls  # noqa: PLC0415  # slow import
        report = self._executor.run(self._executor.in_check_mode(mirror_calls.check(operations)))
        self.checks.note(report.state, report.followers)
        return report


def is_unknown_route(error: ClientError) -> bool:
    """Return whether a node lacks the route of a call, as one of the previous release may."""
    return error.problem is not None and error.problem.kind == "unknown-route"
