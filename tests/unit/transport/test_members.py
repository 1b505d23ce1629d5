"""The handshake rules about members and data directories."""

import msgspec
import pytest

from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import Index, NodeId
from kvorum.transport.hello import RejectionKind
from tests.support.transport.parties import (
    FIRST,
    FIVE,
    FOUR,
    FOUR_17,
    KNOWN,
    ONE,
    THREE,
    TWO,
    TWO_1E,
    Party,
    dial,
    fresh,
    kind_of,
    member_one,
    rejected,
)


def test_generation_is_the_index_in_a_member_id() -> None:
    assert added_at_index(ONE) == 0
    assert added_at_index(FOUR_17) == 0x17


# --- newcomers -------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("what", "receiver", "caller", "kind"),
    [
        ("first start of all", Party(ONE, has_empty_log=True), fresh(TWO), None),
        ("no uid means anything yet", Party(ONE, has_empty_log=True, uids=KNOWN), fresh(TWO), None),
        ("first start, the others are ahead", member_one(uids={}), fresh(TWO), None),
        ("back before its first entry", member_one(), fresh(TWO, uid="uid-2"), None),
        ("nobody's address", member_one(), fresh(FOUR), RejectionKind.NOT_A_MEMBER),
        (
            "an unknown address, configured as if it were a member",
            member_one(),
            fresh(FOUR, members=(*FIRST, FOUR), cluster_id="cluster-b"),
            RejectionKind.OTHER_CLUSTER,
        ),
        (
            "added under its address",
            member_one(members=FIVE, index=0x17),
            fresh(FOUR),
            RejectionKind.ASSIGNED,
        ),
        (
            "added; it comes from another first configuration",
            member_one(members=FIVE, index=0x17),
            fresh(FOUR, cluster_id="cluster-b"),
            RejectionKind.ASSIGNED,
        ),
        (
            "added, but that may yet be undone",
            member_one(members=FIVE, index=0x17, commit=0x16),
            fresh(FOUR),
            RejectionKind.NOT_A_MEMBER,
        ),
        ("it has taken the id", member_one(members=FIVE, index=0x17), fresh(FOUR_17), None),
        ("it knows an entry that we do not", member_one(commit=0x16), fresh(FOUR_17), None),
        ("it was removed meanwhile", member_one(index=0x20), fresh(FOUR_17), RejectionKind.REMOVED),
        ("a lost disk", member_one(), fresh(TWO), RejectionKind.LOST_DISK),
        (
            "a lost disk, started with other variables",
            member_one(),
            fresh(TWO, cluster_id="cluster-b"),
            RejectionKind.LOST_DISK,
        ),
        (
            "replaced: the old id may still be a voter of the joint membership",
            member_one(members=(*FIRST, TWO_1E), index=0x1E),
            fresh(TWO),
            RejectionKind.ASSIGNED,
        ),
        (
            "replaced, and lost again",
            member_one(members=(ONE, THREE, TWO_1E), index=0x20, uids={**KNOWN, TWO_1E: "uid-5"}),
            fresh(TWO),
            RejectionKind.LOST_DISK,
        ),
        (
            "added, and votes by now: the owner of the id has introduced itself",
            member_one(members=FIVE, index=0x17, voters=[FOUR_17]),
            fresh(FOUR),
            RejectionKind.LOST_DISK,
        ),
        (
            "replaced; we have not heard of it",
            member_one(commit=0x1D),
            fresh(TWO_1E, members=()),
            None,
        ),
    ],
    ids=lambda value: value.replace(" ", "-") if isinstance(value, str) else "",
)
def test_a_caller_with_an_empty_log(
    what: str, receiver: Party, caller: Party, kind: str | None
) -> None:
    rejection = receiver.check(caller.hello(ONE))
    assert kind_of(rejection) == kind, what


@pytest.mark.parametrize("caller", [fresh(TWO), fresh(FOUR), fresh(FOUR_17)])
def test_an_empty_caller_waits_until_committed_entries_are_applied(caller: Party) -> None:
    """The lost disk's registration may be among them."""
    one = member_one(members=FIVE, index=0x17, uids={})
    one.own_node.caught_up = False
    assert kind_of(one.check(caller.hello(ONE))) == RejectionKind.NOT_READY
    assert kind_of(dial(caller, one)) == RejectionKind.NOT_READY
    assert not caller.known.exclusion
    assert one.check(Party(TWO).hello(ONE)) is None, "a node with a past is no riddle"
    one.own_node.caught_up = True
    assert kind_of(one.check(caller.hello(ONE))) != RejectionKind.NOT_READY


def test_an_empty_caller_waits_while_another_registration_is_pending() -> None:
    """If accepted it would get entries, and later be neither new nor registered."""
    one, two = member_one(uids={}), fresh(TWO)
    one.own_node.undecided[TWO] = ["lost"]
    assert kind_of(one.check(two.hello(ONE))) == RejectionKind.NOT_READY
    assert kind_of(dial(one, two)) == RejectionKind.NOT_READY
    one.own_node.undecided[TWO] = [two.options.uid]
    assert one.check(two.hello(ONE)) is None
    assert dial(one, two) is None


def test_an_empty_receiver_waits_like_an_empty_caller() -> None:
    """Entries would make its log non-empty, and it would never be replaced."""
    one, two = member_one(uids={}), fresh(TWO)
    assert dial(one, two) is None
    one.own_node.caught_up = False
    assert kind_of(dial(one, two)) == RejectionKind.NOT_READY


def test_an_empty_caller_waits_until_the_membership_is_loaded() -> None:
    one = Party(ONE, commit=99, is_loaded=False)
    assert kind_of(one.check(fresh(TWO).hello(ONE))) == RejectionKind.NOT_READY
    empty = Party(ONE, has_empty_log=True, is_loaded=False)
    assert empty.check(fresh(TWO).hello(ONE)) is None, "its disk remembers nothing"


def test_an_assignment_reaches_the_newcomer() -> None:
    one = member_one(members=FIVE, index=0x17)
    four = fresh(FOUR, cluster_id="cluster-b")
    rejection = rejected(dial(four, one), RejectionKind.ASSIGNED)
    assert f"{FOUR} is member {FOUR_17} of cluster cluster-a" in rejection.text
    assert four.own_node.assigned == [Assignment(FOUR_17, "cluster-a")]
    assert not four.own_node.removed
    assert four.own_node.is_excluded, "it has yet to stop, and must not elect itself meanwhile"


@pytest.mark.parametrize("assigned", ["", FOUR, f"{TWO}#17", f"{FOUR}#x", "nonsense"])
def test_only_an_id_at_its_own_address_is_taken(assigned: str) -> None:
    one, four = member_one(members=FIVE, index=0x17), fresh(FOUR)
    reply = msgspec.structs.replace(one.answer(four.hello(ONE)), assigned=assigned)
    assert four.handshake.check_reply(ONE, reply) is not None
    assert not four.own_node.assigned


def test_an_unconfirmed_leader_opens_no_link_to_an_empty_node() -> None:
    one, two = member_one(uids={}), fresh(TWO)
    one.own_node.is_confirmed = False
    assert "once a quorum has confirmed" in rejected(dial(one, two), RejectionKind.NOT_READY).text
    assert one.own_node.empty_processes == [(TWO, two.own_node.incarnation())]
    assert dial(two, one) is None, "the empty node's own link gives it no term"
    assert dial(one, Party(THREE)) is None
    one.own_node.is_confirmed = True
    assert dial(one, two) is None


def test_a_node_with_entries_keeps_its_id() -> None:
    one, four = member_one(members=FIVE, index=0x17), fresh(FOUR)
    reply = one.answer(four.hello(ONE))
    four.own_node.log_is_empty = False
    four.handshake.check_reply(ONE, reply)
    assert not four.own_node.assigned


def test_a_newcomer_without_peers_learns_its_later_id_from_a_call() -> None:
    """It was added, removed and added again before any member reached it."""
    four = fresh(FOUR_17, members=())
    later = NodeId(f"{FOUR}#2a")
    one = member_one(members=(*FIRST, later), index=0x2A)
    rejection = rejected(four.check(one.hello(later)), RejectionKind.RENAMED)
    assert rejection.assigned == later
    assert four.own_node.is_excluded, "before the response is sent"
    assert (
        kind_of(one.handshake.check_reply(later, four.handshake.reply(rejection)))
        == RejectionKind.RENAMED
    )
    four.handshake.take_id(one.hello(later), rejection)
    assert four.own_node.assigned == [Assignment(later, "cluster-a")]
    assert four.own_node.is_excluded


def test_a_node_that_gets_an_entry_while_replying_keeps_its_id() -> None:
    four, later = fresh(FOUR_17, members=()), NodeId(f"{FOUR}#2a")
    hello = member_one(members=(*FIRST, later), index=0x2A).hello(later)
    rejection = four.check(hello)
    assert rejection is not None
    four.own_node.log_is_empty = False
    four.handshake.take_id(hello, rejection)
    assert not four.own_node.assigned
    assert not four.own_node.is_excluded


def test_a_new_node_joins_the_cluster_that_added_it() -> None:
    """After `kvorum recover`, the cluster id and members do not follow from OTHER_NODES."""
    two, later = fresh(TWO), NodeId(f"{TWO}#2a")
    added = (NodeId(f"{FOUR}#18"), later, NodeId(f"{THREE}#2b"))
    four = Party(added[0], added, index=0x2B, commit=99, cluster_id="cluster-recovered")
    rejection = rejected(two.check(four.hello(later)), RejectionKind.RENAMED)
    assert rejection.assigned == later


def test_an_unverified_caller_cannot_assign_an_id() -> None:
    two, later = fresh(TWO), NodeId(f"{TWO}#2a")
    four = Party(FOUR_17, (FOUR_17, later), index=0x2A, commit=99)
    hello = four.hello(later)
    rejection = two.handshake.check_unverified_caller(hello, streaming_as=None)
    assert rejection.kind == RejectionKind.WRONG_RECEIVER
    assert rejection.assigned is None
    assert kind_of(two.check(hello)) == RejectionKind.RENAMED


def test_a_bootstrapping_node_ignores_an_unrelated_cluster() -> None:
    two, later = fresh(TWO), NodeId(f"{TWO}#2a")
    strange = NodeId("staging:8001")
    other = Party(strange, (strange, later), index=0x2A, commit=99, cluster_id="cluster-staging")
    assert kind_of(two.check(other.hello(later))) == RejectionKind.OTHER_CLUSTER
    two.own_node.has_waited_s = 61
    assert kind_of(two.check(other.hello(later))) == RejectionKind.RENAMED


def test_an_empty_single_node_joins_at_once() -> None:
    """It would elect itself."""
    two, later = fresh(TWO, founders=(TWO,)), NodeId(f"{TWO}#2a")
    four = Party(NodeId(f"{FOUR}#18"), (NodeId(f"{FOUR}#18"), later), index=0x2A, commit=99)
    hello = four.hello(later, cluster_id="cluster-recovered")
    assert kind_of(two.check(hello)) == RejectionKind.RENAMED


def test_a_call_from_another_cluster_is_reported() -> None:
    """Its disk was lost and all of its OTHER_NODES have left, so only callers can inform it."""
    four, lost = fresh(FOUR), NodeId(f"{FOUR}#2a")
    one = member_one(
        members=(ONE, lost), index=0x2A, cluster_id="cluster-b", uids={lost: "uid-4"}, voters=[lost]
    )
    assert kind_of(four.check(one.hello(lost))) == RejectionKind.OTHER_CLUSTER
    (reported,) = four.own_node.refused
    assert f"expects its member {lost} here" in reported
    assert f"OTHER_NODES to members of that cluster ({ONE}, {FOUR})" in reported
    assert not four.known.exclusion, "an address may be used again"


@pytest.mark.parametrize(
    ("what", "changes"),
    [
        ("not decided", {"receiver_vacant": False}),
        ("another cluster", {"cluster_id": "cluster-b"}),
        ("no later id", {"receiver_member": NodeId(f"{FOUR}#16")}),
        ("another address", {"receiver_member": NodeId(f"{TWO}#2a")}),
        ("no id", {"receiver_member": NodeId("#2a")}),
    ],
)
def test_no_other_call_renames_a_newcomer(what: str, changes: dict[str, object]) -> None:
    later = NodeId(f"{FOUR}#2a")
    one = member_one(members=(*FIRST, later), index=0x2A)
    hello = one.hello(later, **changes)
    rejection = fresh(FOUR_17, members=()).check(hello)
    assert rejection is not None
    assert rejection.kind in {RejectionKind.WRONG_RECEIVER, RejectionKind.OTHER_CLUSTER}, what
    old = Party(FOUR_17, members=())
    assert kind_of(old.check(one.hello(later))) == RejectionKind.WRONG_RECEIVER


@pytest.mark.parametrize(
    ("what", "state"),
    [
        ("it votes by now", {"voters": [NodeId(f"{FOUR}#2a")]}),
        ("another directory is registered for it", {"uids": {NodeId(f"{FOUR}#2a"): "uid-4"}}),
    ],
)
def test_an_id_that_is_not_vacant_is_not_taken(what: str, state: dict[str, object]) -> None:
    """Its disk was lost, and the empty node was started as an initial member."""
    later = NodeId(f"{FOUR}#2a")
    one = member_one(members=(*FIRST, later), index=0x2A, **state)
    four = fresh(FOUR_17, members=())
    rejection = four.check(one.hello(later))
    assert rejection is not None
    assert rejection.kind == RejectionKind.WRONG_RECEIVER, what


def test_a_joining_node_accepts_an_unknown_leader() -> None:
    """It knows no members, but its callers know the entry that added it."""
    four = fresh(FOUR_17, members=())
    assert four.check(member_one(members=FIVE, index=0x17).hello(FOUR_17)) is None


def test_a_pending_id_change_is_a_transient_rejection() -> None:
    one = member_one(members=FIVE, index=0x17)
    four = fresh(FOUR, cluster_id="cluster-b")
    reply = four.answer(one.hello(FOUR_17))
    assert not reply.accepted
    assert kind_of(one.handshake.check_reply(FOUR_17, reply)) == RejectionKind.RENAMED
    settled = Party(FOUR, cluster_id="cluster-b")
    assert kind_of(dial(one, settled)) == RejectionKind.OTHER_CLUSTER


def test_a_replaced_member_is_a_transient_rejection() -> None:
    """Its successor responds until the change is complete and the old link closes."""
    one = member_one(members=(*FIRST, TWO_1E), index=0x1E)
    successor = Party(TWO_1E, members=(*FIRST, TWO_1E), index=0x1E)
    reply = successor.answer(one.hello(TWO))
    assert reply.refusal == RejectionKind.WRONG_RECEIVER
    assert "has not learned" in reply.reason
    rejection = one.handshake.check_reply(TWO, reply)
    assert rejection is not None
    assert (rejection.kind, rejection.text) == (RejectionKind.RENAMED, f"{TWO_1E} has replaced it")
    elsewhere = msgspec.structs.replace(reply, cluster_id="cluster-b")
    assert kind_of(one.handshake.check_reply(TWO, elsewhere)) == RejectionKind.WRONG_RECEIVER


def test_a_wrong_receiver_rejection_includes_advice() -> None:
    one = member_one(members=(*FIRST, TWO_1E), index=0x1E, commit=0x1D)
    hello = one.hello(TWO_1E)
    assert "once that is committed" in fresh(TWO).answer(hello).reason
    assert f"if {TWO} was removed, it starts over" in Party(TWO).answer(hello).reason


# --- lost disks ------------------------------------------------------------------------


def test_a_lost_disk_is_reported_by_the_dialling_node() -> None:
    one, two = member_one(), fresh(TWO)
    rejection = rejected(dial(one, two), RejectionKind.LOST_DISK)
    assert one.own_node.lost == [TWO]
    assert "If its volume is not mounted" in rejection.text


def test_a_callers_hello_never_gets_a_member_replaced() -> None:
    """A caller's SELF_ADDRESS may be wrong, so only replies from that address count."""
    one = member_one()
    assert kind_of(one.check(fresh(TWO).hello(ONE))) == RejectionKind.LOST_DISK
    assert not one.own_node.lost


@pytest.mark.parametrize(
    ("what", "two", "is_lost"),
    [
        ("same cluster", fresh(TWO), True),
        ("other variables, but it means us", fresh(TWO, cluster_id="cluster-b"), True),
        (
            "another cluster that forms there",
            fresh(TWO, members=(TWO, FOUR), cluster_id="cluster-b"),
            False,
        ),
        ("the same disk", fresh(TWO, uid="uid-2"), False),
        ("a log with entries", Party(TWO, uid="uid-9"), False),
    ],
)
def test_lost_disks_are_classified(what: str, two: Party, is_lost: bool) -> None:
    one = member_one()
    dial(one, two)
    assert bool(one.own_node.lost) == is_lost, what


def test_a_member_that_was_added_later_notices_a_lost_disk_too() -> None:
    """It may be the leader, although the initial members do not list it."""
    five = (*FIRST, FOUR_17)
    four = Party(FOUR_17, members=five, index=0x17, commit=0x17, uids=KNOWN, cluster_id="cluster-b")
    dial(four, fresh(TWO))
    assert four.own_node.lost == [TWO]


def test_a_node_with_an_empty_log_reports_no_lost_disk() -> None:
    one = Party(ONE, has_empty_log=True, uids=KNOWN)
    dial(one, fresh(TWO))
    assert not one.own_node.lost


def test_a_replaced_member_is_not_lost_again() -> None:
    one = member_one(members=(*FIRST, TWO_1E), index=0x1E)
    dial(one, fresh(TWO))
    assert not one.own_node.lost


def test_a_node_that_lost_its_disk_is_excluded_until_replaced() -> None:
    """Otherwise members that do not know of the loss might count its votes (§3.8)."""
    one, two = member_one(), fresh(TWO)
    assert two.check(Party(THREE).hello(TWO)) is None
    dial(two, one)
    assert TWO in two.known.exclusion
    assert kind_of(two.check(Party(THREE).hello(TWO))) == RejectionKind.DISOWNED
    assert kind_of(two.handshake.recheck(Party(THREE).hello(TWO))) == RejectionKind.DISOWNED
    replaced = member_one(members=(*FIRST, TWO_1E), index=0x1E)
    assert kind_of(two.check(replaced.hello(TWO_1E))) == RejectionKind.RENAMED


def test_an_excluded_receiver_does_not_exclude_its_caller() -> None:
    """A new node must not be excluded because another one lost its disk."""
    two, three = fresh(TWO), fresh(THREE, uid="uid-3")
    dial(two, member_one())
    assert two.known.exclusion
    assert kind_of(dial(three, two)) == RejectionKind.DISOWNED
    assert not three.known.exclusion


def test_a_non_empty_directory_with_the_wrong_uid() -> None:
    one, two = member_one(), Party(TWO, uid="uid-9")
    rejection = rejected(one.check(two.hello(ONE)), RejectionKind.OTHER_DATA)
    assert "two processes" in rejection.text
    assert kind_of(dial(one, two)) == RejectionKind.OTHER_DATA


# --- known members ----------------------------------------------------------------------


def test_a_removed_member_stays_a_peer_until_commit_plus_grace() -> None:
    one = member_one(commit=0x10)
    one.known.set(Index(0x20), (ONE, THREE))
    one.known.release(now_s=1000.0)
    assert one.known.knows(TWO)
    assert set(one.known.peers) == {TWO, THREE}
    one.own_node.commit = 0x20
    one.known.release(now_s=2000.0)
    assert one.known.knows(TWO)
    one.known.release(now_s=2000.9)
    assert one.known.knows(TWO)
    one.known.release(now_s=2001.1)
    assert not one.known.knows(TWO)
    assert one.known.peers == (THREE,)


def test_a_rolled_back_removal_restores_the_member() -> None:
    one = member_one(commit=0x10)
    one.known.set(Index(0x20), (ONE, THREE))
    one.known.set(Index(0), FIRST)
    one.known.release(now_s=1000.0)
    one.known.release(now_s=2000.0)
    assert one.known.peers == (TWO, THREE)


def test_an_earlier_removal_holds_while_another_change_is_uncommitted() -> None:
    one, two = member_one(members=(ONE, THREE), index=0x20, commit=0x1F), Party(TWO, index=0x10)
    assert one.check(two.hello(ONE)) is None, "its removal may be rolled back"
    one.own_node.removed_earlier.add(TWO)
    rejected(one.check(two.hello(ONE)), RejectionKind.REMOVED)


def test_the_recovered_membership_marks_no_member_as_leaving() -> None:
    """Initial members that were removed long ago are not dialled at every start."""
    one = Party(ONE, members=(ONE, FOUR_17), index=0x20)
    assert one.known.peers == (FOUR_17,)
    assert not one.known.knows(TWO)


# --- Removed members ------------------------------------------------------------------------------

ONE_A = NodeId(f"{ONE}#a")


@pytest.mark.parametrize(
    ("what", "receiver", "caller", "kind"),
    [
        (
            "removed",
            member_one(members=(ONE, THREE), index=0x20),
            Party(TWO, index=0x10),
            RejectionKind.REMOVED,
        ),
        (
            "removed, though it knows later entries: peers with those entries will notify it",
            member_one(members=(ONE, THREE), index=0x20),
            Party(TWO, index=0x21),
            None,
        ),
        (
            "leaving, but that may yet be undone (it may lead until then, §4.2.2)",
            member_one(members=(ONE, THREE), index=0x20, commit=0x1F),
            Party(TWO, index=0x10),
            None,
        ),
        (
            "added later than we know",
            member_one(commit=0x16),
            Party(FOUR_17, FIVE, index=0x17),
            None,
        ),
        (
            "added later than we know; it catches up itself",
            member_one(index=0x10, commit=0x16),
            Party(FOUR_17, index=0x10),
            None,
        ),
        (
            "no member is known",
            Party(ONE, members=(), index=0, commit=5),
            Party(TWO, index=0x17),
            None,
        ),
        ("no member is known, and it is behind, too", Party(ONE, members=()), Party(TWO), None),
        ("never a member", member_one(), Party(FOUR), RejectionKind.NOT_A_MEMBER),
    ],
    ids=lambda value: value.replace(" ", "-") if isinstance(value, str) else "",
)
def test_a_caller_that_is_no_member(
    what: str, receiver: Party, caller: Party, kind: str | None
) -> None:
    assert kind_of(receiver.check(caller.hello(ONE))) == kind, what


def test_a_removed_node_is_notified() -> None:
    one = member_one(members=(ONE, THREE), index=0x20)
    two = Party(TWO, index=0x10)
    assert kind_of(dial(two, one)) == RejectionKind.REMOVED
    (why,) = two.own_node.removed
    assert f"member {TWO} is not among {ONE}, {THREE}, the members since entry 32" in why
    assert f"`kvorum member add {TWO}`" in why


READDED = (ONE, THREE, TWO_1E)


def test_a_removed_node_learns_that_it_was_replaced() -> None:
    """Adding its address again would fail."""
    two = Party(TWO, commit=0x0F)
    check = member_one(members=READDED, index=0x1E, uids=KNOWN | {TWO_1E: "uid-other"})
    rejection = dial(two, check)
    assert rejection is not None
    assert f"Another data directory has taken its place, as member {TWO_1E}" in rejection.text
    assert "kvorum member add" not in rejection.text


def test_a_removed_node_whose_address_was_added_again_starts_over() -> None:
    two = Party(TWO, commit=0x0F)
    rejection = rejected(dial(two, member_one(members=READDED, index=0x1E)), RejectionKind.REMOVED)
    assert f"added again, as member {TWO_1E}" in rejection.text
    assert two.own_node.assigned == [Assignment(TWO_1E, "cluster-a", discards_data=True)]
    assert not two.own_node.removed


@pytest.mark.parametrize(
    ("what", "one"),
    [
        ("not yet decided", {"members": READDED, "index": 0x1E, "commit": 0x1D}),
        ("a voter", {"members": READDED, "index": 0x1E, "voters": (TWO_1E,)}),
        (
            "another directory is registered for it",
            {"members": READDED, "index": 0x1E, "uids": KNOWN | {TWO_1E: "uid-other"}},
        ),
        (
            "a registration is pending",
            {"members": READDED, "index": 0x1E, "undecided": {TWO_1E: ["uid-other"]}},
        ),
        ("the removal is under way", {"members": (*FIRST, TWO_1E), "index": 0x1E}),
        ("this node is behind", {"members": READDED, "index": 0x1E, "caught_up": False}),
        ("another cluster", {"members": READDED, "index": 0x1E, "cluster_id": "cluster-b"}),
    ],
)
def test_other_removed_nodes_do_not_start_over(what: str, one: dict[str, object]) -> None:
    undecided, caught_up = one.pop("undecided", {}), one.pop("caught_up", True)
    check, two = member_one(**one), Party(TWO, commit=0x0F)
    check.own_node.undecided.update(undecided)  # type: ignore[call-overload]  # as written above
    check.own_node.caught_up = bool(caught_up)
    dial(two, check)
    assert two.own_node.assigned == [], what


@pytest.mark.parametrize("assigned", ["", TWO, FOUR_17, "localhost:8002#f", "nonsense#"])
def test_only_a_later_id_at_its_own_address_makes_a_node_start_over(assigned: str) -> None:
    """Without such an id the node is only removed, whatever the peer sends."""
    two = Party(NodeId(f"{TWO}#10"), members=(ONE, THREE), index=0x17, commit=0x17)
    reply = member_one(members=READDED, index=0x1E).answer(two.hello(ONE))
    two.handshake.check_reply(ONE, msgspec.structs.replace(reply, assigned=assigned))
    assert two.own_node.assigned == []
    assert two.own_node.removed


def test_a_member_in_a_later_entry_does_not_start_over() -> None:
    two = Party(TWO, members=FIRST, index=0x1F, commit=0x1F)
    reply = member_one(members=READDED, index=0x1E).answer(Party(TWO).hello(ONE))
    two.handshake.check_reply(ONE, reply)
    assert (two.own_node.assigned, two.own_node.removed) == ([], [])


def test_an_emptied_removed_member_does_not_bootstrap_again() -> None:
    """Two of three first members, emptied, would be a majority beside the third."""
    one = member_one(members=(ONE,), index=0x0A, commit=0x0A)
    two, three = fresh(TWO), fresh(THREE)
    assert dial(two, three) is None, "they were not notified yet"
    assert kind_of(dial(two, one)) == RejectionKind.REMOVED
    assert f"without this node. To join it, run `kvorum member add {TWO}`" in (two.known.exclusion)
    assert kind_of(two.check(three.hello(TWO))) == RejectionKind.DISOWNED
    added = member_one(members=(ONE, TWO_1E), index=0x1E)
    assert kind_of(dial(two, added)) == RejectionKind.ASSIGNED
    assert two.own_node.assigned == [Assignment(TWO_1E, "cluster-a")]


def test_an_emptied_removed_member_is_excluded_by_a_renamed_peer() -> None:
    one = Party(ONE_A, members=(ONE_A,), index=0x20, commit=0x20, voters=(ONE_A,))
    two = fresh(TWO)
    two.handshake.check_reply(ONE, one.answer(two.hello(ONE)))
    assert two.known.exclusion


def test_a_removed_node_starts_over_after_all_its_peers_changed_ids() -> None:
    one = Party(ONE_A, members=(ONE_A, TWO_1E), index=0x1E, commit=0x20, voters=(ONE_A,))
    two = Party(TWO, commit=0x0F)
    two.handshake.check_reply(ONE, one.answer(two.hello(ONE)))
    assert two.own_node.assigned == [Assignment(TWO_1E, "cluster-a", discards_data=True)]


def test_a_node_resumes_if_its_removal_is_rolled_back() -> None:
    """A peer that has just started does not know yet that the removal is committed."""
    one, two = member_one(members=(ONE, THREE), index=0x0A, commit=0x09), fresh(TWO, uid="uid-2")
    assert kind_of(dial(two, one)) == RejectionKind.NOT_A_MEMBER
    assert two.known.exclusion
    one.known.set(Index(0), FIRST)
    assert dial(two, one) is None
    assert two.known.exclusion == ""


@pytest.mark.parametrize("commits", [(0x0A,), (0x09, 0x0A)], ids=["at-once", "learned-later"])
def test_a_lagging_peer_cannot_undo_a_committed_removal(
    commits: tuple[int, ...],
) -> None:
    """The peer and two removed, emptied initial members would be a majority of five."""
    two = fresh(TWO)
    for commit in commits:
        dial(two, member_one(members=(ONE, THREE), index=0x0A, commit=commit, uids={}))
    why = two.known.exclusion
    assert why
    behind = Party(THREE, commit=5)
    assert dial(two, behind) is None, "it has yet to hear of the removal"
    assert two.known.exclusion == why
    assert kind_of(two.check(behind.hello(TWO))) == RejectionKind.DISOWNED


def test_a_peer_with_an_empty_log_causes_no_pause() -> None:
    four = fresh(FOUR, cluster_id="cluster-a")
    assert kind_of(dial(four, fresh(ONE))) == RejectionKind.NOT_A_MEMBER
    assert four.known.exclusion == ""


def test_a_node_that_was_not_added_is_notified() -> None:
    four = fresh(FOUR)
    dial(four, member_one())
    why = f"has not been added to the cluster of {ONE}; run `kvorum member add {FOUR}`"
    assert [why in each for each in four.own_node.refused] == [True]
    elsewhere = fresh(FOUR, members=(*FIRST, FOUR), cluster_id="cluster-b")
    dial(elsewhere, member_one())
    assert elsewhere.own_node.refused == four.own_node.refused


def test_persistent_rejections_are_reported_with_the_peers_reason() -> None:
    two = Party(TWO, commit=0x0F, executed_commands_key="other")
    dial(two, member_one())
    assert len(two.own_node.refused) == 1
    assert two.own_node.refused[0].startswith(f"{ONE} refuses this node: EXECUTED_COMMANDS_KEY")


def test_transient_rejections_are_not_reported() -> None:
    four, one = fresh(FOUR), member_one(members=FIVE, index=0x17)
    dial(four, one)
    one.own_node.caught_up = False
    dial(four, one)
    assert four.own_node.refused == []


def test_not_ready_is_reported_if_it_persists() -> None:
    """Certificates prove only an address here, and neither node has a leader."""
    four, one = Party(FOUR_17, FIVE, index=0x17, commit=0x18), member_one()
    for waited_s, reported in ((1.0, 0), (11.0, 1)):
        four.own_node.has_waited_s = waited_s
        rejection = one.handshake.check_unverified_caller(four.hello(ONE), streaming_as=None)
        four.handshake.check_reply(ONE, one.handshake.reply(rejection))
        assert len(four.own_node.refused) == reported
    assert "its OTHER_NODES" in four.own_node.refused[0]


def test_a_caller_whose_log_was_empty_once_is_removed_like_any_other() -> None:
    four = fresh(FOUR_17)
    one = member_one(members=FIVE, index=0x17)
    hello = four.hello(ONE)
    assert one.check(hello) is None
    one.known.set(Index(0x20), FIRST)
    one.known.release(now_s=1000.0)
    one.known.release(now_s=2000.0)
    assert kind_of(one.handshake.recheck(hello)) == RejectionKind.REMOVED


def test_another_cluster_cannot_remove_a_node() -> None:
    one = member_one(members=(ONE, THREE), index=0x20)
    two = Party(TWO, index=0x10)
    reply = one.answer(two.hello(ONE))
    two.handshake.check_reply(ONE, msgspec.structs.replace(reply, cluster_id="cluster-b"))
    assert not two.own_node.removed
