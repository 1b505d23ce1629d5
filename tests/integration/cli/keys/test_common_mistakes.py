"""The CLI handles habits that users bring from other stores and tools."""

import json
import re
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine, ended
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
        ("line", "text"),
        [
            ("put {own}a 2", r"result of an earlier request: revision \d+"),
            ("cas {own}a 1 2", r"result of an earlier request: revision \d+"),
            ("del {own}a", r"result of an earlier request: revision \d+"),
            ("txn {file}", r"result of an earlier request: the conditions hold; revision \d+"),
            ("increment {own}a", "2"),
            ("lease grant 1h", r"lease \S+ has a TTL of 3600 s, from an earlier request"),
            ("lease revoke {id}", "result of an earlier request: 1 key changed"),
            ("compact {revision}", r"result of an earlier request: the oldest .* is \d+"),
        ],
    )
    def test_a_replay_is_marked_and_names_no_key(
        self, kvorum: CommandLine, own: str, tmp_path: Path, line: str, text: str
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
        again = kvorum(*once)
        assert re.fullmatch(text, again.out.strip())
        assert "was already used" in again.err

    def test_a_replayed_rejection_names_no_key(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own + "a", "1")
        kvorum("put", own + "b", "2")
        for key, code, outcome in (("a", 4, "value mismatch"), ("missing", 3, "not found")):
            once = ("2", "3", "--request-id", own + key)
            assert own + key in kvorum("cas", own + key, *once, code=code).err
            again = kvorum("cas", own + "b", *once, code=code).err
            assert again.endswith(f"kvorum: result of an earlier request: {outcome}\n")
            error = json.loads(kvorum("cas", own + "b", *once, "-o", "json", code=code).err)
            assert error["replayed"] is True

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
        ("before", "words", "warns"),
        [
            (b"db1", ["db2"], True),
            (b"db1", ["db2", "--previous", "-o", "raw"], True),
            (b"db1", ["db2", "--string"], False),
            (b"db1", ["db2", "--raw"], False),
            (b"db1", ['"db2"'], False),
            (b"db1", ["8080"], False),
            (b"\xff", ["db2"], False),
        ],
    )
    def test_put_warns_if_it_adds_quotes(
        self, kvorum: CommandLine, own: str, before: bytes, words: list[str], warns: bool
    ) -> None:
        kvorum("put", own, "-", stdin=before)
        ran = kvorum("put", own, *words)
        assert ("use --raw" in ran.err) is warns
        assert len(ran.lines) == 1

    def test_a_new_key_or_a_string_gets_no_warning(self, kvorum: CommandLine, own: str) -> None:
        for _ in range(2):
            ran = kvorum("put", own, "text", "-o", "json")
            assert (ran.err, "previous" in ran.json) == ("", False)

    def test_cas_says_that_the_value_is_bytes(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "db1")
        assert "bytes" not in kvorum("cas", own, "db0", "db2", code=4).err
        kvorum("put", own, "db1", "--raw")
        assert "it is stored as bytes" in kvorum("cas", own, "db1", "db2", code=4).err
        revision = str(kvorum("get", own, "-o", "json").json["modRevision"])
        kvorum("put", own, "db2", "--raw", "--if-revision", revision)  # as the hint says


def test_a_value_that_names_a_file(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    """Users of ``curl -d @file`` expect the file to be read."""
    file = tmp_path / "value"
    file.write_text("1")
    output = kvorum("put", own, f"@{file}").err
    assert f"--file {file} to store the file" in output
    for words in ([f"@{file}", "--string"], [f"@{file}x"], ["@"], ["@" + "x" * 5000]):
        assert kvorum("put", own, *words).err == ""


def test_cas_and_txn_treat_files_like_put(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    file = tmp_path / "value"
    file.write_text("[1]\n")
    hint = f"--file {file} to store the file"
    assert hint in kvorum("txn", stdin=f"put {own} @{file}".encode()).err
    assert kvorum("txn", stdin=f'put {own} "@{file}"'.encode()).err == ""
    assert kvorum("cas", own, f"@{file}", f"@{file}").err.count(hint) == 2
    kvorum("cas", own, f"@{file}", "--file", str(file))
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
