"""Every operation is interrupted wherever it waits, once and twice.

The async client's task is cancelled. In the sync client, a signal handler raises an exception.
"""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from itertools import count

import pytest

from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.scenarios import SCENARIOS
from tests.support.sampling import sampled

type NewApplication = Callable[[], Application]

SILENCE_S = 2.5
"""Longer than the 2 s after which the client gives up waiting for a release."""

TWICE_IN_CI = ("put", "watch", "lease", "lock", "started_mirror")
"""A request, a stream, and cleanups that a second interruption can cut short."""
SILENT_IN_CI = (*TWICE_IN_CI, "close")
WAIT_FOR_A_RELEASE = ("lease", "lock")


class Run:
    """One run of a scenario, which is interrupted at some points if it reaches them."""

    def __init__(
        self, app: Application, name: str, error: type[BaseException], *, silence_s: float = 0
    ) -> None:
        self._app = app
        self._name = name
        self._error = error
        self._silence_s = silence_s
        self._is_sync_close = name == "close" and error is not asyncio.CancelledError
        """It completes its steps after one interruption, and stops waiting after a second."""
        self.interrupted_s: list[float] = []

    def reaches(self, *points: int) -> bool:
        """Run and check the scenario. Return whether it was interrupted at all of the points."""
        try:
            self._app.run(partial(self._check, points))
        except BaseException as error:
            error.add_note(f"interrupted by {self._error.__name__} at the points {points}")
            raise
        return len(self.interrupted_s) == len(points)

    def _interrupt(self) -> None:
        self.interrupted_s.append(time.monotonic())
        self._app.node.be_silent(self._silence_s)
        self._app.interrupt(self._error)

    async def _check(self, points: tuple[int, ...]) -> None:
        app = self._app
        async with SCENARIOS[self._name](app) as use:
            error = await app.disturbed(use, dict.fromkeys(points, self._interrupt))
            if not self.interrupted_s:
                assert error is None
            else:
                assert type(error) is self._error, "the caller gets the interruption"
                assert time.monotonic() - self.interrupted_s[0] < self._allowed_s()
            if self._silence_s:
                await app.sleep(self._silence_s + TTL_S)  # A lease may have been left to expire.
            await use()
        await app.check_released(within_s=TTL_S + 1 if self._may_leave_a_lease() else 1)
        await app.close()

    def _allowed_s(self) -> float:
        """Return how long the interruption may take to reach the caller."""
        return 2 * SILENCE_S if self._is_sync_close and self._silence_s else 1

    def _may_leave_a_lease(self) -> bool:
        """Return whether a release may fail, so that its lease has to expire."""
        return bool(self._silence_s) or (self._is_sync_close and len(self.interrupted_s) > 1)


def ctrl_c(kind: str) -> type[BaseException]:
    return asyncio.CancelledError if kind == "async" else KeyboardInterrupt


def timeout(kind: str) -> type[BaseException]:
    return asyncio.CancelledError if kind == "async" else TimeoutError


def single_interruptions():
    """Yield each scenario with a healthy node and with a silent one."""
    for name in SCENARIOS:
        yield pytest.param(name, timeout, 0, id=f"healthy-{name}")
        marks = () if name in SILENT_IN_CI else pytest.mark.long
        yield pytest.param(name, ctrl_c, SILENCE_S, id=f"silent-{name}", marks=marks)


@pytest.mark.parametrize(("name", "error_of", "silence_s"), [*single_interruptions()])
def test_one_interruption(
    *,
    kind: str,
    name: str,
    error_of: Callable[[str], type[BaseException]],
    silence_s: float,
    new_application: NewApplication,
    record_property: Callable[[str, object], None],
) -> None:
    """With ``silence_s``, the node falls silent at the moment of the interruption."""
    runs = 0
    while Run(new_application(), name, error_of(kind), silence_s=silence_s).reaches(runs):
        runs += 1
    record_property("runs", runs)
    assert runs


@pytest.mark.parametrize("name", sampled(SCENARIOS, TWICE_IN_CI, others=pytest.mark.long))
def test_two_interruptions(
    kind: str,
    name: str,
    new_application: NewApplication,
    record_property: Callable[[str, object], None],
) -> None:
    runs = 0
    for first in count():
        for second in count(first + 1):
            run = Run(new_application(), name, ctrl_c(kind))
            if not run.reaches(first, second):
                break
            runs += 1
        if not run.interrupted_s:
            break
    record_property("runs", runs)
    assert first, "no run was interrupted"
    # Some operations never wait again after an interruption, so they have no pair of points.
    if name in WAIT_FOR_A_RELEASE:
        assert runs, "no run was interrupted twice"
