"""A mirror with an application reports its progress, and answers its node's questions."""

import asyncio
import logging
import os
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from typing import Any

import pytest

from kvorum.schemas.instances import REPORTS_ROUTE, STREAM_ROUTE, InstanceState
from tests.support.client.scripted import call, entered, frame, make_client, problem_response
from tests.support.wait import soon
from tests.unit.client.mirrors.asking_node import AskingNode, edits

pytestmark = pytest.mark.usefixtures("virtual_clock")
until = partial(soon, poll_s=0.01)


class Application:
    """A mirror whose validator takes ``check_s``, and records the rates that it has seen."""

    def __init__(self, kind: str, stack: AsyncExitStack) -> None:
        self.node = AskingNode()
        self.check_s = 0.0
        self.validated: list[int] = []
        self.events: list[object] = []
        self._kind = kind
        self._stack = stack

    async def start(self, **options: Any) -> Any:
        @dataclass
        class Settings:
            rate: int
            note: str = ""

            def __post_init__(settings) -> None:  # noqa: N805 - self is the application
                self.validated.append(settings.rate)
                threading.Event().wait(self.check_s)

        client = await self._stack.enter_async_context(entered(make_client(self._kind, self.node)))
        self._stack.callback(self.node.close)
        callbacks = {"on_change": self.events.append, "on_error": self.events.append}
        options = {"type": Settings, "application": ("shop", "v1"), **callbacks, **options}
        return await self._stack.enter_async_context(entered(client.mirror("app/", **options)))


@pytest.fixture
async def application(kind: str) -> AsyncIterator[Application]:
    async with AsyncExitStack() as stack:
        yield Application(kind, stack)


def blocking_callback(kind: str, seconds: float) -> Callable[[object], object]:
    if kind == "sync":
        return lambda _: threading.Event().wait(seconds)
    return lambda _: asyncio.sleep(seconds)


def revisions(node: AskingNode) -> list[tuple[int, int]]:
    return [(report.progress.revision, report.progress.received) for report in node.reports]


# --- The stream ------------------------------------------------------------------------------


async def test_a_started_mirror_is_an_instance(application: Application) -> None:
    await application.start()
    [hello] = application.node.hellos
    assert (hello.prefix, hello.pid, hello.checks, hello.previous) == (
        "app/",
        os.getpid(),
        True,
        "",
    )
    assert hello.record.startswith("_mirrors/app/@shop/verdict/v1/")
    assert (hello.progress.revision, hello.progress.received, hello.progress.key_count) == (1, 1, 1)
    await asyncio.sleep(10)
    assert not application.node.reports


async def test_a_mirror_without_an_application_is_none(application: Application) -> None:
    await application.start(application=None)
    assert not application.node.hellos


async def test_a_new_stream_replaces_the_last_one(application: Application) -> None:
    mirror, node = await application.start(), application.node
    node.streams[0].close()
    await until(lambda: len(node.hellos) == 2)
    assert node.hellos[1].previous == "t1"
    assert await node.ask(rate="x") == "refused"
    assert node.answers[0].ticket == "t2"
    await call(mirror.stop)
    await until(node.streams[1].closed.is_set)


async def test_a_mirror_reports_that_it_stops(application: Application) -> None:
    mirror, node = await application.start(), application.node
    await call(mirror.stop)
    assert [(report.ticket, report.is_last) for report in node.reports] == [("t1", True)]


async def test_a_failing_last_report_hardly_delays_a_stop(application: Application) -> None:
    mirror, node = await application.start(), application.node
    for host in "abc":
        node.rejections[host, REPORTS_ROUTE] = problem_response(503, "unavailable")
    start_s = time.monotonic()
    await call(mirror.stop)
    assert time.monotonic() - start_s < 1
    await until(node.streams[0].closed.is_set)


async def test_a_node_of_the_last_release_is_skipped(application: Application) -> None:
    node = application.node
    for host in "ab":
        node.rejections[host, STREAM_ROUTE] = problem_response(404, "unknown-route")
    await application.start()
    assert await node.ask(rate="x") == "refused"
    assert {host for host, path in node.requests if path.startswith("/mirrors/a")} == {"c"}


@pytest.mark.parametrize(
    ("status", "problem", "level"),
    [
        (404, "unknown-route", logging.INFO),
        (403, "permission-denied", logging.WARNING),
        (429, "overloaded", logging.WARNING),
    ],
)
async def test_a_rejected_stream_does_not_disturb_the_mirror(
    application: Application,
    caplog: pytest.LogCaptureFixture,
    status: int,
    problem: str,
    level: int,
) -> None:
    caplog.set_level(logging.INFO, "kvorum.client")
    node, rejection = application.node, problem_response(status, problem)
    rejection.headers["retry-after"] = "30"
    node.rejections = {(host, STREAM_ROUTE): rejection for host in "abc"}
    started_s = time.monotonic()
    mirror = await application.start()
    node.store(rate=2)
    await until(lambda: mirror.current.rate == 2)
    await call(mirror.catch_up)
    assert time.monotonic() - started_s < 0.5
    await asyncio.sleep(10)
    assert [record.levelno for record in caplog.records] == [level]
    assert "is neither listed nor asked" in caplog.text
    assert sum(path == STREAM_ROUTE for _, path in node.requests) <= 3 * 9
    node.rejections = {}
    await until(lambda: node.hellos)
    assert node.hellos[0].progress.revision == 2


# --- Reports ---------------------------------------------------------------------------------


async def test_an_ordinary_change_costs_one_report(application: Application) -> None:
    await application.start()
    node = application.node
    for values in ({"rate": 2}, {"note": "a", "nose": "b"}, {"note": None}):
        node.store(**values)
        await asyncio.sleep(3)
    assert revisions(node) == [(2, 2), (3, 3), (4, 4)]
    assert [report.number for report in node.reports] == [1, 2, 3]
    assert [report.progress.key_count for report in node.reports] == [1, 3, 2]
    assert [warning.key for warning in node.reports[-1].progress.warnings] == ["app/nose"]


async def test_rapid_changes_share_their_reports(application: Application) -> None:
    await application.start()
    node = application.node
    for rate in range(100):
        last = node.store(rate=rate)
        await asyncio.sleep(0.01)
    await until(lambda: (last, last) in revisions(node))
    assert 5 < len(node.reports) <= 12
    assert all(old < new for old, new in pairwise(revisions(node)))


async def test_rejected_settings_are_reported_without_their_value(application: Application) -> None:
    await application.start()
    node = application.node
    node.store(rate="hunter2")
    await until(lambda: node.reports)
    progress = node.reports[0].progress
    assert (progress.revision, progress.received, progress.stuck.revision) == (1, 2, 2)
    assert (progress.stuck.state, progress.stuck.valid) == (InstanceState.REJECTS, 1)
    assert [problem.key for problem in progress.stuck.problems] == ["app/rate"]
    assert "hunter2" not in repr(progress)
    node.store(rate=3)
    await until(lambda: (3, 3) in revisions(node))
    assert node.reports[-1].progress.stuck is None


async def test_a_change_behind_a_callback_is_reported_as_working(
    application: Application, kind: str
) -> None:
    await application.start(on_change=blocking_callback(kind, 5))
    node = application.node
    node.store(rate=2)
    await asyncio.sleep(0.5)
    node.store(rate=3)
    await asyncio.sleep(0.9)
    assert revisions(node) == [(2, 2)]
    await asyncio.sleep(10)
    assert revisions(node) == [(2, 2), (2, 3), (3, 3)]


async def test_a_report_is_repeated_until_the_node_has_it(application: Application) -> None:
    await application.start()
    node = application.node
    node.rejections["a", REPORTS_ROUTE] = problem_response(404, "unknown-route")
    node.store(rate=2)
    await until(lambda: ("a", REPORTS_ROUTE) in node.requests)
    node.rejections = {}
    await until(lambda: node.reports)
    node.streams[0].pieces.append(frame("ticket", ticket="t1"))
    await until(lambda: revisions(node) == [(2, 2), (2, 2)])


async def test_a_restored_cluster_gets_the_lower_revision(application: Application) -> None:
    node = application.node
    node.revision = 50
    mirror = await application.start()
    node.revision, node.values = 7, {"rate": "x"}
    await call(mirror.catch_up)
    await until(lambda: (0, 7) in revisions(node))


async def test_keys_from_before_a_restore_are_not_in_force(application: Application) -> None:
    node = application.node
    node.cluster = "old:uid"
    mirror = await application.start()
    node.cluster, node.revision, node.values = "new:uid", 1000, {"rate": "x"}
    node.streams[0].close()  # The watch has not noticed yet.
    await until(lambda: revisions(node) == [(0, 0)])
    await call(mirror.catch_up)
    await until(lambda: revisions(node)[-1] == (0, 1000))
    node.store(rate=2)
    await until(lambda: revisions(node)[-1] == (1001, 1001))


# --- Questions -------------------------------------------------------------------------------


async def test_a_question_leaves_no_trace_in_the_mirror(
    application: Application, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "kvorum.client")
    mirror, node = await application.start(), application.node
    assert await node.ask(rate=2, nose=1) == "accepted"
    assert await node.ask(rate="hunter2") == "refused"
    assert "hunter2" not in repr(node.answers)
    assert (mirror.current.rate, mirror.error, application.events) == (1, None, [])
    assert (caplog.records, node.reports) == ([], [])


async def test_an_answer_does_not_wait_for_a_callback(application: Application, kind: str) -> None:
    await application.start(on_change=blocking_callback(kind, 5))
    node = application.node
    node.store(rate=2)
    await until(lambda: node.reports)
    asked_s = time.monotonic()
    assert await node.ask(rate="x") == "refused"
    assert time.monotonic() - asked_s < 0.2


async def test_a_question_without_steps_is_answered(application: Application) -> None:
    await application.start()
    assert await application.node.results(application.node.send()) == []


async def test_a_slow_check_says_that_it_has_started_and_runs_once(
    application: Application,
) -> None:
    application.check_s = 3
    mirror, node = await application.start(), application.node
    assert await node.results(node.send(edits(rate=2), timeout_s=90)) == ["accepted"]
    assert [answer.results is None for answer in node.answers] == [True, False]
    assert node.answers[-1].check_s == pytest.approx(3, abs=0.1)
    node.store(rate=2)
    await until(lambda: mirror.current.rate == 2)
    assert application.validated == [1, 2]


async def test_questions_that_expire_during_a_check_are_dropped(application: Application) -> None:
    application.check_s = 3
    await application.start()
    node = application.node
    numbers = [node.send(edits(rate=rate)) for rate in (2, 3, 4)]
    assert [await node.results(number) for number in numbers] == [["accepted"], [], []]
    assert application.validated == [1, 2]


async def test_a_stored_change_goes_before_a_slow_check(application: Application) -> None:
    application.check_s = 3
    await application.start()
    node = application.node
    node.store(rate=2)
    assert await node.results(node.send(edits(rate=3), timeout_s=90)) == ["accepted"]
    assert application.validated == [1, 2, 3]


@pytest.mark.parametrize("failure", [SystemExit, GeneratorExit, asyncio.CancelledError])
async def test_a_validator_that_exits_leaves_the_write_unchecked(
    application: Application, caplog: pytest.LogCaptureFixture, failure: type[BaseException]
) -> None:
    @dataclass
    class Fragile:
        rate: int

        def __post_init__(self) -> None:
            if self.rate == 31337:
                raise failure(self.rate)

    await application.start(type=Fragile)
    node = application.node
    assert [await node.ask(rate=rate) for rate in (31337, 31337, 2)] == [
        "unchecked",
        "unchecked",
        "accepted",
    ]
    assert caplog.text.count("cannot check a change") == 1
    assert "31337" not in caplog.text
