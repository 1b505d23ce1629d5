"""The planning of rollouts: pure functions from the leader's current view to the next step.

No state is kept between steps, so an interrupted rollout resumes when it is run again, and
concurrent changes are taken into account.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec import Struct

from kvorum.addresses import canonical_address, is_wildcard, split_address
from kvorum.cli.members import voters_of
from kvorum.client.model import Member, Members
from kvorum.mvcc.format_level import NEWEST_LEVEL

# --- StatefulSet ordinals --------------------------------------------------------------------

PLACE = "{}"
REPLICAS_MAX = 99
"""The largest replica count. A larger one is assumed to be a mistake."""


class Ordinals(Struct, frozen=True):
    """A mapping between ordinals and peer addresses: each ``{}`` in ``pattern`` is the ordinal."""

    pattern: str

    @classmethod
    def of(cls, pattern: str) -> "Ordinals":
        """Validate a pattern. Raise ValueError with a message for the user."""
        if PLACE not in pattern:
            raise ValueError(f"{pattern!r} has no {PLACE} placeholder for the node's number")
        if PLACE in pattern.partition("[")[2].partition("]")[0]:
            raise ValueError(
                f"{pattern!r} has a placeholder in an IPv6 address, which has no unique spelling"
            )
        host, _ = split_address(pattern.replace(PLACE, "0"))
        if is_wildcard(host):
            raise ValueError(
                f"{pattern!r} is a wildcard address, which other nodes cannot connect to"
            )
        return cls(pattern)

    def address(self, number: int) -> str:
        """Return the canonical peer address of a node."""
        return canonical_address(self.pattern.replace(PLACE, str(number)))

    def number(self, address: str) -> int | None:
        """Return the ordinal of an address, or None if it does not match the pattern."""
        before, *places = map(re.escape, self.pattern.split(PLACE))
        first, *others = places
        again = "".join(rf"\1{part}" for part in others)
        found = re.fullmatch(rf"{before}(0|[1-9]\d{{0,8}}){first}{again}", address, re.IGNORECASE)
        if found is None or self.address(int(found[1])) != address:
            return None
        return int(found[1])


def pod_of(address: str) -> tuple[str, str] | None:
    """Return the pod name and namespace of an address, or None if it is not a pod's DNS name."""
    pod, _, rest = split_address(address)[0].partition(".")
    labels = rest.split(".")
    if len(labels) < 3 or labels[2] != "svc":
        return None
    return pod, labels[1]


def short_name(address: str) -> str:
    """Return the pod name of an address, or the address itself outside Kubernetes."""
    pod = pod_of(address)
    return address if pod is None else pod[0]


# --- The leader's view of the cluster --------------------------------------------------------

LAG_MAX = 64
"""The lag, in entries, above which a node is unhealthy. It also fails its readiness probe."""


class Seat(Struct, frozen=True):
    """A member and its ordinal, which is None if it is not part of the StatefulSet.

    ``trouble`` is the problem that the member reports about itself, if any.
    """

    number: int | None
    member: Member
    trouble: str = ""

    @property
    def is_voter(self) -> bool:
        return self.member.role == "voter"

    @property
    def is_well(self) -> bool:
        """Whether the member responds, serves requests and has caught up.

        A new leader initially marks every member as active, so a match index is required too.
        """
        member = self.member
        is_heard = bool(member.active and member.match_index)
        return is_heard and not self.trouble and (member.lag or 0) <= LAG_MAX

    @property
    def name(self) -> str:
        """The pod name or address, for messages."""
        return short_name(self.member.address)

    @property
    def ailment(self) -> str:
        """A description of why the member is unhealthy."""
        member = self.member
        if not member.active:
            return f"{self.name} is not responding"
        if not member.match_index:
            return f"{self.name} has not responded to the leader yet"
        if self.trouble:
            return f"{self.name} {self.trouble}"
        return f"{self.name} is {member.lag:,} entries behind"


class View(Struct, frozen=True):
    """The leader's member list, combined with the desired number of replicas.

    ``beside`` is the other set of nodes in the rollout (voters or read replicas). ``troubles`` maps
    member IDs to self-reported problems.
    """

    ordinals: Ordinals
    replicas: int
    answer: Members
    beside: Ordinals | None = None
    troubles: Mapping[str, str] = {}
    format_level: int = 0

    @property
    def seats(self) -> Sequence[Seat]:
        return [
            Seat(self.ordinals.number(member.address), member, self.troubles.get(member.id, ""))
            for member in self.answer.members
        ]

    @property
    def leader(self) -> Seat | None:
        return next((seat for seat in self.seats if seat.member.is_leader), None)

    def leaves(self, seat: Seat) -> bool:
        """Return whether a member's pod will be removed by the scale-down."""
        return seat.number is not None and seat.number >= self.replicas

    @property
    def staying(self) -> Sequence[Seat]:
        """The members that remain, by ordinal, followed by those outside the StatefulSet."""
        stay = [seat for seat in self.seats if not self.leaves(seat)]
        return sorted(stay, key=lambda s: self.replicas if s.number is None else s.number)

    @property
    def leaving(self) -> Sequence[Seat]:
        """The members to remove, highest ordinal first."""
        leave = [seat for seat in self.seats if self.leaves(seat)]
        return sorted(leave, key=lambda s: s.number or 0, reverse=True)

    @property
    def foreign(self) -> Sequence[Seat]:
        beside = self.beside
        return [
            seat
            for seat in self.seats
            if seat.number is None
            and (beside is None or beside.number(seat.member.address) is None)
        ]

    @property
    def wanted(self) -> Sequence[Seat]:
        """The remaining members that belong to the StatefulSet."""
        return [seat for seat in self.staying if seat.number is not None]

    @property
    def missing(self) -> Sequence[str]:
        """The addresses of the desired nodes that are not members yet, by ordinal."""
        here = {seat.number for seat in self.wanted}
        return [self.ordinals.address(n) for n in range(self.replicas) if n not in here]


# --- Steps -----------------------------------------------------------------------------------


class Lead(Struct, frozen=True):
    """A step that transfers leadership to a voter."""

    seat: Seat


class RemoveMember(Struct, frozen=True):
    seat: Seat


class AddMember(Struct, frozen=True):
    address: str


class LetVote(Struct, frozen=True):
    """A step that promotes a learner to a voter."""

    seat: Seat


class Wait(Struct, frozen=True):
    """A step that polls again shortly. If ``is_patient``, it may repeat until the timeout."""

    why: str
    pods: tuple[Seat, ...] = ()  # the members being waited for
    is_patient: bool = True


class Refuse(Struct, frozen=True):
    """A step that aborts an unsafe rollout. ``why`` gives the reason and what to do."""

    why: str


class Finished(Struct, frozen=True):
    told: str


Step = Lead | RemoveMember | AddMember | LetVote | Wait | Refuse | Finished


_SAFE_VOTERS = 3
"""The fewest voters with which writes continue while one of them restarts."""


def next_before(view: View, *, may_move_lead: bool, force: bool) -> Step:
    """Return the next step before pods change: check health, move leadership, remove, add."""
    return (
        _unreadable_format(view)
        or _untouchable(view)
        or _unwell(view, force=force)
        or _unfinished(view)
        or _leading(view, may_move_lead=may_move_lead)
        or _leave_and_come(view)
        or Finished(f"the pods can now be changed: {voters_of(view.answer)}{_not_well(view)}")
    )


def next_after(view: View) -> Step:
    """Return the next step after pods have changed: add missing nodes and promote learners."""
    if untouchable := _untouchable(view):
        return untouchable
    if view.missing:
        return AddMember(view.missing[0])
    learners = [seat for seat in view.wanted if not seat.is_voter]
    ready = next((seat for seat in learners if seat.is_well), None)
    if ready is not None:
        return LetVote(ready)
    unwell = [seat for seat in view.wanted if not (seat.is_voter and seat.is_well)]
    if unwell:
        return _wait_for(unwell)
    return Finished(
        f"all {view.replicas} nodes are voters and have caught up: {voters_of(view.answer)}"
    )


def next_of_readers(view: View) -> Step:
    """Return the next step for read replicas. They join by themselves, so this only removes."""
    if view.leaving:
        return RemoveMember(view.leaving[0])
    return Finished(f"read replicas: {', '.join(seat.name for seat in view.wanted) or 'none'}")


def _unreadable_format(view: View) -> Refuse | None:
    """Helm hooks run the image that the pods are about to get, so check this program's formats."""
    if view.format_level <= NEWEST_LEVEL:
        return None
    return Refuse(
        f"the cluster uses format version {view.format_level}, but this release only reads "
        f"versions up to {NEWEST_LEVEL}, so its nodes would not start. Do not skip the hooks. Use "
        "a release that reads this format, or restore a backup from before the upgrade"
    )


def _untouchable(view: View) -> Step | None:
    """Return a step if no change is possible: no member matches, or a change is in progress."""
    if any(seat.number is not None for seat in view.seats):
        return Wait("a membership change is in progress") if view.answer.is_joint else None
    there = ", ".join(seat.member.address for seat in view.seats)
    return Refuse(
        f"no member of this cluster has an address matching {view.ordinals.pattern!r}; the "
        f"members are at {there}. Nothing was changed. Check --members and --endpoint"
    )


def _unwell(view: View, *, force: bool) -> Step | None:
    """Return a step unless all remaining voters, or with ``force`` a majority, are healthy."""
    voters = [seat for seat in view.staying if seat.is_voter]
    if not voters:
        return Refuse(
            f"with {view.replicas} replicas no voter would be left; the voters are "
            f"{', '.join(seat.name for seat in view.leaving if seat.is_voter)}. First run `kvorum "
            "rollout after` with the current number of replicas"
        )
    ailing = [seat for seat in voters if not seat.is_well]
    well = len(voters) - len(ailing)
    if not ailing or (force and well > len(voters) // 2):
        return None
    told = "a remaining voter is unhealthy: "
    if force:
        told = (
            f"only {well} of the {len(voters)} remaining voters are healthy, which is not a "
            "majority: "
        )
    return _wait_for(ailing, told, is_patient=False)


def _not_well(view: View) -> str:
    """Return a summary suffix that lists the unhealthy voters that --force has ignored."""
    ailing = [seat.ailment for seat in view.staying if seat.is_voter and not seat.is_well]
    return (f", once all are healthy; {'; '.join(ailing)}") if ailing else ""


def _unfinished(view: View) -> Step | None:
    """Promote or wait for a running learner if too few voters remain to restart one safely.

    This applies when three or more replicas are wanted but only two vote, as after a lost disk or
    an interrupted rollout. It also applies when one voter remains and others are leaving, which
    would remove copies of the data. Learners whose pods are not running are left to `rollout
    after`.
    """
    voters = sum(seat.is_voter for seat in view.staying)
    is_alone = not any(seat.is_voter for seat in view.leaving) and voters == 1
    learners = [seat for seat in view.wanted if not seat.is_voter and _runs(seat)]
    if is_alone or not voters < _SAFE_VOTERS <= view.replicas or not learners:
        return None
    ready = next((seat for seat in learners if seat.is_well), None)
    if ready is not None:
        return LetVote(ready)
    return _wait_for(learners, "no voter can be restarted until there is a third; ")


def _wait_for(seats: Sequence[Seat], told: str = "", *, is_patient: bool = True) -> Wait:
    ailments = "; ".join(seat.ailment for seat in seats)
    return Wait(told + ailments, tuple(seats), is_patient=is_patient)


def _runs(seat: Seat) -> bool:
    return bool(seat.member.active and seat.member.match_index)


def _leading(view: View, *, may_move_lead: bool) -> Step | None:
    """Return a step that moves leadership to the lowest healthy voter, which restarts last."""
    first = next((seat for seat in view.staying if seat.is_voter and seat.is_well), None)
    leader = view.leader
    if first is None or leader is None or leader == first:
        return None
    return Lead(first) if may_move_lead or view.leaves(leader) else None


def _leave_and_come(view: View) -> Step | None:
    if view.leaving:  # remove failed members first, because they count toward the quorum
        return RemoveMember(next((s for s in view.leaving if not s.is_well), view.leaving[0]))
    return AddMember(view.missing[0]) if view.missing else None


# --- Messages --------------------------------------------------------------------------------

_PODS_SHOWN_MAX = 3

NO_HOOKS = (
    "To upgrade anyway, without this check or any membership change, run `helm upgrade "
    "--no-hooks`; see docs/membership.md for the manual steps."
)
AGAIN = "Fix the cause and run the command again; it continues where it stopped."
NOBODY = (
    "A leader needs a majority of the voters. Find out why pods are not ready, and restore a "
    "majority first."
)
NO_SUCH_NAME = (
    "If a name cannot be resolved, the pod is missing, or the release name or namespace is wrong."
)
NO_CLUSTER = (
    "If the first install failed, there is no cluster to upgrade yet: fix the cause, then `helm "
    "uninstall` the release and install it again. If the release also contains other "
    "applications, upgrade it once without kvorum and then with it instead."
)


def beginning(view: View) -> str:
    """Describe the desired replica count and the current members, by ordinal."""
    seats = [*view.wanted, *reversed(view.leaving)]
    members = ", ".join(_described(seat) for seat in seats)
    return f"desired replicas: {view.replicas}; members: {members or 'none'}"


def _described(seat: Seat) -> str:
    if seat.member.is_leader:
        return f"{seat.name} (leader)"
    return seat.name if seat.is_voter else f"{seat.name} ({seat.member.role})"


def remarks(view: View, *, removes: bool) -> Sequence[str]:
    """Return notes about members that the rollout leaves unchanged, which may be unexpected."""
    told = [
        f"{seat.member.id} does not match the address pattern and is left unchanged"
        for seat in view.foreign
    ]
    if not removes:
        told += [
            f"{seat.name} is still a member, beyond {view.replicas} replicas; run `kvorum rollout "
            "before` to remove it"
            for seat in view.leaving
        ]
    return told


def looking_at(seats: Sequence[Seat]) -> str:
    """Return kubectl commands for diagnosing the members' pods, or "" outside Kubernetes."""
    pods = [pod for seat in seats if (pod := pod_of(seat.member.address)) is not None]
    if not pods:
        return ""
    namespace = pods[0][1]
    lines = [f"kubectl -n {namespace} get pods -o wide"]
    for name, _ in pods[:_PODS_SHOWN_MAX]:
        lines += [
            f"kubectl -n {namespace} describe pod {name}",
            f"kubectl -n {namespace} logs {name}",
        ]
    return "\n".join(["To investigate, run:", *(f"  {line}" for line in lines)])


def paragraphs(*parts: str) -> str:
    """Join the non-empty parts as lines, indenting all but the first part."""
    first, *rest = [part for part in parts if part]
    return "\n".join([first, *(f"  {line}" for part in rest for line in part.splitlines())])
