"""Local times, which repeat or are skipped when a zone's offset changes."""

from datetime import UTC, datetime


def instants_of(local: datetime) -> list[datetime]:
    """Return the instants at which the local clock shows a naive time, earliest first.

    There are two when the clocks go back, and none when they skip that time.
    """
    stamps = {local.replace(fold=fold, microsecond=0).timestamp() for fold in (0, 1)}
    instants = (datetime.fromtimestamp(stamp, UTC).astimezone() for stamp in sorted(stamps))
    exact = (instant.replace(microsecond=local.microsecond) for instant in instants)
    return [instant for instant in exact if instant.replace(tzinfo=None) == local]


def local_time(time_ms: int) -> str:
    """Format a Unix time, with its offset if the local time occurs twice.

    It is rounded up to a second, so that a rollback to it includes the change that it dates.
    """
    instant = datetime.fromtimestamp(-(-time_ms // 1000), UTC).astimezone()
    local = instant.replace(tzinfo=None)
    shown = instant if len(instants_of(local)) > 1 else local
    return shown.isoformat(" ")
