"""The advice after an accident is executed, and the workers' settings are compared with before."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from uuid import uuid4

import pytest

from kvorum.cli.keys import verdicts
from kvorum.client import Client, Mirror, txn
from tests.support.cli.command_line import CommandLine


@dataclass
class Settings:
    host: str
    rate: int = 100
    maintenance: bool = False
    password: str = ""


LIVE = {"host": "db-1", "rate": 5, "maintenance": True, "password": "old"}
BEFORE = Settings(**LIVE)


@dataclass
class Shop:
    """An application with live settings below ``folder``, and its operator's command line."""

    client: Client
    cli: CommandLine
    folder: str
    mirror: Mirror[Settings]

    def put(self, name: str, value: str) -> str:
        return self.cli("put", f"{self.folder}{name}", value).err

    def delete_all(self) -> str:
        return self.cli("del", "--prefix", self.folder).err

    def transact(self, values: dict[str, object]) -> str:
        puts = [{"put": {"key": key, "value": value}} for key, value in values.items()]
        return self.cli("txn", "-", stdin=json.dumps({"then": puts}).encode()).err

    def status(self) -> str:
        lines = self.cli("status", "--once").out.splitlines()
        return "\n".join(line for line in lines if self.folder in line)

    def follow(self, advice: str) -> Settings:
        """Run the one advised command, and return the workers' settings."""
        [command] = re.findall(r"kvorum ((?:rollback|revert) .*)", advice)
        assert " --cluster-uid " in command  # Another cluster's would fail below.
        self.cli(*shlex.split(command))
        self.mirror.catch_up()
        assert self.mirror.error is None
        return self.mirror.current


@pytest.fixture
def prefix() -> str:
    return f"{uuid4().hex}/"


@pytest.fixture
def shop(url: str, prefix: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.setattr(verdicts, "WAIT_S", 60)
    monkeypatch.setattr(verdicts, "_STATUS_TIMEOUT_S", 60)
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    folder = f"{prefix}live settings/"
    with Client(url) as client:
        client.batch([txn.put(f"{folder}{name}", value) for name, value in LIVE.items()])
        with client.mirror(folder, type=Settings, application=("shop", "v1")) as mirror:
            yield Shop(client, CommandLine(url), folder, mirror)
        client.delete_range(prefix=f"_mirrors/{folder}")


def test_a_deleted_folder_is_restored_in_one_transaction(shop: Shop) -> None:
    seen: list[Settings] = []
    shop.mirror.on_change(seen.append)
    warning = shop.delete_all()
    assert "To undo it: " in warning
    assert shop.follow(warning) == BEFORE
    shop.delete_all()
    assert shop.follow(shop.status()) == BEFORE
    assert seen == []


def test_the_undo_of_a_wider_delete_keeps_later_writes(shop: Shop, prefix: str) -> None:
    shop.client.put(f"{prefix}jobs/batch", 7)
    warning = shop.cli("del", "--prefix", prefix).err
    shop.client.put(f"{prefix}orders/3", 1)
    assert shop.follow(warning) == BEFORE
    assert shop.client.get(f"{prefix}orders/3").value == 1
    assert shop.client.get(f"{prefix}jobs/batch").value == 7


def test_an_import_that_replaces_the_settings_is_undone(shop: Shop) -> None:
    words = ("import", "-", "--format", "env", "--prefix", shop.folder, "--replace")
    printed = shop.cli(*words, redirected=b"rate=7")
    assert "rejects this change" in printed.err
    assert shop.follow(printed.out + printed.err) == BEFORE


def test_a_transaction_is_undone_with_its_valid_part(shop: Shop) -> None:
    warning = shop.transact({f"{shop.folder}rate": "x", f"{shop.folder}maintenance": False})
    assert shop.follow(warning) == BEFORE


def test_a_transaction_is_undone_outside_of_the_settings_too(shop: Shop, prefix: str) -> None:
    warning = shop.transact({f"{shop.folder}rate": "x", f"{prefix}cart": 1})
    assert shop.follow(warning) == BEFORE
    assert shop.client.value(f"{prefix}cart", None) is None


def test_a_single_put_is_undone(shop: Shop) -> None:
    warning = shop.put("rate", "x")
    assert "--prefix" not in warning
    assert shop.follow(warning) == BEFORE


def test_an_import_of_several_transactions_has_one_undo(shop: Shop) -> None:
    words = ("import", "-", "--format", "env", "--prefix", shop.folder, "--batch", "1")
    warning = shop.cli(*words, "--parallel", "1", stdin=b"password=new\nrate=x\nhost=b").err
    assert "rejects this change" in warning
    assert "rollback" not in warning
    assert shop.follow(warning) == BEFORE


def test_a_rejected_increment_is_reverted(shop: Shop) -> None:
    shop.client.delete(f"{shop.folder}maintenance")
    warning = shop.cli("increment", f"{shop.folder}maintenance", "--by", "7").err
    assert "To undo it: kvorum revert " in warning
    assert shop.follow(warning) == replace(BEFORE, maintenance=False)


def test_a_revert_beside_a_conflicting_kept_key_is_reported(shop: Shop) -> None:
    """Keys are flat, so a revert restores `extra/port` although `extra` stays."""
    extra = f"{shop.folder}extra"
    shop.client.put(f"{extra}/port", 1)
    number = shop.client.batch([txn.delete(f"{extra}/port"), txn.put(extra, 1)]).revision
    shop.client.put(extra, 2)
    printed = shop.cli("revert", str(number))
    assert "rejects this change" in printed.err
    assert shop.follow(printed.out + printed.err) == BEFORE


def test_several_accidents_are_undone_together(shop: Shop) -> None:
    shop.delete_all()
    assert shop.follow(shop.put("rate", "x")) == BEFORE


def test_a_valid_change_stays_and_the_other_changes_are_named(shop: Shop) -> None:
    shop.delete_all()
    warning = shop.put("password", "new")
    taken = ("maintenance (deleted)", "password (changed)", "rate (deleted)")
    listed = ", ".join(f"{shop.folder}{change}" for change in taken)
    for advice in (warning, shop.status()):
        assert f"shop v1 also takes these changes: {listed}\n" in advice
    assert shop.follow(warning) == Settings("db-1", password="new")


def test_several_rejected_keys_are_restored_in_one_transaction(shop: Shop) -> None:
    shop.transact({f"{shop.folder}rate": "x", f"{shop.folder}maintenance": "x"})
    warning = shop.put("password", "new")
    assert shop.follow(warning) == replace(BEFORE, password="new")
    restored = [shop.client.get(f"{shop.folder}{name}") for name in ("rate", "maintenance")]
    assert restored[0].mod_revision == restored[1].mod_revision


def test_a_valid_change_stays_although_its_write_is_invalid_too(shop: Shop) -> None:
    shop.put("rate", "x")
    words = ("import", "-", "--format", "env", "--prefix", shop.folder)
    warning = shop.cli(*words, stdin=b"rate=y\npassword=rotated").err
    assert f"also takes these changes: {shop.folder}password (changed)\n" in warning
    assert shop.follow(warning) == replace(BEFORE, password="rotated")


def test_the_rest_of_an_accident_can_be_rolled_back_first(shop: Shop) -> None:
    valid = str(int(shop.delete_all().partition("kvorum revert ")[2].split()[0]) - 1)
    hint = f"was a mistake, first roll that key back to revision {valid}."
    assert hint in shop.put("password", "new")
    status = shop.cli("status", "--once").out
    steps = [f"rejects the settings below {shop.folder}", "also takes", hint, "kvorum rollback"]
    assert sorted(steps, key=status.index) == steps
    shop.cli("rollback", f"{shop.folder}rate", "--to", valid)
    warning = shop.cli("rollback", f"{shop.folder}maintenance", "--to", valid).err
    assert f"also takes these changes: {shop.folder}password (changed)\n" in warning
    assert shop.follow(warning) == replace(BEFORE, password="new")


def test_a_worker_that_started_after_the_accident_gets_the_same_advice(shop: Shop) -> None:
    shop.mirror.stop()
    shop.client.delete_range(prefix=shop.folder)
    with shop.client.mirror(shop.folder, type=Settings, application=("shop", "v1")) as shop.mirror:
        assert shop.follow(shop.status()) == BEFORE


def test_a_valid_write_that_no_worker_saw_is_not_undone(shop: Shop) -> None:
    shop.mirror.stop()
    deployed = [txn.put(f"{shop.folder}password", "rotated"), txn.put(f"{shop.folder}rate", 6)]
    revision = shop.client.batch(deployed).revision
    shop.client.put(f"{shop.folder}rate", "x")
    with shop.client.mirror(shop.folder, type=Settings, application=("shop", "v1")):
        for advice in (shop.status(), shop.put("rate", "y")):
            [command] = re.findall(r"kvorum (.*)", advice)
            assert command.startswith("history ")
            assert f"\n{revision} " in shop.cli(*shlex.split(command)).out


def test_a_rejected_write_is_undone_after_a_failed_fix_and_a_restart(shop: Shop) -> None:
    shop.transact({f"{shop.folder}rate": "x", f"{shop.folder}maintenance": False})
    shop.mirror.stop()
    with shop.client.mirror(shop.folder, type=Settings, application=("shop", "v1")) as shop.mirror:
        assert shop.follow(shop.put("rate", "y")) == BEFORE


def test_more_keys_than_one_transaction_takes_are_restored_in_batches(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in ("kvorum.cli.keys.verdicts", "kvorum.bulk.planning.reconciling"):
        monkeypatch.setattr(f"{module}.CHANGES_MAX", len(LIVE) - 1)
    shop.delete_all()
    warning = shop.status()
    assert warning.endswith(" --batched")
    assert shop.follow(warning) == BEFORE
