"""Imports and rollbacks are previewed, guarded against other writers, and can be undone."""

import json
from pathlib import Path

import httpx
import pytest

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import EXACT, choose_file, put, raw, roll_back_before, upload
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
let [method, text, spared = 0] = arguments;
const original = fetch;
window.restoreFetch = () => (window.fetch = original);
window.fetch = async (url, options) => {
  const response = await original(url, options);
  if (options.method !== method || !(options.body ?? "").includes(text)) return response;
  if (spared-- > 0) return response;
  throw new TypeError("the response was lost");
};
"""


def values(store: httpx.Client, prefix: str) -> dict[str, object]:
    items = store.get("/keys", params={"prefix": prefix, "limit": 10_000}).json()["items"]
    return {item["key"].removeprefix(prefix): item.get("value") for item in items}


def preview_rollback(page: ConsolePage, before_revision: int) -> None:
    page.click("History…")
    roll_back_before(page, before_revision)


def undo_command(page: ConsolePage) -> str:
    page.sees("To undo it")
    [command] = page.all(".undo code")
    return command.text


def run(command: str, store: httpx.Client) -> None:
    """Run a command as a user would paste it. It must name its endpoint and its cluster."""
    assert f"--cluster-uid {store.get('/cluster/status').json()['clusterUid']}" in command
    CommandLine("http://localhost:1")(*pasted(command))


def stop_without_response(
    page: ConsolePage, button: str, method: str, text: str = "", spared: int = 0
) -> None:
    """Press a button, lose the matching responses after the first ``spared``, and choose Stop."""
    page.browser.execute_script(_LOSE_RESPONSES, method, text, spared)
    page.click(button)
    page.sees("The outcome is unknown. Retrying")
    page.click("Stop")
    page.sees("Stopped early")
    page.browser.execute_script("restoreFetch()")


def ask_to_delete(page: ConsolePage, folder: str) -> None:
    page.open("keys", folder)
    page.click("Export, import, delete…")
    page.click("Delete this folder…")


def test_an_import_leaves_its_folder_only_on_request(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    put(store, "env/prod/rate", "5")
    put(store, "env/staging/rate", "1")
    file = {"env/prod/rate": 999, "env/prod/<img src=x>": True}
    page.open("keys", "env/staging/")
    choose_file(page, tmp_path, file)
    page.sees("2 keys outside env/staging/", "There is nothing to change")
    page.choose("Change their prefix from env/prod/ to env/staging/")
    page.sees("Preview: 1 key added, 1 key changed", "env/staging/<img src=x>", "1 999")
    assert page.violations() == []
    assert values(store, "env/") == {"prod/rate": 5, "staging/rate": 1}
    page.click("Import")
    page.sees("Done at revision")
    assert values(store, "env/staging/") == {"rate": 999, "<img src=x>": True}
    assert values(store, "env/prod/") == {"rate": 5}
    page.click("Close")

    choose_file(page, tmp_path, file)
    page.choose("Write them outside this folder")
    page.sees("5 999")
    page.click("Import")
    page.click("Undo…")
    page.sees("Preview: 1 key changed, 1 key deleted", "999 5")
    assert "other clients" not in page.text
    put(store, "env/prod/later", "1")
    page.click("Undo")
    page.sees("Done at revision")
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
    page.sees("Done at revision")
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
    page.sees("This takes 2 transactions")
    assert page.violations() == []
    page.click("Import")
    page.sees("Done at revision")
    put(store, "origin/other", "1")
    put(store, f"{folder}later", "2")
    run(undo_command(page), store)
    assert (values(store, folder), values(store, "origin/")) == ({"later": 2}, {"other": 1})


def test_the_destination_is_fixed_once_an_import_may_have_written(
    page: ConsolePage, tmp_path: Path
) -> None:
    page.open("keys", "fixed/")
    choose_file(page, tmp_path, {"fixed/rate": 1, "unfixed": 1})
    page.sees("Preview: 1 key added", "Write them outside this folder")
    stop_without_response(page, "Import", "POST")
    page.click("Preview again")
    page.sees("There is nothing to change")
    assert "Write them outside this folder" not in page.text


def test_the_undo_of_a_stopped_import_covers_a_write_with_an_unknown_outcome(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    page.open("keys", "unknown/")
    choose_file(page, tmp_path, {f"unknown/{number}": number for number in range(600)})
    page.sees("Preview: 600 keys added")
    stop_without_response(page, "Import", "POST", "unknown/599")
    page.sees("512 keys added. Possibly applied too: 88 keys added", "To finish it, choose")
    put(store, "unknown/0", '"theirs"')
    page.click("Undo…")
    page.sees("Preview: 600 keys deleted", "reverts other clients' later writes to 1 key")
    page.click("Undo")
    page.sees("Done at revision")
    assert values(store, "unknown/") == {}
    put(store, "unknown/later", "1")
    run(undo_command(page), store)
    assert len(values(store, "unknown/")) == 601


def test_a_finished_import_does_not_count_a_repeated_write_twice(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    page.open("keys", "twice/")
    choose_file(page, tmp_path, {"twice/rate": 1})
    page.sees("Preview: 1 key added")
    stop_without_response(page, "Import", "POST")
    store.delete("/key/twice/rate").raise_for_status()  # as if the write had not been applied
    page.click("Preview again")
    page.sees("Preview: 1 key added")
    page.click("Import")
    page.sees("Done at revision")
    assert "Possibly applied" not in page.text


def test_leaving_during_an_import_needs_confirmation(page: ConsolePage, tmp_path: Path) -> None:
    page.open("keys", "leave/inner/")
    page.click("leave")
    page.sees("No keys start with leave/.")
    choose_file(page, tmp_path, {"leave/rate": 1})
    page.sees("Preview: 1 key added")
    page.browser.execute_script(_LOSE_RESPONSES, "POST", "")
    page.click("Import")
    page.sees("The outcome is unknown. Retrying")
    page.browser.execute_script("confirm = (text) => !(window.asked = text); history.back()")
    page.wait("the question", lambda: page.browser.execute_script("return window.asked"))
    page.browser.execute_script("restoreFetch()")
    page.sees("Done at revision", "1 key added")


def test_a_deleted_folder_can_be_restored(page: ConsolePage, store: httpx.Client) -> None:
    put(store, "gone/rate", "1")
    ask_to_delete(page, "gone/")
    page.sees("1 key will be deleted")
    put(store, "gone/rate", "2")
    page.click("Delete 1 key")
    page.click("Undo…")
    page.sees("Preview: 1 key added", "also reverts other clients' later writes")
    page.click("Roll back")
    page.sees("Done at revision")
    assert values(store, "gone/") == {"rate": 2}


def test_no_command_undoes_a_delete_whose_changeset_is_unknown(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "unsure/rate", "1")
    ask_to_delete(page, "unsure/")
    stop_without_response(page, "Delete 1 key", "DELETE")
    page.sees("Stopped early: 0 of 1 deleted", "may have deleted more", "Delete the rest")
    assert values(store, "unsure/") == {}
    page.sees("No command undoes this")
    assert page.all(".undo code") == []
    page.click("Undo…")
    page.click("Roll back")
    page.sees("Done at revision")
    assert values(store, "unsure/") == {"rate": 1}


@pytest.mark.long
def test_a_stopped_delete_can_be_finished_and_undone(
    page: ConsolePage, store: httpx.Client
) -> None:
    def count() -> int:
        return store.get("/keys?prefix=many/&countOnly=true").json()["count"]

    for first in range(0, 10_500, 500):
        puts = [{"put": {"key": f"many/{first + at}", "value": 1}} for at in range(500)]
        store.post("/txn", json={"then": puts}).raise_for_status()
    ask_to_delete(page, "many/")
    page.sees("will be deleted", "This takes several transactions")
    stop_without_response(page, "Delete 10 500 keys", "DELETE", spared=1)
    page.sees("Stopped early: 10", "may have deleted more")
    command = undo_command(page)
    page.click("Delete the rest")
    page.button("Close")
    assert (count(), undo_command(page)) == (0, command)
    run(command, store)
    assert count() == 10_500
    while count():
        store.delete("/keys?prefix=many/&limit=10000").raise_for_status()


def test_a_large_import_stops_at_a_conflict_and_can_continue(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    first = put(store, "large/first", "1")
    page.open("keys", "large/")
    choose_file(page, tmp_path, {f"large/{number}": number for number in range(600)})
    page.sees("Preview: 600 keys added", "This takes 2 transactions")
    assert len(page.all(".change-set > li")) == 20
    put(store, "large/599", '"theirs"')
    page.click("Import")
    page.sees("Stopped early", "512 keys added", "Nothing else was changed")
    assert raw(store, "large/599") == '"theirs"'
    command = undo_command(page)
    page.click("Preview again")
    page.sees("Preview: 87 keys added, 1 key changed", "stays applied: 512 keys added")
    page.click("Import")
    page.sees("599 keys added, 1 key changed")
    assert undo_command(page) == command
    page.click("Close")

    preview_rollback(page, put(store, "large/0", "-1"))
    page.sees("Preview: 1 key changed")
    store.delete("/key/large/first").raise_for_status()  # Too many keys precede it to guard it.
    page.click("Roll back")
    page.sees("since the preview. Nothing was changed")
    page.click("Close")
    page.click("History…")
    page.click("Show older changes")
    roll_back_before(page, first)
    page.sees("does not fit one transaction: it changes 600 keys")
    assert store.delete("/keys?prefix=large/").json()["deleted"] == 600


def test_a_rollback_restores_a_deleted_folder_exactly(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "back/exact", EXACT)
    store.put("/key/back/sub/logo", content=b"\x00\xff", headers={"Content-Type": "image/png"})
    deleted = store.delete("/keys?prefix=back/").json()["revision"]
    put(store, "back/extra", "1")
    put(store, "backup", "1")
    store.put("/key/back/worker", json={"value": 1, "ttlSeconds": 600}).raise_for_status()
    page.emulate(360, is_dark=True)
    page.open("keys", "back/")
    page.click("History…")
    page.sees("The history reaches back", "deleted\nback/sub/logo", "image/png, 2 bytes")
    assert "backup" not in page.text
    assert page.violations() == []
    assert not page.is_too_wide()
    roll_back_before(page, deleted)
    page.sees("Preview: 2 keys added, 1 key deleted", "1 key with a lease is left alone")
    page.browser.execute_script(_LOSE_ONE_RESPONSE)
    page.click("Roll back")
    page.sees("Done at revision")

    exact, logo, worker = store.get("/keys?prefix=back/").json()["items"]
    assert raw(store, "back/exact") == EXACT
    assert (logo["valueBase64"], logo["contentType"]) == ("AP8=", "image/png")
    assert exact["modRevision"] == logo["modRevision"]
    page.click("Undo…")
    page.click("Undo")
    page.sees("Done at revision")
    assert values(store, "back") == {"/extra": 1, "/worker": 1, "up": 1}
    store.delete(f"/leases/{worker['lease']}")


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_rollback_fails_if_any_key_changed_since_the_preview(
    page: ConsolePage, store: httpx.Client, method: str
) -> None:
    folder = f"race/{method}/"
    put(store, f"{folder}other", "1")
    put(store, f"{folder}rate", "1")
    page.open("keys", folder)
    preview_rollback(page, put(store, f"{folder}rate", "2"))
    page.sees("Preview: 1 key changed")
    body = {"value": 2} if method == "PUT" else None
    store.request(method, f"/key/{folder}other", json=body).raise_for_status()
    page.click("Roll back")
    page.sees("since the preview. Nothing was changed")
    assert raw(store, f"{folder}rate") == "2"
    page.click("Preview again")
    page.click("Roll back")
    page.sees("Done at revision")
    assert values(store, folder) == {"other": 1, "rate": 1}
    run(undo_command(page), store)
    assert raw(store, f"{folder}rate") == "2"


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
    roll_back_before(page, wrong)
    page.click("Roll back")
    page.sees("Done at revision")
    assert values(store, "kept/") == {"rate": 2}
    store.delete("/retention?prefix=kept/").raise_for_status()
