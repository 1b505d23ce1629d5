"""On a secured cluster, a user with access to one folder edits the settings of a real mirror."""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import httpx
import msgspec
import pytest
from selenium.webdriver import Chrome

from kvorum.client import Client
from kvorum.client.mirrors import instance_calls
from kvorum.schemas.checks import CHECK_S, QUICK_S
from kvorum.schemas.instances import STREAM_ROUTE, Hello, InstanceState, Progress, Stuck
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_changeset, choose_file, put, raw
from tests.integration.console.signing_in import PASSWORDS, sign_in
from tests.support.browser import clear_cookies, clear_requests, errors
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

FOLDER = "shop/settings/"
KEY = f"{FOLDER}rate_limit"
SWITCH = f"{FOLDER}maintenance"
PERMISSIONS = {
    "ann": {FOLDER: "both", "notes/": "both"},
    "ben": {FOLDER: "read"},
    "shop": {FOLDER: "read", f"_mirrors/{FOLDER}@shop/": "both"},
}
SHOP_PASSWORD = "the password of the shop"
SKIP = {"X-Kvorum-Check": "skip"}
SLOW_LIMIT = 1000
"""This limit takes long to validate, so the instance announces its next check as slow."""
BLOCKING_LIMIT = -7
"""The validation of this limit waits for ``MAY_VALIDATE``."""
MAY_VALIDATE = threading.Event()
YOUR_CHANGES = "[aria-label='Your changes']"
ASKS_BEFORE_UNLOAD = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))"
REQUESTED_URLS = "return performance.getEntriesByType('resource').map((entry) => entry.name)"
PROBLEMS = "[aria-label='Problems of applications']"


@dataclass
class Settings:
    rate_limit: int
    maintenance: bool = False

    def __post_init__(self) -> None:
        if self.rate_limit == SLOW_LIMIT:
            MAY_VALIDATE.wait(QUICK_S)
        if self.rate_limit == BLOCKING_LIMIT:
            MAY_VALIDATE.wait(60)
        if self.rate_limit < 0:
            raise ValueError("the limit is negative")


@dataclass
class Switches:
    maintenance: bool = False


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    """Start a secured node of its own, because a test compacts the history."""
    passwords = PASSWORDS | {"shop": SHOP_PASSWORD}
    with (
        PodCluster(tmp_path_factory.mktemp("checks"), 1) as cluster,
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
def settings(root: httpx.Client) -> None:
    root.delete("/keys", params={"prefix": FOLDER}, headers=SKIP).raise_for_status()
    store_unchecked(root, KEY, 50)
    store_unchecked(root, SWITCH, False)


@pytest.fixture
def shop(root: httpx.Client, settings: None) -> Iterator[None]:
    """Run the application on valid settings."""

    def is_in_force() -> bool:
        groups = root.get("/mirrors", params={"prefix": FOLDER}).json()["groups"]
        return [group["counts"] for group in groups] == [{"inForce": 1}]

    MAY_VALIDATE.clear()
    with (
        Client(str(root.base_url), user="shop", password=SHOP_PASSWORD) as client,
        client.mirror(FOLDER, type=Settings, application=("shop", "v42")),
    ):
        eventually("the shop has its settings", is_in_force)
        yield
        MAY_VALIDATE.set()


def store_unchecked(root: httpx.Client, key: str, value: object) -> int:
    response = root.put(f"/key/{key}", json={"value": value}, headers=SKIP)
    return response.raise_for_status().json()["revision"]


def open_folder(page: ConsolePage, user: str = "ann", **query: str) -> None:
    page.open("keys", FOLDER, **query)
    sign_in(page, user, PASSWORDS[user])
    page.button("Instances…")


def edit(page: ConsolePage, text: str) -> None:
    page.click("Edit")
    page.write("textarea", text)
    page.click("Save")


def select(page: ConsolePage, key: str) -> None:
    """Open another key of the folder, without a reload."""
    page.browser.execute_script("location.hash = arguments[0]", f"#/keys/{FOLDER}?key={key}")
    page.wait(key, lambda: page.find(".detail h2").text == key)


@pytest.mark.usefixtures("shop")
def test_a_refused_edit_keeps_its_text_and_can_be_stored_anyway(
    page: ConsolePage, root: httpx.Client
) -> None:
    open_folder(page, key=KEY)
    edit(page, '"5O"')
    page.sees("Not stored.", f"shop v42 on {socket.gethostname()} rejects this change")
    assert f"{KEY}: rate_limit" in page.find(".refused").text
    assert (page.value("textarea"), raw(root, KEY)) == ('"5O"', "50")
    assert page.violations() == []
    page.write("textarea", '"6O"')
    page.sees("Your last attempt was not stored")
    assert "anyway" not in page.text

    page.click("Save")
    page.click("Store it anyway")
    page.sees(f"Your change of {KEY} is stored", "It rejects its settings")
    typo = root.get(f"/key/{KEY}").json()["modRevision"]

    # A later kill switch is stored, and the advice still names the typo.
    select(page, SWITCH)
    edit(page, "true")
    page.sees(f"Your change of {SWITCH} is stored", f"Your change of {KEY} is stored")
    page.button(f"Revert {typo}…")
    assert page.text.count("Revert ") == 1
    assert page.violations() == []
    page.click(f"Revert {typo}…")
    page.sees('"6O" 50', "shop v42 accepts this change")
    page.click("Revert")
    page.wait("the rollout", lambda: "in force on 1 of 1 instance" in page.find("dialog").text)
    page.click("Close")
    page.wait("the notices end", lambda: "rejects" not in page.text)
    page.wait("the replaced value's notice ends", lambda: f"change of {KEY}" not in page.text)
    assert f"Your change of {SWITCH}" in page.text
    assert (raw(root, KEY), raw(root, SWITCH)) == ("50", "true")


@pytest.mark.usefixtures("shop")
def test_two_saves_overlap_under_a_slow_check(page: ConsolePage, root: httpx.Client) -> None:
    put(root, KEY, str(SLOW_LIMIT))
    open_folder(page, key=KEY)
    page.sees("in force on 1 of 1")
    edit(page, str(BLOCKING_LIMIT))
    page.sees("Not confirmed yet. It is stored only after the check by shop v42")
    select(page, SWITCH)
    page.sees(f"Your change of {KEY} is not confirmed yet")
    edit(page, "true")
    page.sees("Not confirmed yet")
    started_s = time.monotonic()
    page.wait("the limit of other writers", lambda: time.monotonic() - started_s > CHECK_S)
    assert (raw(root, KEY), raw(root, SWITCH)) == (str(SLOW_LIMIT), "false")

    MAY_VALIDATE.set()
    page.sees(f"Your change of {KEY} was not stored", f"Your change of {SWITCH} is stored")
    assert (raw(root, KEY), raw(root, SWITCH)) == (str(SLOW_LIMIT), "true")
    assert "the limit is negative" in page.find(YOUR_CHANGES).text
    assert page.find(".typed").text == str(BLOCKING_LIMIT)
    assert page.violations() == []

    page.browser.execute_script("location.hash = '#/live'")
    page.wait("the good news ends", lambda: f"change of {SWITCH}" not in page.text)
    page.click("Store it anyway")
    page.sees(f"Your change of {KEY} is stored", "It rejects its settings")
    assert raw(root, KEY) == str(BLOCKING_LIMIT)
    page.click("Dismiss")
    assert page.all(YOUR_CHANGES) == []


@pytest.mark.usefixtures("shop")
def test_a_waiting_save_is_explained_and_guarded_on_other_pages(
    page: ConsolePage, root: httpx.Client
) -> None:
    put(root, KEY, str(SLOW_LIMIT))
    open_folder(page, key=KEY)
    edit(page, str(BLOCKING_LIMIT))
    page.click("Cluster")
    page.sees(f"Your change of {KEY} is not confirmed yet", "Recent events")
    assert page.browser.execute_script(ASKS_BEFORE_UNLOAD), "a reload would cancel the write"
    assert "only after the check by shop v42" in page.text
    MAY_VALIDATE.set()
    page.click("Dismiss")
    assert not page.browser.execute_script(ASKS_BEFORE_UNLOAD)


@pytest.mark.usefixtures("shop")
def test_a_later_save_ends_the_refusal_of_an_earlier_one(
    page: ConsolePage, root: httpx.Client
) -> None:
    put(root, KEY, str(SLOW_LIMIT))
    open_folder(page, key=KEY)
    edit(page, str(BLOCKING_LIMIT))
    select(page, SWITCH)
    page.sees(f"Your change of {KEY} is not confirmed yet")
    MAY_VALIDATE.set()
    page.sees(f"Your change of {KEY} was not stored")
    select(page, KEY)
    edit(page, '"5O"')
    page.find(".refused")
    assert page.text.count("Store it anyway") == 1


@pytest.mark.usefixtures("shop")
def test_the_types_of_a_release_are_counted_together(page: ConsolePage, root: httpx.Client) -> None:
    with (
        Client(str(root.base_url), user="shop", password=SHOP_PASSWORD) as client,
        client.mirror(FOLDER, type=Switches, application=("shop", "v42")),
    ):
        open_folder(page, key=KEY)
        page.sees("shop v42: in force on 2 of 2 instances")
        edit(page, "60")
        page.wait("the rollout", lambda: "2 of 2 instances" in page.find(YOUR_CHANGES).text)
        assert "matches no field" not in page.text


def test_a_release_that_has_stopped_is_named_as_the_reason_for_unchecked_writes(
    page: ConsolePage, root: httpx.Client, tmp_path: Path
) -> None:
    folder = "notes/stopped/"
    key = f"{folder}rate_limit"
    put(root, key, "50")
    with (
        Client(str(root.base_url), user="root", password=PASSWORDS["root"]) as client,
        client.mirror(folder, type=Settings, application=("notes", "v7")),
    ):
        page.open("keys", folder, key=key)
        sign_in(page, "ann", PASSWORDS["ann"])
        page.sees("notes v7: in force on 1 of 1 instance")
        assert "No instance" not in page.text
    page.sees("No instance of notes v7 is connected, so changes are not checked.")
    edit(page, "-1")
    page.sees("It was not checked, because no instance of notes v7 is connected.")
    assert page.violations() == []
    choose_file(page, tmp_path, {key: -2})
    page.sees("notes v7 has not checked this change: none of its instances is connected.")


@pytest.mark.usefixtures("shop")
def test_creates_and_deletes_are_refused(page: ConsolePage, root: httpx.Client) -> None:
    root.delete(f"/key/{SWITCH}").raise_for_status()
    open_folder(page, key=KEY)
    page.click("New")
    page.write("dialog input", SWITCH)
    page.write("dialog textarea", "[]")
    page.click("Create")
    page.button("Store it anyway")
    page.write("dialog textarea", "true")
    page.click("Create")
    page.sees(f"Your change of {SWITCH} is stored", "in force on 1 of 1 instance")

    page.click("Export, import, delete…")
    page.click("Delete this folder…")
    page.sees("rejects this change")
    page.button("Delete 2 keys anyway")
    page.click("Cancel")

    select(page, KEY)
    page.click("Delete…")
    page.click("Delete")
    page.sees("Not stored.", "rejects this change")
    assert raw(root, KEY) == "50"
    page.click("Delete it anyway")
    page.sees(f"Your deletion of {KEY} is stored", "It rejects its settings")


@pytest.mark.usefixtures("shop")
def test_an_import_of_several_batches_is_checked_as_a_whole(
    page: ConsolePage, root: httpx.Client, tmp_path: Path
) -> None:
    def keys() -> int:
        return root.get("/keys", params={"prefix": FOLDER, "countOnly": True}).json()["count"]

    padding = {f"{FOLDER}other/{number}": 1 for number in range(600)}
    open_folder(page)
    choose_file(page, tmp_path, {"rate_limt": 5})
    page.choose("Write them outside this folder")
    page.sees("You need permission to read and write rate_limt")
    page.choose(f"Add the prefix {FOLDER}")
    page.sees("shop v42 accepts this change", "rate_limt matches no field")
    page.click("Cancel")

    # The settings are invalid during the preview, so only the check before the write can refuse.
    store_unchecked(root, SWITCH, [])
    choose_file(page, tmp_path, padding | {KEY: -1})
    page.sees("several transactions", "finds its settings invalid")
    store_unchecked(root, SWITCH, False)
    page.click("Import")
    page.sees("Nothing was changed", "the limit is negative")
    assert keys() == 2
    assert page.violations() == []
    page.click("Import anyway")
    page.sees("Done: 600 keys added, 1 key changed")
    page.wait("the rollout", lambda: "rejects its settings" in page.find("dialog").text)

    page.click("Undo…")
    page.sees("shop v42 accepts this change")
    page.click("Revert")
    page.wait("the rollout", lambda: "in force on 1 of 1 instance" in page.find("dialog").text)
    page.click("Undo…")
    page.sees("the limit is negative")
    page.click("Revert anyway")
    page.sees("Done: 600 keys added, 1 key changed")


@pytest.mark.usefixtures("shop")
def test_a_write_that_no_mirror_follows_sends_no_further_request(page: ConsolePage) -> None:
    open_folder(page)
    page.click("New")
    page.write("dialog input", "notes/plain")
    page.write("dialog textarea", "1")
    page.browser.execute_script("performance.clearResourceTimings()")
    page.click("Create")
    page.sees("version 1")
    assert page.all(YOUR_CHANGES) == []
    urls = page.browser.execute_script(REQUESTED_URLS)
    assert any(url.endswith("/txn") for url in urls)
    assert [url for url in urls if "followers=" in url or "verdict" in url] == []


@pytest.mark.usefixtures("shop")
def test_a_reader_sees_a_standing_rejection_and_the_history(
    page: ConsolePage, root: httpx.Client
) -> None:
    store_unchecked(root, KEY, "many")
    open_folder(page, "ben")
    assert "It rejects" in page.find(PROBLEMS).text
    page.click("History…")
    page.sees('50 "many"')
    assert "Roll back" not in page.text
    assert "Revert" not in page.text


@pytest.mark.usefixtures("shop")
def test_no_revert_is_offered_that_would_restore_an_earlier_typo(
    page: ConsolePage, root: httpx.Client
) -> None:
    store_unchecked(root, KEY, "many")
    store_unchecked(root, KEY, "more")
    open_folder(page)
    page.button("Find the change…")
    assert "Revert" not in page.text


@pytest.mark.usefixtures("settings")
def test_a_release_without_instances_is_too_old_and_keeps_its_rejection(
    page: ConsolePage, root: httpx.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(instance_calls, "STREAM_ROUTE", "/no-stream")  # As in 0.17.0.
    with (
        Client(str(root.base_url), user="shop", password=SHOP_PASSWORD) as client,
        client.mirror(FOLDER, type=Settings, application=("shop", "v41")),
    ):
        open_folder(page, key=KEY)
        page.sees("shop v41 is too old to be asked")
        edit(page, "-1")
        page.sees(f"Your change of {KEY} is stored", "It rejects its settings")
        page.click("Dismiss")
        assert "the limit is negative" in page.find(PROBLEMS).text
        page.button(f"Revert {root.get(f'/key/{KEY}').json()['modRevision']}…")


def connect_instance(root: httpx.Client, token: str, hello: Hello) -> socket.socket:
    """Open the stream of a mirror that never reports again."""
    body = msgspec.json.encode(hello)
    head = (
        f"POST {STREAM_ROUTE} HTTP/1.1\r\nHost: {root.base_url.netloc.decode()}\r\n"
        f"Authorization: Bearer {token}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(body)}\r\n\r\n"
    )
    stream = socket.create_connection((root.base_url.host, root.base_url.port), timeout=30)
    stream.sendall(head.encode() + body)
    assert stream.recv(12) == b"HTTP/1.1 200"
    return stream


@pytest.mark.usefixtures("settings")
def test_a_folder_lists_hundreds_of_instances_as_text(
    page: ConsolePage, root: httpx.Client
) -> None:
    markup = "<img src=x>"
    token = root.post("/auth/tokens", json={"user": "shop", "name": "instances"}).json()["token"]
    revision = root.get(f"/key/{SWITCH}").json()["modRevision"]
    current = Progress(revision, revision, key_count=2)
    stuck = Stuck(InstanceState.RELOAD_FAILS, revision, markup * 20)
    behind = Progress(revision - 1, revision, key_count=2, stuck=stuck)
    with ExitStack() as streams:
        for number in range(499):
            hello = Hello(FOLDER, f"web-{number}", 7, current, "/etc/shop.json")
            streams.enter_context(connect_instance(root, token, hello))
        open_folder(page, "ben")
        page.sees("in force on 499 of 499 instances")
        with connect_instance(root, token, Hello(FOLDER, f"z{markup}", 7, behind, markup)):
            page.sees("499 of 500 instances", f"z{markup} ({markup}): the reload fails since")
            page.click("Instances…")
            page.button("Show 200 more")
            assert markup in page.find(".instances tbody tr").text
            assert page.all("img") == []
            page.emulate(390, is_dark=True)
            assert page.violations() == []
            assert not page.is_too_wide()
            page.write("dialog input", "web-317")
            page.wait("one row", lambda: len(page.all(".instances tbody tr")) == 1)
        page.wait("it is gone", lambda: "499 of 499" in page.find("dialog").text)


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
