"""Writes that an instance on the other node checks, and the wait until it has them in force."""

import asyncio
from collections.abc import AsyncIterator
from itertools import count

from msgspec import json

from kvorum.schemas.checks import ANSWERS_ROUTE, Answer, CheckState, Edit, Question, StepResult
from kvorum.schemas.instances import REPORTS_ROUTE, STREAM_ROUTE, Hello, Progress, Report, Ticket
from kvorum.schemas.verdicts import VERDICT, Remark, record_folder
from tests.faults.soak.clients import Endpoint, Http, abandon, check_status, http_request
from tests.faults.soak.rest_requests import Rest
from tests.support.tasks import cancel_and_join

REFUSED = 422


async def repeat_checks(
    writer: Endpoint, holder: Endpoint, unique: str, sent: set[tuple[str, str]]
) -> None:
    """Open the stream of an instance on ``holder``, and write its settings through ``writer``."""
    prefix = f"checked/{unique}/"
    record = f"{record_folder(prefix, 'soak')}{VERDICT}{unique}/"
    hello = Hello(prefix, "soak", 1, Progress(), record=record, checks=True)
    async with Http(writer) as http:
        rest = Rest(http, sent)
        async with Http(holder) as stream:
            stream.writer.write(
                http_request(holder.token, "POST", STREAM_ROUTE, json.encode(hello))
            )
            events = _events(stream)
            ticket = json.decode((await anext(events))[1], type=Ticket).ticket
            answering = asyncio.create_task(_answer(events, writer, ticket))
            try:
                await _write(rest, prefix, ticket, answering)
            finally:
                await cancel_and_join(answering)
        await rest("DELETE /keys?prefix=checked/", None, 200, {"x-kvorum-check": "skip"})


async def _write(rest: Rest, prefix: str, ticket: str, answering: asyncio.Task[None]) -> None:
    http, key = rest.http, f"{prefix}rate"
    for number in count(1):  # On a busy machine, the answer can be too late to refuse a write.
        response = await http.send("PUT", f"/key/{key}", {"value": -number})
        if response.status == REFUSED:
            break
        check_status("an unchecked write", response, 200)
        assert not answering.done(), "the instance has stopped answering"
    await rest("POST /checks", {"operations": [{"put": {"key": key, "value": 1}}]})
    revision = (await rest(f"PUT /key/{key}", {"value": 2}))["revision"]
    rollout = f"/mirrors?prefix={prefix}&revision={revision}&wait=10"
    await abandon(http.endpoint, http_request(http.endpoint.token, "GET", rollout))
    await rest(
        f"POST {REPORTS_ROUTE}", json.encode(Report(ticket, 1, Progress(revision, revision, 1)))
    )
    await rest(f"GET {rollout}")
    await rest("GET /mirrors?brief=true")


async def _events(stream: Http) -> AsyncIterator[tuple[bytes, bytes]]:
    """Yield the name and the data of each server-sent event."""
    head = await stream.response(has_body=False)
    check_status(STREAM_ROUTE, head, 200)
    name = b""
    while size := int(await stream.reader.readuntil(), 16):
        for line in (await stream.reader.readexactly(size + 2)).splitlines():
            field, _, value = line.partition(b": ")
            if field == b"event":
                name = value
            elif field == b"data":
                yield name, value


async def _answer(events: AsyncIterator[tuple[bytes, bytes]], node: Endpoint, ticket: str) -> None:
    async with Http(node) as http:
        async for name, data in events:
            if name == b"question":
                question = json.decode(data, type=Question)
                results = [_result(step) for step in question.steps[:1]]
                answer = json.encode(Answer(ticket, question.number, results))
                await http.call("POST", ANSWERS_ROUTE, answer)


def _result(step: list[Edit]) -> StepResult:
    negative = [edit.key.decode() for edit in step if (edit.value or b"").startswith(b"-")]
    problems = [Remark(key, "must not be negative") for key in negative]
    return StepResult(CheckState.REFUSED if problems else CheckState.ACCEPTED, problems)
