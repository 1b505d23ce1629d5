"""Run ``kvorum serve`` in a process that writes a census of its memory on SIGUSR1.

On SIGUSR2, it writes a census of its cyclic garbage instead, and stops collecting that on its own.
The argument is the file for the census. If a test has planted a mutant, it is planted here too.
"""

import asyncio
import gc
import json
import os
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import cache
from pathlib import Path
from types import FrameType, FunctionType, MethodType
from typing import Any

from kvorum.cli.main import main
from kvorum.mvcc.history.structs import PrefixHistoryView
from kvorum.mvcc.keys.store_blocks import RowKind
from kvorum.node.integrity import scrub
from tests.faults.soak.tables import count_outcomes, empty_caches, find_tables, replicated_objects

MUTANT_VARIABLE = "PLANTED_MUTANT"
BLOCKS = "allocated blocks"
"""All small allocations. They include objects that the garbage collector does not track."""
SNAPSHOT_ROWS = "snapshot rows"
"""Counted apart from other tuples, because a paused scrub or snapshot holds a block of them."""
HISTORY_VIEWS = f"objects of {PrefixHistoryView.__module__}.{PrefixHistoryView.__qualname__}"
"""A scrub or a snapshot has one for each history. They keep its dropped rows in memory."""
OUTCOMES = "outcomes"
"""Their number follows the request rate, so it is compared with its limit instead of its past."""


@cache
def _frozen_tables() -> list[Any]:
    """Freeze all objects, so that a census need not scan them. Return the tables among them."""
    gc.unfreeze()
    gc.collect()
    found = find_tables(gc.get_objects())
    gc.freeze()
    return found


def _is_snapshot_row(value: object) -> bool:
    return type(value) is tuple and len(value) == 6 and type(value[3]) is RowKind


def write_census(file: Path) -> None:
    """Count the live objects by type. Those that the first census has frozen are omitted."""
    tables = _frozen_tables() + find_tables(gc.get_objects())
    empty_caches(tables)
    gc.collect()
    blocks = sys.getallocatedblocks()
    replicated = replicated_objects(tables)
    objects = [each for each in gc.get_objects() if id(each) not in replicated]
    types = Counter(map(type, objects))
    rows = sum(map(_is_snapshot_row, objects))
    types[tuple] -= rows
    counts = Counter(
        {BLOCKS: blocks - len(replicated), SNAPSHOT_ROWS: rows, OUTCOMES: count_outcomes(tables)}
    )
    for kind, count in types.items():
        counts[f"objects of {kind.__module__}.{kind.__qualname__}"] += count
    _write(file, counts)


def _schedule_census(file: Path) -> None:
    """Leave the census to the event loop, because a signal can interrupt the update of a cache."""
    asyncio.get_running_loop().call_soon_threadsafe(write_census, file)


def write_garbage(file: Path) -> None:
    """Count the unreachable reference cycles by the objects in them, and then free them."""
    gc.disable()
    gc.set_debug(gc.DEBUG_SAVEALL)
    gc.collect()
    gc.set_debug(0)
    counts = Counter(" -> ".join(map(_describe, cycle)) for cycle in _cycles(gc.garbage))
    gc.garbage.clear()
    gc.collect()
    _write(file, counts)


def _cycles(garbage: list[object]) -> Iterator[list[object]]:
    """Yield reference cycles, at least one from each connected group of ``garbage``."""
    unvisited = {id(each) for each in garbage}
    path: list[object] = []
    positions: dict[int, int] = {}  # in the path, by id
    branches = [iter(garbage)]
    while branches:
        for each in branches[-1]:
            if id(each) in positions:
                yield path[positions[id(each)] :]
            elif id(each) in unvisited:
                unvisited.remove(id(each))
                positions[id(each)] = len(path)
                path.append(each)
                branches.append(iter(gc.get_referents(each)))
                break
        else:
            branches.pop()
            if path:
                del positions[id(path.pop())]


def _describe(value: object) -> str:
    """Name an object's type. Frames and functions also get the name that leads to their code."""
    if isinstance(value, FrameType):
        return f"frame of {value.f_code.co_qualname}"
    if isinstance(value, FunctionType | MethodType):
        return f"function {value.__qualname__}"
    return type(value).__qualname__


def _write(file: Path, counts: Counter[str]) -> None:
    partial = file.with_suffix(".partial")
    partial.write_text(json.dumps(counts))
    partial.rename(file)


def _mutant() -> AbstractContextManager[None]:
    name = os.environ.get(MUTANT_VARIABLE)
    if not name:
        return nullcontext()
    from tests.faults.mutants.catalogue import MUTANTS  # noqa: PLC0415 - slow to import
    from tests.faults.mutants.mutant import planted  # noqa: PLC0415

    return planted(MUTANTS[name])


if __name__ == "__main__":
    census = Path(sys.argv[1])
    signal.signal(signal.SIGUSR1, lambda _number, _frame: _schedule_census(census))
    signal.signal(signal.SIGUSR2, lambda _number, _frame: write_garbage(census))
    scrub.SHARE = 2  # A measurement waits for the scrub, whose pauses could last for many rounds.
    sys.argv[1:] = ["serve"]
    with _mutant():
        main()
