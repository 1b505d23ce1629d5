"""The handshake between two nodes."""

import msgspec
import pytest

from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.codec import shown
from kvorum.transport.hello import Hello, Rejection, RejectionKind, decode_hello, encode_hello
from kvorum.transport.options import PROTOCOL_VERSION
from tests.support.transport.parties import FIRST, FOUR, ONE, THREE, TWO, Party, dial, kind_of


@pytest.fixture
def one() -> Party:
    return Party(ONE)


@pytest.fixture
def hello() -> Hello:
    """Build the hello that node 2 sends to node 1."""
    return Party(TWO).hello(ONE)


def test_a_member_is_accepted(one: Party, hello: Hello) -> None:
    assert one.check(hello) is None
    assert one.check(hello, streaming_as="Node-2") is None
    assert dial(Party(TWO), one) is None


@pytest.mark.parametrize(
    ("changes", "kind"),
    [
        ({"protocol_version": PROTOCOL_VERSION + 1}, RejectionKind.PROTOCOL_VERSION),
        ({"protocol_version": 0}, RejectionKind.PROTOCOL_VERSION),
        ({"cluster_id": "cluster-b"}, RejectionKind.OTHER_CLUSTER),
        ({"cluster_id": ""}, RejectionKind.OTHER_CLUSTER),
        ({"receiver_address": "127.0.0.1:8001"}, RejectionKind.WRONG_RECEIVER),
        ({"receiver_member": f"{ONE}#7"}, RejectionKind.WRONG_RECEIVER),
        ({"sender_address": ONE, "member": ONE}, RejectionKind.NOT_A_MEMBER),
        ({"sender_address": "localhost:9", "member": "localhost:9"}, RejectionKind.NOT_A_MEMBER),
        ({"member": THREE}, RejectionKind.BAD_IDENTITY),
        ({"member": ""}, RejectionKind.BAD_IDENTITY),
        ({"member": f"{TWO}#first"}, RejectionKind.BAD_IDENTITY),
        ({"uid": ""}, RejectionKind.BAD_IDENTITY),
        ({"executed_commands_key": "_done"}, RejectionKind.OTHER_EXECUTED_KEY),
        ({"node_id": "Node-1"}, RejectionKind.DUPLICATE_ID),
        ({"node_id": ""}, RejectionKind.DUPLICATE_ID),
    ],
)
def test_each_rule_rejects_its_violation(
    one: Party, hello: Hello, changes: dict[str, object], kind: RejectionKind
) -> None:
    assert kind_of(one.check(msgspec.structs.replace(hello, **changes))) == kind


def test_the_first_release_gets_a_version_error(one: Party) -> None:
    """Its hello lacks the newer fields, which must not be reported as malformed."""
    old = Party(TWO).hello(ONE, protocol_version=1, member="", uid="", receiver_member="")
    assert kind_of(one.check(old)) == RejectionKind.PROTOCOL_VERSION


def test_a_different_member_list_is_accepted(one: Party, hello: Hello) -> None:
    """The log is the only source of membership. The lists in a hello need not match."""
    assert one.check(msgspec.structs.replace(hello, members=(ONE, TWO))) is None


def test_an_id_never_moves_to_another_address(one: Party, hello: Hello) -> None:
    one.names.learn(THREE, "Node-2")
    assert kind_of(one.check(hello)) == RejectionKind.DUPLICATE_ID


def test_a_member_keeps_its_id(one: Party, hello: Hello) -> None:
    one.names.learn(TWO, "Node-9")
    assert kind_of(one.check(hello, streaming_as="Node-9")) == RejectionKind.DUPLICATE_ID
    assert kind_of(one.check(hello)) == RejectionKind.DUPLICATE_ID


def test_the_caller_checks_the_receiver(one: Party) -> None:
    reply = Party(TWO).answer(one.hello(TWO))
    assert one.handshake.check_reply(TWO, reply) is None
    for changes, kind in (
        ({"cluster_id": "cluster-b"}, RejectionKind.OTHER_CLUSTER),
        ({"member": f"{TWO}#7"}, RejectionKind.WRONG_RECEIVER),
        ({"node_id": "Node-1"}, RejectionKind.DUPLICATE_ID),
    ):
        rejection = one.handshake.check_reply(TWO, msgspec.structs.replace(reply, **changes))
        assert rejection is not None
        assert rejection.kind == kind
        assert rejection.text.startswith(f"this node refuses peer {TWO}: ")


@pytest.mark.parametrize(
    ("is_new", "advice"),
    [
        ((True, True), "empty DATA_DIR on both"),
        ((True, False), "run `kvorum member remove localhost:8001`"),
        ((False, False), "keep both data directories"),
    ],
)
def test_a_cluster_mismatch_includes_advice(is_new: tuple[bool, bool], advice: str) -> None:
    """New nodes keep the OTHER_NODES of their first start, even if it was wrong."""
    caller, receiver = is_new
    one = Party(ONE, has_empty_log=caller, cluster_id="cluster-b")
    rejection = dial(one, Party(TWO, has_empty_log=receiver))
    assert rejection is not None
    assert rejection.kind is RejectionKind.OTHER_CLUSTER
    assert advice in rejection.text


def test_a_rejection_carries_its_reason(one: Party, hello: Hello) -> None:
    rejection = one.check(msgspec.structs.replace(hello, cluster_id="cluster-b"))
    assert rejection is not None
    reply = one.handshake.reply(rejection)
    assert not reply.accepted
    assert reply.reason == rejection.text
    assert reply.refusal == "other-cluster"
    assert one.handshake.reply(None).accepted
    reported = Party(TWO, cluster_id="cluster-b").handshake.check_reply(ONE, reply)
    assert reported is not None
    assert reported.text == f"peer {ONE} refuses this node: {rejection.text}"


def test_an_unknown_rejection_kind_still_rejects(one: Party) -> None:
    reply = Party(TWO).answer(one.hello(TWO))
    later = msgspec.structs.replace(reply, accepted=False, refusal="bad-hair-day", reason="hm")
    rejection = one.handshake.check_reply(TWO, later)
    assert rejection is not None
    assert rejection.text == f"peer {TWO} refuses this node: hm"


def test_text_from_the_wire_is_bounded_and_printable(one: Party, hello: Hello) -> None:
    assert shown("a\nb\x1b[31m") == "a?b?[31m"
    assert shown("x" * 300) == "x" * 200 + "…"
    long = "l" * 10_000
    for changes in (
        {"cluster_id": "c" * 10_000 + "\n", "members": ("m\n" * 10_000,), "node_id": "n\n" * 9999},
        {"sender_address": long, "member": NodeId(long)},
        {"sender_address": "a\nb:1", "member": NodeId("a\nb:1")},
        {"receiver_address": long},
        {"receiver_member": NodeId(f"{long}\n")},
        {"executed_commands_key": f"{long}\n"},
        {"uid": ""},
    ):
        rejection = one.check(msgspec.structs.replace(hello, **changes))
        assert rejection is not None
        assert rejection.text.isprintable()
        assert len(rejection.text) < 1500


def test_a_release_without_the_clusters_format_is_rejected() -> None:
    """The receiver checks it, the caller checks it, and open streams are checked again."""
    one, old = Party(ONE, level_max=NEWEST_LEVEL + 1), Party(TWO)
    hello = old.hello(ONE)
    assert one.check(hello) is None
    assert dial(one, old) is None
    one.own_node.format_level = NEWEST_LEVEL + 1
    rejection = one.check(hello)
    assert kind_of(rejection) == RejectionKind.PROTOCOL_VERSION, "which the first release heeds"
    assert rejection is not None
    assert f"up to {NEWEST_LEVEL}, but the cluster uses level {NEWEST_LEVEL + 1}" in rejection.text
    assert kind_of(dial(one, old)) == RejectionKind.PROTOCOL_VERSION
    assert one.handshake.recheck(hello) is not None


# --- Preventing a second cluster ------------------------------------------------------------------

RESCUED = NodeId(f"{ONE}#18")


def recovered_node() -> Party:
    """Return node 1 after `kvorum recover`."""
    return Party(
        RESCUED,
        (RESCUED,),
        index=0x18,
        commit=0x19,
        cluster_id="cluster-new",
        uids={RESCUED: "uid-1"},
        voters=[RESCUED],
    )


def emptied(member: NodeId) -> Party:
    """Return an emptied node that still has the old cluster's settings."""
    return Party(member, FIRST, has_empty_log=True, uid=f"uid-new-{member}")


def dial_result(one: Party, caller: Party) -> str | None:
    """Return the result of dialling the initial member at the address of ``one``."""
    return kind_of(caller.handshake.check_reply(ONE, one.answer(caller.hello(ONE))))


def test_emptied_nodes_form_no_cluster_beside_a_recovered_one() -> None:
    """They would be a majority of the three initial members, under the old cluster id."""
    two, three = emptied(TWO), emptied(THREE)
    for each in (two, three):
        assert dial_result(recovered_node(), each) == RejectionKind.OTHER_CLUSTER
    rejection = dial(two, three)
    assert rejection is not None
    assert rejection.kind == RejectionKind.DISOWNED
    assert "already belongs to cluster cluster-new" in rejection.text
    assert f"run `kvorum member add {THREE}`" in rejection.text


def test_an_excluded_node_rejects_other_empty_nodes() -> None:
    two, three = emptied(TWO), emptied(THREE)
    dial_result(recovered_node(), two)
    assert kind_of(dial(three, two)) == RejectionKind.DISOWNED
    assert not three.known.exclusion, "it may reach others, and has heard nothing of itself"


def test_nodes_started_before_being_added_form_no_cluster() -> None:
    one = Party(ONE, (ONE,), commit=9, cluster_id="cluster-of-one", uids={ONE: "uid-1"})
    two, three = emptied(TWO), emptied(THREE)
    assert dial_result(one, two) == dial_result(one, three) == RejectionKind.OTHER_CLUSTER
    assert kind_of(dial(two, three)) == RejectionKind.DISOWNED


def test_a_joining_node_defers_other_joining_nodes() -> None:
    """Both were added, but the other one does not know yet."""
    two = Party(NodeId(f"{TWO}#5"), founders=(), is_loaded=False, has_empty_log=True)
    three = Party(THREE, has_empty_log=True, cluster_id="cluster-b")
    assert kind_of(dial(three, two)) == RejectionKind.NOT_READY
    assert three.own_node.refused == []


def test_excluded_nodes_join_once_added() -> None:
    one, two, added = recovered_node(), emptied(TWO), NodeId(f"{TWO}#1a")
    dial_result(one, two)
    one.known.set(Index(0x1A), (RESCUED, added))
    one.own_node.commit = 0x1A
    assert dial_result(one, two) == RejectionKind.ASSIGNED
    assert two.own_node.assigned == [Assignment(added, "cluster-new")]


def test_a_node_left_out_of_a_restore_must_be_removed_first() -> None:
    """Its address is a member's already, so `kvorum member add` alone would be refused."""
    uids = {ONE: "uid-1", TWO: "uid-2"}
    one = Party(ONE, FIRST, commit=9, cluster_id="cluster-restored", uids=uids, voters=FIRST)
    three = emptied(THREE)
    rejection = three.handshake.check_reply(ONE, one.answer(three.hello(ONE)))
    assert rejection is not None
    assert rejection.kind == RejectionKind.OTHER_CLUSTER
    (reported,) = three.own_node.refused
    to_member = emptied(THREE).answer(one.hello(THREE)).reason
    for text in (rejection.text, reported, three.known.exclusion, to_member):
        assert f"run `kvorum member remove {THREE}`, then `kvorum member add {THREE}`" in text
        assert "--restore-id" not in text, "it may have acknowledged writes since the restore"
    one.known.set(Index(0xA), (ONE, TWO))
    one.known.set(Index(0xB), (ONE, TWO, NodeId(f"{THREE}#b")))
    one.own_node.commit = 0xB
    assert dial_result(one, three) == RejectionKind.ASSIGNED


def test_callers_reveal_lost_disks_to_initial_members() -> None:
    """They know only each other, while the surviving majority was added later."""
    founders, one_18, three_9 = (ONE, TWO), NodeId(f"{ONE}#18"), NodeId(f"{THREE}#9")
    later = (TWO, three_9, one_18)
    three = Party(three_9, later, index=0x18, commit=0x20, uids={one_18: "uid-1", TWO: "uid-2"})
    one, two = (Party(each, founders, has_empty_log=True, uid="uid-new") for each in founders)
    reply = one.answer(three.hello(one_18))
    assert reply.refusal == RejectionKind.WRONG_RECEIVER
    assert f"expects its member {one_18} here" in one.known.exclusion
    assert one.own_node.is_excluded, "it does not even elect itself"
    assert kind_of(dial(two, one)) == RejectionKind.DISOWNED


def test_a_node_resumes_if_its_new_id_is_never_committed() -> None:
    """Its removal was rolled back, so a member with data accepts it under its old id."""
    one = Party(ONE, FIRST, has_empty_log=True)
    two = Party(TWO, (TWO, THREE, NodeId(f"{ONE}#5")), index=5, commit=3)
    one.answer(two.hello(NodeId(f"{ONE}#5")))
    assert one.known.exclusion
    assert dial(one, Party(THREE, FIRST, commit=4)) is None
    assert not one.known.exclusion
    assert not one.own_node.is_excluded


def test_a_lost_disk_remains_the_reason_for_exclusion() -> None:
    two = emptied(TWO)
    dial_result(Party(ONE, FIRST, commit=9, uids={TWO: "uid-2"}), two)
    assert "has lost its data" in two.known.exclusion
    dial_result(recovered_node(), two)
    assert "has lost its data" in two.known.exclusion


@pytest.mark.parametrize(
    ("what", "two", "other"),
    [
        ("it has a past itself", Party(TWO), Party(ONE, commit=9, cluster_id="cluster-b")),
        (
            "the other is no member either: one of them is configured wrongly",
            emptied(TWO),
            Party(ONE, (ONE, TWO), has_empty_log=True, cluster_id="cluster-b"),
        ),
        (
            "the other one was not to be a member",
            emptied(TWO),
            Party(FOUR, (FOUR,), commit=9, cluster_id="cluster-b"),
        ),
    ],
    ids=lambda value: value.replace(" ", "-") if isinstance(value, str) else "",
)
def test_an_unrelated_cluster_does_not_prevent_bootstrap(
    what: str, two: Party, other: Party
) -> None:
    assert kind_of(dial(two, other)) == RejectionKind.OTHER_CLUSTER
    assert not two.known.exclusion, what


# --- Read replicas --------------------------------------------------------------------------------

ADDED = NodeId(f"{FOUR}#9")


def member() -> Party:
    return Party(ONE, commit=8, uids={ONE: "uid-1"}, voters=FIRST)


def replica(*, asks_to_join: bool = True) -> Party:
    """Return a new read replica, whose own initial member list gives it another cluster ID."""
    return Party(
        FOUR,
        (*FIRST, FOUR),
        has_empty_log=True,
        cluster_id="cluster-of-four",
        asks_to_join=asks_to_join,
    )


def is_joining(rejection: Rejection | None) -> bool:
    """Return whether the rejection is a normal step of joining."""
    return rejection is not None and rejection.is_joining


def test_a_read_replica_is_added_by_the_peer_it_calls() -> None:
    one, four = member(), replica()
    rejection = dial(four, one)
    assert kind_of(rejection) == RejectionKind.OTHER_CLUSTER
    assert is_joining(rejection)
    assert is_joining(one.check(four.hello(ONE)))
    assert is_joining(four.check(one.hello(FOUR))), "it is called before it has its new id"
    assert set(one.own_node.asked_to_join) == {address_of(FOUR)}
    assert "is waiting for" in four.own_node.refused[-1]


def test_other_nodes_wait_for_an_operator() -> None:
    one = member()
    four = replica(asks_to_join=False)
    assert not is_joining(dial(four, one))
    assert not is_joining(one.check(four.hello(ONE)))
    assert not is_joining(four.check(one.hello(FOUR)))
    assert one.own_node.asked_to_join == []


def test_an_added_read_replica_is_not_added_again() -> None:
    one, four = member(), replica()
    one.known.set(Index(9), (*FIRST, ADDED))
    one.own_node.commit = 9
    assert kind_of(dial(four, one)) == RejectionKind.ASSIGNED
    assert one.own_node.asked_to_join == []


def test_a_replica_with_another_clusters_data_cannot_join() -> None:
    one = member()
    four = Party(FOUR, (*FIRST, FOUR), cluster_id="cluster-b", asks_to_join=True)
    rejection = dial(four, one)
    assert kind_of(rejection) == RejectionKind.OTHER_CLUSTER
    assert not is_joining(rejection)
    assert not is_joining(one.check(four.hello(ONE)))
    assert one.own_node.asked_to_join == []


@pytest.mark.parametrize("replaced", ["cluster-b", "cluster-c"])
def test_only_a_node_whose_cluster_was_replaced_starts_over(replaced: str) -> None:
    one, two = member(), Party(TWO, cluster_id="cluster-b")
    one.own_node.replaced.add(replaced)
    one.own_node.has_leader = True

    assert kind_of(dial(two, one)) == RejectionKind.OTHER_CLUSTER
    expected = Assignment(TWO, "cluster-a", discards_data=True, replaces_cluster=True)
    assert two.own_node.assigned == [expected] * (replaced == "cluster-b")


def test_a_restored_node_without_a_quorum_makes_no_node_start_over() -> None:
    one, two = member(), Party(TWO, cluster_id="cluster-b")
    one.own_node.replaced.add("cluster-b")

    assert kind_of(dial(two, one)) == RejectionKind.OTHER_CLUSTER
    assert two.own_node.assigned == []


def with_replica() -> Party:
    return Party(ONE, (*FIRST, ADDED), index=9, commit=9, uids={ONE: "uid-1", ADDED: "uid-4"})


def started_again() -> Party:
    return Party(ADDED, (*FIRST, ADDED), index=9, commit=9, asks_to_join=True)


def remove_replica(one: Party) -> None:
    one.known.set(Index(10), FIRST)
    one.own_node.commit = 10
    one.known.release(0.0)
    one.known.release(60.0)


def test_a_removed_replica_rejoins_only_after_a_restart() -> None:
    """Otherwise it could not be removed while it is running."""
    one, running = with_replica(), started_again()
    assert dial(running, one) is None
    running.own_node.has_leader = True
    remove_replica(one)
    assert kind_of(dial(running, one)) == RejectionKind.REMOVED
    assert one.own_node.asked_to_join == []
    assert kind_of(dial(started_again(), one)) == RejectionKind.REMOVED
    assert one.own_node.asked_to_join == [address_of(FOUR)]


def test_a_lagging_member_does_not_stop_a_replica_rejoining() -> None:
    one, replica = with_replica(), started_again()
    assert dial(replica, one) is None
    remove_replica(one)
    assert kind_of(dial(replica, one)) == RejectionKind.REMOVED
    assert one.own_node.asked_to_join == [address_of(FOUR)]


def test_asks_to_join_survives_the_wire() -> None:
    hello = replica().hello(ONE)
    assert hello.asks_to_join
    assert decode_hello(encode_hello(hello)) == hello
