"""The failure margin of a graph of voters, compared with a search over all logs and failures."""

from collections.abc import Collection, Iterator, Sequence
from itertools import combinations, permutations
from random import Random

import pytest

from kvorum.node.consensus.margin import Graph
from kvorum.raft.types import NodeId


def ids(names: str) -> list[NodeId]:
    return [NodeId(name) for name in names]


def graph(healthy: str, unlinked: str = "") -> Graph:
    """Build a graph from one letter per voter, and pairs such as ``"ab cd"``."""
    return Graph(frozenset(ids(healthy)), frozenset(frozenset(ids(x)) for x in unlinked.split()))


def elects(by_log: Sequence[str], unlinked: Collection[set[str]], needed: int) -> bool:
    """Return whether a voter wins, if each gets only the votes of those before it in ``by_log``."""
    return any(
        1 + sum({voter, candidate} not in unlinked for voter in by_log[:place]) >= needed
        for place, candidate in enumerate(by_log)
    )


def patterns(voters: str, count: int) -> Iterator[list[str]]:
    pairs, random = list(map("".join, combinations(voters, 2))), Random(0)
    for _ in range(count):
        yield random.sample(pairs, random.randint(0, len(voters)))


@pytest.mark.parametrize("voters", ["abc", "abcd", "abcde"])
def test_the_margin_is_the_most_failures_after_which_any_logs_elect_a_leader(voters: str) -> None:
    for broken in patterns(voters, 60):
        unlinked, needed = [set(pair) for pair in broken], len(voters) // 2 + 1
        survived = [
            failures
            for failures in range(1, len(voters))
            if all(
                elects(x, unlinked, needed) for x in permutations(voters, len(voters) - failures)
            )
        ]
        margin = graph(voters, " ".join(broken)).margin([ids(voters)])
        assert max(margin, 0) == max(survived, default=0), broken


@pytest.mark.parametrize(
    ("voters", "healthy", "unlinked", "margin"),
    [
        ("a", "a", "", 0),
        ("abc", "abc", "", 1),
        ("abc", "ab", "", 0),
        ("abc", "a", "", -1),
        ("abc", "", "", -2),
        ("abc", "abc", "ab ac bc", -1),
        ("ab", "abx", "", 0),  # A learner does not count,
        ("abc", "abcx", "ax", 1),  # and neither do its links.
        ("abcde", "abcde", "ab", 1),
        ("abcde", "abcde", "bc bd be cd ce de", 0),  # Only the current leader has a quorum.
    ],
)
def test_examples(voters: str, healthy: str, unlinked: str, margin: int) -> None:
    assert graph(healthy, unlinked).margin([ids(voters)]) == margin


@pytest.mark.parametrize(("healthy", "margin"), [("abcd", 1), ("abc", 0), ("ab", -1)])
def test_the_scarcer_of_both_majorities_counts(healthy: str, margin: int) -> None:
    assert graph(healthy).margin([ids("abc"), ids("bcd")]) == margin


def test_a_large_cluster_needs_no_search_over_all_failures() -> None:
    voters = "".join(chr(0x100 + number) for number in range(51))
    assert graph(voters, voters[:2]).margin([ids(voters)]) == 24


@pytest.mark.parametrize(("unlinked", "successor"), [("ac", "b"), ("bc", None)])
def test_a_successor_needs_a_majority_with_and_without_the_leader(
    unlinked: str, successor: str | None
) -> None:
    leader, majorities = NodeId("a"), [ids("abc"), ids("bc")]
    assert graph("abc", unlinked).successor(leader, majorities, near=leader) == successor
