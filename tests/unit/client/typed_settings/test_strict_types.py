"""``value`` and ``update`` give a strict type of pydantic only what is stored."""

import json
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, TypedDict

import pydantic
import pytest
from pydantic import BaseModel, Field, RootModel, Strict, StrictBool, StrictInt, StrictStr

from kvorum.client.typed_settings.single_values import from_json


class Order(BaseModel, strict=True):
    quantity: int = 0
    name: str = ""
    is_paid: bool = False
    sizes: list[int] = []
    day: date | None = None
    price: Decimal = Decimal(0)
    loose: str = Field("", strict=False)


class Mixed(BaseModel):
    count: StrictInt = 0
    limit: int | None = Field(None, strict=True)
    flag: StrictBool = False
    names: list[StrictStr] = []
    either: StrictInt | StrictBool = 0
    order: Order | None = None
    postcode: str = ""
    port: int = 0


class Counts(RootModel[list[int]], strict=True):
    pass


@pydantic.dataclasses.dataclass(config={"strict": True})
class Point:
    x: int


@dataclass
class Basket:
    order: Order | None = None
    count: StrictInt = 0


class Parcel(BaseModel):
    name: str
    weight: int


@dataclass
class Crate:
    quantity: int
    weight: int


@pydantic.with_config(strict=True)
class Stock(TypedDict):
    count: int


def read(value: object, kind: Any) -> Any:
    found, problem = from_json(json.dumps(value).encode(), kind)
    assert problem is None
    return found


@pytest.mark.parametrize(
    ("kind", "stored", "field"),
    [
        (Order, {"quantity": "5"}, "quantity"),
        (Order, {"quantity": 5.0}, "quantity"),
        (Order, {"quantity": True}, "quantity"),
        (Order, {"quantity": "5", "price": 1.5}, "quantity"),
        (Order, {"name": 5}, "name"),
        (Order, {"is_paid": "yes"}, "is_paid"),
        (Order, {"is_paid": 1}, "is_paid"),
        (Order, {"sizes": "[1]"}, "sizes"),
        (Order, {"sizes": ["1"]}, "sizes"),
        (Order, {"day": "2026-01-02\n"}, "day"),
        (Order, '{"quantity": 5}', ""),
        (Mixed, {"count": "5"}, "count"),
        (Mixed, {"limit": "5"}, "limit"),
        (Mixed, {"flag": "true", "postcode": 1}, "flag"),
        (Mixed, {"names": [1]}, "names"),
        (Mixed, {"either": "1"}, "either"),
        (Mixed, {"order": {"quantity": "5"}}, "order.quantity"),
        (Counts, ["5"], ""),
        (Point, {"x": "5"}, "x"),
        (Basket, {"order": {"quantity": "5"}}, "order.quantity"),
        (Basket, {"count": "5"}, "count"),
        (dict[str, Order], {"a": {"quantity": "5"}}, "a.quantity"),
        (Order | Parcel, {"name": 5}, ""),
        (Order | Crate, {"quantity": "5"}, ""),
        (Order | list[int], '{"quantity": 5}', ""),
        (StrictInt | list[int], "5", ""),
        (StrictStr | list[str], 5, ""),
        (Stock, {"count": "5"}, "count"),
        (StrictInt, "5", ""),
        (StrictStr, 5, ""),
        (Annotated[list[int], Strict()], "[5]", ""),
    ],
)
def test_nothing_is_converted_for_a_strict_type(kind: Any, stored: object, field: str) -> None:
    value, problem = from_json(json.dumps(stored).encode(), kind)
    assert problem is not None, value
    assert problem.field.startswith(field)


def test_the_other_fields_still_get_their_readings() -> None:
    order = {"quantity": 5, "day": "2026-01-02", "loose": 7}
    found = read({"count": 1, "postcode": 8540, "port": "80", "order": order}, Mixed)
    expected = Order(quantity=5, day=date(2026, 1, 2), loose="7")
    assert found == Mixed(count=1, postcode="8540", port=80, order=expected)


def test_a_strict_decimal_keeps_its_digits() -> None:
    found, _ = from_json(b'{"price": 0.12345678901234567890, "day": "2026-01-02"}', Order)
    assert str(found.price) == "0.12345678901234567890"
