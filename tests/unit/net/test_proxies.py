"""The choice of a proxy from the environment. No request is sent."""

import pytest

from kvorum.net.proxies import proxy_for
from tests.support.net.proxy import set_proxy_variables

PROXY = "http://proxy.invalid:3128"


@pytest.mark.parametrize(
    ("entry", "exempt", "other"),
    [
        ("fd01::/48", "[fd01::7]", "[fd02::7]"),
        ("fd01::443", "[fd01::443]", "[fd01::1]"),
        ("[fd01::7]:8443", "[fd01::7]:8443", "[fd01::7]"),
        ("10.128.0.1/14", "10.130.0.1:9000", "10.132.0.1"),
        (".svc", "minio.data.svc", "minio.svc.invalid"),
        ("*.svc", "minio.svc", "mysvc"),
        ("A.invalid", "a.invalid", "ba.invalid"),
        ("a.invalid:443", "b.a.invalid", "a.invalid:9000"),
        ("https://a.invalid", "a.invalid", "b.invalid"),
    ],
)
def test_no_proxy_exempts_hosts(
    entry: str, exempt: str, other: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_proxy_variables(monkeypatch, HTTPS_PROXY=PROXY, NO_PROXY=f"[/99,, {entry} ,localhost")
    assert (proxy_for(f"https://{exempt}/a"), proxy_for(f"https://{other}/a")) == (None, PROXY)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, None),
        ({"HTTP_PROXY": PROXY}, None),
        ({"https_proxy": "proxy.invalid:3128"}, PROXY),
        ({"ALL_PROXY": PROXY}, PROXY),
        ({"ALL_PROXY": "socks5://proxy.invalid"}, None),
        ({"HTTPS_PROXY": PROXY, "no_proxy": "*"}, None),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "a.invalid", "no_proxy": ""}, None),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "a.invalid", "no_proxy": " "}, None),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "", "no_proxy": "a.invalid"}, None),
        ({"HTTPS_PROXY": PROXY, "NO_PROXY": "a.invalid", "no_proxy": "b.invalid"}, PROXY),
    ],
)
def test_the_variable_for_the_scheme_applies(
    variables: dict[str, str], expected: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    set_proxy_variables(monkeypatch, **variables)
    assert proxy_for("https://a.invalid/") == expected
