"""The load on a cluster by client, prefix and key, as it appears in ``GET /cluster/load``.

The node fills these structs, the REST API encodes them unchanged, and the CLI decodes them. Class
names, docstrings and descriptions are published as OpenAPI schemas.
"""

from typing import Annotated, Final

from msgspec import Struct

from kvorum.schemas.member_status import doc

ROWS_MAX: Final = 100
"""The most rows in each list."""


class LoadRates(Struct, frozen=True, kw_only=True, rename="camel"):
    """The load of the last 5 to 10 seconds, summed over the members that reported."""

    requests_per_second: Annotated[float, doc("Completed requests.", 12.5)]
    writes_per_second: Annotated[float, doc("Those of them that write.", 2.0)]
    received_bytes_per_second: Annotated[float, doc("Size of request bodies.", 1000.0)]
    sent_bytes_per_second: Annotated[float, doc("Size of responses and watch events.", 9000.0)]
    seconds_per_second: Annotated[
        float, doc("Server time from request to response, without waits for locks.", 0.41)
    ]
    errors_per_second: Annotated[
        float, doc("Failed requests, except missing keys and failed conditions.", 0.0)
    ]
    watches: Annotated[int, doc("Open watches.", 5)]
    leases: Annotated[int, doc("Live leases. After a restart, their address is `unknown`.", 3)]
    share: Annotated[
        float,
        doc(
            "The largest share of the cluster's requests, writes, bytes, time, watches or leases, "
            "from 0 to 1. It is lower if the cluster has little of that load.",
            0.93,
        ),
    ]
    share_of: Annotated[str, doc("The field that `share` refers to.", "watches")] = ""
    is_estimate: Annotated[bool, doc("Whether the figures come from a sample.", False)]


class LoadItem(LoadRates, frozen=True, kw_only=True):
    """The load of a client, prefix or key.

    A client's row names its heaviest prefix, and the other rows name their heaviest client. Keys
    and prefixes are text for display, with control characters and invalid UTF-8 escaped.
    """

    user: Annotated[str, doc("User name, or empty if unauthenticated.", "app")]
    address: Annotated[str, doc("IP address of the client.", "10.0.0.7")]
    prefix: Annotated[
        str | None,
        doc(
            "One or two levels of folders. Empty if there is none, and null if the caller may not "
            "read all keys in it.",
            "tenant-a/",
        ),
    ]
    key: Annotated[
        str | None, doc("Null except in `keys`, and if the caller may not read it.", None)
    ]


class LoadMemberItem(Struct, frozen=True, rename="camel"):
    """A member's part in the figures."""

    name: Annotated[str, doc("Its SELF_ID.", "Node-1")]
    window_seconds: Annotated[float, doc("The period that its rates cover.", 7.2)]
    reports: Annotated[bool, doc("False if its load is missing: it is down or stalled.")]


class ClusterLoad(Struct, frozen=True):
    """The heaviest clients, prefixes and keys, each sorted by `share`."""

    members: list[LoadMemberItem]
    total: LoadRates
    clients: list[LoadItem]
    prefixes: list[LoadItem]
    keys: list[LoadItem]
