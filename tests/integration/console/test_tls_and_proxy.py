"""The console of a secured node works over TLS, and behind the manual's proxy with a path."""

import ssl
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
from selenium.webdriver import Chrome

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_file
from tests.integration.console.signing_in import PASSWORDS, sign_in, sign_out
from tests.support.browser import errors, requested
from tests.support.cli.command_line import CommandLine, pasted
from tests.support.net.nginx import HOST, PATH, nginx
from tests.support.net.tls_proxy import LOCAL
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.secured import require_tls, start_secured

ROOT = ("root", PASSWORDS["root"])


@pytest.fixture
def node(tmp_path: Path, browser: Chrome) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path)
    try:
        yield node
    finally:
        browser.get("about:blank")
        browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
        node.close()
    assert [text for text in errors(browser) if "Failed to load resource" not in text] == []


def use_the_console(page: ConsolePage, node: NodeProcess, directory: Path) -> str:
    """Make every kind of request, and return the command that undoes the last write.

    Neither the requests nor the login may leave the URL of the node.
    """
    page.emulate(1280)
    page.save_downloads(directory)
    requested(page.browser)
    page.browser.get(f"{page.origin}/")
    sign_in(page, *ROOT)
    page.click("Download a backup")
    page.wait("the backup", lambda: [*directory.glob("*.snapshot")])
    [cookie] = page.browser.get_cookies()
    assert (cookie["secure"], cookie["path"]) == (True, f"{urlsplit(page.origin).path}/")

    page.browser.get(f"{page.origin}/console#/live")
    page.sees("No changes")
    node.request("PUT", "/key/seen", json={"value": "at once"}, auth=ROOT).raise_for_status()
    page.sees("at once")

    page.open("keys", "a//")
    choose_file(page, directory, {"large": "x" * 1_500_000})
    page.click("Import")
    page.sees("Done: 1 key added")
    undo = page.find(".command code").text
    assert node.request("GET", "/key/a//large", auth=ROOT).status_code == 200
    page.open("cluster", runbook="no-leader")
    page.sees("KvorumQuorumLost")
    page.open("cluster")
    sign_out(page)
    urls = [url for url in requested(page.browser) if url.startswith("http")]
    assert [url for url in urls if not url.startswith(f"{page.origin}/")] == []
    return undo


def test_on_a_node_that_requires_tls(browser: Chrome, node: NodeProcess, tmp_path: Path) -> None:
    start_secured(node, tmp_path, PASSWORDS["root"], **require_tls(node, tmp_path))
    undo = use_the_console(ConsolePage(browser, node.url), node, tmp_path)
    assert f"--endpoint {node.url} " in undo


def test_behind_a_proxy_with_a_path(browser: Chrome, node: NodeProcess, tmp_path: Path) -> None:
    start_secured(node, tmp_path, PASSWORDS["root"], ALLOWED_HOSTS=HOST)
    with nginx(node.environ["REST_ADDRESS"], tmp_path) as url:
        undo = use_the_console(ConsolePage(browser, url), node, tmp_path)
        trusted = ssl.create_default_context(cafile=tmp_path / "certificate.pem")
        lease = {"id": "proxied", "ttlSeconds": 60}
        leases = f"{url.replace(HOST, LOCAL)}/leases"
        granted = httpx.post(leases, json=lease, auth=ROOT, verify=trusted, trust_env=False)
        assert urlsplit(granted.headers["location"]).path == f"{PATH}/leases/proxied"
    assert "--cluster-uid" in undo
    kvorum = CommandLine(node.url)
    kvorum.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(tmp_path / "users/root")}
    kvorum(*pasted(undo))
    assert node.request("GET", "/key/a//large", auth=ROOT).status_code == 404
