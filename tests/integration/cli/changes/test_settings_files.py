"""`kvorum import` of settings files: conflicts with stored keys, and `--replace`."""

import json
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from typing import Any

import pytest

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.formats.spool import Spool
from kvorum.bulk.planning.reconciling import Reconciler, replace
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import Journal
from kvorum.client import Client
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import ToolError
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

type Load = Callable[..., Any]


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with ToolClient(endpoints=[node.url]) as connected:
        yield connected


@pytest.fixture
def load(kvorum: CommandLine, own: str) -> Load:
    """Return a function that imports a text, by default as YAML, below the test's prefix."""

    def run(text: str, *options: str, form: str = "yaml", code: int = 0) -> Any:
        words = ("import", "-", "--format", form, "--prefix", own, *options)
        return kvorum(*words, redirected=text.encode(), code=code)

    return run


def stored(client: Client, prefix: str) -> dict[str, object]:
    return {item.key.removeprefix(prefix): item.value for item in client.range(prefix=prefix)}


@pytest.mark.parametrize(
    "line",
    [f"? {'k' * 5000}\n: 1", f"b: {'x' * 2_000_000}", f"b: {'[' * 101}{']' * 101}"],
    ids=["long key", "large value", "deep value"],
)
def test_a_value_above_the_nodes_limits_imports_nothing(
    load: Load, client: Client, own: str, line: str
) -> None:
    """The other values are larger than the deep one, and have more brackets."""
    others = "".join(f"a{number}: {[[]] * 110}\n" for number in range(520))
    for options in ((), ("--replace",)):
        assert "nothing was changed" in load(f"{others}{line}", *options, code=1).err.lower()
        assert stored(client, own) == {}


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

    def test_a_forgotten_flatten_is_a_conflict(self, load: Load, own: str) -> None:
        load("db: {port: 1}", "--flatten")
        assert f"{own}db/port conflicts with {own}db," in load("db: {port: 2}", code=1).err

    def test_an_empty_section_is_filled_in(self, load: Load, client: Client, own: str) -> None:
        load("cache:\ncache-size: 1", "--flatten")
        assert not load("cache: {size: 7}", "--flatten").err
        with client.mirror(own) as mirror:
            assert mirror.current == {"cache": {"size": 7}, "cache-size": 1}


class TestReplace:
    def test_only_the_differences_are_written_at_one_revision(
        self, load: Load, client: Client, own: str
    ) -> None:
        client.put(f"{own}leased", 2, lease=client.leases.grant(600).id)
        client.put(f"{own}session", 1, ttl_s=600)
        client.put(f"{own[:-1]}0", "a neighbour")
        load("same: 1\nchanged: 1\ngone: 1")
        before = client.get(f"{own}same")
        text = "same: 1\nchanged: 2\nnew: 3\nleased: 2"
        previewed = load(text, "--replace", "--dry-run").out
        assert "1 added, 1 changed, 1 deleted" in previewed
        assert f"leaving alone 2 keys with a lease, such as {own}leased" in previewed
        result = json.loads(load(text, "--replace", "-o", "json").out)
        assert (result["deleted"], result["revision"]) == (1, before.mod_revision + 1)
        assert stored(client, own) == {"same": 1, "changed": 2, "new": 3, "leased": 2, "session": 1}
        assert result["leased"] == [f"{own}leased", f"{own}session"]
        assert client.get(f"{own}same").mod_revision == before.mod_revision
        assert client.get(f"{own}leased").lease
        assert client.value(f"{own[:-1]}0") == "a neighbour"
        assert load(text, "--replace").out.endswith("; nothing changed\n")

    def test_many_keys_take_several_transactions(
        self, load: Load, client: Client, own: str
    ) -> None:
        load("gone: 1")
        wanted = {f"k{number}": number for number in range(600)}
        assert (
            load(json.dumps(wanted), "--replace").lines[-1].endswith("1 deleted, in 2 transactions")
        )
        assert stored(client, own) == wanted

    @pytest.mark.parametrize(
        ("text", "reason"),
        [
            ("", "has no keys"),
            ("A=1\nB", "line 2: expected NAME=value"),
            (f"A=1\n{'B' * 5000}=2", "the key has 5009 bytes"),
            (f"A=1\nB={'x' * 2_000_000}", "bytes and the value 2000002"),
        ],
        ids=["empty", "invalid line", "long key", "large value"],
    )
    def test_a_bad_file_changes_nothing(
        self, load: Load, client: Client, own: str, text: str, reason: str
    ) -> None:
        load("kept: 1")
        assert reason in load(text, "--replace", form="env", code=1).err
        assert stored(client, own) == {"kept": 1}

    @pytest.mark.parametrize("options", [(), ("--prefix", "app"), ("--only", "app")])
    def test_the_prefix_must_end_in_a_separator(
        self, kvorum: CommandLine, options: tuple[str, ...]
    ) -> None:
        assert "in a separator" in kvorum("import", "-", "--replace", *options, code=2).err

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
        entries = [Spool().keep(Entry(1, own + name, b"1")) for name in ("same", "new")]
        reconciler = Reconciler(client, Scope(own, is_prefix=True), entries, Journal())
        if interference == "put forever":
            with pytest.raises(ToolError, match="another client keeps changing"):
                replace(reconciler, nullcontext)
        else:
            replace(reconciler, nullcontext)
            assert stored(client, own) == {"same": 1, "new": 1}
