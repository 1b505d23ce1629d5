"""The prefix that several keys share."""

import pytest

from kvorum.util.text import common_prefix


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ([], ""),
        (["shop/limit"], "shop/limit"),
        (["shop/limit", "shop/"], "shop/"),
        (["shop/limit", "shop/länge", "shop/limits"], "shop/l"),
        (["shop/a", "billing/a", "shop/b"], ""),
        (["shop/", ""], ""),
    ],
)
def test_the_longest_shared_prefix_is_found(texts, expected):
    assert common_prefix(texts) == expected
