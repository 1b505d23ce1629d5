"""A fake node that sends exactly the bytes that a test specifies."""

import socket
import threading
from contextlib import suppress

BODY = b'{"isLeader":false,"leaderId":"","key":"k","value":"v","revision":1,"version":1}'
WHOLE = b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(BODY), BODY)
OPENED = b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nkvorum-revision: 4\r\n\r\n"


def raw_problem(status: int, kind: str) -> bytes:
    """Return a raw error response with a kvorum problem type."""
    body = b'{"type":"urn:kvorum:problem:%b","detail":"why"}' % kind.encode()
    return b"HTTP/1.1 %d No\r\ncontent-length: %d\r\n\r\n%b" % (status, len(body), body)


class ByteNode:
    """A server that sends the scripted ``answers`` in order, each in its pieces.

    A piece of None closes the connection, and ``b""`` waits for the client to close it.
    """

    def __init__(self, *answers: tuple[bytes | None, ...]) -> None:
        self._answers = iter(answers)
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listening.getsockname()[1]}"
        self.pause_s = 0.0
        """The delay before each piece."""
        self.connections = 0
        self.resets = 0
        self._open: socket.socket | None = None
        self.requests: list[bytes] = []
        self.asked = threading.Event()
        self.ended = threading.Event()
        self._never = threading.Event()
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._listening.accept()
            except OSError:
                return
            self.connections += 1
            self._open = connection
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # Send each piece now.
            with connection:
                try:
                    while self._answer(connection):
                        pass
                except ConnectionResetError:
                    self.resets += 1
            self.ended.set()

    def _answer(self, connection: socket.socket) -> bool:
        request = connection.recv(1 << 16)
        if not request:
            return False
        self.requests.append(request)
        self.asked.set()
        for piece in next(self._answers):
            if piece is None:
                return False
            if not piece:
                return bool(connection.recv(1))
            self._never.wait(self.pause_s)
            connection.sendall(piece)
        return True

    def close(self) -> None:
        self._listening.shutdown(socket.SHUT_RDWR)
        if self._open is not None:
            with suppress(OSError):  # it is closed
                self._open.shutdown(socket.SHUT_RDWR)
        self._listening.close()
        self._thread.join()
