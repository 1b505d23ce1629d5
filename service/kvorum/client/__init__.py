"""Python client for kvorum: :class:`Client` for threads, :class:`AsyncClient` for asyncio.

::

    from kvorum.client import Client

    with Client("http://localhost:8081,http://localhost:8082") as client:
        client.put("colour", "green")
        print(client.value("colour"))

The exceptions of :mod:`kvorum.client.errors` can also be imported from here. Result types are in
:mod:`kvorum.client.model`, and transaction builders in :mod:`kvorum.client.txn`.

Internally, a core without I/O builds requests (``request``, ``calls``), decides on retries
(``retry``) and tracks streams and leases (``feeds``, ``leasing``, ``recipes``). The packages
``aio`` and ``sync`` perform the I/O. tools/generate_client.py generates most of ``sync``.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Compacted,
    Conflict,
    DeadlineExceeded,
    Forbidden,
    Full,
    FutureRevision,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    NotSignedIn,
    OutcomeUnknown,
    PermissionDenied,
    PreconditionFailed,
    Refused,
    ServerFault,
    Taken,
    TooLarge,
    TypeMismatch,
    Unavailable,
    UnexpectedAnswer,
    ValueMismatch,
    WriteCutOff,
    WriteUnconfirmed,
    WrongCluster,
)

if TYPE_CHECKING:
    from kvorum.client.aio.client import AsyncClient
    from kvorum.client.sync.client import Client

__all__ = [
    "AsyncClient",
    "Client",
    "ClientClosed",
    "ClientError",
    "Compacted",
    "Conflict",
    "DeadlineExceeded",
    "Forbidden",
    "Full",
    "FutureRevision",
    "InvalidRequest",
    "LeaseNotFound",
    "NotFound",
    "NotSignedIn",
    "OutcomeUnknown",
    "PermissionDenied",
    "PreconditionFailed",
    "Refused",
    "ServerFault",
    "Taken",
    "TooLarge",
    "TypeMismatch",
    "Unavailable",
    "UnexpectedAnswer",
    "ValueMismatch",
    "WriteCutOff",
    "WriteUnconfirmed",
    "WrongCluster",
]


def __dir__() -> list[str]:
    return [*__all__, "errors", "model", "txn"]


def __getattr__(name: str) -> Any:
    """Import a client class on first use, so that the CLI does not pay for both at start-up."""
    if package := {"Client": "sync", "AsyncClient": "aio"}.get(name):
        return getattr(import_module(f"{__name__}.{package}.client"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
