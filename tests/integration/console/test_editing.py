"""Keys are shown and saved exactly, and concurrent changes are not lost."""

import json

import httpx
import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.ui import Select

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import EXACT, messages, put, raw, replace

_LOSE_CHANGES = """
const ask = fetch;
window.changes = window.polls = 0;
window.fetch = (address, options) => {
  if (options.method === "POST") {
    changes += 1;
    return Promise.reject(new TypeError("no connection"));
  }
  if (address.pathname === "/cluster/status") polls += 1;
  return ask(address, options);
};
"""
# Takes as much room above the editor as several notices do.
_ADD_NOTICES = """
const notices = document.createElement("div");
notices.style.minHeight = "700px";
document.querySelector(".browser").before(notices);
"""
_IS_IN_VIEW = """
const box = arguments[0].getBoundingClientRect();
return document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === arguments[0];
"""


def test_an_edit_is_exact_and_can_be_reverted(page: ConsolePage, store: httpx.Client) -> None:
    put(store, "edit/exact", EXACT)
    page.open("keys", "edit/", key="edit/exact")
    page.sees("12345678901234567890", "2.50", "\\u00e9")
    page.click("Edit")
    replace(page, "250", "400")
    page.write("[name=message]", "ü" * 129)
    page.click("Save")
    page.expects_failures = True
    page.sees("the limit is 256")
    page.write("[name=message]", "100 % <b>größer</b>")
    page.click("Save")
    page.sees("version 2")
    assert raw(store, "edit/exact") == EXACT.replace("250", "400")
    page.click("History")
    page.sees("limits.burst 250 400", "created", "100 % <b>größer</b>")
    assert page.violations() == []
    page.button_after("100 % <b>größer</b>", "Revert…").click()
    page.sees("Preview: 1 key changed", "limits.burst 400 250")
    page.click("Revert")
    page.sees("Done: 1 key changed", "version 3")
    assert raw(store, "edit/exact") == EXACT


def test_text_is_a_string_and_is_edited_as_lines(page: ConsolePage, store: httpx.Client) -> None:
    page.open("keys", "text/")
    page.click("New")
    page.write("dialog input", "text/app.yaml")
    page.all("dialog [name=kind]")[1].click()
    page.write("dialog textarea", 'name: "web"\nport: 80\n')
    # Neither a selection that ends outside, a click outside, nor Escape discards the input.
    dragging = ActionChains(page.browser).click_and_hold(page.find("dialog textarea"))
    dragging.move_by_offset(-400, 0).release().click().perform()
    page.browser.execute_script("confirm = (text) => !(window.asked = text)")
    page.find("dialog textarea").send_keys(Keys.ESCAPE)
    assert "Discard them?" in page.browser.execute_script("return window.asked")
    page.write("dialog [name=ttl]", "0.5s")
    page.click("Create")
    page.sees("Enter a time to live from 1s to 365d")
    page.write("dialog [name=ttl]", "9m60s")
    page.click("Create")
    page.sees("version 1", 'name: "web"\nport: 80')
    page.sees("expires in 10 min")
    page.click("Copy to…")
    assert page.value("dialog [name=ttl]") == "600s"
    dragging = ActionChains(page.browser).click_and_hold(page.find("dialog textarea"))
    dragging.move_by_offset(-400, 0).release().perform()
    page.click("Cancel")
    page.click("Edit")
    replace(page, "80", "81")
    page.click("Save")
    page.sees("version 2")
    stored = store.get("/key/text/app.yaml").json()
    assert stored["value"] == 'name: "web"\nport: 81\n'
    assert store.get(f"/leases/{stored['lease']}").json()["ttlSeconds"] == 600
    page.click("History")
    page.sees("line 2 port: 80 port: 81")
    page.open("cluster")
    store.delete(f"/leases/{stored['lease']}")


def test_changes_to_different_fields_are_merged(page: ConsolePage, store: httpx.Client) -> None:
    put(store, "edit/both", EXACT)
    page.open("keys", "edit/", key="edit/both")
    page.click("Edit")
    replace(page, "250", "400")
    put(store, "edit/both", EXACT.replace("100", "124"))
    page.sees("Another client changed this key while you were editing", "limits.rate 100 124")
    page.click("Merge and save")
    page.sees("version 3")
    assert raw(store, "edit/both") == EXACT.replace("250", "400").replace("100", "124")


def test_the_user_resolves_conflicting_changes(page: ConsolePage, store: httpx.Client) -> None:
    put(store, "edit/touch", "[1]")
    page.open("keys", "edit/", key="edit/touch")
    page.click("Edit")
    replace(page, "1", "2")
    put(store, "edit/touch", "[3]")
    page.sees("You both changed the value")
    assert raw(store, "edit/touch") == "[3]"
    page.click("Overwrite with mine")
    page.sees("version 3")
    assert json.loads(raw(store, "edit/touch")) == [2]


@pytest.mark.long
@pytest.mark.parametrize(
    ("theirs", "notice", "kept"),
    [({}, "made it permanent", "never"), ({"ttlSeconds": 900}, "given it another lease", "lease")],
)
def test_a_concurrent_change_of_the_time_to_live_is_a_conflict(
    page: ConsolePage, store: httpx.Client, theirs: dict[str, int], notice: str, kept: str
) -> None:
    page.expects_failures = True  # The page reads leases that have ended.
    store.put("/key/edit/ttl", json={"value": 1, "ttlSeconds": 3600}).raise_for_status()
    page.open("keys", "edit/", key="edit/ttl")
    page.click("Edit")
    Select(page.find("[name=expiry]")).select_by_value("ttl")
    page.write("[name=ttl]", "1h30m")
    store.put("/key/edit/ttl", json={"value": 1, **theirs}).raise_for_status()
    lease = store.get("/key/edit/ttl").json().get("lease")
    page.sees(notice, "You both changed when it expires")
    assert "Merge and save" not in page.text
    assert "does not conflict" not in page.text
    Select(page.find("[name=expiry]")).select_by_value(kept)
    page.click("Merge and save")
    page.button("Copy to…")
    assert store.get("/key/edit/ttl").json().get("lease") == lease


@pytest.mark.long
def test_a_conflict_is_scrolled_into_view_on_a_phone(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "edit/phone", "[1]")
    page.emulate(375)
    page.open("keys", "edit/", key="edit/phone")
    page.click("Edit")
    replace(page, "1", "2")
    page.browser.execute_script(_ADD_NOTICES)
    put(store, "edit/phone", "[3]")
    button = page.button("Keep theirs")
    page.wait("the conflict is in view", lambda: page.browser.execute_script(_IS_IN_VIEW, button))
    page.click("Keep theirs")


def test_a_key_is_recreated_with_its_time_to_live(page: ConsolePage, store: httpx.Client) -> None:
    page.expects_failures = True  # The page reads leases that have ended.
    lease = store.post("/leases", json={"ttlSeconds": 600}).json()["id"]
    store.put("/key/edit/ended", json={"value": 1, "lease": lease}).raise_for_status()
    page.open("keys", "edit/", key="edit/ended")
    page.sees("expires in 10 min")
    page.click("Edit")
    replace(page, "1", "2")
    store.delete(f"/leases/{lease}").raise_for_status()
    page.sees("Another client deleted this key")
    store.put("/key/edit/ended", json={"value": 3}).raise_for_status()
    page.sees("Another client changed this key")
    store.put("/key/edit/ended", json={"value": 3, "ttlSeconds": 1}).raise_for_status()
    page.sees("This key has expired")
    assert page.violations() == []
    page.click("Recreate with my value")
    page.button("Copy to…")
    stored = store.get("/key/edit/ended").json()
    assert stored["value"] == 2
    assert store.get(f"/leases/{stored['lease']}").json()["ttlSeconds"] == 600
    store.delete(f"/leases/{stored['lease']}").raise_for_status()


def test_a_deleted_key_is_created_again_from_its_history(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "edit/gone", EXACT)
    assert store.delete("/key/edit/gone").status_code == 200
    page.open("keys", "edit/", key="edit/gone", tab="history")
    page.sees("created")
    page.find(".past > li > button:not(:disabled)").click()
    page.sees("Value at revision")
    page.click("Copy to…")
    page.click("Create")
    page.button("Edit")
    assert raw(store, "edit/gone") == EXACT


def test_a_change_that_was_cancelled_is_not_sent_again(page: ConsolePage) -> None:
    page.open("keys", "made/")
    page.click("New")
    page.browser.execute_script(_LOSE_CHANGES)
    page.write("dialog input", "made/never")
    page.write("dialog textarea", "1")
    page.click("Create")
    page.sees("The outcome is unknown")
    page.click("Close")
    page.sees("Your change of made/never may or may not be stored")
    sent = page.browser.execute_script("polls = 0; return changes")
    page.wait("three seconds", lambda: page.browser.execute_script("return polls > 3"))
    assert page.browser.execute_script("return changes") == sent


def test_a_copy_is_finished_although_its_key_was_deleted(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "edit/short", "1")
    page.open("keys", "edit/", key="edit/short")
    page.click("Copy to…")
    page.write("dialog input", "edit/kept")
    page.write("dialog textarea", "[1]")
    assert store.delete("/key/edit/short").status_code == 200
    page.sees("Key not found")
    page.click("Create")
    page.sees("version 1")
    assert raw(store, "edit/kept") == "[1]"


def test_a_former_value_is_copied_as_it_was_and_hides_no_write(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "edit/former", "1")
    put(store, "edit/former", "2")
    page.open("keys", "edit/", key="edit/former", tab="history")
    page.sees("created")
    page.all(".past > li > button")[-1].click()
    page.sees("Value at revision")
    labels = [button.text for button in page.all(".actions button")]
    assert labels == ["Copy to…"], "other actions would apply to the current value"
    page.click("Copy to…")
    assert page.value("dialog textarea") == "1"
    page.click("Cancel")
    put(store, "edit/former", '"theirs"')
    page.wait("the list has the write", lambda: '"theirs"' in page.find(".rows").text)
    page.click("Edit this version")
    page.sees("Another client changed this key", '2 "theirs"')
    page.click("Keep theirs")
    page.button("Edit")
    assert raw(store, "edit/former") == '"theirs"'


def test_keys_are_created_copied_and_deleted(page: ConsolePage, store: httpx.Client) -> None:
    page.open("keys", "made/")
    page.sees("No keys start with made/")
    page.click("New")
    page.write("dialog input", "made/one")
    page.write("dialog textarea", "green")
    page.click("Create")
    page.sees("Invalid JSON")
    page.write("dialog textarea", '"green"')
    page.click("Create")
    page.sees("made/one", "version 1", "1 key\n")
    page.click("Copy to…")
    page.click("Create")
    page.sees("This key already exists")
    page.write("dialog input", "made/two")
    page.write("[name=message]", "copied")
    page.click("Create")
    page.sees("2 keys\n")
    assert raw(store, "made/two") == '"green"'
    page.click("Delete…")
    page.write("[name=message]", "not needed")
    page.click("Delete")
    page.sees("Key not found", "1 key\n")
    page.click("Export, import, delete…")
    page.click("Delete this folder…")
    page.write("[name=message]", "tidy up")
    page.click("Delete 1 key")
    page.sees("Done: 1 key deleted")
    page.click("Close")
    page.sees("No keys start with made/")
    assert store.get("/keys?prefix=made/").json()["items"] == []
    assert messages(store, "made/") == ["tidy up", "not needed", "copied", None]


def test_a_key_is_not_deleted_for_another_that_differs_in_spaces(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "spaces/a b", "1")
    put(store, "spaces/a  b ", "2")
    page.open("keys", "spaces/", key="spaces/a  b ")
    page.sees("a b", "spaces/a␣␣b␣")
    page.click("Delete…")
    assert "spaces/a␣␣b␣" in page.find("dialog").text


def test_bytes_are_shown_as_hex_and_text_as_text(page: ConsolePage, store: httpx.Client) -> None:
    store.put("/key/bytes/logo", content=b"\x89PNG\r\n", headers={"Content-Type": "image/png"})
    store.put("/key/bytes/note", content="Dear ©".encode(), headers={"Content-Type": "text/plain"})
    store.put("/key/bytes/zero", content=b"\0", headers={"Content-Type": "image/png"})
    page.open("keys", "bytes/", key="bytes/logo")
    page.sees("89 50 4e 47 0d 0a", "image/png", "6 bytes", "1 byte")
    assert "1 bytes" not in page.find(".rows").text
    page.find("#row-1").click()
    page.sees("Dear ©")
    page.click("Edit")
    replace(page, "Dear", "Dearest")
    page.click("Save")
    page.sees("version 2")
    response = store.get("/key/bytes/note", headers={"Accept": "application/octet-stream"})
    assert (response.text, response.headers["content-type"]) == ("Dearest ©", "text/plain")
