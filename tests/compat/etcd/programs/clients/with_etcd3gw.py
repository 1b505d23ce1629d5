"""Exercises the PyPI package etcd3gw, a client for the JSON gateway."""

import sys
from typing import Any

import etcd3gw
import requests
from etcd3gw.exceptions import ConnectionFailedError

from tests.compat.etcd.programs.clients.asking import ask_to, user

WAIT_S = 60


def connected(endpoint: str) -> Any:
    host, port = endpoint.split(":")
    session, (name, password) = requests.Session(), user()
    if name and password:
        session.auth = name, password
    return etcd3gw.client(host=host, port=int(port), timeout=WAIT_S, session=session)


def store(client: Any) -> None:
    assert client.status()["version"] >= "3.5"
    assert len(client.members()) == 3
    assert client.create("a", "1")
    assert not client.create("a", "2")
    assert client.replace("a", "1", "2")
    [(value, about)] = client.get("a", metadata=True)
    assert (value, about["key"], about["version"]) == (b"2", b"a", "2")
    assert client.delete("a")
    assert client.get("a") == []


def sessions(client: Any, other: Any) -> None:
    """Use a watch, a lease and a lock while the node is killed and restarted."""
    events, cancel = client.watch("watched")
    client.put("watched", "before")
    event = next(events)
    assert event["kv"]["value"] == b"before"
    cancel()
    lease = client.lease(ttl=WAIT_S)
    client.put("leased", "", lease=lease)
    lock = client.lock("one", ttl=WAIT_S)
    assert lock.acquire()
    assert not other.lock("one", ttl=WAIT_S).acquire()

    ask_to("kill")
    try:
        client.get("watched")
    except ConnectionFailedError:
        other.put("watched", "missed")
    ask_to("start")
    events, cancel = client.watch("watched", start_revision=int(event["kv"]["mod_revision"]) + 1)
    assert next(events)["kv"]["value"] == b"missed"
    cancel()
    assert lock.is_acquired()
    assert lease.keys() == [b"leased"]
    assert lease.refresh() == WAIT_S
    assert lease.revoke()
    assert client.get("leased") == []
    assert lock.release()
    assert other.lock("one", ttl=WAIT_S).acquire()


def main() -> None:
    client, other = map(connected, sys.argv[1:3])
    store(client)
    sessions(client, other)


main()
