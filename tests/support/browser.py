"""Headless Chromium for tests. Requires ``apt-get install chromium chromium-driver``."""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from selenium.webdriver import Chrome, ChromeOptions
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.remote.command import Command
from selenium.webdriver.remote.webdriver import WebDriver

from tests.support.firefox import LoggingFirefox

FLAGS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
    # Reuse renderer processes. Starting one for each page nearly doubles the cost of loading it.
    "--disable-site-isolation-trials",
    "--disable-features=BackForwardCache,RenderDocument,SpareRendererForSitePerProcess",
    # Save the messages between Chromium's processes, and the frames of scrolling and fading.
    "--enable-features=NetworkServiceInProcess2",
    "--in-process-gpu",
    "--disable-smooth-scrolling",
    "--force-prefers-reduced-motion",
)
_NAMES = "MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.*"
BLANK = {"session": {"restore_on_startup": 4, "startup_urls": ["about:blank"]}}
"""Preferences without a start page, which would contact a search engine and clutter the logs."""


def program(name: str) -> str:
    path = shutil.which(name)
    assert path, f"{name} is missing; install it: apt-get install chromium chromium-driver"
    return path


@contextmanager
def open_browser(profile: Path, size: str = "1280,2400", *, here: str = "") -> Iterator[Chrome]:
    """Start Chromium with a profile directory and a window size.

    ``here`` is an additional host name that resolves to 127.0.0.1.
    """
    names = f"MAP {here} 127.0.0.1, {_NAMES}" if here else _NAMES
    options = ChromeOptions()
    options.binary_location = program("chromium")
    own = (f"window-size={size}", f"user-data-dir={profile}", f"host-resolver-rules={names}")
    for flag in (*FLAGS, *(f"--{each}" for each in own)):
        options.add_argument(flag)
    options.accept_insecure_certs = True  # Test certificates have no trusted CA.
    options.add_experimental_option("prefs", BLANK)
    options.set_capability("goog:loggingPrefs", {"performance": "ALL", "browser": "SEVERE"})
    chrome = Chrome(options=options, service=Service(program("chromedriver")))
    try:
        yield chrome
    finally:
        chrome.quit()


def clear_cookies(browser: WebDriver) -> None:
    """Delete the cookies of all hosts."""
    if isinstance(browser, Chrome):
        browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
    else:
        browser.storage.delete_cookies()


def clear_requests(browser: WebDriver) -> None:
    """Empty Chromium's request log, so that later tests do not see this one's hosts."""
    if isinstance(browser, Chrome):
        requested(browser)


def requested(browser: WebDriver) -> list[str]:
    """Return the URLs that pages have requested since the last call. Only Chromium logs them."""
    messages = [json.loads(entry["message"])["message"] for entry in _log(browser, "performance")]
    return [
        message["params"]["request"]["url"]
        for message in messages
        if message["method"] == "Network.requestWillBeSent"
    ]


def hosts(urls: list[str]) -> set[str | None]:
    """Return the hosts of the URLs, ignoring ``data:`` and ``blob:`` URLs."""
    return {urlsplit(url).hostname for url in urls if not url.startswith(("data:", "blob:"))}


def errors(browser: WebDriver) -> list[str]:
    """Return the console errors. Warnings are left out because they vary between versions."""
    if isinstance(browser, LoggingFirefox):
        return browser.take_errors()
    return [entry["message"] for entry in _log(browser, "browser")]


def _log(browser: WebDriver, kind: str) -> list[dict[str, str]]:
    response = browser.execute(Command.GET_LOG, {"type": kind})
    entries: list[dict[str, str]] = response["value"]
    return entries
