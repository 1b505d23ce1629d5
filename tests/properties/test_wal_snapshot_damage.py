"""A snapshot that is damaged at any byte is never used. Recovery uses the older one or fails.

The damage is a flipped bit, a missing or zeroed end, or trailing bytes.
"""

from collections.abc import Iterator

import pytest

from kvorum.errors import DataDirectoryError
from kvorum.storage.snapshot_file import snapshot_name
from tests.support.storage.logs import flipped
from tests.support.storage.opening import opened, with_entries
from tests.support.storage.snaps import SNAPSHOTS, snaps


def damaged(good: bytes) -> Iterator[bytes]:
    for offset in range(len(good)):
        yield flipped(good, offset, bit=offset % 8)
        yield good[:offset]
        zeroed = good[:offset].ljust(len(good), b"\0")
        if zeroed != good:
            yield zeroed
    yield good + b"\0"
    yield good + good


async def test_the_newest_damaged_at_every_byte_gives_way_to_the_older() -> None:
    fs = await with_entries(until=34, snapshots=(10, 30))
    storage = await opened(fs)
    assert storage.snapshot is not None
    path = SNAPSHOTS / (snapshot_name(storage.snapshot) + ".snap")
    for content in damaged(fs.read(path)):
        copy = fs.after_exit()
        copy.replace(path, content)
        if content[:7] == b"KVORUMS" and content[7:8].isdigit() and content[7:8] != b"1":
            with pytest.raises(DataDirectoryError, match=f"{path}: file version"):
                await opened(copy)
            continue
        found = await opened(copy)
        assert found.state == [b"state of 10"]
        assert [one.index for one in found.recovered.entries] == list(range(11, 35))
        assert str(path) in found.warnings[0]


async def test_the_only_one_damaged_at_every_byte_is_rejected_if_the_log_needs_it() -> None:
    fs = await with_entries(until=34, snapshots=(10, 30))
    older, newer = snaps(fs)
    fs.remove(SNAPSHOTS / older)
    for content in damaged(fs.read(SNAPSHOTS / newer)):
        copy = fs.after_exit()
        copy.replace(SNAPSHOTS / newer, content)
        with pytest.raises(DataDirectoryError, match=newer):
            await opened(copy)
