"""The calls that preview and revert a changeset, page by page. Nothing here performs I/O."""

from typing import Literal

from msgspec import Struct

from kvorum.client.errors import (
    ClientError,
    Compacted,
    Conflict,
    Full,
    InvalidRequest,
    OutcomeUnknown,
    RevertIncomplete,
)
from kvorum.client.model import Author, KeptKey, Reverted
from kvorum.client.request import Call, Query, WireKeyValue, flag
from kvorum.client.wire.calls import read_call, reader, write_call
from kvorum.schemas.checks import CheckReport
from kvorum.util.text import counted


class RevertItem(Struct):
    """A key that is not as it was before the changeset."""

    key: str
    action: Literal["restore", "recreate", "delete", "keep", "leaseEnded"]
    reason: str = ""
    author: Author | None = None
    user: str | None = None
    old: WireKeyValue | None = None
    new: WireKeyValue | None = None


class RevertPage(Struct, rename="camel"):
    """A response of `/changesets/{number}/revert`. Its time and author are the changeset's."""

    items: list[RevertItem]
    keys: int
    unchanged: int
    changed: int
    revision: int
    message: str | None
    time_ms: int | None
    author: Author | None
    user: str | None
    cursor: str = ""
    revert_cursor: str = ""
    check: CheckReport | None = None
    """On the first page of a preview, if the caller may write the keys."""


def preview(number: int, cursor: str, *, values: bool = False) -> Call[RevertPage]:
    query = (*_query(cursor), *flag("values", values))
    return read_call("preview_revert", _path(number), reader(RevertPage), query)


def cursor_in(error: Full) -> str:
    """Return the cursor that lists a preview which exceeds a quota, or "" if the error has none."""
    return str(error.problem.fields.get("cursor", "")) if error.problem else ""


def step(number: int, cursor: str) -> Call[RevertPage]:
    return write_call("revert", "POST", _path(number), reader(RevertPage), query=_query(cursor))


def _path(number: int) -> str:
    if type(number) is not int or number < 1:
        raise InvalidRequest(f"the number of a changeset must be a revision, not {number!r}")
    return f"/changesets/{number}/revert"


def _query(cursor: str) -> Query:
    return (("cursor", cursor),) if cursor else ()


class RevertTally:
    """The sum of the pages of a revert or its preview."""

    def __init__(self, number: int) -> None:
        self._number = number
        self.reverted = 0
        self.unchanged = 0
        self.kept: list[KeptKey] = []
        self.lease_ended: list[str] = []
        self.locks: list[str] = []
        self.expired: list[str] = []
        self._written = 0

    def add(self, page: RevertPage) -> None:
        self.unchanged += page.unchanged
        self._written += page.changed
        for item in page.items:
            if item.reason == "lock":
                self.locks.append(item.key)
            elif item.reason == "expired":
                self.expired.append(item.key)
            elif item.action == "keep":
                self.kept.append(KeptKey(item.key, item.author, item.user))
            elif item.action == "leaseEnded":
                self.lease_ended.append(item.key)
            else:
                self.reverted += 1

    def check(self) -> None:
        """Raise ``Conflict`` if keys differ from their earlier state, and none can return to it."""
        if self.reverted or self._written or not (self.kept or self.lease_ended):
            return
        if self.kept:
            reason = f"{self.kept[0].key!r} has changed since"
        else:
            reason = f"the lease of {self.lease_ended[0]!r} has ended"
        raise Conflict(f"no key of changeset {self._number} can be reverted: {reason}")

    def check_unwritten(self, error: ClientError, changeset: int) -> None:
        """Raise ``RevertIncomplete`` if ``error`` would deny the writes of the earlier steps."""
        if self._written and not isinstance(error, OutcomeUnknown):
            advice = "Repeat the revert to finish it"
            if isinstance(error, Compacted):
                advice = "It cannot be finished, so get the other values from a backup"
            raise RevertIncomplete(
                f"reverted {counted(self._written, 'key')} of changeset {self._number}, then: "
                f"{error.summary}. {advice}",
                changeset=changeset,
                reverted=self._written,
                problem=error.problem,
            ) from error

    def result(self, changeset: int) -> Reverted:
        kept, lease_ended = tuple(self.kept), tuple(self.lease_ended)
        return Reverted(
            changeset,
            self.reverted,
            self.unchanged,
            kept,
            lease_ended,
            tuple(self.locks),
            tuple(self.expired),
        )
