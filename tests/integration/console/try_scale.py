"""Scale tests for `make console-scale`: 100,000 keys, nine tabs, and the cost of an open page."""

import time

import httpx
import pytest
from selenium.webdriver.common.keys import Keys

from tests.integration.console.console_page import ConsolePage
from tests.support.browser import requested
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

SIBLINGS = 100_000
AT_ONCE = 500
TABS = 9
ELEMENTS_MAX = 400
IDLE_S = 20


@pytest.fixture(scope="module", autouse=True)
def _siblings(nodes: PodCluster) -> None:
    with httpx.Client(base_url=nodes.url(1), timeout=60) as store:
        for first in range(0, SIBLINGS, AT_ONCE):
            puts = [
                {"put": {"key": f"fleet/device-{number:06}", "value": {"battery": number % 100}}}
                for number in range(first, first + AT_ONCE)
            ]
            assert store.post("/batch", json={"operations": puts}).status_code == 200


def rows(page: ConsolePage) -> list[str]:
    return [row.text for row in page.all(".row")]


def test_all_siblings_are_within_reach(page: ConsolePage) -> None:
    requested(page.browser)
    page.open("keys", "fleet/")
    page.sees("device-000000", "100 000 keys\n")
    asked = [url for url in requested(page.browser) if "/keys?" in url]
    print(f"{len(asked)} requests until the first rows")
    page.find(".rows").send_keys(Keys.END)
    page.sees("device-099999")
    page.browser.execute_script(
        "const list = document.querySelector('.rows'); list.scrollTop = list.scrollHeight / 2"
    )
    page.sees("device-050000")
    page.wait("no empty row", lambda: all("…" not in row.split("\n")[0] for row in rows(page)))
    assert (
        page.browser.execute_script("return document.querySelectorAll('*').length") < ELEMENTS_MAX
    )
    page.write("[data-search]", "fleet/device-048216")
    page.find("[data-search]").send_keys(Keys.ENTER)
    page.sees("version 1", "device-048215", "device-048217")


def test_nine_tabs_load_and_the_last_one_sees_changes_at_once(
    page: ConsolePage, store: httpx.Client
) -> None:
    first = page.browser.current_window_handle
    try:
        for number in range(TABS):
            page.browser.switch_to.new_window("tab")
            page.open("keys", "fleet/", key=f"fleet/device-00000{number}")
            page.sees("live", "version 1")
        response = store.put(f"/key/fleet/device-00000{TABS - 1}", json={"value": "changed"})
        assert response.status_code == 200
        page.sees("changed", "version 2")
    finally:
        for handle in page.browser.window_handles:
            if handle != first:
                page.browser.switch_to.window(handle)
                page.browser.close()
        page.browser.switch_to.window(first)


def cpu_s(nodes: PodCluster, number: int) -> float:
    lines = httpx.get(f"{nodes.url(number)}/metrics").text.splitlines()
    [line] = (line for line in lines if line.startswith("process_cpu_seconds_total"))
    return float(line.split()[-1])


def test_an_open_page_costs_a_node_next_to_nothing(page: ConsolePage, nodes: PodCluster) -> None:
    def share() -> float:
        """Measure the node's CPU use as a fraction of one core."""
        started_s, used_s = time.monotonic(), cpu_s(nodes, 0)
        eventually("some time", lambda: time.monotonic() > started_s + IDLE_S)
        return (cpu_s(nodes, 0) - used_s) / (time.monotonic() - started_s)

    page.browser.get("about:blank")
    idle = share()
    page.open("cluster")
    page.sees("live")
    # The browser can record the paint after the text is in the document.
    first_paint = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
    paint_ms = eventually("the page is painted", lambda: page.browser.execute_script(first_paint))
    open_page = share()
    print(f"first paint {paint_ms:.0f} ms; a node: {idle:.1%} idle, {open_page:.1%} with the page")
    assert open_page - idle < 0.01
