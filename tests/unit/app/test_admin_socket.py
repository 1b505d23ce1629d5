"""When the admin socket is created and removed."""

import asyncio
import socket
from contextlib import asynccontextmanager, suppress
from types import SimpleNamespace

import pytest
import uvloop

from kvorum.app.security import AdminSocket
from kvorum.util.addresses import ADMIN_SOCKET, socket_path
from tests.support.wait import turns

NOTIFICATIONS = {"entry": lambda admin: admin.applied(1, 0), "snapshot": AdminSocket.restored}


class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"hello")
        transport.close()


@pytest.fixture
def auth():
    return SimpleNamespace(has_users=False)


@asynccontextmanager
async def serving(directory, auth, *, has_client_ca=False):
    admin = AdminSocket(directory, auth, has_client_ca=has_client_ca)
    task = asyncio.create_task(admin.serve(Greeter))
    await turns()
    try:
        yield admin
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def read_greeting(directory):
    """Connect without yielding to the event loop, and then wait for the server's response."""
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(socket_path(directory / ADMIN_SOCKET))
        client.setblocking(False)
        return await asyncio.get_running_loop().sock_recv(client, 100)


@pytest.mark.parametrize("source", NOTIFICATIONS)
def test_a_client_can_connect_as_soon_as_the_first_user_is_applied(tmp_path, auth, source):
    async def scenario():
        async with serving(tmp_path, auth) as admin:
            NOTIFICATIONS[source](admin)
            assert not (tmp_path / ADMIN_SOCKET).exists()
            auth.has_users = True
            NOTIFICATIONS[source](admin)
            assert await read_greeting(tmp_path) == b"hello"

    uvloop.run(scenario())


def test_a_node_with_a_client_ca_has_the_socket_without_users(tmp_path, auth):
    async def scenario():
        async with serving(tmp_path, auth, has_client_ca=True):
            assert await read_greeting(tmp_path) == b"hello"

    uvloop.run(scenario())


@pytest.mark.parametrize("iterations", range(4))
def test_the_socket_is_removed_however_soon_the_node_stops(tmp_path, auth, iterations):
    async def scenario():
        async with serving(tmp_path, auth) as admin:
            auth.has_users = True
            admin.applied(1, 0)
            for _ in range(iterations):
                await asyncio.sleep(0)  # Exactly one iteration, to cancel at each step in turn.

    uvloop.run(scenario())
    assert not (tmp_path / ADMIN_SOCKET).exists()


def test_a_user_that_is_applied_during_the_shutdown_creates_no_socket(tmp_path, auth):
    async def scenario():
        async with serving(tmp_path, auth) as admin:
            pass
        auth.has_users = True
        admin.applied(1, 0)

    uvloop.run(scenario())
    assert not (tmp_path / ADMIN_SOCKET).exists()


def test_a_failure_is_logged_once_and_does_not_reach_the_applier(tmp_path, auth, caplog):
    async def scenario():
        async with serving(tmp_path / "missing", auth) as admin:
            auth.has_users = True
            admin.applied(1, 0)
            admin.applied(2, 0)

    uvloop.run(scenario())
    assert caplog.text.count("cannot create the admin socket") == 1
