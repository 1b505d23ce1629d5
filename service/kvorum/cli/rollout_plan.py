"""The next step of a rollout, from nothing but what the leader says of the members now.

So a command that was interrupted anywhere goes on when it is run again, and what somebody else
did meanwhile is taken into account.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec import Struct

from kvorum.addresses import canonical_address, is_wildcard, split_address
from kvorum.cli.members import voters_of
from kvorum.client.model import Member, Members
from kvorum.mvcc.format_level import NEWEST_LEVEL

# --- ordinals:
# The nodes of a StatefulSet by their numbers: from a pattern of addresses, and back.

PLACE = "{}"
REPLICAS_MAX = 99
"""A larger number is taken for a mistake."""


class Ordinals(Struct, frozen=True):
    """Node ``n`` has the peer address ``pattern`` with n in each place of ``{}``."""

    pattern: str

    @classmethod
    def of(cls, pattern: str) -> "Ordinals":
        """Raises ValueError with a reason fit for the user."""
        if PLACE not in pattern:
            raise ValueError(f"{pattern!r} has no {PLACE} in the place of a node's number")
        if PLACE in pattern.partition("[")[2].partition("]")[0]:
            raise ValueError(f"{pattern!r} numbers IPv6 addresses, which have several spellings")
        host, _ = split_address(pattern.replace(PLACE, "0"))
        if is_wildcard(host):
            raise ValueError(f"{pattern!r} is no address that other nodes can dial")
        return cls(pattern)

    def address(self, number: int) -> str:
        """In the one spelling that members have."""
        return canonical_address(self.pattern.replace(PLACE, str(number)))

    def number(self, address: str) -> int | None:
        """None for a node that is none of these."""
        before, *places = map(re.escape, self.pattern.split(PLACE))
        first, *others = places
        again = "".join(rf"\1{part}" for part in others)
        found = re.fullmatch(rf"{before}(0|[1-9]\d{{0,8}}){first}{again}", address, re.IGNORECASE)
        if found is None or self.address(int(found[1])) != address:
            return None
        return int(found[1])


def pod_of(address: str) -> tuple[str, str] | None:
    """Name and namespace of the pod; None if it is no address of a pod's own DNS record."""
    pod, _, rest = split_address(address)[0].partition(".")
    labels = rest.split(".")
    if len(labels) < 3 or labels[2] != "svc":
        return None
    return pod, labels[1]


def short_name(address: str) -> str:
    """A pod's name, or the address as it is."""
    pod = pod_of(address)
    return address if pod is None else pod[0]


# --- view:
# The cluster as its leader sees it, by the numbers of the nodes.

LAG_MAX = 64
"""Entries; a node that lacks more is not ready for clients either."""


class Seat(Struct, frozen=True):
    """A member, and which node of the set it is; None: it is none of them.

    ``trouble``: what it says that is wrong with it.
    """

    number: int | None
    member: Member
    trouble: str = ""

    @property
    def is_voter(self) -> bool:
        return self.member.role == "voter"

    @property
    def is_well(self) -> bool:
        """It answers, serves, and holds nearly everything.

        A new leader holds each for active at first.
        """
        member = self.member
        is_heard = bool(member.active and member.match_index)
        return is_heard and not self.trouble and (member.lag or 0) <= LAG_MAX

    @property
    def name(self) -> str:
        """For people, in few words."""
        return short_name(self.member.address)

    @property
    def ailment(self) -> str:
        """What is wrong with it."""
        member = self.member
        if not member.active:
            return f"{self.name} does not answer"
        if not member.match_index:
            return f"{self.name} has not been heard yet"
        if self.trouble:
            return f"{self.name} {self.trouble}"
        return f"{self.name} lacks {member.lag:,} entries"


class View(Struct, frozen=True):
    """``answer`` must be the leader's own. ``beside``: other nodes that are looked after, too.

    ``troubles``: what members say that is wrong with them, by their ids.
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
        """Its pod is about to go."""
        return seat.number is not None and seat.number >= self.replicas

    @property
    def staying(self) -> Sequence[Seat]:
        """By number; those of no number last."""
        stay = [seat for seat in self.seats if not self.leaves(seat)]
        return sorted(stay, key=lambda s: self.replicas if s.number is None else s.number)

    @property
    def leaving(self) -> Sequence[Seat]:
        """The highest first."""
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
        """Those of the nodes that are to be there which are members."""
        return [seat for seat in self.staying if seat.number is not None]

    @property
    def missing(self) -> Sequence[str]:
        """Addresses of nodes that are to be there and are no members, in order."""
        here = {seat.number for seat in self.wanted}
        return [self.ordinals.address(n) for n in range(self.replicas) if n not in here]


# --- planning


class Lead(Struct, frozen=True):
    """Let this voter lead."""

    seat: Seat


class RemoveMember(Struct, frozen=True):
    seat: Seat


class AddMember(Struct, frozen=True):
    address: str


class LetVote(Struct, frozen=True):
    """Make this learner a voter."""

    seat: Seat


class Wait(Struct, frozen=True):
    """Look again in a moment. ``is_patient``: for as long as the command has time."""

    why: str
    pods: tuple[Seat, ...] = ()  # who is waited for
    is_patient: bool = True


class Refuse(Struct, frozen=True):
    """It would do harm; the text says why and what to do."""

    why: str


class Finished(Struct, frozen=True):
    told: str


Step = Lead | RemoveMember | AddMember | LetVote | Wait | Refuse | Finished


_SAFE_VOTERS = 3
"""With fewer, writes wait while one of them restarts."""


def next_before(view: View, *, may_move_lead: bool, force: bool) -> Step:
    """Before pods change: all well, the right one leads, members leave and come."""
    return (
        _unreadable_format(view)
        or _untouchable(view)
        or _unwell(view, force=force)
        or _unfinished(view)
        or _leading(view, may_move_lead=may_move_lead)
        or _leave_and_come(view)
        or Finished(f"the pods may change now: {voters_of(view.answer)}{_not_well(view)}")
    )


def next_after(view: View) -> Step:
    """After pods changed: everybody is there, has caught up, and votes."""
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
    return Finished(f"all {view.replicas} vote and have caught up: {voters_of(view.answer)}")


def next_of_readers(view: View) -> Step:
    """Read replicas add themselves as they start; those that are to go are removed here."""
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
    """Whether nobody can be changed now, whatever is wanted."""
    if any(seat.number is not None for seat in view.seats):
        return Wait("a change of voters is under way") if view.answer.is_joint else None
    there = ", ".join(seat.member.address for seat in view.seats)
    return Refuse(
        f"no member of this cluster is at an address like {view.ordinals.pattern!r}; they are at "
        f"{there}. Nothing was changed. Check --members, and --endpoint"
    )


def _unwell(view: View, *, force: bool) -> Step | None:
    """Whether those who stay can do without those who leave, and without one more."""
    voters = [seat for seat in view.staying if seat.is_voter]
    if not voters:
        return Refuse(
            f"with {view.replicas} replicas no voter would be left; the voters are "
            f"{', '.join(seat.name for seat in view.leaving if seat.is_voter)}. First run "
            "`kvorum rollout after` for the number of replicas that there are now"
        )
    ailing = [seat for seat in voters if not seat.is_well]
    well = len(voters) - len(ailing)
    if not ailing or (force and well > len(voters) // 2):
        return None
    told = "of the voters that stay, "
    if force:
        told = f"no majority ({well} of {len(voters)}) of the voters that stay is well: "
    return _wait_for(ailing, told, is_patient=False)


def _not_well(view: View) -> str:
    """With --force they may be."""
    ailing = [seat.ailment for seat in view.staying if seat.is_voter and not seat.is_well]
    return f", if all were well; {'; '.join(ailing)}" if ailing else ""


def _unfinished(view: View) -> Step | None:
    """Of three or more nodes only two vote, and another is coming: none of them could be stopped.

    So it is after a disk was lost, or when an earlier rollout was left halfway. The same holds if
    only one of them votes, besides others that leave: with those, copies of the data would go.
    Learners whose pods do not run yet are waited for by `rollout after`.
    """
    voters = sum(seat.is_voter for seat in view.staying)
    is_alone = not any(seat.is_voter for seat in view.leaving) and voters == 1
    learners = [seat for seat in view.wanted if not seat.is_voter and _runs(seat)]
    if is_alone or not voters < _SAFE_VOTERS <= view.replicas or not learners:
        return None
    ready = next((seat for seat in learners if seat.is_well), None)
    if ready is not None:
        return LetVote(ready)
    return _wait_for(learners, "none can be spared until a third one votes; ")


def _wait_for(seats: Sequence[Seat], told: str = "", *, is_patient: bool = True) -> Wait:
    ailments = "; ".join(seat.ailment for seat in seats)
    return Wait(told + ailments, tuple(seats), is_patient=is_patient)


def _runs(seat: Seat) -> bool:
    return bool(seat.member.active and seat.member.match_index)


def _leading(view: View, *, may_move_lead: bool) -> Step | None:
    """The lowest voter that stays: a StatefulSet restarts it last."""
    first = next((seat for seat in view.staying if seat.is_voter and seat.is_well), None)
    leader = view.leader
    if first is None or leader is None or leader == first:
        return None
    return Lead(first) if may_move_lead or view.leaves(leader) else None


def _leave_and_come(view: View) -> Step | None:
    if view.leaving:  # those that are down count in every majority until they are removed
        return RemoveMember(next((s for s in view.leaving if not s.is_well), view.leaving[0]))
    return AddMember(view.missing[0]) if view.missing else None


# --- words:
# What a rollout says at its beginning, and what to do when it cannot go on.

_PODS_SHOWN_MAX = 3

NO_HOOKS = (
    "To upgrade all the same, without this check and without any change of the members: "
    "`helm upgrade --no-hooks`; docs/membership.md tells what to see to then."
)
AGAIN = "Run it again once that is mended: it goes on where it stopped."
NOBODY = (
    "Without a majority of the voters nobody leads. Look why pods are not ready, and bring back a "
    "majority first."
)
NO_SUCH_NAME = (
    "A name that cannot be resolved is that of no pod and no Service: the pod is missing, or the "
    "release or the namespace is called otherwise."
)
NO_CLUSTER = (
    "If the first install failed, there is no cluster to upgrade yet: mend the cause, then "
    "`helm uninstall` the release and install it again. If it has other programs, "
    "too, keep it: upgrade it once without kvorum, then with it."
)


def beginning(view: View) -> str:
    """Who is there, by number."""
    seats = [*view.wanted, *reversed(view.leaving)]
    members = ", ".join(_described(seat) for seat in seats)
    return f"{view.replicas} replicas are wanted; members: {members or 'none of them'}"


def _described(seat: Seat) -> str:
    if seat.member.is_leader:
        return f"{seat.name} (leader)"
    return seat.name if seat.is_voter else f"{seat.name} ({seat.member.role})"


def remarks(view: View, *, removes: bool) -> Sequence[str]:
    """About members that are left as they are, which may be unexpected."""
    told = [
        f"{seat.member.id} fits no number of the pattern: it stays as it is"
        for seat in view.foreign
    ]
    if not removes:
        told += [
            f"{seat.name} is still a member, beyond {view.replicas} replicas: `kvorum rollout "
            "before` removes it"
            for seat in view.leaving
        ]
    return told


def looking_at(seats: Sequence[Seat]) -> str:
    """Commands that show what is the matter with pods; "" outside Kubernetes."""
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
    return "\n".join(["Look with:", *(f"  {line}" for line in lines)])


def paragraphs(*parts: str) -> str:
    """One below the other, indented under the first."""
    first, *rest = [part for part in parts if part]
    return "\n".join([first, *(f"  {line}" for part in rest for line in part.splitlines())])
