"""Sizes, quotas and a full store, as the console shows them."""

from pathlib import Path

import httpx
from selenium.webdriver import Chrome

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_file, put
from tests.support.browser import errors
from tests.support.processes.nodes import NodeProcess


def cells(page: ConsolePage, name: str) -> list[str]:
    """Return the cells after the name in a row of the table of sizes."""
    row = page.wait(name, lambda: [one for one in page.all(".sizes tr") if name in one.text])[0]
    return row.get_property("innerText").replace("\u00a0", " ").split("\t")[1:]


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
    assert since.replace("\u202f", "").startswith(f"revision {revision}")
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
