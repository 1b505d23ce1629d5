"""A page object that drives the console by its visible text."""

from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote, urlencode

from selenium.common.exceptions import StaleElementReferenceException, TimeoutException
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.ui import WebDriverWait

from tools.build_console import SOURCE

DEADLINE_S = 30
AXE = SOURCE / "node_modules" / "axe-core" / "axe.min.js"
_RUN_AXE = """
const done = arguments[arguments.length - 1];
axe.run(document, {resultTypes: ["violations"]}).then((found) => done(found.violations.map(
  (one) => `${one.id}: ${one.nodes.map((node) => node.target.join(" ")).join(", ")}`)));
"""
# WebDriver's `is_displayed` sends a large script for each element, so the page does the filtering.
_DEFINE_VISIBLE = """
const visible = (css) => [...document.querySelectorAll(css)].filter(
  (element) => element.checkVisibility({opacityProperty: true, visibilityProperty: true}));
"""
_VISIBLE = _DEFINE_VISIBLE + "return visible(arguments[0]);"
_BUTTON = (
    _DEFINE_VISIBLE
    + r"""
const labels = (element) => [element.textContent.trim().replace(/\s+/g, " "), element.ariaLabel];
return visible("button, a").findLast((element) => labels(element).includes(arguments[0]));
"""
)
_INSERT_TEXT = "document.execCommand('insertText', false, arguments[0])"


class ConsolePage:
    """One browser tab, showing the console of the node at ``origin``."""

    def __init__(self, browser: WebDriver, origin: str) -> None:
        self.browser = browser
        self.origin = origin
        self.expects_failures = False

    def open(self, page: str, path: str = "", **query: str) -> None:
        """Load a page from scratch, discarding any state that is not in the URL."""
        address = f"#/{page}" + (f"/{quote(path, safe='')}" if path else "")
        if query:
            address += f"?{urlencode(query, quote_via=quote)}"
        self.browser.get("about:blank")
        self.browser.get(f"{self.origin}/console/{address}")

    def wait[T](self, what: str, condition: Callable[[], T | None]) -> T:
        """Wait until ``condition`` returns a true value, and return that value."""
        waiting = WebDriverWait(
            self.browser,
            DEADLINE_S,
            poll_frequency=0.1,
            ignored_exceptions=(StaleElementReferenceException,),
        )
        try:
            return waiting.until(lambda _: condition())  # type: ignore[return-value]
        except TimeoutException:
            raise AssertionError(f"not seen: {what}; page text: {self.text}") from None

    @property
    def text(self) -> str:
        """The visible text, with no-break spaces replaced by ordinary ones."""
        # Firefox returns None if the page reloads meanwhile.
        output: str = self.browser.execute_script("return document.body?.innerText") or ""
        return output.replace("\u00a0", " ").replace("\u202f", " ")

    def sees(self, *texts: str) -> None:
        for text in texts:
            self.wait(text, lambda text=text: text in self.text)  # type: ignore[misc]

    def find(self, css: str) -> WebElement:
        return self.wait(css, lambda: next(iter(self.all(css)), None))

    def all(self, css: str) -> list[WebElement]:
        """Return the visible elements that match a selector."""
        return self.browser.execute_script(_VISIBLE, css)

    def button(self, label: str) -> WebElement:
        """Find a button or link by its label, even if it is disabled."""
        return self.wait(f"button {label}", lambda: self.browser.execute_script(_BUTTON, label))

    def click(self, label: str) -> None:
        button = self.wait(f"{label} can be pressed", lambda: self._enabled_button(label))
        self.browser.execute_script("arguments[0].scrollIntoView({block: 'nearest'})", button)
        button.click()

    def _enabled_button(self, label: str) -> WebElement | None:
        button = self.button(label)
        return button if button.is_enabled() else None

    def button_after(self, text: str, label: str) -> WebElement:
        """Find the first button with this label after ``text``, as in a row of a list."""
        path = f'//*[text()="{text}"]/following::button[normalize-space()="{label}"]'
        return self.wait(
            f"{label} after {text}",
            lambda: next(iter(self.browser.find_elements(By.XPATH, path)), None),
        )

    def choose(self, label: str) -> None:
        """Select a radio button by its label."""
        self.wait(label, lambda: [one for one in self.all("label") if one.text == label])[0].click()

    def write(self, css: str, text: str) -> None:
        """Replace the contents of a field."""
        self.find(css).send_keys(Keys.CONTROL, "a")
        if isinstance(self.browser, Chrome):
            self.browser.execute_cdp_cmd("Input.insertText", {"text": text})
        else:
            self.browser.execute_script(_INSERT_TEXT, text)

    def value(self, css: str) -> str:
        return self.find(css).get_property("value")  # type: ignore[return-value]

    def save_downloads(self, directory: Path) -> None:
        if not isinstance(self.browser, Chrome):
            self.browser.browser.set_download_behavior(allowed=True, destination_folder=directory)
            return
        where = {"behavior": "allow", "downloadPath": str(directory)}
        self.browser.execute_cdp_cmd("Browser.setDownloadBehavior", where)

    # --- appearance --------------------------------------------------------------------

    def emulate(self, width: int, *, is_dark: bool = False) -> None:
        """Set the window width. Chromium also emulates the colour scheme, and a phone if narrow."""
        if not isinstance(self.browser, Chrome):
            self.browser.browsing_context.set_viewport(
                context=self.browser.current_window_handle, viewport={"width": width, "height": 800}
            )
            return
        is_phone = width < 760
        size = {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": is_phone}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        self.browser.execute_cdp_cmd("Emulation.setTouchEmulationEnabled", {"enabled": is_phone})
        scheme = {"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def violations(self) -> list[str]:
        """Return the accessibility violations that axe-core finds."""
        self.browser.execute_script(_source(AXE))
        found: list[str] = self.browser.execute_async_script(_RUN_AXE)
        return found

    def is_too_wide(self) -> bool:
        width, seen = self.browser.execute_script(
            "return [document.documentElement.scrollWidth, innerWidth]"
        )
        return bool(width > seen)


def _source(path: Path) -> str:
    assert path.is_file(), f"{path} is missing; run: make programs"
    return path.read_text(encoding="utf-8")
