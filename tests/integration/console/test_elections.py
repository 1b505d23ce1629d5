"""The story of an election has its real order and duration, whatever happens later."""

import re
import signal
import time
from collections.abc import Iterator

import pytest

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.leadership import lead
from tests.support.processes.nodes import PodCluster

OUTAGE_S = 2
_LEADERS_BANDS = """
const bands = [...document.querySelectorAll(".band.leader")];
return bands.map((band) => band.getBoundingClientRect().toJSON());
"""


@pytest.fixture(autouse=True)
def _healed(nodes: PodCluster) -> Iterator[None]:
    yield
    for number in FOUNDERS:
        if not nodes[number].is_started:
            nodes.start(number)
    nodes.await_ready(FOUNDERS)


def texts(page: ConsolePage, css: str) -> list[str]:
    return [" ".join(element.text.split()) for element in page.all(css)]


def headings(page: ConsolePage) -> list[str]:
    return texts(page, ".election summary b")


def position(events: list[str], text: str) -> int:
    return next(at for at, event in enumerate(events) if text in event)


def silent_s(page: ConsolePage) -> int:
    found = re.search(r"not responding for (\d+) s", page.text)
    return int(found[1]) if found else 0


def last_leadership_s(page: ConsolePage, name: str) -> tuple[int, int]:
    """Return how long ago a member's lane says that it last became the leader, and ceased to."""
    lane = page.find(f".lane[aria-label^='{name}:']").get_attribute("aria-label") or ""
    spans = re.findall(r"leader in term \d+ from (\d+)\ss ago until (?:(\d+)\ss ago|now)", lane)
    since, until = spans[-1] if spans else (0, 0)
    return int(since), int(until or 0)


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP], ids=lambda one: one.name)
def test_a_failover_keeps_its_story_after_the_leader_is_back(
    page: ConsolePage, nodes: PodCluster, fault: signal.Signals
) -> None:
    loss = "last heard from the leader kv-2"
    lead(nodes, 2)
    page.open("raft", tab="elections")
    page.wait("the leader", lambda: any("kv-2" in one for one in headings(page)[:1]))
    if fault is signal.SIGKILL:
        nodes[2].stop(fault)
    else:
        nodes[2].process.send_signal(fault)
    try:
        page.wait("the failover", lambda: "kv-2" not in headings(page)[0])
        heading, story = headings(page)[0], texts(page, ".steps li")
    finally:
        if fault is signal.SIGKILL:
            nodes.start(2)
        else:
            nodes[2].process.send_signal(signal.SIGCONT)
    assert story[0].startswith("0 ms")
    assert loss in story[0]
    assert heading.endswith(" ".join(story[-1].split()[:2]))

    page.open("cluster")
    page.sees("All 3 members are healthy", loss)
    page.open("raft", tab="elections")
    page.wait("the same failover", lambda: heading in headings(page))
    bands = sorted(page.browser.execute_script(_LEADERS_BANDS), key=lambda band: band["x"])
    assert bands[-2]["right"] < bands[-1]["x"], "a gap follows the failed leader"
    assert page.violations() == []


def test_a_failure_keeps_its_time_and_is_no_step_of_later_transfers(
    page: ConsolePage, nodes: PodCluster
) -> None:
    lead(nodes, 1)
    page.open("cluster")
    page.sees("All 3 members are healthy")
    nodes[2].stop(signal.SIGKILL)
    page.open("cluster")
    page.wait("a failure of 3 s", lambda: silent_s(page) >= 3)
    lead(nodes, 0)
    lead(nodes, 1)
    page.open("cluster")
    page.sees("kv-1 is the leader")
    assert silent_s(page) >= 3

    page.open("raft", tab="elections")
    page.sees("kv-1 was asked by the leader to take over")
    assert "kv-1 took over by a transfer" in headings(page)[0]
    assert "kv-0 took over by a transfer" in headings(page)[1]
    assert not any("kv-2" in step for step in texts(page, ".steps li"))


def test_a_leader_that_is_stopped_hands_over_first(page: ConsolePage, nodes: PodCluster) -> None:
    lead(nodes, 2)
    nodes[2].stop(signal.SIGTERM)
    page.open("cluster")
    page.sees("not responding for")
    events = texts(page, ".happened li")  # The newest comes first.
    assert position(events, "kv-2 is not responding") < position(events, "by a transfer")
    page.open("raft", tab="elections")
    page.sees("took over by a transfer")
    assert "was asked by the leader" in texts(page, ".steps li")[0]


def test_the_lanes_of_an_old_election_give_its_real_age(
    page: ConsolePage, nodes: PodCluster
) -> None:
    lead(nodes, 0)
    lead(nodes, 1)
    page.open("raft", tab="elections")
    page.wait("the transfer", lambda: any("kv-1" in one for one in headings(page)[:1]))
    page.wait("more than half the window", lambda: last_leadership_s(page, "kv-1")[0] >= 7)
    assert last_leadership_s(page, "kv-0")[1] >= 7


def test_a_stopped_leader_leads_no_longer_if_the_new_leader_has_never_heard_from_it(
    page: ConsolePage, nodes: PodCluster
) -> None:
    lead(nodes, 2)
    page.open("cluster")
    page.wait("the leader", lambda: last_leadership_s(page, "kv-2")[0] >= 1)
    nodes[1].stop(signal.SIGKILL)
    page.browser.get("about:blank")  # Members report their changes only while a client asks.
    lead(nodes, 0)
    nodes[2].stop(signal.SIGKILL)
    handover_s = time.monotonic()
    page.wait("an outage", lambda: time.monotonic() - handover_s > OUTAGE_S)
    nodes.start(1)
    nodes.await_ready([0, 1])
    lead(nodes, 1)
    page.open("cluster")
    page.sees("kv-1 is the leader", "not responding for at least")
    assert last_leadership_s(page, "kv-2")[1] >= last_leadership_s(page, "kv-1")[0] + OUTAGE_S


def test_an_outage_keeps_its_length_if_a_paused_member_wins(
    page: ConsolePage, nodes: PodCluster
) -> None:
    def suffer_outage() -> str:
        """Pause the leader's only follower, and return the heading of the next election."""
        lead(nodes, 0)
        page.wait("the leader", lambda: any("kv-0" in one for one in headings(page)[:1]))
        nodes[1].process.send_signal(signal.SIGSTOP)
        try:
            page.sees("no leader")
            before, started_s = headings(page)[0].partition(":")[0], time.monotonic()
            page.wait("an outage", lambda: time.monotonic() - started_s > OUTAGE_S)
        finally:
            nodes[1].process.send_signal(signal.SIGCONT)
        page.wait("the election", lambda: not headings(page)[0].startswith(f"{before}:"))
        return headings(page)[0]

    page.expects_failures = True
    lead(nodes, 0)
    nodes[2].stop(signal.SIGKILL)
    page.open("raft", tab="elections")
    for _ in range(5):  # Either member can win.
        heading = suffer_outage()
        found = re.search(r"elected after ([\d.]+) s$", heading)
        assert found, heading
        assert float(found[1]) >= OUTAGE_S
        if "kv-1" in heading:
            break
