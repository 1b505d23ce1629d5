"""The calls that read the history, and that manage its retention. Nothing here performs I/O."""

import math
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from msgspec import Struct

from kvorum.client.model import (
    Author,
    Duration,
    KeyValue,
    Page,
    PastChange,
    RetainedPrefix,
    RetentionResult,
)
from kvorum.client.request import Call, Query, Response, WireKeyValue, decoded, flag, to_seconds
from kvorum.client.wire.calls import read_call, reader, write_call
from kvorum.client.wire.feeds import Pager

_EPOCH = datetime.fromtimestamp(0, UTC)


def utc(time_ms: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=time_ms)


# --- Reading ---------------------------------------------------------------------------------


class Filters(NamedTuple):
    """The conditions that a node applies to changes and changesets. None stands for no condition.

    A node that does not know a parameter rejects the request, so none is ever ignored.
    """

    changeset: int | None = None
    user: str | None = None
    author: Author | None = None
    message: str | None = None
    since_ms: int | None = None
    until_ms: int | None = None

    @property
    def query(self) -> Query:
        names = ("changeset", "user", "author", "message", "sinceMs", "untilMs")
        pairs = zip(names, self, strict=True)
        return tuple((name, str(value)) for name, value in pairs if value is not None)


NO_FILTERS = Filters()


def unix_ms(name: str, time: datetime | None) -> int | None:
    """Convert the argument ``name``. A time without a zone is local."""
    if time is None:
        return None
    if not isinstance(time, datetime):
        raise TypeError(f"{name} must be a datetime, not {type(time).__name__}")
    return max(0, (time.astimezone(UTC) - _EPOCH) // timedelta(milliseconds=1))


class WireChange(Struct, rename="camel"):
    """An item of `GET /history/changes`. Below format level 10, it has only the ages."""

    revision: int
    key: str
    old: WireKeyValue | None
    new: WireKeyValue | None
    age_ms: int
    age_max_ms: int | None
    time_ms: int | None = None
    author: Author | None = None
    user: str | None = None
    unchanged: bool = False
    changeset: int = 0
    message: str | None = None

    def change(self) -> PastChange:
        old, new = (side.item() if side else None for side in (self.old, self.new))
        time = None if self.time_ms is None else utc(self.time_ms)
        return PastChange(
            self.revision,
            self.key,
            old,
            new,
            time,
            self.author,
            self.user,
            self.changeset,
            self.message,
        )


class WireChangeset(Struct, rename="camel"):
    """An item of `GET /history/changesets`."""

    added: int
    changed: int
    deleted: int
    unchanged: int
    complete: bool
    first_change: WireChange


class HistoryPage[Item](Struct, rename="camel"):
    """A page of changes or changesets, with the start of their history."""

    items: list[Item]
    revision: int
    oldest_revision: int
    oldest_age_ms: int
    cursor: str = ""
    oldest_time_ms: int | None = None
    retention: RetainedPrefix | None = None
    retained_prefixes: tuple[str, ...] = ()
    complete: bool | None = None
    hidden: int = 0

    @property
    def revisions_searched(self) -> int:
        """How far the search has gone back from the newest revision."""
        reached = int(self.cursor.partition(".")[0]) if self.cursor else self.oldest_revision
        return self.revision - reached


class ChangesPage(HistoryPage[WireChange]):
    """A response of `GET /history/changes`."""


class ChangesetsPage(HistoryPage[WireChangeset]):
    """A response of `GET /history/changesets`."""


def cursor_at(revision: int) -> str:
    """Return the cursor of the page of changes that goes back from ``revision``."""
    return f"{revision}.0"


def changes(selection: Query, cursor: str, limit: int, *, values: bool) -> Call[ChangesPage]:
    """Build the read of one page of changes."""
    query = (*selection, ("limit", str(limit)), ("cursor", cursor))
    if not values:
        query += (("preview", "1"),)
    return read_call("history", "/history/changes", reader(ChangesPage), query)


def changesets(selection: Query, cursor: str, limit: int) -> Call[ChangesetsPage]:
    """Build the read of one page of changesets, without values."""
    query = (*selection, ("limit", str(limit)), ("cursor", cursor), ("preview", "1"))
    return read_call("history_changesets", "/history/changesets", reader(ChangesetsPage), query)


class HistoryPager(Pager[PastChange]):
    """The state of a listing of changes, with the start of the history as of its last page."""

    def __init__(self, selection: Query, limit: int | None, *, values: bool) -> None:
        super().__init__(self._page, limit=limit)
        self._selection = selection
        self._values = values
        self.last: ChangesPage | None = None

    def _page(self, cursor: str, limit: int) -> Call[Page[PastChange]]:
        call = changes(self._selection, cursor, limit, values=self._values)

        def read(response: Response) -> Page[PastChange]:
            page = call.read(response)
            self.last = page
            return Page(tuple(item.change() for item in page.items), page.cursor, page.revision)

        return read_call(call.operation, call.path, read, call.query)


class _KeysPage(Struct):
    items: list[WireKeyValue]
    revision: int
    cursor: str = ""


def past_keys(selection: Query, revision: int, cursor: str, limit: int) -> Call[Page[KeyValue]]:
    """Build the read of one page of keys at a revision, which can be in a retained history."""

    def read(response: Response) -> Page[KeyValue]:
        page = decoded(response, _KeysPage)
        return Page(tuple(item.item() for item in page.items), page.cursor, page.revision)

    query = (*selection, ("limit", str(limit)))
    if cursor:
        query += (("cursor", cursor),)
    return read_call("history_keys", "/history/keys", read, query, revision=revision)


# --- Retention -------------------------------------------------------------------------------


class _Declarations(Struct):
    items: tuple[RetainedPrefix, ...]


def list_retention() -> Call[tuple[RetainedPrefix, ...]]:
    def read(response: Response) -> tuple[RetainedPrefix, ...]:
        return decoded(response, _Declarations).items

    return read_call("list_retention", "/retention", read)


def set_retention(
    prefix: str, bytes_max: int, age_s: Duration | None, *, only_raise: bool, dry_run: bool
) -> Call[RetentionResult]:
    body = {
        "bytesMax": bytes_max,
        "ageSecondsMax": None if age_s is None else math.ceil(to_seconds(age_s)),
        "onlyRaise": only_raise,
    }
    query = (("prefix", prefix), *flag("dryRun", dry_run))
    read = reader(RetentionResult)
    return write_call("set_retention", "PUT", "/retention", read, body, query=query)


def remove_retention(prefix: str, *, dry_run: bool) -> Call[RetentionResult]:
    query = (("prefix", prefix), *flag("dryRun", dry_run))
    read = reader(RetentionResult)
    return write_call("remove_retention", "DELETE", "/retention", read, query=query)


def forget(key: str, *, dry_run: bool) -> Call[RetentionResult]:
    query = (("key", key), *flag("dryRun", dry_run))
    return write_call("forget", "POST", "/retention/forget", reader(RetentionResult), query=query)
