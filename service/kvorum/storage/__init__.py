"""The write-ahead log, snapshots and the data directory. This docstring specifies their formats.

All integers are little-endian. CRC means CRC-32C (Castagnoli, RFC 3720 §12.1).
"Sector" means 512 bytes at a multiple of 512 from the start of the file.

Data directory
==============
::

    LOCK                      flock(2)ed by the running node; holds its process id, decimal
    identity.json             {"format": 2, "node_id": …, "member_id": …, "uid": …,
                               "cluster_id": …, "members": […]}
    mismatch.json             {"member_id": …, "index": …}: where that member's state
                               diverged from the majority's; with "damage": what it found
                               to be damaged; absent otherwise
    restored.json             what ``kvorum snapshot restore --replace`` has replaced, and when
    wal/0000000000000001.wal  segments of the log
    wal/installing-*.tmp      names the last snapshot from a leader (``recovery.mark_install``)
    snapshots/*.snap          snapshots; *.part is being received and only partly valid
    */owner.json              in wal and snapshots: a copy of the identity of the directory
                              that they belong to (``kvorum.storage.ownership``)
    *.tmp                     unfinished file; ignored and removed at startup
    *.unreadable              a file with bad sectors that a repair could not move; ignored

"format" is 2 at the first format level (``kvorum.mvcc.format_level``) and equals the level after
that.

``identity.json`` is written after the first segment, so a directory with an identity always has a
log. The field ``rescue`` marks an interrupted ``kvorum recover``, which must be run again.
``restoring`` is present while a backup is being restored into the directory, and
``putting_aside`` while a former member's data is being archived (``kvorum.storage.datadir``).

Segments
========
A segment is named after the sequence number of its first record, in 16 hexadecimal digits. It is
preallocated at full size, so that it reads as zeros, and synced under a temporary name. It is then
renamed, and the directory is synced before the first record is written. After a crash, every
segment therefore has its full size and header. Segments that snapshots cover are removed oldest
first, with a sync after each; a log whose first segment was removed this way is called *released*.
A segment is removed only if a later one contains a hard state.

=======  ====  ==================================================================
offset   size  segment header (sector 0)
=======  ====  ==================================================================
0        8     ``b"KVORUMW1"``; the last character is the file version
8        8     first sequence number, equal to the name
16       8     size of the file in bytes
24       4     checksum (below) of the preceding record; 0 before record 1
28       4     CRC of bytes 0 to 27
512      8     seal (sector 1): sequence number of the next segment, or 0
520      4     CRC of bytes 512 to 519, or 0
1024           records
=======  ====  ==================================================================

The rest of sectors 0 and 1 is zero. The seal is written once the next segment is durable,
so that the loss of that segment can be detected. Nothing else in a segment is ever overwritten,
except that recovery fills a torn tail with zeros.

Records
=======
A record is the unit of one write and one sync, and is recovered entirely or not at all. Records are
contiguous, and their offsets and lengths are multiples of 32, so a record header never crosses a
sector boundary. Sequence numbers start at 1 and have no gaps. A record that does not fit starts a
new segment, which is larger than usual if necessary. While the directory is not at its path, the
last segment grows beyond its recorded size instead.

=======  ====  ==================================================================
offset   size  record header
=======  ====  ==================================================================
0        4     length of the payload that follows the header, at most 2^28
4        4     checksum of the preceding record; 0 for record 1
8        8     sequence number
16       4     CRC of the payload
20       4     number of entries
24       4     flags: 1 hard state, 2 it has a vote, 4 the payload is stuffed, 8 base
28       4     **checksum** of the record: CRC of bytes 0 to 27
=======  ====  ==================================================================

Payload::

    hard state  u64 term, u64 commit, u16 length of the vote, the vote in UTF-8  (flag 1)
    base        u64 term, u64 index                                               (flag 8)
    entries     u64 index of the first, then for each: u64 term, u8 kind, u32 size of data,
                then the data of all, in order         (if the number of entries is not 0)
    padding     2 to 33 bytes of 0xA5, up to a multiple of 32

Without flag 2 the vote is absent and its length 0. Entries have consecutive indexes. If
their first index is not above the last one stored, they replace it and all that follow.
A **base** records that a snapshot ending with that entry was installed. It invalidates the entries
in all earlier records, and later entries continue directly after it.

**Stuffing.** A payload with 256 consecutive zero bytes (before padding) is stored with ``FF FF``
inserted before every 254 bytes. Every sector of a record therefore has at least two non-zero bytes,
whatever its data, and *an all-zero sector in a record proves that the sector was never written* (or
was later lost entirely).

Recovery
========
A disk writes each sector atomically, but in any order until a sync returns. A record is written
only after the previous record's sync has returned. So only the last record can be torn, it was
never acknowledged, and its unwritten sectors are zero. No crash makes a file shorter than its
header says. Only ``kvorum recover`` accepts such a file, as the last copy of the data, and treats
the missing bytes as zeros.

========================================================  ===========================
condition                                                 outcome
========================================================  ===========================
no segment at all; gap in names                           refuse
first segment missing, and there is no snapshot           refuse
segment header damaged, or not matching name and chain    refuse (it was synced)
newest segment is sealed                                  refuse: a later one is missing
bad record before the first of the next segment           refuse
data after the last record of an older segment            ignored
header not zero, its CRC wrong                            refuse (a sector is atomic)
header valid; sequence, chain or length impossible        refuse (stale, misplaced)
payload CRC wrong, no zero sector in the record           refuse: it had been written
payload CRC wrong, zero sector, all zero after it         torn: cut, with a warning
payload CRC wrong, zero sector, other bytes after it      refuse
header zero, all zero after it                            end of the log
header zero, rest of its sector not                       refuse
header zero, a complete later record after it             refuse
header zero, other bytes in later sectors                 torn: cut, with a warning
newest segment shorter than its header says               refuse; a last copy: see above
CRC right, content impossible (indexes with a gap,        refuse
decreasing terms, commit beyond the last entry)
leftover ``*.tmp``                                        removed
========================================================  ===========================

Clients control the data in a torn record, so it can resemble other records. A *later record* must
therefore have a valid header and payload, end within the written bytes, and have a sequence number
that leaves at least 64 bytes for each record between it and the missing one.

The log is then compared with the newest valid snapshot, or with entry 0 if there is none. The log's
*start* is its last base, or else the position before its first entry. Only entries after the
snapshot are kept.

========================================================  ===========================
condition                                                 outcome
========================================================  ===========================
start is after the snapshot                               refuse: a snapshot is missing
start is the snapshot's last entry                        the log continues it
that entry is in the log, in the same term                the log continues it
log ends before it, or holds another term there           void: a base is written
... but an entry that far or further was committed        refuse
released, and no hard state in it                         refuse
========================================================  ===========================

A log is void if a crash came after a snapshot was received and before its base was written, or if
the snapshot covers entries that were committed before this node stored them. In both cases, any
entries that the log has after the snapshot were never committed. A hard state older than the
snapshot is raised to the snapshot's term with no vote, since any vote would be in the log.
An old copy of the log is void too, so a log that ends before the snapshot causes a warning, unless
that snapshot was being installed (``kvorum.storage.recovery``).

There is one exception to "refuse". Damaged bytes that precede the snapshot's last entry are skipped
with a warning, up to the next valid record or segment, if the records after them contain a hard
state and start no later than the entry after the snapshot. Whatever the damaged records held has
then been replaced.

"Cut" means filled with zeros and synced before anything is appended. "Refuse" means that the node
does not start and nothing on disk changes. Recovered data is synced before it is used, because the
process may have died between a write and its sync while the machine kept running. It is read from
the disk, because the page cache still holds what a failed sync did not write
(``kvorum.storage.fs``).

A block that cannot be read stops recovery, with one exception: if the file system reports that the
block was never written (``kvorum.storage.fs.failed_writes``), it counts as zeros under
the rules above and is then overwritten with zeros.

Recovery guarantees that the result is a prefix of the appended batches and includes every
acknowledged batch. The exception is a disk that turns whole acknowledged sectors into zeros, such
as one that lies about flushing its cache: those look as if they were never written. Any other
damage to acknowledged batches that are still needed is refused.

Snapshots
=========
A snapshot is named ``index-term-checksum.snap``: the index and term of the last entry it covers, in
16 hexadecimal digits each, and the CRC of the whole file, in 8. A file gets this name once it is
complete and synced, and the directory is synced before the snapshot is relied on. The two newest
are kept.

=======  ====  ==================================================================
offset   size  header
=======  ====  ==================================================================
0        8     ``b"KVORUMS1"``; the last character is the file version
8        8     term of the last entry
16       8     index of the last entry
24       4     size of the cluster ID
28       4     size of the membership
32       …     cluster ID in UTF-8; membership (``raft.membership``)
…        4     CRC of the preceding bytes
=======  ====  ==================================================================

The blocks of the state follow. Each is opaque to this package, is at most 2^28 bytes long, and is
prefixed with ``u32 length, u32 CRC``. That CRC covers the u32 CRC of the preceding block (of the
header, for the first block), the u32 length and the block, so a damaged, missing, repeated or
reordered block is detected. The trailer is a block of length 0 whose content is the u64 number of
blocks and their u64 total size. Nothing follows it.

A snapshot is valid if it matches this description and the CRC of the whole file is the one in its
name. An invalid snapshot is never used. A node starts from the newest valid one and warns about
each invalid one; WAL recovery decides whether that is enough. A snapshot of another cluster or
file version is not skipped: the node refuses to start.

A snapshot that is being received is stored in ``index-term-checksum.part``, and may not be synced.
After a restart, the header and the valid blocks that follow it count as received.

A backup is a snapshot file with any name and from any cluster. Its block checksums and trailer
still reveal any damage.
"""
