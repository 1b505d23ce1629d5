"""What all routes do alike: ids, bodies, and errors as answers.

They answer on ASGI, without the framework's request objects, so that an error can name the
request's id and the hot path can share everything.
"""

import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypedDict

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.asgi import HTTPScope, Method, Receive
from kvorum.rest.http.body_reader import BodyReader
from kvorum.rest.http.callers import caller_of, context_of, service_of
from kvorum.rest.http.headers import (
    RequestHead,
    check_encoding,
    check_json_body,
    declared_length,
    parse_idempotency_key,
    read_head,
)
from kvorum.rest.http.json_body import ENVELOPE_BYTES_MAX
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.paths import KEY_PREFIX
from kvorum.rest.http.problems import INTERNAL, Context, kind_of, problem_of
from kvorum.rest.http.query import Query
from kvorum.rest.http.route_labels import KEY_ROUTE
from kvorum.rest.http.unread_answers import make_room

_DISCARDED_BYTES_MAX = 16 << 20

_logger = logging.getLogger("kvorum.rest")


class Leading(TypedDict):
    """Fields of every answer."""

    is_leader: bool
    leader_id: str


class Common(Leading):
    """Fields of every answer that names its request."""

    request_id: str


class Exchange(Struct, gc=False):
    """One request while it is answered; ``request_id`` is "" until :meth:`begin`.

    ``service`` does what its sender may do.
    """

    scope: HTTPScope
    receive: Receive
    head: RequestHead
    service: KvService
    guard: Guard
    options: RestOptions
    bodies: BodyReader
    key: bytes = b""
    request_id: str = ""

    @property
    def query(self) -> Query:
        """Parsed anew."""
        return Query(self.scope["query_string"])

    @property
    def caller(self) -> Caller:
        return caller_of(self.scope, self.guard)

    def in_path(self, name: str) -> str:
        """A parameter of the path, as the framework's router found it."""
        value: str = self.scope["path_params"][name]
        return value

    def begin(self) -> str:
        """The request's id: the client's own or a new one."""
        keys = self.head.idempotency_keys
        self.request_id = parse_idempotency_key(keys) if keys else self.service.new_request_id()
        return self.request_id

    async def json_body(self, bytes_max: int = ENVELOPE_BYTES_MAX) -> bytes:
        """Raises ``UnsupportedMediaType``, and as :meth:`BodyReader.read`."""
        check_json_body(self.head)
        return await self.bodies.read(self.receive, declared_length(self.head), bytes_max)

    async def raw_body(self) -> bytes:
        """A body of the size of a value, whatever it is; raises as :meth:`json_body`."""
        check_encoding(self.head)
        bytes_max = self.options.value_bytes_max
        return await self.bodies.read(self.receive, declared_length(self.head), bytes_max)

    def leading(self) -> Leading:
        """What the answer says first; for all but the most frequent requests."""
        leadership = self.service.leadership()
        return {"is_leader": leadership.is_leader, "leader_id": leadership.leader_id}

    def common(self) -> Common:
        """The same, and which request it answers."""
        return {**self.leading(), "request_id": self.request_id}

    def context(self) -> Context:
        """What a problem says of the request."""
        return context_of(self.scope, self.guard, self.request_id)


Handle = Callable[[Exchange], Awaitable[Answer]]
"""Answers one kind of request, or raises what makes a problem of it."""

Methods = Method | Sequence[Method]
Routes = Iterable[tuple[Methods, str, Handle]]
"""Methods, path in the framework's form, and who answers."""


class RequestHandler:
    """One for all routes, which share the bound on what unfinished bodies hold."""

    def __init__(self, guard: Guard, options: RestOptions) -> None:
        self._guard = guard
        self._options = options
        self._bodies = BodyReader(options)

    async def answer(self, scope: HTTPScope, receive: Receive, handle: Handle) -> Answer:
        """Never raises for what a request can cause."""
        guard, head = self._guard, read_head(scope["headers"])
        service = service_of(scope, guard)
        exchange = Exchange(scope, receive, head, service, guard, self._options, self._bodies)
        try:
            answer = await handle(exchange)
            make_room(scope, len(answer.body))
        except Exception as error:  # noqa: BLE001 - every one becomes an answer
            return _failed(error, exchange)
        return answer


def _failed(error: Exception, exchange: Exchange) -> Answer:
    """Its answer. What nobody expected is logged, without the key."""
    context = exchange.context()
    if kind_of(error) is INTERNAL:
        is_key = exchange.scope["raw_path"].startswith(KEY_PREFIX)
        _logger.error(
            "unexpected error while answering %s %s",
            exchange.scope["method"],
            KEY_ROUTE if is_key else context.path,
            exc_info=error,
        )
    answer = problem_of(error, context)
    if answer.status == 413 and not _worth_discarding(exchange.head):
        # The server would read on and throw away what follows.
        return replace(answer, headers=(*answer.headers, (b"connection", b"close")))
    return answer


def _worth_discarding(head: RequestHead) -> bool:
    return head.content_length.isdigit() and int(head.content_length) <= _DISCARDED_BYTES_MAX
