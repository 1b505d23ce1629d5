"""A running cluster member: the Raft core and the state machine, connected to their clients.

Everything here runs on one event loop. Start with :mod:`~kvorum.node.member`, which lists the
subpackages. Each may import only those that precede it there, and has one ``tick()`` for its
periodic work. Requests take these paths::

    write: service -> kv.writes -> consensus.proposals -> driver -> (Raft) -> applier -> waiter
    read:  service -> kv.reads -> consensus.linearizable -> driver -> (Raft) -> waiter
"""
