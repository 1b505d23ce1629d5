"""A client that repeatedly takes backups from random nodes and loads them."""

import asyncio
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from random import Random

from msgspec import Struct

from kvorum.errors import OutcomeUnknown, Rejected, SnapshotDamaged
from kvorum.mvcc.format_level import RETENTION_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.node.service import KvService
from kvorum.restore.load import load_backup
from tests.simulator.history import WrongAnswer
from tests.simulator.history_checks import check_restored
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.oracle import Oracle
from tests.simulator.sim_clients import Actor, Line, Machine

_FILE = Path("/backup")
_PIECE_BYTES = 1000


class Saved(Struct, frozen=True):
    """A loaded backup. ``least`` is a revision acknowledged before the backup was requested."""

    machine: StateMachine
    least: int


class Saver(Actor):
    def __init__(self, machines: Sequence[Machine], line: Line, random: Random) -> None:
        super().__init__("saver", machines, line, random)
        self.saved: list[Saved] = []

    async def run(self) -> None:
        """Take backups until ``stopping`` is set."""
        while not self.stopping:
            await asyncio.sleep(self._random.random() * 4)
            await self._save()

    async def _save(self) -> None:
        request_id = self._new_id()
        try:
            written = await self._call(lambda service: service.put(request_id, b"saver", b"1"))
            raw = await self._call(lambda service: asyncio.ensure_future(read_backup(service)))
        except Rejected, OutcomeUnknown, OSError, SnapshotDamaged:
            return
        fs = MemoryFileSystem()
        fs.replace(_FILE, raw)
        backup = load_backup(fs, _FILE, lambda _done, _total: None)
        self.saved.append(Saved(backup.machine, written.revision))


async def read_backup(service: KvService) -> bytes:
    """Download a full backup from a node."""
    raw = b""
    with closing(await service.open_backup()) as backup:
        while piece := await backup.read(len(raw), _PIECE_BYTES):
            raw += piece
    return raw


def check_saved(oracle: Oracle, saved: Sequence[Saved]) -> None:
    """Check that each backup matches the log at its revision and has all earlier writes.

    Raises :class:`WrongAnswer`.
    """
    for backup in saved:
        machine = backup.machine
        revision = machine.revision
        if revision < backup.least:
            raise WrongAnswer(
                f"a backup ends at revision {revision}, {backup.least} was acknowledged"
            )
        page = machine.range(prefix_range(b""), limit=1 << 20, bytes_max=1 << 40)
        found = {key: (record.value, record.mod_revision) for key, record in page.items}
        kept = oracle.store.at(revision)
        expected = {key: (record.value, record.mod_revision) for key, record in kept.items()}
        if found != expected:
            raise WrongAnswer(f"a backup at {revision} has {found}, but the log says {expected}")
        if machine.level >= TEAMS_LEVEL:
            check_restored(oracle, machine, revision, machine.applied_index)
        elif machine.level >= RETENTION_LEVEL:
            raise WrongAnswer(f"a backup has format level {machine.level}, which 0.10 cannot read")
        else:
            check_declarations(oracle, machine, machine.applied_index)


def check_declarations(oracle: Oracle, machine: StateMachine, index: int) -> None:
    """Check that a backup below format level 12 has the declarations of a log entry, no more."""
    expected = [table.declaration for table in oracle.tables_at(index)]
    if machine.declarations != expected:
        raise WrongAnswer(f"a backup declares {machine.declarations}, but the log says {expected}")
    for table in machine.retention.histories:
        if len(table) or table.start.revision != machine.revision:
            raise WrongAnswer(f"a restore has kept the history of {table.declaration}")
