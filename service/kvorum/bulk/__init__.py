"""Imports, exports and rollbacks of keys. The `kvorum` command only parses and prints.

A change is read (``formats``, ``history``), planned (``planning``), shown by the command, and
applied (``writing``). ``importing`` and ``exporting`` are the steps of those two commands.
``key_changes`` and ``selection`` are the model that all share. ``resuming`` continues an import,
``settings_types`` validates an import, and ``recovery`` finds the writes that a cluster missed.
A revert is planned by the node, in :mod:`kvorum.node.kv.reverts`.

This package is part of kvorum-client, so it must not import the server's dependencies.
"""
