"""Every page is readable and accessible on a desktop and a phone, in both themes."""

from itertools import pairwise
from urllib.parse import urlsplit

import httpx
import pytest

from tests.integration.console.console_page import ConsolePage
from tests.support.browser import hosts, requested
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster
from tests.support.sampling import sampled

HOSTILE = "look/<img src=x onerror=alert(1)>"

PAGES = {
    "cluster": (("cluster",), {}, ("All 3 members are healthy", "kv-0", "kv-2")),
    "runbook": (("cluster",), {"runbook": "member-down"}, ("A voter is down", "Never")),
    "folders": (("keys",), {}, ("look/", ", history ")),
    "key": (("keys", "look/"), {"key": HOSTILE}, ("<b>bold</b>", "version 1")),
    "history": (("keys", "look/"), {"key": HOSTILE, "tab": "history"}, ("created",)),
    "search": (("keys",), {"search": "OnError"}, ('1 match for "OnError"',)),
    "live": (("live",), {"prefix": "look/"}, ("onerror",)),
    "load": (("load",), {}, ("Requests/s", "127.", "top prefix")),
    "locks": (("locks",), {}, ("look/lock", "holder", "worker 7")),
    "roles": (("access",), {"tab": "roles"}, ("built-in role", "Authentication is disabled")),
    "replication": (("raft",), {}, ("committed",)),
    "elections": (("raft",), {"tab": "elections"}, ("leader of term",)),
    "log": (("raft",), {"tab": "log"}, ("index", "latest")),
}
"""The route, query and expected text of each page."""
IN_CI = ("cluster", "key", "locks", "roles")


@pytest.fixture(scope="module", autouse=True)
def _something_to_see(nodes: object) -> None:
    with httpx.Client(base_url=nodes.url(1), timeout=30) as store:  # type: ignore[attr-defined]
        puts = [{"put": {"key": HOSTILE, "value": "<b>bold</b>"}}]
        assert store.post("/batch", json={"operations": puts}).status_code == 200
        claim = {"ttlSeconds": 600, "value": "worker 7"}
        assert store.post("/locks/look%2Flock", json=claim).status_code == 200


@pytest.mark.parametrize(("width", "is_dark"), [(1280, False), (390, True)])
@pytest.mark.parametrize("name", sampled(PAGES, IN_CI, others=pytest.mark.long))
def test_a_page_is_accessible(page: ConsolePage, name: str, width: int, is_dark: bool) -> None:
    place, query, texts = PAGES[name]
    # The Log tab shows the last 100 entries, and an active lease adds one per second.
    url = f"{page.origin}/key/latest"
    httpx.put(url, json={"value": name}, verify=NO_TLS).raise_for_status()
    page.emulate(width, is_dark=is_dark)
    page.open(*place, **query)
    page.sees("live", *texts)
    assert page.violations() == []
    assert not page.is_too_wide()
    assert page.all("main img") == []


def test_the_load_page_shows_a_hot_key_as_text(page: ConsolePage, store: httpx.Client) -> None:
    def is_listed() -> bool:
        store.put("/key/hot/<img src=x>%1B", json={"value": 1}).raise_for_status()
        return "hot/<img src=x>\\x1b" in page.text

    page.open("load", tab="keys")
    page.find(".causes select").send_keys("writes")
    page.wait("the key", is_listed)
    page.sees("Share of writes")
    assert page.all("main img") == []


def test_a_members_name_and_its_numbers_do_not_overlap(page: ConsolePage) -> None:
    page.emulate(280)
    page.open("cluster")
    page.sees("All 3 members are healthy")
    name, log = (page.find(css).rect for css in (".name b", ".members td[data-label]"))
    assert name["x"] + name["width"] <= log["x"] or name["y"] + name["height"] <= log["y"]
    assert not page.is_too_wide()
    page.emulate(375)
    address = page.find(".name small")
    assert address.get_property("scrollWidth") == address.get_property("clientWidth")


def test_large_labels_of_the_menu_do_not_touch(page: ConsolePage) -> None:
    page.emulate(320)
    page.open("cluster")
    labels = page.wait("the menu", lambda: page.all(".menu li span"))
    page.browser.execute_script(
        "for (const one of arguments[0]) one.style.fontSize = '20px'", labels
    )
    for left, right in pairwise(label.rect for label in labels):
        assert left["x"] + left["width"] + 4 <= right["x"] or left["y"] < right["y"]
    assert not page.is_too_wide()


def test_no_page_contacts_another_host(page: ConsolePage, nodes: PodCluster) -> None:
    """The request log includes the requests of earlier tests."""
    page.open("cluster")
    page.sees("members are healthy")
    asked = hosts(requested(page.browser))
    assert urlsplit(page.origin).hostname in asked
    assert asked <= {nodes.host(number) for number in range(4)}


def test_every_file_comes_under_the_strict_policy(store: httpx.Client) -> None:
    for name in ("", "index.html", "console.js", "console.css", "icon.svg", "runbooks.json"):
        response = store.get(f"/console/{name}")
        assert response.status_code == 200, name
        policy = response.headers["content-security-policy"]
        assert policy.startswith("default-src 'none'; script-src 'self'; style-src 'self'")
        assert "require-trusted-types-for 'script'" in policy
        assert response.headers["x-content-type-options"] == "nosniff"
        assert response.headers["referrer-policy"] == "no-referrer"
