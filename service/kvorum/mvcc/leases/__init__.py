"""The leases: deadlines at which the attached keys are deleted.

A client grants a lease and renews it. A key's own TTL is an *implicit* lease, which has only that
key and ends when the key is overwritten or deleted. Both kinds are in :mod:`.live_leases`.

Deadlines are in log time, so all replicas see a lease expire in the same entry. From then on no
command can use it. Its keys are deleted after that entry's commands, or in the next entries if many
leases expire at once. How leases have ended is history: :mod:`kvorum.mvcc.history.ended_leases`.
"""
