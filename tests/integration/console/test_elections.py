"""The story of an election has its real order and duration."""

import re
import signal
from pathlib import Path

import pytest

from tests.integration.console.console_page import ConsolePage
from tests.integration.console.leadership import lead
from tests.support.browser import clear_requests
from tests.support.processes.nodes import PodCluster

TIMEOUT_MS_MIN = 1500
_LEADERS_BANDS = """
const bands = [...document.querySelectorAll(".band.leader")];
return bands.map((band) => band.getBoundingClientRect().toJSON());
"""


def steps(page: ConsolePage) -> list[str]:
    return [" ".join(step.text.split()) for step in page.all(".steps li")]


def leaders_bands(page: ConsolePage) -> list[dict[str, float]]:
    """Return the rectangles of the last two leaders' bands, in the order of time."""
    return sorted(page.browser.execute_script(_LEADERS_BANDS), key=lambda band: band["x"])[-2:]


@pytest.mark.long
def test_a_failure_precedes_its_election_by_a_timeout(page: ConsolePage, tmp_path: Path) -> None:
    with PodCluster(tmp_path, 3) as nodes:
        for number in range(3):
            nodes[number].environ.update(
                MIN_ELECTION_TIMEOUT_MS=str(TIMEOUT_MS_MIN), MAX_ELECTION_TIMEOUT_MS="2200"
            )
        nodes.start_founders()
        lead(nodes, 2)
        page.origin = nodes.url(0)
        page.open("cluster")
        page.sees("kv-2 is the leader in term")
        nodes[2].stop(signal.SIGKILL)
        page.wait("a new leader", lambda: re.search(r"kv-[01] is the leader in term", page.text))
        page.sees("kv-2 is not responding")
        # The newest comes first. On a busy machine, other members also miss a status request.
        events = [event.text for event in page.all(".happened li")]
        election = next(at for at, event in enumerate(events) if "became leader" in event)
        assert not any("kv-2" in event for event in events[: election + 1])
        assert any("kv-2 is not responding" in event for event in events[election:])

        page.open("raft", tab="elections")
        page.sees("kv-2 stopped responding")
        old, new = leaders_bands(page)
        assert old["x"] + old["width"] + 1 < new["x"], "a gap follows the failed leader"
        story = steps(page)
        failure = next(at for at, step in enumerate(story) if "stopped responding" in step)
        assert "timed out" in story[failure + 1]
        assert elapsed_ms(story[failure + 1]) - elapsed_ms(story[failure]) > TIMEOUT_MS_MIN / 2

        nodes.start(2)
        nodes.await_ready([2])
        lead(nodes, 2)
        page.sees("kv-2 started.", "kv-2 was asked by the leader to take over")
        page.browser.get("about:blank")
    clear_requests(page.browser)


def elapsed_ms(step: str) -> float:
    number, unit, *_ = step.split()
    return float(number) * (1000 if unit == "s" else 1)
