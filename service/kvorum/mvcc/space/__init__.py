"""What keys and leases cost, and whether a write has room.

The store reports each changed record to :mod:`.usage`, which keeps the total size, that of each
folder (:mod:`.folder_sizes`) and that of each declared prefix (:mod:`.declarations`). No write
scans keys to learn a size.

Before a write changes anything, :mod:`.quota` applies the rule in :mod:`.admission`, which compares
its growth with the quotas of its prefixes and of the store. A write that does not grow is admitted.
One that reaches the store's quota makes the store *full*. A full store grows only into its
:mod:`.reserve`. The largest of the :mod:`.consumers` gets none of that, so the others can still
write.

The store's quota arrives in each batch's stamp, and being full is replicated state
(:mod:`.fullness_tables`). Every replica therefore admits the same writes, whatever its settings.
"""
