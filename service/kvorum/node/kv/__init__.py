"""The operations on keys: reads, writes, transactions, leases, watches and locks.

Each is validated, authorized and audited here for one caller. ``wiring.Kv`` builds the components
that all callers share.
"""
