"""No other reading gets a value past the application's own checks."""

import json
from collections.abc import Callable
from dataclasses import field, make_dataclass
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any

import attrs
import pytest
from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    PlainValidator,
    ValidationError,
    ValidationInfo,
    WrapValidator,
    create_model,
    field_validator,
    model_validator,
)
from pydantic_settings import BaseSettings

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.settings import KvorumSettingsSource
from kvorum.util.reporting import ToolError
from tests.support.client.settings_types import check, import_warnings, stored, value_of


class ConfigError(Exception):
    pass


def rejecting(
    is_invalid: Callable[[Any], bool],
    error: type[Exception] = ConfigError,
    then: Callable[[Any], Any] = lambda value: value,
) -> Callable[[Any], Any]:
    def check(value: Any) -> Any:
        if is_invalid(value):
            raise error("not allowed")
        return then(value)

    return check


def is_empty(value: object) -> bool:
    return not value


def is_large(value: object) -> bool:
    return isinstance(value, int | Decimal) and value > 100


def is_no_text(value: object) -> bool:
    return not isinstance(value, str)


def problems(kind: Any, **texts: str) -> list[str]:
    return sorted(check(kind, stored(**texts)).problems)


# --- The converters of attrs -----------------------------------------------------------------


def with_converter(annotation: Any, converter: Any, **options: Any) -> Any:
    members = {"__annotations__": {"x": annotation}}
    members["x"] = attrs.field(converter=converter, **options)
    return attrs.define(type("Settings", (), members))


def port(text: str) -> int:
    if int(text.strip()) > 65535:
        raise ValueError("too high")
    return int(text)


def switch(text: str) -> bool:
    return {"on": True, "off": False}[text.lower()]


def region(name: str) -> str:
    return {"eu": "eu-west"}[name]


def on_or_off(text: str) -> bool:
    return {"on": True, "off": False}[text]


def with_instance(converter: Callable[[Any], Any]) -> Any:
    return attrs.Converter(lambda value, _self: converter(value), takes_self=True)


absolute = rejecting(lambda text: not text.startswith("/"), then=Path)
Site = with_converter(str, region)
Cache = with_converter(bool, on_or_off)


@pytest.mark.parametrize(
    ("annotation", "converter", "text"),
    [
        (tuple[str, ...], rejecting(is_empty, ValueError, tuple), "[]"),
        (dict[str, int], rejecting(is_empty, AssertionError), "{}"),
        (str, region, '"ue"'),
        (str | None, region, "null"),
        (str, attrs.Converter(lambda name, _self: region(name), takes_self=True), '"ue"'),
        (list[int], lambda text: [int(part) for part in str(text).split(",")], "[1, 2]"),
        # These reject the text that they want.
        (int, port, "70000"),
        (int, port, '"70000"'),
        (bool, switch, '"yes"'),
        (bool, switch, "true"),
        (Path, absolute, '"data"'),
        (timedelta, lambda text: timedelta(seconds=int(text)), '"PT5M"'),
        # These would return the text unchanged.
        (int, rejecting(is_empty), "0"),
        (bool, rejecting(is_empty, ValueError), "false"),
        (int | str, rejecting(is_empty), "0"),
        (Decimal, rejecting(is_empty), '"0"'),
        (tuple[Site, ...], tuple, '[{"x": "ue"}]'),
        # These reject the stored string too.
        (bool, on_or_off, '"yes"'),
        (bool, with_instance(on_or_off), '"yes"'),
        (list[bool], lambda texts: list(map(on_or_off, texts)), '["on", "yes"]'),
        # The stored string would get past their check.
        (int, rejecting(is_empty), '"0"'),
        (int, rejecting(is_empty, then=int), '"0"'),
        (int, with_instance(rejecting(is_empty)), '"0"'),
        (tuple[str, ...], rejecting(is_empty, then=tuple), '"[]"'),
        (list[int], rejecting(lambda numbers: not all(numbers)), '["0"]'),
        (list[Site], json.loads, json.dumps('[{"x": "ue"}]')),
    ],
)
def test_a_converter_rejects_a_value(annotation: Any, converter: Any, text: str) -> None:
    kind = with_converter(annotation, converter)
    with pytest.raises(TypeMismatch, match="is rejected by a validator"):
        value_of(stored(x=text), kind)
    with pytest.raises(ToolError, match="is rejected by a validator"):
        import_warnings(kind, stored(x=text))


@pytest.mark.parametrize(
    ("annotation", "converter", "text", "expected"),
    [
        (int, port, "80", 80),
        (int, port, '"80"', 80),
        (bool, switch, r'"on\n"', True),
        (Path, absolute, '"/data"', Path("/data")),
        (str, region, r'"eu\n"', "eu-west"),
        (int, lambda level: {"1": 10}[level], "1", 10),
        (int | str, rejecting(is_empty), "1.5", "1.5"),
        (tuple[Site, ...], tuple, '[{"x": "eu"}]', (Site("eu"),)),
    ],
)
def test_a_converter_still_gets_its_text(
    annotation: Any, converter: Any, text: str, expected: object
) -> None:
    assert repr(value_of(stored(x=text), with_converter(annotation, converter)).x) == repr(expected)


@pytest.mark.parametrize(
    ("annotation", "converter", "text", "expected"),
    [
        (bool, on_or_off, '"on"', True),
        (bool, on_or_off, r'"off\n"', False),
        (bool, rejecting(is_no_text, ValueError, on_or_off), '"on"', True),
        (bool, lambda text: {"on": True, "1": True}[str(text)], '"on"', True),
        (bool, with_instance(on_or_off), '"off"', False),
        (bool | None, attrs.converters.optional(on_or_off), '"on"', True),
        (int, lambda level: {"1": 10}[level], '"1"', 10),
        (int, lambda agent: {"007": 7}[agent], '"007"', 7),
        (float, lambda version: {"1.10": 110.0}[version], '"1.10"', 110.0),
        (list[bool], lambda texts: list(map(on_or_off, texts)), '["on", "off"]', [True, False]),
        (list[bool], lambda texts: list(map(on_or_off, texts)), json.dumps('["on"]'), [True]),
        (dict[str, bool], lambda texts: {"a": on_or_off(texts["a"])}, '{"a": "on"}', {"a": True}),
        (tuple[Cache, ...], tuple, '[{"x": "on"}]', (Cache("on"),)),
    ],
)
def test_a_converter_gets_the_stored_string_before_a_rejection(
    annotation: Any, converter: Any, text: str, expected: object
) -> None:
    kind = with_converter(annotation, converter)
    assert repr(value_of(stored(x=text), kind).x) == repr(expected)
    assert import_warnings(kind, stored(x=text)) == []


@pytest.mark.parametrize("options", [{}, {"init": False, "default": None}])
def test_a_nested_converter_gets_the_stored_string(options: dict[str, Any]) -> None:
    kind = make_dataclass("Outer", [("cache", Cache | None, field(**options))])
    assert value_of(stored(**{"cache/x": '"on"'}), kind).cache == Cache("on")


def test_a_field_whose_string_is_accepted_is_not_listed_with_an_invalid_one() -> None:
    kind = make_dataclass("Outer", [("cache", Cache), ("rate", int)])
    texts = {"cache/x": '"on"', "rate": '"fast"'}
    assert problems(kind, **texts) == ["rate is not a valid integer"]


def test_the_error_is_the_converters_rejection_of_the_text() -> None:
    expected = ["x is rejected by a validator (too high)"]
    assert problems(with_converter(int, port), x="70000") == expected


def test_a_converter_rejects_a_default() -> None:
    assert problems(with_converter(list[str], rejecting(is_empty), factory=list))


# --- The validators of pydantic --------------------------------------------------------------

READERS = ("mirror", "nested model", "source", "import")


def read(reader: str, model: Any, **texts: str) -> Any:
    """Return the field ``x`` of a model, as one of the ways to read settings builds it."""
    items = stored(**texts)
    if reader == "mirror":
        return value_of(items, model).x
    if reader == "nested model":
        nested = stored(**{f"inner/{name}": text for name, text in texts.items()})
        return value_of(nested, make_dataclass("Outer", [("inner", model)])).inner.x

    class Cluster:
        def range(self, prefix: str) -> list[KeyValue]:
            return [item for item in items if item.key.startswith(prefix)]

    class Settings(model, BaseSettings):
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_others: Any) -> Any:
            return (KvorumSettingsSource(settings_cls, "app/", Cluster()),)

    if reader == "source":
        return Settings().x
    assert import_warnings(Settings, items) == []
    return value_of(items, Settings).x


def assert_rejected(reader: str, model: Any, **texts: str) -> None:
    errors = {"source": (ValidationError, ConfigError, KeyError), "import": ToolError}
    with pytest.raises(errors.get(reader, TypeMismatch)):
        read(reader, model, **texts)


def around(function: Callable[[Any], Any]) -> WrapValidator:
    return WrapValidator(lambda value, handler: handler(function(value)))


def level(text: str) -> int:
    return {"1": 10, "1.10": 11}[text]


def whole_part(value: Any, handler: Any) -> Any:
    try:
        return handler(value)
    except ValidationError:
        return handler(value.partition(".")[0])


def is_system_port(value: Any) -> bool:
    return isinstance(value, int) and value < 1024


AT_MOST_100 = BeforeValidator(rejecting(is_large))
STRIPPED = BeforeValidator(str.strip)
PASSED_ON = around(lambda value: value)


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("annotation", "text"),
    [
        (Annotated[bool, BeforeValidator(rejecting(is_empty, ValueError))], "false"),
        (Annotated[bool | None, BeforeValidator(rejecting(is_empty, AssertionError))], "false"),
        (Annotated[int, AT_MOST_100], "500"),
        (Annotated[int, BeforeValidator(rejecting(lambda value: value > 100))], "500"),
        (Annotated[int, PlainValidator(rejecting(is_large))], "500"),
        (Annotated[int, around(rejecting(is_large))], "500"),
        (Annotated[Any, AfterValidator(rejecting(is_large, ValueError))], "500"),
        (Annotated[int, AT_MOST_100, PASSED_ON], "500"),
        (Annotated[int, BeforeValidator(int), AT_MOST_100], "500"),
        (list[Annotated[int, STRIPPED, AT_MOST_100]], "[1, 500]"),
        (Annotated[list[int], BeforeValidator(rejecting(lambda ids: 0 in ids, then=set))], "[0]"),
        (Annotated[int, Field(ge=10), BeforeValidator(lambda number: number * 2)], "3"),
        (Annotated[int, BeforeValidator(level)], "1"),
        (Annotated[Any, BeforeValidator(rejecting(is_no_text, ValueError))], "5"),
        (Annotated[Any, BeforeValidator(rejecting(is_system_port, ValueError))], "80"),
        (Annotated[int, BeforeValidator(rejecting(is_system_port))], "80"),
        (Annotated[int, BeforeValidator(rejecting(lambda n: is_no_text(n) and n < 1024))], "80"),
    ],
)
def test_a_validator_rejects_a_stored_value(reader: str, annotation: Any, text: str) -> None:
    assert_rejected(reader, create_model("Model", x=annotation), x=text)


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (Annotated[int, STRIPPED], "5", 5),
        (list[Annotated[int, STRIPPED, AT_MOST_100]], "[1, 5]", [1, 5]),
        (Annotated[int, WrapValidator(whole_part)], "1.5", 1),
    ],
)
def test_a_validator_still_gets_its_text(
    reader: str, annotation: Any, text: str, expected: object
) -> None:
    assert repr(read(reader, create_model("Model", x=annotation), x=text)) == repr(expected)


def decorated(annotation: Any, function: Callable[[Any], Any]) -> Any:
    class Model(BaseModel):
        x: annotation
        check = field_validator("x", mode="before")(staticmethod(function))

    return Model


def split(value: Any) -> Any:
    return value.split(",") if isinstance(value, str) else value


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("annotation", "function", "text", "expected"),
    [
        (str, lambda text: text.strip(), "1.10", "1.10"),
        (list[int], split, "80", [80]),
        (int, lambda text: text.removesuffix("s"), '"30"', 30),
        (Annotated[int, Field(ge=1000)], lambda seconds: seconds * 1000, "1.5", 1500),
    ],
)
def test_a_decorated_validator_gets_a_reading_for_its_type(
    reader: str, annotation: Any, function: Any, text: str, expected: object
) -> None:
    assert read(reader, decorated(annotation, function), x=text) == expected


@pytest.mark.parametrize("reader", ["mirror", "nested model"])
@pytest.mark.parametrize("error", [ValueError, ConfigError])
@pytest.mark.parametrize("annotation", [str, int, list[int]])
def test_the_rejection_of_a_number_is_final(reader: str, error: Any, annotation: Any) -> None:
    check_number = rejecting(is_system_port, error, split if annotation == list[int] else str)
    assert_rejected(reader, decorated(annotation, check_number), x="80")
    model = create_model("Model", x=Annotated[annotation, BeforeValidator(check_number)])
    assert_rejected(reader, model, x="80")


def test_a_decorated_validator_gets_text_without_its_line_break() -> None:
    model = decorated(str, rejecting(lambda name: name != "eu", ValueError))
    assert read("mirror", model, x=r'"eu\n"') == "eu"


def test_a_decorated_validator_that_needs_text_rejects_the_number_of_a_numeric_field() -> None:
    [problem] = problems(decorated(int, lambda text: text.removesuffix("s")), x="30")
    assert problem.endswith("with AttributeError ('int' object has no attribute 'removesuffix')")


def test_a_mirror_names_each_rejected_field_with_its_own_error() -> None:
    model = create_model(
        "Model",
        tls=Annotated[bool, BeforeValidator(rejecting(is_empty, ValueError))],
        workers=Annotated[int, AT_MOST_100],
        level=Annotated[int, STRIPPED],
    )
    assert problems(model, tls="false", workers="500", level="1") == [
        "tls is rejected by a validator (not allowed)",
        "workers is rejected by a validator with ConfigError (not allowed)",
    ]


def with_model_validator(function: Callable[[Any], Any]) -> Any:
    class Model(BaseModel):
        x: int = 0
        check = model_validator(mode="before")(staticmethod(function))

    return Model


@pytest.mark.parametrize("reader", READERS)
def test_a_model_validator_rejects_a_stored_value(reader: str) -> None:
    model = with_model_validator(rejecting(lambda values: is_large(values.get("x"))))
    assert_rejected(reader, model, x="500")


# --- Validators that read other fields -------------------------------------------------------


def in_units(value: Any, info: ValidationInfo) -> Any:
    return value * int(info.data["unit"])


def in_units_if_valid(value: Any, info: ValidationInfo) -> Any:
    return in_units(value, info) if "unit" in info.data else value


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("unit", [str, Annotated[int, STRIPPED]])
@pytest.mark.parametrize(
    ("annotation", "validator"),
    [
        (int, in_units),
        (Annotated[int, Field(ge=10)], in_units_if_valid),
        (int, lambda value, info: value * int(info.data.get("unit"))),
        (int, lambda value, info: int(value) if isinstance(value, str) else in_units(value, info)),
    ],
)
def test_a_validator_keeps_its_number_beside_a_field_that_needs_text(
    reader: str, unit: Any, annotation: Any, validator: Any
) -> None:
    field = Annotated[annotation, BeforeValidator(validator)]
    model = create_model("Model", unit=unit, other=field, x=field)
    assert read(reader, model, unit="3", other="4", x="5") == 15


@pytest.mark.parametrize("reader", READERS)
def test_a_nested_validator_keeps_its_number_although_the_text_is_invalid(reader: str) -> None:
    limit = Annotated[int, Field(le=100), BeforeValidator(in_units)]
    model = create_model("Model", x=create_model("Quota", unit=str, limit=limit))
    assert read(reader, model, x='{"unit": 3, "limit": 5}').limit == 15


@pytest.mark.parametrize("reader", READERS)
def test_text_does_not_replace_a_result_that_is_too_small(reader: str) -> None:
    limit = Annotated[int, Field(ge=100), BeforeValidator(in_units)]
    assert_rejected(reader, create_model("Model", unit=str, x=limit), unit="3", x="5")


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("default", [Field(["live"]), Field(default_factory=lambda: ["live"])])
def test_a_validator_rejects_a_value_because_of_another_field(reader: str, default: Any) -> None:
    def stays_on(value: Any, info: ValidationInfo) -> Any:
        if not value and "live" in info.data["tags"]:
            raise ValueError("must stay on")
        return value

    tls = Annotated[bool, BeforeValidator(stays_on)]
    model = create_model("Model", tags=(list[str], default), x=tls)
    assert_rejected(reader, model, x="false")
    assert read(reader, model, tags="[]", x="false") is False
