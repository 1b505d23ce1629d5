"""The story of an election has its real order and duration, whatever happens later."""

import re
import signal
from collections.abc import Iterator

import pytest

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.leadership import lead
from tests.support.processes.nodes import PodCluster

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
