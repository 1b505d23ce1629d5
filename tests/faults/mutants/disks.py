"""Mutants of the on-disk log, snapshots and recovery."""

from kvorum.storage import segment, snapshot_store
from kvorum.storage.recovery import Replay, SegmentScan
from kvorum.storage.snapshot_file import SnapshotEncoder, SnapshotScan
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.storage.wal import LogWriter, Wal
from tests.faults.mutants.mutant import Edit, Mutant
from tests.simulator.memory_fs import MemoryFileSystem

DISKS = (
    Mutant(
        "log-not-synced",
        "a batch is written but not synced",
        ("disk", "simulator"),
        (Edit(LogWriter, "write", "self._file.write_durably(", "self._file.write("),),
    ),
    Mutant(
        "append-completes-before-write",
        "the WAL reports a batch as durable once it is queued for the writer thread",
        ("simulator",),
        (Edit(Wal, "append", "self._write, frame))", "self._write, frame)) and _done()"),),
    ),
    Mutant(
        "page-cache-trusted",
        "recovery reads data from the page cache that a failed sync did not persist",
        ("disk", "simulator"),
        (
            Edit(MemoryFileSystem, "read", ".durable", ".data"),
            Edit(MemoryFileSystem, "_on_disk", "if path not in self.in_use:", "if False:"),
        ),
    ),
    Mutant(
        "torn-tail-accepted",
        "a record with a partly written payload is accepted as complete",
        ("disk", "simulator"),
        (Edit(SegmentScan, "_payload", " and crc32c(payload) == header.payload_crc", ""),),
    ),
    Mutant(
        "header-crc-unchecked",
        "the checksum of a record's header is not verified",
        ("disk", "simulator"),
        (
            Edit(
                segment,
                "decode_header",
                "if crc32c(header[: _HEADER.size]) != checksum:",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "corruption-treated-as-torn-tail",
        "recovery truncates the log at any unreadable record, even an acknowledged one",
        ("disk", "simulator"),
        (
            Edit(
                SegmentScan,
                "_check_torn_payload",
                "if not self._has_unwritten_sector(end):",
                "if False:",
            ),
            Edit(SegmentScan, "_check_torn_payload", "if self.used > end:", "if False:"),
        ),
    ),
    Mutant(
        "segment-name-not-synced",
        "the directory is not synced after a segment is created",
        ("disk", "simulator"),
        (Edit(segment, "create_segment", "fs.rename_durably(", "fs.rename("),),
    ),
    Mutant(
        "vote-not-recovered",
        "recovery does not restore the node's vote",
        ("disk", "simulator"),
        (
            Edit(
                segment,
                "_decode_state",
                "NodeId(body[_STATE.size : end].decode()) if flags & _HAS_VOTE else None",
                "None",
            ),
        ),
    ),
    Mutant(
        "truncation-not-replayed",
        "recovery keeps entries that a later batch replaced",
        ("disk", "simulator"),
        (Edit(Replay, "_truncate", "if first > self._end:", "if True:"),),
    ),
    Mutant(
        "superseded-log-kept",
        "recovery keeps the entries that an installed snapshot superseded",
        ("disk",),
        (Edit(Replay, "settle", "if void:", "if False:"),),
    ),
    Mutant(
        "base-not-recovered",
        "recovery ignores the base recorded in the log",
        ("disk",),
        (Edit(Replay, "apply", "if batch.base is not None:", "if False:"),),
    ),
    Mutant(
        "older-snapshot-despite-a-gap",
        "recovery uses the older snapshot although there is a gap between it and the log",
        ("disk",),
        (Edit(Replay, "settle", "reason = self._gap()", "reason = None"),),
    ),
    Mutant(
        "segments-released-too-early",
        "segments are deleted once the newest snapshot covers them, although the older needs them",
        ("disk",),
        (
            Edit(
                snapshot_store.Snapshots,
                "oldest",
                "return kept[0] if len(kept) > 1 else None",
                "return kept[-1] if kept else None",
            ),
        ),
    ),
    Mutant(
        "snapshot-crc-unchecked",
        "a snapshot's checksums are not verified when it is read",
        ("disk",),
        (
            Edit(
                SnapshotScan,
                "next_block",
                "if chained_crc(self._chain, length, block) != crc:",
                "if False:",
            ),
            Edit(
                SnapshotScan,
                "_end",
                "if self._expected is not None and self.checksum != self._expected.checksum:",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "snapshot-renamed-before-sync",
        "a snapshot is renamed into place before its content is durable",
        ("disk", "simulator"),
        (Edit(SnapshotEncoder, "finish", "self._file.sync()", "pass"),),
    ),
    Mutant(
        "snapshot-name-not-synced",
        "segments are deleted although a new snapshot's directory entry is not synced",
        ("disk", "simulator"),
        (Edit(SnapshotFiles, "adopt", "self.fs.sync_directory(self.directory)", "pass"),),
    ),
    Mutant(
        "received-snapshot-not-synced",
        "a snapshot from the leader is renamed into place before its content is durable",
        ("disk", "simulator"),
        (
            Edit(snapshot_store._Inbound, "complete", "file.sync()", "pass"),
            # Verification reads from the disk, which syncs the file as well.
            Edit(snapshot_store._Inbound, "complete", "verify(files.fs, ", "(files.fs, "),
        ),
    ),
)
