"""`kvorum import --dry-run` without --replace, which scripts use to check a file."""

import json
import sqlite3
import tracemalloc
from pathlib import Path

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.changes.importing import run_import
from kvorum.cli.output import json_block
from kvorum.cli.stdio import Console
from tests.support.cli.command_line import CommandLine


def lines(*entries: dict[str, object]) -> bytes:
    return "".join(json.dumps(entry) + "\n" for entry in entries).encode()


def large_file(prefix: str, count: int) -> bytes:
    return lines(*({"key": f"{prefix}{number}", "value": "x" * 2000} for number in range(count)))


def test_it_never_prompts_for_a_password(
    kvorum: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.cli.credentials.prompt_password", pytest.fail)
    monkeypatch.setitem(kvorum.environ, "KVORUM_USER", "ann")
    ran = kvorum("import", "-", "--dry-run", stdin=lines({"key": "a", "value": 1}))
    assert ran.lines[0] == "would import 1 key from -"
    assert "does not prompt for a password; set KVORUM_PASSWORD_FILE" in ran.lines[1]


def test_the_last_entry_of_a_key_counts_and_keys_are_sorted(kvorum: CommandLine, own: str) -> None:
    for name in ("same", "gone", "changed"):
        kvorum("put", own + name, "1")
    file = lines(
        {"key": f"{own}same", "value": 2},
        {"key": f"{own}é\0", "valueBase64": ""},
        {"key": f"{own}gone", "value": 2},
        {"key": f"{own}gone", "delete": True},
        {"key": f"{own}absent", "delete": True},
        {"key": f"{own}changed", "value": [2]},
        {"key": f"{own}same", "value": 1},
    )
    ran = kvorum("import", "-", "--dry-run", "--values", "-o", "json", stdin=file)
    changes = [(each["key"].removeprefix(own), each["change"]) for each in ran.json["changes"]]
    assert changes == [("changed", "changed"), ("gone", "deleted"), ("é\0", "added")]
    assert ran.out == json_block(ran.json) + "\n"


def test_a_file_without_changes(kvorum: CommandLine, own: str) -> None:
    file = lines({"key": own, "delete": True})
    assert kvorum("import", "-", "--dry-run", stdin=file).out.endswith("nothing would change\n")
    assert kvorum("import", "-", "--dry-run", "-o", "json", stdin=file).json["changes"] == []


@pytest.mark.parametrize("output", ["text", "json"])
def test_its_memory_does_not_grow_with_the_file(
    kvorum: CommandLine, own: str, tmp_path: Path, output: str
) -> None:
    path, printed = tmp_path / "large.jsonl", tmp_path / "printed"

    def peak_bytes(count: int) -> int:
        path.write_bytes(large_file(own, count))
        options = ("-o", "json") if output == "json" else ()
        arguments = parse(("import", str(path), "--dry-run", "--values", *options), kvorum.environ)
        with printed.open("w") as stream:
            tracemalloc.start()
            try:
                assert run_import(arguments, Console(stream, stream, stream)) == 0
                return tracemalloc.get_traced_memory()[1]
            finally:
                tracemalloc.stop()

    usual = peak_bytes(1000)
    assert peak_bytes(4000) < usual + (1 << 20)
    text = printed.read_text()
    assert "4000 added" in text or text.count('"added"') == 4000


def test_the_file_is_checked_although_the_temporary_disk_is_full(
    kvorum: CommandLine, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    small = sqlite3.connect("", check_same_thread=False)
    small.execute("PRAGMA max_page_count = 10")
    monkeypatch.setattr(sqlite3, "connect", lambda _name, **_options: small)
    ran = kvorum("import", "-", "--dry-run", stdin=large_file(own, 100) + b"{}\n", code=1)
    assert ran.lines[0] == "would import 100 keys from -; 1 failed"
    assert "a temporary file cannot be written (database or disk is full)" in ran.lines[1]


REJECTED = {"large": "x" * 1_600_000, "deep": json.loads("[" * 300 + "]" * 300)}


def test_it_reports_the_lines_that_the_import_rejects(kvorum: CommandLine, own: str) -> None:
    values = {"fine": [[]] * 1000, **REJECTED}
    file = lines(*({"key": own + name, "value": value} for name, value in values.items()))
    dry = kvorum("import", "-", "--dry-run", "-o", "json", stdin=file, code=1).json
    assert kvorum("ls", own, "--count").out == "0\n"
    real = kvorum("import", "-", "-o", "json", stdin=file, code=1).json
    for result in (dry, real):
        failed = sorted((failure["line"], failure["key"]) for failure in result["failures"])
        assert (result["imported"], failed) == (1, [(2, f"{own}large"), (3, f"{own}deep")])
    assert [change["key"] for change in dry["changes"]] == [f"{own}fine"]


@pytest.mark.parametrize("name", REJECTED)
@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_it_fails_for_a_document_that_the_import_rejects(
    kvorum: CommandLine, own: str, name: str, options: tuple[str, ...]
) -> None:
    file = json.dumps({"fine": 1, name: REJECTED[name]}).encode()
    words = ("import", "-", "--format", "json", "--prefix", own, *options)
    assert own + name in kvorum(*words, "--dry-run", stdin=file, code=1).err
    kvorum(*words, stdin=file, code=1)
