"""The loop of a restore Job, which carries out :mod:`.plan` one step at a time, without I/O."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from typing import Protocol

from msgspec.structs import replace

from kvorum.restore.in_place.advice import consequences, undo_advice
from kvorum.restore.in_place.node_state import NodeState, Survey
from kvorum.restore.in_place.participant import ParticipantUnavailable
from kvorum.restore.in_place.plan import (
    Abort,
    Attempt,
    Claim,
    Finished,
    Load,
    Progress,
    Repeated,
    Stage,
    Step,
    Switch,
    Wait,
    next_step,
)
from kvorum.util.reporting import ToolError

SETTLE_S = 10.0
"""How long a situation must last to count. An election or a claim takes a second or two."""


class Nodes(Protocol):
    """The calls to the participants.

    They raise ParticipantUnavailable, or ToolError if that is final.
    """

    def state(self, node: str) -> NodeState: ...

    def claim(self, node: str) -> None: ...

    def load(self, survey: Survey) -> str:
        """Prepare the new cluster's first snapshot for ``stage``, and return its cluster ID."""

    def have_users_changed(self, survey: Survey) -> bool:
        """Seal the cluster's users, and return whether they differ from those that were loaded."""

    def stage(self, node: str) -> None: ...

    def switch(self, node: str, cluster_id: str) -> None: ...

    def close(self, node: str, why: str) -> None: ...


@dataclass
class Coordinator:
    """One attempt at a restore. Nodes are given by their peer addresses. Times are monotonic."""

    attempt: Attempt
    nodes: Nodes
    _: KW_ONLY
    voters: tuple[str, ...]
    read_replicas: tuple[str, ...]
    deadline_s: float
    report: Callable[[str], None]
    is_stopping: Callable[[], bool] = lambda: False

    def __post_init__(self) -> None:
        self._survey = Survey(self.voters, {})
        self._progress = Progress()
        self._situation: tuple[object, ...] = ()
        self._situation_since_s = 0.0
        self._has_tried_switch = False
        self._switched: set[str] = set()
        self._reported = ""

    def advance(self, now_s: float) -> Step:
        """Take the next step, and return it. Pause after Wait, and stop after Finished.

        Raises ToolError, which says what has happened to the data, if the restore has failed.
        """
        try:
            self._observe(now_s)
            step = next_step(self.attempt, self._survey, self._progress)
            try:
                self._take(step)
            except ParticipantUnavailable as error:
                step = Wait(str(error))
        except ToolError as error:
            raise self._close(f"{error}\n  {error.hint}".strip()) from error
        if isinstance(step, Repeated):
            raise ToolError(step.why, hint="For another restore, create a new manifest.")
        if isinstance(step, Wait):
            self._wait(step.why, now_s)
        return step

    def _observe(self, now_s: float) -> None:
        """Ask the nodes, and update what the plan needs to know of earlier surveys."""
        survey = self._take_survey({})
        self._survey = survey
        request = self.attempt.request
        states = survey.states.values()
        situation = survey.has_leader, survey.has_all_voters, bool(survey.restored(request))
        if situation != self._situation:
            self._situation = situation
            self._situation_since_s = now_s
        is_staged = any(request.created(state.staged) for state in states)
        # With a voter absent, the restore may have been done long ago.
        is_not_done = survey.has_all_voters and not survey.restored(request)
        is_unfinished = is_staged or is_not_done or bool(self._switched)
        self._progress = replace(
            self._progress,
            saw_unfinished=self._progress.saw_unfinished or is_unfinished,
            is_settled=now_s - self._situation_since_s >= SETTLE_S,
            is_untouched=self._is_untouched(survey),
            is_stopping=self.is_stopping(),
        )

    def _is_untouched(self, survey: Survey) -> bool:
        """Return whether this process has found its command unclaimed, and has switched no node."""
        request = self.attempt.request
        if self._has_tried_switch or survey.holders - {self.attempt.name}:
            return False
        is_new = survey.has_most_voters and not (survey.holders or survey.restored(request))
        return self._progress.is_untouched or is_new

    def _take_survey(self, absent: dict[str, str]) -> Survey:
        """Ask all nodes for their state, except those that are known to be ``absent``."""
        states = {}
        for node in (*self.voters, *self.read_replicas):
            if node not in absent:
                try:
                    states[node] = self.nodes.state(node)
                except ParticipantUnavailable as error:
                    absent[node] = str(error)
        return Survey(self.voters, states, absent)

    def _take(self, step: Step) -> None:
        match step:
            case Abort(why):
                raise ToolError(why)
            case Finished(message, replaced):
                self.report(message)
                if replaced:
                    self.report(undo_advice(self.voters, replaced))
            case Claim(node):
                self.nodes.claim(node)
            case Load():
                self.report("loading the data")
                loaded = self.nodes.load(self._survey)
                self._progress = replace(self._progress, loaded=loaded)
            case Stage(node):
                self.nodes.stage(node)
                self.report(f"staged the data on {node}")
            case Switch() if self._is_snapshot_outdated():
                self._progress = replace(self._progress, loaded="")
                raise ParticipantUnavailable("users, roles or tokens have changed since the load")
            case Switch(node, cluster_id):
                self._has_tried_switch = True
                self.nodes.switch(node, cluster_id)
                self._switched.add(node)
                what = "the restored data" if cluster_id else "no data, to rejoin"
                self.report(f"{node} sets its old data aside, and restarts with {what}")
            case Wait() | Repeated():
                pass

    def _is_snapshot_outdated(self) -> bool:
        """Return whether passing the commit point now could revive a revoked credential."""
        survey = self._survey
        return not survey.restored(self.attempt.request) and self.nodes.have_users_changed(survey)

    def _wait(self, why: str, now_s: float) -> None:
        if now_s >= self.deadline_s:
            why = f"the restore did not finish in time: {why}"
            # A Job that only waits must not close the request of one that may still be working.
            raise ToolError(why) if self.attempt.only_waits else self._close(why)
        if why != self._reported:
            self._reported = why
            self.report(f"waiting: {why}")

    def _close(self, why: str) -> ToolError:
        """Close the request on all nodes that respond, and return the error to report."""
        silent = {}
        for node in (*self.voters, *self.read_replicas):
            try:
                self.nodes.close(node, why)
            except ParticipantUnavailable as error:
                silent[node] = str(error)
            except ToolError as error:
                self.report(f"could not record the failure: {error}")
        try:
            survey = self._take_survey(silent)
        except ToolError as error:
            survey = Survey(self.voters, {}, dict.fromkeys(self.voters, str(error)))
        # A node can learn that the request is closed before it learns why.
        reason = (survey.failure if self.attempt.only_waits else "") or why
        is_untouched = self._is_untouched(survey)
        request = self.attempt.request
        hint = consequences(request, survey, self._switched, is_untouched=is_untouched)
        return ToolError(reason, hint=hint)
