"""Membership changes made through the console."""

import httpx

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

NEW = 3


def roles(store: httpx.Client) -> dict[str, str]:
    members = store.get("/cluster/members").json()["members"]
    return {member["name"]: member["role"] for member in members}


def test_a_member_is_added_promoted_made_leader_and_removed(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client
) -> None:
    page.open("cluster")
    page.click("Add a member…")
    page.write("dialog input", nodes.peer(NEW))
    page.click("Add")
    page.sees(f"{nodes.peer(NEW)} is not responding to its peers")
    nodes.start(NEW)
    nodes.await_ready([NEW])
    page.click("kv-3: details and actions")
    page.sees("kv-3 will become a voter. The cluster will have 4 voters and tolerate 1 failure.")
    page.click("Promote to voter")
    page.sees("All 4 members are healthy")
    eventually("the other nodes see the promotion", lambda: roles(store)["kv-3"] == "voter")
    page.click("kv-3: details and actions")
    page.click("Transfer leadership")
    page.sees("kv-3 is the leader in term", "kv-3 became leader by a transfer")
    page.open("raft", tab="elections")
    page.sees("kv-3 was asked by the leader to take over")
    there = ConsolePage(page.browser, nodes.url(NEW))
    there.open("cluster")
    there.click("kv-3: details and actions")
    there.sees("Leadership is transferred first. The cluster will have 3 voters")
    there.click("Remove kv-3")
    page.expects_failures = True
    there.sees("not serving", "kv-3 is not serving requests", "Other members:")
    founders = {f"kv-{number}" for number in FOUNDERS}
    eventually("the other nodes see the removal", lambda: set(roles(store)) == founders)
    nodes[NEW].stop()


def test_a_risky_removal_needs_confirmation(page: ConsolePage) -> None:
    page.open("cluster")
    page.click("kv-2: details and actions")
    page.sees("The cluster will have 2 voters and tolerate no failures")
    assert not page.button("Remove kv-2").is_enabled()
    page.write("dialog input", "kv-2")
    assert page.button("Remove kv-2").is_enabled()
    page.click("Close")
