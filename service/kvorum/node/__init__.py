"""A running cluster member: the Raft core and the state machine, connected to their clients.

Everything here runs on one event loop. Start with :mod:`~kvorum.node.member`, which assembles the
components. Requests take these paths::

    write: service -> writes -> proposals -> driver -> (Raft) -> applier -> waiter
    read:  service -> reads -> linearizable -> driver -> (Raft) -> waiter
"""
