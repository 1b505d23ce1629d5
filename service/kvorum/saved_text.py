"""Decoding of text files in UTF-8, UTF-16 or UTF-32.

Notepad and PowerShell on Windows write UTF-16, or UTF-8 with a byte order mark (BOM).
"""

_MARKS = (
    (b"\xff\xfe\x00\x00", "utf-32"),  # Must come first: it starts with the UTF-16 BOM.
    (b"\x00\x00\xfe\xff", "utf-32"),
    (b"\xff\xfe", "utf-16"),
    (b"\xfe\xff", "utf-16"),
)
MARK_BYTES = 4


def encoding_of(start: bytes) -> str:
    """Return the codec for a text, given at least its first ``MARK_BYTES`` bytes.

    Without a BOM, UTF-16 is recognised by a zero byte in the first character. That works because
    JSON, env files and transactions start with ASCII.
    """
    for mark, encoding in _MARKS:
        if start.startswith(mark):
            return encoding
    if len(start) > 1 and (start[0] == 0) != (start[1] == 0):
        return "utf-16-be" if start[0] == 0 else "utf-16-le"
    return "utf-8-sig"


def decoded(raw: bytes) -> str:
    """Decode a text and remove its BOM. Raise ``UnicodeDecodeError`` if it is invalid."""
    return raw.decode(encoding_of(raw))
