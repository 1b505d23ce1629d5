"""``update`` keeps what its function did not change."""

from collections import Counter
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from typing import Any
from uuid import uuid4

import pydantic
import pytest

from kvorum.client import TypeMismatch
from tests.support.client.scripted import call, client_of, entered

JSON = "application/json"
LONG = "1.000000000000000001"
LONGER = "1.000000000000000002"


@dataclass
class Wallet:
    balance: float
    visits: int


@dataclass
class Order:
    price: Decimal
    at: datetime
    tags: set[int]


class WalletModel(pydantic.BaseModel):
    balance: float
    visits: int


@pytest.fixture
async def client(kind: str, url: str) -> AsyncIterator[Any]:
    async with entered(client_of(kind, url)) as opened:
        yield opened


async def updated(
    client: Any, stored: str, function: Callable[[Any], Any], media: str = JSON, **options: Any
) -> tuple[str, str]:
    """Return the text and the content type that an update leaves."""
    key = f"update/{uuid4()}"
    await call(client.put, key, stored.encode(), content_type=media)
    await call(client.update, key, function, **options)
    item = await call(client.get, key)
    return item.raw.decode(), item.content_type


@pytest.mark.parametrize(
    ("stored", "kind_of_value", "function", "expected"),
    [
        ("db-1", str, lambda host: host.replace("1", "é"), "db-é"),
        ("db-1", None, lambda raw: raw.decode() + "0", "db-10"),
        ("db-1", bytes, bytes.upper, "DB-1"),
        ('"a"\n', str | None, str.upper, '"A"'),
        ("5\n", int, lambda number: number + 1, "6"),
        ('{"a":1.10}\n', dict, lambda value: value | {"b": 2}, '{"a":1.10,"b":2}'),
    ],
)
async def test_a_value_of_another_content_type_keeps_its_form(
    client: Any, stored: str, kind_of_value: Any, function: Any, expected: str
) -> None:
    result = await updated(client, stored, function, "text/plain", type=kind_of_value)
    assert result == (expected, "text/plain")


async def test_a_json_string_stays_one(client: Any) -> None:
    assert await updated(client, '"a"', str.upper, type=str) == ('"A"', JSON)


@pytest.mark.parametrize(
    ("stored", "function", "expected"),
    [
        (LONG, lambda same: same, LONG),
        ('{"a":[1e400,-1E999]}', lambda old: old | {"b": 1}, '{"a":[1e400,-1E999],"b":1}'),
        ('{"a":1e3,"b":1.50}', lambda old: old | {"c": 1.5}, '{"a":1e3,"b":1.50,"c":1.5}'),
        (f'{{"a":{LONG}}}', lambda old: {"b": (old["a"],), "a": 1.0}, f'{{"b":[{LONG}],"a":1.0}}'),
        (f"[{LONG},{LONGER},2.50]", lambda old: [old[2] * 2, old[1]], f"[5.0,{LONGER}]"),
    ],
)
async def test_untyped_numbers_keep_their_digits_wherever_they_move(
    client: Any, stored: str, function: Any, expected: str
) -> None:
    assert await updated(client, stored, function) == (expected, JSON)


@pytest.mark.parametrize(
    ("options", "function"),
    [
        ({"type": Wallet}, lambda old: replace(old, visits=2)),
        ({"type": WalletModel}, lambda old: old.model_copy(update={"visits": 2})),
        ({"type": dict[str, Any]}, lambda old: old | {"visits": 2}),
        ({"default": Counter()}, lambda old: old + Counter(visits=1)),
    ],
)
async def test_typed_numbers_keep_their_digits(client: Any, options: Any, function: Any) -> None:
    stored = f'{{"balance":{LONG},"visits":1,"new":1e3}}'
    text, _ = await updated(client, stored, function, **options)
    assert text == stored.replace('"visits":1', '"visits":2')


async def test_unchanged_fields_keep_their_spelling(client: Any) -> None:
    stored = '{"price":12.50,"at":"2030-01-01T00:00:00.123456789+00:00","tags":[3,1,2]}'
    text, _ = await updated(client, stored, lambda old: replace(old, tags={1, 2, 4}), type=Order)
    assert text == stored.replace("3,1,2", "1,2,4")


async def test_digits_whose_place_is_unclear_are_not_rounded(client: Any) -> None:
    def change_and_move(old: list[Wallet]) -> list[Wallet]:
        return [old[1], replace(old[0], visits=9)]

    stored = '[{"balance":1.50,"visits":1},{"balance":2.50,"visits":2}]'
    text, _ = await updated(client, stored, change_and_move, type=list[Wallet])
    assert text == '[{"balance":2.50,"visits":2},{"balance":1.5,"visits":9}]'
    with pytest.raises(TypeMismatch, match="digits"):
        await updated(client, stored.replace("1.50", LONG), change_and_move, type=list[Wallet])
