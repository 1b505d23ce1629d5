"""Forwarding from a Service to its pods."""

import asyncio
import socket

from tests.deploy.pods.services import Forwarder
from tests.support.ports import free_port

HOST = "127.0.0.1"


async def test_a_closed_forwarding_leaves_no_task() -> None:
    """Nothing else references the copying tasks, so they could be destroyed while pending."""
    pod_port = free_port()
    pod = await asyncio.start_server(lambda _, writer: writer.close(), HOST, pod_port)
    forwarder = Forwarder(HOST, free_port())
    await forwarder.lead_to([(HOST, pod_port)])
    client, taken = socket.socketpair()
    with client:
        reader, writer = await asyncio.open_connection(sock=taken)
        await forwarder._taken(reader, writer)
        assert asyncio.all_tasks() == {asyncio.current_task()}
        await writer.wait_closed()
    await forwarder.close()
    pod.close()
