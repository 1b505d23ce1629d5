"""Parsing of credentials, validation of names and passwords, and merging of permissions."""

from base64 import b64encode
from collections.abc import Callable
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import Access, Permission
from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.node.auth.security import (
    MergedRanges,
    MergedRoles,
    PresentedPassword,
    PresentedToken,
    check_name,
    check_password,
    check_user_name,
    digest_of,
    parse_authorization,
    parse_token,
    token_text,
)

# --- Credentials, names and passwords --------------------------------------------------------

SECRET = bytes(range(32))
TOKEN = token_text("0123456789abcdef", 500, SECRET).encode()


def test_a_token_comes_back_with_the_hash_of_its_secret() -> None:
    assert TOKEN.startswith(b"kvt_0123456789abcdef_1f4_0001")
    assert parse_token(TOKEN) == PresentedToken("0123456789abcdef", 500, digest_of(SECRET))


@pytest.mark.parametrize("text", [b"", b"kvt_", TOKEN[:-1], TOKEN + b"0", TOKEN.upper(), b"x.5"])
def test_anything_else_is_no_token(text: bytes) -> None:
    assert parse_token(text) is None


def test_credentials_of_all_kinds() -> None:
    basic = b"Basic " + b64encode("jürgen:a:b".encode())
    assert parse_authorization(basic) == PresentedPassword("jürgen", "a:b")
    token = parse_token(TOKEN)
    for value in (TOKEN, b"Bearer " + TOKEN, b"bearer  " + TOKEN):
        assert parse_authorization(value) == token


@pytest.mark.parametrize(
    "value", [b"", b"Basic", b"Basic !!!", b"Basic " + b64encode(b"no colon"), b"Digest x", b"\xff"]
)
def test_other_authorization_values_are_not_credentials(value: bytes) -> None:
    assert parse_authorization(value) is None


def test_invalid_names_and_passwords_are_rejected() -> None:
    check_user_name("ann@example.org")
    check_password("correct horse")
    checks: tuple[Callable[[], None], ...] = (
        lambda: check_user_name("a:b"),
        lambda: check_name("a\n", "role"),
        lambda: check_name("a" * 129, "role"),
        lambda: check_password("short"),
        lambda: check_password("é" * 600),
    )
    for check in checks:
        with pytest.raises(InvalidRequest):
            check()


# --- Merged permissions agree with a check of each key ---------------------------------------

KEYS = [bytes(one) for length in range(3) for one in product(b"abc", repeat=length)]
ENDS = st.one_of(st.none(), st.sampled_from([*KEYS, b"d"]))
RANGES = st.builds(KeyRange, st.sampled_from([*KEYS, b"\0"]), ENDS)


@given(st.lists(RANGES, max_size=5), RANGES)
def test_a_range_is_covered_if_each_of_its_keys_is(ranges: list[KeyRange], asked: KeyRange) -> None:
    """The probes, all alphabet keys and one between each pair, represent all non-empty keys."""
    merged = MergedRanges(ranges)
    probes = sorted({*KEYS, *(key + b"\0" for key in KEYS), b"d", b"e"} - {b""})
    for key in probes:
        assert merged.has(key) is any(key in one for one in ranges)
    found = [key for key in probes if key in asked]
    if found:
        assert merged.covers(asked) is all(map(merged.has, found))


def test_neighbours_make_one_range() -> None:
    merged = MergedRanges((KeyRange(b"b", b"c"), KeyRange(b"a", b"b")))
    assert merged.covers(KeyRange(b"a", b"c"))
    assert not merged.covers(KeyRange(b"a", None))
    assert not merged.covers(EVERYTHING)


def test_no_key_is_empty() -> None:
    assert MergedRanges((KeyRange(b"\0", None),)).covers(EVERYTHING)


def test_reading_and_writing_are_apart() -> None:
    reader = (Permission(Access.READ, prefix_range(b"a/")),)
    writer = (Permission(Access.WRITE, single_key(b"b")), Permission(Access.BOTH, single_key(b"c")))
    grants = MergedRoles().grants((reader, writer))
    assert [grants.to(Access.READ).has(key) for key in (b"a/x", b"b", b"c")] == [True, False, True]
    assert [grants.to(Access.WRITE).has(key) for key in (b"a/x", b"b", b"c")] == [False, True, True]
