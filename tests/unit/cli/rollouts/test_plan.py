"""Rollout planning and StatefulSet ordinals."""

import pytest
from msgspec.structs import replace

from kvorum.client.model import Member
from kvorum.raft.membership import (
    EMPTY_MEMBERSHIP,
    AddLearner,
    Change,
    Membership,
    Promote,
    Remove,
    address_of,
    apply_change,
    leave_joint,
)
from kvorum.raft.types import Index, NodeId
from kvorum.rollout.plan import (
    Abort,
    AddMember,
    Finished,
    Ordinals,
    PromoteMember,
    RemoveMember,
    Step,
    TransferLeadership,
    View,
    Wait,
    next_after,
    next_before,
    next_replica_step,
    remarks,
)
from kvorum.util.addresses import pod_of, short_name
from tests.unit.cli.rollouts.clusters import (
    ORDINALS,
    PATTERN,
    a_learner,
    a_member,
    a_view,
    silent,
    to_come,
    voters,
)

# --- Planning --------------------------------------------------------------------------------


def before(view: View, *, may_move_lead: bool = True, force: bool = False) -> Step:
    return next_before(view, may_move_lead=may_move_lead, force=force)


def brief(step: Step) -> str:
    match step:
        case TransferLeadership(seat) | RemoveMember(seat) | PromoteMember(seat):
            return f"{type(step).__name__} {seat.name}"
        case AddMember(address):
            return f"AddMember {address.partition('.')[0]}"
        case Wait(why) | Abort(why):
            return f"{type(step).__name__}: {why}"
        case Finished():
            return "Finished"


# --- Broken links ----------------------------------------------------------------------


def with_broken(view: View, *links: tuple[int, int]) -> View:
    broken = [(ORDINALS.address(source), ORDINALS.address(target)) for source, target in links]
    return replace(view, broken_links=broken)


def test_a_broken_link_between_remaining_voters_blocks_both_phases() -> None:
    view = with_broken(a_view(3, *voters(0, 1, 2)), (1, 2))
    expected = "Wait: a link between voters is broken: kv-1 cannot connect to kv-2"
    assert brief(before(view)) == brief(next_after(view)) == expected


def test_force_reports_the_link_and_keeps_a_leader_that_reaches_all() -> None:
    view = with_broken(a_view(3, *voters(0, 1, 2, leader=1)), (2, 0))
    view = replace(view, members=replace(view.members, margin=0))
    assert before(view, force=True) == Finished(
        "the pods can now be changed: 3 voters, of which 0 may fail; kv-2 cannot connect to kv-0"
    )


def test_a_broken_link_does_not_block_the_scale_down_that_disposes_of_it() -> None:
    view = with_broken(a_view(3, *voters(0, 1, 2, 3, 4)), (1, 4), (4, 1))
    assert brief(before(view)) == "RemoveMember kv-4"


@pytest.mark.parametrize(("replicas", "size"), [(3, 5), (1, 3)])
def test_a_leaving_leader_first_hands_over_to_a_voter_that_reaches_all(
    replicas: int, size: int
) -> None:
    members = silent(0), *voters(*range(1, size), leader=size - 1)
    view = with_broken(
        a_view(replicas, replace(members[0], is_leader=False), *members[1:]), (0, size - 1)
    )
    assert brief(before(view)) == "TransferLeadership kv-1"
    assert brief(next_after(view, removes=True)) == "TransferLeadership kv-1"


# --- before ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("what", "replicas", "members", "expected"),
    [
        ("nothing changes", 3, voters(0, 1, 2), "Finished"),
        ("another one leads", 3, voters(0, 1, 2, leader=2), "TransferLeadership kv-0"),
        ("more are wanted", 5, voters(0, 1, 2), "AddMember kv-3"),
        ("one of them is there", 5, [*voters(0, 1, 2), to_come(3)], "AddMember kv-4"),
        ("all are there", 5, [*voters(0, 1, 2), to_come(3), to_come(4)], "Finished"),
        ("fewer are wanted", 3, voters(0, 1, 2, 3, 4), "RemoveMember kv-4"),
        ("their leader is to go", 3, voters(0, 1, 2, 3, leader=3), "TransferLeadership kv-0"),
        ("one of those to go is down", 3, [*voters(0, 1, 2), silent(3)], "RemoveMember kv-3"),
        ("one of those that is down", 1, [*voters(0, 2), silent(1)], "RemoveMember kv-1"),
        ("a learner is to go", 3, [*voters(0, 1, 2), to_come(3)], "RemoveMember kv-3"),
        ("one is left", 1, voters(0, 1), "RemoveMember kv-1"),
        ("one alone", 1, voters(0), "Finished"),
        (
            "the first is no voter",
            3,
            [a_learner(0), *voters(1, 2, 3, leader=3)],
            "PromoteMember kv-0",
        ),
        ("two are all that is wanted", 2, voters(0, 1), "Finished"),
    ],
)
def test_next_step_before_a_rollout(
    what: str, replicas: int, members: list[Member], expected: str
) -> None:
    assert brief(before(a_view(replicas, *members))) == expected, what


def test_leadership_transfer_can_be_disabled() -> None:
    view = a_view(3, *voters(0, 1, 2, leader=2))
    assert brief(before(view, may_move_lead=False)) == "Finished"


def test_a_leader_that_is_being_removed_always_transfers() -> None:
    view = a_view(2, *voters(0, 1, 2, leader=2))
    assert brief(before(view, may_move_lead=False)) == "TransferLeadership kv-0"


@pytest.mark.parametrize(
    ("what", "member", "problem"),
    [
        ("down", silent(2), "kv-2 is not responding"),
        (
            "not heard by a new leader",
            a_member(2, match_index=0, lag=9),
            "kv-2 has not responded to the leader",
        ),
        ("behind", a_member(2, lag=1065), "kv-2 is 1,065 entries behind"),
    ],
)
def test_remaining_voters_must_be_healthy(what: str, member: Member, problem: str) -> None:
    step = before(a_view(3, *voters(0, 1), member))
    assert isinstance(step, Wait), what
    assert problem in step.why
    assert [seat.name for seat in step.pods] == ["kv-2"]
    assert not step.may_wait
    forced = before(a_view(3, *voters(0, 1), member), force=True)
    assert isinstance(forced, Finished)
    assert f"once all are healthy; {problem}" in forced.message


def test_a_voter_with_a_reported_problem_is_unhealthy() -> None:
    view = replace(
        a_view(3, *voters(0, 1, 2, leader=1)), problems={ORDINALS.address(0): "rejects requests"}
    )
    assert "kv-0 rejects requests" in brief(before(view))
    assert brief(before(view, force=True)) == "Finished", "no other voter is a better leader"
    assert brief(next_after(view)) == "Wait: kv-0 rejects requests"


def test_force_does_not_override_a_missing_majority() -> None:
    step = before(a_view(2, *voters(0), silent(1), *voters(2)), force=True)
    assert isinstance(step, Wait)
    assert "only 1 of the 2 remaining voters are healthy, which is not a majority" in step.why


def test_a_learner_that_has_not_started_does_not_block() -> None:
    assert brief(before(a_view(3, *voters(0, 1), silent(2, "learner")))) == "Finished"


def test_a_lagging_learner_is_awaited_if_no_voter_can_be_restarted() -> None:
    """After a lost disk, restarting either remaining voter would stop all writes."""
    behind = a_learner(2, lag=500)
    step = before(a_view(3, *voters(0, 1), behind))
    assert brief(step) == (
        "Wait: no voter can be restarted until there is a third; kv-2 is 500 entries behind"
    )
    assert brief(before(a_view(3, *voters(0, 1), a_learner(2)))) == "PromoteMember kv-2"
    assert brief(before(a_view(4, *voters(0, 1, 2), a_learner(3, lag=500)))) == "Finished"


def test_voters_leave_only_after_those_that_stay_can_vote() -> None:
    """Otherwise the cluster would depend on the disk of a single voter."""
    view = a_view(3, *voters(0, 3, 4), a_learner(1), a_learner(2, lag=500))
    assert brief(before(view)) == "PromoteMember kv-1"
    view = a_view(3, *voters(0, 3, 4), a_learner(1, lag=500), a_learner(2, lag=500))
    assert brief(before(view)).startswith(
        "Wait: no voter can be restarted until there is a third; kv-1"
    )
    assert brief(before(a_view(3, *voters(0), a_learner(1)))) == "AddMember kv-2"


def test_a_change_under_way_is_waited_for() -> None:
    view = a_view(3, *voters(0, 1, 2), is_joint=True)
    assert isinstance(before(view), Wait)
    assert isinstance(next_after(view), Wait)


def test_no_voter_would_be_left() -> None:
    step = before(a_view(1, a_learner(0), *voters(1, 2, leader=1)))
    assert brief(step).startswith("Abort: with 1 replicas no voter would be left; the voters are")


def test_members_elsewhere_stay() -> None:
    elsewhere = replace(a_member(9), id="vm:8001", address="vm:8001", is_leader=False)
    view = a_view(2, *voters(0, 1, 2), elsewhere)
    assert brief(before(view)) == "RemoveMember kv-2"
    assert brief(before(a_view(2, *voters(0, 1), elsewhere))) == "Finished"
    assert brief(next_after(a_view(2, *voters(0, 1), elsewhere))) == "Finished"


def test_a_pattern_that_matches_no_member_aborts() -> None:
    elsewhere = replace(a_member(0), id="vm:8001", address="vm:8001")
    for step in (before(a_view(3, elsewhere)), next_after(a_view(3, elsewhere))):
        assert brief(step).startswith("Abort: no member of this cluster has an address matching")


# --- after -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("what", "replicas", "members", "expected"),
    [
        ("all vote", 3, voters(0, 1, 2), "Finished"),
        ("whoever leads", 3, voters(0, 1, 2, leader=2), "Finished"),
        ("nobody ran it before", 4, voters(0, 1, 2), "AddMember kv-3"),
        (
            "one has caught up",
            5,
            [*voters(0, 1, 2), to_come(3), a_learner(4)],
            "PromoteMember kv-4",
        ),
        ("in order", 5, [a_learner(4), *voters(0, 1, 2), a_learner(3)], "PromoteMember kv-3"),
        ("a voter restarts", 3, [*voters(0, 1), silent(2)], "Wait: kv-2 is not responding"),
        ("one is to go", 2, [*voters(0, 1), silent(2)], "Finished"),
    ],
)
def test_next_step_after_a_rollout(
    what: str, replicas: int, members: list[Member], expected: str
) -> None:
    assert brief(next_after(a_view(replicas, *members))) == expected, what


def test_after_names_the_members_that_it_waits_for() -> None:
    step = next_after(a_view(5, *voters(0, 1, 2), silent(3, "learner"), a_learner(4, lag=1204)))
    assert brief(step) == "Wait: kv-3 is not responding; kv-4 is 1,204 entries behind"


# --- from anywhere to anywhere ---------------------------------------------------------


class Model:
    """A cluster with the real membership rules, whose nodes are healthy as soon as they run."""

    def __init__(self, replicas: int) -> None:
        self.membership = Membership(tuple(NodeId(ORDINALS.address(n)) for n in range(replicas)))
        self.leader = self.membership.voters[-1]
        self.running = {ORDINALS.address(number) for number in range(replicas)}
        self._index = 0

    def view(self, replicas: int) -> View:
        return a_view(replicas, *map(self._member, self.membership.members))

    def _member(self, node: NodeId) -> Member:
        number = ORDINALS.number(address_of(node))
        assert number is not None
        is_up = address_of(node) in self.running
        return a_member(
            number,
            "voter" if node in self.membership.voters else "learner",
            id=node,
            is_leader=node == self.leader,
            active=is_up,
            match_index=118 if is_up else 0,
        )

    def do(self, step: Step) -> None:
        match step:
            case TransferLeadership(seat):
                assert seat.member.id in self.membership.voters
                self.leader = NodeId(seat.member.id)
            case AddMember(address):
                self._change(AddLearner(address))
            case RemoveMember(seat):
                assert seat.member.id != self.leader
                self._change(Remove(NodeId(seat.member.id)))
            case PromoteMember(seat):
                self._change(Promote(NodeId(seat.member.id)))
            case _:
                raise AssertionError(f"not expected: {step}")

    def _change(self, change: Change) -> None:
        self._index += 1
        self.membership = apply_change(self.membership, change, Index(self._index))
        if self.membership.is_joint:
            self.membership = leave_joint(self.membership)
        assert self.membership != EMPTY_MEMBERSHIP


@pytest.mark.parametrize("now", range(1, 8))
@pytest.mark.parametrize("then", range(1, 8))
def test_every_size_leads_to_every_other(now: int, then: int) -> None:
    model = Model(now)
    while not isinstance(step := before(model.view(then)), Finished):
        model.do(step)
    model.running = {ORDINALS.address(number) for number in range(then)}
    while not isinstance(step := next_after(model.view(then)), Finished):
        model.do(step)
    assert model.membership.learners == ()
    addresses = sorted(map(address_of, model.membership.voters))
    assert addresses == sorted(ORDINALS.address(number) for number in range(then))
    assert address_of(model.leader) == ORDINALS.address(0)


def test_read_replicas_only_leave() -> None:
    """They join automatically and are never promoted."""
    learners = [a_learner(number) for number in range(3)]
    assert brief(next_replica_step(a_view(1, *learners))) == "RemoveMember kv-2"
    assert next_replica_step(a_view(3, *learners)) == Finished("read replicas: kv-0, kv-1, kv-2")
    assert next_replica_step(a_view(0)) == Finished("read replicas: none")


def test_read_replicas_are_not_reported_as_foreign_members() -> None:
    readers = Ordinals.of("read-{}:8001")
    reader = a_learner(9, id="read-0:8001", address="read-0:8001")
    outsider = a_learner(8, id="vm:8001", address="vm:8001")
    view = replace(a_view(3, *voters(0, 1, 2), reader, outsider), beside=readers)
    assert [note.split()[0] for note in remarks(view, removes=True)] == ["vm:8001"]


# --- Ordinals --------------------------------------------------------------------------------


@pytest.mark.parametrize("number", [0, 1, 9, 10, 99])
@pytest.mark.parametrize("pattern", [PATTERN, "localhost:91{}", "[fd00::1]:8{}", "n{}.x{}:8001"])
def test_ordinals_round_trip_through_addresses(pattern: str, number: int) -> None:
    ordinals = Ordinals.of(pattern)
    assert ordinals.number(ordinals.address(number)) == number


@pytest.mark.parametrize(
    "address",
    [
        "kv-0.kv-headless.other.svc.cluster.local:8001",
        "kv-.kv-headless.db.svc.cluster.local:8001",
        "kv-01.kv-headless.db.svc.cluster.local:8001",
        "kv-x.kv-headless.db.svc.cluster.local:8001",
        "kv-0xkv-headless.db.svc.cluster.local:8001",
        "kv-0.kv-headless.db.svc.cluster.local:80010",
        "my-kv-0.kv-headless.db.svc.cluster.local:8001",
        "kv--1.kv-headless.db.svc.cluster.local:8001",
        "kv-1234567890.kv-headless.db.svc.cluster.local:8001",
        "kv-\u0661.kv-headless.db.svc.cluster.local:8001",
        "localhost:8001",
    ],
)
def test_other_addresses_have_no_number(address: str) -> None:
    assert ORDINALS.number(address) is None


def test_a_pattern_may_have_capitals_as_members_have_none() -> None:
    ordinals = Ordinals.of("KV-{}.Headless:8001")
    assert ordinals.address(3) == "kv-3.headless:8001"
    assert ordinals.number("kv-3.headless:8001") == 3


def test_both_places_have_the_same_number() -> None:
    assert Ordinals.of("n{}.x{}:8001").number("n1.x2:8001") is None


@pytest.mark.parametrize(
    ("pattern", "why"),
    [
        ("kv-0.kv:8001", "has no {} placeholder for the node's number"),
        ("kv-{}.kv", "must end in a port"),
        ("kv {}:8001", "has no valid host name"),
        ("{}.0.0.0:8001", "is a wildcard address, which other nodes cannot connect to"),
        ("", "has no {}"),
        ("[fd00::{}]:8001", "has a placeholder in an IPv6 address"),
    ],
)
def test_an_invalid_pattern_is_rejected(pattern: str, why: str) -> None:
    with pytest.raises(ValueError, match=why):
        Ordinals.of(pattern)


def test_the_pod_of_an_address() -> None:
    assert pod_of(ORDINALS.address(2)) == ("kv-2", "db")
    assert short_name(ORDINALS.address(2)) == "kv-2"
    for other in ("localhost:8001", "127.0.0.1:8001", "[::1]:8001", "a.b.c.d:8001"):
        assert pod_of(other) is None
        assert short_name(other) == other
