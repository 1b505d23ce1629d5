"""Bulk changes lose no data: previews, failed exports, a nearly full store and closed pipes."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path

import pytest

from kvorum.bulk.formats.entries import INCOMPLETE, Entry
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.planning.room import growth_bytes
from kvorum.bulk.writing.import_batches import SUFFIX, ImportState, job_of, save_state
from kvorum.cli.arguments import parse
from kvorum.cli.parsers.common import load as load_command
from kvorum.cli.stdio import Console, Exit
from kvorum.client import Client
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, Terminal, ended, pasted
from tests.support.processes.nodes import NodeProcess


def lines(values: dict[str, object]) -> bytes:
    entries = (json.dumps({"key": key, "value": value}) for key, value in values.items())
    return "\n".join(entries).encode()


def stored(kvorum: CommandLine, prefix: str) -> dict[str, object]:
    return {item["key"]: item["value"] for item in kvorum("ls", prefix, "-o", "json").json_lines}


def undo(kvorum: CommandLine, printed: str) -> None:
    kvorum(*pasted(printed.rpartition("To undo it: ")[2].splitlines()[0]))


def on_terminal(kvorum: CommandLine, *words: str) -> str:
    terminal = Terminal()
    arguments = parse(words, kvorum.environ)
    load_command(arguments.run)(arguments, Console(StringIO(), terminal, terminal))
    return terminal.getvalue()


class TestDel:
    @pytest.fixture
    def values(self, kvorum: CommandLine, own: str) -> dict[str, object]:
        values: dict[str, object] = {f"{own}{number:02}": number for number in range(25)}
        kvorum("import", "-", stdin=lines(values))
        return values

    @pytest.mark.parametrize("selection", ["--prefix @", "--start @05 --end @12"])
    def test_a_range_ends_with_its_undo(
        self, kvorum: CommandLine, own: str, values: dict[str, object], selection: str
    ) -> None:
        words = ("del", *selection.replace("@", own).split())
        [command] = kvorum(*words).err.splitlines()
        assert kvorum(*words).err == "", "there is nothing to undo"
        undo(kvorum, command)
        assert stored(kvorum, own) == values
        ran = kvorum(*words, "-o", "json")
        assert ran.err == ""
        kvorum(*pasted(ran.json["undo"]))
        assert stored(kvorum, own) == values

    def test_the_undo_of_a_folder_spares_its_neighbours(
        self, kvorum: CommandLine, own: str
    ) -> None:
        folder = own.replace("/", "-")
        kvorum("put", f"{folder}/a", "1")
        printed = kvorum("del", "--start", f"{folder}/", "--end", f"{folder}0").err
        kvorum("put", f"{folder}-admin/a", "2")
        undo(kvorum, printed)
        assert stored(kvorum, folder) == {f"{folder}/a": 1, f"{folder}-admin/a": 2}

    @pytest.mark.parametrize(
        "selection", ["@05 @07 @none", "--start @05 --end @12", "@00 @01 @02 @03 @04 @05 " * 2]
    )
    def test_the_undo_selects_only_what_was_deleted(
        self, kvorum: CommandLine, own: str, values: dict[str, object], selection: str
    ) -> None:
        printed = on_terminal(kvorum, "del", *selection.replace("@", own).split())
        others = {f"{own}12": "changed", f"{own}none": "added"}
        kvorum("import", "-", stdin=lines(dict(others)))
        undo(kvorum, printed)
        assert stored(kvorum, own) == values | others

    @pytest.mark.parametrize("output", ["table", "json", "raw"])
    @pytest.mark.usefixtures("values")
    def test_named_keys_are_silent_on_stderr(
        self, kvorum: CommandLine, own: str, output: str
    ) -> None:
        words = ("del", f"{own}01", f"{own}02", "-o", output)
        ran = kvorum(*words)
        assert (ran.err, "undo" in ran.out) == ("", False)
        assert "undo" not in on_terminal(kvorum, *words), "nothing was deleted"

    @pytest.mark.parametrize("selection", ["@a @b @c", "--prefix @"])
    def test_counts_the_keys_that_a_revert_may_not_bring_back(
        self, kvorum: CommandLine, own: str, selection: str
    ) -> None:
        lease = own.strip("/")[-40:]
        kvorum("lease", "grant", "1h", "--id", lease)
        leased = ("--lease", lease)
        for name, options in (("a", ("--ttl", "1h")), ("b", leased), (f"c/{lease}", leased)):
            kvorum("put", own + name, "1", *options)
        words = ("del", *selection.replace("@c", f"@c/{lease}").replace("@", own).split())
        previewed = kvorum(*words, "--dry-run").out
        assert "cannot bring back 1 key of locks or elections" in previewed
        assert "cannot bring back 1 key with a lease once that ends" in previewed
        counts = kvorum(*words, "--dry-run", "-o", "json").json["notRevertible"]
        assert counts == {"locks": 1, "leased": 1}

    @pytest.mark.parametrize("earlier", ["--prefix @none/", "@none"])
    def test_the_id_of_another_deletion_is_rejected(
        self, kvorum: CommandLine, own: str, values: dict[str, object], earlier: str
    ) -> None:
        same_id = ("--request-id", own.strip("/"))
        kvorum("del", *earlier.replace("@", own).split(), *same_id, code=None)
        words = ("del", *(["--prefix", own] if "prefix" in earlier else [f"{own}24"]), *same_id)
        assert "different request" in kvorum(*words, code=1).err
        assert f"{own}24" in stored(kvorum, own)

    def test_a_dry_run_deletes_nothing(
        self, kvorum: CommandLine, own: str, values: dict[str, object]
    ) -> None:
        words = ("del", "--dry-run", "--prefix", own)
        first, *_, more, last = kvorum(*words).lines
        assert (first, last) == (f"- {own}00", "would delete 25 keys")
        assert more.endswith(" 5 more; -o json lists all")
        assert [change["key"] for change in kvorum(*words, "-o", "json").json["changes"]] == [
            *values
        ]
        assert kvorum(*words, "-o", "raw").out == "25\n"
        named = kvorum("del", "--dry-run", f"{own}01", f"{own}none", code=Exit.NOT_FOUND)
        assert named.lines == [f"- {own}01", "would delete 1 key"]
        kvorum("del", "--dry-run", f"{own}01", "--if-revision", "99999999", code=Exit.CONFLICT)
        assert f"- {own}00" in kvorum("del", "--dry-run", "--start", own).out
        assert kvorum("del", "--dry-run", "--all", "-o", "json").json["deleted"] >= len(values)
        assert stored(kvorum, own) == values

    def test_a_program_can_run_it_in_a_thread(
        self, kvorum: CommandLine, own: str, values: dict[str, object]
    ) -> None:
        with ThreadPoolExecutor() as pool:
            ran = pool.submit(kvorum, "del", "--prefix", own, "-o", "raw").result()
        assert int(ran.out) == len(values)


def test_an_export_escapes_control_characters_only_on_a_terminal(
    kvorum: CommandLine, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    kvorum("put", f"{own}a", '"\x9b"')
    assert "\x9b" in kvorum("export", "--prefix", own).out
    terminal = TextIOWrapper(BytesIO(), "utf-8")
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    arguments = parse(["export", "--prefix", own], kvorum.environ)
    load_command(arguments.run)(arguments, Console(StringIO(), terminal, StringIO()))
    terminal.seek(0)
    assert terminal.read() == f'{{"key":"{own}a","value":"\\u009b"}}\n'


class TestFailedExport:
    @pytest.mark.parametrize("form", ["jsonl", "json", "env"])
    @pytest.mark.parametrize("written", ["nothing", "whole lines", "a cut line"])
    def test_is_rejected_by_an_import(
        self, kvorum: CommandLine, own: str, form: str, written: str
    ) -> None:
        values = {f"{own}A": "one two", f"{own}B": "three"}
        kvorum("import", "-", stdin=lines(dict(values)))
        export = ("export", "--prefix", own, "--strip", "--format", form)
        whole = kvorum(*export).raw
        with kvorum.started(*export, "--revision", "99999999") as piped:
            code, ending, _ = ended(piped)
        assert (code, ending.splitlines()[-1]) == (Exit.FAILED, INCOMPLETE)
        size = {"nothing": 0, "whole lines": whole.index(b"\n", 3), "a cut line": 8}[written]
        load = ("import", "-", "--prefix", own, "--format", form, "--replace")
        error = kvorum(*load, stdin=whole[:size] + ending.encode(), code=Exit.FAILED).err
        assert written == "a cut line" or "If a later attempt succeeded, remove this line" in error
        assert stored(kvorum, own) == values
        kvorum(*load, redirected=whole)
        assert stored(kvorum, own) == values

    @pytest.mark.parametrize("name", ["a.jsonl", "a.json", "a.env", "a.dump"])
    @pytest.mark.parametrize("options", [(), ("--replace",)])
    def test_causes_no_hint_about_the_format(
        self, kvorum: CommandLine, own: str, tmp_path: Path, name: str, options: tuple[str, ...]
    ) -> None:
        (tmp_path / name).write_text(f"\n{INCOMPLETE}\n")
        error = kvorum("import", str(tmp_path / name), "--prefix", own, *options, code=1).err
        assert "remove this line" in error
        assert "--format" not in error

    def test_leaves_a_redirected_file_for_another_attempt(
        self, kvorum: CommandLine, tmp_path: Path
    ) -> None:
        arguments = parse(["export", "--revision", "99999999"], kvorum.environ)
        with (tmp_path / "keys.jsonl").open("w") as file:
            console = Console(StringIO(), file, StringIO())
            assert load_command(arguments.run)(arguments, console) == Exit.FAILED
        assert (tmp_path / "keys.jsonl").read_bytes() == b""

    def test_marks_a_named_pipe(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        kvorum("put", f"{own}A", "1")
        kvorum("put", f"{own}B", "-", "--content-type", "image/png", stdin=b"\xff")
        pipe = tmp_path / "pipe"
        os.mkfifo(pipe)
        with ThreadPoolExecutor() as pool:
            read = pool.submit(pipe.read_text)
            kvorum("export", str(pipe), "--prefix", own, "--strip", "--format", "json", code=1)
        assert read.result().splitlines() == ["{", '  "A": 1', INCOMPLETE]


class TestNearlyFullStore:
    """600 keys take 58 % of the quota."""

    @pytest.fixture(scope="class")
    @staticmethod
    def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
        with closing(NodeProcess(tmp_path_factory.mktemp("small"))) as node:
            node.start(QUOTA_BYTES="1MiB")
            yield node

    @pytest.fixture
    def old(self, kvorum: CommandLine) -> dict[str, object]:
        kvorum("del", "--all")
        kvorum("import", "-", stdin=lines(self.values("old", 600)))
        return self.values("old", 600)

    def values(self, folder: str, count: int) -> dict[str, object]:
        return {f"cfg/{folder}/{number:04}": "v" * 740 for number in range(count)}

    REPLACE = ("import", "-", "--only", "cfg/", "--replace")

    def test_a_replacement_and_its_undo_delete_first(
        self, kvorum: CommandLine, old: dict[str, object]
    ) -> None:
        ran = kvorum(*self.REPLACE, redirected=lines(self.values("new", 600)))
        assert "the deletes come first" in ran.err
        assert stored(kvorum, "cfg/") == self.values("new", 600)
        undo(kvorum, ran.err)
        assert stored(kvorum, "cfg/") == old

    def test_the_deletion_of_all_keys_is_undone(
        self, kvorum: CommandLine, old: dict[str, object]
    ) -> None:
        printed = kvorum("del", "--all").err
        undo(kvorum, printed)
        assert stored(kvorum, "cfg/") == old
        kvorum("rollback", "--all", "--prefix", "cfg/", "--to", "1", code=Exit.USAGE)

    def test_with_enough_room_the_puts_come_first(
        self, kvorum: CommandLine, old: dict[str, object]
    ) -> None:
        revision = kvorum(
            *self.REPLACE, "-o", "json", redirected=lines(self.values("new", 400))
        ).json["revision"]
        first = ("ls", "cfg/new/", "--count", "--revision", str(revision - 1))
        assert int(kvorum(*first).out) == 400 < len(old)

    def test_a_result_that_does_not_fit_changes_nothing(
        self, kvorum: CommandLine, old: dict[str, object]
    ) -> None:
        file = lines(self.values("new", 1100))
        assert (
            "does not fit"
            in kvorum(*self.REPLACE, "--dry-run", redirected=file, code=Exit.FAILED).err
        )
        error = json.loads(
            kvorum(*self.REPLACE, "-o", "json", redirected=file, code=Exit.FAILED).err
        )
        assert error["kind"] == "full"
        assert stored(kvorum, "cfg/") == old
        kvorum("put", "other", "1")

    def test_nothing_is_deleted_for_a_key_that_is_rejected(
        self, kvorum: CommandLine, old: dict[str, object]
    ) -> None:
        file = lines(self.values("new", 600) | {"cfg/" + "k" * 5000: 1})
        assert "nothing was changed" in kvorum(*self.REPLACE, redirected=file, code=Exit.FAILED).err
        assert stored(kvorum, "cfg/") == old

    @pytest.mark.parametrize("content_type", ["application/json", "text/plain"])
    @pytest.mark.usefixtures("old")
    def test_the_estimate_is_the_nodes_own(self, node: NodeProcess, content_type: str) -> None:
        with ToolClient(endpoints=[node.url]) as client:

            def used_bytes() -> int:
                return int(client.executor.run(calls.node_status()).store["sizeBytes"])

            before = used_bytes()
            client.put("é", b"12", content_type=content_type)
            added = KeyChange("é", None, Entry(0, "é", b"12", content_type))
            assert used_bytes() - before == growth_bytes(added)
            client.put("é", b"12", content_type=content_type, ttl_s=600)
            assert before - used_bytes() == growth_bytes(KeyChange("é", client.get("é"), None))


def test_a_user_who_may_only_write_can_neither_revert_nor_resume(tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.start()
        with Client(node.url, timeout_s=TIMEOUT_S) as client:
            client.users.add("root", "the password of root", roles=["root"])
            client.users.roles.add("writer")
            client.users.roles.grant("writer", "write", prefix="app/")
            client.users.add("ci", None, roles=["writer"])
            token = tmp_path / "token"
            token.write_text(client.users.tokens.create("ci", user="ci").text)
            cluster_id = client.cluster.members().cluster_id
            client.users.set_mode("on", root_password="the password of root")
        kvorum = partial(CommandLine(node.url), "--token-file", str(token))
        file = tmp_path / "keys.jsonl"
        file.write_bytes(lines({"app/a": 1, "app/b": 1}))
        command = pasted(kvorum("import", str(file), "--batch", "1", "-o", "json").json["undo"])
        job = job_of(file, prefix="", form="jsonl", cluster_id=cluster_id)
        save_state(Path(f"{file}{SUFFIX}"), ImportState(job, 1, 1, changeset=int(command[1])))
        assert "use --again" in kvorum("import", str(file), code=Exit.FAILED).err
        assert "may not read all keys" in kvorum(*command[:2], code=Exit.FAILED).err
        assert "To undo it: " in kvorum("del", "--prefix", "app/").err


def test_a_dry_run_lists_its_failures(kvorum: CommandLine, own: str) -> None:
    words, file = ("import", "-", "--prefix", own, "-o", "json"), lines({"a": 1}) + b"\nno JSON"
    preview = kvorum(*words, "--dry-run", stdin=file, code=Exit.FAILED).json["failures"]
    assert [failure["line"] for failure in preview] == [2]
    assert preview == kvorum(*words, stdin=file, code=Exit.FAILED).json["failures"]


@pytest.mark.parametrize(
    ("line", "stdin", "code"),
    [
        ("txn -o json", "if @a missing\nput @a 1\nelse\nget @a", Exit.CONFLICT),
        ("import - --dry-run --values -o json", '{"key": "@a", "value": 1}\nno JSON', Exit.FAILED),
    ],
)
def test_a_closed_pipe_keeps_the_exit_code(
    node: NodeProcess, own: str, line: str, stdin: str, code: int
) -> None:
    with Client(node.url) as client:
        client.put(f"{own}a", "more than a buffer " * 10_000)
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer) as closed:
        done = subprocess.run(
            [sys.executable, "-m", "kvorum.cli.main", *line.split(), "--endpoint", node.url],
            input=stdin.replace("@", own).encode(),
            stdout=closed,
            stderr=subprocess.PIPE,
            timeout=TIMEOUT_S,
            check=False,
        )
    assert done.returncode == code, done.stderr
