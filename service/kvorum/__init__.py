"""kvorum: a key-value store replicated with Raft.

The public modules are :mod:`kvorum.client` (with ``errors``, ``txn`` and ``model``),
:mod:`kvorum.errors`, :mod:`kvorum.testing` with its submodules, and :mod:`kvorum.cli.main`. They
stay compatible in later releases. All other modules are internal and may change.

ARCHITECTURE.md describes the layout.
"""
