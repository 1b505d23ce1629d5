"""What the caller may read, and the encoding of the values that it replaces."""

import sys
from functools import cached_property

from kvorum.cli.credentials import Connection, has_credentials
from kvorum.cli.keys.values import Value
from kvorum.client.errors import NotFound, PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.util.text import prefix_end

AFTER_ALL = chr(sys.maxunicode)


def end_of_prefix(prefix: str) -> str:
    return prefix_end(prefix) or AFTER_ALL


def readable_spans(client: ToolClient) -> list[tuple[str, str]]:
    """Return the start and the end of each range that the caller may read."""
    spans = []
    for permission in client.users.me().permissions:
        start = permission.key or permission.prefix or permission.start or ""
        end = permission.end or end_of_prefix(permission.prefix or "")
        if permission.access != "write":
            spans.append((start, start + "\0" if permission.key else end))
    return spans


class StoredEncodings:
    """Finds the keys that hold plain text, as etcd clients and `put --raw` write it.

    Those clients would read the quotes of a JSON string as part of the text.
    """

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
        if not any(start <= key < end for start, end in self._spans):
            return ""
        try:
            item = self._client.get(key)
            item.raw.decode()
        except NotFound, PermissionDenied, UnicodeDecodeError:
            return ""
        return "" if item.is_json else item.content_type

    @cached_property
    def _spans(self) -> list[tuple[str, str]]:
        """Ask first, because a denied read would be audited and listed by `auth status`."""
        is_limited = has_credentials(self._connection)
        return readable_spans(self._client) if is_limited else [("", AFTER_ALL)]
