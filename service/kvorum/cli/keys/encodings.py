"""The encoding of the values that `put` and `txn` replace."""

from functools import cached_property

from kvorum.bulk.caller import caller_of
from kvorum.bulk.planning.plain_text import plain_types
from kvorum.cli.credentials import Connection, has_credentials
from kvorum.cli.keys.values import Value
from kvorum.client.model import Me
from kvorum.client.tool_client import ToolClient


class StoredEncodings:
    """Finds the keys that hold plain text (:mod:`kvorum.bulk.planning.plain_text`)."""

    def __init__(self, client: ToolClient, connection: Connection) -> None:
        self._client = client
        self._connection = connection

    def kept(self, key: str, value: Value) -> Value:
        """Return a string as plain text if the key holds plain text, and otherwise unchanged."""
        if value.text is not None and (content_type := self.plain_type(key)):
            return Value(value.text.encode(), content_type)
        return value

    def plain_type(self, key: str) -> str:
        """Return the content type of a key's plain text, or "" if it has none or is unreadable."""
        return plain_types(self._client, [key], self._caller).get(key, "")

    @cached_property
    def _caller(self) -> Me | None:
        return caller_of(self._client) if has_credentials(self._connection) else None
