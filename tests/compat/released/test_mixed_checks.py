"""No mix of old and new nodes, commands and mirrors fails a good write, or passes a typo."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.cli.command_line import CommandLine
from tests.support.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

OLD_LEADER, OLD_NODE, NEW_NODE = PODS

APPLICATION = """
import dataclasses, sys, time
from kvorum.client import Client

@dataclasses.dataclass
class Settings:
    rate: int

    def __post_init__(self):
        if self.rate < 0:
            time.sleep(4)  # Longer than a writer waits for a mirror that has stopped.
            raise ValueError("rate is negative")

url, prefix = sys.argv[1:]
with Client(url, timeout_s=60) as client:
    with client.mirror(prefix, type=Settings, application=("shop", "v1")):
        input()
"""


def environ_of(mixed: MixedCluster, *, is_old: bool) -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(mixed.released.path)} if is_old else {**os.environ}


def is_connected(mixed: MixedCluster, prefix: str) -> list[bool | None]:
    url, headers = f"{mixed.pods.url(NEW_NODE)}/verdicts", {"X-Kvorum-Connections": "true"}
    verdicts = httpx.get(url, params={"prefix": prefix}, headers=headers).json()["verdicts"]
    return [verdict["isConnected"] for verdict in verdicts]


@contextmanager
def application(
    mixed: MixedCluster, node: int, *, is_old: bool, directory: Path | None = None
) -> Iterator[str]:
    """Run a mirror of a prefix of its own, and yield that prefix.

    With a ``directory`` for its files, it is `kvorum mirror`.
    """
    url, prefix = mixed.pods.url(node), f"{'old' if is_old else 'new'}-on-{node}/"
    CommandLine(url)("put", f"{prefix}rate", "1")
    words = [sys.executable, "-c", APPLICATION, url, prefix]
    if directory is not None:
        file = directory / f"{prefix.rstrip('/')}.json"
        words = [sys.executable, "-m", "kvorum.cli.main", "mirror", prefix, str(file)]
        words += ["--endpoint", url, "--check", '! grep -q \'"x"\' "$KVORUM_FILE"']
    environ = environ_of(mixed, is_old=is_old)
    with subprocess.Popen(words, env=environ, stdin=subprocess.PIPE) as process:
        try:
            eventually(
                f"a verdict on {prefix}", lambda: is_connected(mixed, prefix) == [True], within_s=60
            )
            if node == NEW_NODE and not is_old:
                eventually(
                    "an instance", lambda: "in force" in CommandLine(url)("mirrors", prefix).out
                )
            yield prefix
        finally:
            process.kill()


def old_put(mixed: MixedCluster, node: int, key: str, value: str) -> int:
    words = [sys.executable, "-m", "kvorum.cli.main", "put", key, value]
    environ = environ_of(mixed, is_old=True) | {"KVORUM_ENDPOINT": mixed.pods.url(node)}
    return subprocess.run(words, env=environ, check=False).returncode


def test_every_mix_during_an_upgrade(mixed: MixedCluster) -> None:
    mixed.start_upgrade([NEW_NODE], leader=OLD_LEADER)
    nodes = (OLD_NODE, NEW_NODE)
    with ExitStack() as stack, Client(mixed.pods.url(NEW_NODE), timeout_s=60) as client:
        prefixes = [
            stack.enter_context(application(mixed, node, is_old=is_old))
            for node, is_old in product(nodes, (True, False))
        ]
        for prefix, node in product(prefixes, nodes):
            key, kvorum = f"{prefix}rate", CommandLine(mixed.pods.url(node))
            is_asked = (prefix, node) == (f"new-on-{NEW_NODE}/", NEW_NODE)
            assert "rate" in kvorum("put", key, "x", code=1 if is_asked else 7).err
            assert client.value(key) != "x" if is_asked else client.value(key) == "x"
            assert "shop v1" in kvorum("put", key, "2").err

            # The old command reverts a typo that is stored.
            assert (old_put(mixed, node, key, "x"), client.value(key)) == (1, 2), (prefix, node)
            assert old_put(mixed, node, key, "3") == 0, (prefix, node)

        for node, other in (nodes, reversed(nodes)):  # A slow mirror on the other release's node.
            key = f"old-on-{other}/rate"
            CommandLine(mixed.pods.url(node))("put", key, "--", "-1", code=7)
            CommandLine(mixed.pods.url(node))("put", key, "3")

    kvorum = CommandLine(mixed.pods.url(NEW_NODE))
    stopped = f"old-on-{OLD_NODE}/"
    eventually("it has stopped", lambda: is_connected(mixed, stopped) == [False])
    assert "seems to have stopped" in kvorum("put", f"{stopped}rate", "4").err


def test_file_mirrors_during_an_upgrade(mixed: MixedCluster, tmp_path: Path) -> None:
    mixed.start_upgrade([NEW_NODE], leader=OLD_LEADER)
    for is_old in (True, False):
        with application(mixed, NEW_NODE, is_old=is_old, directory=tmp_path) as prefix:
            key, file = f"{prefix}rate", tmp_path / f"{prefix.rstrip('/')}.json"
            for node in (OLD_NODE, NEW_NODE):
                kvorum = CommandLine(mixed.pods.url(node))
                kvorum("put", key, "x", code=7 if is_old or node == OLD_NODE else 1)
                assert '"x"' not in file.read_text()
                kvorum("put", key, "2")
                assert old_put(mixed, node, key, "x") == 1, (prefix, node)
                assert old_put(mixed, node, key, "3") == 0, (prefix, node)


def test_an_old_mirror_after_the_upgrade(mixed: MixedCluster) -> None:
    mixed.start_upgrade(PODS, leader=OLD_LEADER)
    kvorum = CommandLine(mixed.pods.url(NEW_NODE))
    with application(mixed, OLD_NODE, is_old=True) as prefix:
        note = f"shop v1 below {prefix} cannot be asked before a write"
        eventually("the note", lambda: note in "\n".join(mixed.status(NEW_NODE)["notes"]))
        [revert] = [
            line.partition(": kvorum ")[2]
            for line in kvorum("put", f"{prefix}rate", "x", code=7).err.splitlines()
            if "To undo" in line
        ]
        assert f"{prefix}rate is rejected" in "\n".join(mixed.status(NEW_NODE)["notes"])
        kvorum(*revert.split())

        assert mixed.pods[OLD_LEADER].stop() == 0
        assert "accepts the settings" in kvorum("put", f"{prefix}rate", "2").err
        kvorum("put", f"{prefix}rate", "x", code=7)
