"""The workload of a continuous backup, whose chains are restored to several points in time.

The client stands in for ``kvorum backup --follow``: it takes a full backup, and then fetches the
changes after it from random nodes. The nodes' side and the replay are the production code.
"""

import asyncio
from contextlib import closing
from pathlib import Path

from msgspec import Struct

from kvorum.errors import Compacted, OutcomeUnknown, Rejected, SnapshotDamaged
from kvorum.mvcc.changes import BatchHead, Received, Replay, decode_frame, encode_frame, frames_of
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.history.retained_frames import Authors
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.service import KvService
from kvorum.restore.load import load_backup
from tests.simulator.history import WrongAnswer
from tests.simulator.history_checks import check_restored
from tests.simulator.log_clock import CLOCK_FAULTS
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import Kept
from tests.simulator.sim_backups import check_declarations, read_backup
from tests.simulator.workloads.base import Workload

_FILE = Path("/backup")
_NO_LIMIT = 1 << 62
_ROUNDING_MS = 3
_CHECKED_CHAINS = 3


class _Chain(Struct):
    """A full backup and the batches after it, which lead to ``revision`` at ``time_ms``."""

    base: StateMachine
    base_ms: int
    revision: int
    time_ms: int
    users_index: int | None = None
    batches: list[bytes] = []


class ContinuousBackup(Workload):
    def start(self) -> None:
        self._chains: list[_Chain] = []
        self._needs_base = True
        self.add_client(self._follow, pause_s=0.5)

    def _now_ms(self) -> int:
        return int(self.loop.time() * 1000)

    async def _follow(self) -> None:
        try:
            await (self._start_chain() if self._needs_base else self._extend(self._chains[-1]))
        except Compacted:
            self._needs_base = True
        except Rejected, OutcomeUnknown, OSError, SnapshotDamaged:
            self.counts["backup errors"] += 1

    async def _start_chain(self) -> None:
        fs = MemoryFileSystem()
        fs.replace(_FILE, await self.call(read_backup))
        base = load_backup(fs, _FILE, lambda _done, _total: None).machine
        self._chains.append(_Chain(base, self._now_ms(), base.revision, self._now_ms()))
        self._needs_base = False

    async def _extend(self, chain: _Chain) -> None:
        after, users_index, start_s = chain.revision, chain.users_index, self.loop.time()
        requested_ms = self._now_ms()

        async def fetch(service: KvService) -> bytes:
            batch = b""
            for frame in await service.changes(after, users_index):
                batch += frame
                await asyncio.sleep(0.01)  # Writes and compactions continue during a download.
            return batch

        batch = await self.call(fetch)
        head = decode_frame(memoryview(batch))[0]
        assert isinstance(head, BatchHead), "a batch starts with its head"
        chain.batches.append(encode_frame(Received(chain.time_ms, self._now_ms())) + batch)
        chain.revision, chain.time_ms = head.revision, requested_ms
        chain.users_index = head.users_index
        self.saw(head.revision, start_s)
        self.counts["backup batches"] += 1

    def check(self, oracle: Oracle) -> None:
        for chain in sorted(self._chains, key=lambda each: -len(each.batches))[:_CHECKED_CHAINS]:
            for wanted in (
                self.random.randint(chain.base.revision, chain.revision),
                chain.revision,
            ):
                if (revision := _restore(oracle, chain, wanted, _NO_LIMIT)) != wanted:
                    raise WrongAnswer(f"a restore to revision {wanted} ended at {revision}")
            until_ms = self.random.randint(chain.base_ms, chain.time_ms)
            self._check_time(oracle, _restore(oracle, chain, _NO_LIMIT, until_ms), until_ms)

    def _check_time(self, oracle: Oracle, revision: int, until_ms: int) -> None:
        """Require that a restore to a time has no write that the leader accepted after it."""
        index = oracle.made_by[revision]
        if index and not CLOCK_FAULTS & self.cluster.trace.faults.keys():
            appended_ms = self.appended_s(index) * 1000
            if appended_ms > until_ms + _ROUNDING_MS:
                raise WrongAnswer(f"a restore to {until_ms} ms has a write of {appended_ms:.0f} ms")


def _has_authors(chain: _Chain, revision: int) -> bool:
    """Return False inside a batch at whose end no prefix is declared, which has no authors."""
    begin = chain.base.revision
    for batch in chain.batches:
        frames = list(frames_of(memoryview(batch)))
        end = next(frame.revision for frame in frames if isinstance(frame, BatchHead))
        if begin < revision < end:
            return any(isinstance(frame, Authors) for frame in frames)
        begin = end
    return True


def _restore(oracle: Oracle, chain: _Chain, until_revision: int, until_ms: int) -> int:
    """Restore a chain as the first state of a new cluster, check it, and return its revision."""
    replay = Replay(chain.base, chain.base_ms, until_revision, until_ms)
    replay.add(memoryview(b"".join(chain.batches)))
    replay.verify()
    machine, restore = replay.finish(), Restore()
    machine.rebase(1000)
    with closing(machine.freeze()) as frozen:
        for block in frozen.blocks():
            restore.add(block)
    restored = restore.finish()
    if machine.level < TEAMS_LEVEL:
        check_declarations(oracle, restored, chain.base.applied_index)
    elif _has_authors(chain, replay.revision):
        check_restored(oracle, restored, replay.revision, None)
    found = {
        key: Kept(r.value, r.create_revision, r.mod_revision, r.version, r.lease, r.content_type)
        for key, r in restored.store
    }
    if found != (expected := oracle.store.at(replay.revision)):
        raise WrongAnswer(
            f"a restore to {replay.revision} has {found}, but the log says {expected}"
        )
    return replay.revision
