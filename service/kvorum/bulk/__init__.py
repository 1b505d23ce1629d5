"""Imports, exports and rollbacks of keys. The `kvorum` command only parses and prints.

A change is read (``formats``, ``history``), planned (``planning``), shown by the command, and
checked and applied (``writing``). ``importing`` and ``exporting`` have those commands' steps.
``key_changes`` and ``selection`` are the model that all share. ``resuming`` continues an import,
``settings_types`` validates an import, and ``recovery`` finds the writes that a cluster missed.
A revert is planned by the node, in :mod:`kvorum.node.kv.reverts`.

This package is part of kvorum-client, so it must not import the server's dependencies.
"""
