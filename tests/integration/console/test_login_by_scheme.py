"""One browser signs in to the same node over both HTTPS and HTTP."""

from pathlib import Path

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.signing_in import PASSWORDS, sign_in
from tests.support.browser import open_browser
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess

SCHEMES = ("https", "http")
NAME = "kvorum.example"
"""Not ``localhost``, where browsers treat plain HTTP as a secure context."""


def test_a_user_signs_in_over_https_and_then_over_http(tmp_path: Path) -> None:
    node, pair = NodeProcess(tmp_path), Authority(tmp_path).node()
    try:
        files = {"TLS_CERT_FILE": str(pair.certificate), "TLS_KEY_FILE": str(pair.key)}
        node.start(TLS_MODE="optional", ALLOWED_HOSTS=NAME, **files)
        root = {"password": PASSWORDS["root"], "roles": ["root"]}
        assert node.request("PUT", "/auth/users/root", json=root).status_code == 201
        mode = {"mode": "on", "password": PASSWORDS["root"]}
        assert node.request("PUT", "/auth/mode", json=mode).status_code == 200
        port = node.environ["REST_ADDRESS"].rpartition(":")[2]
        with open_browser(tmp_path / "profile", here=NAME) as browser:
            https, http = (ConsolePage(browser, f"{one}://{NAME}:{port}") for one in SCHEMES)
            for page in (https, http):
                page.open("keys")
                sign_in(page, "root", PASSWORDS["root"])
                page.sees("No keys yet")
            http.click("Sign out")
            http.find("dialog [name=user]")
            https.open("keys")
            https.sees("No keys yet")
    finally:
        node.close()
