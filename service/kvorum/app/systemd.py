"""Notifications for a systemd unit with ``Type=notify`` (see sd_notify(3)).

READY=1 means that the node has loaded its data, accepts connections and handles signals. It does
not wait for a quorum: the first machine of a cluster could then not finish booting, and could not
reload the expired certificate that keeps it from its peers. STATUS shows the readiness instead.
"""

import asyncio
import logging
import socket
from collections.abc import Callable

_log = logging.getLogger("kvorum.node")

_POLL_S = 0.25


async def notify_systemd(
    address: str, is_listening: Callable[[], bool], readiness: Callable[[], tuple[bool, str]]
) -> None:
    """Send READY=1 to ``address`` once the node listens, and again with each change of status."""
    sent = ""
    try:
        while True:
            is_ready, reason = readiness()
            status = "ready" if is_ready else f"not ready: {' '.join(reason.split())}"
            if is_listening() and status != sent:
                await _send(address, f"READY=1\nSTATUS={status}")
                sent = status
            await asyncio.sleep(_POLL_S)
    except OSError as error:
        _log.warning("cannot notify systemd at NOTIFY_SOCKET %s: %s", address, error)


async def _send(address: str, message: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)
        sender.connect("\0" + address[1:] if address.startswith("@") else address)
        await asyncio.get_running_loop().sock_sendall(sender, message.encode(errors="replace"))
