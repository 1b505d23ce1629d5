"""The history answers who changed what and why, and the Live page opens its summaries."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from selenium.webdriver import Chrome

from kvorum.client import Client, txn
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_changeset, fill, put
from tests.integration.console.signing_in import PASSWORDS, sign_in
from tests.support.browser import clear_cookies, clear_requests, errors
from tests.support.processes.nodes import PodCluster

HEIGHT_MAX = 4000
_SET_TIME = "document.querySelector(`dialog [name=${arguments[0]}]`).value = arguments[1]"


@pytest.fixture
def secured(browser: Chrome, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ConsolePage]:
    with (
        PodCluster(tmp_path_factory.mktemp("history"), 1) as cluster,
        httpx.Client(base_url=cluster.url(0), timeout=30) as client,
    ):
        cluster.start_founders()
        for name in ("root", "ann"):
            user = {"password": PASSWORDS[name], "roles": ["root"]}
            client.put(f"/auth/users/{name}", json=user).raise_for_status()
        mode = {"mode": "on", "password": PASSWORDS["root"]}
        client.put("/auth/mode", json=mode).raise_for_status()
        page = ConsolePage(browser, cluster.url(0))
        page.emulate(1280)
        yield page
        browser.get("about:blank")
    clear_cookies(browser)
    clear_requests(browser)
    assert [text for text in errors(browser) if "Failed to load resource" not in text] == []


def height(page: ConsolePage) -> int:
    return page.browser.execute_script("return document.querySelector('dialog').scrollHeight")


def search(page: ConsolePage, name: str, text: str) -> None:
    page.click("Clear")
    page.wait("the newest changesets", lambda: len(page.all(".changeset")) == 20)
    if name in ("since", "until"):  # The keys that fill such a field depend on the locale.
        page.browser.execute_script(_SET_TIME, name, text)
    else:
        page.write(f"dialog [name={name}]", text)
    page.click("Search")


def test_a_deploy_is_found_behind_the_writes_of_a_counter(secured: ConsolePage) -> None:
    page = secured
    with Client(page.origin, user="ann", password=PASSWORDS["ann"]) as ann:
        deploy = ann.changeset("Deploy 1a2b: raise the <b>rate</b> limit")
        for first in (0, 30):
            puts = [txn.put(f"shop/k{number:02}", number) for number in range(first, first + 30)]
            ann.batch(puts, changeset=deploy)
    with (
        Client(page.origin, user="root", password=PASSWORDS["root"]) as root,
        ThreadPoolExecutor(8) as pool,
    ):
        list(pool.map(lambda value: root.put("shop/counter", value), range(2000)))
    page.open("keys", "shop/")
    sign_in(page, "root", PASSWORDS["root"])
    page.click("History…")
    page.click("Show older changesets")
    page.wait("two pages", lambda: len(page.all(".changeset")) == 40)

    for name, text in (("message", "deploy 1A"), ("author", "ann"), ("changeset", deploy.number)):
        search(page, name, str(text))
        page.sees("by ann", "raise the <b>rate</b> limit", "60 keys added.")
        assert len(page.all(".changeset")) == 1
    choose_changeset(page, deploy.number, "Show the changes")
    page.click("Show more changes")
    page.wait("all of its changes", lambda: len(page.all(".change-set > li")) == 60)

    for name, text in (("author", "(anonymous)"), ("until", "2020-01-01T12:00")):
        search(page, name, text)
        page.sees("No changeset of this folder matches.")
    search(page, "since", "2020-01-01T12:00")
    page.wait("the newest changesets", lambda: len(page.all(".changeset")) == 20)
    for width in (1280, 360):
        page.emulate(width)
        assert height(page) < HEIGHT_MAX
        assert not page.is_too_wide()
        assert page.violations() == []


def test_a_summary_in_live_opens_exactly_its_changes(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "opened/before", "1")
    page.open("live", prefix="opened/")
    page.sees("opened/before")
    fill(store, "opened/", 51)
    page.click("Show the changes…")
    put(store, "opened/after", "1")
    page.click("Show more changes")
    page.wait("the last page", lambda: len(page.all(".change-set > li")) > 20)
    keys = {key.text for key in page.all(".change-set > li > bdi")}
    assert keys == {f"opened/{number}" for number in range(51)}
    assert "Show more changes" not in page.text
    assert page.violations() == []
