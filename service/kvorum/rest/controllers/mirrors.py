"""The controllers for the running mirrors: checks, the list of instances, and their own routes.

:mod:`kvorum.schemas.checks` and :mod:`kvorum.schemas.instances` describe the messages.
"""

import asyncio
from collections.abc import AsyncGenerator
from functools import partial
from typing import Annotated, Any, ClassVar, Final

import msgspec
from litestar import Controller, get, post
from litestar.params import JSONBody

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.commands import WriteOp
from kvorum.net.asgi import EncodedResponse, Headers
from kvorum.node.api import HeldInstance, KvService, MirrorsQuery
from kvorum.rest import schemas
from kvorum.rest.controllers.watch import (
    EVENT_STREAM,
    RETRY,
    STREAM_HEADERS,
    StreamEvent,
    sse_event,
    sse_heartbeat,
)
from kvorum.rest.errors import SETTINGS_REJECTED, TOO_LARGE
from kvorum.rest.framework import (
    OWN_BODY,
    CheckOption,
    Consistency,
    Kv,
    Request,
    RequestId,
    Response,
    SelectKey,
    SelectPrefix,
    Stream,
    in_header,
    in_query,
)
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, errors
from kvorum.rest.schemas import common_fields, doc
from kvorum.rest.txn import parse_checked
from kvorum.schemas.checks import (
    ANSWERS_ROUTE,
    CHECK_BYTES_MAX,
    CHECK_OPERATIONS_MAX,
    CHECKS_ROUTE,
    Answer,
    CheckReport,
)
from kvorum.schemas.instances import (
    COUNT_HEADER,
    MIRRORS_ROUTE,
    REPORTS_ROUTE,
    STREAM_ROUTE,
    WAIT_S_MAX,
    Hello,
    Mirrors,
    Report,
    Ticket,
)
from kvorum.schemas.verdicts import CONNECTIONS_HEADER, Verdict

_MESSAGE_BYTES_MAX: Final = 1 << 20
_OPERATIONS_AT_ONCE: Final = 2000
_COUNT: Final = COUNT_HEADER.lower().encode()

AwaitedRevision = Annotated[
    int,
    in_query(
        "The revision of your write. By default, the newest settings count.", ge=0, le=REVISION_MAX
    ),
]
WaitSeconds = Annotated[
    float,
    in_query(
        "Wait up to this many seconds, while an instance is on its way.",
        "wait",
        minimum=0,
        maximum=WAIT_S_MAX,
    ),
]
FollowersText = Annotated[
    str,
    in_query(
        "List only the mirrors of the writes with these `Kvorum-Followers`, joined by commas."
    ),
]
Brief = Annotated[
    bool, in_query("Name only five instances of each group, and none that is in force.")
]
Connections = Annotated[
    str | None,
    in_header(CONNECTIONS_HEADER, "Has no effect. A node of 0.17.0 needs it to set `isConnected`."),
]


class CheckBody(schemas.RequestBody, frozen=True):
    """Writes to ask the applications about, as in a batch. The body may have 8 MiB."""

    example: ClassVar = {"operations": [{"put": {"key": "shop/rate", "value": 50}}]}

    operations: Annotated[
        tuple[schemas.WriteOperation, ...],
        doc("The last operation on a key counts.", maxItems=CHECK_OPERATIONS_MAX),
    ]

    @staticmethod
    def bytes_max(_value_bytes_max: int, /) -> int:
        return CHECK_BYTES_MAX


class VerdictsResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The verdicts of the applications that mirror the selected keys."""

    verdicts: list[Verdict]


class MirrorController(Controller):
    tags = ("mirrors",)

    @post(
        CHECKS_ROUTE,
        operation_id="checkChange",
        status_code=200,
        responses=errors(*BODY_ERRORS, SETTINGS_REJECTED, *READ_ERRORS),
    )
    async def check(
        self,
        request: Request,
        kv: Kv,
        check_option: CheckOption,  # noqa: ARG002 - The node reads it.
        data: JSONBody[CheckBody],
    ) -> CheckReport:
        """Check a change without writing it.

        Asks the running applications that mirror the keys, as a write does. You need permission to
        read and write the keys. Use it for a dry run, or for a change of several batches, which you
        then send with `X-Kvorum-Check: skip`.
        """
        operations = data.operations
        if len(operations) > CHECK_OPERATIONS_MAX:
            raise TooLarge(
                f"{len(operations)} operations cannot be checked at once; the limit is "
                f"{CHECK_OPERATIONS_MAX}"
            )
        ops: list[WriteOp] = []
        for first in range(0, len(operations), _OPERATIONS_AT_ONCE):
            ops += parse_checked(
                operations[first : first + _OPERATIONS_AT_ONCE], request.options, first
            )
            await asyncio.sleep(0)
        return await kv.checks.check_whole("check", ops)

    @get(MIRRORS_ROUTE, operation_id="listMirrors", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def list_mirrors(
        self,
        request: Request,
        kv: Kv,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        revision: AwaitedRevision = 0,
        wait_s: WaitSeconds = 0,
        followers: FollowersText = "",
        brief: Brief = False,
    ) -> Mirrors:
        """List the running mirrors, or wait until they have a change.

        Returns the instances whose prefix overlaps `key` or `prefix`, or else all, as far as you
        have access to it. You need access to one of the selected keys, unless you select all.
        After a write, pass its `revision` and `followers`, and ask again while `isWaiting` is
        true. The node waits 5 s for an instance that is silent, and stops waiting once none has
        started or finished for 35 s.
        """
        if wait_s > WAIT_S_MAX:
            raise InvalidRequest(f"wait must be at most {WAIT_S_MAX} seconds; repeat the request")
        keys = request.key_range(key, prefix, None, None)
        return await kv.mirrors.find(MirrorsQuery(keys, revision, wait_s, followers, brief))

    @get("/verdicts", operation_id="listVerdicts", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def verdicts(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        consistency: Consistency = "linearizable",
        connections: Connections = None,  # noqa: ARG002 - declared for OpenAPI
    ) -> VerdictsResponse:
        """List the applications' stored verdicts on their settings.

        Returns those whose prefix overlaps `key` or `prefix`, or else all, as far as you may read
        the keys. With other access to a prefix, you get its verdicts without their names.
        A verdict covers your write once `isCurrent` is true or `revision` has reached it.
        One instance gives it for all, so prefer `GET /mirrors`.
        """
        keys = request.key_range(key, prefix, None, None)
        verdicts = await kv.mirrors.verdicts(keys, stale=consistency == "stale")
        return VerdictsResponse(**common_fields(kv, request_id), verdicts=verdicts)


_PRIVATE: Final[dict[str, Any]] = {"status_code": 200, "include_in_schema": False, "opt": OWN_BODY}


class InstanceController(Controller):
    """The routes that only the client's mirrors call. They are no part of the public API."""

    @post(STREAM_ROUTE, media_type=EVENT_STREAM, **_PRIVATE)
    async def stream(self, request: Request, kv: Kv) -> Stream[StreamEvent]:
        hello = _decoded(await request.read_bytes(_MESSAGE_BYTES_MAX), Hello)
        instance = await kv.mirrors.open_stream(hello)
        close = partial(kv.mirrors.close_stream, instance)
        return Stream(_events(kv, instance), close, (*STREAM_HEADERS, *_count(kv, instance.ticket)))

    @post([ANSWERS_ROUTE, REPORTS_ROUTE], **_PRIVATE)
    async def receive(self, request: Request, kv: Kv) -> Response[None]:
        body = await request.read_bytes(_MESSAGE_BYTES_MAX)
        return Response(deliver(kv, parse_message(request.context.route, body)))


async def _events(kv: KvService, instance: HeldInstance) -> AsyncGenerator[bytes]:
    mirrors = kv.mirrors
    yield RETRY
    while instance.is_open:
        event = await mirrors.next_event(instance)
        if event is None:
            yield sse_heartbeat()
        else:
            yield sse_event(b"ticket" if isinstance(event, Ticket) else b"question", event)
        del event  # A question can hold a whole prefix.


def parse_message(route: str, body: bytes) -> Answer | Report:
    """Decode the body of an instance's answer or report. Raises ``InvalidRequest``."""
    if len(body) > _MESSAGE_BYTES_MAX:
        raise TooLarge(f"the body may have at most {_MESSAGE_BYTES_MAX} bytes")
    return _decoded(body, Answer) if route == ANSWERS_ROUTE else _decoded(body, Report)


def deliver(kv: KvService, message: Answer | Report) -> EncodedResponse:
    """Pass an instance's message on to the node that has its stream."""
    if isinstance(message, Answer):
        kv.mirrors.answer(message)
        return EncodedResponse(200, b"{}")
    kv.mirrors.report(message)
    return EncodedResponse(200, b"{}", headers=_count(kv, message.ticket))


def _count(kv: KvService, ticket: str) -> Headers:
    """Return the header from which many instances know that few of them need to poll a verdict."""
    count = kv.mirrors.count_beside(ticket)
    return ((_COUNT, b"%d" % count),) if count else ()


def _decoded[Message](body: bytes, kind: type[Message]) -> Message:
    try:
        return msgspec.json.decode(body, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRequest(f"the body is not valid: {error}") from error
