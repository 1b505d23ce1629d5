"""The names, chains, retention and stored format of continuous backups, and times as typed."""

import time
from argparse import ArgumentTypeError
from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from kvorum.cli.backup_chains import (
    File,
    chains_of,
    decode_segment,
    encode_segment,
    expired,
    files_of,
    time_text,
)
from kvorum.cli.parsers.node import time_ms
from kvorum.mvcc.changes import Replay
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Record
from tests.unit.storage.logs import flipped


def full(index: int, series: str = "c.1") -> File:
    return File("kv", index * 1000, series, index, index)


def segment(after: int, index: int, series: str = "c.1") -> File:
    return replace(full(index, series), after_index=after)


def listed(*files: File) -> list[File]:
    return files_of(file.name for file in files)


def test_names_round_trip_and_other_files_are_ignored() -> None:
    file = File("a-b.c", 1_795_402_800_007, "ab12.cd", 9, 12, 10, 5550, True, True)
    assert file.name == "a-b.c-20261123T030000.007Z-ab12.cd-r9-i12-a10-t5550-u.changes.age"
    others = [
        "kvorum-20261123T030000Z-r5.snapshot",
        f"{file.name}.1f2e3d4c.unfinished",
        file.name.replace("1123", "1399"),
    ]
    assert files_of([file.name, *others, full(3).name]) == [full(3), file]


def test_a_chain_ends_at_a_missing_segment() -> None:
    [chain] = chains_of(listed(segment(0, 2), segment(2, 6), full(4), segment(7, 9)))
    assert (chain.segments, chain.stranded) == ([segment(2, 6)], segment(7, 9))


def test_a_segment_of_another_writer_bridges_a_hole_but_one_of_another_series_does_not() -> None:
    files = full(4), segment(2, 6), segment(7, 9)
    [chain] = chains_of(listed(*files, segment(5, 10)))
    assert (chain.end, chain.stranded) == (segment(5, 10), None)
    [chain] = chains_of(listed(*files, segment(5, 10, "c.2")))
    assert (chain.end, chain.stranded) == (segment(2, 6), segment(7, 9))


FILES = listed(
    *(full(1, "c.0"), segment(1, 2, "c.0")),
    *(full(10), segment(9, 15), full(20), segment(15, 25), full(30), segment(25, 35)),
)


@pytest.mark.parametrize(
    ("keep", "since_ms", "active", "gone"),
    [
        (4, 99_000, {"c.1"}, []),
        (3, 99_000, {"c.1"}, [full(1, "c.0"), segment(1, 2, "c.0")]),
        (2, 99_000, {"c.1"}, [full(1, "c.0"), full(10), segment(1, 2, "c.0"), segment(9, 15)]),
        (2, 99_000, {"c.0", "c.1"}, [full(10), segment(9, 15)]),
        (1, 19_000, {"c.1"}, [full(1, "c.0"), segment(1, 2, "c.0")]),
        (1, 500, {"c.1"}, []),
    ],
)
def test_retention_removes_whole_chains(
    keep: int, since_ms: int, active: set[str], gone: list[File]
) -> None:
    assert expired(FILES, keep, since_ms, active) == gone
    left = chains_of([file for file in FILES if file not in gone])
    assert {chain.end for chain in left if chain.full.series == "c.1"} == {segment(25, 35)}


def test_retention_keeps_segments_whose_full_backup_is_under_way() -> None:
    assert expired(listed(full(1), segment(5, 6, "c.2")), 1, 99_000, {"c.2"}) == []


# --- Format version 1 ------------------------------------------------------------------------

STORED_NAME = "kvorum-20270115T080000.400Z-c.1-r2-i4-a0-t400-u.changes"
STORED = bytes.fromhex(
    "4b564f52554d43310c000000931200cf000001a3185c5190170000009910a1630402cf5236d62c3aeda1500100cd"
    "0190cd01901400000095059500020100019195a3616e6e0101a09090903a0000009311929401cd012cc401ff96c4"
    "0131010101a0a09402cd0190c401ff96c40131010202a16caa746578742f706c61696e9193a16ccd1388cd145000"
    "00000032177d4696d911971b2fc32b9c141fd19656ab573622df5549d313beedcf4004"
)
"""A segment with a user, a lease and two puts. Every later release must restore it."""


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
            with pytest.raises(ValueError, match=r"checksum is wrong|format version"):
                decode_segment(file, content)
    with pytest.raises(ValueError, match="renamed"):
        decode_segment(replace(file, revision=3), STORED)
    with pytest.raises(ValueError, match="format version 2; use a newer release"):
        decode_segment(file, b"KVORUMC2")


# --- Times -----------------------------------------------------------------------------------


@pytest.fixture
def five_hours_west(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "EST5")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("five_hours_west")
@pytest.mark.parametrize(
    "text",
    [
        "2026-11-23T14:30:00Z",
        "2026-11-23T14:30:00.000999z",
        "20261123T143000Z",
        "2026-11-23 14:30 UTC",
        "2026-11-23T16:30+02:00",
        "2026-11-23 09:30",
        "2026-11-23 9:30",
        "2026-11-23 2:30 PM UTC",
        "2026-11-23 12:30am -1400",
    ],
)
def test_absolute_times(text: str) -> None:
    assert time_text(time_ms(text)) == "2026-11-23T14:30:00.000Z"


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("15m ago", 900), ("1h30m ago", 5400), ("2 Days 1 sec ago", 172_801), ("1.5 hours ago", 5400)],
)
def test_relative_times(text: str, seconds: int) -> None:
    before_ms = time.time_ns() // 10**6
    assert before_ms <= time_ms(text) + seconds * 1000 <= time.time_ns() // 10**6


@pytest.mark.usefixtures("five_hours_west")
def test_times_of_day() -> None:
    assert time_text(time_ms("2pm")).endswith("T19:00:00.000Z")
    assert time_text(time_ms("9:30")).endswith("T14:30:00.000Z")
    assert time_text(time_ms("today 09:30:05 utc")).endswith("T09:30:05.000Z")
    assert 0 < time.time() - time_ms("yesterday 23:59") / 1000 < 86_461


@pytest.mark.parametrize("text", ["", "ago", "15m", "5 months ago", "5ms ago", "20261123", "25:00"])
def test_invalid_times(text: str) -> None:
    with pytest.raises(ArgumentTypeError, match="is not a time such as"):
        time_ms(text)
