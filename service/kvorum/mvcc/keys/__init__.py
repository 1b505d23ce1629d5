"""The keys: their current records, and how they are read, compared and stored.

The :mod:`.store` has one revision, which each write that changes something increases by one. It
keeps only the current record of each key. A write also appends an event with the replaced record to
the shared history, and a read at a past revision follows those events backwards.

The store makes no decisions. :mod:`kvorum.mvcc.apply` evaluates a command, with :mod:`.etcd_txn`
and :mod:`.json_compare` for its comparisons, and changes the store only once it cannot fail.

A revision with many keys is written in steps. Until the last one, readers use a *shadow* of the
store that shows the previous revision, so no reader sees a part of a revision.
"""
