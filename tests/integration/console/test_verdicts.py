"""On a secured cluster, a user with access to one folder sees the verdicts of a real mirror."""

import threading
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from selenium.webdriver import Chrome

from kvorum.client import Client
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_changeset, choose_file, put, raw
from tests.integration.console.signing_in import PASSWORDS, sign_in
from tests.support.browser import clear_cookies, clear_requests, errors
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

FOLDER = "shop/settings/"
KEY = f"{FOLDER}rate_limit"
PERMISSIONS = {
    "ann": {FOLDER: "both"},
    "ben": {FOLDER: "read"},
    "shop": {FOLDER: "read", f"_mirrors/{FOLDER}@shop/": "both"},
}
SHOP_PASSWORD = "the password of the shop"
MAY_VALIDATE = threading.Event()


@dataclass
class Settings:
    rate_limit: int
    maintenance: bool = False

    def __post_init__(self) -> None:
        MAY_VALIDATE.wait(60)
        if self.rate_limit < 0:
            raise ValueError("the limit is negative")


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    """Start a secured node of its own, because a test compacts the history."""
    passwords = PASSWORDS | {"shop": SHOP_PASSWORD}
    with (
        PodCluster(tmp_path_factory.mktemp("verdicts"), 1) as cluster,
        httpx.Client(base_url=cluster.url(0), timeout=30) as client,
    ):
        cluster.start_founders()
        for name, permissions in PERMISSIONS.items():
            client.put(f"/auth/roles/{name}", json={}).raise_for_status()
            for prefix, access in permissions.items():
                grant = {"prefix": prefix, "access": access}
                client.post(f"/auth/roles/{name}/permissions", json=grant).raise_for_status()
        for name, password in passwords.items():
            user = {"password": password, "roles": [name]}
            client.put(f"/auth/users/{name}", json=user).raise_for_status()
        mode = {"mode": "on", "password": PASSWORDS["root"]}
        client.put("/auth/mode", json=mode).raise_for_status()
        client.auth = ("root", PASSWORDS["root"])
        yield client


@pytest.fixture
def page(browser: Chrome, root: httpx.Client) -> Iterator[ConsolePage]:
    page = ConsolePage(browser, str(root.base_url))
    page.emulate(1280)
    yield page
    browser.get("about:blank")
    clear_cookies(browser)
    clear_requests(browser)
    assert [text for text in errors(browser) if "Failed to load resource" not in text] == []


@pytest.fixture
def shop(root: httpx.Client) -> Iterator[ExitStack]:
    """Run the application on valid settings. Closing the stack stops it."""

    def is_accepted() -> bool:
        verdicts = root.get("/verdicts").json()["verdicts"]
        return any(each["isCurrent"] and each["isAccepted"] for each in verdicts)

    root.delete("/keys", params={"prefix": FOLDER}).raise_for_status()
    put(root, KEY, "50")
    MAY_VALIDATE.set()
    with ExitStack() as stack:
        client = stack.enter_context(
            Client(str(root.base_url), user="shop", password=SHOP_PASSWORD)
        )
        stack.enter_context(client.mirror(FOLDER, type=Settings, application=("shop", "v42")))
        eventually("the shop accepts its settings", is_accepted)
        yield stack


def edit(page: ConsolePage, text: str) -> None:
    page.click("Edit")
    page.write("textarea", text)
    page.click("Save")


def test_a_rejected_edit_is_reverted_and_silence_is_no_acceptance(
    page: ConsolePage, root: httpx.Client, shop: ExitStack
) -> None:
    page.open("keys", FOLDER, key=KEY)
    sign_in(page, "ann", PASSWORDS["ann"])
    edit(page, '"5O"')
    page.sees("Your change was taken back, because shop v42 rejected it", "shop v42 accepts")
    assert "rate_limit" in page.find("[aria-label='Rejected changes']").text
    assert raw(root, KEY) == "50"
    assert page.violations() == []
    page.click("Apply it anyway…")
    page.click("Revert")
    page.wait("the rejection", lambda: "shop v42 rejects" in page.find("dialog").text)
    page.click("Close")
    typo = root.get(f"/key/{KEY}").json()["modRevision"]
    put(root, f"{FOLDER}password", '"rotated"')
    page.sees(f"by root changed {FOLDER}password", f"changed {KEY}")
    assert page.violations() == []
    page.click(f"Revert {typo}…")
    page.sees('"5O" 50')
    page.click("Revert")
    page.wait("the acceptance", lambda: "shop v42 accepts" in page.find("dialog").text)
    assert raw(root, KEY) == "50"
    assert raw(root, f"{FOLDER}password") == '"rotated"'
    page.click("Close")
    page.sees("version 5")

    shop.close()
    edit(page, "60")
    page.sees("shop v42 has given no verdict")
    assert "accepts" not in page.text


@pytest.mark.usefixtures("shop")
def test_a_take_back_is_reported_on_any_page_until_it_is_dismissed_or_superseded(
    page: ConsolePage, root: httpx.Client
) -> None:
    def save_and_leave() -> None:
        MAY_VALIDATE.clear()
        page.open("keys", FOLDER, key=KEY)
        page.browser.execute_script("performance.now = () => 0")  # A slow machine ends no wait.
        edit(page, "-1")
        page.sees("Waiting for the verdict")
        page.browser.execute_script("location.hash = '#/live'")
        MAY_VALIDATE.set()
        page.sees(notice)
        assert (page.find("h1").text, raw(root, KEY)) == ("Live", "50")

    notice = "Your change was taken back, because shop v42 rejected it"
    page.open("keys", FOLDER, key=KEY)
    sign_in(page, "ann", PASSWORDS["ann"])
    page.button("Edit")  # Opening a page would interrupt the sign-in.
    save_and_leave()
    assert page.violations() == []
    page.click("Dismiss")
    page.wait("the notice is dismissed", lambda: notice not in page.text)

    save_and_leave()
    put(root, KEY, "70")
    page.wait("the notice is superseded", lambda: notice not in page.text)


@pytest.mark.usefixtures("shop")
def test_a_missing_verdict_is_reported_until_the_change_is_superseded(
    page: ConsolePage, root: httpx.Client
) -> None:
    notice = "Your change stays, but"
    page.open("keys", FOLDER, key=KEY)
    sign_in(page, "ann", PASSWORDS["ann"])
    page.browser.execute_script("performance.now = () => Date.now() * 30")  # 90 s pass in 3.
    MAY_VALIDATE.clear()
    edit(page, "60")
    page.sees(notice)
    MAY_VALIDATE.set()
    put(root, KEY, "70")
    page.wait("the notice is superseded", lambda: notice not in page.text)


@pytest.mark.usefixtures("shop")
def test_imports_and_deletes_show_the_verdict(
    page: ConsolePage, root: httpx.Client, tmp_path: Path
) -> None:
    page.open("keys", FOLDER)
    sign_in(page, "ann", PASSWORDS["ann"])
    choose_file(page, tmp_path, {"rate_limt": 5})
    page.choose("Write them outside this folder")
    page.sees("You need permission to read and write rate_limt")
    page.choose(f"Add the prefix {FOLDER}")
    page.click("Import")
    page.sees("shop v42 accepts", "rate_limt matches no field")
    page.click("Close")
    page.click("Export, import, delete…")
    page.click("Delete this folder…")
    page.click("Delete 2 keys")
    page.wait("the take-back", lambda: "was taken back" in page.find("dialog").text)
    assert raw(root, KEY) == "50"
    page.sees("Taken back: 2 keys deleted")
    assert "undo" not in page.find("dialog").text.lower()
    page.click("Apply it anyway…")
    page.sees("Preview: 2 keys deleted")


@pytest.mark.usefixtures("shop")
def test_a_reader_sees_a_standing_rejection_and_the_history(
    page: ConsolePage, root: httpx.Client
) -> None:
    put(root, KEY, '"many"')
    page.open("keys", FOLDER)
    sign_in(page, "ben", PASSWORDS["ben"])
    page.sees("shop v42 rejects")
    page.click("History…")
    page.sees('50 "many"')
    assert "Roll back" not in page.text
    assert "Revert" not in page.text


def test_a_revert_names_other_authors_and_needs_its_history(
    page: ConsolePage, root: httpx.Client
) -> None:
    puts = [{"put": {"key": f"{FOLDER}{name}", "value": 1}} for name in ("theme", "banner")]
    ann = ("ann", PASSWORDS["ann"])
    changeset = root.post("/txn", json={"then": puts}, auth=ann).json()["revision"]
    revision = put(root, f"{FOLDER}banner", "2")
    page.open("keys", FOLDER)
    sign_in(page, *ann)
    page.click("History…")
    choose_changeset(page, changeset)
    page.sees("Preview: 1 key deleted", f"{FOLDER}banner\nchanged later by root")
    page.click("Cancel")
    page.click("History…")
    page.sees(f"Changeset {changeset}")
    root.post("/compact", json={"revision": revision}).raise_for_status()
    choose_changeset(page, changeset)
    page.sees(f"The history no longer has all of changeset {changeset}")
    page.click("Close")
    page.click("History…")
    page.sees(f"reaches back to revision {revision} (", "It has no changes to this folder")
