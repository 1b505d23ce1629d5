"""Swagger UI of a real node in a real browser: it renders, and "Try it out" writes a key."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from selenium.common.exceptions import StaleElementReferenceException, TimeoutException
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support import expected_conditions as until
from selenium.webdriver.support.ui import WebDriverWait

from tests.support.browser import errors, hosts, open_browser, requested
from tests.support.net.tls_proxy import make_certificate, tls_proxy
from tests.support.processes.nodes import NodeProcess

pytestmark = pytest.mark.deploy

DEADLINE_S = 60
"""Swagger UI needs about 10 s of CPU time to open an operation on a slow machine."""

OUTSIDE = "kv.example"
"""The name at which an ingress serves the node."""


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[Chrome]:
    with open_browser(tmp_path / "profile", "1280,800", here=OUTSIDE) as chrome:
        yield chrome


class Page:
    """A page object for Swagger UI."""

    def __init__(self, browser: Chrome, origin: str) -> None:
        self.browser = browser
        self.origin = origin
        self._wait = WebDriverWait(
            browser, DEADLINE_S, ignored_exceptions=(StaleElementReferenceException,)
        )
        browser.get(f"{origin}/swagger/index.html")

    def find(self, css: str) -> WebElement:
        return self._wait.until(until.visibility_of_element_located((By.CSS_SELECTOR, css)))

    def click(self, css: str) -> None:
        element = self._wait.until(until.element_to_be_clickable((By.CSS_SELECTOR, css)))
        self.browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", element)
        element.click()

    def fill(self, css: str, text: str) -> None:
        field = self.find(css)
        field.send_keys(Keys.CONTROL, "a")  # the page undoes WebDriver's own clear()
        # Paste the text, because the page re-renders on every key press.
        self.browser.execute_cdp_cmd("Input.insertText", {"text": text})

    def put(self, key: str, body: str) -> str:
        """Write a key with "Try it out" and return the displayed status."""
        operation = "#operations-keys-putKey"
        self.click(f"{operation} .opblock-summary-control")
        self.click(f"{operation} .try-out__btn")
        self.fill(f"{operation} tr[data-param-name='key'] input", key)
        self.fill(f"{operation} textarea.body-param__text", body)
        self.click(f"{operation} .execute")
        status = f"{operation} .live-responses-table tr.response .response-col_status"
        return self.find(status).text

    def shows(self, operations: set[str]) -> None:
        """Wait until the page, which renders gradually, shows exactly these operations."""
        ids = "return [...document.querySelectorAll('.opblock')].map((element) => element.id)"

        def difference(browser: Chrome) -> set[str]:
            return set(browser.execute_script(ids)) ^ operations

        try:
            self._wait.until(lambda browser: not difference(browser))
        except TimeoutException:
            assert difference(self.browser) == set()


def operations_of(document: dict[str, Any]) -> set[str]:
    """Return the element IDs that Swagger UI gives the document's operations."""
    return {
        f"operations-{operation['tags'][0]}-{operation['operationId']}"
        for item in document["paths"].values()
        for operation in item.values()
        if isinstance(operation, dict) and "operationId" in operation
    }


def test_try_it_out_behind_an_ingress(browser: Chrome, node: NodeProcess, tmp_path: Path) -> None:
    """The ingress terminates TLS under its own host name, which the node must allow."""
    node_port = int(node.environ["REST_ADDRESS"].rpartition(":")[2])
    with tls_proxy(node_port, *make_certificate(tmp_path)) as port:
        origin = f"https://{OUTSIDE}:{port}"
        node.start(ALLOWED_HOSTS=OUTSIDE, ALLOWED_ORIGINS=origin)
        page = Page(browser, origin)
        assert page.put("swagger/kéy", '{"value": {"from": "browser"}}').startswith("200")
        assert page.find(".servers select").text.startswith(f"{origin} - ")
    assert node.request("GET", "/key/swagger/kéy").json()["value"] == {"from": "browser"}

    urls = requested(browser)
    assert "/key/swagger%2Fk%C3%A9y" in {urlsplit(url).path for url in urls}
    assert hosts(urls) == {OUTSIDE}
    assert errors(browser) == []


@pytest.mark.long  # In CI, the previous test uses the page.
def test_every_operation_is_shown(browser: Chrome, node: NodeProcess) -> None:
    node.start()
    page = Page(browser, f"http://{node.environ['REST_ADDRESS']}")
    document = node.request("GET", "/swagger/openapi.json").json()
    page.shows(operations_of(document))
    assert browser.find_elements(By.CLASS_NAME, "errors-wrapper") == []
    assert page.find(".servers select").text.startswith(f"{page.origin} - ")
    assert hosts(requested(browser)) == {"localhost"}
    assert errors(browser) == []
