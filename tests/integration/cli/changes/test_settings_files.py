"""`kvorum import` of settings files: warnings, conflicts with stored keys, and `--replace`."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from kvorum.bulk.journal import Journal
from kvorum.bulk.readers import Entry
from kvorum.bulk.reconciling import Reconciler
from kvorum.bulk.replacing import replace
from kvorum.bulk.selection import Scope
from kvorum.client import Client
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import ToolError
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

Load = Callable[..., Any]


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with ToolClient(endpoints=[node.url]) as connected:
        yield connected


@pytest.fixture
def load(kvorum: CommandLine, own: str) -> Load:
    """Return a function that imports a text, by default as YAML, below the test's prefix."""

    def run(text: str, *options: str, code: int = 0) -> Any:
        words = ("import", "-", "--format", "yaml", "--prefix", own, *options)
        return kvorum(*words, stdin=text.encode(), code=code)

    return run


def stored(client: Client, prefix: str) -> dict[str, object]:
    return {item.key.removeprefix(prefix): item.value for item in client.range(prefix=prefix)}


class TestWarnings:
    def test_variables_are_stored_literally(self, load: Load) -> None:
        ran = load("A=$HOME costs $5\nB=${A}/x\nC=${D:-e}\n", "--format", "env")
        assert ran.err.splitlines() == [
            "kvorum: line 2: ${A} in B is stored literally, not expanded",
            "kvorum: line 3: ${D:-e} in C is stored literally, not expanded",
        ]

    def test_an_export_is_data(self, load: Load) -> None:
        assert not load('{"key": "a", "value": "${A}"}', "--format", "jsonl").err

    def test_a_prefix_without_a_slash(self, load: Load) -> None:
        assert "is stored as appport" in load("a: 1", "--prefix", "app", "--dry-run").err

    def test_a_top_level_name_with_a_slash(self, load: Load) -> None:
        ran = load("a/b: 1\n/api/: 2\nc: {d/e: 3}", "--flatten")
        effects = [line.partition("a mirror ")[2] for line in ran.err.splitlines()]
        assert effects == ["splits it at each /", "ignores it"]


class TestSecondImport:
    @pytest.mark.parametrize(
        ("first", "second"),
        [
            ("cache: false", "cache: {size: 7}"),
            ("cache: {size: 7}", "cache: false"),
            ("cache: {size: 7}", "cache:"),
            ("a: {routes: {home: 1}}", "a: {routes: {/: 2}}"),
        ],
    )
    def test_a_conflict_needs_replace(
        self, load: Load, client: Client, own: str, first: str, second: str
    ) -> None:
        load(first, "--flatten")
        before = stored(client, own)
        assert "use --replace" in load(second, "--flatten", code=1).err
        assert stored(client, own) == before
        load(second, "--flatten", "--replace")
        assert len(stored(client, own).keys() - before.keys()) == len(stored(client, own)) == 1

    def test_without_flatten_a_conflict_is_a_warning(self, load: Load, own: str) -> None:
        load("db: {port: 1}", "--flatten")
        assert f"{own}db/port conflicts with {own}db," in load("db: {port: 2}").err

    def test_an_empty_section_is_filled_in(self, load: Load, client: Client, own: str) -> None:
        load("cache:\ncache-size: 1", "--flatten")
        assert not load("cache: {size: 7}", "--flatten").err
        with client.mirror(own) as mirror:
            assert mirror.current == {"cache": {"size": 7}, "cache-size": 1}


class TestReplace:
    def test_only_the_differences_are_written_at_one_revision(
        self, load: Load, client: Client, own: str
    ) -> None:
        client.put(f"{own}leased", 1, ttl_s=600)
        client.put(f"{own[:-1]}0", "a neighbour")
        load("same: 1\nchanged: 1\ngone: 1")
        before = client.get(f"{own}same")
        text = "same: 1\nchanged: 2\nnew: 3\nleased: 1"
        assert "1 added, 2 changed, 1 deleted" in load(text, "--replace", "--dry-run").out
        result = json.loads(load(text, "--replace", "-o", "json").out)
        assert (result["deleted"], result["revision"]) == (1, before.mod_revision + 1)
        assert stored(client, own) == {"same": 1, "changed": 2, "new": 3, "leased": 1}
        assert client.get(f"{own}same").mod_revision == before.mod_revision
        assert not client.get(f"{own}leased").lease
        assert client.value(f"{own[:-1]}0") == "a neighbour"
        assert load(text, "--replace").out.endswith("; nothing changed\n")

    def test_many_keys_take_several_transactions(
        self, load: Load, client: Client, own: str
    ) -> None:
        load("gone: 1")
        wanted = {f"k{number}": number for number in range(600)}
        assert (
            load(json.dumps(wanted), "--replace").lines[-2].endswith("1 deleted, in 2 transactions")
        )
        assert stored(client, own) == wanted

    @pytest.mark.parametrize(
        ("text", "reason"),
        [
            ("", "has no keys"),
            ("A=1\nB", "has invalid entries"),
            (f"A=1\n{'B' * 5000}=2", "the key has 5009 bytes"),
            (f"A=1\nB={'x' * 2_000_000}", "B: the value has 2000002 bytes"),
        ],
        ids=["empty", "invalid line", "long key", "large value"],
    )
    def test_a_bad_file_changes_nothing(
        self, load: Load, client: Client, own: str, text: str, reason: str
    ) -> None:
        load("kept: 1")
        assert reason in load(text, "--format", "env", "--replace", code=1).err
        assert stored(client, own) == {"kept": 1}

    @pytest.mark.parametrize("prefix", ["", "app"])
    def test_the_prefix_must_end_in_a_separator(self, load: Load, prefix: str) -> None:
        assert "ends in a separator" in load("a: 1", "--replace", "--prefix", prefix, code=2).err

    @pytest.mark.parametrize("interference", ["put", "delete", "put forever"])
    def test_a_concurrent_write_is_not_left_behind(
        self, client: Client, own: str, interference: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        client.put(f"{own}same", 1)
        txn = client.txn

        def interfere(**parts: Any) -> Any:
            if interference != "put forever":
                monkeypatch.undo()
            if interference == "delete":
                client.delete(f"{own}same")
            else:
                client.put(f"{own}other", 1)
            return txn(**parts)

        monkeypatch.setattr(client, "txn", interfere)
        entries = [Entry(1, own + name, b"1") for name in ("same", "new")]
        reconciler = Reconciler(
            client, Scope(own, is_prefix=True), entries, Journal(), keeps_leased=False
        )
        if interference == "put forever":
            with pytest.raises(ToolError, match="another client keeps changing"):
                replace(reconciler, lambda _: None)
        else:
            replace(reconciler, lambda _: None)
            assert stored(client, own) == {"same": 1, "new": 1}
