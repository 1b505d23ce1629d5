"""What a client knows about a changeset from the responses to its writes. It performs no I/O.

A node names the changeset of a write in a response header, which is absent if no key changed.
"""

from typing import Any
from urllib.parse import quote

from msgspec.structs import replace

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Call, Response, to_text
from kvorum.util.text import check_message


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
        self._is_split = False
        self.is_recorded = False  # The cluster has confirmed the number.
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
        if not recorded.isdecimal():
            return
        self.is_recorded = True
        self.number = self.number or int(recorded)
        if int(recorded) != self.number:
            self._is_split = True
