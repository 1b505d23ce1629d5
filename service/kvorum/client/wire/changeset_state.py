"""What a client knows about a changeset from the responses to its writes. It performs no I/O.

A node names the changeset of a write in a response header. If a write has changed keys and that
header is missing, the cluster lacks format level 11. The write is then a changeset of its own,
whose number is its revision.
"""

from typing import Any
from urllib.parse import quote

from msgspec import Struct
from msgspec.structs import replace

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Call, Response, decoded, to_text
from kvorum.util.text import check_message


class _Write(Struct):
    """The fields of any response to a write that show whether it changed keys."""

    revision: int
    changed: int | None = None
    deleted: int | None = None
    succeeded: bool | None = None
    results: tuple[dict[str, Any], ...] | None = None

    @property
    def has_changed(self) -> bool | None:
        """Whether the write created ``revision``. None for a transaction without its results."""
        if self.succeeded is None:
            return 0 not in (self.changed, self.deleted)
        if self.results is None:
            return None
        return any("put" in op or op.get("delete", {}).get("deleted") for op in self.results)


class ChangesetState:
    """The number of a changeset, and whether it has all of the writes that were meant for it."""

    def __init__(self, message: str, number: int) -> None:
        if type(number) is not int or number < 0:
            raise InvalidRequest(f"the number of a changeset must be a revision, not {number!r}")
        try:
            self.message = check_message(to_text(message, "message"))
        except ValueError as error:
            raise InvalidRequest(str(error)) from error
        self.number = number
        self.has_message = True
        self._is_split = False
        self.is_recorded = False  # The cluster has format level 11, so later writes will join.
        self._unconfirmed: set[str] = set()  # the IDs of writes that may have started another one

    @property
    def is_whole(self) -> bool:
        return not (self._is_split or self._unconfirmed)

    def labelled[T](self, call: Call[T]) -> Call[T]:
        """Return a write as a part of the changeset. Reading its response updates this state."""

        def read(response: Response) -> T:
            result = call.read(response)
            self._note_response(response)
            self._unconfirmed.discard(call.request_id)
            return result

        headers = (*call.headers, ("x-kvorum-changeset", str(self.number)))
        if self.message:
            headers += (("x-kvorum-message", quote(self.message, safe="")),)
        return replace(call, headers=headers, read=read)

    def note_unknown_outcome(self, call: Call[Any]) -> None:
        if not self.is_recorded:
            self._unconfirmed.add(call.request_id)

    def _note_response(self, response: Response) -> None:
        recorded = response.headers.get("kvorum-changeset", "")
        if recorded.isdecimal():
            self.is_recorded = True
            self._note_write_in(int(recorded))
            return
        write = decoded(response, _Write)
        if write.has_changed is None:
            self._is_split |= not self.is_recorded
        elif write.has_changed:
            if self.message and not self.number:
                self.has_message = False
            self._note_write_in(write.revision)

    def _note_write_in(self, changeset: int) -> None:
        self.number = self.number or changeset
        if changeset != self.number:
            self._is_split = True
