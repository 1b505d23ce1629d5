"""The CLI handles habits that users bring from other stores and tools."""

import json
from pathlib import Path

import pytest

from kvorum.client import Client
from tests.support.cli.command_line import CommandLine, ended, pasted
from tests.support.net.tls_proxy import make_certificate, tls_proxy
from tests.support.processes.nodes import NodeProcess
from tests.support.sampling import sampled


class TestGetPrefix:
    @pytest.fixture
    def filled(self, kvorum: CommandLine, own: str) -> str:
        kvorum("put", own + "a", "1")
        kvorum("put", own + "b", "x")
        return own

    def test_keys_and_values(self, kvorum: CommandLine, filled: str) -> None:
        assert kvorum("get", "--prefix", filled).lines == [f"{filled}a = 1", f'{filled}b = "x"']
        found = kvorum("get", "--prefix", filled, "-o", "json").json_lines
        assert [item["value"] for item in found] == [1, "x"]
        assert len(kvorum("get", "--prefix", filled, "-o", "table").lines) == 3
        assert kvorum("get", "--prefix", filled + "c").out == ""

    @pytest.mark.parametrize("words", [[], ["a", "--prefix", "b"], ["--prefix", "b", "-o", "raw"]])
    def test_wrong_usage(self, kvorum: CommandLine, words: list[str]) -> None:
        kvorum("get", *words, code=2)


class TestRequestId:
    """Retrying with the same request ID, as the error for an unknown outcome advises."""

    @pytest.mark.parametrize(
        "line",
        [
            "put {own}a 2",
            "cas {own}a 1 2",
            "del {own}a",
            "del --prefix {own}",
            "txn {file}",
            "increment {own}a",
            "lease grant 1h --id {id}",
        ],
    )
    def test_a_change_is_made_once(
        self, kvorum: CommandLine, own: str, tmp_path: Path, line: str
    ) -> None:
        file, name = tmp_path / "txn", own.rstrip("/")
        file.write_text(f"if {own}a = 1\nput {own}a 2\n")
        kvorum("put", own + "a", "1")
        words = line.format(own=own, file=file, id=name).split()
        first, again = (kvorum(*words, "--request-id", name, "-o", "raw") for _ in range(2))
        assert again.out == first.out
        assert "already used" not in first.err
        assert bool(first.err) is (words[:2] == ["del", "--prefix"])  # its undo
        warning = f"kvorum: request ID {name} was already used: this is the result of the earlier"
        assert again.err.startswith(warning)

    @pytest.mark.parametrize(
        "line",
        [
            "put {own}a 2",
            "cas {own}a 1 2",
            "del {own}a",
            "txn {file}",
            "increment {own}a",
            "lease grant 1h",
            "lease revoke {id}",
            "compact {revision}",
        ],
    )
    def test_a_replay_is_marked_and_another_command_is_rejected(
        self, kvorum: CommandLine, own: str, tmp_path: Path, line: str
    ) -> None:
        file, name = tmp_path / "txn", own.rstrip("/")
        file.write_text(f"delete {own}a\n")
        kvorum("lease", "grant", "1h", "--id", name)
        revision = kvorum("put", own + "a", "1", "--lease", name, "-o", "raw").out
        words = line.format(own=own, file=file, id=name, revision=revision).split()
        once = (*words, "--request-id", name)
        first = kvorum(*once, "-o", "json").json
        assert first["replayed"] is False
        assert kvorum(*once, "-o", "json").json == first | {"replayed": True}
        assert "was already used" in kvorum(*once).err
        other = kvorum("put", own + "b", "1", "--request-id", name, "-o", "json", code=1)
        assert json.loads(other.err)["kind"] == "request-id-reused"

    def test_a_replayed_rejection_is_reported_as_a_replay(
        self, kvorum: CommandLine, own: str
    ) -> None:
        kvorum("put", own, "1")
        words = ("put", own, "2", "--if-absent", "--request-id", own.strip("/"))
        assert "was already used" not in kvorum(*words, code=4).err
        kvorum("del", own)
        assert "was already used" in kvorum(*words, code=4).err
        error = json.loads(kvorum(*words, "-o", "json", code=4).err)
        assert (error["kind"], error["replayed"]) == ("precondition-failed", True)

    def test_several_keys_have_no_common_one(self, kvorum: CommandLine) -> None:
        assert "requires a single KEY" in kvorum("del", "a", "b", "--request-id", "x", code=2).err


@pytest.mark.parametrize(
    "line",
    [
        "ls {own}",
        "du {own}",
        "get --prefix {own}",
        "watch --prefix {own} --from-revision {first} --changes 2",
        "lease show {lease}",
        "del --prefix {own} --dry-run",
        "history --prefix {own}",
    ],
)
def test_listings_show_hidden_spaces_in_keys(kvorum: CommandLine, own: str, line: str) -> None:
    lease = kvorum("lease", "grant", "1h", "-o", "raw").out.strip()
    first = kvorum("put", f"{own}a ", "1", "--lease", lease, "-o", "raw").out
    kvorum("put", f"{own}a\xa0", "1", "--lease", lease)
    words = kvorum(*line.format(own=own, first=first, lease=lease).split()).out.split()
    assert {rf"{own}a\x20", rf"{own}a\xa0"} <= set(words)
    assert kvorum("ls", own, "--keys-only").lines == [f"{own}a ", f"{own}a\xa0"]


class TestPlainText:
    """etcd clients read the quotes of a JSON string."""

    @pytest.mark.parametrize(
        ("before", "words", "stored"),
        [
            (b"db1", ["db2"], b"db2"),
            (b"db1", ["db2", "--previous"], b"db2"),
            (b"db1", ["007", "--string"], b"007"),
            (b"db1", ['"db2"'], b'"db2"'),
            (b"db1", ["db2", "--content-type", "application/json"], b'"db2"'),
            (b"\xff", ["db2"], b'"db2"'),
        ],
    )
    def test_a_string_keeps_the_encoding_of_its_key(
        self, kvorum: CommandLine, own: str, before: bytes, words: list[str], stored: bytes
    ) -> None:
        kvorum("put", own, "-", stdin=before)
        assert kvorum("put", own, *words).err == ""
        assert kvorum("get", own, "-o", "raw").raw == stored

    def test_a_transaction_compares_and_keeps_plain_text(
        self, kvorum: CommandLine, own: str
    ) -> None:
        kvorum("put", own, "db1", "--content-type", "text/plain")
        kvorum("txn", stdin=f"if {own} = db1\nput {own} db2".encode())
        assert kvorum("get", own, "-o", "raw").raw == b"db2"
        assert kvorum("get", own, "-o", "json").json["contentType"] == "text/plain"

    def test_a_new_key_or_a_string_gets_json(self, kvorum: CommandLine, own: str) -> None:
        for _ in range(2):
            ran = kvorum("put", own, "text", "-o", "json")
            assert (ran.err, "previous" in ran.json) == ("", False)
            assert kvorum("get", own, "-o", "raw").raw == b'"text"'

    def test_cas_says_that_the_value_is_plain_text(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "db1")
        assert "plain text" not in kvorum("cas", own, "db0", "db2", code=4).err
        kvorum("put", own, "db1", "--raw")
        assert "it is stored as plain text" in kvorum("cas", own, "db1", "db2", code=4).err
        revision = str(kvorum("get", own, "-o", "json").json["modRevision"])
        kvorum("put", own, "db2", "--if-revision", revision)  # as the hint says


@pytest.mark.parametrize(
    ("words", "stdin", "flag"),
    [
        (['{"a": 1,}'], b"", "--string"),
        ([" [1, 2"], b"", "--string"),
        (['"open'], b"", "--string"),
        ([""], b"", "--allow-empty"),
        (["-"], b"", "--allow-empty"),
        (["-", "--string"], b"\n", "--allow-empty"),
        (["-", "--string"], "\r\n".encode("utf-8-sig"), "--allow-empty"),
        (["-", "--string"], "\r\n".encode("utf-16"), "--allow-empty"),
        (["--file", "/dev/null"], b"", "--allow-empty"),
    ],
)
def test_a_suspect_value_needs_the_flag_that_its_error_names(
    kvorum: CommandLine, own: str, words: list[str], stdin: bytes, flag: str
) -> None:
    kvorum("put", own, "1")
    assert flag in kvorum("put", own, *words, stdin=stdin, code=2).err
    assert kvorum("get", own).lines == ["1"]
    assert kvorum("put", own, *words, flag, stdin=stdin).err == ""
    assert kvorum("get", own).lines != ["1"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ('{"then": [{"delete": {"prefix": "@a"}}]}', "end it with a separator"),
        ('{"then": [], "then": [{"delete": {"key": "@ab"}}]}', "the name then twice"),
        ('{"then": [{"delete": {"key": "@a", "key": "@ab"}}]}', "the name key twice"),
        ('{"then": [{"put": {"key": "@ab", "value": NaN}}]}', "JSON has no NaN"),
    ],
)
def test_a_transaction_in_json_is_as_strict_as_other_input(
    kvorum: CommandLine, own: str, text: str, cause: str
) -> None:
    kvorum("put", f"{own}ab", "1")
    assert cause in kvorum("txn", stdin=text.replace("@", own).encode(), code=2).err
    assert kvorum("get", f"{own}ab").lines == ["1"]


@pytest.mark.parametrize("end", ["shop", "shop1", "\u0926\u0941"])
@pytest.mark.parametrize("command", ["del", "rollback --to 1", "role grant nobody read"])
def test_a_prefix_must_end_in_a_separator(
    kvorum: CommandLine, own: str, command: str, end: str
) -> None:
    kvorum("put", f"{own}{end}-admin/a", "1")
    assert "--start" in kvorum(*command.split(), "--prefix", own + end, code=2).err
    assert kvorum("ls", own, "--count").lines == ["1"]


@pytest.mark.parametrize("line", ["get --prefix a/*/", "delete --prefix a/*/"])
def test_a_transaction_has_no_patterns(kvorum: CommandLine, line: str) -> None:
    operation = {line.split(maxsplit=1)[0]: {"prefix": "a/*/"}}
    for text in (line, json.dumps({"then": [operation]})):
        assert "not a pattern" in kvorum("txn", stdin=text.encode(), code=2).err


READERS = [
    *("get --prefix", "ls", "ls --count", "ls --folders", "du", "history --prefix"),
    *("export --prefix", "watch --changes 1 --from-revision {} --prefix"),
]


@pytest.mark.parametrize("command", READERS)
def test_a_command_that_reads_takes_a_star_literally(
    kvorum: CommandLine, own: str, command: str
) -> None:
    kvorum("put", f"{own}other/read", "1")
    command = command.format(kvorum("put", f"{own}*/read", "1", "-o", "raw").out.strip())
    found = kvorum(*command.split(), f"{own}*/").out
    assert found == "1\n" if "--count" in command else f"{own}*/" in found
    assert "other" not in found
    missed = kvorum(*command.split(), f"{own}other/*", code=2)
    assert (missed.out, "not a pattern: remove the *" in missed.err) == ("", True)


def test_a_pattern_that_matches_nothing_writes_nothing(
    kvorum: CommandLine, own: str, tmp_path: Path
) -> None:
    kvorum("export", str(tmp_path / "a.json"), "--prefix", f"{own}*/", code=2)
    assert not (tmp_path / "a.json").exists()
    text = f"get --prefix {own}*/\nput {own}done 1".encode()
    kvorum("txn", stdin=text, code=2)
    kvorum("get", f"{own}done", code=3)
    kvorum("locks", "list", f"{own}*", code=2)
    kvorum("put", f"{own}*/a", "1")
    assert f"{own}*/a = 1" in kvorum("txn", stdin=text).lines


def test_a_deleted_key_with_a_star_has_a_history(kvorum: CommandLine, own: str) -> None:
    revision = kvorum("put", f"{own}*/a", "1", "-o", "raw").out.strip()
    kvorum("del", f"{own}*/a")
    assert f"{own}*/a" in kvorum("history", "--prefix", f"{own}*/").out
    assert f"{own}*/a" in kvorum("ls", f"{own}*/", "--revision", revision).out


def test_a_grant_with_a_star_can_only_be_revoked(kvorum: CommandLine, node: NodeProcess) -> None:
    with Client(node.url) as client:
        client.users.roles.add("starred")
        words = ("starred", "--prefix", "pay/*/")
        assert "not a pattern" in kvorum("role", "grant", *words, "read", code=2).err
        client.users.roles.grant("starred", "read", prefix="pay/*/")
        assert "no permissions" in kvorum("role", "revoke", *words).out
        client.users.roles.delete("starred")


def test_the_advised_range_selects_the_keys_of_the_prefix(kvorum: CommandLine, own: str) -> None:
    for key in ("sho", "shop", "shop-admin/a", "shoq"):
        kvorum("put", own + key, "1")
    advice = kvorum("del", "--prefix", f"{own}shop", code=2).err.rpartition(" use ")[2]
    kvorum(*pasted(f"kvorum del {advice}"))
    assert kvorum("ls", own, "--keys-only").lines == [f"{own}sho", f"{own}shoq"]


@pytest.mark.parametrize("end", ["/", "/*"])
def test_a_folder_that_is_given_as_a_key(kvorum: CommandLine, own: str, end: str) -> None:
    kvorum("put", f"{own}it's/a", "1")
    advice = kvorum("get", f"{own}it's{end}", code=3).err.rpartition(" use ")[2]
    assert len(kvorum(*pasted(f"kvorum get {advice}")).lines) == 1


def test_json_output_escapes_control_characters(kvorum: CommandLine, own: str) -> None:
    text = "\x7f\x9b\u202e\U000e0001"
    kvorum("put", f"{own}{text}é", text)
    outputs = [kvorum(command, f"{own}{text}é", "-o", "json").out for command in ("get", "ls")]
    for output in (*outputs, kvorum("get", f"{own}{text}é2", "-o", "json", code=3).err):
        assert json.loads(output)["key"].startswith(f"{own}{text}é")
        assert output.replace("\n", "").isprintable()
        assert "é" in output


def test_a_value_that_names_a_file(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    """Users of ``curl -d @file`` expect the file to be read."""
    file = tmp_path / "value"
    file.write_text("1")
    output = kvorum("put", own, f"@{file}", code=2).err
    assert f"--file {file} to read it" in output
    for words in ([f"@{file}", "--string"], [f"@{file}x"], ["@"], ["@" + "x" * 5000]):
        assert kvorum("put", own, *words).err == ""


def test_cas_and_txn_treat_files_like_put(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    file = tmp_path / "value"
    file.write_text("[1]\n")
    hint = f"--file {file} to read it"
    assert hint in kvorum("txn", stdin=f"put {own} @{file}".encode(), code=2).err
    assert kvorum("txn", stdin=f'put {own} "@{file}"'.encode()).err == ""
    assert hint in kvorum("cas", own, "1", f"@{file}", code=2).err
    kvorum("cas", own, f'"@{file}"', "--file", str(file))
    assert kvorum("get", own, "-o", "json").json["value"] == [1]
    kvorum("cas", own, "[1]", code=2)
    kvorum("txn", stdin=f"put {own} --file {file} --ttl 1h".encode())
    assert kvorum("get", own, "-o", "raw").raw == b"[1]\n"


@pytest.mark.parametrize("home", ["~", "$HOME"])
def test_paths_that_the_shell_did_not_expand(
    kvorum: CommandLine, own: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, home: str
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "value").write_text("1")
    kvorum.environ["KVORUM_TOKEN_FILE"] = f"{home}/value"
    kvorum("put", own, f"--file={home}/value")
    kvorum("export", f"{home}/a.jsonl", "--prefix", own)
    assert (tmp_path / "a.jsonl").exists()


WITH_A_FILE = (
    *("import {}", "export {}", "txn {}", "put a --file {}", "cas a 1 --file {}"),
    *("get a --token-file {}", "snapshot save {}", "snapshot status {}", "backup {}"),
    *("wal-dump {}", "recover --data-dir {}", "certs {}", "check --disk {}"),
)
IN_CI = ("import {}", "snapshot save {}", "recover --data-dir {}")


@pytest.mark.parametrize("words", sampled(WITH_A_FILE, IN_CI, others=pytest.mark.long))
def test_a_file_name_that_is_too_long(kvorum: CommandLine, tmp_path: Path, words: str) -> None:
    with kvorum.started(*words.format(tmp_path / ("x" * 300)).split()) as process:
        code, _, err = ended(process)
    assert code in (1, 2)
    assert err.startswith("kvorum: ")
    assert "Traceback" not in err


def test_a_cluster_behind_tls(kvorum: CommandLine, node: NodeProcess, tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    port = int(node.environ["REST_ADDRESS"].rpartition(":")[2])
    with tls_proxy(port, certificate, key) as tls_port:
        at = ("--endpoint", f"https://127.0.0.1:{tls_port}")
        known = {"SSL_CERT_FILE": str(certificate)}
        own = ("--cacert", str(certificate))
        for words, environ, code in (
            (("ls", "--count"), known, 0),
            (("member", "list"), known, 0),
            (("ls", "--count", *own), {}, 0),
            (("member", "list", *own), {}, 0),
            (("member", "list"), {}, 5),
        ):
            with kvorum.started(*words, *at, environ=environ) as process:
                ran, _, err = ended(process)
            assert ran == code, err
            assert code == 0 or "certificate" in err


def test_the_advised_option_imports_an_unchanged_ini_file(
    kvorum: CommandLine, own: str, tmp_path: Path
) -> None:
    (file := tmp_path / "my.ini").write_text("[m]\nport = 1 ; usual\nquick\nids[] = 1\nids[] = 2\n")
    words = ("import", str(file), "--prefix", own)
    assert "--extended-ini" in kvorum(*words, code=1).err
    kvorum(*words, "--extended-ini")
    found = {
        item["key"]: item["value"]
        for item in map(json.loads, kvorum("ls", own, "-o", "json").lines)
    }
    assert found == {f"{own}m/ids": ["1", "2"], f"{own}m/port": "1", f"{own}m/quick": "true"}
