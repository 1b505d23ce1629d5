"""The Live page lists each change once, or says what it has left out."""

import httpx
import pytest

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import EXACT, fill, put
from tests.support.browser import clear_requests
from tests.support.net.load_balancer import load_balancer
from tests.support.processes.nodes import PodCluster


def rows(page: ConsolePage) -> list[str]:
    """Return the key of each row, oldest first, or else the row's kind."""
    script = """return [...document.querySelectorAll(".changes > li")].map(
      (row) => (row.querySelector(":scope > a") ?? row.querySelector(".kind")).textContent)"""
    return page.browser.execute_script(script)[::-1]


def test_changes_can_be_paused_summarized_and_filtered(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "run/limits", EXACT)
    page.open("live", prefix="run/")
    page.sees("run/limits")
    put(store, "run/limits", EXACT.replace("250", "400"))
    page.sees("limits.burst 250 400")
    page.click("Pause")
    store.delete("/key/run/limits")
    page.sees("Paused: 1 more")
    assert page.text.count("delete") == 1, "only the label of the filter"
    page.click("Resume")
    page.wait("the deletion", lambda: page.text.count("delete") == 2)

    fill(store, "run/", 60)
    page.sees("60 puts of 60 keys")
    store.delete("/keys?prefix=run/").raise_for_status()
    page.sees("60 deletes of 60 keys")
    page.choose("deletes")
    page.choose("puts")
    page.sees("The filter hides all changes")
    assert [box.is_selected() for box in page.all(".tick input")] == [False, False]


def test_a_load_balancer_moves_the_page_to_another_node(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client
) -> None:
    page.expects_failures = True
    with load_balancer(nodes.url(0)) as balancer:
        page.origin = balancer.url
        put(store, "moved/1", "1")
        page.open("live", prefix="moved/")
        page.sees("moved/1")

        balancer.switch(None)
        put(store, "moved/2", "1")
        balancer.switch(nodes.url(2))
        put(store, "moved/3", "1")
        page.sees("moved/3")
        assert rows(page) == ["moved/1", "moved/2", "moved/3"]
        page.wait("the time of each change", lambda: len(page.all(".changes time[title]")) == 3)

        balancer.switch(None)
        put(store, "moved/lost", "1")
        compacted = put(store, "moved/lost", "2")
        store.post("/compact", json={"revision": compacted}).raise_for_status()
        balancer.switch(nodes.url(1))
        page.sees("were skipped", f"continues after revision {compacted}.")
        put(store, "moved/4", "1")
        page.sees("moved/4")
        assert rows(page) == ["moved/1", "moved/2", "moved/3", "gap", "moved/4"]
        assert page.violations() == []
        page.browser.get("about:blank")
    clear_requests(page.browser)


@pytest.mark.long
def test_a_very_large_delete_is_counted(page: ConsolePage, store: httpx.Client) -> None:
    fill(store, "burst/", 12_000)
    store.post("/compact", json={"keepRevisions": 0}).raise_for_status()
    page.open("live", prefix="burst/")
    page.sees("No changes under burst/ since revision")
    page.browser.execute_script("new BroadcastChannel('kvorum-stream').postMessage('mine')")
    page.sees("Live updates are active in another tab")
    for _ in range(2):
        store.delete("/keys?prefix=burst/&limit=6000").raise_for_status()
    page.find(".waiting").click()
    page.sees("12 000 deletes of at least 10 000 keys")


def test_a_half_typed_prefix_does_not_keep_the_user_on_the_page(page: ConsolePage) -> None:
    page.open("live")
    page.write("[data-search]", "half")
    page.browser.execute_script("location.hash = '#/locks'")  # As Back does, it keeps the focus.
    page.sees("Locks and elections")
