"""The prefixes of an undo select all changed keys, and few others."""

from itertools import permutations
from random import Random

import pytest

from kvorum.bulk.covering import PREFIXES_MAX, Cover, range_prefix


@pytest.mark.parametrize(
    ("keys", "prefixes"),
    [
        ("", ""),
        ("shop/a shop/b/c", "shop/"),
        ("shop/key1 shop/key2", "shop/"),
        ("shop/eu-1 shop/eu-2", "shop/eu-"),
        ("shop/a stock/b billing/c", "billing/ shop/ stock/"),
        ("K1 K2 port", "K port"),
        ("sa sb shop/a", "s"),
        ("a/b/\0x a/b/\0y", "a/b/"),
    ],
)
def test_keys_are_covered_by_folder_in_any_order(keys: str, prefixes: str) -> None:
    for order in permutations(keys.split()):
        assert Cover(order).prefixes == prefixes.split()


def test_too_many_folders_have_one_prefix() -> None:
    keys = [f"team-{number}/key" for number in range(PREFIXES_MAX + 1)]
    assert len(Cover(keys[1:]).prefixes) == PREFIXES_MAX
    assert Cover(keys).prefixes == ["team-"]
    assert Cover([*keys, "other/key"]).prefixes == [""]


def test_the_prefixes_stay_within_a_known_folder() -> None:
    assert Cover().within("app/") == ["app/"]
    assert Cover(["app/key1", "app/key2"]).within("app/key") == ["app/key"]
    assert Cover(["app/a/1", "app/a/2"]).within("app/") == ["app/a/"]


@pytest.mark.parametrize(
    ("start", "end", "prefix"),
    [
        ("shop/", "shop0", "shop/"),
        ("shop/m", "shop0", "shop/"),
        ("a/shop", "a/shoq", "a/shop"),
        ("shop/a", "shop/m", "shop/"),
        ("log/2026-01", "log/2026-06", "log/2026-"),
        ("shop", "shop0", "shop"),
        ("shop/", "", ""),
        ("", "shop/", ""),
    ],
)
def test_the_prefix_of_a_range(start: str, end: str, prefix: str) -> None:
    assert range_prefix(start, end) == prefix


def test_every_key_is_selected_exactly_once() -> None:
    random = Random(0)
    for _ in range(500):
        count = random.randint(2, 40)
        keys = ["".join(random.choices("ab/0-", k=random.randint(1, 5))) for _ in range(count)]
        prefixes = Cover(keys).prefixes
        assert all(sum(map(key.startswith, prefixes)) == 1 for key in keys)
        start, end = sorted(keys[:2])
        assert all(key.startswith(range_prefix(start, end)) for key in keys if start <= key < end)
