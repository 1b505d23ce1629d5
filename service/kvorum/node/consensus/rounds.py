"""Lets the batches of many writers share a round of replication (thesis §10.2.2).

A *round* consists of the batches that the leader appends in one step. It costs a message to and
from each follower and a sync on every node, however many commands it has. A leader that appends
each batch on arrival starts many small rounds, and the nodes spend their CPU time on those.

So a round can stay *open* until it commits. Meanwhile, new batches wait on the leader, and they
then form the next round together. A follower forwards nothing while it waits for its receipt, so
its next batch grows too.

A round opens only if its commands take longer to process than the network and the disks need for a
commit. The nodes then have work while the batches wait. Other rounds overlap, such as those of few
writers, of distant nodes or of slow disks. Busy nodes delay most commits, so the fastest recent one
stands for the network and the disks.

To Raft, a batch that waits is a delayed message, so safety does not depend on any of this.
"""

from math import inf
from typing import Final

from kvorum.node.options import NodeOptions
from kvorum.raft.state import State
from kvorum.raft.types import Index, Role

COMMANDS_MAX: Final = 64
"""A larger round does not open, because its fixed costs are already small for each command."""
MEMORY_S: Final = 10.0
"""How long the fastest commit is remembered."""


class Rounds:
    """Decides whether a leader's next batches wait for its previous ones.

    In each step, the driver calls :meth:`update`, proposes batches unless ``is_open`` is set, adds
    their number of commands to ``commands``, and calls :meth:`start`.
    """

    def __init__(self, options: NodeOptions, state: State) -> None:
        self._options = options
        self._state = state
        self._open_s_max = options.heartbeat_ticks * options.tick_s
        self._fastest_commit_s = inf
        self._forget_s = -inf  # when that commit is forgotten
        self._last_index: Index | None = None  # of the round that is being timed
        self._started_s = 0.0
        self.is_open = False
        self.commands = 0  # in the round that is forming in this step

    def start(self, now_s: float) -> None:
        """Decide whether the round that has formed opens. Time it, unless another one is timed."""
        commands, self.commands = self.commands, 0
        if self._state.role is not Role.LEADER:
            return
        options = self._options
        affordable_s = min(commands * options.round_command_s, options.round_commit_s_max)
        has_size = options.round_commands_min <= commands <= COMMANDS_MAX
        self.is_open = has_size and self._fastest_commit_s < affordable_s
        if self.is_open or self._last_index is None:
            self._last_index, self._started_s = self._state.log.last_index, now_s

    def update(self, now_s: float) -> None:
        """End the round when it commits, after a heartbeat interval, or when leadership ends."""
        if self._last_index is None:
            return
        elapsed_s = now_s - self._started_s
        if self._state.role is Role.LEADER:
            if self._state.log.commit < self._last_index and elapsed_s < self._open_s_max:
                return
            if elapsed_s <= self._fastest_commit_s or now_s >= self._forget_s:
                self._fastest_commit_s = elapsed_s
                self._forget_s = now_s + MEMORY_S
        self._last_index, self.is_open = None, False
