"""A client in a forked process shares no resources with its parent."""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import httpx
import pytest

from kvorum.client import Client
from kvorum.client.errors import Taken
from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.http_node import EchoServer, running_node

pytestmark = [
    pytest.mark.system,
    pytest.mark.filterwarnings("ignore:This process .* is multi-threaded"),
]


@pytest.fixture
def node() -> Iterator[EchoServer]:
    with running_node() as server:
        yield server


def in_fork(work: Callable[[], Any]) -> Any:
    """Run ``work`` in a forked child and return its result, or the repr of its exception."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            output = work()
        except BaseException as error:  # noqa: BLE001  # passed to the test, which fails
            output = repr(error)
        os.write(writing, json.dumps(output).encode())
        os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as responses:
        output = json.loads(responses.read())
    assert os.waitpid(child, 0)[1] == 0
    return output


def test_a_fork_has_connections_of_its_own(node: EchoServer) -> None:
    with Client(node.url) as client:
        assert client.value("parent") == "parent"
        assert in_fork(lambda: client.value("child")) == "child"
        assert client.value("again") == "again"
    first, child, again = (port for port, _ in node.asked)
    assert first == again != child


FORK_MEANWHILE = """
import os, signal, socket, sys, threading
import msgspec
from kvorum.client import Client

begun, forking = threading.Event(), threading.Event()
{what}
client = Client(sys.argv[1])
socket.getaddrinfo("localhost", 80)  # a fork during the first one leaves locks of glibc taken
threading.Thread(target=read, daemon=True).start()
begun.wait()
os.register_at_fork(before=forking.set)
child = os.fork()
if child == 0:
    signal.alarm(15)  # it ends a process that waits for ever
    read()
    os._exit(0)
print(os.waitpid(child, 0)[1])
"""


DURING_AN_IMPORT = """
class Slow:
    def find_spec(self, name, *_):
        if name == "kvorum.client.sync.streams":
            begun.set()
            forking.wait()

def read():
    next(client.watch("k"))

sys.meta_path.insert(0, Slow())
"""


DURING_AN_ANSWER = """
def slow(shape):
    if not begun.is_set():
        begun.set()
        forking.wait()
    return make(shape)

def read():
    client.value("k")

make, msgspec.json.Decoder = msgspec.json.Decoder, slow
"""


def output_of(program: str, node: EchoServer) -> str:
    """Run ``program`` in a fresh interpreter and return its output."""
    command = [sys.executable, "-c", program, node.url]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout


def test_a_fork_during_the_first_watch_can_watch_too(node: EchoServer) -> None:
    assert output_of(FORK_MEANWHILE.format(what=DURING_AN_IMPORT), node) == "0\n"


def test_a_process_forked_during_the_first_response_can_make_calls(node: EchoServer) -> None:
    assert output_of(FORK_MEANWHILE.format(what=DURING_AN_ANSWER), node) == "0\n"


def test_the_first_call_imports_nothing(node: EchoServer) -> None:
    """A fork could happen in the middle of an import."""
    program = """
import sys
from kvorum.client import Client
client = Client(sys.argv[1])
before = set(sys.modules)
client.value("k")
print(set(sys.modules) - before, "httpx" in sys.modules)
"""
    assert output_of(program, node) == "set() False\n"


def test_no_feature_adds_a_hook_that_runs_before_a_fork(node: EchoServer) -> None:
    """A fork that waits for the import would skip that hook, and still run its counterpart."""
    program = """
import os
from kvorum.client import Client
hooks = []
os.register_at_fork = lambda **hook: hooks.append(hook)
import kvorum.client
for name in kvorum.client.__all__:
    getattr(kvorum.client, name)
print([hook["before"] for hook in hooks if "RLock" in repr(hook.get("before"))])
"""
    assert output_of(program, node) == "[]\n"


def test_the_state_of_all_nodes_can_be_asked_at_exit(node: EchoServer) -> None:
    program = """
import atexit, sys
from kvorum.client import Client
client = Client([sys.argv[1], sys.argv[1].replace("localhost", "127.0.0.1")])
atexit.register(lambda: print(len(client.cluster.status())))
"""
    assert output_of(program, node) == "2\n"


def test_a_fork_may_close_the_client_for_itself(node: EchoServer) -> None:
    with Client(node.url) as client:
        changes = client.watch(prefix="")
        assert next(changes).revision == 1
        in_fork(client.close)
        assert next(changes).revision == 2
        assert client.value("parent") == "parent"


def test_a_forked_watch_continues_on_its_own_connection(node: EchoServer) -> None:
    with Client(node.url) as client, client.watch(prefix="") as changes:
        assert next(changes).revision == 1
        assert in_fork(lambda: [next(changes).revision, next(changes).revision]) == [2, 3]
        in_fork(changes.close)
        assert next(changes).revision == 2


def test_a_lock_belongs_to_the_process_that_acquired_it(node: EchoServer) -> None:
    def look() -> list[object]:
        seen: list[object] = [lock.is_held, lock.lost.is_set(), lock.lost.wait()]
        seen.append(lease.remaining_s)
        lock.__exit__(None, None, None)
        lease.__exit__(None, None, None)
        return seen

    with Client(node.url) as client, client.lease(60) as lease, client.lock("name") as lock:
        before = len(node.asked)
        assert in_fork(look) == [False, True, True, 0.0]
        assert len(node.asked) == before
        assert lock.is_held
    assert node.cluster.leases == {}


def test_a_lock_made_before_a_fork_can_be_acquired_after_it(node: EchoServer) -> None:
    def hold() -> bool:
        with lock:
            return lock.is_held

    with Client(node.url) as client:
        lock = client.lock("name")
        assert in_fork(hold) is True
        assert hold() is True


def test_a_pooled_transport_cannot_move_to_a_fork(node: EchoServer) -> None:
    with Client(node.url, transport=httpx.HTTPTransport()) as client:
        assert client.value("parent") == "parent"
        assert "one client per process" in in_fork(lambda: client.value("child"))


def test_a_fork_can_exit_a_watch_that_uses_the_transport_of_its_parent(node: EchoServer) -> None:
    client = Client(node.url, transport=httpx.HTTPTransport())
    with client, client.watch(prefix="") as changes:
        assert next(changes).revision == 1
        assert in_fork(lambda: changes.__exit__(None, None, None)) is None
        assert next(changes).revision == 2


def test_a_fork_holds_locks_under_a_lease_of_its_parent(node: EchoServer) -> None:
    def hold() -> list[bool]:
        with client.lock("name", lease=lease) as lock:
            return [lock.is_held, lock.lost.is_set()]

    with Client(node.url) as client, client.lease(60) as lease:
        assert in_fork(hold) == [True, False]
        assert node.cluster.queues == {"locks/name": []}
        assert lease.id in node.cluster.leases


def test_a_fork_reacquires_a_lock_whose_release_got_no_response(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The child does not retry the release, which may still arrive late."""
    cluster, out = FakeCluster(), threading.Event()
    monkeypatch.setattr("kvorum.client.sync.claims.WRITE_RETRY_WINDOW_S", 0.5)

    def node(request: httpx.Request) -> httpx.Response:
        if out.is_set() and request.method == "DELETE":
            raise httpx.ReadTimeout("silence", request=request)
        return cluster(request)

    def hold_twice() -> bool:
        with client.lock("name", lease=lease):
            out.set()
        out.clear()
        with pytest.raises(Taken):
            client.lock("name", lease=lease, wait_s=0).acquire()
        with client.lock("name", lease=lease, wait_s=5) as lock:
            return lock.is_held

    with (
        Client("http://a", transport=httpx.MockTransport(node), timeout_s=0.2) as client,
        client.lease(60) as lease,
    ):
        assert in_fork(hold_twice) is True
