"""How many clients a port serves at a time: files have to stay free for the log and the peers."""

import logging
import time
from asyncio import Transport
from typing import Final, Protocol, cast

from kvorum.rest.http.asgi import ASGIApp, HTTPScope, Receive, Scope, Send
from kvorum.rest.http.unread_answers import UnreadAnswers

LATE_MAX: Final = 16
"""Clients beyond the others who are told so, or how the node is."""
_TOLD_S: Final = 30.0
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
        self._told_s = -_TOLD_S

    def enter(self, connection: Connection, connected: int) -> bool:
        """Whether it is served; ``connected`` counts all there are, with this one."""
        if connected - len(self._late) <= self.connections_max - self._late_max:
            return True
        if self._late and len(self._late) >= self._late_max:
            oldest = next(iter(self._late))
            self.leave(oldest)
            oldest.transport.close()
        self._late[connection] = None
        self._tell()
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

    def _tell(self) -> None:
        now_s = time.monotonic()
        if now_s - self._told_s >= _TOLD_S:
            self._told_s = now_s
            _log.warning(
                "as many clients are connected as the limit on open files allows; others are "
                "refused. Close idle connections, spread clients over the nodes, or raise the "
                "limit (ulimit -Hn)",
                extra={"connections_max": self.connections_max},
            )
