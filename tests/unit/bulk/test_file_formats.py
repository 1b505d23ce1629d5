"""Reading and writing the import and export formats."""

import base64
import io
import json
import subprocess
import sys
import textwrap
import time
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest
from dotenv import dotenv_values
from hypothesis import given
from hypothesis import strategies as st

from kvorum.bulk.formats import source
from kvorum.bulk.formats.entries import Entry, InvalidEntry
from kvorum.bulk.formats.json_files import Content, content_of
from kvorum.bulk.formats.names import format_of
from kvorum.bulk.formats.source import DoubledPrefix, Source, SourceOptions
from kvorum.bulk.formats.writers import env_line, env_warning, lines_of
from kvorum.client.model import KeyValue
from kvorum.schemas.lock_keys import LOCK_PREFIXES
from kvorum.util.reporting import ToolError


def read(text: str, form: str, **options) -> list[Entry | InvalidEntry]:
    stdin = io.TextIOWrapper(io.BytesIO(text.encode()), "utf-8")
    return list(Source("-", SourceOptions(form=form, **options), stdin).entries())


def error_of(text: str, form: str, **options) -> str:
    with pytest.raises(ToolError) as caught:
        read(text, form, **options)
    return str(caught.value)


@pytest.mark.parametrize(
    ("name", "form"),
    [
        ("a.json", "json"),
        ("a.JSON", "json"),
        ("a.jsonc", "json"),
        ("a.ini", "ini"),
        ("a.properties", "properties"),
        ("a.jsonl", "jsonl"),
        ("a.ndjson", "jsonl"),
        ("a.env", "env"),
        (".env", "env"),
        ("dir/.env.local", "env"),
        ("-", "jsonl"),
        ("backup", "jsonl"),
    ],
)
def test_the_file_name_selects_the_format(name: str, form: str) -> None:
    assert format_of(name) == form


class TestJson:
    def test_an_object(self) -> None:
        text = '{\n  "a": 1,\n  "b": {"c": [1.50, null]},\n\n  "d": "x\\ny"}\n'
        assert read(text, "json") == [
            Entry(0, "a", b"1"),
            Entry(0, "b", b'{"c": [1.50, null]}'),
            Entry(0, "d", b'"x\\ny"'),
        ]

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("", "line 1: Expecting value"),
            ("[1] 2", "line 1: Extra data"),
            ('{"a": 1\n "b": 2}', "line 2: Expecting ',' delimiter"),
            ('{"a":\n\n nope}', "line 3: Expecting value"),
            ('\n# note\n{"a": 1}', "line 2: Expecting value"),
            ('{"a": [NaN]}', "JSON has no NaN"),
            ('{"a": -Infinity}', "JSON has no -Infinity"),
            ('{"db": 1, "a": 2, "db": 3}', "has the name db twice"),
            ('{"a": [{"port": 1, "\\u0070ort": 2}]}', "has the name port twice"),
            ('[{"key": "a", "value": 1}, {"key": "b"}]', "entry 2: invalid entry"),
            ('[{"key": "a", "value": 1}, {"key": "a", "value": 2}]', "has the key a twice"),
            ('{"a": 1, "": 2}', "the key is empty"),
            ("5", "Expected `object | array`"),
            ('{"a": ' + "[" * 100_000 + "]" * 100_000 + "}", "nested too deeply"),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_an_invalid_document_is_rejected_whole(self, text: str, words: str) -> None:
        assert words in error_of(text, "json")

    def test_a_long_integer_keeps_its_digits(self) -> None:
        assert texts(f'{{"a": {"7" * 5000}}}', "json") == {"a": "7" * 5000}


@pytest.mark.parametrize("form", ["json", "env", "yaml", "toml", "ini", "properties"])
def test_a_document_has_a_size_limit(form: str, monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    path = tmp_path / "large"
    with path.open("wb") as file:
        file.truncate(1 << 40)  # A sparse file, which no test could read.
    with pytest.raises(ToolError, match="larger than the limit"):
        Source(str(path), SourceOptions(form=form), sys.stdin).keep()
    monkeypatch.setattr(source, "JSON_BYTES_MAX", 1024)
    monkeypatch.setattr(source, "SETTINGS_BYTES_MAX", 1024)
    assert "larger than the limit of 1.0 KiB" in error_of("\n" * 1025, form)


@pytest.mark.parametrize(
    ("form", "text"),
    [
        *(("env", line) for line in ('A="hunter2', "A: hunter2", "hunter2", r'A="hunter2\a"')),
        *(
            ("env", line)
            for line in ("A=${hunter2}", "export A=hunter2 B=1", "A=hunter2\nA=hunter2")
        ),
        *(("yaml", f"a: {value}") for value in ("*hunter2", "!hunter2", "'hunter2", "@hunter2")),
        *(("ini", text) for text in ("hunter2", "[a]\nhunter2", "a=hunter2\na=hunter2")),
        *(("properties", text) for text in (r"a=\uhunter2", "a=hunter2\na=hunter3")),
        *(("toml", f"a = {value}") for value in ("hunter2", '"hunter2')),
        *(("json", text) for text in ('{"a": hunter2}', '"hunter2"', '[{"key": "hunter2"}]')),
    ],
)
def test_no_error_quotes_a_value(form: str, text: str) -> None:
    assert "hunter" not in error_of(text, form)


@pytest.mark.parametrize(
    ("form", "start", "unit"), [("jsonl", '{"key": "a", "value": "', '\\"'), ("env", "A=", "${")]
)
def test_a_line_that_is_cut_takes_linear_time(form: str, start: str, unit: str) -> None:
    started_s = time.process_time()
    assert len(read(start + unit * 100_000, form)) == 1
    assert time.process_time() - started_s < 3


def test_a_document_that_exhausts_the_memory_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(source, "read_document", lambda _text: bytes(1 << 60))
    assert "does not fit in memory. Split it" in error_of("{}", "json")


def test_flattening_must_not_repeat_a_key() -> None:
    error = error_of("db: {port: 1}\ndb/port: 2", "yaml", flatten=True)
    assert "line 2: it has the key db/port twice" in error


def test_an_entry_must_not_repeat_its_key_or_value() -> None:
    lines = [
        '{"key": "a", "value": 1, "value": 2}',
        '{"key": "a", "value": 1, "key": "b"}',
        '{"key": "key", "value": {"value": 1, "value": 2}}',
    ]
    assert read("\n".join(lines), "jsonl") == [
        InvalidEntry(1, 'invalid entry: it has "value" twice; keep one'),
        InvalidEntry(2, 'invalid entry: it has "key" twice; keep one'),
        Entry(3, "key", b'{"value": 1, "value": 2}'),
    ]


class TestPrefix:
    def test_it_must_end_in_a_separator(self) -> None:
        assert "store a key such as port as appport" in error_of("a: 1", "yaml", prefix="app")
        assert error_of("a: 1", "yaml", prefix="app/*").endswith("as in app/")
        assert read("a: 1", "yaml", prefix="APP_") == [Entry(1, "APP_a", b"1")]

    @pytest.mark.parametrize("count", [1, source.PREFIXED_KEYS_MAX + 1])
    def test_it_is_not_doubled(self, count: int) -> None:
        lines = "".join(f'{{"key": "app/{number}", "value": 1}}\n' for number in range(count))
        stdin = io.TextIOWrapper(io.BytesIO(lines.encode()), "utf-8")
        with pytest.raises(DoubledPrefix):
            next(Source("-", SourceOptions(prefix="app/"), stdin).entries())

    def test_one_section_may_have_its_name(self) -> None:
        found = read("app: {a: 1}\nb: 2", "yaml", prefix="app/", flatten=True)
        assert [entry.key for entry in found] == ["app/app/a", "app/b"]


class TestLines:
    def test_values_and_bytes(self) -> None:
        text = (
            '{"key": "a", "value": 1.50}\n\n'
            '{"key": "b", "valueBase64": "/w==", "contentType": "image/png", "version": 3}\n'
            '{"key": "c", "valueBase64": ""}\n'
        )
        assert read(text, "jsonl") == [
            Entry(1, "a", b"1.50"),
            Entry(3, "b", b"\xff", "image/png"),
            Entry(4, "c", b"", "application/octet-stream"),
        ]

    @pytest.mark.parametrize(
        "line",
        [
            "nope",
            '{"key": "cut',
            '{"key": "a", "value": 1',
            '{"key": "a",',
            "}",
            '{"value": 1}',
            '{"key": 5, "value": 1}',
            '{"key": "a"}',
            '{"key": "a", "value": 1, "valueBase64": ""}',
            '{"key": "a", "valueBase64": "?"}',
            '{"key": "a", "valueBase64": "", "contentType": 1}',
            '{"key": "a", "value": 1} x',
        ],
    )
    def test_an_invalid_line_does_not_stop_the_others(self, line: str) -> None:
        wrong, entry = read(f'{line}\n{{"key": "b", "value": 2}}\n', "jsonl")
        assert isinstance(wrong, InvalidEntry)
        assert (wrong.line, entry) == (1, Entry(2, "b", b"2"))

    @pytest.mark.parametrize("form", ["json", "jsonl"])
    @pytest.mark.parametrize("flags", [0, None])
    def test_a_consul_export_is_read(self, form: str, flags: int | None) -> None:
        values = {"port": "ODA4MA==", "empty": "", "name": "w6k=", "logo": "/wA="}
        dump = [{"key": key, "flags": flags, "value": value} for key, value in values.items()]
        port, empty, name, logo = entries(read(json.dumps(dump, indent="\t"), form))
        assert (port.key, port.raw, port.content_type) == ("port", b'"8080"', "application/json")
        assert (empty.raw, name.raw) == (b'""', '"é"'.encode())
        assert (logo.raw, logo.content_type) == (b"\xff\x00", "application/octet-stream")

    @pytest.mark.parametrize("indent", [None, 2])
    @pytest.mark.parametrize("form", ["json", "jsonl"])
    def test_etcdctl_output_is_read(self, form: str, indent: int | None) -> None:
        """The json format reads the output of `jq .kvs`."""
        pairs = {"YQ==": "aGVsbG8=", "w6k=": "eyJhIjogMX0=", "Yg==": "IDE="}
        notes: dict[str, object] = {"create_revision": 2, "mod_revision": 3, "version": 1}
        kvs = [{"key": key, "value": value} | notes for key, value in pairs.items()]
        kvs += [{"key": "ZW1wdHk="} | notes, {"key": "bA==", "lease": 7587} | notes]
        response = {"header": {"cluster_id": 1, "revision": 3}, "kvs": kvs, "count": 6}
        found = read(json.dumps(kvs if form == "json" else response, indent=indent), form)
        assert [entry[1:] for entry in found] == [
            ("a", b"hello", "application/octet-stream", False, False, False),
            ("é", b'{"a": 1}', "application/json", False, False, False),
            ("b", b" 1", "application/octet-stream", False, False, False),
            ("empty", b"", "application/octet-stream", False, False, False),
            ("l", b"", "application/octet-stream", True, False, False),
        ]

    def test_keys_without_values_would_become_empty(self) -> None:
        keys = [{"key": "YQ==", "mod_revision": 2}, {"key": "Yg==", "mod_revision": 3}]
        response = {"header": {"cluster_id": 1, "revision": 3}, "kvs": keys, "count": 2}
        assert "--keys-only" in error_of(json.dumps(response), "jsonl")

    def test_a_listing_that_etcdctl_cut_short_is_an_error(self) -> None:
        kvs = [{"key": "YQ==", "value": "MQ==", "mod_revision": 2}]
        response = {"header": {"cluster_id": 1, "revision": 3}, "kvs": kvs, "more": True}
        assert "without --limit" in error_of(json.dumps(response), "jsonl")

    def test_etcdctl_has_found_nothing(self) -> None:
        assert read('{"header": {"cluster_id": 1, "revision": 3}}', "jsonl") == []

    @pytest.mark.parametrize(
        ("members", "words"),
        [
            ('"value": 1, "ttlSeconds": 5', "keys with a TTL cannot be imported"),
            ('"value": 1, "ttl": "5s"', "keys with a TTL cannot be imported"),
            ('"valueBase64": "", "ttlSeconds": 5', "keys with a TTL cannot be imported"),
            ('"keyBase64": "/w==", "value": 1', "the key is not UTF-8"),
            ('"value": "YQ==", "mod_revision": 5', "Base64-encoded UTF-8 key"),
            ('"value": [NaN]', "JSON has no NaN"),
            ('"value": "a b", "flags": 0', "its value is not Base64"),
            ('"value": 8080, "flags": 0', "its value is not Base64"),
        ],
    )
    def test_unsupported_fields_are_rejected(self, members: str, words: str) -> None:
        [wrong] = read(f'{{"key": "a", {members}}}', "jsonl")
        assert isinstance(wrong, InvalidEntry)
        assert words in wrong.reason

    def test_extra_fields_of_api_items_are_ignored(self) -> None:
        """This covers the `KeyValue` and event fields of every release, and users' own fields."""
        members = {
            "type": "put",
            "revision": 7,
            "previous": None,
            "sizeBytes": 1,
            "createRevision": 1,
            "modRevision": 7,
            "version": 2,
            "comment": "ours",
        }
        line = json.dumps({"key": "a", "value": 1} | members)
        assert read(line, "jsonl") == [Entry(1, "a", b"1")]

    def test_a_line_without_an_end_is_bounded(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("kvorum.bulk.formats.json_files.LINE_CHARS_MAX", 100)
        with pytest.raises(ToolError, match="line 2: the entry is longer"):
            read('{"key": "b", "value": 2}\n' + "x" * 200, "jsonl")
        with pytest.raises(ToolError, match="line 2: the entry is longer"):
            read('{"key": "b", "value": 2}\n' + '{"key":\n' * 200, "jsonl")


ENTRIES = [{"key": "a", "value": {"b": [1, '}\\"']}}, {"key": "b", "value": [], "version": 3}]


class TestPrinted:
    """Input that was reformatted by `kvorum export | jq`."""

    @pytest.mark.parametrize("indent", [None, 0, 2, "\t"])
    @pytest.mark.parametrize("form", ["json", "jsonl"])
    def test_an_array(self, indent: int | str | None, form: str) -> None:
        found = read("\n" + json.dumps(ENTRIES, indent=indent), form)
        assert [json.loads(entry.raw) for entry in entries(found)] == [{"b": [1, '}\\"']}, []]

    @pytest.mark.parametrize("indent", [None, 0, 2, "\t"])
    def test_concatenated_objects_are_read_as_entries(self, indent: int | str | None) -> None:
        text = "\n".join(json.dumps(entry, indent=indent) for entry in ENTRIES)
        found = entries(read(text, "jsonl"))
        assert [json.loads(entry.raw) for entry in found] == [{"b": [1, '}\\"']}, []]
        assert found[0].line == 1

    def test_a_truncated_entry_does_not_stop_the_others(self) -> None:
        first, second = (json.dumps(entry, indent=2) for entry in ENTRIES)
        cut, entry = read(f"{first[:-4]}\n{second}", "jsonl")
        assert isinstance(cut, InvalidEntry)
        assert isinstance(entry, Entry)
        assert (cut.line, entry.key) == (1, "b")

    def test_an_empty_array_or_object(self) -> None:
        assert read("[\n]\n", "json") == read(" []", "jsonl") == read(" {} ", "json") == []

    @pytest.mark.parametrize(
        ("text", "content"),
        [
            ('{"a": 1}', Content.DOCUMENT),
            ('{"key": "a", "value": 1, "colour": 1}', Content.DOCUMENT),
            ('{"key": "a", "value": "b", "version": "2"}', Content.DOCUMENT),
            ('{"key": "a", "value": "b", "lease": "c"}\n', Content.DOCUMENT),
            ('{"key": "a", "value": 1, "version": 2}\n{"key"', Content.LINES),
            ('{"key": 1, "value": 1}', Content.DOCUMENT),
            ('{"key": "a"}', Content.DOCUMENT),
            ('{"key": "a"', Content.DOCUMENT),
            ("", Content.DOCUMENT),
            ('{"key": "a", "value": 1}\n', Content.EITHER),
            ('{"key": "a", "value": 1}\n{"key"', Content.LINES),
            ('{"key": "a", "valueBase64": ""}', Content.LINES),
            ('{"key": "a", "value": 1, "createRevision": 1}', Content.LINES),
            ('{"key": "a", "keyBase64": "/w==", "value": 1}', Content.LINES),
            ('{"key":"a","value":1}\n', Content.LINES),
            ('{"header": {"cluster_id": 1, "revision": 3}}', Content.LINES),
            ('{"header": {"title": "a"}, "kvs": []}', Content.DOCUMENT),
            ('{"key": "YQ==", "value": "", "mod_revision": 1}', Content.LINES),
        ],
    )
    def test_content_is_classified(self, text: str, content: Content) -> None:
        assert content_of(text) is content


def entries(found: list[Entry | InvalidEntry]) -> list[Entry]:
    assert not [one for one in found if isinstance(one, InvalidEntry)]
    return [one for one in found if isinstance(one, Entry)]


class TestEnv:
    def test_values_are_texts(self) -> None:
        text = "# settings\nA=1\n\nexport B='two words'\nC=\"x\\ny\"\nD=\n"
        assert read(text, "env") == [
            Entry(2, "A", b'"1"'),
            Entry(4, "B", b'"two words"'),
            Entry(5, "C", b'"x\\ny"'),
            Entry(6, "D", b'""'),
        ]

    @pytest.mark.parametrize(
        ("typed", "value"),
        [
            ("$HOME", "$HOME"),
            ("'${HOME}'", "${HOME}"),
            (r'"\${HOME} pa\$\$w"', "${HOME} pa$$w"),
            (r'"\`x\` \\$y \"z\" \n"', '`x` \\$y "z" \n'),
            (r'"\d+\s"', r"\d+\s"),
            (r"D:\new\archive", r"D:\new\archive"),
            (r"'D:\new\archive'", r"D:\new\archive"),
            (r'"D:\\new\\archive"', r"D:\new\archive"),
            (r"'it\'s \\$5'", r"it's \$5"),
            ('"x C=1"', "x C=1"),
            (" # B=2", ""),
        ],
    )
    def test_a_value_with_one_meaning_is_read(self, typed: str, value: str) -> None:
        assert json.loads(texts(f"A={typed}\n", "env")["A"]) == value

    @pytest.mark.parametrize(
        ("line", "words"),
        [
            *((f"B={typed}", "backslashes") for typed in (r'"D:\Shop\archive"', r'"C:\temp"')),
            *((f"B={typed}", "backslashes") for typed in (r'"C:\new"', r'".\reports"')),
            *((f"B={typed}", "backslashes") for typed in (r'"\\files\scans"', r"'\\files\scans'")),
            *((f"B={typed}", "has a variable") for typed in ("${A}/x", '"${A:-b}"')),
            ("export B=1 D=2", "has another assignment"),
            ("\ufeffA=2", "A is already set in line 1"),
            ("B=" + " " * 1001 + "x", "more than 1,000 spaces"),
            *((bad, "expected NAME=value") for bad in ('B="open', "'B=1", 'B="a"b', "B", "a b")),
        ],
        ids=lambda text: text[:20],
    )
    @pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
    def test_any_other_line_rejects_the_file(self, line: str, words: str, end: str) -> None:
        error = error_of(end.join(["A=1", "", line, "C=3"]), "env")
        assert "line 3: " in error
        assert words in error

    @pytest.mark.parametrize("width", [64, 76])
    @pytest.mark.parametrize("size", [64, 65])
    def test_wrapped_base64_needs_quotes(self, width: int, size: int) -> None:
        first, rest = textwrap.wrap(base64.b64encode(bytes(range(100, 100 + size))).decode(), width)
        error = error_of(f"A={first}\n{rest}\n", "env")
        assert "line 2: expected NAME=value, with closed quotes" in error
        assert texts(f'A="{first}\n{rest}"\n', "env") == {"A": json.dumps(f"{first}\n{rest}")}
        assert list(texts(f"A={first}\nURL=\nB={first}\nurl=\n", "env")) == ["A", "URL", "B", "url"]

    def test_a_byte_order_mark_is_kept_only_in_quotes(self) -> None:
        text = 'A=\'x\n\ufeffy\'\n\ufeff# B="\n\ufeffC="\n\ufeff"\n'
        values = {name: json.loads(raw) for name, raw in texts(text, "env").items()}
        assert values == {"A": "x\n\ufeffy", "C": "\n\ufeff"}

    def test_line_ends_of_windows_are_no_part_of_a_value(self) -> None:
        text = 'A=\'one\r\ntwo\'\r\nB="one\r\ntwo\\$"\r\nC="\\r\\n"\r\n'
        values = [msgspec.json.decode(entry.raw) for entry in entries(read(text, "env"))]
        assert values == ["one\ntwo", "one\ntwo$", "\r\n"]

    def test_carriage_returns_of_values_stay_as_release_0_4_0_wrote_them(self) -> None:
        text = "A='one\r\ntwo'\nB=1\n"
        assert read(text, "env") == [Entry(1, "A", b'"one\\r\\ntwo"'), Entry(3, "B", b'"1"')]

    def test_line_ends_of_both_kinds(self) -> None:
        text = 'A=1\r\nB="2"\n\r\nC=3\r\n'
        assert [one[:3] for one in entries(read(text, "env"))] == [
            (1, "A", b'"1"'),
            (2, "B", b'"2"'),
            (4, "C", b'"3"'),
        ]


def texts(text: str, form: str) -> dict[str, str]:
    return {entry.key: entry.raw.decode() for entry in entries(read(text, form))}


@pytest.mark.parametrize("form", ["json", "jsonl"])
def test_a_response_of_consuls_http_api_is_read(form: str) -> None:
    values = {"app/": None, "app/a": "MQ==", "app/b": "/w=="}
    pairs = [{"Key": key, "Flags": 0, "Value": values[key], "ModifyIndex": 1} for key in values]
    pairs[1]["Session"] = "adf4238a"
    assert read(json.dumps(pairs), form) == [
        Entry(0, "app/", b'""'),
        Entry(0, "app/a", b'"1"', had_lease=True),
        Entry(0, "app/b", b"\xff", "application/octet-stream"),
    ]
    assert content_of(json.dumps(pairs[1])) is Content.LINES


class TestYaml:
    @pytest.mark.parametrize("word", ["no", "on", "1:30", "010", "1_000", "2026-01-31", ".inf"])
    def test_the_surprises_of_version_1_1_are_strings(self, word: str) -> None:
        assert texts(f"{word}: {word}", "yaml") == {word: f'"{word}"'}

    def test_values(self) -> None:
        text = "a: [1.10, .5, 0x1F, True, ~, '1', !!str 2]\nb:\nc: |\n  x\n  y\n80: {d: []}\n---\n"
        assert read(text, "yaml") == [
            Entry(1, "a", b'[1.10,0.5,31,true,null,"1","2"]'),
            Entry(2, "b", b"null"),
            Entry(3, "c", b'"x\\ny\\n"'),
            Entry(6, "80", b'{"d":[]}'),
        ]

    def test_one_of_several_documents_can_be_chosen(self) -> None:
        def document(number: int | None) -> list[Entry | InvalidEntry]:
            text = "---\n- !custom {x: 1}\n---\nb: 2\n---\nc: 3\n"
            return read(text, "yaml", document=number)

        assert (document(2), document(3)) == ([Entry(4, "b", b"2")], [Entry(6, "c", b"3")])
        with pytest.raises(ToolError, match="Choose one with --document N"):
            document(None)
        with pytest.raises(ToolError, match="there is no document 4: the file has 3"):
            document(4)

    def test_aliases_and_merges(self) -> None:
        text = "a: &a {x: 1, y: 1}\nb: &b {x: 2, z: 2}\nc: {y: 3, <<: [*a, *b]}\n"
        assert json.loads(texts(text, "yaml")["c"]) == {"x": 1, "y": 3, "z": 2}

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("a: 1\na: 2", "line 2: a is already set in line 1"),
            ("a: 1\n---\nb: 2", "line 3: expected one document"),
            ("- a", "line 1: expected one document with a mapping"),
            ("a: 1\nb: [", "line 3: "),
            ("a: \x00", "line 1: "),
            ("a:\n\tb: 1", "line 2: indent with spaces"),
            ("a: {{ x }}", "a key must be text"),
            ("a: {<<: 1}", "line 1: Expected `object | array`"),
            ("a: &a [*a]", "undefined or recursive"),
            ("a: !!python/name:os.getcwd", "the tag is not supported"),
            ("a: " + "[" * 5000 + "]" * 5000, "line 1: "),
            (
                "a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(99)),
                "aliases expand to over",
            ),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_errors(self, text: str, words: str) -> None:
        assert words in error_of(text, "yaml")

    def test_a_small_file_cannot_expand_to_many_keys(self) -> None:
        levels = [f"k{n + 1}: &k{n + 1} {{a: *k{n}, b: *k{n}}}\n" for n in range(17)]
        assert "aliases expand" in error_of("k0: &k0 1\n" + "".join(levels), "yaml", flatten=True)


class TestToml:
    def test_values(self) -> None:
        text = 'a = 1.10\n"b c" = 2026-01-31\nd = {\n  e = 1,\n}\n\n[db.main]\nport = 5432\n'
        assert texts(text, "toml") == {
            "a": "1.10",
            "b c": '"2026-01-31"',
            "d": '{"e":1}',
            "db": '{"main":{"port":5432}}',
        }

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("a = 1\na = 2\n", "line 2"),
            ("a = 1\nbad = [nan]", "bad contains inf or nan"),
            (".".join("a" * 10_000) + " = 1", "nested too deeply"),
        ],
        ids=["repeated", "nan", "deep"],
    )
    def test_errors(self, text: str, words: str) -> None:
        assert words in error_of(text, "toml")


KEYS = st.text(min_size=1).filter(lambda key: not key.startswith(LOCK_PREFIXES))
"""Keys that can be imported. Hypothesis also draws the constants of the code, such as these."""
JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=5,
)


def item(key: str, raw: bytes, content_type: str = "application/json", lease: str = "") -> KeyValue:
    return KeyValue(key, raw, 1, 1, 1, lease, content_type)


def there_and_back(items: list[KeyValue], form: str) -> list[tuple[str, bytes, str]]:
    found = read("".join(lines_of(items, form)), form)
    entries = [entry for entry in found if isinstance(entry, Entry)]
    assert len(entries) == len(found)
    return [(entry.key, entry.raw, entry.content_type) for entry in entries]


class TestThereAndBack:
    @pytest.mark.parametrize("form", ["json", "jsonl"])
    def test_multi_line_json_keeps_its_bytes(self, form: str) -> None:
        raw = b'{\r\n\t"a": 1.50,\n\n  "b": "\\u00e9"\n}'
        assert there_and_back([item("a", raw)], form) == [("a", raw, "application/json")]

    def test_an_edit_of_an_exported_value_wins_over_its_layout(self) -> None:
        [line] = lines_of([item("a", b"[\n1]")], "jsonl")
        assert read(line.replace("[1]", "[2]"), "jsonl") == [Entry(1, "a", b"[2]")]

    @given(st.dictionaries(KEYS, JSON_VALUES))
    def test_json(self, pairs: dict[str, object]) -> None:
        items = [item(key, json.dumps(value).encode()) for key, value in pairs.items()]
        for form in ("json", "jsonl"):
            expected = [(one.key, one.raw, one.content_type) for one in items]
            assert there_and_back(items, form) == expected

    @given(st.lists(st.tuples(KEYS, st.binary(), st.sampled_from(["a/b", "x/y"]))))
    def test_bytes_as_json_lines(self, given_: list[tuple[str, bytes, str]]) -> None:
        items = [item(*one) for one in given_]
        assert there_and_back(items, "jsonl") == given_

    @given(
        st.lists(
            st.text(st.characters(exclude_categories=["Cs"]))
            | st.lists(st.sampled_from([*"\r\n\\'\"$`nr{} #=~!\ufeff", "${A}", "C:"])).map("".join),
            max_size=30,
        )
    )
    def test_all_three_readers_read_what_an_env_export_accepts(self, values: list[str]) -> None:
        accepted, text = {}, ""
        for number, value in enumerate(values):
            with suppress(ToolError):
                text += "".join(lines_of([item(f"N{number}", msgspec.json.encode(value))], "env"))
                accepted[f"N{number}"] = value
        assert {key: json.loads(raw) for key, raw in texts(text, "env").items()} == accepted
        assert dotenv_values(stream=io.StringIO(text, newline=None)) == accepted
        script = text + "".join(f"printf '%s\\0' \"${name}\"\n" for name in accepted)
        printed = subprocess.run(["sh"], input=script.encode(), capture_output=True, check=True)
        assert printed.stdout.decode().split("\0")[:-1] == list(accepted.values())

    @pytest.mark.parametrize(
        "value", ["C:\\new", "it's", "a $HOME `b`", 'it\'s "so"', "two\nlines", "\\", r"\d$"]
    )
    def test_an_env_export_accepts_usual_values(self, value: str) -> None:
        one = item("N", msgspec.json.encode(value))
        assert there_and_back([one], "env") == [(one.key, one.raw, one.content_type)]

    @pytest.mark.parametrize(
        ("value", "written"),
        [(r"it's D:\Shop", r'''"it's D:\Shop"'''), ("it's", '"it\'s"'), (r"C:\new", r"'C:\new'")],
    )
    def test_an_env_value_has_no_escapes_if_it_needs_none(self, value: str, written: str) -> None:
        one = item("N", msgspec.json.encode(value))
        assert (env_line(one), env_warning(one)) == (f"N={written}\n", "")

    @pytest.mark.parametrize("value", [r"\\srv\share", "D:\\", r"it's\new", 'it\'s "so"'])
    def test_an_env_value_with_escapes_has_a_warning(self, value: str) -> None:
        assert "Node.js" in env_warning(item("N", msgspec.json.encode(value)))


class TestWhatAFormatCannotSay:
    def test_json_has_no_binary_values(self) -> None:
        with pytest.raises(ToolError, match="a cannot be written as json: its value is binary"):
            list(lines_of([item("a", b"\xff", "image/png")], "json"))

    def test_env_names_each_key_and_writes_no_line(self) -> None:
        values = {"a/b": "1", "RANDOM": "a[$(id)]", "B": "it's $5", "C": "${x}", "D": "\r"}
        items = [item(key, msgspec.json.encode(value)) for key, value in values.items()]
        items += [item("E", b"\xff", "image/png"), item("F", b'"%b"' % (b" " * 1001))]
        with pytest.raises(ToolError, match="Use --format json") as caught:
            next(lines_of([item("GOOD", b"1"), *items], "env"))
        assert all(f" {each.key} (" in str(caught.value) for each in items)

    def test_other_json_values_are_written_as_text(self) -> None:
        assert list(lines_of([item("A", b'{"b": 1}')], "env")) == ["A='{\"b\": 1}'\n"]


def test_only_a_line_without_a_value_deletes_its_key() -> None:
    fields = ['"delete":true', '"delete":true,"value":1', '"delete":"false"']
    deleted, written, invalid = read("".join(f'{{"key":"a",{f}}}\n' for f in fields), "jsonl")
    assert (deleted, written) == (Entry(1, "a", b"", is_delete=True), Entry(2, "a", b"1"))
    assert isinstance(invalid, InvalidEntry)


@pytest.mark.parametrize("form", ["json", "jsonl"])
def test_an_array_that_can_be_base64_or_text_is_rejected(form: str) -> None:
    pairs: list[dict[str, object]] = [{"key": "a", "value": "MTAw"}, {"key": "b", "value": ""}]
    assert "every value can be Base64" in error_of(json.dumps(pairs), form)
    for other in ("a b", 5):
        text = json.dumps([*pairs, {"key": "c", "value": other}])
        assert read(text, form)[0] == Entry(0, "a", b'"MTAw"')


def test_a_json_export_has_no_value_that_an_import_rejects() -> None:
    items = [KeyValue("a", b'[{"x": 1, "x": 2}]', 1, 1, 1)]
    with pytest.raises(ToolError, match=r"a cannot be written as json: .* Use --format jsonl"):
        list(lines_of(items, "json"))
    assert read("".join(lines_of(items, "jsonl")), "jsonl") == [Entry(1, "a", items[0].raw)]


def test_the_advice_for_an_exported_carriage_return_restores_it() -> None:
    assert "write the character itself" in error_of('A="a\\rb"\n', "env")
    assert read('A="a\rb"\n', "env") == [Entry(1, "A", b'"a\\rb"')]


def test_an_exported_json_file_has_a_higher_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "a.json"
    path.write_text("".join(lines_of([KeyValue("a", b"1" * 2000, 1, 1, 1)], "json")))
    monkeypatch.setattr(source, "JSON_BYTES_MAX", 1024)
    assert len(list(Source(str(path), SourceOptions(), sys.stdin).entries())) == 1
    monkeypatch.setattr(source, "EXPORT_BYTES_MAX", 1536)
    with pytest.raises(ToolError, match=r"larger than the limit of 1\.5 KiB"):
        Source(str(path), SourceOptions(), sys.stdin).keep()
