"""Folders, the units in which clients share the store without declaring anything."""

from typing import Final

TOP_FOLDER: Final = b""
"""The folder of all keys that have no other."""


def folder_of(key: bytes) -> bytes:
    """Return a key up to its first ``/`` after the first character, or ``TOP_FOLDER``.

    The keys of any other folder are exactly those that start with its name.
    """
    return key[: key.find(b"/", 1) + 1]
