"""The fallback to stored verdicts, for the nodes and mirrors of 0.17.0."""

import httpx
import pytest
from msgspec.structs import replace

from kvorum.schemas.instances import GroupKind, MirrorGroup, Mirrors, Rollout
from kvorum.schemas.verdicts import ListedChangeset, Remark, Verdict
from tests.support.client.scripted import problem_response
from tests.unit.cli.mirrors.scripted_node import SHOP, Node

STOPPED = Verdict("shop/", "shop", "v41", 7, 7, True, False, [], [])
CONNECTED = replace(STOPPED, is_connected=True)
UNKNOWN = replace(STOPPED, is_connected=None)
ACCEPTED = replace(STOPPED, revision=8, is_current=True)
REJECTED = replace(ACCEPTED, is_accepted=False, problems=[Remark("shop/rate", "rate is invalid")])
UNASKED = MirrorGroup("shop/", "shop v41", GroupKind.UNASKED, {}, [], "shop", "v41")


@pytest.fixture(params=["old node", "old node after a failover", "old mirror", "hidden names"])
def mixed(node: Node, request: pytest.FixtureRequest) -> Node:
    match request.param:
        case "old node":
            node.downgrade()
        case "old node after a failover":
            node.mirrors_at = lambda _: problem_response(404, "unknown-route")
        case "old mirror":
            node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [SHOP, UNASKED])
        case _:
            hidden = MirrorGroup("shop/", "an application", GroupKind.UNASKED, {})
            node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [hidden])
    return node


@pytest.mark.parametrize(
    ("verdict", "limit_s", "code", "said"),
    [
        (ACCEPTED, 0, 0, "shop v41: accepts the settings"),
        (REJECTED, 0, 7, "rate is invalid"),
        (STOPPED, 2, 0, "warning: shop v41: has given no verdict, and seems to have stopped"),
        (UNKNOWN, 5, 9, "has given no verdict, although it runs or may run"),
        (CONNECTED, 35, 9, "waiting for the verdict of shop v41 (2 s)"),
    ],
)
def test_the_verdict_decides_within_a_limit(
    mixed: Node, verdict: Verdict, limit_s: int, code: int, said: str
) -> None:
    mixed.verdicts_at = lambda _: [verdict]
    assert said in mixed.put(code=code)
    assert limit_s <= mixed.elapsed_s < limit_s + 1


@pytest.mark.parametrize(
    ("first", "then", "code"),
    [
        (CONNECTED, ACCEPTED, 0),
        (CONNECTED, REJECTED, 7),
        (CONNECTED, STOPPED, 9),  # The write may have crashed it.
        (UNKNOWN, STOPPED, 0),
    ],
)
def test_the_wait_ends_with_the_verdict_or_the_mirror(
    mixed: Node, first: Verdict, then: Verdict, code: int
) -> None:
    mixed.verdicts_at = lambda now_s: [first if now_s < 4 else then]
    mixed.put(code=code)
    assert 4 <= mixed.elapsed_s < 5


def test_an_unasked_release_without_any_verdict_is_no_success(node: Node) -> None:
    node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [UNASKED])
    assert "shop v41: has given no verdict" in node.put(code=9)


def test_the_verdicts_of_other_releases_are_ignored(node: Node) -> None:
    node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [SHOP, UNASKED])
    node.verdicts_at = lambda _: [ACCEPTED, replace(CONNECTED, release="v42")]
    node.put()
    assert node.elapsed_s < 1


def test_an_accepting_verdict_does_not_hide_an_incomplete_rollout(node: Node) -> None:
    node.mirrors_at = lambda _: Mirrors(Rollout.INCOMPLETE, [UNASKED])
    node.verdicts_at = lambda _: [ACCEPTED]
    node.put(code=9)


def test_the_advice_skips_a_later_kill_switch(mixed: Node) -> None:
    changesets = [ListedChangeset(8, ["shop/on"], 1), ListedChangeset(5, ["shop/rate"], 1)]
    verdict = replace(REJECTED, changesets=changesets, has_all_changesets=True)
    mixed.verdicts_at = lambda _: [verdict]
    said = mixed.put(code=7)
    assert ("kvorum revert 5" in said, "revert 8" in said) == (True, False)


def test_a_proxy_that_passes_only_keys_fails_no_write(node: Node) -> None:
    node.downgrade()
    node.verdicts_at = lambda _: httpx.Response(404, text="<html>")
    assert node.put().startswith("warning: it is unknown whether")
