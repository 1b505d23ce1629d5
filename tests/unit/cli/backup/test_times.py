"""Times as they are typed after --until."""

import time
from argparse import ArgumentTypeError
from collections.abc import Iterator

import pytest

from kvorum.backup.files import time_text
from kvorum.cli.parsers.node import time_ms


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
