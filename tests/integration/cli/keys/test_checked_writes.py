"""Commands write to the settings of a running application, through a real node."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from kvorum.cli.keys import deleting
from kvorum.client import Client, Mirror, txn
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually


@dataclass
class Settings:
    host: str
    rate: int = 100
    maintenance: bool = False
    low: int = 0
    high: int = 0

    def __post_init__(self) -> None:
        if self.low > self.high:
            raise ValueError("low exceeds high")


LIVE = {"host": "db-1", "rate": 5, "maintenance": True, "low": 1, "high": 2}
BEFORE = Settings(**LIVE)
IN_FORCE = "shop v1: in force on 1 of 1 instance"


@dataclass
class Shop:
    """An application with live settings below ``folder``, which ``@`` stands for in commands."""

    client: Client
    kvorum: CommandLine
    folder: str
    mirror: Mirror[Settings]

    def run(self, line: str, *, stdin: str = "", code: int = 0) -> Ran:
        words = shlex.split(line.replace("@", self.folder))
        return self.kvorum(*words, redirected=stdin.replace("@", self.folder).encode(), code=code)

    def deploy(self, changes: dict[str, object], options: str = "", *, code: int = 0) -> Ran:
        line = f"import - --format json --prefix @ --replace {options}"
        return self.run(line, stdin=json.dumps(LIVE | changes), code=code)

    def stored(self) -> dict[str, object]:
        items = self.client.range(prefix=self.folder)
        return {item.key.removeprefix(self.folder): item.value for item in items}

    def write_unchecked(self, name: str, value: object) -> int:
        return self.client.put(f"{self.folder}{name}", value, skip_check=True).revision


def reverts_in(text: str) -> list[str]:
    return re.findall(r"kvorum (revert .*--cluster-uid .*)", text)


@pytest.fixture
def shop(node: NodeProcess, kvorum: CommandLine, own: str) -> Iterator[Shop]:
    with Client(node.url) as client:
        client.batch([txn.put(f"{own}{name}", value) for name, value in LIVE.items()])
        with client.mirror(own, type=Settings, application=("shop", "v1")) as mirror:
            eventually("an instance", lambda: any(g.instances for g in client.mirrors(own).groups))
            yield Shop(client, kvorum, own, mirror)
        client.delete_range(prefix=f"_mirrors/{own}")


@pytest.mark.parametrize(
    ("line", "stdin"),
    [
        ("put @rate 5O", ""),
        ("cas @rate 5 x", ""),
        ("increment @low --by 5", ""),
        ("del @host", ""),
        ("del @rate @host", ""),
        ("del --prefix @", ""),
        ("txn", "if @rate = 0\nput @rate 1\nelse\nput @rate x"),
        ("import - --format env --prefix @ --replace", "rate=7"),
        ("import - --format env --prefix @ --batch 1", "maintenance=false\nrate=x"),
    ],
)
def test_an_invalid_change_is_stored_only_on_request(shop: Shop, line: str, stdin: str) -> None:
    ran = shop.run(line, stdin=stdin, code=1)
    assert "shop v1 rejects this change" in ran.err
    assert "Nothing was written" in ran.err
    assert "To undo it" not in ran.out + ran.err
    error = json.loads(shop.run(f"{line} -o json", stdin=stdin, code=1).err)
    assert (error["kind"], shop.stored()) == ("settings-rejected", LIVE)

    kept = shop.run(f"{line} --keep-rejected", stdin=stdin, code=4 if line == "txn" else 0)
    assert "warning: shop v1: in force on 0 of 1 instance" in kept.err
    assert shop.stored() != LIVE


@pytest.mark.parametrize("options", ["", "--dry-run"])
def test_a_refused_import_leaves_no_value_on_disk(
    shop: Shop, node: NodeProcess, options: str
) -> None:
    typo = f"typo-{shop.folder}" * 100  # A dry run asks the node about values of this size.
    line = f"import - --format env --prefix @ {options}"
    shop.run(line, stdin=f"rate={typo}\nlow=0", code=1)
    files = [path for path in Path(node.environ["DATA_DIR"]).rglob("*") if path.is_file()]
    assert any(f"{shop.folder}rate".encode() in path.read_bytes() for path in files)
    assert not any(typo.encode() in path.read_bytes() for path in files)


def test_a_valid_change_is_in_force_when_the_command_ends(shop: Shop) -> None:
    assert shop.run("put @rate 6").err.splitlines() == [IN_FORCE]
    assert shop.mirror.current == replace(BEFORE, rate=6)
    assert shop.run("put @rat 7").err.splitlines() == [
        "warning: shop v1: rat matches no field (did you mean rate?)",
        IN_FORCE,
    ]
    [group] = shop.run("mirrors @ -o json").json["groups"]
    assert group["counts"] == {"inForce": 1}


def test_several_keys_are_deleted_if_the_result_is_valid(shop: Shop) -> None:
    shop.run("del @high", code=1)
    assert IN_FORCE in shop.run("del @high @low").err
    assert shop.mirror.current == replace(BEFORE, low=0, high=0)


def test_a_range_of_several_requests_is_checked_as_a_whole(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deleting, "DELETED_AT_ONCE", 1)
    shop.run("put @a 1")
    assert "Nothing was written" in shop.run("del --prefix @", code=1).err
    assert shop.stored() == LIVE | {"a": 1}


@pytest.mark.parametrize("command", ["revert {repair}", "rollback --prefix @ --to {typo}"])
def test_an_undo_and_its_dry_run_are_checked(shop: Shop, command: str) -> None:
    typo = shop.write_unchecked("rate", "x")
    repair = shop.run("put @rate 6 -o raw").out.strip()
    line = command.format(typo=typo, repair=repair)
    for options in ("--dry-run", ""):
        assert "shop v1 rejects this change" in shop.run(f"{line} {options}", code=1).err
    assert shop.run(f"{line} --dry-run -o json", code=1).json["check"]["state"] == "refused"
    shop.kvorum(*line.replace("@", shop.folder).split(), typed="y\n", code=1)
    assert shop.stored()["rate"] == 6
    shop.run(f"{line} --keep-rejected")
    assert shop.stored()["rate"] == "x"


@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        ("revert CHANGE", 0, "shop v1 accepts this change"),
        ("rollback @rate --to BEFORE", 0, "shop v1 accepts this change"),
        ("del @rate", 0, "shop v1 accepts this change"),
        ("del --prefix @", 1, "shop v1 rejects this change"),
    ],
)
def test_a_dry_run_shows_the_answer(shop: Shop, line: str, code: int, said: str) -> None:
    change = shop.write_unchecked("rate", 6)
    line = line.replace("CHANGE", str(change)).replace("BEFORE", str(change - 1))
    assert said in shop.run(f"{line} --dry-run", code=code).err
    assert shop.stored() == LIVE | {"rate": 6}


def test_the_advice_after_a_kill_switch_undoes_only_the_typo(shop: Shop) -> None:
    typo = shop.write_unchecked("rate", "x")
    said = shop.run("put @maintenance false", code=7).err
    assert f"{shop.folder}rate is rejected (changeset {typo})" in said.splitlines()[1]
    [revert] = reverts_in(said)
    assert revert in reverts_in(shop.kvorum("status", "--once", code=None).out)
    shop.run(revert)
    assert shop.mirror.current == replace(BEFORE, maintenance=False)


@pytest.mark.parametrize("options", ["", "--merge"])
def test_a_deploy_without_changes_reports_a_standing_rejection(shop: Shop, options: str) -> None:
    assert not shop.deploy({}, options).err
    shop.deploy({"rate": "x"}, f"{options} --keep-rejected")
    said = shop.deploy({"rate": "x"}, options, code=7).err
    assert "nothing has changed, but an application rejects" in said
    shop.run(reverts_in(said)[0])
    assert shop.mirror.current == BEFORE
