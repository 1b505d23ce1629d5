"""The encodings of the records that are stored in the member table, but are not members.

Any entry of that table is valid at every format level. A backup with these records therefore needs
no higher level, as it would if they had a section of their own.

    record               member ID                ``uid``            ``name``
    the cluster's UID    empty                    the UID            empty
    a restore record     "#" + its text           empty              empty
    a retained prefix    "=" + the prefix in hex  its byte budget    its age limit in seconds

Each membership change drops the restore records (``restore.in_place.lineage``), and the nodes
introduce them again. Only backups have entries for retained prefixes.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from kvorum.mvcc.types import Declaration, Introduction

CLUSTER: Final = ""
"""The member ID under which the cluster's UID is introduced (format level 9)."""
_RESTORE_RECORD: Final = "#"
_DECLARATION: Final = "="


def cluster_entries(uid: str) -> dict[str, Introduction]:
    """Encode the cluster's UID. A cluster without one has no entry."""
    return {CLUSTER: Introduction(uid, "")} if uid else {}


def restore_record_id(record: str) -> str:
    """Return the member ID under which a restore record is introduced."""
    return _RESTORE_RECORD + record


def restore_records_in(member_ids: Iterable[str]) -> frozenset[str]:
    """Decode the restore records among the IDs of the member table."""
    return frozenset(name[1:] for name in member_ids if name.startswith(_RESTORE_RECORD))


def declaration_entries(declarations: Iterable[Declaration]) -> dict[str, Introduction]:
    """Encode declarations as the entries that a backup stores."""
    entries: dict[str, Introduction] = {}
    for declaration in declarations:
        limits = Introduction(uid=str(declaration.bytes_max), name=str(declaration.age_s_max))
        entries[_DECLARATION + declaration.prefix.hex()] = limits
    return entries


def declarations_in(members: Mapping[str, Introduction]) -> list[Declaration]:
    """Decode the declarations among the entries of a backup, in key order."""
    declarations: list[Declaration] = []
    for member_id, limits in sorted(members.items()):
        if member_id.startswith(_DECLARATION):
            prefix = bytes.fromhex(member_id.removeprefix(_DECLARATION))
            declarations.append(Declaration(prefix, int(limits.uid), int(limits.name)))
    return declarations
