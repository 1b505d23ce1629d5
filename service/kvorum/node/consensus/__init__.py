"""Replication: everything that feeds the Raft core or carries out its output.

This includes pending writes and reads, log time, membership changes, snapshots and adaptive
timeouts. No other package changes the core or reads its private state. ``driver.Driver`` builds
the components, and ``context.NodeContext`` is what all higher subpackages share.
"""
