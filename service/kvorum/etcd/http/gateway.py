"""``POST /v3/…``: the API for clients that have no gRPC."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from google.protobuf.message import Message

from kvorum.etcd.api import Method
from kvorum.etcd.http.calls import GatewayMemory, JsonCall, JsonStreamCall, JsonUnaryCall
from kvorum.etcd.http.exchange import (
    JSON_TYPE,
    Answer,
    Bodies,
    Receive,
    Scope,
    Send,
    begin,
    failed,
    failed_later,
    respond,
)
from kvorum.etcd.http.json_messages import first_of, requests_in, to_json
from kvorum.http2.calls import CallFailed, Handlers, Status
from kvorum.http2.request_heads import read_timeout


class Lines:
    """Answers of a stream, each a JSON text on a line of its own."""

    def __init__(self, send: Send, response_type: type[Message]) -> None:
        self._send = send
        self._response_type = response_type
        self._has_begun = False

    async def add(self, message: bytes) -> None:
        text = await to_json(self._response_type, message)
        await self._put(b'{"result":%b}\n' % text)

    async def _put(self, line: bytes, *, more: bool = True) -> None:
        if not self._has_begun:
            self._has_begun = True
            await begin(self._send, 200, JSON_TYPE)
        await self._send({"type": "http.response.body", "body": line, "more_body": more})

    async def end(self) -> None:
        await self._put(b"", more=False)

    async def fail(self, failure: CallFailed) -> None:
        """Behind an answer the status has been sent already."""
        if self._has_begun:
            await self._put(failed_later(failure) + b"\n", more=False)
        else:
            await respond(self._send, failed(failure))


@asynccontextmanager
async def _deadline(call: JsonCall) -> AsyncIterator[None]:
    """Of a client that says for how long it waits; raises ``CallFailed`` after it."""
    told = call.metadata.get("grpc-timeout")
    try:
        async with asyncio.timeout(None if told is None else read_timeout(told)):
            yield
    except TimeoutError as late:
        raise CallFailed(Status.DEADLINE_EXCEEDED, "context deadline exceeded") from late


class Gateway:
    """Asks the same handlers as clients that speak gRPC do."""

    def __init__(self, handlers: Handlers) -> None:
        self._handlers = handlers
        self._bodies = Bodies()
        self._memory = GatewayMemory()

    async def answer(self, method: Method, scope: Scope, receive: Receive, send: Send) -> None:
        """Sends the whole answer of a method that has one message, whatever it is."""
        call = JsonUnaryCall(method.path, scope, self._memory)
        try:
            request = first_of(method.request, await self._bodies.read(receive))
            async with _deadline(call):
                answered = await self._ask(call, request, receive)
            response = Answer(200, await to_json(method.response, answered))
        except CallFailed as failure:
            response = failed(failure)
        finally:
            call.release()
        await respond(send, response)

    async def stream(self, method: Method, scope: Scope, receive: Receive, send: Send) -> None:
        """The same for one that has many."""
        lines = Lines(send, method.response)
        try:
            body = await self._bodies.read(receive)
            call = JsonStreamCall(
                method.path,
                scope,
                requests=requests_in(method.request, body),
                send=lines.add,
            )
            async with _deadline(call):
                await self._converse(call, receive)
        except CallFailed as failure:
            await lines.fail(failure)
        else:
            await lines.end()

    async def _ask(self, call: JsonUnaryCall, request: bytes, receive: Receive) -> bytes:
        unary = self._handlers.unary.get(call.path)
        if unary is not None:
            unary(call, request)
            return await call.result
        answers: list[bytes] = []

        async def keep(message: bytes) -> None:
            answers.append(message)

        steps = JsonStreamCall(call.path, call.scope, requests=iter((request,)), send=keep)
        await self._converse(steps, receive)  # whoever left must not get a lock
        if not answers:
            raise CallFailed(Status.CANCELLED, "the client left before it was answered")
        return answers[0]

    async def _stream(self, call: JsonStreamCall) -> None:
        stream = self._handlers.stream.get(call.path)
        if stream is None:
            raise CallFailed(Status.UNIMPLEMENTED, f"unknown method {call.path}")
        await stream(call)

    async def _converse(self, call: JsonStreamCall, receive: Receive) -> None:
        """Until the handler ends, or the client leaves."""
        conversation = asyncio.ensure_future(self._stream(call))
        leaving = asyncio.ensure_future(receive())
        try:
            await asyncio.wait((conversation, leaving), return_when=asyncio.FIRST_COMPLETED)
            if conversation.done():
                conversation.result()
        finally:
            leaving.cancel()
            conversation.cancel()
            await asyncio.wait((conversation, leaving))
