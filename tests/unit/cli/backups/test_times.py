"""Times as they are typed after --until."""

import time
from argparse import ArgumentTypeError
from collections.abc import Iterator

import pytest

from kvorum.backup.files import time_text
from kvorum.cli.parsers.times import time_ms
from kvorum.util.local_time import local_time


@pytest.fixture
def five_hours_west(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> Iterator[None]:
    with monkeypatch.context() as patch:
        patch.setenv("TZ", getattr(request, "param", "EST5"))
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
        "2026-11-23_09:30:00,0",
        "2026-11-23T0930",
        "20261123-093000",
        "2026-11-23T15+00:30",
        "2026-W48-1T14:30Z",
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


@pytest.mark.usefixtures("five_hours_west")
def test_a_date_is_midnight_in_its_zone() -> None:
    assert time_text(time_ms("2026-11-23")) == "2026-11-23T05:00:00.000Z"
    assert time_text(time_ms("2026-11-23 UTC")) == "2026-11-23T00:00:00.000Z"
    assert time_text(time_ms("2026-11-22 24:00Z")) == "2026-11-23T00:00:00.000Z"


@pytest.mark.parametrize("five_hours_west", ["EST5EDT,M3.2.0,M11.1.0"], indirect=True)
@pytest.mark.usefixtures("five_hours_west")
def test_a_change_of_the_clocks_is_never_guessed() -> None:
    with pytest.raises(ArgumentTypeError, match=r"twice.*01:30:00-04:00 or .*01:30:00-05:00"):
        time_ms("2026-11-01 01:30")
    with pytest.raises(ArgumentTypeError, match="does not exist"):
        time_ms("2026-03-08 02:30")
    first_ms = time_ms("2026-11-01 00:30")
    times_ms = [first_ms + hours * 3_600_000 for hours in range(4)]
    shown = [local_time(each) for each in times_ms]
    assert [text[11:] for text in shown] == [
        "00:30:00",
        "01:30:00-04:00",
        "01:30:00-05:00",
        "02:30:00",
    ]
    assert [time_ms(text) for text in shown] == times_ms


@pytest.mark.parametrize(
    "text",
    [
        *("", "ago", "15m", "5 months ago", "5ms ago", "20261123", "25:00", "14", "14:30am"),
        *("14.30", "14:30.15", "2026-11-23 14.30", "2026-11-23 14,30", "2026-11-23 14-15"),
        *("2026-11-23+01:00", "2026-11-23-05:00", "2026-11-23 14:30 CET", "2026-11-23 14:30+1"),
        *("2026-02-30", "0001-01-01", "2026-11-23 14:30+25:00", "2026-11-23 14:3"),
        *("20261123-14.30", "2026-11-23/09:30", "9:30.00", "2026-11-23+0100", "20261123101500Z"),
    ],
)
def test_invalid_times(text: str) -> None:
    with pytest.raises(ArgumentTypeError, match="is not a time such as"):
        time_ms(text)
