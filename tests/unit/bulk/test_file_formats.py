"""Reading and writing the import and export formats."""

import io
import json
import subprocess
import sys

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.bulk.readers import (
    Content,
    Entry,
    InvalidEntry,
    Unreadable,
    content_of,
    format_of,
    read_entries,
)
from kvorum.bulk.writers import lines_of
from kvorum.client.model import KeyValue
from kvorum.util.reporting import ToolError


def read(text: str, form: str) -> list[Entry | InvalidEntry]:
    return list(read_entries(io.StringIO(text), form))


@pytest.mark.parametrize(
    ("name", "form"),
    [
        ("a.json", "json"),
        ("a.JSON", "json"),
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
            Entry(2, "a", b"1"),
            Entry(3, "b", b'{"c": [1.50, null]}'),
            Entry(5, "d", b'"x\\ny"'),
        ]

    @pytest.mark.parametrize(
        ("text", "line", "words"),
        [
            ("", 1, "expected {, found end"),
            ("[1] 2", 1, "unexpected text after the array"),
            ('[\n{"key": "a", "value": 1}', 2, "expected , or ], found end"),
            ('{"a": 1,\n}', 2, "expected a key in quotes"),
            ('{"a" 1}', 1, "expected :, found 1"),
            ('{"a": 1\n "b": 2}', 2, 'expected , or }, found "'),
            ('{"a":\n\n nope}', 3, "invalid JSON"),
            ('{"a":\n {"b": \n1,}}', 3, "invalid JSON"),
            ('{"a": NaN}', 1, "invalid JSON"),
            ('{"a": 1', 1, "found end"),
            ('{"a": 1}\n{}', 2, "unexpected text after the object"),
        ],
    )
    def test_invalid_top_level_values_are_rejected_with_their_line(
        self, text: str, line: int, words: str
    ) -> None:
        with pytest.raises(Unreadable) as caught:
            read(text, "json")
        assert caught.value.line == line
        assert words in str(caught.value)

    def test_deep_nesting_is_rejected(self) -> None:
        with pytest.raises(Unreadable):
            read('{"a": ' + "[" * 100_000 + "]" * 100_000 + "}", "json")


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
    def test_a_consul_export_is_read(self, form: str) -> None:
        values = {"port": "ODA4MA==", "empty": "", "name": "w6k=", "logo": "/wA="}
        dump = [{"key": key, "flags": 0, "value": value} for key, value in values.items()]
        port, empty, name, logo = entries(read(json.dumps(dump, indent="\t"), form))
        assert (port.key, port.raw, port.content_type) == ("port", b'"8080"', "application/json")
        assert (empty.raw, name.raw) == (b'""', '"é"'.encode())
        assert (logo.raw, logo.content_type) == (b"\xff\x00", "application/octet-stream")

    @pytest.mark.parametrize("indent", [None, 2])
    @pytest.mark.parametrize("form", ["json", "jsonl"])
    def test_etcdctl_output_is_read(self, form: str, indent: int | None) -> None:
        """The json format reads the output of `jq .kvs`."""
        pairs = {"YQ==": "aGVsbG8=", "w6k=": "eyJhIjogMX0=", "Yg==": "IDE=", "/w==": "MQ=="}
        notes: dict[str, object] = {"create_revision": 2, "mod_revision": 3, "version": 1}
        kvs = [{"key": key, "value": value} | notes for key, value in pairs.items()]
        kvs += [{"key": "ZW1wdHk="} | notes, {"key": "bA==", "lease": 7587} | notes]
        response = {"header": {"cluster_id": 1, "revision": 3}, "kvs": kvs, "count": 6}
        found = read(json.dumps(kvs if form == "json" else response, indent=indent), form)
        wrong = found.pop(3)
        assert isinstance(wrong, InvalidEntry)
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
        [wrong] = read(json.dumps(response), "jsonl")
        assert isinstance(wrong, InvalidEntry)
        assert "--keys-only" in wrong.reason

    def test_a_listing_that_etcdctl_cut_short_is_an_error(self) -> None:
        kvs = [{"key": "YQ==", "value": "MQ==", "mod_revision": 2}]
        response = {"header": {"cluster_id": 1, "revision": 3}, "kvs": kvs, "more": True}
        [entry, error] = read(json.dumps(response), "jsonl")
        assert isinstance(entry, Entry)
        assert isinstance(error, InvalidEntry)
        assert "without --limit" in error.reason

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
        monkeypatch.setattr("kvorum.bulk.readers.LINE_CHARS_MAX", 100)
        with pytest.raises(Unreadable, match="line 2: the entry is longer"):
            read('{"key": "b", "value": 2}\n' + "x" * 200, "jsonl")
        with pytest.raises(Unreadable, match="line 2: the entry is longer"):
            read('{"key": "b", "value": 2}\n' + '{"key":\n' * 200, "jsonl")


ENTRIES = [{"key": "a", "value": {"b": [1, '}\\"']}}, {"key": "b", "value": [], "version": 3}]


class TestPrinted:
    """Input that was reformatted by `kvorum export | jq`."""

    @pytest.mark.parametrize("indent", [None, 0, 2, "\t"])
    @pytest.mark.parametrize("form", ["json", "jsonl"])
    def test_an_array(self, indent: int | str | None, form: str) -> None:
        found = read("\n" + json.dumps(ENTRIES, indent=indent), form)
        assert [json.loads(entry.raw) for entry in entries(found)] == [{"b": [1, '}\\"']}, []]
        assert entries(found)[0].line == (2 if indent is None else 3)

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
            ('{"a": 1}', Content.KEYS),
            ('{"key": "a", "value": 1, "colour": 1}', Content.KEYS),
            ('{"key": "a", "value": "b", "version": "2"}', Content.KEYS),
            ('{"key": "a", "value": "b", "lease": "c"}\n', Content.KEYS),
            ('{"key": "a", "value": 1, "version": 2}\n{"key"', Content.ENTRIES),
            ('{"key": 1, "value": 1}', Content.KEYS),
            ('{"key": "a"}', Content.KEYS),
            ('{"key": "a"', Content.KEYS),
            ("", Content.KEYS),
            ('{"key": "a", "value": 1}\n', Content.EITHER),
            ('{"key": "a", "value": 1}\n{"key"', Content.ENTRIES),
            ('{"key": "a", "valueBase64": ""}', Content.ENTRIES),
            ('{"key": "a", "value": 1, "createRevision": 1}', Content.ENTRIES),
            ('{"key": "a", "keyBase64": "/w==", "value": 1}', Content.ENTRIES),
            ('{"isLeader": true, "leaderId": "a", "items": []}', Content.RESPONSE),
            ('{"header": {"cluster_id": 1, "revision": 3}}', Content.ENTRIES),
            ('{"header": {"title": "a"}, "kvs": []}', Content.KEYS),
            ('{"key": "YQ==", "value": "", "mod_revision": 1}', Content.ENTRIES),
        ],
    )
    def test_content_is_classified(self, text: str, content: Content) -> None:
        assert content_of(text) is content


@pytest.mark.parametrize(
    "text",
    [
        '\n// first\n{"a": 1}',
        '{\n/* before a key */ "a": 1}',
        '{"a":\n1 // after a value\n}',
        '{"a": {"b": [1,\n# nested\n2]}}',
        '{"a": 1}\n// last',
        '[\n// in an array\n{"key": "a", "value": 1}]',
    ],
)
def test_a_comment_in_json_is_named(text: str) -> None:
    with pytest.raises(Unreadable, match="line 2: JSON does not allow comments"):
        read(text, "json")


def test_a_comment_in_json_lines_is_named_but_a_url_is_not() -> None:
    comment, url = read('{"key": "a", "value": 1} // one\n{"key": "http://a"?}', "jsonl")
    assert "comments" in comment[1]
    assert "comments" not in url[1]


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

    def test_nothing_is_interpolated(self) -> None:
        assert read("A=${HOME}\n", "env") == [Entry(1, "A", b'"${HOME}"')]

    def test_double_quotes_are_read_as_by_a_shell(self) -> None:
        text = 'A="pa\\$\\$w"\nexport B = "\\`x\\` \\\\$y \\"z\\" \\n"\nC="\\x"\n'
        values = [msgspec.json.decode(entry.raw) for entry in entries(read(text, "env"))]
        assert values == ["pa$$w", '`x` \\$y "z" \n', "\\x"]

    def test_line_ends_of_windows_are_no_part_of_a_value(self) -> None:
        text = 'A=\'one\r\ntwo\'\r\nB="one\r\ntwo\\$"\r\nC="\\r\\n"\r\nwhat is this\r\n'
        *found, wrong = read(text, "env")
        values = [msgspec.json.decode(entry.raw) for entry in entries(found)]
        assert values == ["one\ntwo", "one\ntwo$", "\r\n"]
        assert (wrong.line, isinstance(wrong, InvalidEntry)) == (6, True)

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

    def test_wrong_lines(self) -> None:
        wrong, entry, bare = read("what is this\nB=2\nC\n", "env")
        assert isinstance(wrong, InvalidEntry)
        assert isinstance(bare, InvalidEntry)
        assert (wrong.line, entry, bare.line) == (1, Entry(2, "B", b'"2"'), 3)

    @pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
    @pytest.mark.parametrize("bad", ['B="open', "B='open", 'B="C:\\"', "'B=1", 'B="a"b'])
    def test_an_unclosed_quote_costs_only_its_line(self, bad: str, end: str) -> None:
        text = end.join(["A=1", "", bad, "C=3", 'D="4"', "E='5'", "F=6"])
        found = list(read_entries(io.StringIO(text, newline=""), "env"))
        assert [(one.line, one.key if isinstance(one, Entry) else "") for one in found] == [
            *((1, "A"), (3, ""), (4, "C"), (5, "D"), (6, "E"), (7, "F"))
        ]

    @pytest.mark.parametrize(
        ("text", "warning"),
        [
            ('A="open\nSIZE=5"', "1: SIZE=… is part of the value of A"),
            ('A="open\nCOLOUR="#fff"', "1: COLOUR=… is part of the value of A"),
            ("export A=1 B=2", "1: B=… is part of the value of A"),
            ("A=1\n\ufeffA=2", "2: A replaces the value in line 1"),
            ('A="-----BEGIN\nYWI=\nYQ==\n-----END"\nB="x C=1"\nD=1 # E=2', ""),
        ],
    )
    def test_an_assignment_without_effect_causes_a_warning(self, text: str, warning: str) -> None:
        output: list[str] = []
        list(
            read_entries(io.StringIO(text), "env", lambda at, what: output.append(f"{at}: {what}"))
        )
        assert "".join(output).partition(";")[0] == warning


def texts(text: str, form: str) -> dict[str, str]:
    return {entry.key: entry.raw.decode() for entry in entries(read(text, form))}


@pytest.mark.parametrize("form", ["json", "jsonl"])
def test_a_response_of_consuls_http_api_is_read(form: str) -> None:
    values = {"app/": None, "app/a": "MQ==", "app/b": "/w=="}
    pairs = [{"Key": key, "Flags": 0, "Value": values[key], "ModifyIndex": 1} for key in values]
    assert read(json.dumps(pairs), form) == [
        Entry(1, "app/", b'""'),
        Entry(1, "app/a", b'"1"'),
        Entry(1, "app/b", b"\xff", "application/octet-stream"),
    ]
    assert content_of(json.dumps(pairs[1])) is Content.ENTRIES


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

    @pytest.mark.parametrize(
        ("value", "warning"),
        [
            ("no", "no is stored as text, as in YAML 1.2, but PyYAML reads it as a boolean"),
            ("[0644]", "0644 is stored as text, as in YAML 1.2, but PyYAML reads it as a number"),
            ("12e3", "12e3 is stored as a number, as in YAML 1.2, but PyYAML reads it as text"),
            *((same, "") for same in ("'no'", "false", "1.5e+3", "0x1F", "2026-01-31", "", "~")),
        ],
    )
    def test_a_value_that_pyyaml_reads_differently_is_reported(
        self, value: str, warning: str
    ) -> None:
        output: list[str] = []
        list(read_entries(io.StringIO(f"on: {value}"), "yaml", lambda _, text: output.append(text)))
        assert [text.partition(". ")[0] for text in output] == [warning] * bool(warning)

    @pytest.mark.parametrize("end", ["\n", "\r\n"])
    @pytest.mark.parametrize("blank", ["\t", " \t ", "\t# note"])
    def test_a_blank_line_may_have_a_tab(self, blank: str, end: str) -> None:
        block = ["make: |", "  all:", "  \t# kept", "  \t", "  \tcc"]
        lines = [blank, "ключ: " + "я" * 40, blank, *block, "db:", "  a: 1", blank, "  b: 2", blank]
        found = {key: json.loads(raw) for key, raw in texts(end.join(lines), "yaml").items()}
        make = "all:\n\t# kept\n\t\n\tcc\n"
        assert found == {"ключ": "я" * 40, "make": make, "db": {"a": 1, "b": 2}}

    def test_one_of_several_documents_can_be_chosen(self) -> None:
        def document(number: int | None) -> list[Entry | InvalidEntry]:
            text = "---\n- !custom {x: 1}\n---\nb: 2\n---\nc: 3\n"
            return list(read_entries(io.StringIO(text), "yaml", document=number))

        assert (document(2), document(3)) == ([Entry(4, "b", b"2")], [Entry(6, "c", b"3")])
        with pytest.raises(Unreadable, match="Choose one with --document N"):
            document(None)
        with pytest.raises(Unreadable, match="there is no document 4: the file has 3"):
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
            ("a: !!python/name:os.getcwd", "the tag python/name:os.getcwd is not supported"),
            ("a: " + "[" * 5000 + "]" * 5000, "line 1: "),
            (
                "a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(99)),
                "aliases expand to over 16 MiB",
            ),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_errors(self, text: str, words: str) -> None:
        with pytest.raises(Unreadable) as caught:
            read(text, "yaml")
        assert words in str(caught.value)

    def test_without_pyyaml(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setitem(sys.modules, "yaml", None)
        with pytest.raises(ToolError, match="pip install pyyaml"):
            read("a: 1", "yaml")


class TestToml:
    def test_values(self) -> None:
        text = 'a = 1.10\n"b c" = 2026-01-31\nbad = [nan]\n\n[db.main]\nport = 5432\n'
        found = read(text, "toml")
        assert found.pop(2) == InvalidEntry(3, "bad contains inf or nan, which JSON lacks")
        assert found == [
            Entry(1, "a", b"1.10"),
            Entry(2, "b c", b'"2026-01-31"'),
            Entry(5, "db", b'{"main":{"port":5432}}'),
        ]

    def test_a_syntax_error_has_its_line(self) -> None:
        with pytest.raises(Unreadable, match="line 2: "):
            read("a = 1\na = 2\nb = 3\n", "toml")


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

    @given(st.lists(st.tuples(st.text(min_size=1), JSON_VALUES)))
    def test_json(self, pairs: list[tuple[str, object]]) -> None:
        items = [item(key, json.dumps(value).encode()) for key, value in pairs]
        for form in ("json", "jsonl"):
            expected = [(one.key, one.raw, one.content_type) for one in items]
            assert there_and_back(items, form) == expected

    @given(st.lists(st.tuples(st.text(min_size=1), st.binary(), st.sampled_from(["a/b", "x/y"]))))
    def test_bytes_as_json_lines(self, given_: list[tuple[str, bytes, str]]) -> None:
        items = [item(*one) for one in given_]
        assert there_and_back(items, "jsonl") == given_

    @given(
        st.lists(
            st.text(st.characters(exclude_categories=["Cs"]))
            | st.text(st.sampled_from("\r\n\\'\"$`r"))
        )
    )
    def test_texts_as_env(self, texts: list[str]) -> None:
        items = [item(f"N{at}", msgspec.json.encode(text)) for at, text in enumerate(texts)]
        assert there_and_back(items, "env") == [
            (one.key, one.raw, one.content_type) for one in items
        ]


@pytest.mark.parametrize(
    "text",
    ["C:\\new", "it's", "a $HOME `b`", 'say "hi"', 'it\'s "so"', "two\nlines", "\\", "it's\n\\"],
)
def test_a_shell_reads_what_was_written(text: str) -> None:
    [line] = lines_of([item("N", msgspec.json.encode(text))], "env")
    script = f'{line}printf %s "$N"'
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout == text


def test_a_carriage_return_survives_editors() -> None:
    assert list(lines_of([item("N", b'"a\\r\\nb"')], "env")) == ['N="a\\r\nb"\n']


class TestWhatAFormatCannotSay:
    @pytest.mark.parametrize(
        ("one", "form", "words"),
        [
            (
                item("a", b"\xff", "image/png"),
                "json",
                "a cannot be written as json: its value is binary",
            ),
            (item("A", b"\xff", "image/png"), "env", "A cannot be written as env: its value is"),
            (
                item("a/b", b"1"),
                "env",
                "a/b cannot be written as env: it is not a valid variable name",
            ),
        ],
    )
    def test_the_error_names_the_key(self, one: KeyValue, form: str, words: str) -> None:
        with pytest.raises(ToolError) as caught:
            list(lines_of([one], form))
        assert str(caught.value).startswith(words)

    def test_other_json_values_are_written_as_text(self) -> None:
        assert list(lines_of([item("A", b'{"b": 1}')], "env")) == ["A='{\"b\": 1}'\n"]


def test_only_a_line_without_a_value_deletes_its_key() -> None:
    fields = ['"delete":true', '"delete":true,"value":1', '"delete":"false"']
    deleted, written, invalid = read("".join(f'{{"key":"a",{f}}}\n' for f in fields), "jsonl")
    assert (deleted, written) == (Entry(1, "a", b"", is_delete=True), Entry(2, "a", b"1"))
    assert isinstance(invalid, InvalidEntry)
