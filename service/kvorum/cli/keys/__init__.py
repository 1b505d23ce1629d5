"""The commands for keys, transactions, leases and locks, and what they print after a write."""
