"""The deterministic, sans-I/O state machine: the same log gives the same state on every node.

It uses no clock, randomness, settings or disk. Everything it needs arrives in the log: time and
retention limits in each batch's stamp, and request IDs in the commands.

:mod:`.state_machine` applies the :mod:`.commands` of each entry. The state consists of *tables*,
which :mod:`.catalog` lists. Each subpackage has one topic: its data structures, and beside them, in
modules named ``*_table``, the :class:`~.table.Table` that hashes, stores, loads and erases them.

=================  ==================================================================
:mod:`.keys`       the current records, and the evaluation of transactions
:mod:`.history`    past changes, with their authors and changesets
:mod:`.space`      what keys and leases cost, and whether a write has room
:mod:`.leases`     the leases that keys are attached to
:mod:`.users`      users, roles and tokens
:mod:`.requests`   the outcomes that make a retry safe
:mod:`.cluster`    what the cluster records about itself and its members
=================  ==================================================================

The modules beside them serve all topics. :mod:`.apply` executes the commands on keys and leases.
:mod:`.snapshot` and :mod:`.restore` save and load all tables, and :mod:`.changes` is the feed of
continuous backups. :mod:`.format_level` says which rules and formats apply to an entry.
"""
