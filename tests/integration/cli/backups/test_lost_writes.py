"""`kvorum export --changes` and `kvorum import` bring back what a real node has lost."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.backup.source import BackupKeys
from kvorum.client import Client
from kvorum.restore.load import load_backup
from kvorum.storage.fs import OsFileSystem
from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.directories import data_of, fork, restore, served, write
from tests.support.backup.following import await_revision, following, offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= PATIENT | {"WAL_SEGMENT_BYTES": "65536"}
        yield node


def switch(node: NodeProcess, backup: Path, name: str) -> Path:
    """Restore a backup, and return the directory that it has replaced."""
    node.stop()
    kept = data_of(node).rename(node.directory / name)
    restore(backup, node)
    node.start()
    return kept


def test_after_a_fork_only_the_chosen_conflicts_are_applied(node: NodeProcess) -> None:
    export, kvorum = ("export", "--from", str(fork(node)), "--changes"), CommandLine(node.url)
    ran = kvorum(*export)
    assert ran.err.partition("exported ")[2].splitlines() == [
        "3 changes: 1 added, 1 changed, 1 deleted",
        "An import of the file makes these changes:",
        "  + created",
        "  ~ updated",
        "  - deleted",
        "These conflicts are left out, because both sides changed the key:",
        "  ~ both",
        "  - deleted_and_newer",
        "To use the source's version, repeat the export with --take KEY or --take-all.",
        "The histories parted after revision 6.",
    ]
    assert "~ both: 2 -> 1" in kvorum(*export, "--values").err
    assert kvorum(*export, "--prefix=del", "--strip").json_lines == [
        {"key": "eted", "delete": True}
    ]
    assert "no conflict" in kvorum(*export, "--take", "newer", code=2).err

    settled = {"same": 0, "updated": 1, "created": 1, "again": 1, "newer": 2, "later": 2}
    for options, contested in (
        ((), {"both": 2, "deleted_and_newer": 2}),
        (("--take", "both"), {"both": 1, "deleted_and_newer": 2}),
        (("--take-all",), {"both": 1}),
        ((), {"both": 1}),
    ):
        kvorum("import", "-", stdin=kvorum(*export, *options).raw)
        assert served(node) == settled | contested


def test_the_writes_between_a_restore_and_its_undo(node: NodeProcess, tmp_path: Path) -> None:
    kvorum, backup, file = CommandLine(node.url), tmp_path / "backup", str(tmp_path / "lost.jsonl")
    node.start()
    write(node, price=0, revoked=0, both=0, sold=0, stock=0)
    kvorum("snapshot", "save", str(backup))
    write(node, price=2, revoked=None, both=2, rescued=2)
    original = switch(node, backup, "original")
    write(node, stock=1, order=1, sold=None, both=1)
    with Client(node.url) as client:
        client.put("leased", 1, lease=client.leases.grant(600).id)
    export = "export", file, "--from", str(switch(node, original, "between"))

    text = kvorum(*export, "--changes").out
    assert text.splitlines()[-1] == "The histories parted after revision 5."
    assert "rescued" not in text
    result = kvorum(*export, "--changes", "-o", "json").json
    assert result["conflicts"] == [{"key": "both", "change": "changed"}]
    assert (result["exported"], result["leftOut"], result["uncertain"]) == (3, 1, [])
    kvorum("import", file)
    assert served(node) == {"price": 2, "both": 2, "rescued": 2, "stock": 1, "order": 1}


def test_a_source_from_before_the_backup_revives_no_key(node: NodeProcess, tmp_path: Path) -> None:
    kvorum = CommandLine(node.url)
    older, backup, later = (tmp_path / name for name in ("older", "backup", "later"))
    node.start()
    write(node, config=0, job=0)
    kvorum("snapshot", "save", str(older))
    write(node, job=None)
    kvorum("snapshot", "save", str(backup))
    switch(node, backup, "original")
    ran = kvorum("export", "--from", str(older), "--changes")
    assert ran.out == ""
    assert "before the backup from which the cluster was restored (3)" in ran.err

    def replicated_origin():
        kvorum("snapshot", "save", str(later), "--force")
        return BackupKeys(load_backup(OsFileSystem(), later, lambda *_: None), "").origin

    with closing(NodeProcess(tmp_path)) as learner:
        kvorum("member", "add", learner.environ["SELF_ADDRESS"])  # This drops the record.
        assert eventually("backups have the origin", replicated_origin).backup_revision == 3


def test_the_writes_that_only_a_continuous_backup_has(node: NodeProcess, tmp_path: Path) -> None:
    kvorum, backup, target = CommandLine(node.url), tmp_path / "backup", tmp_path / "target"
    node.start()
    target.mkdir()
    write(node, gone=0, newer=0)
    with following(tmp_path / "log", node.url, target):
        await_revision(target, 2)
        write(node, updated=0, kept=0)
        kvorum("snapshot", "save", str(backup))
        write(node, gone=None, updated=1)
        await_revision(target, kvorum("put", "created", "1", "-o", "json").json["revision"])
    switch(node, backup, "original")
    write(node, newer=2)
    kvorum("import", "-", stdin=kvorum("export", "--from", str(target), "--changes").raw)
    assert served(node) == {"newer": 2, "updated": 1, "kept": 0, "created": 1}


def test_an_export_without_keys_fails(node: NodeProcess) -> None:
    kvorum = CommandLine(node.url)
    node.start()
    assert "no key exists" in kvorum("export", code=1).err
    write(node, **{"app/a": 1, "_mirrors/app/@shop/verdict/v1/": 1})
    assert "no key starts with ap/" in kvorum("export", "--prefix=ap/", code=1).err
    assert "1 skipped" in kvorum("export", "--prefix=_mirrors/", "--leased", code=1).err
    write(node, **{"_mirrors/debian": 1})  # A user's own key is no record.
    assert "_mirrors/debian" in kvorum("export", "--prefix=_mirrors/").out
    with Client(node.url) as client, client.mirror("_mirrors/") as mirror:
        assert dict(mirror.current) == {"debian": 1}


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("--changes", "--changes requires --from"),
        ("--from dir --take-all", "require --changes"),
        ("lost.json --from dir --changes", "cannot hold the deletes"),
    ],
)
def test_options_that_do_not_fit_together(options: str, error: str) -> None:
    assert error in offline("export", *options.split(), code=2).err


def test_permission_to_read_the_prefix_is_enough(node: NodeProcess) -> None:
    export, kvorum = ("export", "--from", str(fork(node)), "--changes"), CommandLine(node.url)
    password = node.directory / "password"
    password.write_text("a password for both users")
    kvorum("role", "add", "reader")
    kvorum("role", "grant", "reader", "read", "--start=up", "--end=uq")
    for name in ("root", "reader"):
        kvorum("user", "add", name, "--role", name, "--password-stdin", stdin=password.read_bytes())
    kvorum("auth", "enable", redirected=password.read_bytes())
    kvorum.environ |= {"KVORUM_USER": "reader", "KVORUM_PASSWORD_FILE": str(password)}
    assert kvorum(*export, "--prefix=up").json_lines == [{"key": "updated", "value": 1}]
    assert kvorum(*export, code=1).out == ""
