"""The `kvorum register` command.

The main thread waits for COMMAND and receives the signals. A second thread runs the checks and all
requests, so that an outage delays neither a signal nor the reaping of orphans.
"""

import math
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from threading import Event
from time import monotonic
from uuid import uuid4

from msgspec import Raw

from kvorum.cli.child_process import Child, running
from kvorum.cli.keys.values import from_word
from kvorum.cli.output import printable
from kvorum.cli.parsers.leases import RegisterArguments
from kvorum.cli.session import with_client
from kvorum.cli.signals import FROM_TERMINAL
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.sync.recipes import Registration
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.util.reporting import InvalidOption
from kvorum.util.timed_commands import LIMIT_S, Finished, run_timed

CHECK_INTERVAL_S = 1.0
FAILURES_TO_REMOVE = 2
_STOPPING = (signal.SIGTERM, *FROM_TERMINAL)
"""SIGHUP makes most servers reload. SIGWINCH stops Apache, but a resized terminal also sends it."""
_MARKER = "KVORUM_REGISTER_ID"


@with_client
def run_register(client: ToolClient, arguments: RegisterArguments, console: Console) -> int:
    if not arguments.command_line:
        raise InvalidOption("give the COMMAND to run after --")
    value = Raw(from_word(arguments.value, arguments).raw)
    registration = client.register(arguments.key, value, arguments.ttl)
    presence = Presence(registration, partial(_test_login, client), console)
    with (
        running(arguments.command_line, {_MARKER: uuid4().hex}, _MARKER, console) as child,
        ThreadPoolExecutor(1) as thread,
    ):
        supervisor = Supervisor(presence, child, arguments)
        supervision = thread.submit(supervisor.run)
        try:
            code = child.wait(supervisor.on_signal)
        finally:
            supervisor.end()
    supervision.result()
    return code


def _test_login(client: ToolClient) -> None:
    """Raise if the credentials are invalid, which a registration would only log and retry."""
    try:
        client.users.me(timeout_s=CHECK_INTERVAL_S)
    except ClientError as error:
        if is_mistake(error):
            raise


class Presence:
    """Writes and removes the key according to the checks, and logs each change of its state."""

    def __init__(
        self, registration: Registration, test_login: Callable[[], None], console: Console
    ) -> None:
        self.removed_s = -math.inf
        """When the key was last removed."""
        self._registration = registration
        self._test_login = test_login
        self._console = console
        self._key = printable(registration.key)
        self._failures = 0
        self._is_started = False
        self._has_started = False
        self._has_registered = False
        self._state = ""

    def checked(self, check: Finished) -> None:
        if not check.problem:
            self._failures = 0
            self._register()
            return
        self._failures += 1
        if self._failures >= FAILURES_TO_REMOVE:
            self.remove()
            state = f"{self._key} is not registered, because the check {check.problem}"
            self._log(state, check.output)

    def _register(self) -> None:
        """Start the registration. Only a mistake at the beginning raises, such as a wrong token."""
        try:
            self._registration.start()
        except ClientError as error:
            if not self._has_started:
                raise
            self._log(f"cannot register {self._key}; retrying", str(error))
            return
        self._is_started = self._has_started = True
        if self._registration.is_registered:
            self._has_registered = True
            self._log(f"registered {self._key}")
            return
        if not self._has_registered:
            self._test_login()
        self._log(f"{self._key} is not registered; retrying")

    def remove(self) -> None:
        if self._is_started:
            self._registration.stop()
            self._is_started, self.removed_s = False, monotonic()

    def announce_stop(self, wait_s: float) -> None:
        self._log(f"no longer registering {self._key}; stopping the command in {wait_s:.1f} s")

    def _log(self, state: str, details: str = "") -> None:
        if state != self._state:
            self._state = state
            lines = [f"  {printable(line)}" for line in details.splitlines()]
            self._console.warn("\n".join([f"kvorum: {state}", *lines]))


class Supervisor:
    """Checks the command until it exits or must stop, and then removes its key.

    :meth:`run` is called from another thread than the other methods.
    """

    def __init__(self, presence: Presence, child: Child, arguments: RegisterArguments) -> None:
        self._presence = presence
        self._child = child
        self._arguments = arguments
        self._stop_signal = 0
        self._is_leaving = Event()
        self._skips_drain = Event()

    def on_signal(self, number: int) -> None:
        if number not in _STOPPING:
            self._child.forward(number)
        elif self._is_leaving.is_set():
            self._skips_drain.set()
            self._child.forward(number)
        else:
            self._stop_signal = number
            self._is_leaving.set()

    def end(self) -> None:
        """Make :meth:`run` return as soon as the key is removed, because the command has exited."""
        self._skips_drain.set()
        self._is_leaving.set()

    def run(self) -> None:
        try:
            self._follow_checks()
            self._drain()
        except BaseException:  # The command must not keep running without supervision.
            self._child.stop()
            raise

    def _follow_checks(self) -> None:
        while not self._is_leaving.is_set():
            check = self._check()
            if not self._is_leaving.is_set():
                self._presence.checked(check)
                self._is_leaving.wait(CHECK_INTERVAL_S)
        self._presence.remove()

    def _check(self) -> Finished:
        if self._arguments.check is None:
            return Finished(0, "")
        return run_timed(
            self._arguments.check,
            limit_s=min(self._arguments.ttl, LIMIT_S),
            is_cancelled=self._is_leaving.is_set,
        )

    def _drain(self) -> None:
        """Forward the signal once the key has been absent for --drain."""
        wait_s = max(0.0, self._presence.removed_s + self._arguments.drain - monotonic())
        if wait_s and not self._skips_drain.is_set():
            self._presence.announce_stop(wait_s)
        if not self._skips_drain.wait(wait_s):
            self._child.forward(self._stop_signal)
