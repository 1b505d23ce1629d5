"""The times that --to, --since and --until accept.

Only the forms below are accepted. ``datetime.fromisoformat`` would take any character for the
separator after a date, and read ``14.30`` as 14:00:00.3.
"""

import re
from argparse import ArgumentTypeError
from datetime import UTC, date, datetime, time, timedelta, tzinfo

from kvorum.cli.declarations import duration_s
from kvorum.util.local_time import instants_of

EXAMPLES = "'15m ago', 14:30, 2:30pm, 'yesterday 14:30', '2026-11-23 14:30' or 2026-11-23T14:30:00Z"

_AGO_PART = re.compile(
    r"(\d+(?:\.\d+)?) ?([smhdwy])(?:ec(?:ond)?s?|in(?:ute)?s?|(?:ou)?rs?|ays?|eeks?|ears?)? ?"
)
_DATE = r"(?P<date>\d{4}-\d\d-\d\d|\d{8}|\d{4}-?w\d\d-?\d)"
_SECONDS = r"\d\d(?:[.,]\d+)?"
_CLOCK = rf"(?P<clock>\d\d?(?::\d\d(?::{_SECONDS})?|(?= ?[ap]m)))(?: ?(?P<half>[ap]m))?"
# In 14-15, the minutes would be read as an offset.
_BASIC_CLOCK = rf"(?!\d\d-\d\d$)(?P<clock>\d\d(?:\d\d(?:{_SECONDS})?)?)"
_ZONE = r"(?: ?(?P<zone>utc|z|[+-]\d\d(?::?[0-5]\d){0,2}))?"
_FORMS = (
    rf"(?:today |(?P<yesterday>yesterday) )?{_CLOCK}{_ZONE}",
    rf"{_DATE}[t _]{_CLOCK}{_ZONE}",
    rf"{_DATE}[t _]{_BASIC_CLOCK}{_ZONE}",
    rf"(?P<date>\d{{8}})-(?P<clock>\d{{6}}){_ZONE}",
    rf"{_DATE}(?: ?(?P<zone>utc|z))?",  # In 2026-11-23-05:00, an offset could be meant as a time.
)
_EPOCH = datetime.fromtimestamp(0, UTC)


class NotATime(ArgumentTypeError):
    """A text has none of the accepted forms."""


def time_ms(text: str) -> int:
    """Parse a time to Unix milliseconds. It is local unless it has a zone."""
    words = " ".join(text.lower().split())
    now = datetime.now(UTC)
    try:
        moment = _relative(words, now) or _absolute(words, now)
        instant = moment if moment.tzinfo else _only_instant(moment, text)
        return (instant - _EPOCH) // timedelta(milliseconds=1)
    except ValueError, OverflowError, OSError:
        raise NotATime(
            f"{text!r} is not a time such as {EXAMPLES}; for a revision, use --until-revision"
        ) from None


def is_whole_second(text: str) -> bool:
    """Return whether a valid time is a date or a time of day without a fraction of a second."""
    return not re.search(r"[.,]|ago", text, re.IGNORECASE)


def _relative(words: str, now: datetime) -> datetime | None:
    amounts = words.removesuffix("ago")
    if amounts in (words, "") or _AGO_PART.sub("", amounts):
        return None
    parts = _AGO_PART.findall(amounts)
    return now - timedelta(seconds=sum(duration_s(count + unit) for count, unit in parts))


def _absolute(words: str, now: datetime) -> datetime:
    """Parse a date or a time of day. The result is naive if it has no zone."""
    if words.isdigit():
        raise ValueError(words)
    found = next(filter(None, (re.fullmatch(form, words, re.ASCII) for form in _FORMS)), None)
    if found is None:
        raise ValueError(words)
    parts = found.groupdict("")
    zone = _zone(parts["zone"])
    if "date" in parts:
        day = date.fromisoformat(parts["date"].upper())
    else:
        day = now.astimezone(zone).date() - timedelta(days=bool(parts["yesterday"]))
    clock = _clock(parts.get("clock", "00"), parts.get("half", ""))
    return datetime.combine(day, time(), zone) + clock


def _zone(text: str) -> tzinfo | None:
    return UTC if text in ("utc", "z") else time.fromisoformat(f"00:00{text}").tzinfo


def _clock(text: str, half: str) -> timedelta:
    """Return the time since midnight that a clock shows. ``half`` is "am", "pm" or empty."""
    if re.fullmatch("24[0:]*", text) and not half:
        return timedelta(days=1)
    hour, colon, rest = text.partition(":")
    clock = time.fromisoformat(f"{hour:0>2}{colon}{rest}")
    if half == "am" and clock.hour > 12:
        raise ValueError(text)
    hours = clock.hour % 12 + 12 * (half == "pm") if half else clock.hour
    return timedelta(
        hours=hours, minutes=clock.minute, seconds=clock.second, microseconds=clock.microsecond
    )


def _only_instant(local: datetime, text: str) -> datetime:
    instants = instants_of(local)
    if not instants:
        raise ArgumentTypeError(
            f"{text!r} does not exist in the local time zone, because the clocks skip it; "
            "choose another time, or add a zone such as UTC"
        )
    if len(instants) > 1:
        choices = " or ".join(instant.isoformat() for instant in instants)
        raise ArgumentTypeError(
            f"{text!r} occurs twice in the local time zone, because the clocks go back; "
            f"use {choices}"
        )
    return instants[0]
