"""A minimal blocking WebSocket client."""

import socket
import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from wsproto import ConnectionType, WSConnection, events

TIMEOUT_S = 10.0


class WebSocket:
    """A connection. ``handshake`` is the event that accepted or rejected it."""

    def __init__(self, connection: socket.socket, request: events.Request) -> None:
        self._socket = connection
        self._protocol = WSConnection(ConnectionType.CLIENT)
        self._events = self._read()
        self._socket.sendall(self._protocol.send(request))
        self.handshake = next(self._events)

    def _read(self) -> Iterator[events.Event]:
        while data := self._socket.recv(1 << 16):
            self._protocol.receive_data(data)
            yield from self._protocol.events()

    def send(self, text: str) -> None:
        self._socket.sendall(self._protocol.send(events.TextMessage(text)))

    def receive(self) -> str | None:
        """Return the next text message, or None if the server has closed the connection."""
        text = ""
        for event in self._events:
            if not isinstance(event, events.TextMessage):
                break
            text += event.data
            if event.message_finished:
                return text
        return None


@contextmanager
def connect(
    address: str,
    path: str,
    *,
    headers: Sequence[tuple[bytes, bytes]] = (),
    subprotocols: Sequence[str] = (),
    tls: ssl.SSLContext | None = None,
) -> Iterator[WebSocket]:
    host, _, port = address.rpartition(":")
    request = events.Request(
        address, path, extra_headers=list(headers), subprotocols=list(subprotocols)
    )
    plain = socket.create_connection((host, int(port)), TIMEOUT_S)
    with plain if tls is None else tls.wrap_socket(plain, server_hostname=host) as connection:
        yield WebSocket(connection, request)
