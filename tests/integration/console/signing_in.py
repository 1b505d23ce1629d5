"""Signs in to the console."""

from tests.integration.console.console_page import ConsolePage

PASSWORDS = {
    "root": "correct horse battery",
    "ann": "incorrect donkey battery",
    "ben": "battery of his own",
}


def sign_in(page: ConsolePage, user: str, password: str) -> None:
    page.write("dialog [name=user]", user)
    page.write("dialog [name=password]", password)
    page.click("Sign in")


def sign_out(page: ConsolePage) -> None:
    """Wait for the reload too, because the old page may briefly show the sign-in dialog."""
    page.browser.execute_script("window.isOld = true")
    page.click("Sign out")
    page.wait("the reload", lambda: not page.browser.execute_script("return window.isOld"))
    page.find("dialog [name=user]")
