"""`kvorum import --undo`, a resumed import, and what is printed about an undo."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from kvorum.bulk.batching import OPERATIONS_MAX
from kvorum.bulk.import_batches import SUFFIX
from kvorum.cli.stdio import Console, Exit
from kvorum.client import Client
from kvorum.client.errors import Unavailable
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import delete, put
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, pasted
from tests.support.cli.gate import gate_to
from tests.support.processes.nodes import NodeProcess


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as client:
        yield client


@pytest.fixture(autouse=True)
def _in_own_directory(node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write_file(*entries: tuple[str, object]) -> bytes:
    """Write `a.jsonl`. The value None deletes a key."""
    lines = (
        {"key": key, "delete": True} if value is None else {"key": key, "value": value}
        for key, value in entries
    )
    Path("a.jsonl").write_text("\n".join(map(json.dumps, lines)))
    return Path("a.jsonl").read_bytes()


def values(client: Client, prefix: str) -> dict[str, object]:
    return {item.key.removeprefix(prefix): item.value for item in client.range(prefix=prefix)}


def undo_in(printed: str, *, announced: bool = False) -> list[str]:
    return pasted(re.findall("To undo it[^:]*: (.*)", printed)[0 if announced else -1])


def stopped_import(kvorum: CommandLine, *words: str, after: int, stdin: bytes = b"") -> str:
    """Import one key at a time until an outage, and return the report."""
    batch = ToolClient.batch
    allowed = iter(range(after))

    def failing(self: ToolClient, operations: object) -> object:
        if next(allowed, None) is None:
            raise Unavailable("no leader")
        return batch(self, operations)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ToolClient, "batch", failing)
        code = Exit.FAILED if after else Exit.UNAVAILABLE
        words += ("--batch", "1", "--parallel", "1")
        return kvorum("import", *words, stdin=stdin, code=code).err


# --- --undo ----------------------------------------------------------------------------------


@pytest.mark.parametrize("file", ["a.jsonl", "-"])
def test_only_keys_with_the_files_values_return(
    kvorum: CommandLine, client: Client, own: str, file: str
) -> None:
    old = ("changed", "deleted", "same", "taken", "removed", "changed-not")
    client.batch(put(own + name, "old") for name in old)
    client.put(f"{own}leased", "old", ttl_s=600)
    new = dict.fromkeys(("added", "changed", "taken", "removed", "leased"), "new")
    new |= {"deleted": None, "same": "old"}
    stdin = write_file(*((own + name, value) for name, value in new.items()))
    preview = kvorum("import", file, "--dry-run", stdin=stdin).out
    assert "would not bring back 1 key with a lease" in preview
    undo = undo_in(kvorum("import", file, "--batch", "2", stdin=stdin).err, announced=True)
    others = {"taken": "other", "changed-not": "other"}
    client.batch([delete(f"{own}removed"), *(put(own + name, "other") for name in others)])
    imported = values(client, own)

    result = kvorum(*undo, "-o", "json", stdin=stdin).json

    restored = dict.fromkeys(("changed", "deleted", "same"), "old")
    assert values(client, own) == restored | others | {"leased": "new"}
    assert result["changedByOthers"] == [f"{own}removed", f"{own}taken"]
    assert result["leased"] == [f"{own}leased"]
    assert result["warnings"] == []
    repeated = kvorum(*undo, stdin=stdin, code=Exit.FAILED)
    assert f"have changed:\n  {own}removed\n  {own}taken\n" in repeated.out
    assert "nothing was undone" in repeated.err
    kvorum(*pasted(result["undo"]))
    assert values(client, own) == imported


@pytest.mark.parametrize("line", ["import", "--prefix import import", "import --prefix import"])
def test_it_finds_its_file_from_another_directory(
    kvorum: CommandLine, client: Client, own: str, line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file has the name of the command, which is also the value of an option."""
    Path("import").write_bytes(write_file((f"{own}a", 1), (f"{own}b", 1)))
    undo = undo_in(kvorum("import", *line.split(), "--batch", "1").err)
    monkeypatch.chdir("/")
    assert "2 deleted" in kvorum(*undo, "--batched").out


@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_it_fails_if_the_file_was_reverted_first(
    kvorum: CommandLine, client: Client, own: str, options: tuple[str, ...]
) -> None:
    client.batch(put(own + name, "old") for name in "ab")
    write_file(*((own + name, "new") for name in "ab"))
    undo = undo_in(kvorum("import", "a.jsonl", "--batch", "1").err)
    write_file(*((own + name, "old") for name in "ab"))
    error = json.loads(kvorum(*undo, *options, "-o", "json", code=Exit.FAILED).err)
    assert "nothing was undone" in error["error"]
    assert "kvorum rollback" in error["error"]
    assert error["changedByOthers"] == [f"{own}a", f"{own}b"]


def test_without_the_file_it_names_the_alternative(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    start = client.batch(put(own + name, "old") for name in "ab").revision
    write_file(*((own + name, "new") for name in "ab"))
    undo = undo_in(kvorum("import", "a.jsonl", "--batch", "1").err)
    Path("a.jsonl").unlink()
    error = kvorum(*undo, code=Exit.FAILED).err
    assert "a.jsonl cannot be read" in error
    assert f"`kvorum rollback` with those keys or their --prefix, and --to {start}" in error
    assert values(client, own) == {"a": "new", "b": "new"}


def test_it_does_not_vouch_for_keys_that_were_removed_from_the_file(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}a", "same")
    write_file((f"{own}a", "same"), (f"{own}b", "added"))
    undo = undo_in(kvorum("import", "a.jsonl", "--batch", "1").err)
    write_file((f"{own}a", "same"))
    assert "no key that is now in the file can be rolled back" in kvorum(*undo).out
    assert values(client, own) == {"a": "same", "b": "added"}


def test_it_previews_and_asks(kvorum: CommandLine, client: Client, own: str) -> None:
    start = client.put(f"{own}a", "old").revision
    write_file(("a", "new"))
    words = ("import", "a.jsonl", "--prefix", own)
    kvorum(*words)
    words += ("--undo", str(start))
    assert kvorum(*words, "--dry-run").lines[0] == f"~ {own}a"
    assert f"~ {own}a\nRoll back 1 key?" in kvorum(*words, typed="\n", code=Exit.FAILED).err
    assert values(client, own) == {"a": "new"}
    kvorum(*words, "--yes", typed="")
    assert values(client, own) == {"a": "old"}


def test_a_write_after_the_preview_is_kept(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_file(*((own + name, "new") for name in "abc"))
    undo = undo_in(kvorum("import", "a.jsonl", "--batch", "1").err)
    monkeypatch.setattr(Console, "confirm", lambda *_: client.put(f"{own}b", "other"))
    printed = kvorum(*undo, typed="").out
    assert values(client, own) == {"b": "other"}
    assert f"have changed:\n  {own}b\n" in printed
    assert "0 changed, 2 deleted" in printed


def test_a_stopped_import_can_leave_any_value_of_a_repeated_key(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    write_file((f"{own}a", 1), (f"{own}{'k' * 5000}", 1), (f"{own}a", 2))
    kvorum(*undo_in(stopped_import(kvorum, "a.jsonl", after=1)))
    assert values(client, own) == {}


def test_the_undo_does_not_need_the_class_that_validated_the_import(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_file(*((f"{number}", 1) for number in range(OPERATIONS_MAX + 1)))
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "application", SimpleNamespace(Settings=dict[str, int]))
        printed = kvorum("import", "a.jsonl", "--prefix", own, "--type", "application:Settings")
    kvorum(*undo_in(printed.err))
    assert values(client, own) == {}


def test_large_values_among_many_other_keys(kvorum: CommandLine, client: Client, own: str) -> None:
    client.batch(put(f"{own}{number:03}", "old") for number in range(300))
    before = values(client, own)
    write_file(*((f"{own}{number:03}", "v" * 900_000) for number in range(0, 300, 40)))
    kvorum(*undo_in(kvorum("import", "a.jsonl").err))
    assert values(client, own) == before


@pytest.mark.parametrize(
    ("line", "code", "text"),
    [
        ("- --undo 1", Exit.FAILED, "has no keys"),
        ("a.jsonl --undo 1 --only other/", Exit.FAILED, "has no keys"),
        ("a.jsonl --undo 99999999", Exit.USAGE, "in the future"),
        ("a.jsonl --undo 1 --prefix a/ --replace", Exit.USAGE, "kvorum rollback"),
        ("--undo 1 --from-etcd localhost:1", Exit.USAGE, "kvorum rollback"),
    ],
)
def test_an_undo_that_cannot_be_meant(kvorum: CommandLine, line: str, code: int, text: str) -> None:
    write_file(("a", 1))
    assert text in kvorum("import", *line.split(), code=code).err


def test_it_needs_permission_only_for_the_files_keys(kvorum: CommandLine, tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as other:
        other.start()
        with Client(other.url, timeout_s=TIMEOUT_S) as client:
            client.batch(put(name, "old") for name in ("a", "b", "c"))
            client.users.add("root", "the password of root", roles=["root"])
            client.users.roles.add("ci")
            for name in "acd":
                client.users.roles.grant("ci", "both", key=name)
            client.users.add("ci", None, roles=["ci"])
            Path("token").write_text(client.users.tokens.create("ci", user="ci").text)
            client.users.set_mode("on", root_password="the password of root")
        limited = CommandLine(other.url)
        write_file(*((name, "new") for name in "acd"))
        undo = undo_in(limited("import", "a.jsonl", "--batch", "1", "--token-file", "token").err)
        assert "belongs to cluster" in kvorum(*undo, code=Exit.UNAVAILABLE).err
        assert "0 added, 2 changed, 1 deleted" in limited(*undo).out


# --- An import from a stream -----------------------------------------------------------------


def test_the_undo_of_a_stopped_stream_names_only_its_written_keys(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    rejected = "k" * 5000
    stdin = write_file(*((own + name, "new") for name in ("a", rejected, "b", "c", "d")))
    report = stopped_import(kvorum, "-", after=3, stdin=stdin)
    assert f"To undo it: kvorum rollback {own}a {own}b --cluster-uid " in report
    client.put(f"{own}c", "other")
    kvorum(*undo_in(report))
    assert values(client, own) == {"c": "other"}


def test_the_undo_of_a_file_descriptor_needs_no_input(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    write_file((f"{own}a", 1), (f"{own}b", 1))
    with Path("a.jsonl").open() as file:
        printed = kvorum("import", f"/dev/fd/{file.fileno()}", "--batch", "1").err
    kvorum(*undo_in(printed))
    assert values(client, own) == {}


@pytest.mark.parametrize("names", [["a", "b\0"], [f"{number:01000}" for number in range(101)]])
def test_the_undo_needs_the_stream_again_if_no_command_can_name_its_keys(
    kvorum: CommandLine, client: Client, own: str, names: list[str]
) -> None:
    stdin = write_file(*((own + name, 1) for name in names))
    printed = kvorum("import", "-", "--batch", str(len(names) - 1), stdin=stdin).err
    assert "To undo it: " not in printed
    kvorum(*undo_in(printed), stdin=stdin)
    assert values(client, own) == {}


# --- A resumed import ------------------------------------------------------------------------


@pytest.fixture
def old(client: Client, own: str) -> dict[str, object]:
    """Store some keys of a file, one of them with the file's value."""
    client.batch([put(f"{own}a", "old"), put(f"{own}b", "new")])
    write_file(*((own + name, "new") for name in "abcde"))
    return values(client, own)


@pytest.mark.parametrize("stops", [[3], [1, 2], [0, 4]])
def test_its_undo_returns_to_the_start_of_the_first_run(
    kvorum: CommandLine, client: Client, own: str, old: dict[str, object], stops: list[int]
) -> None:
    for after in stops:
        assert "Keep this undo" not in stopped_import(kvorum, "a.jsonl", after=after)
    kvorum(*undo_in(kvorum("import", "a.jsonl").err))
    assert values(client, own) == old


def test_a_run_without_a_write_is_not_the_start(
    kvorum: CommandLine, client: Client, own: str, old: dict[str, object]
) -> None:
    stopped_import(kvorum, "a.jsonl", after=0)
    client.put(f"{own}a", "later")
    kvorum(*undo_in(kvorum("import", "a.jsonl", "--batch", "1").err))
    assert values(client, own) == old | {"a": "later"}


@pytest.mark.usefixtures("old")
@pytest.mark.parametrize("how", ["undo", "rollback", "del"])
def test_it_starts_over_if_its_changes_are_gone(
    kvorum: CommandLine, client: Client, own: str, how: str
) -> None:
    undo = undo_in(stopped_import(kvorum, "a.jsonl", after=3))
    start = undo[undo.index("--undo") + 1]
    commands = {"undo": undo, "rollback": ("rollback", "--prefix", own, "--to", start)}
    kvorum(*commands.get(how, ("del", "--prefix", own)))
    assert "continuing" not in kvorum("import", "a.jsonl").err
    assert values(client, own) == dict.fromkeys("abcde", "new")


@pytest.mark.usefixtures("old")
def test_it_continues_if_applications_have_used_all_its_keys(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    stopped_import(kvorum, "a.jsonl", after=3)
    client.batch([put(f"{own}a", "done"), put(f"{own}b", "done"), delete(f"{own}c")])
    ran = kvorum("import", "a.jsonl")
    assert values(client, own) == {"a": "done", "b": "done", "d": "new", "e": "new"}
    assert f"{own}a, {own}b, {own}c. " in ran.err
    assert ran.out == "imported 2 keys from a.jsonl\n"


def forget_start(client: Client, how: str) -> None:
    """Make the state before the first run unknown to the second one."""
    if how == "compaction":
        client.cluster.compact(client.put("compacted", 1).revision)
    else:
        file = Path(f"a.jsonl{SUFFIX}")
        state = json.loads(file.read_text())
        del state["startRevision"]
        file.write_text(json.dumps(state))


@pytest.mark.parametrize(
    ("how", "before"), [("compaction", "old"), ("old release", "old"), ("old release", "new")]
)
def test_it_starts_over_after_a_rollback_to_an_unknown_state(
    kvorum: CommandLine, client: Client, own: str, how: str, before: str
) -> None:
    start = client.batch([put(f"{own}a", "old"), put(f"{own}b", before)]).revision
    write_file(*((own + name, "new") for name in "abcde"))
    stopped_import(kvorum, "a.jsonl", after=3)
    kvorum("rollback", "--prefix", own, "--to", str(start))
    forget_start(client, how)
    assert "starting over" in kvorum("import", "a.jsonl").err
    assert values(client, own) == dict.fromkeys("abcde", "new")


@pytest.mark.parametrize("how", ["compaction", "old release"])
@pytest.mark.parametrize(("existing", "finished"), [("", "abc"), ("abc", "a")])
def test_it_continues_after_workers_although_the_earlier_state_is_unknown(
    kvorum: CommandLine, client: Client, own: str, how: str, *, existing: str, finished: str
) -> None:
    client.batch(put(own + name, "old") for name in f"{existing}e")
    write_file(*((own + name, "new") for name in "abcde"))
    stopped_import(kvorum, "a.jsonl", after=3)
    client.batch(put(own + name, "done") for name in finished)
    forget_start(client, how)
    kvorum("import", "a.jsonl")
    assert values(client, own) == dict.fromkeys("abcde", "new") | dict.fromkeys(finished, "done")


# --- The output ------------------------------------------------------------------------------


def test_a_large_change_gives_one_revision_and_one_warning(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.put(f"{own}worker", 1, ttl_s=600)
    write_file(*((f"{own}{number}", 1) for number in range(600)))
    words = ("import", "a.jsonl", "--only", own, "--replace")
    assert "would not bring back 1 key with a lease" in kvorum(*words, "--dry-run").out
    batch = ToolClient.batch

    def after_another_write(self: ToolClient, operations: object) -> object:
        client.put(own[:-1], "outside")
        return batch(self, operations)

    monkeypatch.setattr(ToolClient, "batch", after_another_write)
    ran = kvorum(*words)
    assert undo_in(ran.err) == undo_in(ran.out)
    assert (ran.err + ran.out).count("It does not bring back 1 key with a lease") == 1


def test_json_is_one_value_if_the_streams_are_merged(node: NodeProcess, own: str) -> None:
    write_file((f"{own}a", 1), (f"{own}b", 1))
    words = ("import", "a.jsonl", "--batch", "1", "-o", "json", "--endpoint", node.url)
    printed = subprocess.check_output(
        [sys.executable, "-m", "kvorum.cli.main", *words],
        stderr=subprocess.STDOUT,
        timeout=TIMEOUT_S,
    )
    assert "--undo" in json.loads(printed)["undo"]


def test_a_dry_run_says_that_equal_keys_are_rewritten(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}a", 1)
    write_file(("a", 1))
    words = ("import", "a.jsonl", "--prefix", own, "--dry-run")
    printed = kvorum(*words).out
    assert "nothing would change" not in printed
    assert "--replace skips such keys" in printed
    assert "nothing would change" in kvorum(*words, "--replace").out


def test_a_proxy_needs_only_the_routes_for_keys(
    node: NodeProcess, client: Client, own: str
) -> None:
    client.put(f"{own}old", 1)
    write_file(("new", 1))
    with gate_to(node.environ["REST_ADDRESS"]) as gate:
        gate.routes = ("/key", "/txn", "/batch", "/history", "/verdicts")
        kvorum = CommandLine(gate.url)
        printed = kvorum("import", "a.jsonl", "--prefix", own, "--replace").out
        assert values(client, own) == {"new": 1}
        kvorum(*undo_in(printed))
    assert values(client, own) == {"old": 1}
