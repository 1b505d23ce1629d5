"""Serve the REST API of a ``FakeService`` on a loopback port, from its own thread."""

import asyncio
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import uvicorn
import uvloop
from prometheus_client import CollectorRegistry

from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import FakeService

STOP_S_MAX = 10
OPTIONS = RestOptions(version="0.1.0")


async def _new_service() -> FakeService:
    return FakeService()


@contextmanager
def serving(options: RestOptions = OPTIONS) -> Iterator[tuple[FakeService, int]]:
    """Yield a new service and the port at which it is served."""
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner,
    ):
        service = runner.run(_new_service())
        config = uvicorn.Config(
            create_app(auth_disabled(service), options, registry=CollectorRegistry()),
            http="httptools",
            ws="none",
            lifespan="off",
            access_log=False,
            log_config=None,
            server_header=False,
            timeout_graceful_shutdown=1,
        )
        server = uvicorn.Server(config)
        thread = threading.Thread(target=runner.run, args=(server.serve([listener]),), daemon=True)
        thread.start()
        try:
            # The socket is already listening, so connections queue until the server accepts them.
            yield service, listener.getsockname()[1]
        finally:
            server.should_exit = True
            thread.join(STOP_S_MAX)
            assert not thread.is_alive(), "the server did not stop"
