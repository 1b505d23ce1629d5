"""Apply a log, and describe everything that replicas must agree on after each entry.

It uses only what the last release also has, so ``PYTHONPATH`` can select that. As a program, it
reads a :class:`Log` from standard input and writes the result of :func:`replay`, in MessagePack.
"""

import sys
from contextlib import closing
from hashlib import sha256
from random import Random

from msgspec import Struct, msgpack

from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import prefix_range, single_key


class Log(Struct):
    """Each entry is a batch, or a format level. ``seed`` selects the reads and snapshots."""

    seed: int
    folder_histories_max: int
    entries: list[bytes | int]


def replay(log: Log) -> list[dict[str, str]]:
    """Return checksums of each entry's outcomes and state, and of some reads and snapshots."""
    random, machine = Random(log.seed), StateMachine()
    step_keys = random.choice((2, 16, 1024))
    machine.use_thresholds(
        Thresholds(folder_histories_max=log.folder_histories_max, step_keys=step_keys)
    )
    results = []
    for index, entry in enumerate(log.entries, 1):
        seen: dict[str, object] = {}
        if isinstance(entry, int):
            machine.apply_level(index, entry)
        else:
            seen["outcomes"] = machine.apply(index, entry)
        seen["state hash"] = machine.state_hash
        if random.random() < 0.1:
            seen["reads"] = _read(machine, random)
        if random.random() < 0.02 or index == len(log.entries):
            seen["snapshot"] = _reload(machine)
        results.append({name: sha256(msgpack.encode(seen[name])).hexdigest() for name in seen})
    return results


def _read(machine: StateMachine, random: Random) -> object:
    """Read the history of a folder and of one of its keys, and look for a changeset."""
    folder = random.choice((b"a/", b"busy/", b"team-1/", b"many-1/", b"pr-1/"))
    of_folder = machine.history_of(prefix_range(folder))
    of_key = machine.history_of(single_key(folder + b"1"))
    changeset = random.randint(1, max(1, machine.revision))
    return (
        of_folder.oldest_revision,
        of_folder.oldest_unix_ms,
        [past for _, past in of_folder.back_from(machine.revision, 0) if past is not None],
        of_key.changes_of_key(0, 1000),
        machine.history_of_changeset(changeset).has_all_of(changeset),
    )


def _reload(machine: StateMachine) -> list[bytes]:
    """Replace the state by its own snapshot, and return that."""
    with closing(machine.freeze()) as frozen:
        blocks = list(frozen.blocks())
    restore = Restore()
    for block in blocks:
        restore.add(block)
    machine.adopt(restore.finish())
    return blocks


if __name__ == "__main__":
    results = replay(msgpack.decode(sys.stdin.buffer.read(), type=Log))
    sys.stdout.buffer.write(msgpack.encode(results))
