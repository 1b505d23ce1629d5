"""Fake gRPC calls, for testing handlers without a network."""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from google.protobuf.message import Message

from kvorum.etcd.gateway import GatewayMemory
from kvorum.net.http2.calls import CallFailed, Handlers, Metadata, Status
from kvorum.net.tls.peer_certificate import PeerCertificate


class FakeCall:
    """The attributes that unary and streaming calls share."""

    def __init__(self, path: str = "", metadata: Mapping[str, str] | None = None) -> None:
        self.path = path
        self.metadata = metadata or {}
        self.peer = "127.0.0.1:50000"
        self.is_tls = False
        self.certificate: PeerCertificate | None = None
        self._ended: list[Callable[[], None]] = []

    def on_end(self, ended: Callable[[], None]) -> None:
        self._ended.append(ended)

    def give_up(self) -> None:
        """Cancel the call, as a client would."""
        for ended in self._ended:
            ended()


class FakeUnaryCall(FakeCall):
    """A unary call. The future ``result`` gets its response or error."""

    def __init__(self, path: str = "", metadata: Mapping[str, str] | None = None) -> None:
        super().__init__(path, metadata)
        self.memory = GatewayMemory()
        self.result: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def set_trailers(self, _metadata: Metadata) -> None:
        """Do nothing, because no caller reads the trailers."""

    def respond(self, message: bytes) -> None:
        if not self.result.done():  # Otherwise the test has cancelled it.
            self.result.set_result(message)

    def fail(self, status: Status, text: str) -> None:
        if not self.result.done():
            self.result.set_exception(CallFailed(status, text))


class FakeStreamCall(FakeCall):
    """A streaming call whose requests come from the test. :meth:`finish` half-closes it."""

    def __init__(self, path: str = "", metadata: Mapping[str, str] | None = None) -> None:
        super().__init__(path, metadata)
        self._requests: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._responses: asyncio.Queue[bytes] = asyncio.Queue()
        self.reads = asyncio.Event()
        """The client reads responses only while this is set."""
        self.reads.set()

    async def receive(self) -> bytes | None:
        return await self._requests.get()

    async def send(self, message: bytes) -> None:
        await self.reads.wait()
        await self._responses.put(message)

    def request(self, message: Message) -> None:
        self.request_bytes(message.SerializeToString())

    def request_bytes(self, message: bytes) -> None:
        self._requests.put_nowait(message)

    def finish(self) -> None:
        self._requests.put_nowait(None)

    async def next_response[Response: Message](self, response_type: type[Response]) -> Response:
        """Wait for the next response and return it."""
        return response_type.FromString(await self.next_response_bytes())

    async def next_response_bytes(self) -> bytes:
        return await self._responses.get()

    def sent[Response: Message](self, response_type: type[Response]) -> Sequence[Response]:
        """Return the responses that the test has not read yet."""
        return [
            response_type.FromString(self._responses.get_nowait())
            for _ in range(self._responses.qsize())
        ]


async def ask[Response: Message](
    handlers: Handlers, path: str, request: Message, response_type: type[Response]
) -> Response:
    """Send one request to a unary or stream handler, and return its response or raise its error."""
    if path in handlers.unary:
        unary = FakeUnaryCall(path)
        handlers.unary[path](unary, request.SerializeToString())
        return response_type.FromString(await unary.result)
    stream = FakeStreamCall(path)
    stream.request(request)
    stream.finish()
    await handlers.stream[path](stream)
    [response] = stream.sent(response_type)
    return response
