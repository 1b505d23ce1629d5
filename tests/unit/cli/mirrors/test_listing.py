"""`kvorum mirrors`, and the notes of `kvorum status` on mirrors."""

import pytest
from msgspec.structs import replace

from kvorum.cli.mirrors.listing import status_notes
from kvorum.cli.shell_commands import Invocation
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.instances import (
    GroupKind,
    InstanceState,
    MirrorGroup,
    Mirrors,
    RejectedKey,
    Rollout,
)
from kvorum.schemas.verdicts import Remark, Verdict
from tests.support.client.scripted import problem_response
from tests.unit.cli.mirrors.scripted_node import SHOP, WEB_7, Node, shop_with

UNASKED = MirrorGroup("shop/", "shop v41", GroupKind.UNASKED, {}, [], "shop", "v41")
LONG_AGO_MS = 1_600_000_000_000


def notes_of(node: Node) -> list[str]:
    with ToolClient(endpoints="http://a:1", transport=node.transport) as client:
        return status_notes(client, Invocation([], []))


def test_each_instance_has_a_row(node: Node) -> None:
    stuck = replace(WEB_7, state=InstanceState.CANNOT_WRITE, revision=5, problem="disk full")
    worker = replace(WEB_7, host="web-1", pid=9, file="")
    counts = {InstanceState.IN_FORCE: 1, InstanceState.CANNOT_WRITE: 1}
    groups = [
        replace(SHOP, counts=counts, instances=[stuck, worker]),
        replace(SHOP, prefix="pay/", name="hidden"),
        UNASKED,
    ]
    node.mirrors_at = lambda _: Mirrors(Rollout.INCOMPLETE, groups, silent_members=["kv-2"])
    ran = node.kvorum("mirrors")
    assert [" ".join(line.split()) for line in ran.lines] == [
        "PREFIX APPLICATION HOST PROCESS FILE USER REVISION STATE",
        "shop/ shop v42 web-1 9 - shop 8 in force",
        "shop/ shop v42 web-7 412 /etc/shop.json shop 5 cannot write the file: disk full",
        "pay/ hidden - - - - - 12 instances: in force",
        "shop/ shop v41 - - - - - cannot be asked",
    ]
    assert "kv-2 has not listed its instances" in ran.err
    assert node.kvorum("mirrors", "shop/", "-o", "json").json["rollout"] == "incomplete"
    assert node.requests[-1].url.params["prefix"] == "shop/"


def test_an_old_node_gets_the_advice_to_upgrade(node: Node) -> None:
    node.downgrade()
    assert "Upgrade all nodes" in node.kvorum("mirrors", code=1).err


@pytest.mark.parametrize(
    ("state", "since_ms", "is_noted"),
    [
        (InstanceState.PENDING, 0, False),
        (InstanceState.WORKING, 0, False),
        (InstanceState.WORKING, LONG_AGO_MS, True),
        (InstanceState.RELOAD_FAILS, LONG_AGO_MS, True),
        (InstanceState.SILENT, LONG_AGO_MS, True),
    ],
)
def test_status_names_only_stuck_and_stale_instances(
    node: Node, state: InstanceState, since_ms: int, is_noted: bool
) -> None:
    node.mirrors_at = lambda _: Mirrors(Rollout.INCOMPLETE, [shop_with(state, since_ms=since_ms)])
    notes = notes_of(node)
    assert len(notes) == is_noted
    for note in notes:
        assert note.startswith("shop v42 below shop/: web-7 (/etc/shop.json, process 412): ")
        assert " since 2020-09-1" in note


def test_status_names_the_rejected_key_and_its_changeset(node: Node) -> None:
    group = shop_with(InstanceState.REJECTS, since_ms=LONG_AGO_MS)
    group = replace(group, problems=[RejectedKey("shop/rate", "rate is invalid", 5)])
    node.mirrors_at = lambda _: Mirrors(Rollout.REJECTED, [group])
    assert notes_of(node)[:3] == [
        "shop v42 below shop/ rejects its settings, and ignores changes until they are fixed",
        "shop/rate is rejected (changeset 5): rate is invalid",
        "To undo changeset 5: kvorum revert 5",
    ]


def test_a_key_that_has_changed_repeatedly_is_rolled_back_instead(node: Node) -> None:
    group = shop_with(InstanceState.REJECTS, since_ms=LONG_AGO_MS)
    group = replace(group, problems=[RejectedKey("shop/rate", "rate is invalid", 5, 3)])
    node.mirrors_at = lambda _: Mirrors(Rollout.REJECTED, [group])
    assert [note for note in notes_of(node) if note.startswith("To ")] == [
        "To restore the last valid value of shop/rate: kvorum rollback shop/rate --to 3"
    ]


@pytest.mark.parametrize("is_old_node", [False, True])
def test_status_names_an_old_release_and_its_rejection(node: Node, is_old_node: bool) -> None:
    node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [UNASKED])
    if is_old_node:
        node.downgrade()
    problems = [Remark("shop/rate", "rate is invalid")]
    node.verdicts_at = lambda _: [Verdict("shop/", "shop", "v41", 8, 7, False, True, problems, [])]
    notes = "\n".join(notes_of(node))
    assert "shop/rate is rejected: rate is invalid" in notes
    assert "shop v41 below shop/ cannot be asked before a write" in notes


def test_status_says_if_the_mirrors_cannot_be_listed(node: Node) -> None:
    node.mirrors_at = lambda _: problem_response(500, "internal")
    [note] = notes_of(node)
    assert note.startswith("cannot list the mirrors")
