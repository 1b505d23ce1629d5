"""The names and the stored format of continuous backups."""

import pytest
from msgspec.structs import replace

from kvorum.backup.files import (
    File,
    decode_segment,
    encode_segment,
    files_of,
    time_text,
)
from kvorum.mvcc.changes import Replay
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Record
from tests.support.backup.stored_files import STORED
from tests.support.storage.logs import flipped


def full(index: int, series: str = "c.1") -> File:
    return File("kv", index * 1000, series, index, index)


def test_names_round_trip_and_other_files_are_ignored() -> None:
    file = File("a-b.c", 1_795_402_800_007, "ab12.cd", 9, 12, 10, 5550, True, True)
    assert file.name == "a-b.c-20261123T030000.007Z-ab12.cd-r9-i12-a10-t5550-u.changes.age"
    others = [
        "kvorum-20261123T030000Z-r5.snapshot",
        f"{file.name}.1f2e3d4c.unfinished",
        file.name.replace("1123", "1399"),
    ]
    assert files_of([file.name, *others, full(3).name]) == [full(3), file]


# --- File version 1 ------------------------------------------------------------------------

STORED_NAME = "kvorum-20270115T080000.400Z-c.1-r2-i4-a0-t400-u.changes"


def test_a_segment_of_version_1_is_restored() -> None:
    [file] = files_of([STORED_NAME])
    replay = Replay(StateMachine(), 0, 99, 1 << 62)
    replay.add(decode_segment(file, STORED))
    replay.verify()
    machine = replay.finish()
    assert dict(machine.store) == {b"\xff": Record(b"1", 1, 2, 2, "l", "text/plain")}
    assert (list(machine.users.users), time_text(replay.time_ms)) == (
        ["ann"],
        "2027-01-15T08:00:00.400Z",
    )
    assert b"".join(encode_segment(file, bytes(decode_segment(file, STORED)))) == STORED


def test_any_damage_to_a_segment_is_detected() -> None:
    [file] = files_of([STORED_NAME])
    for offset in range(len(STORED)):
        for content in (flipped(STORED, offset), STORED[:offset]):
            with pytest.raises(ValueError, match=r"checksum is wrong|file version"):
                decode_segment(file, content)
    with pytest.raises(ValueError, match="renamed"):
        decode_segment(replace(file, revision=3), STORED)
    with pytest.raises(ValueError, match="file version 3; use a newer release"):
        decode_segment(file, b"KVORUMC3")
