"""How many clients a port serves at a time: files have to stay free for the log and the peers."""

import logging
import re
import sys
import time
from asyncio import Transport
from http import HTTPStatus
from typing import Final, Protocol, cast

from httptools import HttpParserInvalidMethodError, HttpParserInvalidURLError
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from kvorum.rest.http.asgi import ASGIApp, HTTPScope, Receive, Scope, Send
from kvorum.rest.http.unread_answers import UnreadAnswers

# --- room

LATE_MAX: Final = 16
"""Clients beyond the others who are told so, or how the node is."""
_WARNING_INTERVAL_S: Final = 30.0
PROBES: Final = frozenset({"/livez", "/readyz", "/metrics"})
_REFUSAL: Final = (
    b'{"type":"urn:kvorum:problem:rejected","title":"Rejected","status":503,'
    b'"detail":"this node has as many clients as it can serve; ask another one, or try later"}'
)
_HEADERS: Final = [
    (b"content-type", b"application/problem+json"),
    (b"content-length", b"%d" % len(_REFUSAL)),
    (b"cache-control", b"no-store"),
    (b"retry-after", b"1"),
    (b"connection", b"close"),
]

_log = logging.getLogger("kvorum.rest")


class Connection(Protocol):
    transport: Transport


class Room:
    """Whoever comes while there is some is served for as long as they stay.

    Whoever comes later is refused, but for probes and scrapes: it shows from outside what is wrong.
    """

    def __init__(self, connections_max: int) -> None:
        self.connections_max = connections_max
        self.refused = 0
        self.unread = UnreadAnswers()
        self._late_max = min(LATE_MAX, connections_max // 4)
        self._late: dict[Connection, None] = {}
        self._warned_s = -_WARNING_INTERVAL_S

    def enter(self, connection: Connection, connected: int) -> bool:
        """Whether it is served; ``connected`` counts all there are, with this one."""
        if connected - len(self._late) <= self.connections_max - self._late_max:
            return True
        if self._late and len(self._late) >= self._late_max:
            oldest = next(iter(self._late))
            self.leave(oldest)
            oldest.transport.close()
        self._late[connection] = None
        self._warn()
        return False

    def leave(self, connection: Connection) -> None:
        self._late.pop(connection, None)

    def for_late(self, app: ASGIApp) -> ASGIApp:
        """``app`` for those who are not served."""

        async def serve(scope: Scope, receive: Receive, send: Send) -> None:
            if cast("HTTPScope", scope)["path"] in PROBES:
                await app(scope, receive, send)
                return
            self.refused += 1
            await send({"type": "http.response.start", "status": 503, "headers": _HEADERS})
            await send({"type": "http.response.body", "body": _REFUSAL, "more_body": False})

        return serve

    def _warn(self) -> None:
        now_s = time.monotonic()
        if now_s - self._warned_s >= _WARNING_INTERVAL_S:
            self._warned_s = now_s
            _log.warning(
                "as many clients are connected as the limit on open files allows; others are "
                "refused. Close idle connections, spread clients over the nodes, or raise the "
                "limit (ulimit -Hn)",
                extra={"connections_max": self.connections_max},
            )


# --- refusals:
# What is answered to a client whose request cannot be read as HTTP.

URL_BYTES_MAX = 65_535
"""The parser's own limit."""
_AFTER_URL = "Expected HTTP/"
"""What the parser says of a URL with a space in it."""


def refusal(status: HTTPStatus, why: str) -> bytes:
    """The last answer on a connection, in plain text."""
    body = f"{why}\n".encode("ascii", "backslashreplace")
    return (
        b"HTTP/1.1 %d %b\r\ncontent-type: text/plain; charset=utf-8\r\ncache-control: no-store\r\n"
        b"content-length: %d\r\nconnection: close\r\n\r\n%b"
    ) % (status.value, status.phrase.encode("ascii"), len(body), body)


class ExplainingProtocol(HttpToolsProtocol):
    """uvicorn's, but for one text that it has for all that its parser refuses."""

    def send_400_response(self, msg: str) -> None:
        """Called while the parser's error is being handled."""
        error = sys.exception()
        if error is not None and error.__context__ is not None:
            error = error.__context__  # it came from one of our callbacks
        self.transport.write(_parse_error_response(error, len(getattr(self, "url", b"")), msg))
        self.transport.close()


def _parse_error_response(error: BaseException | None, url_bytes: int, otherwise: str) -> bytes:
    if isinstance(error, HttpParserInvalidMethodError):
        return refusal(
            HTTPStatus.NOT_IMPLEMENTED,
            "This method is unknown. Methods are written in capitals: GET, PUT, POST, PATCH, "
            "DELETE, HEAD, OPTIONS.",
        )
    if url_bytes > URL_BYTES_MAX:
        return refusal(
            HTTPStatus.REQUEST_URI_TOO_LONG,
            f"The URL has {url_bytes} bytes; at most {URL_BYTES_MAX} are read.",
        )
    if isinstance(error, HttpParserInvalidURLError) or _AFTER_URL in str(error):
        return refusal(
            HTTPStatus.BAD_REQUEST,
            "The URL has a character that must be percent-encoded: a space is %20, an umlaut as in "
            "prefix=f%C3%BCr. curl does that by itself with -G --data-urlencode.",
        )
    return refusal(HTTPStatus.BAD_REQUEST, f"This is no HTTP/1.1 request: {error or otherwise}.")


# --- upgrade_offers:
# Offers to change to another protocol, which are left out of requests (RFC 9110 §7.8).
#
# The parser would take whatever follows the head of such a request for that protocol.

_NAME: Final = b"upgrade:"
_LINE: Final = re.compile(rb"^upgrade:[^\n]*\n", re.IGNORECASE | re.MULTILINE)
_KEPT_BYTES_MAX: Final = 256
_HEAD_ENDS: Final = b"\r\n\r\n"


class UpgradeOffers:
    """Is shown all that comes on a connection, in whatever pieces."""

    __slots__ = ("_kept", "_passed")

    def __init__(self) -> None:
        self._kept = b""  # the beginning of a line that may be an offer
        self._passed = b""  # the last bytes before

    def without(self, data: bytes, *, in_head: bool, is_new: bool) -> bytes:
        """The same, but for offers in the first head.

        ``in_head``: it begins within a request's head; ``is_new``: with a request.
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
        # Behind the line that was under way; a request's first one is no header either.
        start = 0 if self._passed.endswith(b"\n") else head.find(b"\n") + 1 or len(head)
        last = max(start, head.rfind(b"\n") + 1)
        if end < 0 and _may_be_offer(head[last:]):
            head, self._kept = head[:last], head[last:]
        return head[:start] + _LINE.sub(b"", head[start:]) + rest


def _may_be_offer(line: bytes) -> bool:
    """Of which more is to come."""
    if not 0 < len(line) <= _KEPT_BYTES_MAX:
        return False
    beginning = line[: len(_NAME)].lower()
    return _NAME.startswith(beginning)
