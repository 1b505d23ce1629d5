"""``value`` reads an object's state as ``put`` has written it, with or without the shortcut."""

import json
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Literal, TypedDict
from uuid import UUID

import attrs
import msgspec
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.client import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.request import json_text
from kvorum.client.typed_settings import single_values
from kvorum.client.typed_settings.fields import Fields
from kvorum.client.values import decode


def stored(raw: bytes) -> KeyValue:
    return KeyValue("app/k", raw, 1, 1, 1)


@attrs.define
class Price:
    cents: int = attrs.field(default=1, converter=lambda euros: euros * 100)
    note: str = ""


@attrs.define
class Hosts:
    names: list[str] = attrs.field(converter=lambda text: text.split(","))
    timeout: timedelta = attrs.field(converter=lambda ms: timedelta(milliseconds=ms))


@dataclass
class Doubled:
    number: int

    def __init__(self, half: int) -> None:
        self.number = 2 * half


@dataclass
class Filter:
    pattern: list[str] | str = ""
    port: int = 1


@attrs.define
class Counted:
    count: int = attrs.field(init=False, default=0)


@pytest.mark.parametrize(
    ("value", "raw"),
    [
        (Price(5), b'{"cents": 500, "note": ""}'),
        (Hosts("a,b", 1000), b'{"names": ["a", "b"], "timeout": "PT1S"}'),
        (Doubled(2), b'{"number": 4}'),
        (Filter('["a"]'), rb'{"pattern": "[\"a\"]", "port": 1}'),
    ],
)
def test_a_state_is_not_converted_again(value: object, raw: bytes) -> None:
    assert json.loads(json_text(value)) == json.loads(raw)
    assert decode(stored(raw), type(value)) == value
    beside_text = decode(stored(b'[%s, "5"]' % raw), tuple[type(value), int])
    assert beside_text == (value, 5)


@pytest.mark.parametrize(
    ("raw", "expected"),
    [
        (b'{"cents": 500, "note": 7}', Price(5, "7")),
        (b"{}", Price()),
        (b'{"names": "a,b", "timeout": 1000}', Hosts("a,b", 1000)),
    ],
)
def test_a_converter_gets_only_defaults_and_values_of_another_type(
    raw: bytes, expected: object
) -> None:
    assert decode(stored(raw), type(expected)) == expected


@pytest.mark.parametrize(
    ("union", "member"),
    [
        (float | Decimal, Decimal("1.123456789012345678")),
        (datetime | date, date(2030, 1, 2)),
        (UUID | str, UUID(int=5)),
        (Path | list[int], Path("[1]")),
    ],
)
def test_a_models_union_keeps_its_member(union: Any, member: object) -> None:
    model = pydantic.create_model("Holder", member=union)
    assert decode(stored(json_text(model(member=member))), model).member == member


def test_a_mirror_still_converts_every_key() -> None:
    assert Fields("app/", [stored(b'{"cents": 5}')]).check(dict[str, Price]).value == {
        "k": Price(5)
    }


def test_a_field_without_init_keeps_its_state() -> None:
    assert decode(stored(b'{"count": "5"}'), Counted).count == 5


def test_a_name_in_another_spelling_is_another_field() -> None:
    assert decode(stored(b'{"Port": 5, "pattern": 7}'), Filter) == Filter("7")
    assert decode(stored(b'{"inner__port": 5, "number": "1"}'), Plain).inner == Filter()


def test_a_missing_field_that_the_constructor_does_not_take_is_a_mismatch() -> None:
    with pytest.raises(TypeMismatch, match="number is missing"):
        decode(stored(b"{}"), Doubled)


class Colour(StrEnum):
    ONE = "1"


@dataclass
class Plain:
    number: int
    inner: Filter = field(default_factory=Filter)
    price: Decimal | None = None
    seen: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self.seen += 1


@dataclass(frozen=True, slots=True)
class Slotted:
    number: float = 0.5
    inner: Slotted | None = None
    price: Any = None


class Renamed(msgspec.Struct, rename={"where": "inner"}):
    number: Colour | int = 0
    where: Path | None = None
    price: Literal["1", 1] = 1


@attrs.define
class Checked:
    number: int = attrs.field(default=1, validator=attrs.validators.gt(0))
    inner: list[datetime] = attrs.Factory(list)


class Entry(TypedDict, total=False):
    number: Annotated[int, msgspec.Meta(gt=0)]
    inner: tuple[str, ...]


PLAIN = [Plain, Slotted, Renamed, Checked, Entry, Filter, list[Plain], dict[str, Slotted | None]]
SCALARS = st.sampled_from([None, True, 0, 1, 1.5, "1", "a/b", "[1]", "{}", "2030-01-02T03:04:05Z"])
NAMES = st.sampled_from(["number", "inner", "price", "seen", "pattern", "Number", "inner__port"])
DOCUMENTS = st.recursive(
    SCALARS, lambda inner: st.lists(inner, max_size=2) | st.dictionaries(NAMES, inner, max_size=3)
)


@given(st.dictionaries(NAMES, SCALARS | DOCUMENTS, max_size=2))
def test_the_shortcut_has_the_results_of_the_full_conversion(document: dict[str, Any]) -> None:
    for raw in (json.dumps(each).encode() for each in (document, [document], {"k": document})):
        for kind in PLAIN:
            expected, problem = single_values.from_json(raw, kind)
            try:
                value = decode(stored(raw), kind)
            except TypeMismatch:
                assert problem is not None
                continue
            assert problem is None
            assert value == expected
            assert isinstance(value, dict) or repr(value) == repr(expected)  # 1 is not 1.0.
            assert getattr(value, "__dict__", None) == getattr(expected, "__dict__", None)


@pytest.mark.parametrize("kind", [Plain, Slotted, Renamed, Checked, Entry])
def test_a_matching_value_takes_the_shortcut(kind: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    expected, _ = single_values.from_json(b'{"number": 1}', kind)
    monkeypatch.delattr(single_values, "from_json")
    assert decode(stored(b'[{"number": 1}]'), list[kind]) == [expected]


def test_the_shortcut_skips_no_validator_of_pydantic() -> None:
    @pydantic.dataclasses.dataclass
    class Positive:
        number: pydantic.PositiveInt

    with pytest.raises(TypeMismatch):
        decode(stored(b'[{"number": 0}]'), list[Positive])
