"""The one list of the replicated tables."""

from collections.abc import Mapping
from typing import Any, Final

from kvorum.mvcc.cluster.member_table import MEMBERS
from kvorum.mvcc.cluster.record_table import CLUSTER_RECORDS
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.mvcc.history.ended_lease_table import ENDED_LEASES
from kvorum.mvcc.history.folder_history_table import FOLDER_HISTORIES
from kvorum.mvcc.history.pin_table import PINS
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.requests.outcome_table import OUTCOMES
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import ALARMS, FULLNESS
from kvorum.mvcc.table import Contents, Table
from kvorum.mvcc.users.user_table import USERS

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
