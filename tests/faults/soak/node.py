"""Run ``kvorum serve`` in a process that writes a census of its memory on SIGUSR1.

The argument is the file for the census. If a test has planted a mutant, it is planted here too.
"""

import gc
import json
import os
import signal
import sys
from collections import Counter
from contextlib import AbstractContextManager, nullcontext
from functools import cache
from pathlib import Path
from typing import Any

from kvorum.cli.main import main
from kvorum.mvcc.leases import Leases
from kvorum.mvcc.snapshot import Kind
from kvorum.node.status.load.accounts import SOURCES_MAX
from kvorum.node.status.load.exchange import LoadExchange
from kvorum.node.status.load.sketch import TopK

MUTANT_VARIABLE = "PLANTED_MUTANT"
BLOCKS = "allocated blocks"
"""All small allocations. They include objects that the garbage collector does not track."""
SNAPSHOT_ROWS = "snapshot rows"
"""Counted apart from other tuples, because a paused scrub or snapshot holds a block of them."""
_FROZEN_LEASES: list[Leases] = []
_FROZEN_LOADS: list[LoadExchange] = []


def _lease_tables() -> list[Leases]:
    return [each for each in gc.get_objects() if type(each) is Leases]


@cache
def _bounded_caches() -> list[Any]:
    """Find the functions with a bounded ``lru_cache``, such as Litestar's router."""
    gc.unfreeze()
    kind = type(_bounded_caches)
    found = [each for each in gc.get_objects() if type(each) is kind and each.cache_info().maxsize]
    _FROZEN_LEASES.extend(_lease_tables())
    _FROZEN_LOADS.extend(each for each in gc.get_objects() if type(each) is LoadExchange)
    gc.collect()
    gc.freeze()
    return found


def _is_snapshot_row(value: object) -> bool:
    return type(value) is tuple and len(value) == 6 and type(value[3]) is Kind


def write_census(file: Path) -> None:
    """Count the live objects by type. Those that the first census has frozen are omitted."""
    for each in _bounded_caches():  # They would look like leaks until they are full.
        each.cache_clear()
    for leases in _FROZEN_LEASES + _lease_tables():  # So would these, which take an hour to fill.
        leases._ended.clear()
        leases._ended_before.clear()
    for load in _FROZEN_LOADS:  # These cover a few seconds, so a faster round fills more of them.
        load.accounts._previous, load.accounts._current = TopK(SOURCES_MAX), TopK(SOURCES_MAX)
        load._own, load._received = None, {}
    gc.collect()
    blocks = sys.getallocatedblocks()
    types = Counter(map(type, gc.get_objects()))
    rows = sum(map(_is_snapshot_row, gc.get_objects()))
    types[tuple] -= rows
    counts = Counter({BLOCKS: blocks, SNAPSHOT_ROWS: rows})
    for kind, count in types.items():
        counts[f"objects of {kind.__module__}.{kind.__qualname__}"] += count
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
    signal.signal(signal.SIGUSR1, lambda _number, _frame: write_census(census))
    sys.argv[1:] = ["serve"]
    with _mutant():
        main()
