"""When nodes fail, the page marks stale data and keeps unsaved edits."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import put, raw, replace
from tests.integration.console.leadership import lead
from tests.support.processes.nodes import PodCluster

_NOTE_NONE = """
window.saidNone = false;
new MutationObserver(() => (saidNone ||= document.body.innerText.includes("No active leases")))
  .observe(document.body, {childList: true, characterData: true, subtree: true});
"""
_REJECT_READS = """
window.ask = fetch;
const problem = {detail: "no word from the leader"};
window.fetch = (address, options) => address.pathname === "/keys"
  ? Promise.resolve(Response.json(problem, {status: 503})) : ask(address, options);
"""


@pytest.fixture(autouse=True)
def _healed(page: ConsolePage, nodes: PodCluster) -> Iterator[None]:
    page.expects_failures = True
    yield
    for number in FOUNDERS:
        if not nodes[number].is_started:
            nodes.start(number)
    nodes.await_ready(FOUNDERS)


def test_the_leader_dies_during_an_edit(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client
) -> None:
    put(store, "fault/leader", "[1]")
    lead(nodes, 2)
    page.open("keys", "fault/", key="fault/leader")
    page.click("Edit")
    replace(page, "1", "2")
    nodes[2].stop(signal.SIGKILL)
    page.click("Save")
    page.sees("version 2")
    assert raw(store, "fault/leader") == "[2]"
    page.open("cluster")
    page.sees("kv-2 is not responding", "cannot tolerate a failure")
    page.sees("its peers. 2 of 3 voters are healthy: one more failure")  # in one banner
    assert page.violations() == []
    page.open("raft")
    page.sees("not responding")
    assert page.violations() == []
    page.open("cluster")
    nodes.start(2)
    page.sees("All 3 members are healthy")


def test_without_a_leader_reads_continue_and_are_marked_stale(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client, tmp_path: Path
) -> None:
    put(store, "fault/stale", '"before"')
    put(store, "fault/stale", '"still here"')
    page.open("keys", "fault/", key="fault/stale")
    page.click("Edit")
    replace(page, "here", "mine")
    for number in (1, 2):
        nodes[number].stop(signal.SIGKILL)
    page.sees("no leader", "The data shown may be stale")
    assert page.violations() == []
    assert not page.button("Save").is_enabled()
    assert "still mine" in page.value("textarea")
    page.click("Discard")
    page.sees("still here")
    page.click("History")
    page.wait("both revisions", lambda: len(page.all(".past > li > button")) == 2)
    page.all(".past > li > button")[1].click()
    page.sees("Value at revision")
    page.open("keys", "fault/")
    page.sees("stale")
    page.save_downloads(tmp_path)
    page.open("cluster")
    page.sees("No leader")
    assert "Sign out" not in page.text
    page.click("Download a backup")
    page.wait("the backup", lambda: [*tmp_path.glob("*.snapshot")])
    page.sees("the backup may lack the newest writes")
    for number in (1, 2):
        nodes.start(number)
    page.sees("live")


def test_without_a_leader_leases_are_not_reported_as_empty(
    page: ConsolePage, nodes: PodCluster, store: httpx.Client
) -> None:
    claim = {"ttlSeconds": 600, "value": "worker 8"}
    store.post("/locks/fault%2Flock", json=claim).raise_for_status()
    for number in (1, 2):
        nodes[number].stop(signal.SIGKILL)
    page.open("locks")
    page.sees("Leases cannot be listed without a leader")
    page.browser.execute_script(_NOTE_NONE)
    for number in (1, 2):
        nodes.start(number)
    page.sees("live", "of 10 min")
    assert not page.browser.execute_script("return saidNone")


def test_while_reads_fail_old_values_are_not_shown_as_new(
    page: ConsolePage, store: httpx.Client
) -> None:
    put(store, "fault/read", '"old"')
    page.open("keys", "fault/", key="fault/read")
    page.sees("live", "version 1")
    page.browser.execute_script(_REJECT_READS)
    put(store, "fault/read", '"new"')
    put(store, "fault/more", "1")
    message = "no word from the leader"
    page.wait("two notes", lambda: page.text.count(message) == 2)
    assert "version 1" in page.text
    page.browser.execute_script("window.fetch = ask")
    page.sees("version 2", "more")
    page.wait("no note", lambda: message not in page.text)


def test_an_unresponsive_node_shows_its_last_status(page: ConsolePage, nodes: PodCluster) -> None:
    page.open("cluster")
    page.sees("All 3 members are healthy")
    nodes[0].stop(signal.SIGKILL)
    page.sees("no response for", "kv-0 is not responding. The data shown is from", "Other members:")
    assert page.button("kv-1").get_attribute("href") == f"{nodes.url(1)}/console/"
    assert page.violations() == []
    assert not page.button("Add a member…").is_enabled()
    nodes.start(0)
    page.sees("live", "All 3 members are healthy")


def test_a_frozen_node_is_unresponsive_although_it_stays_connected(
    page: ConsolePage, nodes: PodCluster
) -> None:
    page.open("keys")
    page.sees("live")
    os.kill(nodes[0].process.pid, signal.SIGSTOP)
    try:
        page.sees("no response for", "kv-0 is not responding. The data shown is from")
    finally:
        os.kill(nodes[0].process.pid, signal.SIGCONT)
    page.sees("live")
