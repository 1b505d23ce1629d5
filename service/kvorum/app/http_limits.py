"""Protections for the HTTP ports: a connection limit, parse errors, and Upgrade header removal."""

import logging
import re
import sys
import time
from asyncio import Semaphore, Transport
from collections.abc import Callable
from http import HTTPStatus
from typing import Final, Protocol, cast

from httptools import HttpParserInvalidMethodError, HttpParserInvalidURLError

from kvorum.net.asgi import (
    CLOSE,
    PROBLEM_TYPE,
    ASGIApp,
    EncodedResponse,
    HTTPScope,
    Receive,
    Scope,
    Send,
    UnreadResponses,
)
from kvorum.net.pacing import InputPacer, Pacer
from kvorum.net.shared_limits import ConnectionShares
from kvorum.rest.probes import PROBE_PATHS
from kvorum.util.logs import Throttle

# --- Connection limit -----------------------------------------------------------------------------

RESERVED_MAX: Final = 16
"""The connections reserved for clients above the limit, which get only a 503 or a probe."""
STARTS_MAX: Final = 32
"""The ASGI requests that start per event loop iteration. Each takes about 0.3 ms."""
_WARNING_INTERVAL_S: Final = 30.0
_LIMIT_PROBLEM: Final = (
    b'{"type":"urn:kvorum:problem:rejected","title":"Rejected","status":503,'
    b'"detail":"this node has as many clients as it can serve; use another node or retry later"}'
)

_log = logging.getLogger("kvorum.rest")


def probes_only(
    app: ASGIApp,
    status: int,
    problem: bytes,
    *extra_headers: tuple[bytes, bytes],
    rejected: Callable[[], None] = lambda: None,
) -> ASGIApp:
    """Restrict ``app`` to probes and metrics. Other requests get ``problem`` as a response."""
    response = EncodedResponse(status, problem, PROBLEM_TYPE, (*extra_headers, CLOSE))

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        if cast("HTTPScope", scope)["path"] in PROBE_PATHS:
            await app(scope, receive, send)
        else:
            rejected()
            await response(scope, receive, send)

    return serve


class Connection(Protocol):
    transport: Transport


class ConnectionLimiter:
    """A limit on open connections, which keeps file descriptors free for the log and peers.

    A connection that is accepted below the limit is served until it closes. Above the limit only
    probes and metrics are served, so that the overload is visible from outside.
    """

    def __init__(
        self,
        connections_max: int,
        port: str = "rest",
        check_memory: Callable[[int], None] = lambda _size: None,
    ) -> None:
        self.connections_max = connections_max
        self.refused = 0
        self.unread = UnreadResponses(check_memory=check_memory)
        self.starts = Semaphore(STARTS_MAX)
        self.pacer = Pacer()
        self.input_pacer = InputPacer()
        self._reserved_max = min(RESERVED_MAX, connections_max // 4)
        self.shares = ConnectionShares(port, connections_max - self._reserved_max)
        self._over_limit: dict[Connection, None] = {}
        self._warnings = Throttle(_WARNING_INTERVAL_S, time.monotonic)

    def enter(self, connection: Connection, connected: int) -> bool:
        """Register a new connection, and return whether it is within the limit.

        ``connected`` is the number of open connections, including this one.
        """
        has_room = connected - len(self._over_limit) <= self.connections_max - self._reserved_max
        if has_room and self.shares.enter(connection.transport):
            return True
        if self._over_limit and len(self._over_limit) >= self._reserved_max:
            oldest = next(iter(self._over_limit))
            self.leave(oldest)
            oldest.transport.close()
        self._over_limit[connection] = None
        self._warn()
        return False

    def leave(self, connection: Connection) -> None:
        self._over_limit.pop(connection, None)
        self.shares.leave(connection.transport)

    def restrict(self, app: ASGIApp) -> ASGIApp:
        """Restrict ``app`` to probes and metrics. All other requests get 503."""

        def count() -> None:
            self.refused += 1

        return probes_only(app, 503, _LIMIT_PROBLEM, (b"retry-after", b"1"), rejected=count)

    def _warn(self) -> None:
        if self._warnings.allows():
            _log.warning(
                "rejecting new clients: the open file limit allows no more connections. Close "
                "idle connections, spread clients over the nodes, or raise the limit (ulimit -Hn)",
                extra={"connections_max": self.connections_max},
            )


# --- Invalid requests -----------------------------------------------------------------------------

URL_BYTES_MAX = 65_535
"""The limit of the httptools parser."""
_AFTER_URL = "Expected HTTP/"
"""The parser's error message for a URL that contains a space."""


def error_response(status: HTTPStatus, why: str) -> bytes:
    """Build a plain-text HTTP error response that closes the connection."""
    body = f"{why}\n".encode("ascii", "backslashreplace")
    return (
        b"HTTP/1.1 %d %b\r\ncontent-type: text/plain; charset=utf-8\r\ncache-control: no-store\r\n"
        b"content-length: %d\r\nconnection: close\r\n\r\n%b"
    ) % (status.value, status.phrase.encode("ascii"), len(body), body)


def parse_error_response(url_bytes: int, otherwise: str) -> bytes:
    """Build a response that explains the parser's exception, which the caller is handling."""
    error = sys.exception()
    if error is not None and error.__context__ is not None:
        error = error.__context__  # it came from one of our callbacks
    if isinstance(error, HttpParserInvalidMethodError):
        return error_response(
            HTTPStatus.NOT_IMPLEMENTED,
            "Unknown HTTP method. Methods are upper case: GET, PUT, POST, PATCH, DELETE, HEAD, "
            "OPTIONS.",
        )
    if url_bytes > URL_BYTES_MAX:
        return error_response(
            HTTPStatus.REQUEST_URI_TOO_LONG,
            f"The URL has {url_bytes} bytes; the limit is {URL_BYTES_MAX}.",
        )
    if isinstance(error, HttpParserInvalidURLError) or _AFTER_URL in str(error):
        return error_response(
            HTTPStatus.BAD_REQUEST,
            "The URL has a character that must be percent-encoded, such as a space (%20) or a "
            "non-ASCII letter (prefix=f%C3%BCr). With curl, use -G --data-urlencode.",
        )
    return error_response(
        HTTPStatus.BAD_REQUEST, f"Invalid HTTP/1.1 request: {error or otherwise}."
    )


# --- Upgrade headers ------------------------------------------------------------------------------

_NAME: Final = b"upgrade:"
_LINE: Final = re.compile(rb"^upgrade:[^\n]*\n", re.IGNORECASE | re.MULTILINE)
_NOT_WEBSOCKET: Final = re.compile(rb"(?im)^upgrade:(?![ \t]*websocket[ \t]*\r\n)[^\n]*\n")
_KEPT_BYTES_MAX: Final = 256
_HEAD_ENDS: Final = b"\r\n\r\n"


class UpgradeOffers:
    """A filter that removes Upgrade headers from requests, which RFC 9110 §7.8 lets servers ignore.

    The parser would otherwise treat everything after the headers as the other protocol. Pass it all
    bytes of a connection, in chunks of any size.
    """

    __slots__ = ("_kept", "_passed", "_removed")

    def __init__(self, *, keeps_websocket: bool = False) -> None:
        self._removed = _NOT_WEBSOCKET if keeps_websocket else _LINE
        self._kept = b""  # a partial line that may be an Upgrade header
        self._passed = b""  # the last three bytes that were returned

    def without(self, data: bytes, *, in_head: bool, is_new: bool) -> bytes:
        """Return ``data`` without the Upgrade headers of the first request in it.

        ``in_head`` means that ``data`` starts within a request's headers, and ``is_new`` that it
        starts a new request.
        """
        if is_new:
            self._passed = b""
        if in_head or is_new:
            data = self._filtered(self._kept + data)
        self._passed = (self._passed + data[-3:])[-3:]
        return data

    def _filtered(self, data: bytes) -> bytes:
        self._kept = b""
        end = (self._passed + data).find(_HEAD_ENDS)
        behind = len(data) if end < 0 else end + len(_HEAD_ENDS) - len(self._passed)
        head, rest = data[:behind], data[behind:]
        # Skip the line in progress, or the request line: neither starts a header.
        start = 0 if self._passed.endswith(b"\n") else head.find(b"\n") + 1 or len(head)
        last = max(start, head.rfind(b"\n") + 1)
        if end < 0 and _may_be_offer(head[last:]):
            head, self._kept = head[:last], head[last:]
        return head[:start] + self._removed.sub(b"", head[start:]) + rest


def _may_be_offer(line: bytes) -> bool:
    """Return whether an incomplete line could be the start of an Upgrade header."""
    return 0 < len(line) <= _KEPT_BYTES_MAX and _NAME.startswith(line[: len(_NAME)].lower())
