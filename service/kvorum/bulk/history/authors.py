"""Whose changes a bulk change would replace, if they are not the caller's own."""

from collections.abc import Sequence
from functools import cached_property
from itertools import takewhile

from kvorum.bulk.change_set import KeyChange
from kvorum.bulk.history.past_states import histories_of
from kvorum.bulk.selection import Selection, named
from kvorum.client.model import Author, KeyValue
from kvorum.client.tool_client import ToolClient

_KINDS = {"admin": "(admin socket)", "anonymous": "(anonymous)", "expiry": "(expired)"}


def author_name(author: Author | None, user: str | None) -> str:
    """Name an author as the history does, or return "" if it is unknown."""
    return user or _KINDS.get(author or "", "")


class OtherAuthors:
    """Looks up authors. The caller's own changes, and those beyond the history, have none."""

    def __init__(self, client: ToolClient) -> None:
        self._client = client
        self._last = 0, ""  # Neighbouring keys often have one revision, and so one author.

    def of_value(self, item: KeyValue) -> str:
        """Return the author of a stored value."""
        if item.mod_revision != self._last[0]:
            changes = self._client.history(item.key, limit=1, keys_only=True)
            names = (self._other(change.author, change.user) for change in changes)
            self._last = item.mod_revision, next(names, "")
        return self._last[1]

    def since(
        self, scope: Selection, changes: Sequence[KeyChange], revision: int
    ) -> list[KeyChange]:
        """Add to each change the last other author who has written its key after a revision."""
        if scope.names and changes:
            scope = named(change.key for change in changes)
        authors = {change.key: "" for change in changes}
        for history in histories_of(self._client, scope) if changes else ():
            for past in takewhile(
                lambda past: past.revision > revision, history.read(values=False)
            ):
                if authors.get(past.change.key) == "" and not past.is_unchanged:
                    authors[past.change.key] = self._other(past.author, past.user)
        return [change._replace(author=authors[change.key]) for change in changes]

    def of_replaced(
        self, scope: Selection, changes: Sequence[KeyChange], oldest: int
    ) -> list[KeyChange]:
        """Add the author of each change's old value. ``oldest`` is the revision of the oldest."""
        unknown = {change.key for change in changes if change.old is not None}
        authors = {}
        for history in histories_of(self._client, scope) if unknown else ():
            for past in history.read(values=False):
                if past.change.key in unknown:
                    unknown.remove(past.change.key)
                    authors[past.change.key] = self._other(past.author, past.user)
                if not unknown or past.revision < oldest:
                    break
        return [change._replace(author=authors.get(change.key, "")) for change in changes]

    def _other(self, author: Author | None, user: str | None) -> str:
        is_own = (user or "") == self._user
        return "" if is_own or author == "expiry" else author_name(author, user)

    @cached_property
    def _user(self) -> str:
        return self._client.users.me().user
