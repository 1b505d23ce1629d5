"""A correction of asyncio's event loop, for the servers that run in the tests' own process.

asyncio creates a connection's transport one iteration after it accepts the socket. If the server is
closed in between, it leaks both (gh-109564), and their ``ResourceWarning`` fails whichever test is
running at the next garbage collection. Nodes run on uvloop, which has no such gap.
"""

import asyncio
import socket
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Callable
from ssl import SSLContext

_set_up_connection = BaseSelectorEventLoop._accept_connection2


async def _set_up_unless_closed(  # noqa: PLR0917 - asyncio's signature
    loop: BaseSelectorEventLoop,
    make_protocol: Callable[[], asyncio.BaseProtocol],
    accepted: socket.socket,
    extra: dict[str, object],
    tls: SSLContext | None,
    server: asyncio.Server,
    *args: object,
    **kwargs: object,
) -> None:
    if server.is_serving():
        await _set_up_connection(loop, make_protocol, accepted, extra, tls, server, *args, **kwargs)
    else:
        accepted.close()


def close_late_accepts() -> None:
    """Make asyncio close a socket that it has accepted for a server that is now closed."""
    BaseSelectorEventLoop._accept_connection2 = _set_up_unless_closed
