"""The httpx requests that streams use."""

import httpx
import pytest

from kvorum.client.request import Call, Response
from kvorum.client.wire.httpx_support import build_request
from kvorum.client.wire.retry import Send


@pytest.mark.parametrize(
    ("endpoint", "name"),
    [
        ("https://node.example.:8443", "node.example"),
        ("https://straße.example", "xn--strae-oqa.example"),
        ("https://[::1]:8081", "::1"),
    ],
)
def test_sni_uses_the_dns_form_of_the_host(endpoint: str, name: str) -> None:
    call: Call[Response] = Call("watch", "GET", "/watch", lambda answer: answer, is_stream=True)
    with httpx.Client() as client:
        request = build_request(client, Send(endpoint, call, 1.0, 1.0, 1.0), ())
    assert request.extensions["sni_hostname"] == name
