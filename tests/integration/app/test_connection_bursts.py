"""Every port of a node queues a burst of connections, as when another node has failed."""

import select
import signal
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvorum.util.addresses import split_address
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

CLIENTS = 500
"""Several times asyncio's default backlog, and below the usual limit on open files."""


def connect_all(address: str) -> None:
    poll = select.poll()
    with ExitStack() as stack:
        for _ in range(CLIENTS):
            client = stack.enter_context(socket.socket())
            client.setblocking(False)
            client.connect_ex(split_address(address))
            poll.register(client, select.POLLOUT)
        eventually(
            f"the kernel has established all connections to {address}",
            lambda: [events for _, events in poll.poll(0)] == [select.POLLOUT] * CLIENTS,
        )


@pytest.mark.skipif(
    int(Path("/proc/sys/net/core/somaxconn").read_text()) < CLIENTS,
    reason="the kernel limits the backlog",
)
def test_connections_wait_while_the_node_is_busy(node: NodeProcess) -> None:
    etcd_address = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=etcd_address)
    node.process.send_signal(signal.SIGSTOP)
    for address in (node.environ["REST_ADDRESS"], node.environ["SELF_ADDRESS"], etcd_address):
        connect_all(address)
