"""The users of a cluster that is restored on machines."""

import re
import shutil
from pathlib import Path

import pytest

from kvorum.client import Client
from kvorum.restore.load import load_directory
from kvorum.storage.fs import OsFileSystem
from tests.support.backup.following import offline
from tests.support.backup.sample_state import ignore
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.nodes import NodeProcess

PASSWORD = "correct horse battery"


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with the backups `open` and `leaked`, then `lagging` and `data`."""
    place = tmp_path_factory.mktemp("users")
    (place / "secret").write_text("0123456789abcdef" * 2)
    node = NodeProcess(place)
    try:
        node.start(CLUSTER_SECRET_FILE=str(place / "secret"))
        node.put("colour", "green")
        CommandLine(node.url)("snapshot", "save", str(place / "open"))
        with Client(node.url) as client:
            client.users.add("root", PASSWORD, roles=["root"])
            client.users.set_mode("on", root_password=PASSWORD)
        with Client(node.url, user="root", password=PASSWORD) as root:
            root.users.tokens.create("leaked")
            with root.cluster.snapshot() as backup:
                (place / "leaked").write_bytes(b"".join(backup))
            root.users.tokens.create("early")
        node.stop()
        shutil.copytree(place / "data", place / "lagging")
        node.start(CLUSTER_SECRET_FILE=str(place / "secret"))
        with Client(node.url, user="root", password=PASSWORD) as root:
            root.users.tokens.revoke_all("root")
            root.users.tokens.create("new")
        node.stop()
    finally:
        node.close()
    return place


def restore(source: Path, data: Path, number: int, *options: str, code: int = 0) -> Ran:
    addresses = f"--self-address=localhost:{number}", f"--other-nodes=localhost:{3 - number}"
    where = f"--data-dir={data}", f"--self-id=n{number}", *addresses
    return offline("snapshot", "restore", str(source), "--replace", *where, *options, code=code)


def state_of(data: Path) -> tuple[str, str, list[str]]:
    found = load_directory(OsFileSystem(), data, ignore)
    users = found.machine.users
    names = [token.name for token in users.tokens.by_id.values()]
    return found.head.cluster_id, users.mode.name, names


def same_id(ran: Ran) -> str:
    return "--restore-id=" + re.findall(r"--restore-id (\S+)", ran.out)[0]


@pytest.mark.parametrize("backup", ["open", "leaked"])
def test_every_node_keeps_the_replaced_users(history: Path, tmp_path: Path, backup: str) -> None:
    first, second = (shutil.copytree(history / "data", tmp_path / name) for name in "ab")
    restore(history / backup, first, 1)  # A first attempt, which only this node has seen.
    ran = restore(history / backup, first, 1)
    restore(history / backup, second, 2, same_id(ran))
    assert state_of(first) == state_of(second)
    assert state_of(first)[1:] == ("ON", ["new"])


def test_a_node_without_those_users_fails_until_it_gets_them(history: Path, tmp_path: Path) -> None:
    first, empty = shutil.copytree(history / "data", tmp_path / "a"), tmp_path / "b"
    ran = restore(history / "leaked", first, 1)
    assert "--users-from" in restore(history / "leaked", empty, 2, same_id(ran), code=1).err
    assert not (empty / "identity.json").exists()
    offline("snapshot", "save", str(tmp_path / "undo"), "--from", str(first / "before-restore-1"))
    restore(history / "leaked", empty, 2, same_id(ran), "--users-from", str(tmp_path / "undo"))
    assert state_of(first) == state_of(empty)


def test_a_node_with_newer_users_rejects_the_id_of_an_empty_one(
    history: Path, tmp_path: Path
) -> None:
    ran = restore(history / "leaked", tmp_path / "empty", 1)
    second = shutil.copytree(history / "data", tmp_path / "b")
    assert "has newer users" in restore(history / "leaked", second, 2, same_id(ran), code=1).err
    assert state_of(second) == state_of(history / "data")


def test_a_node_with_newer_users_is_not_advised_to_take_older_ones(
    history: Path, tmp_path: Path
) -> None:
    lagging, data = (
        shutil.copytree(history / name, tmp_path / name) for name in ("lagging", "data")
    )
    ran = restore(history / "leaked", lagging, 1)
    rejected = restore(history / "leaked", data, 2, same_id(ran), code=1).err
    assert "has newer users" in rejected
    assert "--users-from" not in rejected
    ran = restore(history / "leaked", data, 2)
    assert "--users-from" in restore(history / "leaked", lagging, 1, same_id(ran), code=1).err


def test_the_files_of_the_initial_users_are_not_needed(history: Path, tmp_path: Path) -> None:
    data, settings = shutil.copytree(history / "data", tmp_path / "a"), tmp_path / "node.env"
    settings.write_text(f"AUTH_SETUP_DIR={tmp_path / 'deleted'}\n")
    restore(history / "leaked", data, 1, f"--env-file={settings}")
    assert state_of(data)[1:] == ("ON", ["new"])


def test_the_backups_own_users_need_the_option(history: Path, tmp_path: Path) -> None:
    data = shutil.copytree(history / "data", tmp_path / "a")
    ran = restore(history / "leaked", data, 1, "--backup-users")
    assert "--backup-users" in ran.out, "the other nodes need it too"
    assert state_of(data)[1:] == ("ON", ["leaked"])
