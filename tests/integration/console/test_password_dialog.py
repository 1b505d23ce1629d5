"""Chromium opens no password dialog of its own on a secured node."""

from pathlib import Path

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.signing_in import PASSWORDS, sign_in
from tests.support.browser import open_browser
from tests.support.processes.nodes import NodeProcess

NAME = "kvorum.example"
"""Unlike for ``localhost``, a browser sends no ``Sec-Fetch-Mode`` to it over plain HTTP."""
FETCH = """
const [done] = arguments;
fetch("/keys").then((response) => done(response.status), (error) => done(String(error)));
"""


def test_a_401_reaches_the_page_instead_of_a_dialog(tmp_path: Path) -> None:
    """While a dialog is open, the page stays blank and a script's request does not end."""
    users = tmp_path / "users"
    users.mkdir()
    (users / "root").write_text(PASSWORDS["root"])
    node = NodeProcess(tmp_path)
    try:
        node.start(ALLOWED_HOSTS=NAME, AUTH_SETUP_DIR=str(users))
        port = node.environ["REST_ADDRESS"].rpartition(":")[2]
        with open_browser(tmp_path / "profile", here=NAME) as browser:
            for host in ("localhost", NAME):
                page = ConsolePage(browser, f"http://{host}:{port}")
                members = f"http://{host}:{port}/cluster/members"
                browser.get(members)
                page.sees("urn:kvorum:problem:unauthenticated")
                page.open("keys")
                assert browser.execute_async_script(FETCH) == 401
                sign_in(page, "root", PASSWORDS["root"])
                page.sees("No keys yet")
                page.open("raft", tab="log")
                page.find(".log td")
                assert "compacted" not in page.text, "the log of a new cluster is complete"
                browser.get(members)
                page.sees('"members"')
    finally:
        node.close()


def test_a_page_that_is_not_served_anonymously_offers_to_sign_in(tmp_path: Path) -> None:
    """Authentication is off, and the node does not know the name that the browser uses."""
    node = NodeProcess(tmp_path)
    try:
        port = node.environ["REST_ADDRESS"].rpartition(":")[2]
        node.start(REST_ADDRESS=f"0.0.0.0:{port}")
        with open_browser(tmp_path / "profile", here=NAME) as browser:
            page = ConsolePage(browser, f"http://{NAME}:{port}")
            page.open("keys")
            page.sees("Sign in")
            page.sees("add it to ALLOWED_HOSTS")
    finally:
        node.close()
