"""How credentials look, and which names and passwords are taken."""

from base64 import b64encode
from collections.abc import Callable

import pytest

from kvorum.errors import InvalidRequest
from kvorum.security import (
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
def test_other_credentials_are_nobodys(value: bytes) -> None:
    assert parse_authorization(value) is None


def test_names_and_passwords_that_nobody_can_use_are_refused() -> None:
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
