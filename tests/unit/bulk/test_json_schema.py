"""Validating keys with a JSON Schema: conversions, wording, and the files that are refused."""

import json
import math
from pathlib import Path
from typing import Any

import pytest

from kvorum.bulk.settings_types.documents import Document, InvalidSettings, json_text
from kvorum.bulk.settings_types.json_schema import SCHEMA_BYTES_MAX, Schema
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption

INTEGER = {"type": "integer"}
TEXT = {"type": "string"}
NULL = {"type": "null"}
DRAFT_4 = "http://json-schema.org/draft-04/schema#"
DRAFT_7 = "http://json-schema.org/draft-07/schema#"
CACHE = {"type": "object", "properties": {"size": INTEGER}, "additionalProperties": False}


def document_of(values: dict[str, str]) -> Document:
    items = [KeyValue(f"app/{name}", raw.encode(), 1, 1, 1) for name, raw in values.items()]
    return Document("app/", items)


def schema_of(folder: Path, contents: Any) -> Schema:
    (path := folder / "schema.json").write_text(json.dumps(contents))
    return Schema(path)


def problems_of(folder: Path, contents: Any, values: dict[str, str]) -> list[Remark]:
    with pytest.raises(InvalidSettings) as raised:
        schema_of(folder, contents).validate(document_of(values))
    return raised.value.problems


def tagged(tag: str, **properties: Any) -> dict[str, Any]:
    return {"properties": {"kind": {"const": tag}, **properties}}


@pytest.mark.parametrize(
    ("rule", "stored", "converted"),
    [
        (INTEGER, '"50"', "50"),
        ({"type": "number"}, '"12.50"', "12.50"),
        ({"type": "number"}, '".5"', "0.5"),
        ({"type": "boolean"}, '"off\\n"', "false"),
        (TEXT, "12.50", '"12.50"'),
        (TEXT, "true", '"true"'),
        ({"type": ["string", "integer"]}, '"50"', '"50"'),
        ({"enum": [1, 2]}, '"2"', "2"),
        ({"anyOf": [{"type": "null"}, INTEGER]}, '"7"', "7"),
        ({"items": INTEGER}, '["1",2]', "[1,2]"),
        (
            {"oneOf": [tagged("a", port=INTEGER), tagged("b", port=TEXT, n=INTEGER)]},
            '{"kind":"b","port":"80","n":"5"}',
            '{"kind":"b","port":"80","n":5}',
        ),
        ({}, "0.12345678901234567890123", "0.12345678901234567890123"),
        ({"enum": [True, 2]}, "1", "true"),
        ({"type": "number", "multipleOf": 0.01}, '"19.99"', "19.99"),
        ({**TEXT, "pattern": "^\\p{L}+$"}, "true", '"true"'),
    ],
)
def test_scalars_are_converted_as_the_schema_asks(
    tmp_path: Path, rule: Any, stored: str, converted: str
) -> None:
    document = document_of({"x": stored})
    schema_of(tmp_path, {"properties": {"x": rule}}).validate(document)
    assert json_text(document.settings["x"]) == converted


@pytest.mark.parametrize(
    ("rule", "stored", "text"),
    [
        (INTEGER, '"hunter2"', 'x does not match the schema\'s rule type: "integer"'),
        ({"type": "number"}, '"nan"', 'x does not match the schema\'s rule type: "number"'),
        ({**INTEGER, "maximum": 9}, '"50"', "x does not match the schema's rule maximum: 9"),
        ({"pattern": "^[a-z$]+$"}, '"abc\\n"', "x does not match the schema's rule pattern"),
        ({"pattern": "^\\d$"}, '"\u0663"', "x does not match the schema's rule pattern"),
        ({"format": "uri"}, '"no uri"', 'x does not match the schema\'s rule format: "uri"'),
        ({"format": "ipv4"}, '"1.2.3"', 'x does not match the schema\'s rule format: "ipv4"'),
        (
            {"additionalProperties": False},
            '{"hunter2":1}',
            "x does not match the schema's rule additionalProperties",
        ),
        (
            {"additionalProperties": INTEGER},
            '{"hunter2":[]}',
            'x has a member that does not match the schema\'s rule type: "integer"',
        ),
        ({"format": "email"}, '"ops@"', 'x does not match the schema\'s rule format: "email"'),
        (False, '"hunter2"', "x does not match the schema, which forbids it"),
        (
            {"maximum": 0.1},
            "0.10000000000000000001",
            "x does not match the schema's rule maximum: 0.1",
        ),
        (
            {"anyOf": [False, INTEGER, NULL]},
            '"hunter2"',
            'x does not match the schema\'s rule type: ["integer", "null"]',
        ),
        (
            {"propertyNames": False},
            '{"hunter2":1}',
            "x does not match the schema's rule propertyNames",
        ),
        (
            {"anyOf": [CACHE, NULL]},
            '{"hunter2":1}',
            "x does not match the schema's rule additionalProperties",
        ),
        ({}, '"\\ud800"', "x is not UTF-8 text"),
        ({}, "[" * 101 + "]" * 101, "x is nested more than 100 levels deep"),
    ],
)
def test_a_problem_names_only_a_key_and_a_rule(
    tmp_path: Path, rule: Any, stored: str, text: str
) -> None:
    problems = problems_of(tmp_path, {"properties": {"x": rule}}, {"x": stored})
    assert problems == [Remark("app/x", text)]


def test_missing_and_unknown_keys_are_named(tmp_path: Path) -> None:
    rule = {"required": ["host"], "properties": {"host": TEXT}, "additionalProperties": False}
    problems = problems_of(tmp_path, {"properties": {"db": rule}}, {"db/hots": '"a"'})
    assert problems == [
        Remark("app/db/host", "db/host is missing"),
        Remark("app/db/hots", "db/hots does not match the schema's rule additionalProperties"),
    ]


@pytest.mark.parametrize(
    "rule",
    [
        {"anyOf": [CACHE, NULL]},
        {"oneOf": [{"const": None}, {"anyOf": [TEXT, False]}, {"anyOf": [CACHE, INTEGER]}]},
        {"anyOf": [CACHE | {"required": ["host"]}, CACHE | {"required": ["socket"]}]},
        {"oneOf": [tagged("a", size={"const": 1}), CACHE]},
    ],
)
def test_a_typo_within_alternatives_is_named(tmp_path: Path, rule: Any) -> None:
    values = {"cache/size": '"5"', "cache/szie": "5"}
    assert problems_of(tmp_path, {"properties": {"cache": rule}}, values) == [
        Remark("app/cache/szie", "cache/szie does not match the schema's rule additionalProperties")
    ]


@pytest.mark.parametrize("draft", [DRAFT_4, DRAFT_7, "https://json-schema.org/schema#"])
def test_every_draft_checks_the_same_formats_and_no_content(tmp_path: Path, draft: str) -> None:
    checked = ["date", "date-time", "email", "hostname", "ipv4", "ipv6", "regex", "uri", "uuid"]
    rules = {name: {"format": name} for name in [*checked, "duration", "time"]}
    rules["content"] = {"contentEncoding": "base64", "contentMediaType": "application/json"}
    contents = {"$schema": draft, "properties": rules}
    problems = problems_of(tmp_path, contents, dict.fromkeys(rules, '"("'))
    assert sorted(each.key.removeprefix("app/") for each in problems) == checked


def test_a_reference_never_reads_a_file(tmp_path: Path) -> None:
    (other := tmp_path / "other.json").write_text("{}")
    with pytest.raises(InvalidOption, match="never loaded"):
        schema_of(tmp_path, {"$ref": other.as_uri()})


def test_a_schema_can_have_an_infinite_default(tmp_path: Path) -> None:
    rule = {"type": "number", "default": math.inf, "maximum": math.inf}
    schema_of(tmp_path, {"properties": {"x": rule}}).validate(document_of({"x": "1e300"}))


@pytest.mark.parametrize(
    ("contents", "reason"),
    [
        ({"properties": {"unused": {"$ref": "https://kvorum.invalid/a"}}}, "never loaded"),
        ({"$defs": {"a": {"$ref": "other.json"}}}, "never loaded"),
        ({"$ref": "#/$defs/missing"}, "leads to nothing"),
        ({"$schema": "https://kvorum.invalid/meta"}, "must be the URL of draft"),
        ({"type": "integr"}, "at #/type"),
        ({"$schema": "http://json-schema.org/draft-03/schema#"}, "must be the URL of draft"),
        ({"properties": {"x": {"pattern": "^a\\Z"}}}, "in the syntax of JavaScript"),
        ({"$schema": DRAFT_7, "dependencies": {"a": ["b"], "c": {"$ref": "c"}}}, "never loaded"),
        ({"$schema": DRAFT_7, "$ref": "#/$defs/a", "$defs": {"a": {"type": "int"}}}, "#/$defs/a"),
        ({"$ref": "#/own/a~1b", "own": {"a/b": {"multipleOf": 0}}}, "at #/own/a~1b/multipleOf"),
        ([], "not an object"),
        ({"title": "x" * SCHEMA_BYTES_MAX}, "larger than the limit of 1.0 MiB"),
    ],
    ids=range(12),
)
def test_an_unusable_schema_is_refused_at_the_start(
    tmp_path: Path, contents: Any, reason: str
) -> None:
    with pytest.raises(InvalidOption, match="cannot use the schema") as raised:
        schema_of(tmp_path, contents)
    assert reason in str(raised.value)


def test_an_empty_yaml_file_is_no_schema(tmp_path: Path) -> None:
    path = tmp_path / "schema.yaml"
    path.write_text("# to do\n", encoding="utf-8")
    with pytest.raises(InvalidOption, match="it is empty"):
        Schema(path)


def test_a_schema_can_be_yaml_in_utf_16(tmp_path: Path) -> None:
    path = tmp_path / "schema.yaml"
    path.write_text("properties:\r\n  x: {format: int32}\r\n", encoding="utf-16")
    assert Schema(path).warnings == ["the format 'int32' of the schema is not checked"]
