"""Imports, deletes and reverts are previewed, guarded against other writers, and can be undone."""

import json
from pathlib import Path

import httpx
import pytest

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import (
    EXACT,
    choose_changeset,
    choose_file,
    fill,
    messages,
    put,
    raw,
    upload,
)
from tests.support.cli.command_line import CommandLine, pasted

_LOSE_ONE_RESPONSE = """
const original = fetch;
window.fetch = async (url, options) => {
  const response = await original(url, options);
  if (options.method !== "POST") return response;
  window.fetch = original;
  throw new TypeError("the response was lost");
};
"""
_LOSE_RESPONSES = """
let [text, spared = 0] = arguments;
const original = fetch;
window.restoreFetch = () => (window.fetch = original);
window.fetch = async (url, options) => {
  const response = await original(url, options);
  if (options.method !== "POST" || !(options.body ?? "").includes(text)) return response;
  if (url.pathname === "/checks" || spared-- > 0) return response;
  throw new TypeError("the response was lost");
};
"""


def values(store: httpx.Client, prefix: str) -> dict[str, object]:
    items = store.get("/keys", params={"prefix": prefix, "limit": 10_000}).json()["items"]
    return {item["key"].removeprefix(prefix): item.get("value") for item in items}


def undo_command(page: ConsolePage) -> str:
    page.sees("To undo it")
    [command] = page.all(".command code")
    return command.text


def run(command: str, store: httpx.Client) -> None:
    """Run a command as a user would paste it. It must name its endpoint and its cluster."""
    assert f"--cluster-uid {store.get('/cluster/status').json()['clusterUid']}" in command
    CommandLine("http://localhost:1")(*pasted(command))


def stop_without_response(page: ConsolePage, button: str, text: str = "", spared: int = 0) -> None:
    """Press a button, lose the matching responses after the first ``spared``, and choose Stop."""
    page.browser.execute_script(_LOSE_RESPONSES, text, spared)
    page.click(button)
    page.sees("The outcome is unknown. Retrying")
    page.click("Stop")
    page.sees("Stopped early")
    page.browser.execute_script("restoreFetch()")


def ask_to_delete(page: ConsolePage, folder: str) -> None:
    page.open("keys", folder)
    page.click("Export, import, delete…")
    page.click("Delete this folder…")


def test_an_import_keeps_plain_text_plain(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    plain = {"key": "svc/host", "valueBase64": "ZGItMQ==", "contentType": "text/plain"}  # db-1
    store.post("/txn", json={"then": [{"put": plain}]}).raise_for_status()
    page.open("keys", "svc/")
    choose_file(page, tmp_path, {"svc/host": "db-2", "svc/user": "ann"})
    page.sees("Preview: 1 key added, 1 key changed")
    page.click("Import")
    page.sees("Done:")
    host, user = store.get("/keys", params={"prefix": "svc/"}).json()["items"]
    assert (host["valueBase64"], host["contentType"]) == ("ZGItMg==", "text/plain")
    assert user["value"] == "ann"


def test_an_import_leaves_its_folder_only_on_request(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    put(store, "env/prod/rate", "5")
    put(store, "env/staging/rate", "1")
    file = {"env/prod/rate": 999, "env/prod/<img src=x>": True}
    page.open("keys", "env/staging/")
    choose_file(page, tmp_path, file)
    page.sees("2 keys outside env/staging/", "Preview: 2 keys added", "env/staging/env/prod/rate")
    page.choose("Change their prefix from env/prod/ to env/staging/")
    page.sees("Preview: 1 key added, 1 key changed", "env/staging/<img src=x>", "1 999")
    assert page.violations() == []
    assert values(store, "env/") == {"prod/rate": 5, "staging/rate": 1}
    page.click("Import")
    page.sees("Done:")
    assert values(store, "env/staging/") == {"rate": 999, "<img src=x>": True}
    assert values(store, "env/prod/") == {"rate": 5}
    page.click("Close")

    choose_file(page, tmp_path, file)
    page.choose("Write them outside this folder")
    page.sees("5 999")
    page.click("Import")
    page.click("Undo…")
    page.sees("Preview: 1 key changed, 1 key deleted", "999 5")
    put(store, "env/prod/later", "1")
    page.click("Revert")
    page.sees("Done:")
    assert values(store, "env/prod/") == {"rate": 5, "later": 1}


def test_the_undo_of_a_large_import_works_after_the_page_is_closed(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    folder, other = "it's  closed/", "-closed/rate"
    put(store, f"{folder}0", '"old"')
    page.open("keys", folder)
    choose_file(page, tmp_path, {other: 1} | {f"{folder}{number}": 1 for number in range(600)})
    page.choose("Write them outside this folder")
    page.sees("Preview: 600 keys added, 1 key changed")
    page.click("Import")
    page.sees("Done:")
    command = undo_command(page)
    assert page.violations() == []
    page.open("cluster")
    put(store, f"{folder}1", '"theirs"')
    put(store, f"{folder}later", "2")
    run(command, store)
    assert values(store, folder) == {"0": "old", "1": "theirs", "later": 2}
    assert values(store, other) == {}


@pytest.mark.parametrize(
    ("folder", "choice"),
    [
        ("skipped/", "Skip them"),
        ("added/", "Add the prefix added/"),
        ("renamed/", "Change their prefix from origin/ to renamed/"),
    ],
)
def test_the_undo_of_an_import_touches_only_the_keys_of_its_destination(
    page: ConsolePage, store: httpx.Client, tmp_path: Path, folder: str, choice: str
) -> None:
    origin = folder if choice == "Skip them" else "origin/"
    entries = [{"key": f"{origin}{number}", "value": {"rate": number}} for number in range(513)]
    entries.append({"key": "origin/other", "value": 1})
    file = tmp_path / "export.json"
    file.write_text(json.dumps(entries, indent=2))
    store.delete("/key/origin/other")
    page.open("keys", folder)
    upload(page, file)
    page.choose(choice)
    page.sees("This takes several transactions")
    assert page.violations() == []
    page.click("Import")
    page.sees("Done:")
    put(store, "origin/other", "1")
    put(store, f"{folder}later", "2")
    run(undo_command(page), store)
    assert (values(store, folder), values(store, "origin/")) == ({"later": 2}, {"other": 1})


def test_an_undo_keeps_other_clients_writes_and_covers_an_unknown_outcome(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    lease = store.post("/leases", json={"ttlSeconds": 600}).json()["id"]
    store.put("/key/unknown/1", json={"value": "leased", "lease": lease}).raise_for_status()
    page.open("keys", "unknown/")
    choose_file(page, tmp_path, {f"unknown/{number}": number for number in range(600)})
    page.sees("Preview: 599 keys added")
    page.write("[name=message]", "new rates")
    stop_without_response(page, "Import", "unknown/599")
    page.sees("511 keys added, 1 key changed. One more transaction may have been applied")
    assert messages(store, "unknown/599") == ["new rates"]
    put(store, "unknown/0", '"theirs"')
    put(store, "unknown/unrelated", "1")
    store.delete(f"/leases/{lease}").raise_for_status()
    page.click("Undo…")
    kept = (
        "kept\nunknown/0\nchanged later by an anonymous client",
        "lost\nunknown/1\nit cannot be restored, because its lease has ended",
    )
    page.sees("Preview: 598 keys deleted", "new rates", *kept)
    assert page.violations() == []
    page.click("Revert")
    page.sees("Done: 598 keys deleted", *kept)
    assert values(store, "unknown/") == {"0": "theirs", "1": 1, "unrelated": 1}
    run(undo_command(page), store)
    assert len(values(store, "unknown/")) == 601


def test_a_stopped_write_is_continued_and_applied_once(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    page.open("keys", "twice/")
    choose_file(page, tmp_path, {"twice/rate": 1, "outside": 1})
    page.sees("Preview: 1 key added", "Write them outside this folder")
    stop_without_response(page, "Import")
    page.sees("no write was confirmed")
    assert "Write them outside this folder" not in page.text
    assert page.all(".command, [name=message]") == []
    page.click("Continue")
    page.sees("Done: 1 key added.")
    assert store.get("/key/twice/rate").json()["version"] == 1
    run(undo_command(page), store)
    assert values(store, "twice/") == {}


def test_leaving_during_an_import_needs_confirmation(page: ConsolePage, tmp_path: Path) -> None:
    page.open("keys", "leave/inner/")
    page.click("leave")
    page.sees("No keys start with leave/.")
    choose_file(page, tmp_path, {"leave/rate": 1})
    page.sees("Preview: 1 key added")
    page.browser.execute_script(_LOSE_RESPONSES, "")
    page.click("Import")
    page.sees("The outcome is unknown. Retrying")
    page.browser.execute_script("confirm = (text) => !(window.asked = text); history.back()")
    page.wait("the question", lambda: page.browser.execute_script("return window.asked"))
    page.browser.execute_script("restoreFetch()")
    page.sees("Done: 1 key added")


def test_a_delete_takes_no_later_key_and_can_be_undone(
    page: ConsolePage, store: httpx.Client
) -> None:
    fill(store, "gone/", 600)
    ask_to_delete(page, "gone/")
    page.sees("Preview: 600 keys deleted")
    put(store, "gone/later", "1")
    page.click("Delete 600 keys")
    page.sees("Another client has added keys since the preview", "Nothing was changed")
    page.click("Preview again")
    page.sees("Preview: 601 keys deleted")
    put(store, "gone/0", "2")
    before = values(store, "gone/")
    stop_without_response(page, "Delete 601 keys")
    page.click("Continue")
    page.sees("Done: 601 keys deleted")
    assert values(store, "gone/") == {}
    page.click("Undo…")
    page.sees("Preview: 601 keys added")
    page.click("Show 492 more")
    page.sees("89 more keys are not listed")
    page.click("Revert")
    page.sees("Done: 601 keys added")
    assert values(store, "gone/") == before


@pytest.mark.long
def test_a_stopped_delete_can_be_finished_and_undone(
    page: ConsolePage, store: httpx.Client
) -> None:
    def count() -> int:
        return store.get("/keys?prefix=many/&countOnly=true").json()["count"]

    fill(store, "many/", 10_500)
    ask_to_delete(page, "many/")
    page.sees("This takes several transactions")
    stop_without_response(page, "Delete 10 500 keys", spared=1)
    page.sees("Stopped early: 9 000 keys deleted")
    command = undo_command(page)
    page.click("Continue")
    page.sees("Done: 10 500 keys deleted")
    assert (count(), undo_command(page)) == (0, command)
    page.click("Undo…")
    page.click("Revert")
    page.sees("Done: 10 500 keys added")
    assert count() == 10_500
    while count():
        store.delete("/keys?prefix=many/&limit=10000").raise_for_status()


def test_a_large_import_stops_at_a_conflict_and_can_continue(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    page.open("keys", "large/")
    choose_file(page, tmp_path, {f"large/{number}": number for number in range(600)})
    page.sees("Preview: 600 keys added", "This takes several transactions")
    assert len(page.all(".change-set > li")) == 20
    put(store, "large/599", '"theirs"')
    page.click("Import")
    page.sees("Stopped early: 512 keys added", "since the preview")
    assert raw(store, "large/599") == '"theirs"'
    command = undo_command(page)
    page.click("Preview again")
    page.sees("Preview: 87 keys added, 1 key changed", "stays applied: 512 keys added")
    page.click("Import")
    page.sees("599 keys added, 1 key changed")
    assert undo_command(page) == command
    page.click("Close")

    page.click("History…")
    page.sees("599 keys added, 1 key changed")
    page.wait("the import and the put", lambda: len(page.all(".changeset")) == 2)
    page.all(".changeset .link")[0].click()
    page.sees("Preview: 1 key changed, 599 keys deleted")


def test_the_history_reverts_one_changeset_or_shows_a_rollback(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "back/exact", EXACT)
    store.put("/key/back/sub/logo", content=b"\x00\xff", headers={"Content-Type": "image/png"})
    unbroken = {"X-Kvorum-Message": "m" * 200}
    deleted = store.delete("/keys?prefix=back/", headers=unbroken).json()["revision"]
    put(store, "back/extra", "1")
    put(store, "backup", "1")
    store.put("/key/back/worker", json={"value": 1, "ttlSeconds": 600}).raise_for_status()
    page.emulate(360, is_dark=True)
    page.open("keys", "back/")
    page.click("History…")
    page.sees("2 keys deleted")
    choose_changeset(page, deleted, "Show the changes")
    page.sees("The history reaches back", "deleted\nback/sub/logo", "image/png, 2 bytes")
    assert "backup" not in page.text
    assert page.violations() == []
    assert not page.is_too_wide()
    choose_changeset(page, deleted, "Roll back to before this…")
    page.sees("also takes back all later changes")
    rollback = page.find(".command code").text
    choose_changeset(page, deleted)
    page.sees("Preview: 2 keys added.")
    assert not page.is_too_wide()
    status = page.find("dialog [role=status]")
    assert status.get_property("scrollWidth") == status.get_property("clientWidth")
    page.browser.execute_script(_LOSE_ONE_RESPONSE)
    page.click("Revert")
    page.sees("Done:")

    exact, _, logo, worker = store.get("/keys?prefix=back/").json()["items"]
    assert raw(store, "back/exact") == EXACT
    assert (logo["valueBase64"], logo["contentType"]) == ("AP8=", "image/png")
    assert exact["modRevision"] == logo["modRevision"]
    page.click("Undo…")
    page.click("Revert")
    page.sees("Done: 2 keys deleted")
    assert values(store, "back") == {"/extra": 1, "/worker": 1, "up": 1}
    run(rollback, store)
    assert list(values(store, "back")) == ["/exact", "/sub/logo", "/worker", "up"]
    store.delete(f"/leases/{worker['lease']}")


def test_previews_name_the_keys_that_a_revert_cannot_bring_back(
    page: ConsolePage, store: httpx.Client
) -> None:
    store.post("/leases", json={"id": "holder", "ttlSeconds": 600}).raise_for_status()
    for key in ("lock/holder", "leased"):
        store.put(f"/key/held/{key}", json={"value": 1, "lease": "holder"}).raise_for_status()
    store.put("/key/held/ttl", json={"value": 1, "ttlSeconds": 600}).raise_for_status()
    ask_to_delete(page, "held/")
    page.sees("cannot bring back 1 key of locks or elections", "1 key with a lease once that ends")
    page.click("Delete 3 keys")
    page.sees("Done:")
    store.delete("/leases/holder").raise_for_status()
    page.click("Undo…")
    page.sees("Preview: 1 key added", "it belongs to a lock or an election")
    page.click("Revert")
    page.sees("The revert is incomplete: 1 key could not be restored.")
    assert values(store, "held/") == {"ttl": 1}
    store.delete("/key/held/ttl").raise_for_status()


def test_going_back_to_another_folder_closes_a_preview(page: ConsolePage, tmp_path: Path) -> None:
    page.open("keys", "nav/inner/")
    page.click("nav")
    page.sees("No keys start with nav/.")
    choose_file(page, tmp_path, {"nav/rate": 1})
    page.sees("Preview: 1 key added")
    page.browser.back()
    page.wait("the dialog closes", lambda: not page.all("dialog"))


def test_a_retained_history_outlasts_a_compaction(page: ConsolePage, store: httpx.Client) -> None:
    def compact() -> None:
        store.post("/compact", json={"revision": put(store, "elsewhere", "1")}).raise_for_status()

    put(store, "kept/rate", "1")
    compact()
    page.open("keys", "kept/")
    page.click("History…")
    page.sees("It has no changes to this folder", "kvorum retention set kept/ --age 365d")
    page.click("Close")

    store.put("/retention?prefix=kept/", json={"bytesMax": 1 << 20}).raise_for_status()
    put(store, "kept/rate", "2")
    wrong = put(store, "kept/rate", "3")
    compact()
    page.click("History…")
    page.sees("by an anonymous client", "2 3")
    assert "retention set" not in page.text
    assert page.violations() == []
    choose_changeset(page, wrong)
    page.click("Revert")
    page.sees("Done:")
    assert values(store, "kept/") == {"rate": 2}
    store.delete("/retention?prefix=kept/").raise_for_status()
