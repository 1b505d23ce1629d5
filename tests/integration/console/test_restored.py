"""The console of a restored node, whose revisions have 13 digits."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from selenium.webdriver import Chrome

from kvorum.client import Client
from tests.integration.console.console_page import ConsolePage
from tests.support.browser import clear_requests, errors
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.sampling import sampled

KEY = {"key": "shop/rate"}
PAGES = {
    "cluster": (("cluster",), {}, ()),
    "key": (("keys", "shop/"), KEY, ()),
    "key history": (("keys", "shop/"), KEY | {"tab": "history"}, ()),
    "folder history": (("keys", "shop/"), {}, ("History…",)),
    "rollback": (("keys", "shop/"), {}, ("History…", "Roll back to before this…")),
    "revert": (("keys", "shop/"), {}, ("History…", "Revert…")),
    "live": (("live",), {}, ()),
    "locks": (("locks",), {}, ()),
    "release": (("locks",), {}, ("Release…",)),
}
"""The route and query of each page that shows a revision, and the buttons that lead to it."""
IN_CI = ("key history", "rollback")

# For each long number: whether it stays inside the elements around it, and off the next one.
_FITS = r"""
const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), found = [];
while (walker.nextNode()) {
  const node = walker.currentNode, match = /\d{13,}/.exec(node.data);
  if (!match || !node.parentElement.checkVisibility()) continue;
  const range = document.createRange();
  range.setStart(node, match.index);
  range.setEnd(node, match.index + match[0].length);
  const box = range.getBoundingClientRect();
  let fits = box.right <= innerWidth;
  for (let element = node.parentElement; element; element = element.parentElement) {
    const around = element.getBoundingClientRect();
    if (around.width && (box.left < around.left - 1 || box.right > around.right + 1)) fits = false;
    if (element.matches("dialog")) break;
  }
  const middle = (box.top + box.bottom) / 2;
  for (const next of node.parentElement.nextElementSibling?.getClientRects() ?? []) {
    const isInLine = next.top < middle && middle < next.bottom;
    if (isInLine && next.left < box.right - 1 && box.left < next.right) fits = false;
  }
  found.push([node.parentElement.textContent, fits]);
}
return found;
"""


@pytest.fixture(scope="module")
def restored(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    directory = tmp_path_factory.mktemp("restored")
    with closing(NodeProcess(directory)) as node:
        node.start()
        cli = CommandLine(node.url)
        backup = str(directory / "backup")
        cli("snapshot", "save", backup)
        node.stop()
        env_file = directory / "node.env"
        env_file.write_text("".join(f"{name}={value}\n" for name, value in node.environ.items()))
        cli("snapshot", "restore", backup, "--replace", "--env-file", str(env_file))
        node.start()
        cli("retention", "set", "shop/", "--age", "365d", "--bytes", "16MiB")
        with Client(node.url) as client:
            for value in (50, 5, 5):
                assert client.put("shop/rate", value).revision > 10**12
        claim = {"ttlSeconds": 600, "value": "worker 7"}
        node.request("POST", "/locks/report", json=claim).raise_for_status()
        yield node


@pytest.fixture
def page(browser: Chrome, restored: NodeProcess) -> Iterator[ConsolePage]:
    page = ConsolePage(browser, restored.url)
    page.emulate(1280)
    yield page
    browser.get("about:blank")
    clear_requests(browser)
    assert errors(browser) == []


@pytest.mark.parametrize("name", sampled(PAGES, IN_CI, others=pytest.mark.long))
def test_a_long_revision_covers_nothing(page: ConsolePage, name: str) -> None:
    place, query, buttons = PAGES[name]
    page.open(*place, **query)
    for label in buttons:
        page.click(label)
    if name == "key history":
        page.find(".past")
    page.wait("a long revision", lambda: page.browser.execute_script(_FITS))
    for width in (1280, 800, 360):
        page.emulate(width)
        assert [text for text, fits in page.browser.execute_script(_FITS) if not fits] == [], width
        assert not page.is_too_wide(), width


def test_the_compaction_dialog_names_what_it_does_not_erase(page: ConsolePage) -> None:
    page.open("cluster")
    page.sees("plus 16 MiB reserved by retention budgets")
    page.click("Compact history…")
    text = page.find("dialog").text
    assert "shop/" in text
    assert "kvorum retention forget KEY" in text
    assert page.violations() == []


def test_a_write_of_the_same_value_is_marked_as_unchanged(page: ConsolePage) -> None:
    page.open("keys", "shop/")
    page.click("History…")
    page.find(".change-set")
    marks = [mark.text for mark in page.all(".change-set > li > span")]
    assert marks == ["unchanged", "changed", "added"]
