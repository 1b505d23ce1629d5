"""An application's verdict on its settings, and the keys of the record that holds it.

Each type of each release of an application has these keys::

    _mirrors/PREFIX@APPLICATION/copy/RELEASE/@TYPE/…     its last valid settings
    _mirrors/PREFIX@APPLICATION/verdict/RELEASE/@TYPE/   its verdict on the newest settings

They are outside the prefix, so deleting the settings leaves them alone, and one permission covers
exactly one application and prefix. They have a lease and end in "/", so exports and mirrors skip
them. A stored record without ``@TYPE/`` belongs to all types of its release.
"""

import re
from typing import Annotated, NamedTuple
from urllib.parse import unquote

from msgspec import Meta, Struct

from kvorum.util.text import ELLIPSIS, printable

RECORDS = "_mirrors/"
COPY = "copy/"
VERDICT = "verdict/"
FILE_RELEASE = "mirror"
"""The release in the record of every ``kvorum mirror``, whose application is its user."""
FILE_APPLICATION = "kvorum"
"""Its application if it has no user."""
VERDICT_KEY_HEADER = "X-Kvorum-Verdict-Key"
CONNECTIONS_HEADER = "X-Kvorum-Connections"

_RECORD_KEY = re.compile(f"{RECORDS}[^@]*@[^/]+/({COPY}|{VERDICT}).+/", re.DOTALL)
_VERDICT_KEY = re.compile(f"{RECORDS}([^@]*)@([^/]+)/{VERDICT}([^/]+)/(?:@([^/]+)/)?")
_TEXT_CHARACTERS_MAX = 300
_KEY_CHARACTERS_MAX = 1024


class Remark(Struct, frozen=True):
    """What is wrong with a key, or with the whole prefix. The text contains no value."""

    key: str
    text: str

    def shortened(self) -> Remark:
        """Cut a long key, and a long text in the middle, to keep the reason."""
        text = self.text
        if len(text) > _TEXT_CHARACTERS_MAX:
            half = _TEXT_CHARACTERS_MAX // 2
            text = f"{text[: half - 1]}{ELLIPSIS}{text[-half:]}"
        return Remark(self.key[:_KEY_CHARACTERS_MAX], text)

    def for_display(self) -> Remark:
        """Escape control characters, and shorten the result."""
        return Remark(printable(self.key), printable(self.text)).shortened()


class StoredVerdict(Struct, frozen=True, rename="camel", omit_defaults=True):
    """The value of a verdict's key.

    The settings are unchanged since ``revision`` if none is newer and there are ``key_count``.
    ``digest`` identifies them among workers. ``copy_revision`` and ``copy_digest`` identify the
    newest copy that was complete after this write.
    """

    revision: int
    key_count: int
    valid_revision: int
    problems: list[Remark]
    warnings: list[Remark]
    omitted_problems: int = 0
    omitted_warnings: int = 0
    digest: int = 0
    copy_revision: int = 0
    copy_digest: int = 0
    user: str = ""


class ListedChangeset(Struct, frozen=True, rename="camel"):
    """A changeset that has written keys below a verdict's prefix."""

    number: Annotated[int, Meta(description="What to pass to a revert.")]
    keys: Annotated[list[str], Meta(description="The first of those keys.")]
    key_count: Annotated[int, Meta(description="How many of them there are.")]
    message: str = ""
    user: Annotated[str, Meta(description="Its author, if that is a user.")] = ""


class Verdict(Struct, frozen=True, rename="camel"):
    """Whether one type of a release of an application accepts the keys below a prefix."""

    prefix: str
    application: str
    release: str
    revision: Annotated[int, Meta(description="The revision that the application validated.")]
    valid_revision: Annotated[int, Meta(description="The last valid one in the history, or 0.")]
    is_accepted: bool
    is_current: Annotated[bool, Meta(description="Whether the keys are still as at `revision`.")]
    problems: Annotated[list[Remark], Meta(description="The invalid fields.")]
    warnings: Annotated[list[Remark], Meta(description="The keys that have no effect.")]
    type: Annotated[
        str, Meta(description="The type's module and name. Empty if the record has none.")
    ] = ""
    omitted_problems: Annotated[int, Meta(description="How many more problems there are.")] = 0
    omitted_warnings: Annotated[int, Meta(description="How many more warnings there are.")] = 0
    changesets: Annotated[
        list[ListedChangeset],
        Meta(
            description="If rejected: those after `validRevision`, up to `revision`. Newest first."
        ),
    ] = []
    has_all_changesets: Annotated[
        bool, Meta(description="Whether the settings are rejected, and `changesets` omits none.")
    ] = False
    is_connected: Annotated[
        bool | None,
        Meta(
            description="Whether a mirror that gives this verdict is connected. Null if a member "
            "has not responded."
        ),
    ] = False
    user: Annotated[
        str, Meta(description="The user of a `kvorum mirror`, as the mirror reports it.")
    ] = ""


class RecordName(NamedTuple):
    """What the key of a verdict says about it."""

    prefix: str
    application: str
    release: str
    type: str


def release_name(application: str, release: str) -> str:
    """Name a release of an application for people."""
    if release != FILE_RELEASE:
        return printable(f"{application} {release}".rstrip())
    has_user = application != FILE_APPLICATION
    return printable(f"kvorum mirror of {application}") if has_user else "kvorum mirror"


def is_record(key: str) -> bool:
    """Return whether a key is part of a record. Other keys below ``RECORDS`` are the user's."""
    return _RECORD_KEY.fullmatch(key) is not None


def record_folder(prefix: str, application: str) -> str:
    """Return the prefix of an application's records. Its first "@" ends the settings' prefix."""
    return f"{RECORDS}{prefix.replace('%', '%25').replace('@', '%40')}@{application}/"


def parse_verdict_key(key: str) -> RecordName | None:
    """Return the names in a verdict's key, or None for another key."""
    if (found := _VERDICT_KEY.fullmatch(key)) is None:
        return None
    prefix, application, release, kind = found.groups(default="")
    return RecordName(unquote(prefix), application, unquote(release), unquote(kind))
