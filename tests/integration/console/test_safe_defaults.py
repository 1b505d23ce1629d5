"""Actions do no more than the page says, and bad input is rejected before any write."""

import httpx
import pytest
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.ui import Select

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import fill, put, replace


def test_a_prefix_that_ends_within_a_name_is_not_deleted_or_imported_into(
    page: ConsolePage, store: httpx.Client
) -> None:
    for key in ("pay/settings/a", "pay/settings-old/a", "pay/settings2"):
        put(store, key, "1")
    page.open("keys", "pay/settings")
    page.sees("names that start with settings")
    page.click("Export, import, delete…")
    page.sees("also selects pay/settings-old/")
    assert "Delete this folder" not in page.text
    assert page.all("dialog input[type=file]") == []
    page.click("Open the folder")
    page.wait("the dialog closes", lambda: not page.all("dialog"))
    page.click("Export, import, delete…")
    page.click("Delete this folder…")
    page.click("Delete 1 key")
    page.sees("Done")
    left = store.get("/keys", params={"prefix": "pay/"}).json()["items"]
    assert [item["key"] for item in left] == ["pay/settings-old/a", "pay/settings2"]


def test_a_grant_asks_before_it_takes_access_away(page: ConsolePage, store: httpx.Client) -> None:
    def accesses() -> list[str]:
        return [one["access"] for one in store.get("/auth/roles/narrowed").json()["permissions"]]

    store.put("/auth/roles/narrowed", json={}).raise_for_status()
    page.open("access", tab="roles")
    page.button_after("narrowed", "Grant…").click()
    page.write("dialog [name=keys]", "shop")
    page.click("Grant")
    page.sees("The prefix shop also selects")
    # Another client grants these while the dialog is open.
    for prefix in ("shop/", "_locks/shop%2F", "other/"):
        both = {"access": "both", "prefix": prefix}
        store.post("/auth/roles/narrowed/permissions", json=both).raise_for_status()
    page.write("dialog [name=keys]", " shop/ ")
    Select(page.find("dialog [name=access]")).select_by_visible_text("write")
    page.click("Grant")
    page.sees("This takes access away")
    page.find("dialog [name=keys]").send_keys(Keys.ENTER)  # It does not confirm the warning.
    assert not page.button("Grant").is_enabled()
    lost = [item.text for item in page.all("dialog li")]
    assert lost == ["read and write _locks/shop%2F*", "read and write shop/*"]
    assert accesses() == ["both"] * 3
    assert page.violations() == []
    page.click("Replace")
    page.wait("the dialog closes", lambda: not page.all("dialog"))
    assert accesses() == ["write", "write", "both", "write"]
    store.delete("/auth/roles/narrowed").raise_for_status()


@pytest.mark.long
def test_roles_are_changed_from_their_current_state(page: ConsolePage, store: httpx.Client) -> None:
    def roles() -> list[str]:
        return store.get("/auth/users/changed").json()["roles"]

    store.put("/auth/users/changed", json={}).raise_for_status()
    page.open("access")
    button = page.button_after("changed", "Roles…")
    store.put("/auth/users/changed/roles/root").raise_for_status()
    button.click()
    assert page.find("dialog [value=root]").is_selected()
    page.find("dialog [value=root]").click()
    store.put("/auth/users/changed/roles/kvorum:backup").raise_for_status()
    page.click("Save")
    page.sees("The roles have changed since this dialog was opened")
    assert sorted(roles()) == ["kvorum:backup", "root"]
    page.click("Cancel")
    button.click()
    for box in page.wait("the roles", lambda: page.all("dialog :checked")):
        box.click()
    page.click("Save")
    page.sees("no roles")
    page.wait("the dialog closes", lambda: not page.all("dialog"))
    assert roles() == []

    store.put("/auth/users/newcomer", json={}).raise_for_status()
    page.sees("newcomer")
    for name in ("changed", "newcomer"):
        store.delete(f"/auth/users/{name}").raise_for_status()


def test_a_permanent_value_stays_permanent_unless_the_user_chooses(
    page: ConsolePage, store: httpx.Client
) -> None:
    def stored() -> tuple[object, str | None]:
        page.button("Copy to…")  # The editor has closed.
        item = store.get("/key/expiry/k").json()
        return item["value"], item.get("lease")

    def put_expiring(value: object) -> None:
        store.put("/key/expiry/k", json={"value": value, "ttlSeconds": 600}).raise_for_status()

    page.expects_failures = True  # The page reads leases that have ended.
    put(store, "expiry/k", '{"a":1,"b":1}')
    put_expiring("two")
    page.open("keys", "expiry/", key="expiry/k", tab="history")
    page.sees("created")
    page.all(".past > li > button")[-1].click()
    page.click("Edit this version")
    page.click("Save")
    assert stored() == ({"a": 1, "b": 1}, None)

    page.open("keys", "expiry/", key="expiry/k")
    page.click("Edit")
    replace(page, '"a": 1', '"a": 2')
    put_expiring({"a": 1, "b": 2})
    page.sees("They have made it expire. Merging keeps that.")
    assert page.violations() == []
    their_lease = store.get("/key/expiry/k").json()["lease"]
    page.click("Merge and save")
    assert stored() == ({"a": 2, "b": 2}, their_lease)

    put(store, "expiry/k", '{"a":2,"b":2}')
    page.open("keys", "expiry/", key="expiry/k")
    page.click("Edit")
    Select(page.find("[name=expiry]")).select_by_value("ttl")
    page.click("Save")
    page.sees("Enter a time to live")
    page.write("[name=ttl]", "5m")
    page.click("Save")
    _, lease = stored()
    assert store.get(f"/leases/{lease}").json()["ttlSeconds"] == 300

    page.sees("expires in 5 min")
    page.click("Edit")
    assert page.value("[name=expiry]") == "lease"
    Select(page.find("[name=expiry]")).select_by_value("never")
    page.click("Save")
    assert stored() == ({"a": 2, "b": 2}, None)


def test_a_search_stays_in_its_folder_and_can_be_repeated(
    page: ConsolePage, store: httpx.Client
) -> None:
    def search(text: str) -> None:
        page.find("[data-search]").send_keys(text, Keys.ENTER)

    put(store, "cfg/db", "1")
    put(store, "sought/old-cfg/x", "1")
    page.open("keys", "sought/")
    search("cfg")
    page.sees('1 match for "cfg" under sought/')
    put(store, "sought/cfg/x", "1")  # Opening this subfolder would hide the other match.
    search("cfg")
    page.sees('2 matches for "cfg" under sought/')
    search("gone")
    page.sees("If sought/gone/ was deleted, open it")
    search("cfg/db")
    page.sees("version 1")


def test_a_key_that_ends_in_a_star_is_not_shown_as_a_prefix(
    page: ConsolePage, store: httpx.Client
) -> None:
    store.put("/auth/roles/starred", json={}).raise_for_status()
    permission = {"access": "read", "key": "team/*"}
    store.post("/auth/roles/starred/permissions", json=permission).raise_for_status()
    page.open("access", tab="roles")
    page.sees("read the single key team/*")
    store.delete("/auth/roles/starred").raise_for_status()


def test_a_long_live_value_links_to_its_history(page: ConsolePage, store: httpx.Client) -> None:
    page.open("live", prefix="lengthy/")
    page.sees("No changes under lengthy/")
    put(store, "lengthy/a", f'["{"x" * 1100}"]')
    page.click("Compare in the key's history")
    page.sees("created")


def test_input_that_names_nothing_is_rejected(page: ConsolePage) -> None:
    page.expects_failures = True
    page.open("keys", "unnamed/")
    page.click("New")
    page.click("Create")
    page.sees("Add the key's name after its folder")
    page.write("dialog input", "unnamed/a")
    page.write("dialog textarea", "1")
    page.write("[name=message]", "x" * 300)
    page.click("Create")
    page.sees("Invalid request: the message has 300 bytes")
    page.open("access", tab="roles")
    page.click("Add a role")
    page.write("dialog [name=name]", "  ")
    page.click("Add")
    page.sees("Enter a name.")
    page.open("raft", tab="unknown")
    page.sees("committed: durable on a majority")


def test_a_summary_of_live_changes_opens_their_history(
    page: ConsolePage, store: httpx.Client
) -> None:
    page.open("live", prefix="summed/")
    page.sees("No changes under summed/")
    fill(store, "summed/inner/", 51)
    page.sees("too many to list")
    page.click("Show the changes…")
    page.click("History…")
    page.sees("Changeset")
    assert "summed/inner/" in page.find("dialog h2").text
    page.write("[name=author]", "nobody")
    page.click("Search")
    page.sees("No changeset of this folder matches")
    page.write("[name=author]", "an anonymous client")
    page.click("Search")
    page.sees("by an anonymous client")


def test_adding_an_existing_member_names_it(page: ConsolePage, store: httpx.Client) -> None:
    members = store.get("/cluster/status").json()["members"]
    [address] = (member["address"] for member in members if member["name"] == "kv-2")
    page.open("cluster")
    page.sees("All 3 members are healthy")
    page.click("Add a member…")
    page.write("dialog input", address)
    page.click("Add")
    page.sees("kv-2 is already a member at this address")
