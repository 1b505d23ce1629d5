"""Imports, exports and rollbacks of keys. The `kvorum` command only parses and prints.

- ``readers``, ``writers``: the file formats.
- ``source``: the input of an import, with its encoding, format and conversions.
- ``importing``: the steps of an import, which ``import_batches`` or ``replacing`` then writes.
- ``resuming``: whether an interrupted import may continue.
- ``undoing``: the undo of a plain import.
- ``selection``, ``lookups``: the keys that a command selects, and reading them by name.
- ``journal``: what a command that writes more than once has written, and its undo.
- ``space``: whether a change fits the quota.
- ``exporting``: the selection of keys, and the output file.
- ``change_set``: the keys that a bulk change adds, changes and deletes.
- ``differences``: the places in which two versions of one value differ.
- ``reconciling``: making a key or prefix equal to a file or to its earlier state.
- ``past_states``: the past changes and states of a key or prefix.
- ``mirror_copies``: the mirrors' copies of a key whose history is erased.
- ``merging``, ``lost_writes``: the three-way comparison that finds the writes a cluster missed.

This package is part of kvorum-client, so it must not import the server's dependencies.
"""
