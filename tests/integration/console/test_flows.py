"""Export and import, live changes, leases and compaction."""

from base64 import b64encode
from pathlib import Path

import httpx
import pytest
from selenium.webdriver import Chrome

from kvorum.client import Client
from kvorum.client.coordination.leasing import process_name
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import EXACT, fill, messages, put, raw
from tests.support.browser import clear_requests
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


def test_a_folder_survives_export_and_import(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    put(store, "file/exact", EXACT)
    store.put("/key/file/bytes", content=b"\x00\xff", headers={"Content-Type": "image/png"})
    store.put("/key/file/leased", json={"value": 1, "ttlSeconds": 600}).raise_for_status()
    page.save_downloads(tmp_path)
    page.open("keys", "file/")
    page.click("Export, import, delete…")
    page.click("Export")
    page.sees("2 keys exported. 1 key skipped (with a lease).")
    exported = tmp_path / "file.jsonl"
    page.wait("the file", exported.is_file)
    assert store.delete("/keys?prefix=file/").json()["deleted"] == 3
    page.find("dialog input[type=file]").send_keys(str(exported))
    page.click("Import")
    page.sees("Done: 2 keys added")
    page.click("Close")
    put(store, "file/exact", "1")
    page.click("Export, import, delete…")
    page.find("dialog input[type=file]").send_keys(str(exported))
    page.sees("1 key is already up to date")
    page.click("Import")
    page.sees("Done: 1 key changed")
    assert raw(store, "file/exact") == EXACT
    response = store.get("/key/file/bytes", headers={"Accept": "application/octet-stream"})
    assert (response.content, response.headers["content-type"]) == (b"\x00\xff", "image/png")
    page.click("Close")
    page.sees("2 keys\n")


def test_a_key_that_is_not_utf8_is_not_confused_with_its_escaped_name(
    browser: Chrome, tmp_path: Path
) -> None:
    address, node = f"localhost:{free_port()}", NodeProcess(tmp_path)
    try:
        node.start(ETCD_ADDRESS=address)

        def put_bytes(key: bytes, value: bytes) -> None:
            pair = {"key": b64encode(key).decode(), "value": b64encode(value).decode()}
            httpx.post(f"http://{address}/v3/kv/put", json=pair).raise_for_status()

        put_bytes(rb"k/caf\xe9", b'"its name"')
        put_bytes(b"k/caf\xe9", b'"bytes"')
        page = ConsolePage(browser, f"http://{node.environ['REST_ADDRESS']}")
        page.open("keys", "k/", search="caf")
        page.sees("2 matches for", "not UTF-8")
        assert len(page.all(".hits a[href]")) == 1
        page.open("keys", "k/")
        page.sees('"its name"', '"bytes"', "not UTF-8")
        put_bytes(b"k/caf\xe9", b'"others"')
        page.sees('"its name"', '"others"', "not UTF-8")
        shown = page.wait("the rows", lambda: page.all(".row"))
        next(row for row in shown if "not UTF-8" in row.text).click()
        assert "key=" not in browser.current_url
        next(row for row in shown if "not UTF-8" not in row.text).click()
        page.wait("the other one", lambda: "key=" in browser.current_url)
        page.save_downloads(tmp_path)
        page.click("Export, import, delete…")
        page.click("Export")
        page.sees("1 key exported. 1 key skipped (not UTF-8).")
    finally:
        browser.get("about:blank")
        clear_requests(browser)
        node.close()


def test_an_invalid_file_changes_nothing(page: ConsolePage, tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.json"
    wrong.write_text('{"key": "none/a", "value": 1}\nnone/b: 2\n')
    page.open("keys", "none/")
    page.click("Export, import, delete…")
    page.find("dialog input[type=file]").send_keys(str(wrong))
    page.sees("Line 2 is not valid JSON")
    wrong.write_text('{\n  "a": 1,\n  "b": 2,\n  "c": 3,\n}\n')
    page.find("dialog input[type=file]").send_keys(str(wrong))
    page.sees("Line 4 is not valid JSON")
    wrong.write_text('{"none/Müller": 1}', encoding="cp1252")
    page.find("dialog input[type=file]").send_keys(str(wrong))
    page.sees("This file is not valid UTF-8")
    page.click("Close")
    page.sees("No keys start with none/")


def test_a_search_says_that_its_list_is_cut(page: ConsolePage, store: httpx.Client) -> None:
    fill(store, "found/user-", 1100)
    page.open("keys", "found/", search="user-")
    page.sees('The first 1 000 matches for "user-" under found/')
    page.open("keys", "found/", search="user-109")
    page.sees('11 matches for "user-109" under found/ (1 100 of 1 100 keys searched)')
    store.delete("/keys?prefix=found/").raise_for_status()


def test_the_next_waiter_gets_the_lock_when_the_lease_is_revoked(
    page: ConsolePage, store: httpx.Client
) -> None:
    claims = [
        store.post("/locks/flow%2Flock", json={"ttlSeconds": 600, "value": value, "waitSeconds": 0})
        for value in ("first", "second")
    ]
    holder = claims[0].json()["lease"]
    page.open("locks")
    page.sees("flow/lock", '"first"', '"second"')
    page.button_after(holder, "Revoke…").click()
    page.sees("1 key is deleted immediately")
    page.click("Revoke")
    page.wait("the first one is gone", lambda: '"first"' not in page.text)
    held = store.get("/locks/flow%2Flock").json()
    assert held["holder"]["value"] == "second"
    store.delete(f"/leases/{claims[1].json()['lease']}")


_DOUBLE_CLICK = """
const [button] = arguments, ask = fetch;
window.deletes = 0;
window.fetch = (address, options) => {
  deletes += options.method === "DELETE";
  return ask(address, options);
};
button.click();
setTimeout(() => button.click());
"""


def test_a_stuck_lock_is_released_from_its_row(page: ConsolePage, store: httpx.Client) -> None:
    page.expects_failures = True
    holder, waiter = (
        store.post(
            "/locks/stuck", json={"ttlSeconds": 600, "value": value, "waitSeconds": 0}
        ).json()
        for value in ("web-1", "web-2")
    )
    store.put("/key/services/web-1", json={"value": 1, "lease": holder["lease"]})
    page.open("locks")
    page.button_after("stuck", "Release…").click()
    page.sees('stuck is held by "web-1"', 'passes to "web-2"')
    assert page.violations() == []
    page.write("[name=message]", "web-1 hangs")
    page.browser.execute_script(_DOUBLE_CLICK, page.button("Release"))
    page.wait("the holder is gone", lambda: "web-1" not in page.text)
    assert page.browser.execute_script("return deletes") == 1
    assert store.get("/locks/stuck").json()["holder"]["value"] == "web-2"
    assert messages(store, "_locks/stuck/")[0] == "web-1 hangs"

    # The lease has stayed. It gains a key while the dialog that revokes it is open.
    page.button_after(holder["lease"], "Revoke…").click()
    page.sees("1 key is deleted", "services/web-1")
    page.write("[name=message]", "web-1 is gone")
    store.put("/key/later/web-1", json={"value": 1, "lease": holder["lease"]})
    page.click("Revoke")
    page.sees("More keys were attached", "2 keys are", "later/web-1")
    page.click("Revoke")
    page.wait("the lease is gone", lambda: holder["lease"] not in page.text)
    assert messages(store, "services/") == ["web-1 is gone", None]

    # The next holder gives up the lock, and acquires it again, while the dialog is open.
    page.button_after("stuck", "Release…").click()
    page.sees('stuck is held by "web-2"')
    store.delete("/locks/stuck", params={"lease": waiter["lease"]}).raise_for_status()
    store.post("/locks/stuck", json={"lease": waiter["lease"]}).raise_for_status()
    page.sees('stuck was held by "web-2"', "has ended, so there is nothing to release")
    assert [button.text for button in page.all("dialog button")] == ["Close"]
    assert store.get("/locks/stuck").json()["holder"]["lease"] == waiter["lease"]
    store.delete(f"/leases/{waiter['lease']}").raise_for_status()


def test_a_lock_beyond_the_first_thousand_entries_shows_its_holder(
    page: ConsolePage, store: httpx.Client
) -> None:
    leases = [f"many-{number}" for number in range(8, 0, -1)]  # The holder's key sorts last.
    for lease in leases:
        store.post("/leases", json={"id": lease, "ttlSeconds": 600}).raise_for_status()
        store.post("/locks/many-report", json={"lease": lease, "value": lease}).raise_for_status()
    keys = [f"_locks/many-a-{number:03}/many-1" for number in range(996)]
    for batch in (keys[:500], keys[500:]):
        puts = [{"put": {"key": key, "value": None, "lease": "many-1"}} for key in batch]
        store.post("/txn", json={"then": puts}).raise_for_status()
    page.open("locks")
    page.write("[name=prefix]", "many-")
    page.sees("many-a-099")
    page.click("Next page")
    page.sees("many-a-100", "many-a-199")
    page.click("Previous page")
    page.sees("many-a-000")
    page.write("[name=prefix]", "many-*")
    page.sees("is not a pattern")
    page.write("[name=prefix]", "many-r")
    page.button_after("many-report", "Release…").click()
    page.sees("7 waiting", 'is held by "many-8"', 'passes to "many-7"')
    page.click("Release")
    page.sees("6 waiting")
    assert store.get("/locks/many-report").json()["holder"]["lease"] == "many-7"
    for lease in leases:
        store.delete(f"/leases/{lease}").raise_for_status()


def test_a_semaphore_lists_its_holders_by_process(page: ConsolePage, store: httpx.Client) -> None:
    with (
        Client(str(store.base_url)) as client,
        client.semaphore("flow/exports", 2, ttl_s=600),
        client.semaphore("flow/exports", 2, ttl_s=600),
    ):
        page.open("locks")
        page.sees("flow/exports", "semaphore")
        assert page.text.count(f'"{process_name()}"') == 2
        assert "waiter" not in page.text


@pytest.mark.long
def test_the_log_opens_on_the_newest_entries_after_large_ones(
    page: ConsolePage, store: httpx.Client
) -> None:
    for _ in range(10):  # A page of the log ends after 8 MiB.
        store.put("/key/logged/large", json={"value": "x" * 1_000_000}).raise_for_status()
    # The page's own node has the entry by the time that it acknowledges the write.
    store.put(f"{page.origin}/key/logged/newest", json={"value": 1}).raise_for_status()
    page.open("raft", tab="log")
    page.sees("logged/newest")
    store.delete("/keys?prefix=logged/").raise_for_status()


def test_history_is_compacted(page: ConsolePage, store: httpx.Client) -> None:
    for number in range(3):
        put(store, "flow/past", str(number))
    page.open("keys", "flow/", key="flow/past", tab="history")
    page.sees("created")
    page.open("cluster")
    page.click("Compact history…")
    page.write("dialog input", "0")
    page.click("Compact")
    page.sees("No past revisions are stored")
    page.open("keys", "flow/", key="flow/past", tab="history")
    page.sees("The history reaches back to revision", "kvorum retention set flow/")


def test_a_value_from_before_the_history_is_restored(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "flow/old", '"yesterday"')
    put(store, "flow/other", "1")
    store.post("/compact", json={"keepRevisions": 0}).raise_for_status()
    put(store, "flow/old", '"today"')
    page.open("keys", "flow/", key="flow/old", tab="history")
    page.wait("both revisions", lambda: len(page.all(".past > li > button")) == 2)
    page.all(".past > li > button")[1].click()
    page.sees("Value at revision", "yesterday")
    page.click("Edit this version")
    page.click("Save")
    page.sees("version 3")
    assert raw(store, "flow/old") == '"yesterday"'


def test_a_compacted_revision_shows_an_error(page: ConsolePage, store: httpx.Client) -> None:
    for value in ("1", "2", "3"):
        put(store, "flow/gone", value)
    page.open("keys", "flow/", key="flow/gone", tab="history")
    page.wait("all revisions", lambda: len(page.all(".past > li > button")) == 3)
    store.post("/compact", json={"keepRevisions": 0}).raise_for_status()
    page.expects_failures = True
    page.all(".past > li > button")[2].click()
    page.sees("This revision has been compacted.")
