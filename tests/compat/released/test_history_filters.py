"""A node of the last release, which has no filters for the history, does not ignore them."""

from contextlib import closing
from pathlib import Path

import pytest

from kvorum.client import Client, InvalidRequest
from tests.compat.released.kept import Released
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import SERVE, NodeProcess


def test_an_old_node_rejects_each_filter(latest_release: Released, tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.command = SERVE
        node.environ["PYTHONPATH"] = str(latest_release.path)
        node.start()
        kvorum = CommandLine(node.url)
        kvorum("put", "rate", "5")
        assert "+ rate" in kvorum("history", "rate").out
        for option in ("--author=ann", "--message=a", "--since=1h ago", "--until=1h ago"):
            assert "Upgrade all nodes" in kvorum("history", "rate", option, code=1).err
        assert "Upgrade all nodes" in kvorum("history", "--changesets", code=1).err
        with Client(node.url) as client, pytest.raises(InvalidRequest, match="unknown query"):
            next(client.history("rate", user="ann"))
