"""A member joins, votes, leads and leaves, all by what the page offers."""

import httpx

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.support.nodes import PodCluster
from tests.support.wait import eventually

NEW = 3


def roles(store: httpx.Client) -> dict[str, str]:
    members = store.get("/cluster/members").json()["members"]
    return {member["name"]: member["role"] for member in members}


def test_a_member_comes_votes_leads_and_goes(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client
) -> None:
    page.open("cluster")
    page.click("Add a member…")
    page.write("dialog input", nodes.peer(NEW))
    page.click("Add it")
    page.sees(nodes.peer(NEW))
    nodes.start(NEW)
    nodes.await_ready([NEW])
    page.click("kv-3: details and actions")
    page.sees("kv-3 gets a vote. Then there are 4 voters, and 1 of them may fail.")
    page.click("Give it a vote")
    page.sees("All 4 members are well")
    eventually("the other nodes know of the vote", lambda: roles(store)["kv-3"] == "voter")
    page.click("kv-3: details and actions")
    page.click("Make it the leader")
    page.sees("kv-3 leads in term")
    there = ConsolePage(page.browser, nodes.url(NEW))
    there.open("cluster")
    there.click("kv-3: details and actions")
    there.sees("Another one becomes leader first. Then there are 3 voters")
    there.click("Remove kv-3")
    page.meets_failures = True
    there.sees("has left", "kv-3 no longer serves", "Other members:")
    founders = {f"kv-{number}" for number in FOUNDERS}
    eventually("the other nodes know that it left", lambda: set(roles(store)) == founders)
    nodes[NEW].stop()


def test_a_change_that_leaves_nothing_to_spare_needs_the_name(page: ConsolePage) -> None:
    page.open("cluster")
    page.click("kv-2: details and actions")
    page.sees("Then there are 2 voters, and none of them may fail")
    assert not page.button("Remove kv-2").is_enabled()
    page.write("dialog input", "kv-2")
    assert page.button("Remove kv-2").is_enabled()
    page.click("Close")
