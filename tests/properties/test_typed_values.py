"""What ``put`` accepts is read back equal, and ``update`` loses nothing that is stored."""

import json
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Any

import msgspec
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import AliasChoices, AliasPath, BaseModel, Field

from kvorum.client import InvalidRequest, TypeMismatch
from kvorum.client.model import MISSING, KeyValue
from kvorum.client.recipes import Update
from kvorum.client.request import Response, json_text
from kvorum.client.values import decode

NUMBERS = st.integers(-9, 9)
PATHS = st.sampled_from(["/", "a/b", "../ü"]).map(Path)
FIELDS = [
    (int, NUMBERS),
    (Path, PATHS),
    (Path | None, st.none() | PATHS),
    (set[int], st.sets(NUMBERS)),
    (frozenset[Path], st.frozensets(PATHS)),
    (tuple[int, date], st.tuples(NUMBERS, st.dates())),
    (dict[int, Decimal], st.dictionaries(NUMBERS, st.decimals(-9, 9, places=2))),
]
ALIASES = [
    {},
    {"alias": "A"},
    {"serialization_alias": "out"},
    {"validation_alias": "in"},
    {"validation_alias": "in", "serialization_alias": "out"},
    {"validation_alias": AliasChoices("in", "out"), "serialization_alias": "out"},
    {"validation_alias": AliasPath("in", 0)},
]


def stored(text: bytes) -> KeyValue:
    return KeyValue("k", text, 1, 1, 1)


@st.composite
def objects(draw: st.DrawFn, depth: int = 1, *, in_model: bool = False) -> Any:
    """Draw an instance of a new class with one field, which may hold another such instance."""
    form = draw(st.sampled_from(["model"] if in_model else ["model", "dataclass", "struct"]))
    if depth and draw(st.booleans()):
        value = [draw(objects(depth - 1, in_model=form == "model"))]
        kind: Any = list[type(value[0])]
    else:
        kind, values = draw(st.sampled_from(FIELDS))
        value = draw(values)
    if form == "model":
        described = Field(None, **draw(st.sampled_from(ALIASES)))
        model = pydantic.create_model("Model", my_field=(kind, described))
        return model.model_construct().model_copy(update={"my_field": value})
    if form == "struct":
        rename = draw(st.sampled_from([None, "camel"]))
        return msgspec.defstruct("Struct", [("my_field", kind)], rename=rename)(value)
    return dataclass(type("Data", (), {"__annotations__": {"my_field": kind}}))(value)


@given(objects())
def test_objects_are_read_back_equal(value: Any) -> None:
    assert decode(stored(json_text(value)), type(value)) == value


class Account(BaseModel):
    cents: int = Field(0, serialization_alias="Cents")
    limit: int = Field(0, validation_alias="max")
    note: str = Field("", exclude=True)


@dataclass
class Item:
    name: str
    count: int = 0


@dataclass
class Gift(Item):
    note: str = ""


@dataclass(eq=False)
class Cart:
    items: list[Item] = field(default_factory=list)
    extra: Any = None


@pytest.mark.parametrize(
    ("value", "where"),
    [
        (Account(note="lost"), "Account.note would"),
        (Cart([Gift("a", note="lost")]), r"Cart.items\[0\] would"),
        (Cart(extra={1}), "Cart.extra would"),
        ([Cart(extra=Path("a"))], "Cart.extra would"),
        (Item("a", None), "Item.count could not"),  # type: ignore[arg-type]
    ],
)
def test_objects_that_would_change_are_rejected(value: object, where: str) -> None:
    with pytest.raises(InvalidRequest, match=where):
        json_text(value)


def test_a_field_stored_under_its_serialization_alias_is_read() -> None:
    assert decode(stored(b'{"Cents": 500}'), Account).cents == 500


def updated(old: object, function: Any, kind: Any = None) -> Any:
    """Return the JSON value that ``update`` writes."""
    update = Update("k", MISSING, kind, 1)
    argument = update.read().read(Response(200, {}, json.dumps({"value": old}).encode()))
    return json.loads(update.write(function(argument)).content)["value"]


@pytest.mark.parametrize(
    ("old", "function", "kind"),
    [
        (["a"], lambda tags: tags.append("b"), None),
        ({"a": {"b": 1}}, lambda tree: tree["a"].clear(), None),
        ([1], lambda numbers: numbers.add(2), set[int] | None),
        ([1], lambda numbers: numbers.add(1), set[int]),
        ({}, lambda cart: cart.items.append(Item("a")), Cart | None),
    ],
)
def test_update_rejects_a_missing_return(old: object, function: Any, kind: Any) -> None:
    with pytest.raises(InvalidRequest, match="return the new value"):
        updated(old, function, kind)


@pytest.mark.parametrize("kind", [None, Cart | None])
def test_update_can_store_null(kind: Any) -> None:
    assert updated({"items": []}, lambda _: None, kind) is None


def item(name: str, count: int = 0) -> dict[str, object]:
    return {"name": name, "count": count, "colour": name * 2}


@given(st.lists(st.sampled_from("abcd"), unique=True))
def test_unknown_fields_stay_with_their_element(order: list[str]) -> None:
    def rearrange(cart: Cart) -> Cart:
        return Cart([cart.items["abcd".index(name)] for name in order])

    old = {"items": [item(name) for name in "abcd"], "extra": None, "coupon": {"off": 0.1}}
    assert updated(old, rearrange, Cart) == old | {"items": [item(name) for name in order]}


def test_unknown_fields_of_changed_elements_are_kept_or_the_update_fails() -> None:
    old = [item("a"), item("b")]
    new = updated(old, lambda items: [items[0], Item("b", 1)], list[Item])
    assert new == [item("a"), item("b", 1)]
    with pytest.raises(TypeMismatch, match="both change and move"):
        updated(old, lambda _: [Item("b", 1)], list[Item])


def test_update_keeps_the_digits_of_a_models_decimal() -> None:
    model = pydantic.create_model("Balance", amount=Decimal)
    update = Update("k", MISSING, model, 1)
    old = update.read().read(Response(200, {}, b'{"value": {"amount": 1.123456789012345678}}'))
    assert b"2.123456789012345678" in update.write(model(amount=old.amount + 1)).content


def test_update_restores_no_deleted_entry_and_no_outdated_alias() -> None:
    old = {"a": item("a"), "b": item("b")}
    assert updated(old, lambda items: {"b": items["b"]}, dict[str, Item]) == {"b": item("b")}
    new = updated({"max": 1, "tier": 2}, lambda one: one.model_copy(update={"limit": 5}), Account)
    assert new == {"cents": 0, "limit": 5, "tier": 2}
