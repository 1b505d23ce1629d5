"""What the CLI does with a change that a running application rejects."""

import json
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock
from uuid import uuid4

import httpx
import pytest

from kvorum.cli.cluster import verdict_notes
from kvorum.cli.keys import take_back, verdict_wait
from kvorum.cli.stdio import Console, Unprintable
from kvorum.client import Client, Compacted, Mirror, PermissionDenied, txn
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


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

    def put(self, name: str, value: str, *options: str, code: int = 0) -> str:
        return self.cli("put", f"{self.folder}{name}", value, *options, code=code).err

    def deploy(self, changes: dict[str, object], *options: str, code: int = 0) -> Ran:
        words = ("import", "-", "--format", "json", "--prefix", self.folder, "--replace")
        return self.cli(*words, *options, stdin=json.dumps(LIVE | changes).encode(), code=code)

    def stored(self) -> dict[str, object]:
        items = self.client.range(prefix=self.folder)
        return {item.key.removeprefix(self.folder): item.value for item in items}

    def status(self) -> str:
        lines = self.cli("status", "--once").out.splitlines()
        return "\n".join(line for line in lines if self.folder in line)

    def current(self) -> Settings:
        self.mirror.catch_up()
        assert self.mirror.error is None
        return self.mirror.current


def reverts_in(text: str) -> list[list[str]]:
    return [
        shlex.split(command) for command in re.findall(r"kvorum (revert .*--cluster-uid .*)", text)
    ]


@pytest.fixture
def prefix() -> str:
    return f"{uuid4().hex}/"


@pytest.fixture
def shop(url: str, prefix: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.setattr(verdict_wait, "WAIT_S", 60)
    monkeypatch.setattr(verdict_notes, "_STATUS_TIMEOUT_S", 60)
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    folder = f"{prefix}live settings/"
    with Client(url) as client:
        client.batch([txn.put(f"{folder}{name}", value) for name, value in LIVE.items()])
        with client.mirror(folder, type=Settings, application=("shop", "v1")) as mirror:
            yield Shop(client, CommandLine(url), folder, mirror)
        client.delete_range(prefix=f"_mirrors/{folder}")


@pytest.mark.parametrize(
    ("command", "stdin"),
    [
        ("put {}rate 5O", ""),
        ("cas {}rate 5 x", ""),
        ("increment {}host/port", ""),
        ("del {}host", ""),
        ("del {0}rate {0}host", ""),
        ("del --prefix {}", ""),
        ("import - --format env --prefix {} --replace", "rate=7"),
        ("import - --format env --prefix {} --batch 1", "password=new\nrate=x\nhost=b"),
    ],
)
def test_a_rejected_change_is_taken_back(shop: Shop, command: str, stdin: str) -> None:
    words = shlex.split(command.format(shlex.quote(shop.folder)))
    said = shop.cli(*words, redirected=stdin.encode(), code=1).err
    assert "shop v1 rejects this change" in said
    assert "It was taken back" in said
    assert (shop.stored(), shop.current()) == (LIVE, BEFORE)


def test_a_rejected_copy_from_etcd_is_taken_back(shop: Shop, tmp_path: Path) -> None:
    shop.client.put(f"{shop.folder}maintenance", False, ttl_s=600)
    before = shop.stored()
    with closing(NodeProcess(tmp_path)) as etcd:
        address = etcd.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        etcd.start()
        CommandLine(etcd.url)("put", f"{shop.folder}rate", "7")  # It lacks the host.
        words = ("import", "--from-etcd", address, "--only", shop.folder, "--replace")
        for options in (["--once"], []):
            ran = shop.cli(*words, *options, code=1)
            assert "It was taken back" in ran.err
            assert "To undo it" not in ran.out + ran.err
            assert shop.stored() == before
        kept = shop.cli(*words, "--once", "--keep-rejected")
    assert "shop v1 rejects this change" in kept.err
    assert "leaving alone 1 key with a lease" in kept.out
    assert shop.stored() == {"maintenance": False, "rate": 7}


def test_a_deploy_is_taken_back_although_the_output_cannot_be_written(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_console: Console) -> None:
        raise Unprintable("No space left on device")

    monkeypatch.setattr(Console, "flush", fail)
    assert "It was taken back" in shop.deploy({"rate": "x"}, code=1).err
    assert "It was taken back" in shop.cli("del", "--prefix", shop.folder, code=1).err
    assert shop.stored() == LIVE


def test_only_a_change_that_stays_has_an_undo(shop: Shop) -> None:
    deletion = ("del", "--prefix", shop.folder)
    for ran in (shop.deploy({"rate": "x"}, code=1), shop.cli(*deletion, code=1)):
        assert "To undo it" not in ran.out + ran.err
    assert shop.deploy({"rate": "x"}, "-o", "json", code=1).json["undo"] is None
    assert shop.cli(*deletion, "-o", "json", code=1).json["undo"] is None

    assert "To undo it" in shop.deploy({"rate": "x"}, "--keep-rejected").out
    assert shop.deploy({"rate": "y"}, "-o", "json", code=7).json["undo"]


@pytest.mark.parametrize("options", [(), ("--merge",)])
def test_a_deploy_that_is_taken_back_restores_the_base(
    shop: Shop, options: tuple[str, ...]
) -> None:
    shop.deploy({}, "--merge")
    shop.deploy({"rate": "x", "host": "db-2"}, *options, code=1)
    assert shop.stored() == LIVE
    shop.deploy({"rate": 6, "host": "db-2"}, "--merge")
    assert shop.stored() == LIVE | {"rate": 6, "host": "db-2"}


@pytest.mark.parametrize("is_undone", [False, True])
@pytest.mark.parametrize("reverted", [(), ("host",), ("host", "rate")])
def test_an_interrupted_take_back_says_so_and_the_next_deploy_writes_all_keys(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, reverted: tuple[str, ...], is_undone: bool
) -> None:
    def interrupted(*_arguments: object, **_options: object) -> None:
        for name in reverted:
            shop.client.put(shop.folder + name, LIVE[name])
        raise KeyboardInterrupt

    shop.deploy({}, "--merge")
    with monkeypatch.context() as patch:
        patch.setattr(take_back, "take_back", interrupted)
        said = shop.deploy({"rate": "x", "host": "db-2"}, "--merge", code=130).err
    assert "take-back was interrupted" in said
    if is_undone:
        shop.cli(*reverts_in(said)[0])
        assert shop.stored() == LIVE
    shop.deploy({"rate": 6, "host": "db-2"}, "--merge")
    assert shop.current() == replace(BEFORE, rate=6, host="db-2")


def test_an_interrupt_after_a_take_back_still_reports_it(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verdict_wait.VerdictWait, "verdicts", Mock(side_effect=KeyboardInterrupt))
    ran = shop.deploy({"rate": "x"}, code=130)
    assert shop.stored() == LIVE
    assert "It was taken back" in ran.err
    assert not reverts_in(ran.out + ran.err)


def test_an_interrupt_before_the_verdict_says_that_the_change_is_stored(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verdict_wait.VerdictWait, "poll", Mock(side_effect=KeyboardInterrupt))
    monkeypatch.setattr(Console, "warn", warn := Mock())
    with pytest.raises(KeyboardInterrupt):
        shop.deploy({"rate": "x"})
    assert shop.stored() == LIVE | {"rate": "x"}
    assert "All of its writes were applied" in str(warn.call_args_list)


@pytest.mark.parametrize("options", [(), ("--merge",)])
def test_the_retry_of_a_deploy_that_stays_rejected_fails_too(
    shop: Shop, options: tuple[str, ...]
) -> None:
    assert not shop.deploy({}, *options).err
    shop.deploy({"rate": "x"}, *options, "--keep-rejected")
    assert "rejects the settings" in shop.deploy({"rate": "x"}, *options, "--keep-rejected").err
    shop.deploy({"rate": "x"}, *options, "--dry-run")
    said = shop.deploy({"rate": "x"}, *options, code=7).err
    assert shop.stored()["rate"] == "x"
    shop.cli(*reverts_in(said)[0])
    assert shop.current() == BEFORE


def test_a_take_back_does_not_hide_who_has_changed_a_key(shop: Shop) -> None:
    shop.deploy({}, "--merge")
    shop.put("maintenance", "false", "-m", "incident 7")
    shop.deploy({"rate": "x"}, code=1)
    shop.put("maintenance", "x", code=1)
    [kept] = shop.deploy({}, "--merge", "-o", "json").json["kept"]
    assert kept["message"] == "incident 7"

    message = "take back 1, which an application rejects"  # It has not undone the last change.
    shop.put("maintenance", "0", "-m", message)
    [kept] = shop.deploy({}, "--merge", "-o", "json").json["kept"]
    assert kept["message"] == message


def test_a_transaction_is_taken_back_as_a_whole_and_each_time(shop: Shop, prefix: str) -> None:
    values = {f"{shop.folder}rate": "x", f"{shop.folder}maintenance": False, f"{prefix}other": 1}
    body = json.dumps({"then": [{"put": {"key": k, "value": v}} for k, v in values.items()]})
    for _ in range(3):
        said = shop.cli("txn", "-", "-o", "json", stdin=body.encode(), code=1).err
        assert json.loads(said)["kind"] == "taken-back"
    assert (shop.stored(), shop.client.value(f"{prefix}other", None)) == (LIVE, None)


def before_the_take_back(monkeypatch: pytest.MonkeyPatch, work: Callable[[], object]) -> None:
    """Run ``work`` once, between a command's verdict and its request for the take-back."""
    original = take_back.take_back

    def delayed(*arguments: object) -> object:
        monkeypatch.setattr(take_back, "take_back", original)
        work()
        return original(*arguments)

    monkeypatch.setattr(take_back, "take_back", delayed)


@pytest.mark.parametrize("has_route", [True, False])
def test_a_colleagues_equal_write_is_kept(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, has_route: bool
) -> None:
    if not has_route:  # like a node of the last release
        monkeypatch.setattr("kvorum.bulk.take_back._path", lambda _: "/missing")
    before_the_take_back(monkeypatch, lambda: shop.put("maintenance", "false", code=7))
    said = shop.deploy({"rate": "x", "maintenance": False}, code=1).err
    assert "shop v1 rejects this change" in said
    assert f"written since: {shop.folder}maintenance" in said
    assert shop.current() == replace(BEFORE, maintenance=False)


def test_a_change_whose_keys_were_all_written_since_stays(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    before_the_take_back(monkeypatch, lambda: shop.put("rate", "x", "--keep-rejected"))
    assert "its keys have been written since" in shop.put("rate", "x", code=7)
    assert shop.stored()["rate"] == "x"


def test_a_change_whose_earlier_lease_was_revoked_stays(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    lease = shop.cli("lease", "grant", "600", "-o", "raw").out.strip()
    shop.put("rate", "6", "--lease", lease)
    before_the_take_back(monkeypatch, lambda: shop.cli("lease", "revoke", lease))
    assert "not taken back, because the leases" in shop.put("rate", "x", code=7)
    assert shop.stored()["rate"] == "x"


@pytest.mark.parametrize("options", [(), ("--merge",)])
@pytest.mark.parametrize(("rate", "reason"), [(6, "no longer rejects"), ("x", "a later deploy")])
def test_a_deploy_stays_once_a_later_one_relies_on_it(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, options: tuple[str, ...], rate: object, reason: str
) -> None:
    shop.deploy({}, *options)
    later = {"host": "db-2", "rate": rate}
    before_the_take_back(monkeypatch, lambda: shop.deploy(later, *options, "--keep-rejected"))
    assert reason in shop.deploy({"host": "db-2", "rate": "x"}, *options, code=7).err
    assert shop.stored() == LIVE | later


@pytest.mark.parametrize(
    ("command", "stdin"),
    [
        ("put {}rate x", ""),
        ("cas {}rate 5 x", ""),
        ("increment {}host/port", ""),
        ("del {}host", ""),
        ("del --prefix {}", ""),
        ("txn -", '{"then": [{"delete": {"key": "FOLDERhost"}}]}'),
    ],
)
def test_the_repeat_of_a_request_that_was_taken_back_fails_too(
    shop: Shop, command: str, stdin: str
) -> None:
    words = [*shlex.split(command.format(shlex.quote(shop.folder))), "--request-id", uuid4().hex]
    given = stdin.replace("FOLDER", shop.folder).encode()
    first = json.loads(shop.cli(*words, "-o", "json", stdin=given, code=1).err)
    again = shop.cli(*words, "-o", "json", stdin=given, code=1).err.splitlines()[-1]
    assert json.loads(again) | {"error": first["error"]} == first
    assert "another --request-id" in shop.cli(*words, "--keep-rejected", stdin=given, code=1).err
    assert shop.stored() == LIVE


def test_a_repeat_is_unknown_if_a_take_back_cannot_be_ruled_out(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    repeatable = ("rate", "6", "--request-id", uuid4().hex)
    shop.put(*repeatable)
    shop.put("rate", "7")
    shop.put(*repeatable)
    monkeypatch.setattr(take_back, "find_take_back", Mock(side_effect=Compacted("it is too old")))
    assert "unknown whether" in shop.put(*repeatable, code=6)


def test_no_revert_is_advised_for_a_change_that_is_compacted(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(take_back, "take_back", Mock(side_effect=Compacted("it is too old")))
    ran = shop.deploy({"rate": "x"}, code=7)
    assert "could not be taken back: it is too old" in ran.err
    assert not reverts_in(ran.out + ran.err)


def test_a_change_after_another_writers_typo_stays(shop: Shop, url: str) -> None:
    shop.client.put(f"{shop.folder}rate", "x", message="tune")
    said = shop.put("maintenance", "false", code=7)
    assert "rejects the settings below" in said
    assert shop.stored() == LIVE | {"rate": "x", "maintenance": False}
    series = f'kvorum_settings_rejections{{application="shop",prefix="{shop.folder}"}}'
    assert f"{series} 1" in httpx.get(f"{url}/metrics").text
    status = shop.status()
    assert f"the change of {shop.folder}rate (tune)" in status
    assert reverts_in(status) == reverts_in(said)
    _switch, typo = reverts_in(status)
    shop.cli(*typo)
    assert shop.current() == replace(BEFORE, maintenance=False)
    assert f"{series} 0" in httpx.get(f"{url}/metrics").text


def test_a_transaction_that_changes_nothing_reverts_nobody(shop: Shop) -> None:
    shop.put("rate", "x", "--keep-rejected")
    body = json.dumps({"then": [{"delete": {"key": f"{shop.folder}missing"}}]})
    shop.cli("txn", "-", stdin=body.encode())
    assert shop.stored()["rate"] == "x"


def test_settings_are_repaired_in_steps(shop: Shop) -> None:
    assert "rejects this change" in shop.put("rate", "x", "--keep-rejected")
    shop.put("maintenance", "x", "--keep-rejected")
    shop.put("rate", "6", code=7)
    shop.put("maintenance", "true")
    assert shop.current() == replace(BEFORE, rate=6)


def test_a_revert_and_a_rollback_are_not_taken_back(shop: Shop) -> None:
    invalid = shop.client.put(f"{shop.folder}rate", "x").revision
    shop.put("rate", "6")
    shop.cli("revert", str(shop.client.get(f"{shop.folder}rate").mod_revision), code=7)
    assert shop.stored()["rate"] == "x"
    shop.put("rate", "6")
    shop.cli("rollback", f"{shop.folder}rate", "--to", str(invalid), "--yes", code=7)
    assert shop.stored()["rate"] == "x"


def test_a_failed_take_back_is_reported(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def deny(*_arguments: object, **_options: object) -> None:
        raise PermissionDenied("not permitted")

    with monkeypatch.context() as patch:
        patch.setattr(take_back, "take_back", deny)
        said = shop.put("rate", "x", code=7)
    assert "It could not be taken back: not permitted" in said
    shop.cli(*reverts_in(said)[0])
    assert shop.current() == BEFORE


def test_a_change_without_a_verdict_stays(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.put("rate", "6")
    shop.mirror.stop()
    monkeypatch.setattr(verdict_wait, "WAIT_S", 2)
    assert "verdict" in shop.put("rate", "x")
    assert shop.stored()["rate"] == "x"
