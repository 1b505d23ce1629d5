"""Reading the history of a key or a prefix, and finding the revision at a time."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from msgspec import Struct

from kvorum.bulk.change_set import KeyChange
from kvorum.bulk.readers import INTERNAL_PREFIXES, LOCK_PREFIXES, is_internal
from kvorum.client.calls import read_call, reader
from kvorum.client.errors import ClientError
from kvorum.client.request import WireKeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.util.local_time import local_time
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

EXACT_MS = 2000
"""A time counts as known if its bounds are at most this far apart."""
OLDER_STATE_HINT = "For an older state, add --from BACKUP, which needs the full kvorum package."
_NOT_SETTINGS = (*INTERNAL_PREFIXES, *LOCK_PREFIXES)


class Scope(NamedTuple):
    """One key, or the keys with a prefix."""

    name: str
    is_prefix: bool

    def covers(self, key: str) -> bool:
        """Return whether a key is selected. kvorum's own keys must be selected explicitly."""
        is_own = is_internal(key) or key.startswith(LOCK_PREFIXES)
        if is_own and not self.name.startswith(_NOT_SETTINGS):
            return False
        return key.startswith(self.name) if self.is_prefix else key == self.name

    def __str__(self) -> str:
        return printable(self.name) or "the store"


class PastChange(NamedTuple):
    """A change that was made between two Unix times. ``earliest_ms`` is None if it is unknown."""

    revision: int
    change: KeyChange
    earliest_ms: int | None
    latest_ms: int

    @property
    def is_exact(self) -> bool:
        return self.earliest_ms is not None and self.latest_ms - self.earliest_ms <= EXACT_MS

    @property
    def time_text(self) -> str:
        latest = local_time(self.latest_ms)
        if self.earliest_ms is None:
            return f"{latest} or earlier"
        return latest if self.is_exact else f"{local_time(self.earliest_ms)} to {latest}"


class _Item(Struct, rename="camel"):
    revision: int
    key: str
    old: WireKeyValue | None
    new: WireKeyValue | None
    age_ms: int
    age_max_ms: int | None


class _Page(Struct, rename="camel"):
    items: list[_Item]
    revision: int
    oldest_revision: int
    oldest_age_ms: int
    cursor: str = ""


class ChangeHistory:
    """The changes of a scope, newest first. ``time_s`` returns the Unix time.

    Iterating sets ``oldest_revision``, after which the history is complete, and ``oldest_ms``, a
    time at which that revision existed already.
    """

    def __init__(self, client: ToolClient, scope: Scope, time_s: Callable[[], float]) -> None:
        self._client = client
        self._scope = scope
        self._time_s = time_s
        self.oldest_revision = self.oldest_ms = self._revision = 0

    def __iter__(self) -> Iterator[PastChange]:
        cursor = ""
        while True:
            sent_ms = int(self._time_s() * 1000)
            page = self._page(cursor)
            received_ms = int(self._time_s() * 1000)
            self._revision = self._revision or page.revision
            self.oldest_revision = page.oldest_revision
            self.oldest_ms = received_ms - page.oldest_age_ms
            for item in page.items:
                if self._scope.covers(item.key):
                    old, new = (side.item() if side else None for side in (item.old, item.new))
                    earliest_ms = None if item.age_max_ms is None else sent_ms - item.age_max_ms
                    change = KeyChange(item.key, old, new)
                    yield PastChange(item.revision, change, earliest_ms, received_ms - item.age_ms)
            if not (cursor := page.cursor):
                return

    def _page(self, cursor: str) -> _Page:
        selector = "prefix" if self._scope.is_prefix else "key"
        query = ((selector, self._scope.name), ("limit", "500"), ("cursor", cursor))
        call = read_call("history", "/history/changes", reader(_Page), query)
        try:
            return self._client.executor.run(call)
        except ClientError as error:
            if error.status != 404:
                raise
            hint = "Upgrade it. Until then, `kvorum rollback --to REVISION` works."
            raise ToolError("this node's release cannot list the history", hint=hint) from error

    @property
    def reach(self) -> str:
        since = f"{local_time(self.oldest_ms)} or earlier"
        return f"the history reaches back to revision {self.oldest_revision} ({since})"

    def revision_at(self, time_ms: int) -> int:
        """Return a revision that has the keys as they were at a time. Raises ``ToolError``."""
        undone = 0
        for past in self:
            if past.latest_ms <= time_ms:
                return past.revision
            if past.earliest_ms is None or past.earliest_ms <= time_ms:
                reason = "is too close" if past.is_exact else "is uncertain because of downtime"
                raise ToolError(
                    f"revision {past.revision} may be older or newer than that: its time, "
                    f"{past.time_text}, {reason}. Nothing was changed",
                    hint="Choose a revision with `kvorum history`, and pass it to --to.",
                )
            undone = past.revision
        if time_ms < self.oldest_ms:
            text = f"the state at that time is unknown: {self.reach}. Nothing was changed"
            raise ToolError(text, hint=OLDER_STATE_HINT)
        # Not the oldest revision, which a busy cluster compacts at any moment.
        return undone - 1 if undone else self._revision
