"""`kvorum get`, `put`, `del`, `cas`, `ls`, `compact` against a real node."""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


def json_error(text: str) -> tuple[str, int]:
    """Return the kind and exit code of an error printed with -o json."""
    fields = json.loads(text)
    assert fields["error"]
    return fields["kind"], fields["exitCode"]


class TestPutAndGet:
    @pytest.mark.parametrize(
        ("word", "kept", "shown"),
        [
            ("hello", b'"hello"', "hello\n"),
            ("5", b"5", "5\n"),
            ("-1", b"-1", "-1\n"),
            ("01234", b'"01234"', "01234\n"),
            ('{"a":  1.50}', b'{"a":  1.50}', '{"a":  1.50}\n'),
            ("true", b"true", "true\n"),
            ("NaN", b'"NaN"', "NaN\n"),
            ("zwölf", '"zwölf"'.encode(), "zwölf\n"),
        ],
    )
    def test_a_value_is_json_if_valid_and_otherwise_a_string(
        self, kvorum: CommandLine, own: str, word: str, kept: bytes, shown: str
    ) -> None:
        kvorum("put", own, word)
        assert kvorum("get", own, "-o", "raw").raw == kept
        assert kvorum("get", own).out == shown

    def test_the_string_option_overrides_json_detection(
        self, kvorum: CommandLine, own: str
    ) -> None:
        kvorum("put", own, "5", "--string")
        assert kvorum("get", own, "-o", "raw").raw == b'"5"'

    def test_errors_use_the_terms_of_the_command_line(
        self, kvorum: CommandLine, own: str, tmp_path: Path
    ) -> None:
        large = tmp_path / "large"
        large.write_bytes(bytes((3 << 19) + 1))
        ran = kvorum("put", own + "a", "--file", str(large), code=1)
        assert ran.err.startswith("kvorum: the value has 1572865 bytes; ")
        ran = kvorum("put", own + "a", "1", "--ttl", "100ms", code=1)
        assert ran.err.startswith("kvorum: the TTL must be 1 to ")
        assert "reserved" in kvorum("put", "_executed", "1", code=1).err

    def test_the_json_option_rejects_invalid_json(self, kvorum: CommandLine, own: str) -> None:
        ran = kvorum("put", own, "hello", "--json", code=2)
        assert "the value is not JSON" in ran.err

    def test_bytes_from_a_file(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        file = tmp_path / "logo"
        file.write_bytes(b"\x89PNG\xff\x00")
        kvorum("put", own, "--file", str(file), "--content-type", "image/png")
        assert kvorum("get", own).raw == kvorum("get", own, "-o", "raw").raw == b"\x89PNG\xff\x00"
        assert kvorum("get", own, "-o", "json").json["contentType"] == "image/png"
        assert "(6 bytes of image/png)" in kvorum("get", own, "-o", "table").lines[1]

    @pytest.mark.parametrize(
        ("options", "kept", "content_type"),
        [
            ([], b'{"a": 1}', "application/octet-stream"),
            (["--json"], b'{"a": 1}', None),
            (["--content-type", "application/json"], b'{"a": 1}', None),
            (["--content-type", "application/geo+json"], b'{"a": 1}', "application/geo+json"),
            (["--string"], b'"{\\"a\\": 1}"', None),
        ],
    )
    def test_standard_input(
        self,
        kvorum: CommandLine,
        own: str,
        options: list[str],
        kept: bytes,
        content_type: str | None,
    ) -> None:
        kvorum("put", own, "-", *options, stdin=b'{"a": 1}')
        assert kvorum("get", own, "-o", "raw").raw == kept
        assert kvorum("get", own, "-o", "json").json.get("contentType") == content_type

    def test_the_raw_option_stores_an_argument_as_bytes(
        self, kvorum: CommandLine, own: str
    ) -> None:
        kvorum("put", own, "--raw", "\udcff5")
        assert kvorum("get", own, "-o", "raw").raw == b"\xff5"

    def test_a_word_that_is_no_unicode(self, kvorum: CommandLine, own: str) -> None:
        assert "; use --raw or --file" in kvorum("put", own, "\udcff", code=2).err
        assert "not valid Unicode" in kvorum("get", "\udcff", code=None).err

    @pytest.mark.parametrize(
        "words", [[], ["a", "--file", "b"], ["-", "--content-type", "a/b", "--json"]]
    )
    def test_one_value(self, kvorum: CommandLine, own: str, words: list[str]) -> None:
        kvorum("put", own, *words, code=2)

    def test_a_file_that_is_not_there(self, kvorum: CommandLine, own: str) -> None:
        ran = kvorum("put", own, "--file", "/nowhere", code=1)
        assert ran.err == "kvorum: /nowhere cannot be read: No such file or directory\n"

    def test_json_has_the_revisions(self, kvorum: CommandLine, own: str) -> None:
        first = kvorum("put", own, "1", "-o", "json").json
        second = kvorum("put", own, "2", "-o", "json", "--previous").json
        assert second["revision"] == first["revision"] + 1
        assert second["previous"]["value"] == 1
        assert kvorum("get", own, "-o", "json").json == {
            "key": own,
            "value": 2,
            "createRevision": first["revision"],
            "modRevision": second["revision"],
            "version": 2,
        }

    def test_previous_prints_the_old_value(self, kvorum: CommandLine, own: str) -> None:
        assert kvorum("put", own, "1", "--previous").lines[1] == "before: no such key"
        assert kvorum("put", own, "2", "--previous").lines[1] == "before: 1"

    def test_a_past_revision(self, kvorum: CommandLine, own: str) -> None:
        first = kvorum("put", own, "1", "-o", "raw").out.strip()
        kvorum("put", own, "2")
        assert kvorum("get", own, "--revision", first, "--stale").out == "1\n"

    def test_no_such_key(self, kvorum: CommandLine, own: str) -> None:
        assert kvorum("get", own + "a", code=3).err == f"kvorum: key not found: {own}a\n"
        ran = kvorum("-o", "json", "get", own, code=3)
        assert (ran.out, json_error(ran.err)) == ("", ("not-found", 3))

    @pytest.mark.parametrize("command", ["get", "del"])
    def test_a_folder_is_no_key(self, kvorum: CommandLine, own: str, command: str) -> None:
        kvorum("put", own + "a", "1")
        assert kvorum(command, own, code=3).err == (
            f"kvorum: key not found: {own}\n  To select all keys under it, use --prefix {own}\n"
        )

    def test_conditions(self, kvorum: CommandLine, own: str) -> None:
        revision = kvorum("put", own, "1", "--if-absent", "-o", "raw").out.strip()
        taken = kvorum("put", own, "2", "--if-absent", code=4)
        assert taken.err == (
            "kvorum: condition not met: the key exists and was last modified at revision "
            f"{revision}\n"
        )
        kvorum("put", own, "2", "--if-revision", revision)
        stale = kvorum("put", own, "3", "--if-revision", revision, "-o", "json", code=4)
        assert json_error(stale.err) == ("precondition-failed", 4)
        gone = kvorum("put", own + "x", "3", "--if-revision", revision, code=4)
        assert gone.err == "kvorum: condition not met: the key does not exist\n"

    def test_a_time_to_live(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "--ttl", "1h", "1")
        assert kvorum("get", own, "-o", "json").json["lease"].startswith("ttl-")


class TestCas:
    def test_swaps_only_the_expected_value(self, kvorum: CommandLine, own: str) -> None:
        assert kvorum("cas", own, "1", "2", code=3).err == f"kvorum: key not found: {own}\n"
        kvorum("put", own, "1")
        kvorum("cas", own, "1", "2")
        assert (
            kvorum("cas", own, "1", "2", code=4).err
            == f"kvorum: {own} does not have the expected value\n"
        )
        assert kvorum("get", own).out == "2\n"

    def test_texts(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "--string", "1")
        kvorum("cas", own, "1", "2", code=4)
        kvorum("cas", own, "1", "2", "--string")
        assert kvorum("get", own, "-o", "raw").raw == b'"2"'

    def test_numbers_keep_all_their_digits(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "0.12345678901234567890")
        kvorum("cas", own, "0.12345678901234567891", "1", code=4)
        kvorum("cas", own, "0.12345678901234567890", "0.98765432109876543210")
        assert kvorum("get", own, "-o", "raw").out == "0.98765432109876543210"


class TestFolders:
    @pytest.fixture
    def filled(self, kvorum: CommandLine, own: str) -> str:
        for name in ("b/1", "b/2/x", "a", "c", "b"):
            kvorum("put", own + name, "1")
        return own

    def test_the_next_level(self, kvorum: CommandLine, filled: str) -> None:
        level = [filled + name for name in ("a", "b", "b/", "c")]
        assert kvorum("ls", filled, "--folders").lines == level
        assert kvorum("ls", filled, "--folders", "--limit", "3").lines == level[:3]
        reported = kvorum("ls", filled, "--folders", "-o", "json").json_lines
        assert reported[2] == {"prefix": f"{filled}b/", "keys": 2}
        assert reported[3]["key"] == f"{filled}c"

    def test_a_listing_can_span_several_pages(self, kvorum: CommandLine, own: str) -> None:
        names = [f"{own}{number:04}{'/x' * (number % 2)}" for number in range(1500)]
        lines = "".join(f'{{"key": "{name}", "value": 1}}\n' for name in names)
        kvorum("import", "-", "--batch", "500", stdin=lines.encode())
        assert kvorum("ls", own, "--folders").lines == [name.rstrip("x") for name in names]

    def test_only_of_a_prefix(self, kvorum: CommandLine) -> None:
        assert (
            "--folders can be combined only"
            in kvorum("ls", "--folders", "--start", "a", code=2).err
        )


def pipe_without_reader() -> int:
    """Return the write end of a pipe whose reader has exited, as in `kvorum del … | head`."""
    reader, writer = os.pipe()
    os.close(reader)
    return writer


def full_disk() -> int:
    return os.open("/dev/full", os.O_WRONLY)


class TestDelete:
    def test_several_keys_are_deleted_independently(self, kvorum: CommandLine, own: str) -> None:
        for name in "ac":
            kvorum("put", own + name, "1")
        ran = kvorum("del", own + "a", own + "b", own + "c", code=3)
        assert [line.split(" at ")[0] for line in ran.lines] == [
            f"deleted {own}a",
            f"deleted {own}c",
        ]
        assert ran.err == f"kvorum: key not found: {own}b\n"

    def test_a_range(self, kvorum: CommandLine, own: str) -> None:
        for name in "abc":
            kvorum("put", own + name, "1")
        assert kvorum("del", "--start", own + "a", "--end", own + "c", "-o", "raw").out == "2\n"
        done = kvorum("del", "--prefix", own, "-o", "json").json
        assert (done["deleted"], done["firstRevision"]) == (1, done["revision"])
        assert kvorum("del", "--prefix", own).out.startswith("deleted 0 keys at revision ")

    @pytest.mark.parametrize(("opened", "code"), [(pipe_without_reader, 3), (full_disk, 1)])
    def test_all_go_even_if_the_output_cannot_be_written(
        self, kvorum: CommandLine, own: str, opened: Callable[[], int], code: int
    ) -> None:
        names = [f"{own}{number}".ljust(1000, "x") for number in range(20)]
        for name in names:
            kvorum("put", name, "1")
        output = opened()
        try:
            ran = subprocess.run(
                [sys.executable, "-m", "kvorum.cli.main", "del", own + "none", *names],
                env={**os.environ, **kvorum.environ},
                stdout=output,
                stderr=subprocess.PIPE,
                text=True,
                timeout=60,
                check=False,
            )
        finally:
            os.close(output)
        assert ran.returncode == code, ran.stderr
        assert kvorum("ls", own, "--count").out == "0\n"
        assert ("cannot write to standard output" in ran.stderr) is (code == 1)

    def test_more_keys_than_a_node_deletes_at_once(self, kvorum: CommandLine, own: str) -> None:
        lines = "".join(f'{{"key": "{own}{number}", "value": 1}}\n' for number in range(10_001))
        kvorum("import", "-", "--batch", "500", stdin=lines.encode())
        last = int(kvorum("put", own, "1", "-o", "raw").out)
        assert kvorum("del", "--prefix", own).out == (
            f"deleted 10002 keys at revisions {last + 1} to {last + 2}\n"
        )

    def test_a_condition(self, kvorum: CommandLine, own: str) -> None:
        revision = kvorum("put", own, "1", "-o", "raw").out.strip()
        kvorum("del", own, "--if-revision", "1", code=4)
        ran = kvorum("del", own, "--if-revision", revision, "--previous")
        assert ran.lines[1] == "before: 1"

    @pytest.mark.parametrize(
        "words",
        [
            [],
            ["a", "--all"],
            ["a", "--prefix", "b"],
            ["--all", "--prefix", "b"],
            ["a", "b", "--if-revision", "3"],
            ["--prefix", "b", "--previous"],
        ],
    )
    def test_an_ambiguous_selection_is_a_usage_error(
        self, kvorum: CommandLine, words: list[str]
    ) -> None:
        kvorum("del", *words, code=2)


class TestList:
    @pytest.fixture
    def five(self, kvorum: CommandLine, own: str) -> str:
        for name in "abcde":
            kvorum("put", own + name, f'{{"{name}": 1}}')
        return own

    def test_a_table(self, kvorum: CommandLine, five: str) -> None:
        heading, *rows = kvorum("ls", five).lines
        assert heading.split() == ["KEY", "VERSION", "CREATED", "CHANGED", "LEASE", "VALUE"]
        assert [row.split(maxsplit=5)[::5] for row in rows] == [
            [five + name, f'{{"{name}": 1}}'] for name in "abcde"
        ]

    def test_json_lines(self, kvorum: CommandLine, five: str) -> None:
        found = kvorum("ls", five, "-o", "json", "--reverse", "--limit", "2").json_lines
        assert [(item["key"], item["value"]) for item in found] == [
            (five + "e", {"e": 1}),
            (five + "d", {"d": 1}),
        ]

    @pytest.mark.parametrize("option", [["--keys-only"], ["-o", "raw"]])
    def test_keys_alone(self, kvorum: CommandLine, five: str, option: list[str]) -> None:
        assert kvorum("ls", "--start", five + "b", "--end", five + "d", *option).lines == [
            five + "b",
            five + "c",
        ]

    def test_a_pipe_gets_keys_as_they_are_each_on_one_line(
        self, kvorum: CommandLine, own: str
    ) -> None:
        joined, broken = own + "می\u200cخواهم", own + "two\nlines"
        for key in (broken, joined):
            kvorum("put", key, "1")
        for option in ("--keys-only", "--folders"):
            assert kvorum("ls", own, option).out == f"{own}two\\nlines\n{joined}\n"

    def test_the_prefix_may_be_given_as_an_option(self, kvorum: CommandLine, five: str) -> None:
        named = kvorum("ls", "--prefix", five, "--keys-only")
        assert named.lines == kvorum("ls", five, "--keys-only").lines
        assert (
            "give PREFIX as an argument or with --prefix, not both"
            in kvorum("ls", five, "--prefix", five, code=2).err
        )

    def test_keys_alone_as_json(self, kvorum: CommandLine, five: str) -> None:
        first = kvorum("ls", five, "--keys-only", "-o", "json").json_lines[0]
        assert (first["key"], "value" in first, first["version"]) == (five + "a", False, 1)

    def test_a_count(self, kvorum: CommandLine, five: str) -> None:
        assert kvorum("ls", five, "--count").out == "5\n"
        assert kvorum("ls", five, "--count", "-o", "json").json == {"count": 5}

    def test_a_past_revision(self, kvorum: CommandLine, five: str) -> None:
        revision = kvorum("del", five + "a", "-o", "raw").out.strip()
        kvorum("del", "--prefix", five)
        assert kvorum("ls", five, "--revision", revision, "--count").out == "4\n"
        assert len(kvorum("ls", five, "--revision", revision, "--keys-only").lines) == 4

    def test_no_keys_print_nothing(self, kvorum: CommandLine, own: str) -> None:
        assert kvorum("ls", own).out == ""

    def test_more_than_a_page_stays_in_columns(self, kvorum: CommandLine, own: str) -> None:
        keys = [f"{number:04}" + "x" * (number == 700) for number in range(1200)]
        lines = "".join(f'{{"key": "{key}", "value": 1}}\n' for key in keys)
        kvorum("import", "-", "--prefix", own, stdin=lines.encode())
        shown = kvorum("ls", own).lines
        assert len(shown) == 1201
        assert len(kvorum("ls", own, "--limit", "1100", "--keys-only").lines) == 1100
        assert len({line.rindex(" ") for line in shown[1:501]}) == 1
        assert len({line.rindex(" ") for line in shown[1001:]}) == 1

    def test_a_prefix_or_a_range(self, kvorum: CommandLine) -> None:
        kvorum("ls", "a", "--start", "b", code=2)

    def test_control_characters_are_shown_as_escapes(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own + "\x1b[31m", "-", stdin=b"\x1b[0m\n")
        row = kvorum("ls", own).lines[1]
        assert row.startswith(own + "\\x1b[31m")
        assert row.endswith("\\x1b[0m\\n")


class TestPastRevisions:
    def test_compaction(self, kvorum: CommandLine, own: str) -> None:
        first = kvorum("put", own, "1", "-o", "raw").out.strip()
        second = kvorum("put", own, "2", "-o", "raw").out.strip()
        assert (
            kvorum("compact", second).out
            == f"compacted; the oldest available revision is {second}\n"
        )
        ran = kvorum("get", own, "--revision", first, "-o", "json", code=1)
        assert json_error(ran.err) == ("compacted", 1)
        assert f'"oldestRevision":{second}' in ran.err
        kvorum("put", own, "3")
        kept = kvorum("compact", "--keep", "1", "-o", "json").json["compactedRevision"]
        assert kept >= int(second)

    def test_a_future_revision_is_rejected(self, kvorum: CommandLine, own: str) -> None:
        kvorum("put", own, "1")
        assert "is in the future" in kvorum("get", own, "--revision", "999999999", code=1).err


class TestUnreachableEndpoint:
    @pytest.mark.parametrize(
        "words",
        [
            ["get", "a"],
            ["put", "a", "1"],
            ["ls"],
            ["watch", "a"],
            ["lock", "a", "--", "true"],
            ["elect", "a"],
            ["lease", "list"],
            ["export"],
        ],
    )
    def test_prints_an_error_and_a_hint(self, nobody: CommandLine, words: list[str]) -> None:
        ran = nobody(*words, "--timeout", "200ms", code=5)
        first, second = ran.err.splitlines()
        assert "cannot be reached" in first
        assert (
            second == "  Check that a node is running there, or set --endpoint or KVORUM_ENDPOINT."
        )

    def test_fails_before_the_default_timeout(
        self, nobody: CommandLine, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("kvorum.cli.session.TIMEOUT_S", 3600.0)  # It would outlast the test.
        ran = nobody("get", "a", code=5)
        assert ran.err.startswith("kvorum: gave up after ")

    def test_another_port_of_a_node_is_recognised(self, node: NodeProcess) -> None:
        peers = CommandLine(f"http://{node.environ['SELF_ADDRESS']}")
        ran = peers("put", "a", "1", "--timeout", "2s", code=5)
        assert "does not speak plain HTTP" in ran.err
        assert "Nothing was applied" in ran.err

    def test_a_node_without_tls_is_recognised(self, node: NodeProcess) -> None:
        for port in ("REST_ADDRESS", "SELF_ADDRESS"):
            ran = CommandLine(f"https://{node.environ[port]}")("get", "a", code=5)
            assert "does not use TLS: use http://" in ran.err
            assert "Check that a node is running there" not in ran.err

    def test_another_endpoint_serves(
        self, kvorum: CommandLine, own: str, unused_endpoint: str
    ) -> None:
        both = f"{unused_endpoint},{kvorum.environ['KVORUM_ENDPOINT']}"
        kvorum("put", own, "1", "--endpoint", both)
        assert kvorum("--endpoint", both, "get", own).out == "1\n"
