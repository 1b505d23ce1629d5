"""An application's verdict on its settings, and the keys of the record that holds it.

Each release of an application has these keys::

    _mirrors/PREFIX@APPLICATION/copy/RELEASE/…     its last valid settings
    _mirrors/PREFIX@APPLICATION/verdict/RELEASE/   its verdict on the newest settings

They are outside the prefix, so deleting the settings leaves them alone, and one permission covers
exactly one application and prefix. They have a lease and end in "/", so the exports and mirrors of
earlier releases skip them too.
"""

import re
from typing import Annotated
from urllib.parse import unquote

from msgspec import Meta, Struct

RECORDS = "_mirrors/"
COPY = "copy/"
VERDICT = "verdict/"

_RECORD_KEY = re.compile(f"{RECORDS}[^@]*@[^/]+/({COPY}|{VERDICT}).+/", re.DOTALL)
_VERDICT_KEY = re.compile(f"{RECORDS}([^@]*)@([^/]+)/{VERDICT}(.+)/", re.DOTALL)


class Remark(Struct, frozen=True):
    """What is wrong with a key, or with the whole prefix. The text contains no value."""

    key: str
    text: str


class StoredVerdict(Struct, frozen=True, rename="camel"):
    """The value of a verdict's key.

    The settings are unchanged since ``revision`` if none is newer and there are ``key_count``.
    """

    revision: int
    key_count: int
    valid_revision: int
    problems: list[Remark]
    warnings: list[Remark]


class Verdict(Struct, frozen=True, rename="camel"):
    """Whether a release of an application accepts the keys below a prefix."""

    prefix: str
    application: str
    release: str
    revision: Annotated[int, Meta(description="The revision that the application validated.")]
    valid_revision: Annotated[int, Meta(description="The last valid one in the history, or 0.")]
    is_accepted: bool
    is_current: Annotated[bool, Meta(description="Whether the keys are still as at `revision`.")]
    problems: Annotated[list[Remark], Meta(description="The invalid fields.")]
    warnings: Annotated[list[Remark], Meta(description="The keys that have no effect.")]


def is_record(key: str) -> bool:
    """Return whether a key is part of a record. Other keys below ``RECORDS`` are the user's."""
    return _RECORD_KEY.fullmatch(key) is not None


def record_folder(prefix: str, application: str) -> str:
    """Return the prefix of an application's records. Its first "@" ends the settings' prefix."""
    return f"{RECORDS}{prefix.replace('%', '%25').replace('@', '%40')}@{application}/"


def parse_verdict_key(key: str) -> tuple[str, str, str] | None:
    """Return the prefix, application and release of a verdict's key, or None for another key."""
    found = _VERDICT_KEY.fullmatch(key)
    return None if found is None else (unquote(found[1]), found[2], unquote(found[3]))
