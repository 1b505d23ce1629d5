"""The WebSocket connections of etcd's JSON gateway."""

from uvicorn._types import ASGISendEvent
from uvicorn.protocols.utils import ClientDisconnected
from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol
from websockets import http11
from websockets.frames import Frame

from kvorum.app.http_protocol import HEAD_BYTES_MAX

# HttpProtocol has already limited the handshake. The library would also reject a line above 8 KiB,
# such as a browser's cookies or an OIDC token, and it has no option for that on a connection.
http11.MAX_LINE_LENGTH = http11.MAX_NUM_HEADERS = HEAD_BYTES_MAX


class WebSocketProtocol(WebSocketsSansIOProtocol):
    """uvicorn's WebSocket protocol, for clients that may not read, or may send invalid frames."""

    def handle_text(self, event: Frame) -> None:
        """Pass text on as bytes, which the gateway parses. uvicorn would log invalid UTF-8."""
        self.handle_bytes(event)

    def handle_ping(self) -> None:
        if self.writable.is_set():
            super().handle_ping()
        else:
            self.conn.data_to_send()  # Discard the pongs, which would fill the write buffer.

    async def send(self, message: ASGISendEvent) -> None:
        await self.writable.wait()
        if self.close_sent:  # An invalid frame has closed the connection, which is no bug.
            raise ClientDisconnected
        await super().send(message)

    def shutdown(self) -> None:
        if not self.transport.is_closing():  # A second close frame is an error.
            super().shutdown()

    def connection_lost(self, exc: Exception | None) -> None:
        """Also break the parser's reference cycles, because old objects are rarely collected."""
        super().connection_lost(exc)
        self.conn.parser.close()
        self.conn.parser_exc = self.conn.handshake_exc = None
