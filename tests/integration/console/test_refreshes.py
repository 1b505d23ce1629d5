"""Every list and figure is live, is read again after a change, or shows its age."""

import json
import re
from pathlib import Path

import httpx
import pytest
from selenium.webdriver.common.keys import Keys

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_changeset, put
from tests.support.cli.command_line import CommandLine

pytestmark = pytest.mark.long

AS_OF = re.compile(r"As of \d\d:\d\d:\d\d\.")
# While `isHeld` is true, the responses from a path wait for `deliver()`.
_HOLD_RESPONSES = """
const ask = window.fetch, path = arguments[0];
Object.assign(window, {isHeld: true, held: []});
window.deliver = () => {
  isHeld = false;
  held.forEach((resolve) => resolve());
};
window.fetch = async (address, options) => {
  const response = await ask(address, options);
  const isRead = (options?.method ?? "GET") === "GET";
  if (isHeld && isRead && String(address).includes(path)) await new Promise((go) => held.push(go));
  return response;
};
"""
# The page that opens next sets no timer of its polling period.
_STOP_POLLING = """
for (const name of ["setInterval", "setTimeout"]) {
  const set = window[name];
  window[name] = (action, ms) => (ms === arguments[0] ? 0 : set(action, ms));
}
"""
# A key's history then looks like that of data from a format without times.
_DROP_TIMES = """
const ask = window.fetch;
window.fetch = async (address, options) => {
  const response = await ask(address, options);
  if (!String(address).includes("/history?")) return response;
  const text = (await response.text()).replace(/"timeMs":\\d+/g, '"timeMs":null');
  return new Response(text, response);
};
"""
ACCESS_PERIOD_MS = 3000
LOCKS_PERIOD_MS = 5000


def open_without_polling(page: ConsolePage, name: str, period_ms: int) -> None:
    page.open("cluster")
    page.sees("is the leader in term")
    page.browser.execute_script(_STOP_POLLING, period_ms)
    page.browser.execute_script("location.hash = arguments[0]", f"#/{name}")


def is_gone(page: ConsolePage, text: str) -> None:
    page.wait(f"{text} is gone", lambda: text not in page.text)


def queue_for(store: httpx.Client, name: str, value: str) -> str:
    """Acquire a lock or queue for it, and return the lease."""
    body = {"ttlSeconds": 600, "value": value, "waitSeconds": 0}
    return store.post(f"/locks/{name}", json=body).json()["lease"]


def test_a_search_and_a_folders_history_show_their_time(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "timed/first", "1")
    page.open("keys", "timed/")
    page.click("History…")
    page.wait("the history's time", lambda: AS_OF.search(page.find("dialog").text))
    later = put(store, "timed/second", "1")
    page.click("Search")
    page.sees(f"Changeset {later}")
    page.click("Close")
    page.find("[data-search]").send_keys("irs", Keys.ENTER)
    page.wait("the search's time", lambda: AS_OF.search(page.find(".found").text))


def test_a_change_without_a_time_shows_its_age_as_a_lower_bound(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "untimed/key", '"stored"')
    page.open("keys", "untimed/", key="untimed/key")
    page.sees("stored")
    page.browser.execute_script(_DROP_TIMES)
    page.click("History")
    page.sees("created")
    assert re.match("at least .+ ago", page.find(".past .age").text)


def test_sizes_follow_this_tabs_delete_and_revert(page: ConsolePage, store: httpx.Client) -> None:
    def has_size(pattern: str) -> None:
        page.wait(pattern, lambda: re.match(pattern, page.find("footer button").text))

    put(store, "resized/sub/a", f'"{"x" * 5000}"')
    page.open("keys", "resized/")
    has_size(r"5\.\d\sKiB.*\(measured")
    page.click("Export, import, delete…")
    page.click("Delete this folder…")
    page.click("Delete 1 key")
    page.sees("Done: 1 key deleted")
    page.click("Close")
    has_size(r"0\sbytes.*\(measured")

    deletion, *_ = store.get("/history/changes", params={"prefix": "resized/"}).json()["items"]
    page.click("History…")
    choose_changeset(page, deletion["revision"])
    page.click("Revert")
    page.sees("Done: 1 key added")
    page.click("Close")
    has_size(r"5\.\d\sKiB.*\(measured")


def test_an_open_folder_learns_that_it_is_deployed(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    put(store, "adopted/rate", "5")
    page.open("keys", "adopted/")
    page.sees("(measured at")
    assert "deployed from a file" not in page.text
    file = tmp_path / "adopted.json"
    file.write_text(json.dumps({"rate": 5}))
    CommandLine(str(store.base_url))(
        "import", str(file), "--prefix", "adopted/", "--merge", "--yes"
    )
    page.sees("This folder is deployed from a file")


def test_the_log_offers_its_newer_entries(page: ConsolePage, store: httpx.Client) -> None:
    page.open("raft", tab="log")
    page.find(".log tbody tr")
    put(store, "appended/later", "1")

    def shows_the_entry() -> bool:
        for button in page.all(".more button"):
            if button.text.endswith("newer"):
                button.click()
        return "appended/later" in page.text

    page.wait("the new entry", shows_the_entry)


def test_roles_and_tokens_follow_other_clients(page: ConsolePage, store: httpx.Client) -> None:
    store.put("/auth/roles/followed", json={}).raise_for_status()
    store.put("/auth/users/followed", json={}).raise_for_status()
    page.open("access", tab="roles")
    page.sees("followed")
    grant = {"access": "read", "prefix": "granted/later/"}
    store.post("/auth/roles/followed/permissions", json=grant).raise_for_status()
    page.sees("granted/later/")

    page.open("access", tab="tokens")
    page.button("Create a token")
    token = {"user": "followed", "name": "made-elsewhere"}
    store.post("/auth/tokens", json=token).raise_for_status()
    page.sees("made-elsewhere")
    store.delete("/auth/users/followed").raise_for_status()
    is_gone(page, "made-elsewhere")
    store.delete("/auth/roles/followed").raise_for_status()


def test_access_is_read_again_before_a_dialog_opens(page: ConsolePage, store: httpx.Client) -> None:
    store.put("/auth/users/departed", json={}).raise_for_status()
    open_without_polling(page, "access", ACCESS_PERIOD_MS)
    button = page.button_after("departed", "Roles…")
    store.delete("/auth/users/departed").raise_for_status()
    button.click()
    page.sees("The user departed no longer exists")
    assert page.all("dialog") == []

    store.put("/auth/roles/arrived", json={}).raise_for_status()
    page.click("Add a user")
    page.find("dialog [value=arrived]")
    store.delete("/auth/roles/arrived").raise_for_status()


def test_the_dialog_that_releases_a_lock_names_its_current_waiter(
    page: ConsolePage, store: httpx.Client
) -> None:
    holder = queue_for(store, "awaited", "first")
    page.open("locks")
    page.button_after("awaited", "Release…").click()
    page.sees("No client is waiting for it")
    waiter = queue_for(store, "awaited", "second")
    page.sees('It passes to "second"')
    for lease in (waiter, holder):
        store.delete(f"/leases/{lease}").raise_for_status()


def test_locks_are_read_again_after_a_release_during_a_slow_read(
    page: ConsolePage, store: httpx.Client
) -> None:
    released = queue_for(store, "overtaken", "old-holder")
    open_without_polling(page, "locks", LOCKS_PERIOD_MS)
    page.button_after("overtaken", "Release…").click()
    page.browser.execute_script(_HOLD_RESPONSES, "holders")

    def starts_a_read() -> bool:
        store.delete(f"/leases/{queue_for(store, 'brief', 'other')}").raise_for_status()
        return page.browser.execute_script("return held.length > 0")

    page.wait("a read is held", starts_a_read)
    page.click("Release")
    page.wait("the dialog closes", lambda: not page.all("dialog"))
    assert "old-holder" in page.text
    page.browser.execute_script("deliver()")
    is_gone(page, "old-holder")
    store.delete(f"/leases/{released}").raise_for_status()
