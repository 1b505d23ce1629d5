"""Exercises the PyPI package etcd3, a gRPC client."""

import os
import queue
import sys
from collections.abc import Callable
from typing import Any

import etcd3

from tests.compat.etcd.programs.clients.asking import ask_to, user
from tests.support.wait import eventually

WAIT_S = 60


def connected(endpoint: str) -> Any:
    host, port = endpoint.split(":")
    name, password = user()
    authority = os.environ["ETCD_CACERT"] if name else None  # it sends no password without TLS
    return etcd3.client(
        host=host,
        port=int(port),
        timeout=WAIT_S,
        ca_cert=authority,
        user=name,
        password=password,
    )


def store(client: Any) -> None:
    assert client.status().version >= "3.5"
    assert len(list(client.members)) == 3
    client.put("a", "1")
    value, about = client.get("a")
    assert (value, about.key, about.version) == (b"1", b"a", 1)
    compare = [client.transactions.value("a") == "1"]
    success = [client.transactions.put("b", "2"), client.transactions.get("b")]
    succeeded, responses = client.transaction(compare=compare, success=success, failure=[])
    assert succeeded
    assert responses[1][0][0] == b"2"
    assert not client.replace("a", "other", "3")
    found = client.get_range("a", "c", sort_order="descend")
    assert [value for value, _ in found] == [b"2", b"1"]


def sessions(client: Any, other: Any) -> None:
    """Use a watch, a lease and a lock while the node is killed and restarted."""
    seen: queue.SimpleQueue[Any] = queue.SimpleQueue()
    client.add_watch_callback("watched", seen.put)
    client.put("watched", "before")
    response = seen.get(timeout=WAIT_S)
    assert [event.value for event in response.events] == [b"before"]
    lease = client.lease(WAIT_S)
    client.put("leased", "", lease=lease)
    lock = client.lock("one", ttl=WAIT_S)
    assert lock.acquire()
    assert not other.lock("one", ttl=WAIT_S).acquire(timeout=1)

    ask_to("kill")
    assert isinstance(seen.get(timeout=WAIT_S), Exception)
    other.put("watched", "missed")
    ask_to("start")
    eventually("it is connected again", lambda: succeeds(client.status))
    client.add_watch_callback("watched", seen.put, start_revision=response.header.revision + 1)
    assert [event.value for event in seen.get(timeout=WAIT_S).events] == [b"missed"]
    assert lock.is_acquired()
    assert list(lease.keys) == [b"leased"]
    lease.refresh()
    lease.revoke()
    assert client.get("leased") == (None, None)
    assert lock.release()
    assert other.lock("one", ttl=WAIT_S).acquire()


def succeeds(call: Callable[[], object]) -> bool:
    try:
        call()
    except etcd3.exceptions.ConnectionFailedError:
        return False
    return True


def main() -> None:
    client, other = map(connected, sys.argv[1:3])
    store(client)
    sessions(client, other)


main()
