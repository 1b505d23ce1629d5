"""The one list of the replicated tables."""

from collections.abc import Mapping
from typing import Any, Final

from kvorum.mvcc.tables.attributions import ATTRIBUTIONS
from kvorum.mvcc.tables.cluster import CLUSTER_RECORDS
from kvorum.mvcc.tables.declarations import DECLARATIONS
from kvorum.mvcc.tables.ended_leases import ENDED_LEASES
from kvorum.mvcc.tables.folder_histories import FOLDER_HISTORIES
from kvorum.mvcc.tables.fullness import ALARMS, FULLNESS
from kvorum.mvcc.tables.interface import Contents, Table
from kvorum.mvcc.tables.leases import LEASES
from kvorum.mvcc.tables.members import MEMBERS
from kvorum.mvcc.tables.outcomes import OUTCOMES
from kvorum.mvcc.tables.pins import PINS
from kvorum.mvcc.tables.retention import RETENTION
from kvorum.mvcc.tables.store import STORE
from kvorum.mvcc.tables.users import USERS

TABLES: Final[tuple[Table[Any], ...]] = (
    USERS,
    ALARMS,
    MEMBERS,
    OUTCOMES,
    LEASES,
    STORE,
    ATTRIBUTIONS,
    RETENTION,
    FULLNESS,
    CLUSTER_RECORDS,
    DECLARATIONS,
    PINS,
    ENDED_LEASES,
    FOLDER_HISTORIES,
)
"""In the order of their blocks in a snapshot. Append new tables; the order is a stored format."""


def contents_with(given: Mapping[Table[Any], Any]) -> Contents:
    """Return the contents of all tables: the given ones, and empty ones for the rest."""
    return {table: given[table] if table in given else table.create() for table in TABLES}
