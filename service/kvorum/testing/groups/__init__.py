"""Deprecated: a multi-Raft simulation that estimates the cost of sharding kvorum.

It keeps working, but kvorum does not use it, and it is not developed further.

Each key range has its own group, which runs the consensus core of :mod:`kvorum.raft`. A directory
group maps ranges to groups. kvorum itself does not shard. The modules are::

    ranges, directory, machines     the replicated state: key ranges and the range map
    replica, host, network          a group member, a node with many members, their messages
    placement, keeper               placement decisions, and the controller that applies them
    clients, witness                the write load and the invariant checks
    world                           the whole simulation, in steps of 10 ms
    measure, trial                  the measured scenario; trials with random faults
"""

import warnings

warnings.warn(
    "kvorum.testing.groups is deprecated; to simulate a cluster, use kvorum.testing.simulate",
    DeprecationWarning,
    stacklevel=2,
)
