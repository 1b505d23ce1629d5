"""A mirror builds a class as its own constructor does."""

import re
from dataclasses import InitVar, astuple, dataclass, field, make_dataclass
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, ClassVar, Generic, NamedTuple, TypedDict, TypeVar

import attrs
import msgspec
import pydantic
import pytest

from kvorum.client.typed_settings.fields import Fields
from tests.support.client.settings_types import PlainDatabase, imported, stored, value_of

T = TypeVar("T")


def problems(kind: Any, **texts: str) -> dict[str, str]:
    checked = Fields("app/", stored(**texts)).check(kind)
    return {problem.key: problem.text for problem in checked.problems}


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


def test_a_computed_field_needs_no_key_and_takes_none() -> None:
    checked = Fields("app/", stored(HOST='"a"', password="1.10", retries="9")).check(Derived)
    assert checked.value == Derived("a", "1.10")
    assert [warning.text for warning in checked.warnings] == ["retries matches no field"]
    assert problems(Derived) == {"app/host": "host is missing"}


def test_a_model_computes_the_field_of_a_dataclass() -> None:
    kind = pydantic.create_model("Model", db=Derived)
    assert value_of(imported("DB/HOST=a"), kind).db == Derived("a")


def test_a_field_that_nothing_computes_comes_from_its_key() -> None:
    kind = make_dataclass("Late", [("port", int, field(init=False))])
    assert value_of(imported("PORT=1"), kind).port == 1
    assert problems(kind) == {"app/port": "port is missing"}


class InStruct(msgspec.Struct):
    pool: Pool
    path: Path = Path()


class InTypedDict(TypedDict):
    pool: Pool


class InNamedTuple(NamedTuple):
    name: str
    pool: Pool


@dataclass
class Box(Generic[T]):
    items: list[T]


@dataclass
class PoolBox(Box[Pool]):
    pass


@dataclass
class Tree:
    pool: Pool
    children: "list[Tree]" = field(default_factory=list)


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
    assert problems(make_dataclass("Settings", [("x", annotation)]), x=text) == {"app/x": reason}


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
    assert problems(kind, x=text, other='"a"') == {"app/other": "other is not a valid integer"}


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
    assert problems(converting(int, converter), x=text) == {"app/x": reason}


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


def test_a_constructor_of_its_own_runs_if_it_takes_the_fields() -> None:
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
    assert value_of(imported("host=a"), Other).host == "a"


def test_a_nested_pydantic_dataclass_validates_itself() -> None:
    @pydantic.dataclasses.dataclass
    class Limits:
        rate: int = pydantic.Field(5, gt=0)

    kind = make_dataclass("Settings", [("x", Limits)])
    assert value_of(stored(x="{}"), kind).x == Limits(5)
    assert problems(kind, x='{"rate": 0}') == {"app/x": "x.rate should be greater than 0"}


# --- Values that a constructor cannot take ---------------------------------------------------


def split(text: str) -> list[str]:
    return text.split(",")


@pytest.mark.parametrize(
    ("annotation", "converter", "text", "expected"),
    [
        (tuple[Path, ...], split, '["a"]', (Path("a"),)),
        (list[Pool], split, f"[{LARGE}]", [CAPPED]),
        (list[int], lambda text: [int(part) for part in split(text)], "[1, 2]", [1, 2]),
        (timedelta, lambda minutes: timedelta(minutes=minutes), '"PT5M"', timedelta(minutes=5)),
        (list[str], attrs.Converter(lambda text, _self: split(text), takes_self=True), "[]", []),
    ],
)
def test_a_value_of_the_fields_type_is_kept_if_the_converter_wants_another_type(
    annotation: Any, converter: Any, text: str, expected: object
) -> None:
    kind = converting(annotation, converter)
    assert repr(value_of(stored(x=text), kind).x) == repr(expected)
    assert problems(kind, x=text, other='"a"') == {"app/other": "other is not a valid integer"}


@attrs.frozen
class Hosts:
    hosts: list[str] = attrs.field(
        factory=list, converter=split, validator=attrs.validators.max_len(2)
    )
    zone: str = attrs.field(default="eu", converter=str.upper)
    label: str = attrs.field(default=attrs.Factory(lambda own: own.zone, takes_self=True))
    count: int = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        object.__setattr__(self, "count", len(self.hosts))


def test_only_the_converter_that_raises_is_skipped() -> None:
    assert value_of(stored(hosts='["a", "b"]', zone='"us"'), Hosts) == Hosts("a,b", "us")
    assert attrs.astuple(value_of([], Hosts)) == ([], "EU", "EU", 0)
    assert "must be <= 2" in problems(Hosts, hosts='["a", "b", "c"]')["app/"]
    assert problems(Hosts, hosts="{}") == {"app/hosts": "hosts is not a valid array"}


@dataclass
class Flags:
    stage: str = "test"
    is_live: bool = field(default=False, init=False)
    blocked: list[str] = field(default_factory=list, init=False)
    count: int = field(init=False)

    def __post_init__(self) -> None:
        self.is_live = self.stage == "live"
        self.count = len(self.blocked)
        if "root" in self.blocked:
            raise ValueError("root cannot be blocked")


@pytest.mark.parametrize(
    ("texts", "blocked", "ignored"),
    [
        ({"BLOCKED": "[1.10]"}, ["1.10"], []),
        ({"blocked": '["a"]', "is_live": "true", "count": '"many"'}, ["a"], ["count", "is_live"]),
        ({"blocked": "{}"}, [], ["blocked"]),
        ({"blocked": '["root"]'}, [], ["blocked"]),
    ],
)
def test_a_field_without_init_has_its_key_unless_the_class_replaces_or_rejects_it(
    texts: dict[str, str], blocked: list[str], ignored: list[str]
) -> None:
    checked = Fields("app/", stored(**texts)).check(Flags)
    assert astuple(checked.value) == ("test", False, blocked, len(blocked))
    warnings = sorted(warning.text for warning in checked.warnings)
    assert warnings == [f"{name} matches no field" for name in ignored]


def test_an_attrs_field_without_init_has_its_key_unless_its_default_computes_it() -> None:
    @attrs.frozen
    class Limits:
        low: int = attrs.field(default=1, init=False, validator=attrs.validators.gt(0))
        high: int = attrs.field(
            default=attrs.Factory(lambda own: own.low * 2, takes_self=True), init=False
        )

    assert attrs.astuple(value_of(stored(low="4", high="5"), Limits)) == (4, 8)
    assert attrs.astuple(value_of(stored(low="0"), Limits)) == (1, 2)


@dataclass
class Summary:
    hosts: list[str]
    url: str = field(default="", init=False)
    total: int = field(default=0, init=False)
    urls: dict[str, str] = field(default_factory=dict, init=False)
    worker: str = field(default_factory=lambda: "this-host", init=False)
    zones: list[str] = field(default_factory=lambda: ["eu"], init=False)

    def __post_init__(self) -> None:
        self.hosts.append("spare")
        self.url = self.url or f"http://{self.hosts[0]}"
        for host in self.hosts:
            self.total += 1
            self.urls[host] = f"http://{host}"


@pytest.mark.parametrize(
    ("name", "text"), [("url", '"old"'), ("total", "7"), ("urls", '{"b": ""}'), ("worker", '"b"')]
)
def test_a_key_neither_seeds_nor_overrides_a_computed_field(name: str, text: str) -> None:
    checked = Fields("app/", stored(hosts='["a"]', zones='["us"]', **{name: text})).check(Summary)
    expected = Summary(["a"])
    expected.zones = ["us"]
    assert checked.value == expected
    assert [warning.text for warning in checked.warnings] == [f"{name} matches no field"]


@pytest.mark.parametrize("slots", [True, False])
@pytest.mark.parametrize("frozen", [True, False])
def test_an_assembled_instance_can_cache_its_hash(slots: bool, frozen: bool) -> None:
    @attrs.define(slots=slots, frozen=frozen, unsafe_hash=True, cache_hash=True)
    class Hashed:
        limit: int = attrs.field(default=1, init=False)

    assert hash(value_of(stored(limit="1"), Hashed)) == hash(Hashed())
