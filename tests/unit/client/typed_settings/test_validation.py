"""What a typed mirror accepts, and how it describes the rest."""

import json
import sys
import traceback
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, make_dataclass
from decimal import Decimal
from ipaddress import IPv4Address
from typing import Annotated, Any, Literal
from uuid import UUID

import msgspec
import pytest
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field, SecretStr, create_model

from kvorum.client.model import KeyValue
from tests.support.client.settings_types import (
    FORMS,
    AsAttrs,
    AsDataclass,
    AsModel,
    AsStruct,
    AsTypedDict,
    Cat,
    Dog,
    Mirrored,
    PlainDatabase,
    check,
    imported,
    read_field,
    stored,
)

KINDS = (AsDataclass, AsStruct, AsAttrs, AsTypedDict, AsModel)
SECRET = "hunter2-s3cret"


def problems(kind: Any, items: list[KeyValue]) -> list[str]:
    return sorted(check(kind, items).problems)


@pytest.mark.parametrize("form", FORMS[1:])
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (int | str, "false", 0),
        (float | Decimal, "2", 2.0),
        (Annotated[str, BeforeValidator(str.strip)], "1.10", "1.10"),
        (list[Annotated[str, BeforeValidator(str.strip)]], '[1, "a", 2]', ["1", "a", "2"]),
        (
            Annotated[list[str], BeforeValidator(lambda names: [name.strip() for name in names])],
            "[1, 2]",
            ["1", "2"],
        ),
    ],
)
def test_the_text_is_tried_only_after_the_stored_value(
    form: str, annotation: Any, text: str, expected: object
) -> None:
    assert repr(read_field(form, annotation, text)) == repr(expected)


@pytest.mark.parametrize("form", ["model", "model in a dataclass"])
def test_a_mirror_gives_a_validator_the_stored_value_first(form: str) -> None:
    annotation = Annotated[str, BeforeValidator({True: "require"}.get)]
    assert read_field(form, annotation, "true") == "require"


@pytest.mark.parametrize("annotation", [int, int | str])
def test_text_does_not_get_a_number_past_a_validator(annotation: Any) -> None:
    def validator(value: object) -> object:
        if value == 0:
            raise ValueError("too few")
        return value

    kind = create_model("Model", x=Annotated[annotation, BeforeValidator(validator)])
    assert problems(kind, stored(x="0")) == ["x is rejected by a validator (too few)"]


def test_a_dataclass_takes_no_boolean_for_an_integer() -> None:
    assert read_field("dataclass", str | int, "true") == "true"


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (bool, r'"false\n"', False),
        (bool | None, r'"on\r\n"', True),
        (Literal["a"], r'"a\n"', "a"),
        (str, r'"a\n"', "a\n"),
    ],
)
def test_a_line_break_is_dropped_where_it_is_invalid(
    form: str, annotation: Any, text: str, expected: object
) -> None:
    assert read_field(form, annotation, text) == expected


@pytest.mark.parametrize("kind", KINDS)
def test_every_invalid_field_is_named(kind: Any) -> None:
    assert problems(kind, imported("db/port=5O\nDEBUG=maybe\nhosts=[1, null]")) == [
        "db.host is missing",
        "db.port is not a valid integer",
        "debug is not a valid boolean",
        "hosts[1] is not a valid string",
    ]


def test_a_validator_that_raises_any_exception_is_located() -> None:
    zone = Annotated[str, AfterValidator(lambda name: {"UTC": "UTC"}[name])]
    kind = create_model("Model", a=zone, b=zone, d=str)
    assert problems(kind, stored(a='"UTC"', b='"Berln"', d="1")) == [
        "b is rejected by a validator with KeyError"
    ]


def test_the_tag_selects_the_struct_whose_fields_are_checked() -> None:
    class Disk(msgspec.Struct, tag=True):
        path: str

    class Bucket(msgspec.Struct, tag=True):
        name: str
        parts: Annotated[int, msgspec.Meta(gt=0)]

    items = stored(x='{"type": "Bucket", "name": 1, "parts": 0}')
    assert problems(dict[str, Disk | Bucket], items) == ["x.parts should be `int` >= 1"]


def test_a_rule_about_several_fields_keeps_its_message() -> None:
    @dataclass
    class Pool:
        low: int
        high: int

        def __post_init__(self) -> None:
            raise ValueError("low exceeds high")

    expected = ["Pool is rejected by a validator (low exceeds high)"]
    assert problems(Pool, stored(low="2", high="1")) == expected


@pytest.mark.parametrize("kind", KINDS)
def test_keys_without_effect_are_named(kind: Any) -> None:
    text = "db/host=a\ndb/port=1\nDB__PORT=1\nDB__PROT=1\ndebgu=1\nzzz/a=1\nzzz/b=1"
    assert sorted(check(kind, imported(text)).warnings) == [
        "DB__PROT matches no field (did you mean db/port?)",
        "db/port is ignored, because DB__PORT names the same field",
        "debgu matches no field (did you mean debug?)",
        "zzz/a matches no field",
        "zzz/b matches no field",
    ]


def test_keys_that_a_type_uses_cause_no_warning() -> None:
    class Open(BaseModel, extra="allow"):
        a: int = 0

    kind = create_model("Model", open=Open, free=dict[str, Any], size=(int, Field(alias="sizeMax")))
    checked = check(kind, imported("open/b=1\nfree/c/d=1\nsize=1"))
    assert (checked.problems, checked.warnings) == ([], [])


def raising(kind: type[Exception], quote: Callable[[str], str]) -> Any:
    def validator(value: str) -> None:
        raise kind(f"Input should not be {quote(value)}")

    return Annotated[str, AfterValidator(validator)]


@dataclass
class Quoting:
    x: str

    def __post_init__(self) -> None:
        raise ValueError(f"Expected another value than {self.x}")


@pytest.mark.parametrize(
    "kind",
    [
        Quoting,
        create_model("Missing", x=SecretStr, currency=str),
        create_model("Tagged", pet=Annotated[Cat | Dog, Field(discriminator="kind")]),
        make_dataclass("Outer", [("pet", Cat)]),
        *(make_dataclass("Plain", [("x", kind)]) for kind in (int, Literal["a"], UUID)),
        *(create_model("Model", x=kind) for kind in (int, Literal["a"], UUID)),
        *(
            create_model("Model", x=raising(kind, quote))
            for kind in (ValueError, AssertionError, RuntimeError)
            for quote in (repr, str.upper, lambda value: value[:7])
        ),
    ],
)
def test_no_error_quotes_a_value(kind: Any) -> None:
    checked = check(kind, imported(f"x={SECRET}\npet/kind={SECRET}"))
    assert checked.error.__cause__ is checked.error.__context__ is None
    assert "hunter" not in f"{traceback.format_exception(checked.error)}{checked}".lower()


def reject_names(value: dict[str, Any]) -> None:
    raise ValueError(f"no quota for {next(iter(value))}")


class Closed(BaseModel, extra="forbid"):
    port: int = 0


class ClosedStruct(msgspec.Struct, forbid_unknown_fields=True):
    port: int = 0


def holder(form: str, annotation: Any) -> Any:
    if form == "dataclass":
        return make_dataclass("Settings", [("x", annotation)])
    model = create_model("Settings", x=annotation)
    return model if form == "model" else make_dataclass("Outer", [("x", model)])


def check_field(form: str, annotation: Any, value: object) -> Mirrored:
    nested = {"x": value} if form == "model in a dataclass" else value
    return check(holder(form, annotation), stored(x=json.dumps(nested)))


@pytest.mark.parametrize("form", ["dataclass", "model", "model in a dataclass"])
@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (dict[str, int], {SECRET: "1O"}),
        (dict[str, int], json.dumps({SECRET: "1O"})),
        (dict[int, int], {SECRET: 1}),
        (list[dict[str, list[int]]], [{SECRET: ["1O"]}]),
        (dict[str, PlainDatabase], {SECRET: {}}),
        (dict[str, PlainDatabase], {SECRET: {"host": "a", "HOST": "b", "prot": 1}}),
        (PlainDatabase, {"host": "a", SECRET: 1}),
        (Closed, {SECRET: 1}),
        (dict[str, Closed], {"a": {f"port__{SECRET}": 1}}),
    ],
)
def test_no_text_names_a_member_of_a_stored_mapping(
    form: str, annotation: Any, value: object
) -> None:
    checked = check_field(form, annotation, value)
    assert checked.problems or checked.warnings
    details = vars(checked.error) if checked.error else ""
    assert "hunter" not in f"{checked.problems}{checked.warnings}{details}"


@pytest.mark.parametrize(
    "kind",
    [
        holder("model", Annotated[dict[str, Any], AfterValidator(reject_names)]),
        holder("model", Annotated[Any, AfterValidator(lambda names: {}[next(iter(names))])]),
        holder("dataclass", ClosedStruct),
    ],
)
def test_no_validator_passes_on_the_name_of_a_member(kind: Any) -> None:
    checked = check(kind, stored(x=json.dumps({SECRET: 1})))
    assert checked.problems
    assert "hunter" not in str(checked)


@pytest.mark.parametrize("form", ["dataclass", "model"])
def test_a_member_is_named_by_its_position_and_a_key_by_its_name(form: str) -> None:
    items = stored(x='{"a": {"host": "a"}, "b": {"host": "b", "port": "5O", "prot": 1}}')
    checked = check(holder(form, dict[str, PlainDatabase]), items + imported("x/c/port=1"))
    assert checked.problems == [
        "x.<member 2>.port is not a valid integer",
        "x.c.host is missing",
    ]
    assert checked.warnings == [
        "x/<member 2>/<member 3> matches no field (did you mean x/<member 2>/port?)"
    ]


def shout(_value: object) -> None:
    raise ValueError("no\x1b[2J\nINFO")


@pytest.mark.parametrize(
    "kind",
    [dict[str, int], AsDataclass, holder("model", Annotated[Any, AfterValidator(shout)])],
)
@pytest.mark.parametrize("keys", [("x", "a\x1b\nb"), ("x", "a\x1b\nb", "a\x1b\nb/c")])
def test_no_text_has_control_characters(kind: Any, keys: tuple[str, ...]) -> None:
    checked = check(kind, stored(**dict.fromkeys(keys, '"many"')))
    texts = [*checked.problems, *checked.warnings]
    assert "".join([*texts, str(checked.error), checked.error.field]).isprintable()


def reject_with_own_message(value: str) -> None:
    raise ValueError(f"wrong length {len(value)}, checksum {hash(value) % 997}")


def calls_made(action: Callable[[], object]) -> int:
    """Count the calls of Python and C functions, which unlike time is the same on every run."""
    calls = 0

    def count(*_event: object) -> None:
        nonlocal calls
        calls += 1

    previous = sys.getprofile()
    sys.setprofile(count)
    try:
        action()
    finally:
        sys.setprofile(previous)
    return calls


@pytest.mark.parametrize(
    ("form", "annotation"),
    [
        ("model", list[IPv4Address]),
        ("model", list[Annotated[str, AfterValidator(reject_with_own_message)]]),
        ("model", dict[str, Annotated[str, AfterValidator({}.__getitem__)]]),
        ("model", list[Annotated[int, BeforeValidator(abs)]]),
        ("dataclass", list[UUID]),
        ("dataclass", dict[str, PlainDatabase]),
    ],
)
def test_the_work_to_reject_entries_is_linear(form: str, annotation: Any) -> None:
    def work(count: int) -> int:
        entries = [f"10.0.0.{number}/32" for number in range(count)]
        value = dict(zip(entries, entries, strict=True)) if "dict" in str(annotation) else entries
        results = []
        calls = calls_made(lambda: results.append(check_field(form, annotation, value)))
        assert str(results[0].error).endswith(f"; and {count - 10} more")
        return calls

    assert work(200) < 5 * work(50)


@pytest.mark.parametrize("form", ["dataclass", "model"])
def test_only_the_attribute_field_names_a_member(form: str) -> None:
    error = check_field(form, dict[str, list[int]], {"ann": [], "bob": ["many"]}).error
    assert "bob" not in str(error)
    assert error.field == deepcopy(error).field == "x.bob[0]"
    assert vars(error)["field"] == vars(deepcopy(error))["field"] == "x.<member 2>[0]"
