"""Whether clients should be sent to this node."""

from collections.abc import Callable

from kvorum.health_issues import LAG_MAX
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.health.availability import Availability, Serving
from kvorum.node.health.drain import Drain
from kvorum.node.health.fence import Fence
from kvorum.node.health.first_users import FirstUsers
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.health.stall_detector import StallDetector
from kvorum.raft.core import Core
from kvorum.raft.membership import index_of_birth

_READY = "a leader is known and this node is caught up"


class Readiness:
    """Ready is who reaches a leader, is caught up and can write, also a learner."""

    def __init__(
        self,
        core: Core,
        machine: StateMachine,
        *,
        leadership: KnownLeader,
        awaits_revision: Callable[[], bool],
        first_users: FirstUsers,
        fence: Fence,
        stall: StallDetector,
        drain: Drain,
        availability: Availability,
    ) -> None:
        self._core = core
        self._machine = machine
        self._leadership = leadership
        self._awaits_revision = awaits_revision
        self._first_users = first_users
        self._fence = fence
        self._stall = stall
        self._drain = drain
        self._availability = availability
        self._was_level = False  # has been level with a leader since the start
        self.is_stopping = False

    def announce_stop(self) -> None:
        """From now on it is not ready: whoever asks serves others who are."""
        self.is_stopping = True

    def look(self) -> tuple[bool, str]:
        """Whether it is ready, and why (not)."""
        trouble = self._trouble()
        if trouble:
            return False, trouble
        if self._leadership.leader is None:
            why = self._leadership.refusal or self._first_users.reason()
            return False, f"no leader is known: {why}" if why else "no leader is known"
        if self._leadership.is_mute() or (not self._was_level and self._leadership.mute_s()):
            why = self._leadership.refusal or "this node's log says why"
            return False, f"the leader ({self._leadership.leader}) cannot be reached: {why}"
        state = self._core.state
        # Before a snapshot has come, the leader may have told of no commit yet.
        known = max(state.leader_commit, state.log.commit, index_of_birth(state.node))
        lag = known - self._machine.applied_index
        self._was_level = self._was_level or lag == 0
        if not self._was_level:
            return False, f"catching up since the start: {lag} entries behind the leader"
        # A few large entries can take longer to arrive than requests wait.
        if lag > LAG_MAX or (lag and self._availability.state is Serving.BEHIND):
            return False, f"{lag} entries behind the leader"
        awaited = self._awaited()
        return not awaited, awaited or _READY

    def _trouble(self) -> str:
        """What no leader can mend."""
        if self.is_stopping:
            return "this node is stopping"
        if self._drain.is_on():
            return "this node is leaving"
        if self._fence.reason is not None:
            return f"this node stopped serving: {self._fence.reason}"
        return "the disk does not answer" if self._stall.hung_s() else ""

    def _awaited(self) -> str:
        """What a new voter, or a new cluster, still gets before it serves anybody."""
        if self._is_to_vote():
            return "this node has caught up, and gets its vote"
        if self._awaits_revision():
            return "the store gets its first revision"
        return self._first_users.reason()

    def _is_to_vote(self) -> bool:
        """It votes in a moment. Until then decisions may need the disks of all other voters.

        Whoever replaces one node after the other waits for this one before the next is emptied.
        """
        node, members = self._core.state.node, self._core.membership
        is_incoming = members.is_joint and node not in members.outgoing and node in members.voters
        return is_incoming or node in members.heirs
