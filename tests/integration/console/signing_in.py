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
