"""A plain request as the service sees it: it waits for one answer, and gets one."""

from typing import Any, cast

from kvorum.errors import OutcomeUnknown
from kvorum.mvcc.types import Status
from kvorum.node.service import KvService
from kvorum.rest.fastpath import Connection, FastRequest, prepare_request
from kvorum.rest.types import ParsedHead, ParsedRequest
from kvorum.rest.urls import KEY_ROUTE
from tests.unit.node.fakes import STAMP, Bench, batch, entry, outcome, put_command
from tests.unit.rest.conftest import OPTIONS


class SilentService:
    """Takes a write, and leaves it to the test what becomes of it."""

    def new_request_id(self) -> str:
        return "r"

    def submit(self, *_: object) -> None:
        pass


def waiting_at(answers: list[FastRequest]) -> FastRequest:
    request = prepare_request(
        ParsedRequest("PUT", KEY_ROUTE, ParsedHead(11), b'{"value":1}', b"k"), OPTIONS
    )
    assert request is not None
    connection = cast("Connection", cast("Any", None))
    request.start(cast("KvService", SilentService()), connection, answers.append)
    return request


def queue(bench: Bench, waiting: FastRequest) -> None:
    bench.proposals.submit("r", put_command("r"), waiting)
    bench.proposals.take_batches(STAMP)


async def test_an_answered_write_gets_no_second_answer_when_its_time_is_over() -> None:
    bench, answers = Bench(), list[FastRequest]()
    waiting = waiting_at(answers)
    queue(bench, waiting)
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    bench.clock.advance(2 * bench.options.request_timeout_s)
    bench.proposals.expire()
    assert answers == [waiting]
    assert waiting.result == outcome("r")
    assert waiting.error is None


async def test_a_write_nobody_decides_is_told_so_once() -> None:
    bench, answers = Bench(), list[FastRequest]()
    waiting = waiting_at(answers)
    queue(bench, waiting)
    for _ in range(2):
        bench.clock.advance(2 * bench.options.request_timeout_s)
        bench.proposals.expire()
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    assert answers == [waiting]
    assert isinstance(waiting.error, OutcomeUnknown)


async def test_a_refusal_is_a_result() -> None:
    answers: list[FastRequest] = []
    waiting = waiting_at(answers)
    assert not waiting.done()
    refused = outcome("r")
    refused = type(refused)("r", Status.FULL, "full", 1, 0)
    waiting.set_result(refused)
    assert waiting.done()
    assert answers[0].result is refused


async def test_an_id_that_a_client_had_guessed_is_answered_to_both() -> None:
    """As if both had chosen it; neither waits in vain, and nothing is counted for ever."""
    bench, answers = Bench(), list[FastRequest]()
    guessed = bench.submit("r", put_command("r"))
    waiting = waiting_at(answers)
    queue(bench, waiting)
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    assert await guessed == outcome("r")
    assert answers == [waiting]
    assert bench.proposals.writes.size_bytes == 0
