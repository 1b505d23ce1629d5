"""The requests with which a running mirror makes itself known, reports and answers. No I/O."""

import os
import socket

from msgspec.structs import replace

from kvorum.client.mirrors.progress import bounded_text
from kvorum.client.request import Call, Response, encode
from kvorum.client.wire.feeds import stream_call
from kvorum.schemas.checks import ANSWERS_ROUTE, Answer
from kvorum.schemas.instances import (
    COUNT_HEADER,
    HEARTBEAT_S,
    REPORTS_ROUTE,
    STREAM_ROUTE,
    Hello,
    Progress,
    Report,
)


class Identity:
    """What a mirror says about itself. ``verdict_key`` is empty for a plain mirror.

    It outlasts the mirror's workers, so that each stream can replace the one before it. A forked
    process is a new instance, and must not replace its parent's.
    """

    def __init__(self, prefix: str, verdict_key: str, file: str = "") -> None:
        self._prefix = prefix
        self._verdict_key = verdict_key
        self._file = file
        self.checks = bool(verdict_key)
        self._last_ticket = (0, "")  # With the process that has received it.

    def note_ticket(self, ticket: str) -> None:
        self._last_ticket = (os.getpid(), ticket)

    def stream(self, progress: Progress) -> Call[Response]:
        pid, ticket = self._last_ticket
        hello = Hello(
            prefix=self._prefix,
            host=bounded_text(socket.gethostname()),
            pid=os.getpid(),
            progress=progress,
            file=bounded_text(self._file),
            record=self._verdict_key,
            checks=self.checks,
            previous=ticket if pid == os.getpid() else "",
        )
        call = stream_call("mirror_stream", STREAM_ROUTE, heartbeat_s=HEARTBEAT_S)
        return replace(call, method="POST", content=encode(hello), stores_nothing=True)


def instance_count(response: Response) -> int | None:
    """Return how many instances of this release the node has, if the response says so."""
    count = response.headers.get(COUNT_HEADER.lower(), "")
    return int(count) if count.isdecimal() else None


def report(message: Report) -> Call[Response]:
    return _post("mirror_report", REPORTS_ROUTE, message)


def answer(message: Answer) -> Call[Response]:
    return _post("mirror_answer", ANSWERS_ROUTE, message)


def _post(operation: str, path: str, message: object) -> Call[Response]:
    return Call(
        operation,
        "POST",
        path,
        lambda response: response,
        content=encode(message),
        prefers_leader=False,
        stores_nothing=True,
    )
