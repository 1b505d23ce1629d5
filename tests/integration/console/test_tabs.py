"""With several tabs open, only one watches for changes, and none misses any."""

from collections.abc import Iterator

import httpx
import pytest
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import put
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually


@pytest.fixture(autouse=True)
def first(page: ConsolePage) -> Iterator[str]:
    """Yield the original tab, and close all others afterwards."""
    browser, own = page.browser, page.browser.current_window_handle
    yield own
    for handle in browser.window_handles:
        if handle != own:
            browser.switch_to.window(handle)
            browser.close()
    browser.switch_to.window(own)


def watchers(nodes: PodCluster) -> int:
    status = httpx.get(f"{nodes.url(0)}/cluster/status", timeout=10).json()
    number: int = status["store"]["watchers"]
    return number


def test_changes_made_while_the_tab_was_hidden_show_their_time(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client, first: str
) -> None:
    page.open("live", prefix="tab/")
    page.sees("Changes appear here")
    eventually("the page follows the changes", lambda: watchers(nodes) > 0)
    page.browser.switch_to.new_window("tab")
    eventually("it follows them no longer", lambda: watchers(nodes) == 0)
    put(store, "tab/missed", "1")
    page.browser.switch_to.window(first)
    page.sees("tab/missed")
    put(store, "tab/seen", "1")
    page.sees("tab/seen")

    def have_times() -> bool:
        return [":" in each.text for each in page.all(".changes time")] == [True, True]

    page.wait("the times of both changes", have_times)


def test_a_tab_that_opens_in_the_background_does_not_take_over_the_watch(
    page: ConsolePage, store: httpx.Client
) -> None:
    page.open("live", prefix="tab/")
    put(store, "tab/open", "1")
    page.sees("tab/open")
    link = page.browser.find_element(By.LINK_TEXT, "tab/open")
    ActionChains(page.browser).key_down(Keys.CONTROL).click(link).key_up(Keys.CONTROL).perform()

    def titles() -> list[str]:
        targets = page.browser.execute_cdp_cmd("Target.getTargets", {})
        return [each["title"] for each in targets["targetInfos"]]

    page.wait("the other tab", lambda: "Keys · kvorum" in titles())
    put(store, "tab/later", "1")
    page.sees("tab/later")
    assert "another tab" not in page.text
