"""Three nodes and one browser, shared by the console tests. Each test uses its own keys."""

import os
from collections.abc import Iterator

import httpx
import pytest
from selenium.webdriver.remote.webdriver import WebDriver

from tests.integration.console.console_page import ConsolePage
from tests.support.browser import errors, open_browser
from tests.support.firefox import open_firefox
from tests.support.net.nginx import HOST
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster

FOUNDERS = range(3)


@pytest.fixture(scope="package")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PodCluster]:
    with PodCluster(tmp_path_factory.mktemp("console"), len(FOUNDERS)) as running:
        running.start_founders()
        yield running


@pytest.fixture(scope="package")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[WebDriver]:
    """Start Chromium, or Firefox for ``make console-firefox``."""
    profile = tmp_path_factory.mktemp("browser") / "profile"
    is_firefox = os.environ.get("CONSOLE_BROWSER") == "firefox"
    with open_firefox() if is_firefox else open_browser(profile, "1280,800", here=HOST) as driver:
        driver.set_script_timeout(60)
        yield driver


@pytest.fixture
def page(browser: WebDriver, nodes: PodCluster) -> Iterator[ConsolePage]:
    """Open the console of node 0, and fail the test if the browser logs an error.

    The browser also logs failed requests. Tests that expect them set ``expects_failures``.
    """
    page = ConsolePage(browser, nodes.url(0))
    page.emulate(1280)
    yield page
    browser.get("about:blank")
    noted = errors(browser)
    if page.expects_failures:
        noted = [text for text in noted if "Failed to load resource" not in text]
    assert noted == []


@pytest.fixture
def store(nodes: PodCluster) -> Iterator[httpx.Client]:
    """Return a second client, connected to a different node than the page."""
    with httpx.Client(base_url=nodes.url(1), timeout=30, verify=NO_TLS) as client:
        yield client
