"""The past changes of keys, with their times, authors and changesets.

Every change enters the *shared history*. Three other structures keep copies for longer:

=========  ========================  =============================  ==========================
history    module                    has                            copies
=========  ========================  =============================  ==========================
shared     :mod:`.event_history`     the newest changes of all keys
retained   :mod:`.retention`         those of a declared prefix     in the entry of the change
folder     :mod:`.folder_histories`  a folder's newest changes      just before a compaction
pin        :mod:`.pins`              a changeset's net changes      when its revert starts
=========  ========================  =============================  ==========================

Watches and reads at a revision use only the shared history. Backups have only the retained ones.
A retained history and a folder's history share their structure (:mod:`.prefix_history`).

Beside the changes, :mod:`.attribution` records each revision's time and author, :mod:`.changesets`
its changeset and message, and :mod:`.ended_leases` what a revert must know about ended leases.

A history has a *start*, and every change after it. Limits and erasure only move the start, so no
history has a hole, and all agree where they overlap. A read uses the one that reaches furthest back
(:mod:`.history_sources`). Each history stores the record that a change replaced; the one that it
wrote is in the key's next change, or in the store.

Which changes a history has is replicated state. When their memory is freed is not, nor is the size
of the steps in which long work is done. The state machine updates them through :mod:`.histories`,
which lists the order of the steps.
"""
