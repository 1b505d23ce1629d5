"""The keys that kvorum manages itself, which exports and summaries of the history leave out."""

from kvorum.schemas.conventions import DEPLOY_BASES
from kvorum.schemas.verdicts import RECORDS, is_record

LOCK_PREFIXES = ("_locks/", "_elections/")
"""Prefixes of lock and election keys. Imported without leases, they would be held forever."""
INTERNAL_PREFIXES = ("_backups/", DEPLOY_BASES, "_moves/", RECORDS)
"""Prefixes of backup, deploy, migration and mirror records, which suit only their own cluster."""
OWN_PREFIXES = (*INTERNAL_PREFIXES, *LOCK_PREFIXES)


def is_internal(key: str) -> bool:
    """Return whether a key is one of those records. A user may have keys below ``RECORDS`` too."""
    return is_record(key) if key.startswith(RECORDS) else key.startswith(INTERNAL_PREFIXES)


def is_own(key: str) -> bool:
    """Return whether a key is an internal record, or belongs to a lock or an election."""
    return is_internal(key) or key.startswith(LOCK_PREFIXES)
