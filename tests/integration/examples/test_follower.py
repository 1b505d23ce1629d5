"""``examples/follow.mjs`` keeps a correct copy of a prefix of real nodes."""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.client import Client
from kvorum.client.txn import delete, put
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy

PROGRAM = Path(__file__).parents[3] / "examples" / "follow.mjs"
PASSWORD = "correct horse battery"


@dataclass
class Follower:
    process: subprocess.Popen[bytes]
    output: Path
    errors: Path

    @property
    def states(self) -> list[dict[str, object]]:
        """The copies of the prefix that it has printed so far."""
        return [json.loads(line) for line in self.output.read_bytes().split(b"\n")[:-1]]

    def await_state(self, state: dict[str, object]) -> None:
        eventually("the follower has the keys", lambda: self.states[-1:] == [state])

    def await_error(self, text: str) -> None:
        eventually(f"the follower reports {text}", lambda: text in self.errors.read_text())


@pytest.fixture
def follow(tmp_path: Path) -> Iterator[Callable[..., Follower]]:
    def start(prefix: str, endpoints: str, **variables: str) -> Follower:
        output, errors = tmp_path / "follower.out", tmp_path / "follower.err"
        process = subprocess.Popen(
            ["node", PROGRAM, prefix],
            env={"PATH": os.environ["PATH"], "KVORUM_ENDPOINT": endpoints, **variables},
            stdout=stack.enter_context(output.open("wb")),
            stderr=stack.enter_context(errors.open("wb")),
        )
        stack.enter_context(process)
        stack.callback(process.kill)
        return Follower(process, output, errors)

    with ExitStack() as stack:
        yield start


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        yield node


def test_it_shows_every_page_and_then_each_revision_as_a_whole(node, follow) -> None:
    node.start()
    prefix = "my shop+é&/"
    listed = {f"{prefix}{number}": number for number in range(250)}
    # The large value arrives in several chunks. Some readers take U+2028 for a line end.
    added = {f"{prefix}large": "é\u2028\n" * 100_000, f"{prefix}nothing": None}
    with Client(node.url) as client:
        client.batch([put(key, value) for key, value in listed.items()])
        follower = follow(prefix, node.url)
        follower.await_state(listed)
        client.put("other/key", 1)
        client.batch([*map(delete, listed), *(put(key, value) for key, value in added.items())])
        client.put(f"{prefix}bytes", b"\x00\xff")
    last = added | {f"{prefix}bytes": {"0": 0, "1": 255}}  # JSON.stringify of a Uint8Array
    follower.await_state(last)
    assert follower.states == [listed, added, last]
    assert not follower.errors.read_text()


@pytest.mark.parametrize("loss", [signal.SIGKILL, signal.SIGSTOP], ids=["crashed", "silent"])
def test_it_continues_on_another_node(loss: signal.Signals, follow, tmp_path: Path) -> None:
    with ProcessCluster(tmp_path) as cluster:
        cluster.start_all()
        lost, *others = cluster.nodes
        with Client([other.url for other in others]) as client:
            client.put("shop/old", 1)
            follower = follow("shop/", cluster.endpoints)
            follower.await_state({"shop/old": 1})
            lost.process.send_signal(loss)
            client.batch([delete("shop/old"), put("shop/new", 2)])
            follower.await_state({"shop/new": 2})
            client.put("shop/new", 3)
            follower.await_state({"shop/new": 3})


def test_it_drops_a_key_whose_delete_was_compacted_while_it_was_away(node, follow) -> None:
    node.start()
    with Client(node.url) as client:
        client.put("shop/old", 1)
        follower = follow("shop/", node.url)
        follower.await_state({"shop/old": 1})
        follower.process.send_signal(signal.SIGSTOP)
        node.stop()
        node.start()
        client.delete("shop/old")
        client.cluster.compact(client.put("shop/new", 2).revision)
        assert node.request("GET", "/watch?prefix=shop/&fromRevision=2").status_code == 410
        follower.process.send_signal(signal.SIGCONT)
        follower.await_state({"shop/new": 2})


def test_it_reports_a_revoked_token_and_reads_the_next_one(node, follow, tmp_path: Path) -> None:
    users, token_file = tmp_path / "users", tmp_path / "shop.token"
    users.mkdir()
    (users / "root").write_text(PASSWORD)
    node.start(AUTH_SETUP_DIR=str(users))
    with Client(node.url, user="root", password=PASSWORD) as root:
        root.users.roles.add("shop")
        root.users.roles.grant("shop", "read", prefix="shop/")
        root.users.add("shop", roles=["shop"])
        root.batch([put(f"shop/{number}", 0) for number in range(101)])  # two pages
        first = root.users.tokens.create("first", user="shop")
        token_file.write_text(f"{first.text}\n")
        follower = follow("shop/", node.url, KVORUM_TOKEN_FILE=str(token_file))
        follower.await_state({f"shop/{number}": 0 for number in range(101)})

        root.users.tokens.revoke_all("shop")
        follower.await_error("401")
        root.delete_range(prefix="shop/")
        token_file.write_text(root.users.tokens.create("second", user="shop").text)
        follower.await_state({})
    assert first.text not in follower.errors.read_text()
