"""The Python sections of the guide "Configure a service" hold, with two releases."""

import re
import shlex
import sys
from collections.abc import Iterator
from dataclasses import make_dataclass
from pathlib import Path
from typing import Any

import pytest

from kvorum.client import Client, PermissionDenied, TypeMismatch
from tests.support.cli.command_line import CommandLine
from tests.support.examples import commands, fits, sections
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

BLOCKS = sections("docs/how-to/change-settings.md")
PREFIX = "shop/settings/"


class Reader:
    """The users of a secured node, whose tokens are in the current directory."""

    def __init__(self, node: NodeProcess) -> None:
        self.node = node
        self.root = CommandLine(node.url)
        self.root.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": "users/root"}

    def log_in(self, user: str) -> CommandLine:
        Path(f"{user}.token").write_bytes(self.root("token", "create", user, "--for", user).raw)
        cli = CommandLine(self.node.url)
        cli.environ["KVORUM_TOKEN_FILE"] = f"{user}.token"
        return cli

    def client(self, user: str) -> Client:
        return Client(self.node.url, token=Path(f"{user}.token").read_text("utf-8").strip())


@pytest.fixture
def reader(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Reader]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "shop", raising=False)
    monkeypatch.setattr("kvorum.cli.mirrors.listing._STATUS_TIMEOUT_S", 60)
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    for folder in ("users", "shop"):
        Path(folder).mkdir()
    Path("shop/__init__.py").touch()
    Path("users/root").write_text("correct horse battery", "utf-8")
    node = NodeProcess(tmp_path)
    try:
        node.start(AUTH_SETUP_DIR=str(tmp_path / "users"))
        yield Reader(node)
    finally:
        node.close()
        for module in ("shop", "shop.config"):
            sys.modules.pop(module, None)


def set_up(reader: Reader) -> None:
    """Create the guide's users, and the required key."""
    applications = dict(commands(BLOCKS["2. Create the users"][-1]))["cat shop.yaml"]
    Path("shop.yaml").write_text(applications, "utf-8")
    reader.root("auth", "apply", "shop.yaml")
    reader.root("put", f"{PREFIX}rate", "100")


def test_the_guide(
    reader: Reader, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    set_up(reader)
    ops = reader.log_in("ops")
    for name, value in reader.log_in("shop").environ.items():
        monkeypatch.setenv(name, value)
    config, program = BLOCKS["Python"]
    Path("shop/config.py").write_text(config, "utf-8")
    shop: dict[str, Any] = {}
    exec(program, shop)
    with shop["client"] as client:
        old = shop["Settings"]
        await_instances(client, "shop v42")
        assert "shop v42: in force" in ops("put", f"{PREFIX}rate", "50").err
        assert "rate is not a valid integer" in ops("put", f"{PREFIX}rate", "5O", code=1).err
        assert client.value(f"{PREFIX}rate") == 50
        valid = str(client.get(f"{PREFIX}rate").mod_revision)
        ops("put", f"{PREFIX}rate", "5O", "--keep-rejected")
        with client.mirror(PREFIX, type=old, application=("shop", "v42")) as worker:
            assert (worker.current, worker.is_stale) == (old(50), True)
        assert "rejects its settings" in ops("status", "--once").out
        check_other_users(reader, old, caplog)

        assert fits(f"…ops …~ {PREFIX}rate…", ops("history", "--prefix", PREFIX).out)
        assert "shop v42: in force" in ops("rollback", "--prefix", PREFIX, "--to", valid).err
        assert "rejects" not in ops("status", "--once").out

        Path("settings.json").write_text('{"rate": "many", "chekout": true}', "utf-8")
        words = ("import", "settings.json", "--prefix", PREFIX, "--replace", "--dry-run")
        assert "did you mean checkout?" in ops(*words, "--type", "shop.config:Settings", code=1).err
        assert [item.value for item in client.range(prefix=PREFIX)] == [50]

        fields = [("currency", str), ("rate", int | None, 100)]
        new = make_dataclass("Settings", fields, bases=(old,), kw_only=True)
        v43 = client.mirror(PREFIX, type=new, application=("shop", "v43"))
        with pytest.raises(TypeMismatch, match="currency is missing"):
            v43.start(wait_s=60)
        assert "currency matches no field" in ops("put", f"{PREFIX}currency", "EUR").err
        v43.start(wait_s=60)
        await_instances(client, "shop v42", "shop v43")
        undo = delete_the_new_field(ops)
        assert v43.current.currency == "EUR"
        assert "shop v43: in force" in ops(*undo).err

        shop["settings"].catch_up()
        shop["settings"].stop()
        await_instances(client, "shop v43")
        ops("put", f"{PREFIX}rate", "null")  # Only v43 accepts this.
        ops("put", f"{PREFIX}checkout", "false")
        v43.stop()
        with client.mirror(PREFIX, type=old, application=("shop", "v42")) as rolled_back:
            assert rolled_back.current == old(50, checkout=True)
            assert f"changed since: {PREFIX}checkout, {PREFIX}rate" in caplog.messages[-1]
            await_instances(client, "shop v42")
            revert_as_listed(ops)
            assert rolled_back.current == old(50, checkout=False)


def await_instances(client: Client, *releases: str) -> None:
    def running() -> tuple[str, ...]:
        return tuple(group.name for group in client.mirrors(PREFIX).groups if group.counts)

    eventually(f"instances of {releases}", lambda: running() == releases)


def advised_revert(output: str) -> list[str]:
    [command] = re.findall(r"To undo changeset \d+: kvorum (.*)", output)
    return shlex.split(command)


def delete_the_new_field(ops: CommandLine) -> list[str]:
    """Check that each release has its own result, and return the advised command."""
    assert "shop v43 rejects this change" in ops("del", f"{PREFIX}currency", code=1).err
    warnings = ops("del", f"{PREFIX}currency", "--keep-rejected").err
    assert "shop v42: in force on 1 of 1" in warnings
    assert "shop v43: in force on 0 of 1" in warnings
    return advised_revert(warnings)


def revert_as_listed(ops: CommandLine) -> None:
    """Run the revert that the status lists, which keeps the valid change."""
    ops(*advised_revert(ops.shown("status", "--once")[0]))


def check_other_users(reader: Reader, kind: type, caplog: pytest.LogCaptureFixture) -> None:
    """While rate is invalid, users see only what concerns their keys, and no record."""
    reader.root("role", "add", "pager")
    reader.root("role", "grant", "pager", "both", f"{PREFIX}checkout")
    reader.root("user", "add", "pager", "--role", "pager", "--no-password")
    pager = reader.log_in("pager")
    warning = pager("put", f"{PREFIX}checkout", "false", code=7).err
    assert ("an application rejects" in warning, "rate" in warning) == (True, False)
    assert "rate" not in pager("status", "--once").out
    with reader.client("ops") as ops:
        with pytest.raises(PermissionDenied):
            list(ops.range(prefix=f"_mirrors/{PREFIX}@shop/"))
        with pytest.raises(TypeMismatch):
            ops.mirror(PREFIX, type=kind, application=("shop", "v42")).start(wait_s=60)
    assert f"needs readWrite on the prefix _mirrors/{PREFIX}@shop/" in caplog.text
