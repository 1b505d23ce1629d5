"""Python client for kvorum: :class:`Client` for threads, :class:`AsyncClient` for asyncio.

::

    from kvorum.client import Client

    with Client("http://localhost:8081,http://localhost:8082") as client:
        client.put("colour", "green")
        print(client.value("colour"))

All exceptions, and every type in a public signature, can be imported from here. The types that
belong to ``AsyncClient`` start with ``Async``. :mod:`kvorum.client.txn` builds transactions.

Internally, the packages ``wire``, ``coordination``, ``typed_settings`` and ``mirrors`` make the
decisions, and ``aio`` and ``sync`` perform the I/O. tools/generate_client.py generates most of
``sync``.
"""
# ruff: noqa: F403, F405  # __all__ selects from the star imports.

from importlib import import_module
from typing import TYPE_CHECKING, Any

from kvorum.client.errors import *

if TYPE_CHECKING:
    from kvorum.client.aio.backup import Backup as AsyncBackup
    from kvorum.client.aio.changesets import Changeset as AsyncChangeset
    from kvorum.client.aio.claims import Elections as AsyncElections
    from kvorum.client.aio.claims import Leadership as AsyncLeadership
    from kvorum.client.aio.claims import Lock as AsyncLock
    from kvorum.client.aio.claims import Locks as AsyncLocks
    from kvorum.client.aio.claims import Semaphore as AsyncSemaphore
    from kvorum.client.aio.client import AsyncClient
    from kvorum.client.aio.cluster import Cluster as AsyncCluster
    from kvorum.client.aio.connections import Job as AsyncJob
    from kvorum.client.aio.connections import Lost as AsyncLost
    from kvorum.client.aio.holders import Holders as AsyncHolders
    from kvorum.client.aio.lease import Lease as AsyncLease
    from kvorum.client.aio.leases import Leases as AsyncLeases
    from kvorum.client.aio.mirror import Mirror as AsyncMirror
    from kvorum.client.aio.quotas import Quotas as AsyncQuotas
    from kvorum.client.aio.recipes import LeaderJob as AsyncLeaderJob
    from kvorum.client.aio.recipes import Registration as AsyncRegistration
    from kvorum.client.aio.retention import Retention as AsyncRetention
    from kvorum.client.aio.streams import Items as AsyncItems
    from kvorum.client.aio.streams import PastChanges as AsyncPastChanges
    from kvorum.client.aio.streams import RangeItems as AsyncRangeItems
    from kvorum.client.aio.streams import Stream as AsyncStream
    from kvorum.client.aio.streams import Watch as AsyncWatch
    from kvorum.client.aio.users import Roles as AsyncRoles
    from kvorum.client.aio.users import Tokens as AsyncTokens
    from kvorum.client.aio.users import Users as AsyncUsers
    from kvorum.client.environment import ClientOptions
    from kvorum.client.model import *
    from kvorum.client.recipes import Tick
    from kvorum.client.sync.backup import Backup
    from kvorum.client.sync.changesets import Changeset
    from kvorum.client.sync.claims import Elections, Leadership, Lock, Locks, Semaphore
    from kvorum.client.sync.client import Client
    from kvorum.client.sync.cluster import Cluster
    from kvorum.client.sync.connections import Job, Lost
    from kvorum.client.sync.holders import Holders
    from kvorum.client.sync.lease import Lease, OnLost
    from kvorum.client.sync.leases import Leases
    from kvorum.client.sync.mirror import Mirror
    from kvorum.client.sync.quotas import Quotas
    from kvorum.client.sync.recipes import LeaderJob, Registration
    from kvorum.client.sync.retention import Retention
    from kvorum.client.sync.streams import Items, PastChanges, RangeItems, Stream, Watch
    from kvorum.client.sync.users import Roles, Tokens, Users
    from kvorum.client.txn import Comparison, Delete, Get, Operation, Put, Subject, Subjects, Write
    from kvorum.client.wire.calls import ReadOptions
    from kvorum.client.wire.feeds import BackupHead
    from kvorum.client.wire.http import RenewToken
    from kvorum.schemas.checks import ApplicationResult, CheckReport, CheckState
    from kvorum.schemas.instances import (
        GroupKind,
        Instance,
        InstanceState,
        MirrorGroup,
        Mirrors,
        RejectedKey,
        Rollout,
    )
    from kvorum.schemas.verdicts import Remark

__all__ = [
    "Access",
    "Acquisition",
    "ApplicationResult",
    "AsyncBackup",
    "AsyncChangeset",
    "AsyncClient",
    "AsyncCluster",
    "AsyncElections",
    "AsyncHolders",
    "AsyncItems",
    "AsyncJob",
    "AsyncLeaderJob",
    "AsyncLeadership",
    "AsyncLease",
    "AsyncLeases",
    "AsyncLock",
    "AsyncLocks",
    "AsyncLost",
    "AsyncMirror",
    "AsyncPastChanges",
    "AsyncQuotas",
    "AsyncRangeItems",
    "AsyncRegistration",
    "AsyncRetention",
    "AsyncRoles",
    "AsyncSemaphore",
    "AsyncStream",
    "AsyncTokens",
    "AsyncUsers",
    "AsyncWatch",
    "Author",
    "Backup",
    "BackupHead",
    "BatchResult",
    "Change",
    "Changeset",
    "CheckReport",
    "CheckState",
    "Claim",
    "ClaimQueue",
    "Client",
    "ClientClosed",
    "ClientError",
    "ClientOptions",
    "Cluster",
    "Compacted",
    "Comparison",
    "Conflict",
    "DeadlineExceeded",
    "Delete",
    "DiscardedChanges",
    "Duration",
    "Elections",
    "Event",
    "Forbidden",
    "Full",
    "FutureRevision",
    "Get",
    "GroupKind",
    "HeldQueue",
    "Holders",
    "Instance",
    "InstanceState",
    "InvalidRequest",
    "Items",
    "Job",
    "Json",
    "KeptKey",
    "KeyValue",
    "LeaderJob",
    "Leadership",
    "Lease",
    "LeaseInfo",
    "LeaseNotFound",
    "Leased",
    "Leases",
    "Lock",
    "Locks",
    "Lost",
    "Me",
    "Member",
    "Members",
    "Mirror",
    "MirrorGroup",
    "Mirrors",
    "NewToken",
    "NodeStatus",
    "NotFound",
    "NotSignedIn",
    "Observation",
    "OnLost",
    "OpResult",
    "Operation",
    "Outcome",
    "OutcomeUnknown",
    "PastChange",
    "PastChanges",
    "Permission",
    "PermissionDenied",
    "PreconditionFailed",
    "PrefixQuota",
    "Problem",
    "Put",
    "Quotas",
    "RangeDeleted",
    "RangeItems",
    "ReadOptions",
    "Refused",
    "Registration",
    "RejectedKey",
    "Remark",
    "RenewToken",
    "RequestIdReused",
    "RetainedPrefix",
    "Retention",
    "RetentionResult",
    "RevertIncomplete",
    "Reverted",
    "Role",
    "Roles",
    "Rollout",
    "Semaphore",
    "ServerFault",
    "SettingsRejected",
    "Stream",
    "Subject",
    "Subjects",
    "Taken",
    "Tick",
    "Token",
    "Tokens",
    "TooLarge",
    "TxnResult",
    "TypeMismatch",
    "Unavailable",
    "UnexpectedAnswer",
    "User",
    "UserChange",
    "Users",
    "UsersMode",
    "UsersModeName",
    "ValueMismatch",
    "Visitor",
    "Watch",
    "Write",
    "WriteCutOff",
    "WriteUnconfirmed",
    "Written",
    "WrongCluster",
]

_SHARED = ("model", "txn", "wire.calls", "environment", "wire.feeds", "wire.http", "recipes")
_PER_CLIENT = (
    "client",
    "connections",
    "streams",
    "users",
    "cluster",
    "quotas",
    "retention",
    "leases",
    "holders",
    "claims",
    "recipes",
    "mirror",
)
_SCHEMAS = ("kvorum.schemas.checks", "kvorum.schemas.instances")
"""The modules in which the names are found, with those first that load the fewest others."""


def __dir__() -> list[str]:
    return [*__all__, "errors", "model", "txn"]


def __getattr__(name: str) -> Any:
    """Import a type on first use, so that the CLI does not pay for both clients at start-up."""
    if name in __all__:
        from kvorum.client.fork_locks import import_lock  # noqa: PLC0415  # The errors do not need it.

        package = "aio" if name.startswith("Async") else "sync"
        defined = name if name == "AsyncClient" else name.removeprefix("Async")
        paths = (*_SHARED, *(f"{package}.{name}" for name in _PER_CLIENT))
        for module in (*(f"{__name__}.{path}" for path in paths), *_SCHEMAS):
            with import_lock:
                found = getattr(import_module(module), defined, None)
            if found is not None:
                return found
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
