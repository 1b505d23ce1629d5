"""`kvorum import` and `export` against a real node: round trips, failures and interruptions."""

import gzip
import json
import os
import signal
import stat
from base64 import b64encode
from pathlib import Path

import httpx
import pytest

from kvorum.bulk.writing.import_batches import SUFFIX, ImportState, job_of, save_state
from tests.support.cli.command_line import CommandLine, ended, pasted
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


def keys(kvorum: CommandLine, prefix: str) -> dict[str, object]:
    """Return the values under ``prefix``, with the prefix removed from their keys."""
    found = kvorum("ls", prefix, "-o", "json").json_lines
    return {item["key"].removeprefix(prefix): item.get("value") for item in found}


FILES: dict[str, tuple[str, dict[str, object]]] = {
    "a.json": ('{"a": 1, "b": {"c": "d"}}', {"a": 1, "b": {"c": "d"}}),
    "a.jsonl": ('{"key": "a", "value": 1}\n{"key": "b", "value": null}\n', {"a": 1, "b": None}),
    "a.yml": ("a: 1\nb:\n  c: d\n", {"a": 1, "b": {"c": "d"}}),
    "a.toml": ('a = 1\n[b]\nc = "d"\n', {"a": 1, "b": {"c": "d"}}),
    "a.jsonc": ('// note\n{"a": 1,\n/* b */ "b": "//",\n}\n', {"a": 1, "b": "//"}),
    "a.ini": ("a = 1\n[b]\nC = d\n", {"a": "1", "b/C": "d"}),
    "a.properties": ("a.b = #f80\nc: d \\\n  #4\n", {"a.b": "#f80", "c": "d #4"}),
    ".env": ("A=1\nexport B='x y'\n", {"A": "1", "B": "x y"}),
}
UNREADABLE = {
    "a.json": (b'{"a": 1,\n', "line 2: Expecting property name"),
    "a.jsonl": (b'{"key": "a", "value": 1}\n\xff\n', "it is not text in UTF-8"),
    "a.env": (b"A=1\nKEY=-----BEGIN\nYWJj=\n-----END KEY-----\n", "line 4: expected NAME=value"),
    "a.toml": (b"a = 1\nb = nan\n", "b contains inf or nan"),
    "a.jsonl.gz": (gzip.compress(b'{"key": "a", "value": 1}'), "Unpack it if it is compressed"),
    "a.csv": (b"key,value\na,1\n", "The file extension is not recognized"),
    "a.cfg": (b"[db]\nport = 1\n", "toml, ini or properties"),
    "c.json": (b'{"key": "a", "value": 1}', "Choose with --format jsonl or --format json"),
    "a.txt": (
        b"a: 1\nb: 2\n",
        "The file extension is not recognized; set the format with --format",
    ),
    "b.json": (
        b'{"isLeader": true, "leaderId": "Node-1", "items": []}',
        "an API response",
    ),
}


class TestImport:
    @pytest.mark.parametrize("file", FILES)
    def test_formats(self, kvorum: CommandLine, own: str, tmp_path: Path, file: str) -> None:
        text, expected = FILES[file]
        path = tmp_path / file
        path.write_text(text)
        ran = kvorum("import", str(path), "--prefix", own)
        assert (ran.out, ran.err) == (f"imported 2 keys from {path}\n", "")
        assert keys(kvorum, own) == expected
        assert [one.name for one in tmp_path.iterdir()] == [file]

    def test_flatten(self, kvorum: CommandLine, own: str) -> None:
        text = b"db: {port: 1, tls: {on: true}, none: {}}\nhosts: [{a: 1}]\n"
        kvorum("import", "-", "--format", "yaml", "--flatten", "--prefix", own, stdin=text)
        expected = {"db/port": 1, "db/tls/on": True, "db/none": {}, "hosts": [{"a": 1}]}
        assert keys(kvorum, own) == expected

    def test_raw_keeps_the_bytes_of_consul_and_etcd(self, kvorum: CommandLine, own: str) -> None:
        consul = {"key": "c", "flags": 0, "value": b64encode(b"a: 1\n").decode()}
        etcd = {"key": "ZQ==", "mod_revision": 1, "value": b64encode(b'"quoted"').decode()}
        kvorum("import", "-", "--raw", "--prefix", own, stdin=json.dumps([consul, etcd]).encode())
        assert kvorum("get", own + "c", "-o", "raw").raw == b"a: 1\n"
        assert kvorum("get", own + "e", "-o", "raw").raw == b'"quoted"'

    def test_the_longest_file_name(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        path = tmp_path / f"{'a' * 250}.env"  # too long to append a suffix
        path.write_text("A=1\n")
        assert not kvorum("import", str(path), "--prefix", own).err

    def test_the_format_can_be_named(self, kvorum: CommandLine, own: str) -> None:
        kvorum("import", "-", "--format", "env", "--prefix", own, stdin=b"A=1\n")
        assert keys(kvorum, own) == {"A": "1"}

    def test_a_byte_order_mark_is_no_part_of_it(self, kvorum: CommandLine, own: str) -> None:
        kvorum("import", "-", "--format", "json", "--prefix", own, stdin=b'\xef\xbb\xbf{"a": 1}')
        assert keys(kvorum, own) == {"a": 1}

    @pytest.mark.parametrize(
        "encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
    )
    @pytest.mark.parametrize("file", FILES)
    def test_encodings(
        self, kvorum: CommandLine, own: str, tmp_path: Path, file: str, encoding: str
    ) -> None:
        text, expected = FILES[file]
        path = tmp_path / file
        path.write_bytes(text.replace("\n", "\r\n").encode(encoding))
        kvorum("import", str(path), "--prefix", own)
        assert keys(kvorum, own) == expected

    def test_a_pipe_is_read_once(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        """This is the case of `kvorum import <(zcat keys.gz)`."""
        pipe = tmp_path / "pipe"
        os.mkfifo(pipe)
        with kvorum.started("import", str(pipe), "--prefix", own) as process:
            pipe.write_text('{"key": "a", "value": 1}\n')
            assert ended(process) == (0, f"imported 1 key from {pipe}\n", "")
        assert keys(kvorum, own) == {"a": 1}
        assert list(tmp_path.iterdir()) == [pipe]

    def test_carriage_returns_end_lines(self, kvorum: CommandLine, own: str) -> None:
        lines = b'{"key": "a", "value": 1}\r{"key": "b", "value": 2}\r'
        kvorum("import", "-", "--prefix", own, stdin=lines)
        assert keys(kvorum, own) == {"a": 1, "b": 2}

    def test_the_format_decides_an_ambiguous_json_file(
        self, kvorum: CommandLine, own: str, tmp_path: Path
    ) -> None:
        path = tmp_path / "a.json"
        path.write_text('{"key": "a", "value": 1}')
        for form in ("json", "jsonl"):
            kvorum("import", str(path), "--prefix", f"{own}{form}/", "--format", form)
        assert keys(kvorum, own) == {"json/key": "a", "json/value": 1, "jsonl/a": 1}

    def test_the_guessed_format_is_reported_if_no_line_is_valid(
        self, kvorum: CommandLine, own: str
    ) -> None:
        ran = kvorum("import", "-", "--prefix", own, stdin=b"A=1\n", code=1)
        assert (
            "kvorum: - was read as jsonl; set the format with --format "
            "json, jsonl, env, yaml, toml, ini or properties\n"
        ) in ran.err

    def test_a_failed_entry_does_not_stop_the_others(self, kvorum: CommandLine, own: str) -> None:
        lines = [
            {"key": "a", "value": 1},
            "nope",
            {"key": "k" * 5000, "value": 1},
            {"key": "b", "value": 2},
            {"key": "v", "value": "v" * 2_000_000},
            {"key": "c", "value": 3},
        ]
        text = "\n".join(line if isinstance(line, str) else json.dumps(line) for line in lines)
        ran = kvorum("import", "-", "--prefix", own, stdin=text.encode(), code=1)
        assert keys(kvorum, own) == {"a": 1, "b": 2, "c": 3}
        assert ran.out == "imported 3 keys from -; 3 failed\n"
        failures = [line for line in ran.err.splitlines() if line.startswith("kvorum: line ")]
        reported = {line.split()[2]: line for line in failures}
        assert sorted(reported) == ["2:", "3:", "5:"]
        assert max(map(len, ran.err.splitlines())) < 300
        as_json = kvorum("import", "-", "--prefix", own, "-o", "json", stdin=text.encode(), code=1)
        assert sorted(failure["line"] for failure in as_json.json["failures"]) == [2, 3, 5]
        printed = [json.loads(line) for line in as_json.err.splitlines()]
        assert sorted(line["line"] for line in printed if "beforeWrites" not in line) == [2, 3, 5]

    @pytest.mark.parametrize(
        "key", ["_locks/a/b", "_elections/a/b", ""], ids=["lock", "election", "empty"]
    )
    def test_invalid_keys_are_reported_with_their_line(self, kvorum: CommandLine, key: str) -> None:
        line = json.dumps({"key": key, "value": 1}).encode()
        assert "line 1: " in kvorum("import", "-", stdin=line, code=1).err

    @pytest.mark.parametrize("indent", [None, 2])
    @pytest.mark.parametrize("options", [[], ["--format", "json"], ["--format", "jsonl"]])
    def test_an_api_response_is_rejected_as_input(
        self, kvorum: CommandLine, own: str, tmp_path: Path, options: list[str], indent: int | None
    ) -> None:
        """The input comes from `curl $NODE/keys`, piped or in a file without an extension."""
        items = [{"key": "a", "value": 1}]
        response = {"isLeader": True, "leaderId": "Node-1", "items": items}
        text = json.dumps(response, indent=indent).encode()
        path = tmp_path / "answer"
        path.write_bytes(text)
        for name in ("-", str(path)):
            ran = kvorum("import", name, *options, "--prefix", own, stdin=text, code=1)
            assert ran.out == ""
            assert ran.err.startswith(f"kvorum: {name} cannot be read as json")
            assert "this is an API response" in ran.err
            assert "--format" not in ran.err
        assert keys(kvorum, own) == {}

    def test_a_dry_run_changes_nothing(self, nobody: CommandLine, tmp_path: Path) -> None:
        path = tmp_path / "a.jsonl"
        path.write_text('{"key": "a", "value": 1}\nwhat is this\n')
        ran = nobody("import", str(path), "--dry-run", code=1)
        assert ran.lines[0] == f"would import 1 key from {path}; 1 failed"
        assert ran.lines[1].startswith("not compared with the cluster: ")
        assert ran.err.startswith("kvorum: line 2: invalid entry")

    @pytest.mark.parametrize("file", UNREADABLE)
    def test_a_file_with_a_fatal_error_imports_nothing(
        self, kvorum: CommandLine, own: str, tmp_path: Path, file: str
    ) -> None:
        raw, words = UNREADABLE[file]
        path = tmp_path / file
        path.write_bytes(raw)
        ran = kvorum("import", str(path), "--prefix", own, code=1)
        assert words in ran.err
        assert keys(kvorum, own) == {}

    @pytest.mark.parametrize(
        ("words", "code"),
        [
            (["/nowhere"], 1),
            (["/tmp"], 1),
            (["/"], 1),
            (["."], 1),
            (["-", "--batch", "513"], 2),
            (["-", "--parallel", "65"], 2),
        ],
    )
    def test_wrong_usage(self, kvorum: CommandLine, words: list[str], code: int) -> None:
        kvorum("import", *words, code=code)

    def test_the_last_value_of_a_repeated_key_wins(self, kvorum: CommandLine, own: str) -> None:
        lines = [json.dumps({"key": f"{at % 7}", "value": at}) for at in range(400)]
        text = "\n".join(lines).encode()
        kvorum("import", "-", "--prefix", own, "--batch", "3", "--parallel", "8", stdin=text)
        assert keys(kvorum, own) == {f"{at % 7}": at for at in range(393, 400)}


class TestInterruptedImport:
    @pytest.fixture
    def path(self, tmp_path: Path) -> Path:
        path = tmp_path / "many.jsonl"
        lines = [json.dumps({"key": f"{at:05}", "value": at}) for at in range(5000)]
        path.write_text("nope\n" + "\n".join(lines))
        return path

    def interrupted(self, kvorum: CommandLine, own: str, path: Path) -> int:
        """Interrupt an import and return the number of keys that it reports as done."""
        words = ("import", str(path), "--prefix", own, "--batch", "1", "--parallel", "1")
        with kvorum.started(*words) as process:
            eventually("the import has started", lambda: int(kvorum("ls", own, "--count").out) > 9)
            process.send_signal(signal.SIGINT)
            code, out, err = ended(process)
        assert (code, out) == (130, "")
        assert "interrupted" in err
        return int(json.loads(path.with_name(path.name + SUFFIX).read_text())["done"])

    def test_resumes_at_the_saved_position(self, kvorum: CommandLine, own: str, path: Path) -> None:
        done = self.interrupted(kvorum, own, path)
        assert 0 < done < 5000
        first = kvorum("get", own + "00000", "-o", "json").json["version"]
        ran = kvorum("import", str(path), "--prefix", own, code=1)
        assert ran.err.startswith("kvorum: continuing changeset ")
        assert ran.err.count("To undo it: kvorum revert ") == 1
        assert ran.out == f"imported 5000 keys from {path}; 1 failed\n"
        assert kvorum("ls", own, "--count").out == "5000\n"
        assert kvorum("get", own + "00000", "-o", "json").json["version"] == first
        assert not path.with_name(path.name + SUFFIX).exists()
        kvorum(*pasted(ran.err.partition("To undo it: ")[2].splitlines()[0]))
        assert kvorum("ls", own, "--count").out == "0\n", "both runs are one changeset"

    @pytest.mark.parametrize("since", ["revert", "compact", "unrecorded"])
    def test_stops_if_it_cannot_know_what_to_skip(
        self, kvorum: CommandLine, own: str, path: Path, since: str
    ) -> None:
        self.interrupted(kvorum, own, path)
        state_file = path.with_name(path.name + SUFFIX)
        state = json.loads(state_file.read_text())
        if since == "revert":
            kvorum("revert", str(state["changeset"]))
        elif since == "compact":
            kvorum("compact", kvorum("put", own + "later", "1", "-o", "raw").out.strip())
        else:
            del state["changeset"]
            state_file.write_text(json.dumps(state))
        before = keys(kvorum, own)
        assert "--again" in kvorum("import", str(path), "--prefix", own, code=1).err
        assert keys(kvorum, own) == before
        ran = kvorum("import", str(path), "--prefix", own, "--again", code=1)
        assert ran.out == f"imported 5000 keys from {path}; 1 failed\n"

    def test_skips_what_it_wrote_beyond_its_position(
        self, kvorum: CommandLine, own: str, tmp_path: Path
    ) -> None:
        """The first run wrote a, c, and the first value of b. Another client changed them."""
        path = tmp_path / "a.jsonl"
        entries = zip("abcdb", (1, 1, 1, 1, 2), strict=True)
        lines = [json.dumps({"key": key, "value": value}) for key, value in entries]
        path.write_text("\n".join(lines))
        words = ("import", "-", "--prefix", own, "-o", "json")
        undo = kvorum(*words, stdin="\n".join(lines[:3]).encode()).json["undo"]
        cluster_id = kvorum("member", "list", "-o", "json").json["clusterId"]
        job = job_of(path, prefix=own, form="jsonl", cluster_id=cluster_id)
        state = ImportState(job, changeset=int(pasted(undo)[1]))
        save_state(path.with_name(path.name + SUFFIX), state)
        kvorum("del", own + "a")
        result = kvorum("import", str(path), "--prefix", own, "-o", "json").json
        assert keys(kvorum, own) == {"b": 2, "c": 1, "d": 1}
        assert (result["imported"], result["undo"]) == (5, undo)

    def test_a_saved_position_of_another_import_is_rejected(
        self, kvorum: CommandLine, own: str, path: Path
    ) -> None:
        self.interrupted(kvorum, own, path)
        other = kvorum("import", str(path), "--prefix", own + "x/", code=1)
        assert "of another prefix or format. Use --again to start over" in other.err
        path.write_text('{"key": "a", "value": 1}')
        changed = kvorum("import", str(path), "--prefix", own, code=1)
        assert "of another file. Use --again to start over" in changed.err
        kvorum("import", str(path), "--prefix", own, "--again")
        assert not path.with_name(path.name + SUFFIX).exists()

    def test_a_state_that_is_damaged(self, kvorum: CommandLine, own: str, path: Path) -> None:
        path.with_name(path.name + SUFFIX).write_text("{")
        assert "--again" in kvorum("import", str(path), "--prefix", own, code=1).err


class TestExport:
    @pytest.fixture
    def filled(self, kvorum: CommandLine, own: str) -> str:
        kvorum("put", own + "A", "1.50")
        kvorum("put", own + "B", "two\nlines 'quoted' \\")
        kvorum("put", own + "leased", "1", "--ttl", "1h")
        return own

    @pytest.mark.parametrize("file", ["a.json", "a.jsonl", "a.env"])
    def test_round_trip(self, kvorum: CommandLine, filled: str, tmp_path: Path, file: str) -> None:
        path = tmp_path / file
        ran = kvorum("export", str(path), "--prefix", filled, "--strip")
        revision = ran.out.split()[5]
        assert ran.out == (
            f"exported 2 keys at revision {revision} to {path}; 1 skipped (with a lease)\n"
        )
        again = filled.replace("/", "-")
        kvorum("import", str(path), "--prefix", again)
        number = "1.50" if file.endswith("env") else 1.5
        assert keys(kvorum, again) == {"A": number, "B": "two\nlines 'quoted' \\"}

    @pytest.mark.parametrize("words", ["export --prefix {}", "get {}A -o json", "ls {} -o json"])
    def test_printed_json_can_be_imported(
        self, kvorum: CommandLine, filled: str, tmp_path: Path, words: str
    ) -> None:
        """The import works whatever the file is named."""
        kvorum("put", filled + "A", "-", "--json", stdin=b'{\r\n  "a": 1.50\n}')
        path = tmp_path / "a.json"
        path.write_bytes(kvorum(*words.format(filled).split()).raw)
        kvorum("import", str(path), "--prefix", "again/")
        again = kvorum("get", f"again/{filled}A")
        assert again.json == {"a": 1.5}
        assert "1.50" in again.out

    def test_keys_with_a_lease_do_not_become_permanent(
        self, kvorum: CommandLine, filled: str, tmp_path: Path
    ) -> None:
        path = tmp_path / "a.json"
        path.write_bytes(kvorum("ls", filled, "-o", "json").raw)
        words = ("import", str(path), "--prefix", "again/")
        left_out = f"2 keys from {path}; 1 skipped (with a lease)\n"
        previewed = left_out.replace(";", "; 2 added, 0 changed, 0 deleted;")
        assert kvorum(*words, "--dry-run").out.endswith(f"\nwould import {previewed}")
        assert kvorum(*words).out == f"imported {left_out}"
        assert kvorum(*words, "-o", "json").json["leftOut"] == 1
        assert keys(kvorum, f"again/{filled}").keys() == {"A", "B"}

    def test_yaml_is_read_back_with_flatten(
        self, kvorum: CommandLine, own: str, tmp_path: Path
    ) -> None:
        path = tmp_path / "app.yaml"
        stored = b'{"db/port": 5432, "db/hosts": ["a"], "country": "NO"}'
        kvorum("import", "-", "--format", "json", "--prefix", own, stdin=stored)
        kvorum("export", str(path), "--prefix", own, "--strip")
        written = "country: 'NO'\ndb:\n  hosts:\n  - a\n  port: 5432\n"
        assert path.read_text() == written
        words = ("import", str(path), "--flatten", "--prefix", own)
        kvorum(*words, "--replace", "--dry-run", "--exit-code")
        kvorum("put", f"{own}db", "1")
        assert (
            "db/port (below the key db)"
            in kvorum("export", str(path), "--prefix", own, "--strip", code=1).err
        )
        assert path.read_text() == written

    @pytest.mark.parametrize("command", ["import", "export"])
    def test_the_format_must_not_contradict_the_name(
        self, nobody: CommandLine, command: str
    ) -> None:
        error = nobody(command, "a.properties", "--format", "env", code=2).err
        assert "--format env contradicts the name a.properties" in error

    @pytest.mark.parametrize("ending", ["csv", "json.gz"])
    def test_a_misleading_extension_needs_the_format(
        self, kvorum: CommandLine, filled: str, tmp_path: Path, ending: str
    ) -> None:
        path = tmp_path / f"a.{ending}"
        assert "cannot write" in kvorum("export", str(path), "--prefix", filled, code=2).err
        kvorum("export", str(path), "--prefix", filled, "--format", "jsonl")
        assert "would import 2 keys" in kvorum("import", str(path), "--dry-run").out

    @pytest.mark.parametrize("file", ["a.json", "a.jsonl"])
    def test_multi_line_json_keeps_its_bytes(
        self, kvorum: CommandLine, own: str, tmp_path: Path, file: str
    ) -> None:
        raw = b'{\r\n  "a": 1.50,\n\n\t"b": []\n}'
        kvorum("put", own + "a", "-", "--json", stdin=raw)
        kvorum("export", str(tmp_path / file), "--prefix", own)
        kvorum("import", str(tmp_path / file), "--prefix", "again/")
        assert kvorum("get", f"again/{own}a", "-o", "raw").raw == raw

    def test_to_standard_output(self, kvorum: CommandLine, filled: str) -> None:
        ran = kvorum("export", "--prefix", filled, "--leased")
        assert ran.lines[0] == f'{{"key":"{filled}A","value":1.50}}'
        assert len(ran.json_lines) == 3
        assert ran.err.startswith("exported 3 keys at revision ")

    def test_bytes(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        kvorum("put", own, "-", "--content-type", "image/png", stdin=b"\xff\x00")
        assert kvorum("export", "--prefix", own).json == {
            "key": own,
            "valueBase64": "/wA=",
            "contentType": "image/png",
        }
        refused = kvorum("export", str(tmp_path / "a.json"), "--prefix", own, code=1)
        assert "its value is binary (image/png). Use --format jsonl" in refused.err
        assert list(tmp_path.iterdir()) == []

    def test_a_past_revision(self, kvorum: CommandLine, filled: str) -> None:
        revision = kvorum("del", filled + "A", "-o", "raw").out.strip()
        kvorum("del", filled + "B")
        ran = kvorum("export", "--prefix", filled, "--revision", revision)
        assert [item["key"] for item in ran.json_lines] == [filled + "B"]

    def test_lock_keys_of_etcd_clients_are_skipped(self, kvorum: CommandLine, own: str) -> None:
        """Nothing would release these locks in the cluster that imports them."""
        lease = "0694d8f1c2a3b4e5"
        kvorum("lease", "grant", "1h", "--id", lease)
        kvorum("put", f"{own}nightly/{lease[1:]}", "1", "--lease", lease)
        kvorum("put", f"{own}other", "1", "--lease", lease)
        ran = kvorum("export", "--prefix", own, "--leased")
        assert [item["key"] for item in ran.json_lines] == [f"{own}other"]
        kvorum("lease", "revoke", lease)

    def test_lock_keys_are_skipped(self, kvorum: CommandLine, own: str) -> None:
        name = own.rstrip("/")
        kvorum("lease", "grant", "1h", "--id", name)
        kvorum("put", f"_locks/{name}/{name}", "1", "--lease", name)
        ran = kvorum("export", "--prefix", f"_locks/{name}/", "--leased", code=1)
        assert "nothing was exported; 1 skipped (with a lease)" in ran.err

    def test_internal_keys_are_skipped(self, kvorum: CommandLine, tmp_path: Path) -> None:
        """Otherwise the importing cluster would report a backup that it never had."""
        for key in ("_backups/last", "_moves/a/"):
            kvorum("put", key, "1")
        path = tmp_path / "a.jsonl"
        kvorum("put", "_own", "1")
        ran = kvorum("export", "--prefix", "_")
        assert "_backups/" not in ran.out
        assert "_moves/" not in ran.out
        assert "; 2 skipped (internal)\n" in ran.err
        kvorum("export", str(path), "--prefix", "_backups/")
        assert json.loads(path.read_text()) == {"key": "_backups/last", "value": 1}
        ran = kvorum("import", str(path))
        assert ran.out == (f"imported 0 keys from {path}; 1 skipped (internal)\n")
        assert kvorum("import", str(path), "-o", "json").json["leftOut"] == 1
        ran = kvorum("import", "-", "--prefix", "_backups/", stdin=b'{"key": "last", "value": 2}')
        assert ran.out == "imported 1 key from -\n"
        assert kvorum("get", "_backups/last").out == "2\n"

    def test_only_records_are_skipped_below_mirrors(self, kvorum: CommandLine) -> None:
        own = ["_mirrors/debian/", "_mirrors/eu", "_mirrors/ftp@eu/copy/old", "_mirrors/ftp@eu/x/"]
        records = ["_mirrors/app/@shop/verdict/v1/", "_mirrors/app/@shop/copy/v1/07/1/1/000000/"]
        file = "".join(json.dumps({"key": key, "value": 1}) + "\n" for key in own + records)
        ran = kvorum("import", "-", stdin=file.encode())
        assert ran.out == "imported 4 keys from -; 2 skipped (internal)\n"
        for key in records:
            kvorum("put", key, "1")
        for prefix in ("_m", "_mirrors/"):
            exported = kvorum("export", "--prefix", prefix).json_lines
            assert [line["key"] for line in exported] == own
        kvorum("del", "--prefix", "_mirrors/")

    def test_a_new_file_is_private_and_survives_an_empty_export(
        self, kvorum: CommandLine, filled: str, tmp_path: Path
    ) -> None:
        path = tmp_path / "a.json"
        kvorum("export", str(path), "--prefix", filled)
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        before = path.read_bytes()
        assert "no key starts with" in kvorum("export", str(path), "--prefix", "typo/", code=1).err
        assert (path.read_bytes(), list(tmp_path.iterdir())) == (before, [path])

    def test_the_file_is_replaced_whole_or_not_at_all(
        self, kvorum: CommandLine, filled: str, tmp_path: Path
    ) -> None:
        path = tmp_path / "a.env"
        path.write_text("OLD=1\n")
        path.chmod(0o640)
        kvorum("put", filled + "not a name", "1")
        kvorum("export", str(path), "--prefix", filled, "--strip", code=1)
        assert path.read_text() == "OLD=1\n"
        kvorum("del", filled + "not a name")
        kvorum("export", str(path), "--prefix", filled, "--strip")
        assert path.read_text().startswith("A=1.50\n")
        assert stat.S_IMODE(path.stat().st_mode) == 0o640
        assert [one.name for one in tmp_path.iterdir()] == ["a.env"]

    def test_a_link_stays_a_link(self, kvorum: CommandLine, filled: str, tmp_path: Path) -> None:
        target, link = tmp_path / "b.jsonl", tmp_path / "a.jsonl"
        target.write_text("old")
        link.symlink_to(target)
        kvorum("export", str(link), "--prefix", filled)
        assert link.is_symlink()
        assert target.read_text().startswith("{")

    def test_a_device_is_written_to_and_not_replaced(
        self, kvorum: CommandLine, filled: str
    ) -> None:
        kvorum("export", "/dev/null", "--prefix", filled)
        assert Path("/dev/null").is_char_device()
        assert "No space left on device" in kvorum("export", "/dev/full", code=1).err

    def test_links_in_circles(self, kvorum: CommandLine, own: str, tmp_path: Path) -> None:
        link = tmp_path / "a.jsonl"
        link.symlink_to(link)
        ran = kvorum("export", str(link), "--prefix", own, code=1)
        assert "Too many levels of symbolic links" in ran.err
        assert link.is_symlink()

    def test_standard_output_by_its_other_name(self, kvorum: CommandLine, filled: str) -> None:
        assert len(kvorum("export", "/dev/stdout", "--prefix", filled).json_lines) == 2

    def test_no_such_directory(self, kvorum: CommandLine, own: str) -> None:
        assert kvorum("export", "/nowhere/a.json", "--prefix", own, code=1).err == (
            "kvorum: /nowhere/a.json cannot be written: No such file or directory\n"
        )

    def test_strip_needs_a_prefix(self, kvorum: CommandLine) -> None:
        kvorum("export", "--strip", code=2)


def test_files_leave_out_what_is_not_utf8(tmp_path: Path) -> None:
    address, node = f"localhost:{free_port()}", NodeProcess(tmp_path)
    try:
        node.start(ETCD_ADDRESS=address)
        kvorum = CommandLine(f"http://{node.environ['REST_ADDRESS']}")
        for key in (b"k/\x90", b"k/a"):
            pair = {"key": b64encode(key).decode(), "value": b64encode(b"1").decode()}
            httpx.post(f"http://{address}/v3/kv/put", json=pair).raise_for_status()
        ran = kvorum("export", "-", "--prefix", "k/", code=1)
        assert [item["key"] for item in ran.json_lines] == ["k/a"]
        assert "kvorum: k/\\x90: the key is not UTF-8\n" in ran.err
        assert ran.err.endswith("; 1 skipped (not UTF-8)\n")
        reported = kvorum("export", str(tmp_path / "a"), "--prefix", "k/", "-o", "json", code=1)
        assert (reported.json["exported"], reported.json["leftOut"]) == (1, 1)
        assert json.loads(reported.err) == {"key": "k/\\x90", "error": "the key is not UTF-8"}
        printed = kvorum("ls", "k/", "-o", "json").out.encode()
        ran = kvorum("import", "-", "--prefix", "copy/", stdin=printed, code=1)
        assert "the key is not UTF-8" in ran.err
        assert [item["key"] for item in kvorum("ls", "copy/", "-o", "json").json_lines] == [
            "copy/k/a"
        ]
    finally:
        node.close()
