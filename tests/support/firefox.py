"""Headless Firefox for tests. ``python -m tools.ensure_firefox`` installs it and its driver."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, override

from selenium.webdriver import Firefox, FirefoxOptions
from selenium.webdriver.firefox.service import Service

from tools.ensure_firefox import DRIVER

PREFERENCES = {
    # Reuse content processes. Starting one for each page is most of the cost of loading it.
    "fission.autostart": False,
    "dom.ipc.processCount": 1,
    "ui.prefersReducedMotion": 1,
    "general.smoothScroll": False,
    "browser.download.alwaysOpenPanel": False,
    # Every host name resolves to this machine, so Firefox's own services contact no other.
    "network.dns.native-is-localhost": True,
}


class _Geckodriver(Service):
    @override
    def send_remote_shutdown_command(self) -> None:
        """Skip a request that geckodriver rejects. Selenium then terminates the process."""


class LoggingFirefox(Firefox):
    """Collects uncaught exceptions, for which Firefox has no log that WebDriver can read."""

    def __init__(self, options: FirefoxOptions) -> None:
        super().__init__(options=options, service=_Geckodriver(str(DRIVER)))
        self._errors: list[str] = []
        self.script.add_javascript_error_handler(lambda entry: self._errors.append(entry.text))

    @override
    def execute_script(self, script: str, *args: object) -> Any:
        """Run a script that can assign to the page's globals. Firefox gives it its own scope."""
        return super().execute_script(f"with (window) {{\n{script}\n}}", *args)

    def take_errors(self) -> list[str]:
        taken, self._errors = self._errors, []
        return taken


@contextmanager
def open_firefox() -> Iterator[LoggingFirefox]:
    binary = shutil.which("firefox-esr")
    assert binary, "firefox-esr is missing; run: make console-firefox"
    options = FirefoxOptions()
    options.binary_location = binary
    options.add_argument("-headless")
    options.accept_insecure_certs = True  # Test certificates have no trusted CA.
    options.enable_bidi = True
    for name, value in PREFERENCES.items():
        options.set_preference(name, value)
    firefox = LoggingFirefox(options)
    try:
        yield firefox
    finally:
        firefox.quit()
