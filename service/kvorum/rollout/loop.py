"""The reconciliation loop of a rollout.

It reads the leader's view of the members, takes the next step that the plan derives from it, and
repeats until done or timed out. Rejections, lost connections and unknown outcomes need no special
handling, because the next read shows the result.
"""

from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass
from time import monotonic
from typing import Protocol

from msgspec import Struct

from kvorum.client.model import Members
from kvorum.client.request import Call
from kvorum.client.wire import calls
from kvorum.rollout.plan import (
    Abort,
    AddMember,
    Finished,
    Ordinals,
    PromoteMember,
    RemoveMember,
    Replica,
    Reported,
    Step,
    TransferLeadership,
    View,
    Wait,
    beginning,
    kubectl_hints,
    remarks,
    voters_of,
)
from kvorum.util.addresses import short_name
from kvorum.util.reporting import ClusterUnavailable, ToolError
from kvorum.util.text import shortened

REJECTED = "refused"
_PAUSE_S = 0.3
_QUIET_S = 1.0
"""Problems that last less than this are not reported, such as those just after an election."""
_REPORT_EVERY_S = 5.0
_SHOWN_MAX = 400
_DRAINED_FOR_S = 60.0
"""How long a drain outlasts the wait. A node that is not removed by then becomes ready again."""

UNAVAILABLE = """\
A leader needs a majority of the voters. Find out why pods are not ready, and restore a majority \
first. Only if most volumes are lost, see docs/how-to/restore-on-kubernetes.md.
If a name cannot be resolved, the pod is missing, or the release name or namespace is wrong."""

type Plan = Callable[[View], Step]
Action = TransferLeadership | RemoveMember | AddMember | PromoteMember


class Leader(Protocol):
    """The cluster's leader, whichever node that is. Methods raise ToolError."""

    def read_members(self) -> Members:
        """Return the leader's own member list, which shows who is active and how far they lag."""

    def read_status(self) -> Reported:
        """Return what the members report about themselves."""

    def change[T](self, call: Call[T]) -> T: ...

    def drain(self, address: str, member: str, seconds: float) -> None:
        """Make the node at ``address`` report that it is not ready, so that clients move away."""


class Reporter(Protocol):
    def report(self, step: str, text: str, **fields: object) -> None: ...


class Limits(Struct, frozen=True):
    """The time limits of a rollout, and the advice to print when one is exceeded.

    ``wait_s`` limits problems that are unlikely to resolve themselves, and ``unreached_s`` an
    unreachable cluster. ``way_out`` is printed after a timeout, followed by ``no_cluster`` if the
    cluster was unreachable.

    ``steady_s`` is how long the cluster must be healthy before any change, because a leader
    considers a dead node active for an election timeout. ``drain_s`` is how long clients may take
    to notice that a node is not ready.
    """

    timeout_s: float
    wait_s: float
    unreached_s: float
    way_out: str
    no_cluster: str = ""
    steady_s: float = 0.0
    drain_s: float = 0.0


class _Blocker(Struct):
    """The problem that currently blocks the rollout, when it began, and when it was reported."""

    kind: str
    since_s: float
    reported_s: float


@dataclass
class Rollout:
    """One run of the reconciliation loop for one set of nodes."""

    cluster: Leader
    ordinals: Ordinals
    replicas: int
    _: KW_ONLY
    limits: Limits
    progress: Reporter
    pause: Callable[[float], object]
    beside: Ordinals | None = None
    noun: str = "replicas"
    clock: Callable[[], float] = monotonic

    def __post_init__(self) -> None:
        self._end_s = self.clock() + self.limits.timeout_s
        self._steady_s = self.clock() + self.limits.steady_s
        self._blocker: _Blocker | None = None
        self._changes = 0
        self._drained: set[str] = set()  # members for which a drain was attempted

    def execute_plan(self, plan: Plan, *, removes: bool) -> None:
        """Make the changes that ``plan`` derives from the member list until it is finished.

        Raises ToolError if the plan aborts or a time limit is reached.
        """
        view = self._read_view()
        if view.replicas or view.leaving:
            self.progress.report("begin", beginning(view, self.noun))
        for remark in remarks(view, removes=removes):
            self.progress.report("note", remark)
        while not (isinstance(step := plan(view), Finished) and self._is_steady):
            if not isinstance(step, Wait) and self._blocker and self._blocker.kind != REJECTED:
                self._blocker = None  # resolved, so the next problem gets its own timeout
            match step:
                case Abort():
                    raise ToolError(step.why)
                case Wait():
                    self._settle(self.limits.steady_s)
                    self._wait(step)
                case RemoveMember() if self._is_steady and self._drain(view.leaving):
                    self._settle(self.limits.drain_s)
                case _ if isinstance(step, Action) and self._is_steady:
                    self._do(step)
                case _:
                    self.pause(_PAUSE_S)
            view = self._read_view()
        assert isinstance(step, Finished), "the loop exits only when finished"
        self.progress.report("done", step.message)

    @property
    def _is_steady(self) -> bool:
        return self.clock() >= self._steady_s

    def _settle(self, seconds: float) -> None:
        """Postpone the rollout's next membership or leadership change for at least ``seconds``."""
        self._steady_s = max(self._steady_s, self.clock() + seconds)

    # --- Polling and waiting -----------------------------------------------------------------

    def _read_view(self) -> View:
        while True:
            try:
                members = self.cluster.read_members()
                reported = self.cluster.read_status()
                return View(self.ordinals, self.replicas, members, self.beside, *reported)
            except ClusterUnavailable as error:
                message = paragraphs(
                    f"the cluster is unavailable: {error}",
                    UNAVAILABLE,
                    self._changes_summary(),
                    self.limits.way_out,
                    self.limits.no_cluster,
                )
                failure = ClusterUnavailable(message)
                self._hold("unreached", str(error), self.limits.unreached_s, failure)

    def _wait(self, step: Wait) -> None:
        message = paragraphs(
            f"not ready in time: {step.why}",
            kubectl_hints(step.pods),
            self._changes_summary(),
            self.limits.way_out,
        )
        wait_s = self.limits.timeout_s if step.may_wait else self.limits.wait_s
        self._hold("waiting", step.why, wait_s, ToolError(message))

    def _hold(self, kind: str, why: str, wait_s: float, failure: ToolError) -> None:
        """Sleep briefly while the rollout is blocked, and periodically print the reason ``why``.

        Raises ``failure`` if the same ``kind`` of problem lasts ``wait_s``, or the rollout times
        out.
        """
        now_s = self.clock()
        if self._blocker is None or self._blocker.kind != kind:
            self._blocker = _Blocker(kind, now_s, now_s + _QUIET_S - _REPORT_EVERY_S)
        blocker = self._blocker
        if now_s >= min(self._end_s, blocker.since_s + wait_s):
            raise failure
        if now_s >= blocker.reported_s + _REPORT_EVERY_S:
            blocker.reported_s = now_s
            self.progress.report("wait", f"waiting: {_on_one_line(why)}")
        self.pause(_PAUSE_S)

    def _changes_summary(self) -> str:
        return (
            "The changes made so far remain in effect." if self._changes else "Nothing was changed."
        )

    # --- Changes -----------------------------------------------------------------------------

    def _do(self, step: Action) -> None:
        """Make one membership or leadership change and report it. On failure, pause for a retry."""
        try:
            kind, message, member = self._change(step)
        except ToolError as error:
            failure = type(error)(paragraphs(str(error), self._changes_summary()))
            self._hold(REJECTED, str(error), self.limits.timeout_s, failure)
            return
        self.progress.report(kind, message, member=member)
        self._changes += 1
        self._blocker = None

    def _change(self, step: Action) -> tuple[str, str, str]:
        """Send a membership change, and return its step name, description and member ID."""
        match step:
            case TransferLeadership(Replica(member=member, name=name)):
                self.cluster.change(calls.transfer_leadership(member.id))
                return "lead", f"{name} is now the leader", member.id
            case RemoveMember(Replica(member=member, name=name)):
                members = self.cluster.change(calls.remove_member(member.id))
                return "remove", f"removed {name}: {voters_of(members)}", member.id
            case AddMember(address):
                added = self.cluster.change(calls.add_member(address)).member
                named = added.id if added else address
                return "add", f"added {short_name(address)} as a learner: {named}", named
            case PromoteMember(Replica(member=member, name=name)):
                members = self.cluster.change(calls.promote_member(member.id))
                return "promote", f"promoted {name} to voter: {voters_of(members)}", member.id

    def _drain(self, leaving: Sequence[Replica]) -> bool:
        """Mark the members about to be removed as not ready, so that clients move away.

        Return True if any was newly drained, in which case the caller must wait.
        """
        if not self.limits.drain_s:
            return False
        drained = []
        for replica in leaving:
            member = replica.member
            if not member.active or member.id in self._drained:
                continue
            self._drained.add(member.id)
            try:
                self.cluster.drain(member.address, member.id, self.limits.drain_s + _DRAINED_FOR_S)
            except ToolError as error:
                why = _on_one_line(str(error))
                self.progress.report("note", f"{replica.name} could not be drained: {why}")
            else:
                drained.append(replica.name)
        if drained:
            wait = f"waiting {self.limits.drain_s:g} s for clients to move away"
            self.progress.report("drain", f"draining {', '.join(drained)}; {wait}")
        return bool(drained)


def paragraphs(*parts: str) -> str:
    """Join the non-empty parts as lines, indenting all but the first part."""
    first, *rest = [part for part in parts if part]
    return "\n".join([first, *(f"  {line}" for part in rest for line in part.splitlines())])


def _on_one_line(text: str) -> str:
    return shortened("; ".join(line.strip() for line in text.splitlines()), _SHOWN_MAX)
