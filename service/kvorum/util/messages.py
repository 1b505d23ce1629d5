"""The rule for the message of a changeset, which nodes, the client and the command share."""

import re

MESSAGE_BYTES_MAX = 256

_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff]")


def check_message(text: str) -> str:
    """Return ``text`` if it is a valid message. Otherwise raise ``ValueError`` with the reason."""
    if found := _UNPRINTABLE.search(text):
        raise ValueError(
            f"the message must be UTF-8 text without control characters, but contains {found[0]!a}"
        )
    size_bytes = len(text.encode())
    if size_bytes > MESSAGE_BYTES_MAX:
        raise ValueError(
            f"the message has {size_bytes} bytes, but the limit is {MESSAGE_BYTES_MAX}; shorten it"
        )
    return text
