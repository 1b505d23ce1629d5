"""Selecting every key in a transaction or a permission, on purpose and by an unset variable."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


@pytest.fixture
def kvorum(tmp_path: Path) -> Iterator[CommandLine]:
    with closing(NodeProcess(tmp_path)) as node:
        node.start()
        yield CommandLine(node.url)


def test_a_transaction_deletes_all_keys_only_by_name(kvorum: CommandLine) -> None:
    for text in (b"delete --all", b'{"then": [{"delete": {"all": true}}]}'):
        kvorum("put", "a", "1")
        for wrong in (b'delete --prefix ""', b'{"then": [{"delete": {"start": ""}}]}'):
            assert "of a delete is empty" in kvorum("txn", stdin=wrong, code=2).err
        assert "deleted 1" in kvorum("txn", stdin=text).out


def test_a_permission_on_all_keys_is_granted_and_revoked(kvorum: CommandLine) -> None:
    kvorum("role", "add", "jobs")
    kvorum("role", "grant", "jobs", "read", code=2)
    for keys, shown in ((["--all"], {"prefix": ""}), (["--end", "m"], {"start": "", "end": "m"})):
        granted = kvorum("role", "grant", "jobs", "read", *keys, "-o", "json").json["permissions"]
        assert [each | shown for each in granted] == granted != []
        assert kvorum("role", "revoke", "jobs", *keys, "-o", "json").json["permissions"] == []


def test_an_application_with_an_empty_prefix_is_rejected(
    kvorum: CommandLine, tmp_path: Path
) -> None:
    (file := tmp_path / "apps.yaml").write_text('applications: {shop: {read: [""]}}')
    assert 'write "*"' in kvorum("auth", "apply", str(file), code=None).err
