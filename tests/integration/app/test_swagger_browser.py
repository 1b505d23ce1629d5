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
from tests.support.net.nginx import HOST, PATH, nginx
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.secured import require_tls, start_secured

pytestmark = pytest.mark.deploy

DEADLINE_S = 60
"""Swagger UI needs about 10 s of CPU time to open an operation on a slow machine."""

PASSWORD = "correct hörse батарея"
PUT = "#operations-keys-putKey"
GET = "#operations-keys-getKey"
WHO_AM_I = "#operations-users-whoAmI"


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[Chrome]:
    with open_browser(tmp_path / "profile", "1280,800", here=HOST) as chrome:
        yield chrome


class Page:
    """A page object for Swagger UI."""

    def __init__(self, browser: Chrome, origin: str) -> None:
        self.browser = browser
        self.origin = origin
        self._wait = WebDriverWait(
            browser, DEADLINE_S, ignored_exceptions=(StaleElementReferenceException,)
        )
        browser.get(f"{origin}/swagger")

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

    def authorize(self, user: str, password: str) -> None:
        self.click(".auth-wrapper .authorize")
        self.fill(".modal-ux [name=username]", user)
        self.fill(".modal-ux [name=password]", password)
        self.click(".modal-ux form:has([name=username]) .authorize")
        self.click(".modal-ux .close-modal")

    def try_out(self, operation: str) -> None:
        self.click(f"{operation} .opblock-summary-control")
        self.click(f"{operation} .try-out__btn")

    def prepare(self, operation: str, key: str) -> None:
        """Choose "Try it out", and enter the key."""
        self.try_out(operation)
        self.fill(f"{operation} tr[data-param-name='key'] input", key)

    def execute(self, operation: str) -> str:
        """Send the request, which must succeed, and return the displayed body."""
        self.click(f"{operation} .execute")
        response = f"{operation} .live-responses-table tr.response"
        body = self.find(f"{response} .highlight-code pre").text
        assert self.find(f"{response} .response-col_status").text.startswith("200"), body
        return body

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


@pytest.mark.timeout(300)
def test_try_it_out_behind_a_proxy_with_a_path(
    browser: Chrome, node: NodeProcess, tmp_path: Path
) -> None:
    """The proxy terminates TLS under its own host name, which the node must allow."""
    start_secured(node, tmp_path, PASSWORD, ALLOWED_HOSTS=HOST)
    with nginx(node.environ["REST_ADDRESS"], tmp_path) as origin:
        page = Page(browser, origin)
        page.authorize("root", PASSWORD)
        page.prepare(PUT, "swagger//kéy")
        page.fill(f"{PUT} textarea.body-param__text", '{"value": 12345678901234567890}')
        page.execute(PUT)
        page.prepare(GET, "swagger//kéy")
        assert '"value": 12345678901234567890' in page.execute(GET)
        assert page.find(".servers select").text.startswith(f"{origin} - ")

    assert node.request("GET", "/key/swagger//kéy", auth=("root", PASSWORD)).status_code == 200
    urls = requested(browser)
    assert f"{PATH}/key/swagger%2F%2Fk%C3%A9y" in {urlsplit(url).path for url in urls}
    assert hosts(urls) == {HOST}
    assert errors(browser) == []


@pytest.mark.timeout(300)
def test_try_it_out_on_a_node_that_requires_tls(
    browser: Chrome, node: NodeProcess, tmp_path: Path
) -> None:
    start_secured(node, tmp_path, PASSWORD, **require_tls(node, tmp_path))
    page = Page(browser, node.url)
    page.authorize("root", PASSWORD)
    page.try_out(WHO_AM_I)
    assert '"user": "root"' in page.execute(WHO_AM_I)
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
