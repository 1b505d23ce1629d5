"""A socket in the data directory: whoever can open it owns the data, and is let in as ``root``.

So nobody is locked out, whatever became of passwords. It is created once there are users, or
at once if client certificates are required.
"""

import asyncio
import logging
import os
import socket
from collections.abc import Callable
from pathlib import Path

from kvorum.addresses import ADMIN_SOCKET, socket_path

_LOOK_S = 0.5

_log = logging.getLogger("kvorum.node")


async def keep_owners_door(
    directory: Path, protocol: Callable[[], asyncio.Protocol], is_needed: Callable[[], bool]
) -> None:
    """Until it is cancelled. A directory that cannot hold a socket costs a warning."""
    while not is_needed():  # noqa: ASYNC110 - a poll: it happens once in a cluster's life
        await asyncio.sleep(_LOOK_S)
    path = directory / ADMIN_SOCKET
    try:
        listening = _bind(path)
    except OSError as error:
        _log.warning("there is no socket for the owner of the data, %s: %s", path, error)
        return
    server = await asyncio.get_running_loop().create_unix_server(protocol, sock=listening)
    try:
        await server.serve_forever()
    finally:
        path.unlink(missing_ok=True)


def _bind(path: Path) -> socket.socket:
    """The directory is locked, so what is there is left from a node that is gone."""
    path.unlink(missing_ok=True)
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        os.fchmod(listening.fileno(), 0o600)  # at no moment may others open it
        listening.bind(socket_path(path))
        path.chmod(0o600)
        listening.setblocking(False)
    except OSError:
        listening.close()
        raise
    return listening
