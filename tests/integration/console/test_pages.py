"""Every page, on a screen and on a telephone, light and dark: read by people and by machines."""

from urllib.parse import urlsplit

import httpx
import pytest

from tests.integration.console.console_page import ConsolePage
from tests.support.browser import hosts, requested
from tests.support.nodes import PodCluster
from tests.support.plain_http import NO_TLS

HOSTILE = "look/<img src=x onerror=alert(1)>"

PAGES = {
    "cluster": (("cluster",), {}, ("All 3 members are well", "kv-0", "kv-2")),
    "runbook": (("cluster",), {"runbook": "member-down"}, ("A voter is down", "Never")),
    "folders": (("keys",), {}, ("look/",)),
    "key": (("keys", "look/"), {"key": HOSTILE}, ("<b>bold</b>", "version 1")),
    "history": (("keys", "look/"), {"key": HOSTILE, "tab": "history"}, ("created",)),
    "search": (("keys",), {"search": "onerror"}, ('1 in the store with "onerror"',)),
    "live": (("live",), {"prefix": "look/"}, ("onerror",)),
    "locks": (("locks",), {}, ("look/lock", "holds", "worker 7")),
    "replication": (("raft",), {}, ("committed",)),
    "elections": (("raft",), {"tab": "elections"}, ("leads in term",)),
    "log": (("raft",), {"tab": "log"}, ("entry", "latest")),
}
"""Name: place, query, and what can be read there."""


@pytest.fixture(scope="module", autouse=True)
def _something_to_see(nodes: object) -> None:
    with httpx.Client(base_url=nodes.url(1), timeout=30) as store:  # type: ignore[attr-defined]
        puts = [{"put": {"key": HOSTILE, "value": "<b>bold</b>"}}]
        assert store.post("/batch", json={"operations": puts}).status_code == 200
        claim = {"ttlSeconds": 600, "value": "worker 7"}
        assert store.post("/locks/look%2Flock", json=claim).status_code == 200


@pytest.mark.parametrize(("width", "is_dark"), [(1280, False), (390, True)])
@pytest.mark.parametrize("name", PAGES)
def test_a_page_can_be_read_by_everybody(
    page: ConsolePage, name: str, width: int, is_dark: bool
) -> None:
    place, query, texts = PAGES[name]
    # The log's page begins with its last hundred entries, and a lease makes one each second.
    url = f"{page.origin}/key/latest"
    httpx.put(url, json={"value": name}, verify=NO_TLS).raise_for_status()
    page.become(width, is_dark=is_dark)
    page.open(*place, **query)
    page.sees("live", *texts)
    assert page.violations() == []
    assert not page.is_too_wide()
    assert page.all("main img") == []


def test_a_members_name_and_its_numbers_have_places_of_their_own(page: ConsolePage) -> None:
    page.become(280)
    page.open("cluster")
    page.sees("All 3 members are well")
    name, log = (page.find(css).rect for css in (".name b", ".members td[data-label]"))
    assert name["x"] + name["width"] <= log["x"] or name["y"] + name["height"] <= log["y"]
    assert not page.is_too_wide()


def test_no_page_asks_another_host(page: ConsolePage, nodes: PodCluster) -> None:
    """Whatever the tests before this one did."""
    page.open("cluster")
    page.sees("members are well")
    asked = hosts(requested(page.browser))
    assert urlsplit(page.origin).hostname in asked
    assert asked <= {nodes.host(number) for number in range(4)}


def test_every_file_comes_under_the_strict_policy(store: httpx.Client) -> None:
    for name in ("", "index.html", "console.js", "console.css", "icon.svg", "runbooks.json"):
        answer = store.get(f"/console/{name}")
        assert answer.status_code == 200, name
        policy = answer.headers["content-security-policy"]
        assert policy.startswith("default-src 'none'; script-src 'self'; style-src 'self'")
        assert "require-trusted-types-for 'script'" in policy
        assert answer.headers["x-content-type-options"] == "nosniff"
        assert answer.headers["referrer-policy"] == "no-referrer"
