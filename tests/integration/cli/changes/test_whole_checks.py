"""A running application checks an import as a whole, before its first write."""

import json
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from kvorum.bulk.writing import whole_check
from kvorum.cli.stdio import Exit
from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.conventions import DEPLOY_BASES
from tests.support.cli.command_line import CommandLine
from tests.support.cli.team import Team, Values
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

FILLER: Values = {f"limits/k{number}": number for number in range(600)}
"""These keys take several transactions in every kind of import."""


@dataclass
class Settings:
    low: int = 1
    high: int = 9
    limits: dict[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if self.low > self.high:
            raise ValueError("low exceeds high")


@pytest.fixture
def shop(team: Team) -> Iterator[Team]:
    """Start the team's application."""
    team.replace({"low": 1, "high": 9})
    with team.client.mirror(team.prefix, type=Settings, application=("shop", "v1")):
        eventually(
            "its instance",
            lambda: [each.kind for each in team.client.mirrors(team.prefix).groups] == ["checking"],
        )
        yield team


@pytest.fixture
def questions(monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    """Record the keys of each question about a whole change."""
    asked, check = [], ToolClient.check

    def noting(client: ToolClient, operations):
        asked.append([each.fields["key"] for each in operations])
        return check(client, operations)

    monkeypatch.setattr(ToolClient, "check", noting)
    return asked


def lines(values: Values, prefix: str = "") -> str:
    return "".join(json.dumps({"key": prefix + k, "value": v}) + "\n" for k, v in values.items())


@pytest.mark.parametrize("way", ["file", "pipe", "document", "--replace", "--merge"])
def test_only_the_result_of_several_transactions_counts(shop: Team, way: str) -> None:
    def load(values: Values, code: int) -> str:
        if way in ("pipe", "document"):
            form, text = ("jsonl", lines(values)) if way == "pipe" else ("json", json.dumps(values))
            words = ("import", "-", "--format", form, "--prefix", shop.prefix)
            return shop.kvorum(*words, stdin=text.encode(), code=code).err
        return shop.load("a.jsonl", lines(values), *[way] * (way != "file"), code=code).err

    if way == "--merge":
        shop.merge(shop.stored)
    before = shop.stored
    assert "shop v1" in load({"low": 1, **FILLER, "high": "x"}, Exit.FAILED)
    assert (shop.stored, list(shop.file.parent.glob("*.kvorum-import"))) == (before, [])
    valid = {"low": 500_000, **FILLER, "high": 900_000}
    assert "shop v1: in force" in load(valid, Exit.DONE)
    assert shop.stored == valid


@pytest.mark.parametrize("option", ["--merge", "--replace"])
def test_a_refused_deploy_does_not_write_its_base(shop: Team, option: str) -> None:
    shop.merge(shop.stored)
    before = shop.client.get(DEPLOY_BASES + shop.prefix)
    shop.load("a.json", '{"low": "x"}', option, code=Exit.FAILED)
    assert shop.client.get(before.key) == before


def test_if_a_proxy_blocks_the_question_each_transaction_is_checked(
    shop: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    def blocked(*_: object) -> None:
        raise UnexpectedAnswer("a proxy has responded")

    monkeypatch.setattr(ToolClient, "check", blocked)
    shop.merge({"low": 1, "high": 9, "limits/a": "x"}, code=Exit.FAILED)
    assert shop.client.value(DEPLOY_BASES + shop.prefix, None) is None
    file = lines({"low": 2, "high": 8, "limits/a": 1, "limits/b": "x"})
    error = shop.load("a.jsonl", file, "--batch", "2", "--parallel", "1", code=Exit.FAILED).err
    assert ("imported 2 keys" in error, shop.stored) == (True, {"low": 2, "high": 8})


def test_only_followed_keys_of_several_batches_are_sent_twice(
    shop: Team, questions: list[list[str]]
) -> None:
    other = lines(FILLER, f"other-{shop.prefix}")
    shop.load("a.json", '{"low": "x"}', code=Exit.FAILED)
    shop.replace({"low": "x"}, code=Exit.FAILED)
    shop.kvorum("import", "-", stdin=other.encode())
    assert questions == []
    shop.kvorum("import", "-", stdin=(other + lines({"low": 2}, shop.prefix)).encode())
    assert questions == [[f"{shop.prefix}low"]]


@pytest.mark.parametrize("limit", ["CHECK_OPERATIONS_MAX", "CHECK_BYTES_MAX"])
@pytest.mark.parametrize("is_pipe", [False, True])
def test_a_change_above_the_limits_says_that_it_is_not_checked(
    shop: Team, monkeypatch: pytest.MonkeyPatch, limit: str, is_pipe: bool
) -> None:
    monkeypatch.setattr(whole_check, limit, 250)
    values = FILLER | {"low": "x"}
    file = shop.file.with_name("a.jsonl")
    file.write_text(lines(values))
    words = ("import", "-" if is_pipe else str(file), "--prefix", shop.prefix)
    error = shop.kvorum(*words, stdin=file.read_bytes(), code=Exit.REJECTED).err
    assert ("is not checked" in error, shop.stored) == (True, values | {"high": 9})


def test_a_resumed_import_asks_only_about_the_rest(
    shop: Team, questions: list[list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    batch, names = ToolClient.batch, ("low", "high", "limits/a", "limits/b")

    def stopping(client: ToolClient, operations, **options):
        if "limits/a" not in shop.stored and shop.stored["high"] == 2:
            raise UnexpectedAnswer("a proxy has responded")
        return batch(client, operations, **options)

    options = ("--batch", "1", "--parallel", "1")
    with monkeypatch.context() as patch:
        patch.setattr(ToolClient, "batch", stopping)
        shop.load("a.jsonl", lines(dict.fromkeys(names, 2)), *options, code=Exit.FAILED)
    shop.kvorum("import", str(shop.file.with_name("a.jsonl")), "--prefix", shop.prefix, *options)
    keys = [shop.prefix + name for name in names]
    assert questions == [keys, keys[2:]]


@pytest.mark.parametrize("options", [(), ("--replace",), ("--merge",)])
def test_a_dry_run_lists_its_changes_and_then_fails(shop: Team, options: tuple[str, ...]) -> None:
    shop.merge(shop.stored)
    options = (*options, "--dry-run", "--exit-code")
    ran = shop.load("a.json", '{"low": 10, "high": 9}', *options, code=Exit.FAILED)
    assert (ran.lines[0], "shop v1" in ran.err) == (f"~ {shop.prefix}low", True)
    ran = shop.load("a.json", '{"low": 2, "high": 9}', *options, "-o", "json", code=Exit.CONFLICT)
    assert (ran.json["check"]["state"], shop.stored["low"]) == ("accepted", 1)


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_keep_rejected_skips_the_check(
    shop: Team, questions: list[list[str]], options: tuple[str, ...]
) -> None:
    shop.load("a.jsonl", lines(FILLER | {"low": "x"}), *options, "--keep-rejected")
    assert (shop.stored["low"], questions) == ("x", [])


def test_the_first_copy_from_etcd_is_checked(shop: Team, tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as etcd:
        address = etcd.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        etcd.start()
        source = CommandLine(etcd.url)
        values = {"high": 0, **FILLER, "low": "x"}
        source("import", "-", stdin=lines(values, shop.prefix).encode())
        words = ("import", "--from-etcd", address, "--only", shop.prefix, "--replace")
        for options in (("--dry-run",), ("--once",), ()):
            assert "shop v1" in shop.kvorum(*words, *options, code=Exit.FAILED).err
        assert shop.stored == {"low": 1, "high": 9}
        source("put", f"{shop.prefix}low", "0")
        assert "shop v1: in force" in shop.kvorum(*words, "--once").err
        assert shop.stored == values | {"low": 0}
