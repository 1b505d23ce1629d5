"""Mutants of the on-disk log, snapshots and recovery."""

from kvorum.storage import segment, snapshot_store
from kvorum.storage.recovery import Replay, SegmentScan
from kvorum.storage.snapshot_file import SnapshotEncoder, SnapshotScan
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.storage.wal import LogWriter, Wal
from kvorum.testing.memory_fs import MemoryFileSystem
from tests.faults.mutants.mutant import Edit, Mutant

DISKS = (
    Mutant(
        "log-not-synced",
        "a batch is written, but not synced",
        ("disk", "simulator"),
        (Edit(LogWriter, "write", "self._file.write_durably(", "self._file.write("),),
    ),
    Mutant(
        "answered-before-written",
        "the log says that a batch is durable when it has only been handed to the worker",
        ("simulator",),
        (Edit(Wal, "append", "self._write, frame))", "self._write, frame)) and _done()"),),
    ),
    Mutant(
        "page-cache-trusted",
        "a start reads from the page cache what a failed sync did not write",
        ("disk", "simulator"),
        (
            Edit(MemoryFileSystem, "read", ".durable", ".data"),
            Edit(MemoryFileSystem, "_on_disk", "if path not in self.in_use:", "if False:"),
        ),
    ),
    Mutant(
        "torn-tail-accepted",
        "a record whose payload was written in part is taken for whole",
        ("disk", "simulator"),
        (Edit(SegmentScan, "_payload", " and crc32c(payload) == header.payload_crc", ""),),
    ),
    Mutant(
        "header-crc-unchecked",
        "the checksum of a record's header is not compared",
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
        "damage-cut-like-a-torn-tail",
        "whatever cannot be read ends the log, acknowledged or not",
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
        "the directory is not synced after a new segment",
        ("disk", "simulator"),
        (Edit(segment, "create_segment", "fs.rename_durably(", "fs.rename("),),
    ),
    Mutant(
        "vote-not-read-back",
        "a start forgets for whom the node had voted",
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
        "replaced-entries-return",
        "a start does not notice that a later batch replaced entries",
        ("disk", "simulator"),
        (Edit(Replay, "_truncate", "if first > self._end:", "if True:"),),
    ),
    Mutant(
        "void-log-kept",
        "entries that an installed snapshot made void are taken for its continuation",
        ("disk",),
        (Edit(Replay, "settle", "if void:", "if False:"),),
    ),
    Mutant(
        "base-not-read-back",
        "a start ignores the base recorded in the log",
        ("disk",),
        (Edit(Replay, "apply", "if batch.base is not None:", "if False:"),),
    ),
    Mutant(
        "older-snapshot-despite-a-gap",
        "the older snapshot is used although the log does not reach back to it",
        ("disk",),
        (Edit(Replay, "settle", "reason = self._gap()", "reason = None"),),
    ),
    Mutant(
        "segments-released-too-early",
        "segments go as soon as the newest snapshot covers them",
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
        "what is read from a snapshot is not compared with its checksums",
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
        "a snapshot gets its name before its content is durable",
        ("disk", "simulator"),
        (Edit(SnapshotEncoder, "finish", "self._file.sync()", "pass"),),
    ),
    Mutant(
        "snapshot-name-not-synced",
        "the directory is not synced after a new snapshot, but segments go",
        ("disk", "simulator"),
        (Edit(SnapshotFiles, "adopt", "self.fs.sync_directory(self.directory)", "pass"),),
    ),
    Mutant(
        "received-snapshot-not-synced",
        "a snapshot from the leader gets its name before its content is durable",
        ("disk", "simulator"),
        (
            Edit(snapshot_store._Inbound, "complete", "file.sync()", "pass"),
            # Verification reads from the disk, which syncs the file as well.
            Edit(snapshot_store._Inbound, "complete", "verify(files.fs, ", "(files.fs, "),
        ),
    ),
)
