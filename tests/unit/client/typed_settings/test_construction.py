"""A mirror builds a class as its own constructor does."""

import json
import re
from dataclasses import InitVar, astuple, dataclass, field, make_dataclass
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, ClassVar, NamedTuple, TypedDict, TypeVar

import attrs
import msgspec
import pydantic
import pytest

from tests.support.client.settings_types import (
    PlainDatabase,
    check,
    imported,
    stored,
    value_of,
)

T = TypeVar("T")


def problems(kind: Any, **texts: str) -> list[str]:
    return check(kind, stored(**texts)).problems


@attrs.frozen
class Pool:
    size: int = attrs.field(default=1, converter=lambda size: min(size, 50))


@dataclass
class Derived:
    kind: ClassVar[str] = "postgresql"
    host: str
    password: InitVar[str] = ""
    url: str = field(init=False)
    retries: int = field(init=False, default=3)

    def __post_init__(self, password: str) -> None:
        self.url = f"{self.kind}://{password}@{self.host}"


def test_a_computed_field_needs_no_key() -> None:
    checked = check(Derived, stored(HOST='"a"', password="1.10"))
    assert (checked.value, checked.warnings) == (Derived("a", "1.10"), [])
    assert problems(Derived) == ["host is missing"]


def test_a_model_computes_the_field_of_a_dataclass() -> None:
    kind = pydantic.create_model("Model", db=Derived)
    assert value_of(imported("DB/HOST=a"), kind).db == Derived("a")


def test_a_field_that_nothing_computes_comes_from_its_key() -> None:
    kind = make_dataclass("Late", [("port", int, field(init=False))])
    assert value_of(imported("PORT=1"), kind).port == 1
    assert problems(kind) == ["port is missing"]


class InStruct(msgspec.Struct):
    pool: Pool
    path: Path = Path()


class InTypedDict(TypedDict):
    pool: Pool


class InNamedTuple(NamedTuple):
    name: str
    pool: Pool


@dataclass
class Box[T]:
    items: list[T]


@dataclass
class PoolBox(Box[Pool]):
    pass


@dataclass
class Tree:
    pool: Pool
    children: list[Tree] = field(default_factory=list)


LARGE = '{"size": 5000}'
CAPPED = Pool(50)
Databases = pydantic.RootModel[list[PlainDatabase]]


@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (Pool, LARGE, CAPPED),
        (Pool | None, "null", None),
        (Pool | str, LARGE, CAPPED),
        (Pool | str, '"a"', "a"),
        (list[Pool] | None, f"[{LARGE}]", [CAPPED]),
        (frozenset[Pool], f"[{LARGE}]", frozenset([CAPPED])),
        (tuple[Path, Pool], f'["a", {LARGE}]', (Path("a"), CAPPED)),
        (dict[int, tuple[Pool, ...]], f'{{"1": [{LARGE}]}}', {1: (CAPPED,)}),
        (InStruct, f'{{"pool": {LARGE}, "path": "a"}}', InStruct(CAPPED, Path("a"))),
        (InTypedDict, f'{{"pool": {LARGE}}}', {"pool": CAPPED}),
        (InNamedTuple, f'["a", {LARGE}]', InNamedTuple("a", CAPPED)),
        (Box[Pool], f'{{"items": [{LARGE}]}}', Box([CAPPED])),
        (PoolBox, f'{{"items": [{LARGE}]}}', PoolBox([CAPPED])),
        (
            Tree,
            f'{{"pool": {{}}, "children": [{{"pool": {LARGE}}}]}}',
            Tree(Pool(), [Tree(CAPPED)]),
        ),
        (list[Derived], '[{"host": "a"}]', [Derived("a")]),
        (pydantic.RootModel[int], "7", pydantic.RootModel[int](7)),
        (Databases, '[{"host": "a"}]', Databases([PlainDatabase("a")])),
    ],
)
def test_a_nested_class_is_constructed(annotation: Any, text: str, expected: object) -> None:
    kind = make_dataclass("Settings", [("x", annotation)])
    assert repr(value_of(stored(x=text), kind).x) == repr(expected)


@pytest.mark.parametrize(
    ("annotation", "text", "reason"),
    [
        (Pool, "1", "x is not a valid object"),
        (list[Pool], "[{}, 1]", "x[1] is not a valid object"),
        (list[Pool], '[{"size": "many"}]', "x[0].size is not a valid integer"),
        (list[Derived], "[{}]", "x[0].host is missing"),
        (
            Annotated[list[Pool], msgspec.Meta(min_length=1)],
            "[]",
            "x should be `array` of length >= 1",
        ),
    ],
)
def test_a_nested_class_is_still_validated(annotation: Any, text: str, reason: str) -> None:
    assert problems(make_dataclass("Settings", [("x", annotation)]), x=text) == [reason]


def converting(annotation: Any, converter: Any) -> Any:
    @attrs.define
    class Settings:
        __annotations__ = {"x": annotation, "other": int}
        x = attrs.field(converter=converter)
        other = 0

    return Settings


def with_default_host(hosts: list[Path]) -> list[Path]:
    hosts.append(Path("default"))
    return hosts


@pytest.mark.parametrize(
    ("annotation", "converter", "text", "expected"),
    [
        (int, lambda size: min(size, 50), '"5000"', 50),
        (str, str, "1.10", "1.10"),
        (str, [str.strip, str.upper], '" a "', "A"),
        (str | None, attrs.converters.optional(str.upper), "true", "TRUE"),
        (Decimal, lambda price: price.quantize(Decimal("0.1")), "1.25", Decimal("1.2")),
        (list[str], lambda text: text.split(","), '"a,b"', ["a", "b"]),
        (list[str], lambda text: text.split(","), "80", ["80"]),
        (timedelta, lambda minutes: timedelta(minutes=minutes), "2", timedelta(minutes=2)),
        (re.Pattern, re.compile, '"a+"', re.compile(r"a+")),
        (tuple[Pool, ...], tuple, f"[{LARGE}]", (CAPPED,)),
        (Pool, lambda members: Pool(**members), LARGE, CAPPED),
        (list[Path], with_default_host, '["a"]', [Path("a"), Path("default")]),
        (int, attrs.Converter(lambda size, _self: size + 1, takes_self=True), '"1"', 2),
        (str, attrs.Converter(lambda text, own: own.name + text, takes_field=True), "1", "x1"),
    ],
)
def test_a_converter_gets_a_value_that_it_can_convert(
    annotation: Any, converter: Any, text: str, expected: object
) -> None:
    kind = converting(annotation, converter)
    assert repr(value_of(stored(x=text), kind).x) == repr(expected)
    assert problems(kind, x=text, other='"a"') == ["other is not a valid integer"]


def positive(size: int) -> int:
    if size <= 0:
        raise ValueError("must be positive")
    return size


@pytest.mark.parametrize(
    ("converter", "text", "reason"),
    [
        (lambda size: size, '"many"', "x is not a valid integer"),
        (int, '"many"', "x is not a valid integer"),
        (positive, "0", "x is rejected by a validator (must be positive)"),
    ],
)
def test_a_converter_does_not_hide_an_invalid_value(converter: Any, text: str, reason: str) -> None:
    assert problems(converting(int, converter), x=text) == [reason]


@pytest.mark.parametrize("name", ["token", "_token"])
def test_attrs_features_that_need_the_constructor(name: str) -> None:
    @attrs.define(kw_only=True)
    class Settings:
        _token: str
        header: str = attrs.field()

        @header.default
        def _bearer(self) -> str:
            return f"Bearer {self._token}"

    assert value_of(imported(f"{name}=a"), Settings) == Settings(token="a", header="Bearer a")


def test_a_constructor_of_its_own_is_never_bypassed() -> None:
    @dataclass
    class Own:
        host: str

        def __init__(self, host: str = "localhost") -> None:
            self.host = host.upper()

    @dataclass
    class Other:
        host: str

        def __init__(self, url: str) -> None:
            self.host = url.removeprefix("https://")

    assert value_of([], Own).host == "LOCALHOST"
    [problem] = problems(Other, host='"db-1"')
    assert "unexpected keyword argument 'host'" in problem


def test_a_nested_pydantic_dataclass_validates_itself() -> None:
    @pydantic.dataclasses.dataclass
    class Limits:
        rate: int = pydantic.Field(5, gt=0)

    kind = make_dataclass("Settings", [("x", Limits)])
    assert value_of(stored(x="{}"), kind).x == Limits(5)
    assert problems(kind, x='{"rate": 0}') == ["x.rate should be greater than 0"]


@pytest.mark.parametrize("text", ['["a"]', '"[1, 2]"', "null"])
def test_a_converter_is_never_skipped(text: str) -> None:
    kind = converting(list[str] | None, lambda text: text.split(","))
    assert check(kind, stored(x=text)).error.key == "app/x"


def test_a_converter_can_parse_json_text() -> None:
    kind = converting(dict[str, int], json.loads)
    assert value_of(imported('x={"a": 1}'), kind).x == {"a": 1}


def test_a_converter_that_builds_a_class_gets_converted_members() -> None:
    kind = converting(PlainDatabase, lambda members: PlainDatabase(**members))
    assert value_of(imported("X__HOST=1\nX__PORT=2"), kind).x == PlainDatabase("1", 2)


# --- Fields with init=False ------------------------------------------------------------------


@dataclass
class Limited:
    limit: int = field(default=100, init=False)
    double: int = field(init=False)

    def __post_init__(self) -> None:
        if self.limit < 0:
            raise ValueError("negative")
        self.double = 2 * self.limit


def test_the_hook_of_a_class_sees_the_key_of_a_field_without_init() -> None:
    assert astuple(value_of(stored(limit='"4"'), Limited)) == (4, 8)
    assert problems(Limited, limit="-1") == ["Limited is rejected by a validator (negative)"]
    assert problems(Limited, limit='"many"') == ["limit is not a valid integer"]


def test_a_computed_field_can_be_stored_with_the_value_that_it_gets() -> None:
    assert astuple(value_of(stored(limit="4", double="8"), Limited)) == (4, 8)
    assert check(Limited, stored(limit="4", double="9")).error.key == "app/double"


@pytest.mark.parametrize(
    "kind",
    [
        make_dataclass("Slots", [("x", int, field(default=1, init=False))], slots=True),
        make_dataclass("Factory", [("x", int, field(default_factory=int, init=False))]),
        attrs.make_class("Attrs", {"x": attrs.field(default=1, init=False)}),
    ],
)
def test_a_default_never_replaces_a_key(kind: Any) -> None:
    [problem] = problems(kind, x="4")
    assert problem.startswith("x has init=False")
