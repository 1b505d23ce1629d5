"""``KeyValue.value`` is what ``json.loads`` returns, although it uses a faster decoder."""

import json

from hypothesis import example, given
from hypothesis import strategies as st

from kvorum.client.model import KeyValue

NUMBERS = st.from_regex(
    r"-?(0|[1-9][0-9]{0,40})(\.[0-9]{1,40})?([eE][+-]?[0-9]{1,3})?", fullmatch=True
)
STRINGS = st.from_regex(
    r'"(\\u[dD][89cC]0[01]|\\u00[0e][09]|\\[n/"\\]|[aü😀]){0,4}"', fullmatch=True
)
TEXTS = st.recursive(
    NUMBERS | STRINGS | st.sampled_from(["null", "true", "false"]),
    lambda inner: (
        st.lists(inner, max_size=3).map(lambda items: f"[{', '.join(items)}]")
        | st.lists(st.tuples(STRINGS, inner).map(":".join), max_size=3).map(
            lambda members: "{" + ",".join(members) + "}"
        )
    ),
    max_leaves=5,
)


@given(TEXTS)
@example("[-0, -0.0, -0e0, 1e-999, -1e-999, 5e-324, 2.2250738585072011e-308]")
@example("[18446744073709551615, 18446744073709551616, -9223372036854775809]")
@example("9007199254740993.00000000000000000000000000000000000001")
@example("1" + "0" * 4000)
@example("-1e999")
@example(r'["\ud800", 1]')
@example(r'"\udc00\ud800"')
@example('{"a":1,"b":2,"a":3}')
def test_a_value_is_decoded_as_by_the_standard_library(text: str) -> None:
    item = KeyValue("k", text.encode(), 1, 1, 1)
    assert repr(item.value) == repr(json.loads(text))  # It shows types, order and the sign of 0.
