"""In a real browser, pages from other origins can neither read nor write a node's keys."""

import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from selenium.webdriver import Chrome

from tests.support.browser import open_browser
from tests.support.processes.nodes import NodeProcess

pytestmark = pytest.mark.deploy

RENAMED = "rebound.example"
"""A third party's host name that now resolves to this machine (DNS rebinding)."""
ASK = """
const [url, method, done] = arguments;
const body = method === "GET" ? undefined : new Blob(['{"value": "foreign"}']);  // of no type
const mode = method === "POST" ? "no-cors" : "cors";
fetch(url, {method, mode, body}).then(answer => answer.text()).then(done, error => done("blocked"));
"""
"""A script for one request. A form-style POST needs no preflight, but its response is opaque."""
FRAMED = """
const [script, url, method, done] = arguments;
const frame = document.createElement("iframe");
frame.sandbox = "allow-scripts";
window.onmessage = event => done(event.data);
const told = JSON.stringify([url, method]);
frame.srcdoc = `<script>
  (function() {${script}})(...${told}, text => parent.postMessage(text, "*"));
<` + "/script>";
document.body.append(frame);
"""
"""The same request from a frame without an origin."""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[int]:
    """Serve a page from another origin and yield the server's port."""
    (tmp_path / "index.html").write_text("<!doctype html><title>another site</title><body>")
    handler = partial(SimpleHTTPRequestHandler, directory=str(tmp_path))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[Chrome]:
    with open_browser(tmp_path / "profile", here=RENAMED) as chrome:
        yield chrome


def attempt(browser: Chrome, page: str, key: str, *, framed: bool = False) -> list[str]:
    """Try every write method and then a read from ``page``, and return what the page sees."""
    browser.get(page)
    script = (FRAMED, ASK) if framed else (ASK,)
    ways = ("POST", "PUT", "DELETE", "GET")
    return [str(browser.execute_async_script(*script, key, method)) for method in ways]


def test_foreign_pages_can_neither_write_nor_read(
    browser: Chrome, node: NodeProcess, site: int
) -> None:
    node.start()
    node.put("colour", "green")
    port = node.environ["REST_ADDRESS"].rpartition(":")[2]
    key = f"http://localhost:{port}/key/colour"
    pages = {
        "another site": (f"http://127.0.0.1:{site}/", key, False),
        "another port": (f"http://localhost:{site}/", key, False),
        "a frame without an origin": (f"http://localhost:{site}/", key, True),
    }
    for who, (page, target, framed) in pages.items():
        reported = attempt(browser, page, target, framed=framed)
        assert not [text for text in reported if "green" in text], who
        assert node.request("GET", "/key/colour").json()["value"] == "green", who


def test_dns_rebinding_is_rejected(browser: Chrome, node: NodeProcess) -> None:
    """After DNS rebinding, the browser treats the page and the node as the same origin."""
    node.start()
    node.put("colour", "green")
    port = node.environ["REST_ADDRESS"].rpartition(":")[2]
    reported = attempt(
        browser, f"http://{RENAMED}:{port}/livez", f"http://{RENAMED}:{port}/key/colour"
    )
    assert not [text for text in reported if "green" in text]
    assert "ALLOWED_HOSTS" in reported[-1], "it was asked, and refused"
    assert node.request("GET", "/key/colour").json()["value"] == "green"


def test_same_origin_pages_can_write(browser: Chrome, node: NodeProcess) -> None:
    """The same script succeeds here, which shows that the other tests can fail."""
    node.start()
    origin = f"http://{node.environ['REST_ADDRESS']}"
    browser.get(f"{origin}/swagger/index.html")
    reported = browser.execute_async_script(ASK, f"{origin}/key/colour", "POST")
    assert node.request("GET", "/key/colour").json().get("value") == "foreign", reported
