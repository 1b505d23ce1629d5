"""By which name and for which scheme a login is kept."""

import pytest

from kvorum.rest.browser import login_cookie
from tests.unit.rest.asgi import http_scope

ID = "5f0c2a9e3b7d1846"


def test_a_new_login_replaces_one_by_https_that_comes_over_http() -> None:
    """Browsers send it to ``localhost``, and keep a new one from there."""
    old = b"kvorum-login-https-5f0c2a9e3b7d1846=kvt_old"
    headers = [(b"origin", b"http://localhost:8081"), (b"cookie", old)]
    cookie = login_cookie(http_scope("POST", b"/auth/login", headers), ID, "kvt_new")
    assert cookie.startswith(b"kvorum-login-https-5f0c2a9e3b7d1846=kvt_new; ")
    assert cookie.endswith(b"; Secure")


@pytest.mark.parametrize(
    ("scheme", "origin", "is_secure"),
    [
        ("http", b"https://kv.example", True),
        ("https", b"http://kv.example", False),
        ("https", b"null", True),
        ("http", b"null", False),
    ],
)
def test_the_browsers_scheme_counts_and_not_the_proxys(
    scheme: str, origin: bytes, is_secure: bool
) -> None:
    scope = http_scope("POST", b"/auth/login", [(b"origin", origin)])
    scope["scheme"] = scheme
    cookie = login_cookie(scope, ID, "kvt_new")
    name = b"kvorum-login-https-" if is_secure else b"kvorum-login-http-"
    assert (cookie.startswith(name), cookie.endswith(b"; Secure")) == (True, is_secure)
