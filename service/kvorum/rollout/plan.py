"""The planning of rollouts: pure functions from the leader's current view to the next step.

No state is kept between steps, so an interrupted rollout resumes when it is run again, and
concurrent changes are taken into account.
"""

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec import Struct

from kvorum.client.model import Member, Members
from kvorum.mvcc.format_level import COMMON_LEVEL, NEWEST_LEVEL
from kvorum.schemas.conventions import explain_old_peers
from kvorum.schemas.health_issues import LAG_MAX
from kvorum.util.addresses import canonical_address, is_wildcard, pod_of, short_name, split_address
from kvorum.util.text import counted_voters

# --- StatefulSet ordinals --------------------------------------------------------------------

PLACEHOLDER = "{}"
REPLICAS_MAX = 99
"""The largest replica count. A larger one is assumed to be a mistake."""


class Ordinals(Struct, frozen=True):
    """A mapping between ordinals and peer addresses: each ``{}`` in ``pattern`` is the ordinal."""

    pattern: str

    @classmethod
    def of(cls, pattern: str) -> Ordinals:
        """Parse a peer address pattern with ``{}`` for the ordinal. Raise ValueError if invalid."""
        if PLACEHOLDER not in pattern:
            raise ValueError(f"{pattern!r} has no {PLACEHOLDER} placeholder for the node's number")
        if PLACEHOLDER in pattern.partition("[")[2].partition("]")[0]:
            raise ValueError(
                f"{pattern!r} has a placeholder in an IPv6 address, which has no unique spelling"
            )
        host, _ = split_address(pattern.replace(PLACEHOLDER, "0"))
        if is_wildcard(host):
            raise ValueError(
                f"{pattern!r} is a wildcard address, which other nodes cannot connect to"
            )
        return cls(pattern)

    def address(self, number: int) -> str:
        """Return the canonical peer address of a node."""
        return canonical_address(self.pattern.replace(PLACEHOLDER, str(number)))

    def number(self, address: str) -> int | None:
        """Return the ordinal of an address, or None if it does not match the pattern."""
        before, *places = map(re.escape, self.pattern.split(PLACEHOLDER))
        first, *others = places
        again = "".join(rf"\1{part}" for part in others)
        found = re.fullmatch(rf"{before}(0|[1-9]\d{{0,8}}){first}{again}", address, re.IGNORECASE)
        if found is None or self.address(int(found[1])) != address:
            return None
        return int(found[1])


# --- The leader's view of the cluster --------------------------------------------------------


class Replica(Struct, frozen=True):
    """A member and its ordinal, which is None if it is not part of the StatefulSet.

    ``reported_problem`` is the problem that the member reports about itself, if any.
    """

    number: int | None
    member: Member
    reported_problem: str = ""

    @property
    def is_voter(self) -> bool:
        return self.member.role == "voter"

    @property
    def is_running(self) -> bool:
        """A new leader initially marks every member as active, so a match index is required too."""
        return bool(self.member.active and self.member.match_index)

    @property
    def is_healthy(self) -> bool:
        return self.is_running and not self.reported_problem and (self.member.lag or 0) <= LAG_MAX

    @property
    def name(self) -> str:
        """The pod name or address, for messages."""
        return short_name(self.member.address)

    @property
    def problem(self) -> str:
        """A description of why the member is unhealthy."""
        member = self.member
        if not member.active:
            return f"{self.name} is not responding"
        if not member.match_index:
            return f"{self.name} has not responded to the leader yet"
        if self.reported_problem:
            return f"{self.name} {self.reported_problem}"
        return f"{self.name} is {member.lag:,} entries behind"


class Reported(NamedTuple):
    """The details that the cluster status adds to the member list. See :class:`View`."""

    problems: Mapping[str, str] = {}
    format_level: int = 0
    broken_links: Sequence[tuple[str, str]] = ()
    too_old: Sequence[str] = ()


class View(Struct, frozen=True):
    """The leader's member list, combined with the desired number of replicas.

    ``beside`` is the other set of nodes in the rollout (voters or read replicas). ``problems`` maps
    member IDs to self-reported problems. ``broken_links`` has the pairs of running voters in which
    the first cannot connect to the second, by ID. ``too_old`` names the members that cannot be
    peers of this release.
    """

    ordinals: Ordinals
    replicas: int
    members: Members
    beside: Ordinals | None = None
    problems: Mapping[str, str] = {}
    format_level: int = 0
    broken_links: Sequence[tuple[str, str]] = ()
    too_old: Sequence[str] = ()

    @property
    def nodes(self) -> Sequence[Replica]:
        return [
            Replica(self.ordinals.number(member.address), member, self.problems.get(member.id, ""))
            for member in self.members.members
        ]

    def leaves(self, replica: Replica) -> bool:
        """Return whether a member's pod will be removed by the scale-down."""
        return replica.number is not None and replica.number >= self.replicas

    @property
    def staying(self) -> Sequence[Replica]:
        """The members that the scale-down keeps, by ordinal, then those outside the StatefulSet."""
        stay = [replica for replica in self.nodes if not self.leaves(replica)]
        return sorted(stay, key=lambda s: self.replicas if s.number is None else s.number)

    @property
    def leaving(self) -> Sequence[Replica]:
        """The members to remove, highest ordinal first."""
        leave = [replica for replica in self.nodes if self.leaves(replica)]
        return sorted(leave, key=lambda s: s.number or 0, reverse=True)

    @property
    def wanted(self) -> Sequence[Replica]:
        """The members that belong to the StatefulSet and are kept by the scale-down."""
        return [replica for replica in self.staying if replica.number is not None]

    @property
    def lasting_broken_links(self) -> Sequence[tuple[Replica, Replica]]:
        """The broken links that the scale-down does not dispose of."""
        staying = {replica.member.id: replica for replica in self.staying}
        return [
            (staying[source], staying[target])
            for source, target in self.broken_links
            if source in staying and target in staying
        ]

    def reaches_all_staying(self, replica: Replica) -> bool:
        """Return whether a voter has working links to all voters that the scale-down keeps."""
        pairs = [(replica.member.id, other.member.id) for other in self.staying]
        return not any(
            pair in self.broken_links or pair[::-1] in self.broken_links for pair in pairs
        )

    @property
    def missing(self) -> Sequence[str]:
        """The addresses of the desired nodes that are not members yet, by ordinal."""
        here = {replica.number for replica in self.wanted}
        return [self.ordinals.address(n) for n in range(self.replicas) if n not in here]


# --- Steps -----------------------------------------------------------------------------------


class TransferLeadership(Struct, frozen=True):
    replica: Replica


class RemoveMember(Struct, frozen=True):
    replica: Replica


class AddMember(Struct, frozen=True):
    address: str


class PromoteMember(Struct, frozen=True):
    replica: Replica


class Wait(Struct, frozen=True):
    """A step that polls again shortly. If ``may_wait``, it may repeat until the timeout."""

    why: str
    pods: tuple[Replica, ...] = ()  # the members being waited for
    may_wait: bool = True


class Abort(Struct, frozen=True):
    """A step that aborts an unsafe rollout. ``why`` gives the reason and what to do."""

    why: str


class Finished(Struct, frozen=True):
    message: str


type Step = TransferLeadership | RemoveMember | AddMember | PromoteMember | Wait | Abort | Finished


_SAFE_VOTERS = 3
"""The fewest voters with which writes continue while one of them restarts."""


def next_before(view: View, *, may_move_lead: bool, force: bool, is_hook: bool = False) -> Step:
    """Return the next step before pods change: check health, move leadership, remove, add."""
    return (
        _unreadable_format(view)
        or (_unfit_for_rolling_upgrade(view) if is_hook else None)
        or _blocking_step(view)
        or _leaving_leader_cuts_off(view)
        or (None if force else _disconnected(view, may_wait=False))
        or _unhealthy(view, force=force)
        or _unfinished(view)
        or _leading(view, may_move_lead=may_move_lead)
        or _next_membership_step(view)
        or Finished(
            f"the pods can now be changed: {voters_of(view.members)}{_ignored_problems(view)}"
        )
    )


def next_after(view: View, *, removes: bool = False) -> Step:
    """Return the next step after pods have changed: add missing nodes and promote learners.

    With ``removes``, it first removes surplus members, in case no earlier step could.
    """
    if untouchable := _blocking_step(view):
        return untouchable
    if removes and view.leaving:
        return _leaving_leader_cuts_off(view) or _unhealthy(view, force=True) or _removal(view)
    if view.missing:
        return AddMember(view.missing[0])
    for replica in view.wanted:
        if not replica.is_voter and replica.is_healthy:
            return PromoteMember(replica)
    unhealthy = [replica for replica in view.wanted if not replica.is_healthy]
    return (
        _disconnected(view, may_wait=True)
        or (_wait_for(unhealthy) if unhealthy else None)
        or Finished(
            f"all {view.replicas} nodes are voters and have caught up: {voters_of(view.members)}"
        )
    )


def next_addition(view: View) -> Step:
    """Return the next step that adds a missing node. It does not depend on the members' health."""
    if not view.missing:
        return Finished(f"all {view.replicas} nodes are members")
    return _blocking_step(view) or AddMember(view.missing[0])


def next_replica_step(view: View) -> Step:
    """Return the next rollout step for read replicas: remove a surplus one, or finish.

    Read replicas join automatically, so none is added.
    """
    if view.leaving:
        return RemoveMember(view.leaving[0])
    names = ", ".join(replica.name for replica in view.wanted)
    return Finished(f"read replicas: {names or 'none'}")


def _unreadable_format(view: View) -> Abort | None:
    """Return an Abort step if this release cannot read the cluster's data format, else None.

    Helm hooks run the image that the pods are about to get, so this checks the new release.
    """
    if view.format_level <= NEWEST_LEVEL:
        return None
    return Abort(
        f"the cluster uses format level {view.format_level}, but this release only reads "
        f"levels up to {NEWEST_LEVEL}, so its nodes would not start. Do not skip the hooks. Use "
        "a release that reads this format, or restore a backup from before the upgrade"
    )


def _unfit_for_rolling_upgrade(view: View) -> Abort | None:
    """Return an Abort step if the first pod with this release could not work with the others."""
    if view.replicas == 1:
        return None
    if view.too_old:
        return Abort(
            f"{explain_old_peers(view.too_old, 'this release')}. Nothing was changed. To upgrade "
            "all pods at once, run `helm upgrade --no-hooks` without `--wait`, and then delete "
            "the pods"
        )
    if view.format_level < COMMON_LEVEL:
        return Abort(
            f"the cluster uses format level {view.format_level}, but this release writes only "
            f"level {COMMON_LEVEL}. Nothing was changed. The leader raises the level once all "
            "members are running, so start or remove those that `kvorum status` lists as down, "
            "and upgrade again"
        )
    return None


def _blocking_step(view: View) -> Step | None:
    """Return Wait during a membership change, or Abort if no member matches --members, or None."""
    if any(replica.number is not None for replica in view.nodes):
        return Wait("a membership change is in progress") if view.members.is_joint else None
    there = ", ".join(replica.member.address for replica in view.nodes)
    return Abort(
        f"no member of this cluster has an address matching {view.ordinals.pattern!r}; the "
        f"members are at {there}. Nothing was changed. Check --members and --endpoint"
    )


def _leaving_leader_cuts_off(view: View) -> Step | None:
    """Return a step that moves leadership if a leaving leader cuts off a voter that stays.

    That voter is unhealthy only until another one leads, so it must not block the scale-down.
    """
    leader = next((node for node in view.leaving if node.member.is_leader), None)
    if leader is None or view.reaches_all_staying(leader):
        return None
    for node in (*view.staying, *view.leaving):
        if node.is_voter and node.is_healthy and view.reaches_all_staying(node):
            return TransferLeadership(node)
    return None


def _disconnected(view: View, *, may_wait: bool) -> Wait | None:
    """Return a step that blocks the rollout if a link between remaining voters is broken."""
    if not view.lasting_broken_links:
        return None
    pods = {node.member.id: node for link in view.lasting_broken_links for node in link}
    why = f"a link between voters is broken: {'; '.join(_link_problems(view))}"
    return Wait(why, tuple(pods.values()), may_wait=may_wait)


def _link_problems(view: View) -> list[str]:
    return [
        f"{source.name} cannot connect to {target.name}"
        for source, target in view.lasting_broken_links
    ]


def _unhealthy(view: View, *, force: bool) -> Step | None:
    """Return a step that blocks the rollout if a voter that is to stay is unhealthy, else None.

    With ``force``, a healthy majority is enough. If no voter would stay, the step is Abort.
    """
    voters = [replica for replica in view.staying if replica.is_voter]
    if not voters:
        return Abort(
            f"with {view.replicas} replicas no voter would be left; the voters are "
            f"{', '.join(replica.name for replica in view.leaving if replica.is_voter)}. First "
            "run `kvorum rollout after` with the current number of replicas"
        )
    unhealthy = [replica for replica in voters if not replica.is_healthy]
    healthy = len(voters) - len(unhealthy)
    if not unhealthy or (force and healthy > len(voters) // 2):
        return None
    message = "a remaining voter is unhealthy: "
    if force:
        message = (
            f"only {healthy} of the {len(voters)} remaining voters are healthy, which is not a "
            "majority: "
        )
    return _wait_for(unhealthy, message, may_wait=False)


def _ignored_problems(view: View) -> str:
    """Return a summary suffix that lists the problems that --force has ignored."""
    unhealthy = [node.problem for node in view.staying if node.is_voter and not node.is_healthy]
    problems = "; ".join([*unhealthy, *_link_problems(view)])
    if not problems:
        return ""
    condition = ", once all are healthy" if view.members.margin is None else ""
    return f"{condition}; {problems}"


def _unfinished(view: View) -> Step | None:
    """Promote or wait for a running learner if too few voters remain to restart one safely.

    This applies when three or more replicas are wanted but only two vote, as after a lost disk or
    an interrupted rollout. It also applies when one voter remains and others are leaving, which
    would remove copies of the data. Learners whose pods are not running are left to `rollout
    after`.
    """
    voters = sum(replica.is_voter for replica in view.staying)
    is_alone = not any(replica.is_voter for replica in view.leaving) and voters == 1
    learners = [replica for replica in view.wanted if not replica.is_voter and replica.is_running]
    if is_alone or not voters < _SAFE_VOTERS <= view.replicas or not learners:
        return None
    if ready := next((replica for replica in learners if replica.is_healthy), None):
        return PromoteMember(ready)
    return _wait_for(learners, "no voter can be restarted until there is a third; ")


def _wait_for(nodes: Sequence[Replica], message: str = "", *, may_wait: bool = True) -> Wait:
    problems = "; ".join(replica.problem for replica in nodes)
    return Wait(message + problems, tuple(nodes), may_wait=may_wait)


def _leading(view: View, *, may_move_lead: bool) -> Step | None:
    """Return a step that makes the healthy voter with the lowest ordinal the leader, if needed.

    Kubernetes restarts that pod last. A voter with a broken link would cut off another one.
    """
    healthy = [node for node in view.staying if node.is_voter and node.is_healthy]
    first = next(filter(view.reaches_all_staying, healthy), None)
    leader = next((node for node in view.nodes if node.member.is_leader), None)
    if first is None or leader is None or leader == first:
        return None
    return TransferLeadership(first) if may_move_lead or view.leaves(leader) else None


def _next_membership_step(view: View) -> Step | None:
    if view.leaving:
        return _removal(view)
    return AddMember(view.missing[0]) if view.missing else None


def _removal(view: View) -> RemoveMember:
    """Remove failed members first, because they count toward the quorum."""
    return RemoveMember(next((s for s in view.leaving if not s.is_healthy), view.leaving[0]))


# --- Messages --------------------------------------------------------------------------------

_PODS_SHOWN_MAX = 3


def voters_of(members: Members) -> str:
    """Describe the number of voters and how many of them can fail."""
    return counted_voters(sum(member.role == "voter" for member in members.members), members.margin)


def beginning(view: View, noun: str) -> str:
    """Describe the desired replica count and the current members, by ordinal."""
    nodes = [*view.wanted, *reversed(view.leaving)]
    members = ", ".join(_described(replica) for replica in nodes)
    return f"desired {noun}: {view.replicas}; members: {members or 'none'}"


def _described(replica: Replica) -> str:
    if replica.member.is_leader:
        return f"{replica.name} (leader)"
    return replica.name if replica.is_voter else f"{replica.name} ({replica.member.role})"


def remarks(view: View, *, removes: bool) -> Sequence[str]:
    """Return notes about members that the rollout leaves unchanged, which may be unexpected."""
    notes = [
        f"{replica.member.id} does not match the address pattern and is left unchanged"
        for replica in view.nodes
        if replica.number is None
        and (view.beside is None or view.beside.number(replica.member.address) is None)
    ]
    if not removes:
        notes += [
            f"{replica.name} is still a member, beyond {view.replicas} replicas; run "
            "`kvorum rollout before` to remove it"
            for replica in view.leaving
        ]
    return notes


def kubectl_hints(nodes: Sequence[Replica]) -> str:
    """Return kubectl commands for diagnosing the members' pods, or "" outside Kubernetes."""
    pods = [pod for replica in nodes if (pod := pod_of(replica.member.address)) is not None]
    if not pods:
        return ""
    namespace = pods[0][1]
    lines = [f"kubectl -n {namespace} get pods -o wide"]
    for name, _ in pods[:_PODS_SHOWN_MAX]:
        lines += [f"kubectl -n {namespace} {verb} {name}" for verb in ("describe pod", "logs")]
    return "\n".join(["To investigate, run:", *(f"  {line}" for line in lines)])
