"""The one table of the folders that kvorum writes itself.

``INTERNAL_FOLDERS`` and ``WITHOUT_HISTORY`` in :mod:`kvorum.mvcc` name some of them again, because
those lists are part of a format. A test compares the console's list with this one.
"""

from typing import Final, Literal

from kvorum.schemas.conventions import DEPLOY_BASES
from kvorum.schemas.lock_keys import ELECTIONS, LOCK_PREFIXES, LOCKS
from kvorum.schemas.verdicts import RECORDS, is_record

MIGRATIONS: Final = "_moves/"
"""The folder of the marker keys. Each write of a migration to kvorum first updates its marker."""
FOLLOWING_MARK: Final = b'"isFollowing": true'
"""The marker's value contains this if the write is a later change of the source, and no copy."""

OWN_FOLDERS: Final[frozendict[str, Literal["records", "locks", "probes"]]] = frozendict(
    {
        "_backups/": "records",
        "_check/": "probes",
        DEPLOY_BASES: "records",
        ELECTIONS: "locks",
        LOCKS: "locks",
        RECORDS: "records",
        MIGRATIONS: "records",
        "_selftest/": "probes",
    }
)
"""What each folder holds. None of them can retain its history.

Records suit only their own cluster. Locks would be held forever if they were imported without their
leases. Probes are the short-lived keys of a command that tests the cluster.
"""
INTERNAL_PREFIXES: Final = tuple(name for name, use in OWN_FOLDERS.items() if use == "records")
OWN_PREFIXES: Final = tuple(name for name, use in OWN_FOLDERS.items() if use != "probes")
"""The folders that exports and summaries of the history leave out."""


def is_internal(key: str) -> bool:
    """Return whether a key is one of the records. A user may have keys below ``RECORDS`` too."""
    return is_record(key) if key.startswith(RECORDS) else key.startswith(INTERNAL_PREFIXES)


def is_own(key: str) -> bool:
    """Return whether a key is an internal record, or belongs to a lock or an election."""
    return is_internal(key) or key.startswith(LOCK_PREFIXES)
