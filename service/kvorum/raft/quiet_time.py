"""How long a core has nothing to do by itself, so that its driver may rest."""

from kvorum.raft.progress import ProgressState
from kvorum.raft.state import State
from kvorum.raft.types import Role


def quiet_ticks(state: State) -> int:
    """After how many ticks, one at least, something happens if nothing comes in till then."""
    if state.role is Role.LEADER:
        due = _leads_quietly_for(state)
    else:
        due = state.election_deadline - state.election_elapsed
    return max(due, 1)


def _leads_quietly_for(state: State) -> int:
    reads = state.reads
    is_patient = reads.checking and reads.witnesses is not None  # else everybody was asked
    if is_patient or state.transfer is not None or state.membership.heirs:
        return 1
    commit = state.log.commit
    for progress in state.progress.values():
        if progress.commit_sent < commit or progress.state is ProgressState.SNAPSHOT:
            return 1
    return state.options.heartbeat_ticks - state.heartbeat_elapsed
