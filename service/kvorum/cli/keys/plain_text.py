"""Keys that hold plain text, as etcd clients and `put --raw` write it.

`put` and `cas` turn text into a JSON string, whose quotes those clients then read as well.
"""

from collections.abc import Callable

from kvorum.cli.credentials import Connection, has_credentials
from kvorum.cli.output import printable_key
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError, PermissionDenied
from kvorum.client.model import KeyValue, Written
from kvorum.client.tool_client import ToolClient

_LOOKUP_S = 1.0
"""The timeout of a request that only improves a message."""

CAS_HINT = (
    "To replace it safely, read its modRevision with `get -o json`, and then use "
    "`put --raw --if-revision N`."
)


def put_quoted(
    connection: Connection,
    key: str,
    put: Callable[[bool], Written],
    console: Console,
    *,
    wants_previous: bool,
) -> Written:
    """Write text that has been given quotes, and warn if the response shows that the key had none.

    ``put`` sends the write. Its argument says whether to ask for the previous value, which needs
    permission to read the key. A caller with credentials asks only if ``wants_previous``, because
    the read may be denied, and is then audited and listed by `auth status`.
    """
    if wants_previous:
        written = put(True)
    elif has_credentials(connection):
        return put(False)
    else:
        try:
            written = put(True)
        except PermissionDenied:  # A proxy has added the credentials of a user who may not read.
            return put(False)
    if _was_plain_text(written):
        console.warn(
            f"kvorum: {printable_key(key)} was plain text, and is now a JSON string, so etcd "
            "clients read it with quotes; use --raw to store plain text, or --string to silence "
            "this warning"
        )
    return written


def _was_plain_text(written: Written) -> bool:
    if written.replayed:  # The earlier request may have written another key.
        return False
    try:
        before = written.previous
    except ClientError:  # It has been compacted.
        return False
    return before is not None and _is_plain_text(before)


def _is_plain_text(item: KeyValue) -> bool:
    try:
        item.raw.decode()
    except UnicodeDecodeError:
        return False
    return not item.is_json


def holds_bytes(client: ToolClient, key: str) -> bool:
    """Return whether a key is known to have a value that is not JSON."""
    try:
        return not client.get(key, timeout_s=_LOOKUP_S).is_json
    except ClientError:  # The caller reports the error of its write.
        return False
