"""Streams, long waits and backups on a real node over real connections."""

import json
import socket
import time
from collections.abc import Iterator
from pathlib import Path
from threading import Thread

import httpx
import pytest
from httpx_sse import EventSource, ServerSentEvent, connect_sse

from kvorum.restore.load import load_backup
from kvorum.storage.fs import OsFileSystem
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    one = NodeProcess(tmp_path)
    try:
        one.start()
        yield one
    finally:
        one.close()


def url(node: NodeProcess, path: str) -> str:
    return f"http://{node.environ['REST_ADDRESS']}{path}"


def data_events(source: EventSource) -> Iterator[ServerSentEvent]:
    """Yield the events with data, because the client library also makes events of comments."""
    return (event for event in source.iter_sse() if event.data)


def watchers(node: NodeProcess) -> int:
    count = node.request("GET", "/cluster/info").json()["store"]["watchers"]
    assert isinstance(count, int)
    return count


def test_a_standard_sse_client_follows_changes_and_resumes(node: NodeProcess) -> None:
    with (
        httpx.Client(timeout=10) as client,
        connect_sse(client, "GET", url(node, "/watch?prefix=")) as source,
    ):
        events = data_events(source)
        assert next(events).event == "opened"
        node.put("a", [1, 2])
        change = next(events)
        assert (change.event, change.id, change.retry) == ("change", "1", None)
        assert change.json()["events"][0]["value"] == [1, 2]
    node.put("b", 1)
    node.put("c", 1)
    header = {"Last-Event-ID": change.id}
    with (
        httpx.Client(timeout=10) as client,
        connect_sse(client, "GET", url(node, "/watch?prefix="), headers=header) as source,
    ):
        events = data_events(source)
        assert next(events).event == "opened"
        assert [next(events).id for _ in range(2)] == ["2", "3"]


def test_a_client_that_leaves_is_detected(node: NodeProcess) -> None:
    host, port = node.environ["REST_ADDRESS"].split(":")
    with socket.create_connection((host, int(port)), timeout=10) as client:
        client.sendall(b"GET /watch?prefix= HTTP/1.1\r\nhost: localhost\r\n\r\n")
        assert b"200 OK" in client.recv(100)
        eventually("the watch is open", lambda: watchers(node) == 1)
    eventually("the watch is closed", lambda: watchers(node) == 0)


def test_a_stopping_node_cancels_all_streams(node: NodeProcess) -> None:
    node.put("k", 1)
    with (
        httpx.Client(timeout=30) as client,
        connect_sse(client, "GET", url(node, "/watch?prefix=")) as watch,
        connect_sse(client, "GET", url(node, "/elections/e/observe")) as observe,
    ):
        events, leaders = data_events(watch), data_events(observe)
        assert [next(events).event, next(leaders).event] == ["opened", "leader"]
        assert node.stop() == 0
        end = next(events)
        assert (end.event, end.json()["reason"]) == ("cancelled", "stopping")
        assert end.json()["resumeRevision"] == 2
        assert next(leaders).event == "cancelled"
        assert list(events) == []
    assert "Traceback" not in node.log


def test_a_wait_for_a_lock_outlasts_the_time_for_requests(tmp_path: Path) -> None:
    node = NodeProcess(tmp_path)
    try:
        node.start(REQUEST_TIMEOUT_MS="300")
        first = node.request("POST", "/locks/n", json={"ttlSeconds": 60}).json()
        responses: list[httpx.Response] = []
        body = {"ttlSeconds": 60, "waitSeconds": 30}
        waiting = Thread(
            target=lambda: responses.append(
                httpx.post(url(node, "/locks/n"), json=body, timeout=60)
            )
        )
        waiting.start()
        eventually("it waits", lambda: watchers(node) == 1)
        start_s = time.monotonic()
        eventually("the time is over", lambda: time.monotonic() - start_s > 1)
        assert not responses
        node.request("DELETE", f"/locks/n?lease={first['lease']}")
        waiting.join(30)
        [response] = responses
        assert (response.status_code, response.json()["held"]) == (200, True)
        assert response.json()["token"] > first["token"]
    finally:
        node.close()


def test_a_disconnect_removes_a_lock_waiter(node: NodeProcess) -> None:
    node.request("POST", "/locks/n", json={"ttlSeconds": 60})
    body = json.dumps({"ttlSeconds": 60, "waitSeconds": 60}).encode()
    host, port = node.environ["REST_ADDRESS"].split(":")
    with socket.create_connection((host, int(port)), timeout=10) as client:
        client.sendall(
            b"POST /locks/n HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n"
            b"content-length: %d\r\n\r\n%b" % (len(body), body)
        )
        eventually("it waits", lambda: watchers(node) == 1)
    eventually("it waits no more", lambda: watchers(node) == 0)
    eventually("its claim is gone", lambda: node.request("GET", "/locks/n").json()["queue"] == [])


def test_an_expired_lease_releases_its_lock(node: NodeProcess) -> None:
    node.request("POST", "/locks/n", json={"ttlSeconds": 1})
    body = {"ttlSeconds": 60, "waitSeconds": 30}
    response = httpx.post(url(node, "/locks/n"), json=body, timeout=60)
    assert response.json()["held"] is True


def test_a_backup_holds_the_keys_and_leaves_nothing_on_the_node(
    node: NodeProcess, tmp_path: Path
) -> None:
    for number in range(20):
        node.put(f"k{number}", number)
    response = node.request("GET", "/snapshot")
    assert response.status_code == 200
    assert len(response.content) == int(response.headers["content-length"])
    assert response.headers["kvorum-revision"] == "20"
    name = response.headers["content-disposition"].partition('filename="')[2].rstrip('"')
    file = tmp_path / name
    file.write_bytes(response.content)
    machine = load_backup(OsFileSystem(), file, lambda _done, _total: None).machine
    assert (machine.key_count, machine.revision, machine.history_revisions) == (20, 20, 0)
    assert not [left for left in node.directory.rglob("snapshots/0*") if left != file]
