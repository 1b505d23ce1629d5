"""`kvorum du` against a real node."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Start a node of its own, because other tests compact the history of the shared one."""
    with closing(NodeProcess(tmp_path_factory.mktemp("du"))) as node:
        node.start()
        yield node


def test_du_lists_the_largest_first(kvorum: CommandLine, own: str) -> None:
    for key, size in (("small", 1), ("big/a", 3000), ("big/b/c", 3000), ("gone/a", 2000)):
        kvorum("put", own + key, "1" * size)
    kvorum("del", f"{own}gone/a")
    assert kvorum("du", own).lines == [
        "SIZE     QUOTA  HISTORY  SINCE       KEYS  NAME",
        f"6.4 KiB  -      606 B    revision 0  2     {own}big/",
        f"0 B      -      2.5 KiB  revision 0  0     {own}gone/",
        f"271 B    -      302 B    revision 0  1     {own}small",
        "6.7 KiB  -      3.4 KiB  revision 0  3     (total)",
    ]
    assert "see --limit" in kvorum("du", own, "--limit", "2").out
    limits = {"quotaBytes": None, "oldestRevision": 0, "oldestTimeMs": None}
    assert kvorum("du", own, "--limit", "1", "--stale", "-o", "json").json == {
        "total": {"name": own, "keys": 3, "sizeBytes": 6813, "historyBytes": 3514, **limits},
        "items": [
            {"name": f"{own}big/", "keys": 2, "sizeBytes": 6542, "historyBytes": 606, **limits}
        ],
        "more": True,
    }


def test_du_opens_a_folder_that_is_named_without_a_slash(kvorum: CommandLine, own: str) -> None:
    kvorum("put", f"{own}reports/2026/a", "1")
    assert kvorum("du", f"{own}reports").lines == kvorum("du", f"{own}reports/").lines
    kvorum("put", f"{own}reports-old/a", "1")
    both = kvorum("du", f"{own}reports")
    assert f"{own}reports-old/" in both.out
    assert f"to see inside {own}reports/, pass it with the final slash" in both.err


@pytest.mark.parametrize("output", ["table", "json"])
def test_du_escapes_control_characters(kvorum: CommandLine, own: str, output: str) -> None:
    kvorum("put", f"{own}\x1b[2J\n\x9b\u202e/key", "1")
    shown = kvorum("du", own, "-o", output)
    assert "[2J\\n" in shown.out
    assert all(line.isprintable() for line in shown.out.split("\n"))
