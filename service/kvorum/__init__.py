"""kvorum: a key-value store replicated with Raft.

docs/reference/compatibility.md lists the names that stay compatible. All others are internal.

ARCHITECTURE.md describes the layout.
"""
