"""The data directory of a stopped node, with entries that a state machine can apply."""

from msgspec.structs import replace

from kvorum.mvcc.commands import Put, encode_batch, encode_command
from kvorum.raft.types import EntryKind
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.backup.sample_state import STAMP
from tests.support.storage.logs import entry, state
from tests.support.storage.opening import opened

WRITES = 9


async def survivor() -> MemoryFileSystem:
    """Write one key per entry. The last two are not known to be committed."""
    fs = MemoryFileSystem()
    storage = await opened(fs)
    for index in range(1, WRITES + 1):
        put = encode_command(Put(f"r{index}", b"k%d" % index, b'"%b"' % (b"v" * 200)))
        written = replace(entry(index), kind=EntryKind.COMMANDS, data=encode_batch([put], STAMP))
        await storage.log.append(state(1, "n", min(index, WRITES - 2)), [written])
    await storage.close()
    return fs
