"""Find the applications' verdicts on a range of keys.

Only an application may read its record, and a writer does not know which prefixes above its key are
mirrored. So the node looks the verdicts up, and reports what concerns keys that the caller may
read. It never reads the copies of the settings.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Callable

import msgspec

from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record, prefix_range, single_key
from kvorum.schemas.verdicts import (
    COPY,
    RECORDS,
    Remark,
    StoredVerdict,
    Verdict,
    is_record,
    parse_verdict_key,
)

_STEP_KEYS = 256
_STEP_BYTES = 1 << 20
_COPIES = re.compile(f"{RECORDS}[^@]*@[^/]+/{COPY}".encode())


async def find_verdicts(
    machine: StateMachine, keys: KeyRange, may_read: Callable[[KeyRange], bool]
) -> list[Verdict]:
    """Return the verdicts on the prefixes that overlap ``keys``."""

    def readable(remarks: list[Remark]) -> list[Remark]:
        return [remark for remark in remarks if may_read(single_key(remark.key.encode()))]

    verdicts = []
    async for key, record in _scan(machine, prefix_range(RECORDS.encode())):
        if (names := parse_verdict_key(key.decode(errors="replace"))) is None:
            continue
        settings = prefix_range(names[0].encode())
        overlaps = keys.start in settings or settings.start in keys
        if not (overlaps and (may_read(settings) or may_read(keys))):
            continue
        try:
            stored = msgspec.json.decode(record.value, type=StoredVerdict)
        except (ValueError, RecursionError, msgspec.DecodeError):
            continue  # No mirror wrote this, and a running one will replace it.
        can_roll_back = stored.valid_revision >= machine.store.compacted_revision
        verdicts.append(
            Verdict(
                *names,
                revision=stored.revision,
                valid_revision=stored.valid_revision if can_roll_back else 0,
                is_accepted=not stored.problems,
                is_current=await _is_current(machine, settings, stored),
                problems=readable(stored.problems),
                warnings=readable(stored.warnings),
            )
        )
    return verdicts


async def _is_current(machine: StateMachine, settings: KeyRange, verdict: StoredVerdict) -> bool:
    count = 0
    async for key, record in _scan(machine, settings):
        if not is_record(key.decode(errors="replace")):
            if record.mod_revision > verdict.revision:
                return False
            count += 1
    return count == verdict.key_count


async def _scan(machine: StateMachine, keys: KeyRange) -> AsyncIterator[tuple[bytes, Record]]:
    """Yield a range in short steps. A step that ends among copies skips the rest of them."""
    while True:
        page = machine.store.range(keys, limit=_STEP_KEYS, bytes_max=_STEP_BYTES)
        for item in page.items:
            yield item
        if not page.more or page.last is None:
            return
        copies = _COPIES.match(page.last)
        start = max(page.last + b"\0", copies[0] + b"\xff" if copies else b"")
        keys = KeyRange(start, keys.end)
        await asyncio.sleep(0)
