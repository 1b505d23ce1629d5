"""Every interleaving within small bounds is safe, and injected bugs are found.

| `make explore` uses larger bounds.
"""

import pytest

from kvorum.raft import state as raft_state
from kvorum.raft.membership import Membership, Quorum, quorums_of
from kvorum.raft.messages import Message
from kvorum.raft.state import State
from kvorum.raft.types import NodeId
from tests.faults.exploration.__main__ import bounds_from, main, report
from tests.faults.exploration.bounds import Bounds
from tests.faults.exploration.search import Result, Search
from tests.faults.exploration.traces import describe_violation
from tests.faults.exploration.world import World


def explore(bounds: Bounds) -> tuple[World, Result]:
    world = World(bounds)
    return world, Search(world, say=_unheard).run()


def _unheard(_line: str) -> None:
    """Discard a progress message."""


@pytest.mark.parametrize(
    "bounds",
    [
        pytest.param(
            Bounds(terms=2, ticks=2, entries=0, messages=2, crashes=0), marks=pytest.mark.long
        ),
        Bounds(terms=1, ticks=1, entries=1, messages=2, crashes=1, duplicates=1),
        Bounds(led=1, terms=1, ticks=0, crashes=0, forwards=1, reads=1),
        pytest.param(
            Bounds(
                led=1, terms=2, ticks=0, entries=0, messages=2, crashes=0, changes=1, transfers=1
            ),
            marks=pytest.mark.long,
        ),
        pytest.param(
            Bounds(led=1, terms=2, ticks=0, entries=1, messages=2, crashes=1, transfers=1),
            marks=pytest.mark.long,
        ),
    ],
)
def test_all_states_within_the_bounds_are_safe(bounds: Bounds) -> None:
    world, result = explore(bounds)
    assert not result.violation, describe_violation(world, result)
    assert result.complete
    decided = {world.histories[n].decided for n in range(len(world.histories))}
    assert len(decided) > 1, "a search in which nothing is decided proves nothing"


def test_a_vote_sent_before_it_is_durable_is_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def send_at_once(state: State, message: Message) -> None:
        state.send(message)

    monkeypatch.setattr(State, "send_after_sync", send_at_once)
    world, result = explore(Bounds(terms=1, entries=0, messages=2))
    assert "durable before said" in result.violation
    lines = describe_violation(world, result).splitlines()
    assert lines[1] == "  1. 1 time passes: pre-campaign term=0"
    assert "durable before said" in lines[-1]
    assert result.depth == 3, "no shorter way leads there"


def test_a_change_committed_by_one_majority_only_is_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """§4.3: the missing majority of the new voters is detected before any data is lost."""

    def outgoing(membership: Membership, node: NodeId) -> tuple[Quorum, ...]:
        return quorums_of(membership, node)[-1:]

    monkeypatch.setattr(raft_state, "quorums_of", outgoing)
    world, result = explore(Bounds(led=1, terms=1, ticks=0, entries=0, messages=2, changes=1))
    assert "decided by each majority" in result.violation, describe_violation(world, result)


@pytest.mark.long  # It repeats a search without the reduction that makes it fast.
def test_renaming_the_nodes_makes_no_difference() -> None:
    """Without symmetry reduction, the search reaches the same depth with more states."""
    bounds = Bounds(terms=1, ticks=1, entries=1, messages=2, crashes=0)
    _, reduced = explore(bounds)
    world = World(bounds, renames=False)
    full = Search(world, say=_unheard).run()
    assert full.complete
    assert full.depth == reduced.depth
    assert reduced.states < full.states <= 6 * reduced.states


def test_a_search_stops_when_its_time_is_up() -> None:
    told: list[str] = []
    result = Search(World(Bounds()), limit_s=0.01, say=told.append).run()
    assert not result.complete
    assert "the first states" in report(Bounds(), result)


def test_bounds_are_given_by_name() -> None:
    bounds, seconds = bounds_from(["TERMS=3", "SECONDS=20"])
    assert bounds == Bounds(terms=3)
    assert seconds == 20
    with pytest.raises(SystemExit, match="TERMS"):
        bounds_from(["TERMS=many"])


def test_the_command_fails_unless_its_search_is_complete(capsys) -> None:
    assert main(["SECONDS=0.001"]) == 1
    assert "INCOMPLETE" in capsys.readouterr().out
    assert main(["TICKS=0", "CRASHES=0", "ENTRIES=0", "SECONDS=60"]) == 0
