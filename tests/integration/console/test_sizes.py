"""Sizes, quotas and a full store, as the console shows them."""

import re
from pathlib import Path

import httpx
import pytest
from selenium.webdriver import Chrome

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_file, fill, put
from tests.support.browser import errors
from tests.support.processes.nodes import NodeProcess


def cells(page: ConsolePage, name: str) -> list[str]:
    """Return the cells after the name in a row of the table of sizes."""
    row = page.wait(name, lambda: [one for one in page.all(".sizes tr") if name in one.text])[0]
    return row.get_property("innerText").replace("\u00a0", " ").split("\t")[1:]


def footer(page: ConsolePage) -> str:
    return page.find("footer button").text


def test_folders_show_their_size_quota_and_history(page: ConsolePage, store: httpx.Client) -> None:
    page.expects_failures = True
    put(store, "sized/shop/a", f'"{"x" * 9000}"')
    revision = put(store, "sized/pay/a", "1")
    quota = {"prefix": "sized/shop/"}
    store.put("/quotas", params=quota, json={"bytesMax": 10240}).raise_for_status()
    store.post("/compact", json={"revision": revision}).raise_for_status()
    page.open("keys", "sized/")
    page.sees("KiB of 10 KiB", "The prefix 'sized/shop/' is near its quota")
    page.find("footer button").click()
    keys, size, used, _, since = cells(page, "shop/")
    assert (keys, size[-3:], used[-11:]) == ("1", "KiB", "% of 10 KiB")
    assert since.startswith(f"revision {revision}")
    assert cells(page, "pay/")[2] == "–"
    assert len(page.all(".nearly-full")) == 1
    assert page.violations() == []
    page.emulate(360)
    table = page.find(".sizes")
    assert table.get_property("scrollWidth") == table.get_property("clientWidth")
    page.emulate(1280)

    page.click("shop/")
    page.wait("the dialog closes", lambda: not page.all("dialog"))
    page.click("New")
    page.write("dialog input", "sized/shop/b")
    page.write("dialog textarea", f'"{"x" * 9000}"')
    page.click("Create")
    page.sees("Not enough space: the prefix 'sized/shop/' has no room", "kvorum quota set")

    store.delete(f"{page.origin}/quotas", params=quota).raise_for_status()
    page.open("raft", tab="log")
    page.sees('set_quota\tsized/shop/\t{"bytesMax":10240}', "remove_quota\tsized/shop/")


@pytest.mark.long
def test_sizes_follow_changes_and_name_the_quota_that_limits_them(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    quota = {"prefix": "limited/"}
    store.put("/quotas", params=quota, json={"bytesMax": 102_400}).raise_for_status()
    put(store, "limited/in/emptied/a", f'"{"x" * 50_000}"')
    store.delete("/key/limited/in/emptied/a").raise_for_status()
    page.open("keys", "limited/in/")
    page.sees("0 bytes, history", "(measured at")
    choose_file(page, tmp_path, {"limited/in/small/a": "x" * 5000})
    page.click("Import")
    page.sees("Done: 1 key added")
    page.click("Close")
    page.wait("the new size", lambda: re.match(r"5\.\d\sKiB.*\(measured", footer(page)))
    page.find("footer button").click()
    assert cells(page, "small/")[2].endswith("% of 100 KiB for limited/")
    assert [name.text for name in page.all(".sizes tbody th")] == ["Total", "small/", "emptied/"]
    page.click("Close")
    store.delete("/keys?prefix=limited/").raise_for_status()
    page.wait("the empty folder", lambda: re.match(r"0\sbytes", footer(page)))
    store.delete("/quotas", params=quota).raise_for_status()


@pytest.mark.long
def test_the_size_of_a_large_folder_is_marked_as_outdated(
    page: ConsolePage, store: httpx.Client
) -> None:
    fill(store, "large/", 20_001)
    page.open("keys", "large/")
    page.sees("20 001 keys")
    page.click("Measure sizes")
    page.sees("Measured at")
    page.click("Close")
    put(store, "large/more", "1")
    page.sees("(outdated, measured at")
    for _ in range(3):
        store.delete("/keys?prefix=large/&limit=10000").raise_for_status()
    page.sees("0 bytes, history", "(measured at")


def test_a_full_store_names_its_largest_folder(browser: Chrome, tmp_path: Path) -> None:
    node = NodeProcess(tmp_path)
    try:
        node.start(QUOTA_BYTES=str(4 << 20))
        with httpx.Client(base_url=node.url, timeout=30) as client:
            statuses = [
                client.put(f"/key/greedy/{number}", json={"value": "x" * 100_000}).status_code
                for number in range(50)
            ]
        assert statuses[-1] == 507
        page = ConsolePage(browser, node.url)
        page.open("cluster")
        page.sees("The store is full", "the most by", "greedy/")
        page.open("keys", "greedy/")
        page.sees("The store is full")
        choose_file(page, tmp_path, {"more": 1})
        page.sees("Not enough space: the store is full", "Nothing was changed")
        page.click("Close")
        page.click("New")
        page.write("dialog input", "greedy/more")
        page.write("dialog textarea", "1")
        page.click("Create")
        page.sees("Not enough space: the store is full")
        assert "greedy/" in page.find("dialog .problem").text
        browser.get("about:blank")
        assert all("507" in error for error in errors(browser))
    finally:
        node.close()
