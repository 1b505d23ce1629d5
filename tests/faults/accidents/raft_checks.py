"""Raft's invariants, for a cluster whose disks may be exchanged.

Those about one process always hold, such as that a vote is durable before it is sent. Those that
compare nodes assume one history. They are checked for every node that continues it, old copies and
emptied nodes included, until so many disks have gone back that they could elect their own leader.
"""

from tests.simulator.checks import Invariants


class _InvariantsOfOneProcess(Invariants):
    def _log_matching(self, node):
        pass

    def _elected(self, node):
        pass

    def _committed(self, node, seen):
        pass


class RaftChecks:
    """The observer that the simulated machines report to."""

    def __init__(self):
        self._own = {}  # by running node
        self.begin_history()

    def begin_history(self):
        """Start comparing nodes afresh, as for a restored cluster."""
        self._shared = Invariants()
        self._compared = {}  # by member id

    def allow_fork(self):
        """Stop comparing nodes."""
        self._shared, self._compared = None, {}

    def started(self, node):
        self._own[node] = _InvariantsOfOneProcess()
        self._own[node].started(node)

    def compare(self, node):
        """Compare this process with the other nodes, in place of any other of its member."""
        if self._shared is not None and self._compared.get(node.id) is not node:
            self._compared[node.id] = node
            self._shared.started(node)

    def disk_lost(self, member):
        if self._shared is not None:
            self._compared.pop(member, None)
            self._shared.disk_lost(member)

    def look(self, node):
        self._checks_of(node).look(node)

    def heard(self, node, messages):
        self._checks_of(node).heard(messages)

    def _checks_of(self, node):
        return self._shared if self._compared.get(node.id) is node else self._own[node]
