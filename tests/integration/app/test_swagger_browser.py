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
PASSWORD = "correct hörse батарея"
PUT = "#operations-keys-putKey"
GET = "#operations-keys-getKey"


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

    def authorize(self, user: str, password: str) -> None:
        self.click(".auth-wrapper .authorize")
        self.fill(".modal-ux [name=username]", user)
        self.fill(".modal-ux [name=password]", password)
        self.click(".modal-ux form:has([name=username]) .authorize")
        self.click(".modal-ux .close-modal")

    def prepare(self, operation: str, key: str) -> None:
        """Choose "Try it out", and enter the key."""
        self.click(f"{operation} .opblock-summary-control")
        self.click(f"{operation} .try-out__btn")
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
def test_try_it_out_behind_an_ingress(browser: Chrome, node: NodeProcess, tmp_path: Path) -> None:
    """The ingress terminates TLS under its own host name, which the node must allow.

    The node requires authentication, so the page must load without it, and then sign in.
    """
    users = tmp_path / "users"
    users.mkdir()
    (users / "root").write_text(PASSWORD, encoding="utf-8")
    node_port = int(node.environ["REST_ADDRESS"].rpartition(":")[2])
    with tls_proxy(node_port, *make_certificate(tmp_path)) as port:
        origin = f"https://{OUTSIDE}:{port}"
        node.start(ALLOWED_HOSTS=OUTSIDE, ALLOWED_ORIGINS=origin, AUTH_SETUP_DIR=str(users))
        page = Page(browser, origin)
        page.authorize("root", PASSWORD)
        page.prepare(PUT, "swagger/kéy")
        page.fill(f"{PUT} textarea.body-param__text", '{"value": 12345678901234567890}')
        page.execute(PUT)
        page.prepare(GET, "swagger/kéy")
        assert '"value": 12345678901234567890' in page.execute(GET)
        assert page.find(".servers select").text.startswith(f"{origin} - ")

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
