"""What a typed mirror accepts, and how it describes the rest."""

import traceback
from collections.abc import Callable
from dataclasses import dataclass, make_dataclass
from decimal import Decimal
from typing import Annotated, Any, Literal
from uuid import UUID

import msgspec
import pytest
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field, SecretStr, create_model

from kvorum.client.fields import Checked, Fields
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
    imported,
    read_field,
    stored,
)

KINDS = (AsDataclass, AsStruct, AsAttrs, AsTypedDict, AsModel)
SECRET = "hunter2-s3cret"


def check(kind: Any, items: list[KeyValue]) -> Checked:
    return Fields("app/", items).check(kind)


def problems(kind: Any, items: list[KeyValue]) -> dict[str, str]:
    return {problem.key: problem.text for problem in check(kind, items).problems}


@pytest.mark.parametrize("form", FORMS[1:])
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (int | str, "false", 0),
        (float | Decimal, "2", 2.0),
        (Annotated[str, BeforeValidator({True: "require"}.get)], "true", "require"),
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


@pytest.mark.parametrize("annotation", [int, int | str])
def test_text_does_not_get_a_number_past_a_validator(annotation: Any) -> None:
    def validator(value: object) -> object:
        if value == 0:
            raise ValueError("too few")
        return value

    kind = create_model("Model", x=Annotated[annotation, BeforeValidator(validator)])
    assert problems(kind, stored(x="0")) == {"app/x": "x is rejected by a validator (too few)"}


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
    assert problems(kind, imported("db/port=5O\nDEBUG=maybe\nhosts=[1, null]")) == {
        "app/db/host": "db.host is missing",
        "app/db/port": "db.port is not a valid integer",
        "app/DEBUG": "debug is not a valid boolean",
        "app/hosts": "hosts[1] is not a valid string",
    }


def test_a_validator_that_raises_any_exception_is_located() -> None:
    zone = Annotated[str, AfterValidator(lambda name: {"UTC": "UTC"}[name])]
    kind = create_model("Model", a=zone, b=zone, c=Annotated[int, Field(gt=0)], d=str)
    assert problems(kind, stored(a='"UTC"', b='"Berln"', c="0", d="1")) == {
        "app/b": "b is rejected by a validator with KeyError",
        "app/c": "c should be greater than 0",
    }


def test_the_tag_selects_the_struct_whose_fields_are_checked() -> None:
    class Disk(msgspec.Struct, tag=True):
        path: str

    class Bucket(msgspec.Struct, tag=True):
        name: str
        parts: Annotated[int, msgspec.Meta(gt=0)]

    items = stored(x='{"type": "Bucket", "name": 1, "parts": 0}')
    assert problems(dict[str, Disk | Bucket], items) == {"app/x": "x.parts should be `int` >= 1"}


def test_a_rule_about_several_fields_keeps_its_message() -> None:
    @dataclass
    class Pool:
        low: int
        high: int

        def __post_init__(self) -> None:
            raise ValueError("low exceeds high")

    expected = {"app/": "Pool is rejected by a validator (low exceeds high)"}
    assert problems(Pool, stored(low="2", high="1")) == expected


@pytest.mark.parametrize("kind", KINDS)
def test_keys_without_effect_are_named(kind: Any) -> None:
    text = "db/host=a\ndb/port=1\nDB__PORT=1\nDB__PROT=1\ndebgu=1\nzzz/a=1\nzzz/b=1"
    assert {warning.key: warning.text for warning in check(kind, imported(text)).warnings} == {
        "app/db/port": "db/port is ignored, because DB__PORT names the same field",
        "app/DB__PROT": "DB__PROT matches no field (did you mean db/port?)",
        "app/debgu": "debgu matches no field (did you mean debug?)",
        "app/zzz/a": "zzz/a matches no field",
        "app/zzz/b": "zzz/b matches no field",
    }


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
