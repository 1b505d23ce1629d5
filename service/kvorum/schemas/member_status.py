"""The status of a cluster member, as it appears in ``GET /cluster/status``.

The node fills these structs, the REST API encodes them unchanged, and the CLI decodes them.
The smaller structs are also part of the reports that members exchange.

Class names, docstrings and descriptions are published as OpenAPI schemas. A new field needs a
default, so that responses and reports from the last release can still be decoded.
"""

from typing import Annotated

from msgspec import Meta, Struct


def doc(description: str, *examples: object) -> Meta:
    return Meta(description=description, examples=list(examples) or None)


Term = Annotated[int, doc("Raft term.", 3)]
MemberId = Annotated[str, doc("Id of the member. Percent-encode it in paths.", "localhost:8006#1f")]
MemberName = Annotated[str, doc("Its SELF_ID, or empty if it has not joined yet.", "Node-6")]
PeerAddress = Annotated[str, doc("Address at which the other nodes reach it.", "localhost:8006")]
MemberRole = Annotated[
    str,
    doc(
        "`voter`, `learner` (replicates the log but does not vote), or `leaving` (a voter until "
        "the current change completes).",
        "voter",
    ),
]
MARGIN = (
    "How many voters can fail while the others can still elect a leader, given the links that "
    "work. Negative if too few are healthy and connected already."
)
KeyCount = Annotated[int, doc("Number of keys.", 1204)]
StoreBytes = Annotated[
    int, doc("Size of all keys, leases and retention budgets, as counted against the quota.", 98304)
]
RESERVED_BYTES = "The part of `sizeBytes` that the budgets of retained prefixes reserve."
QuotaBytes = Annotated[int, doc("Limit on `sizeBytes`, or 0 for none.", 2147483648)]
IsFull = Annotated[
    bool,
    doc(
        "Whether the quota was reached. Writes that grow the store are rejected until it shrinks "
        "to 90 % of the quota.",
        False,
    ),
]


class RoleChangeItem(Struct, frozen=True, gc=False, rename="camel"):
    """A change of a member's Raft state."""

    state: Annotated[str, doc("The new state.", "leader")]
    term: Term
    age_ms: Annotated[int, doc("Milliseconds since the change.", 13000)]
    is_transfer: Annotated[
        bool, doc("Whether it became a candidate because the leader asked it to take over.", False)
    ] = False


class PredecessorItem(Struct, frozen=True, gc=False, rename="camel"):
    """A member's last contact with a leader, recorded when it learned of the next one."""

    term: Annotated[int, doc("The term of the next leader.", 3)]
    name: Annotated[str, doc("The name of the earlier leader, which may be the member.", "Node-1")]
    age_ms: Annotated[int, doc("Milliseconds since that contact.", 13600)]


class MemberStoreItem(Struct, frozen=True, gc=False, rename="camel"):
    """The size of a member's store."""

    keys: KeyCount
    size_bytes: StoreBytes
    quota_bytes: QuotaBytes
    is_full: IsFull
    reserved_bytes: Annotated[int, doc(RESERVED_BYTES, 0)]
    largest: Annotated[
        str, doc("What takes the most space in a nearly full store, if the caller may read it.", "")
    ] = ""


class MemberStatusItem(Struct, frozen=True, gc=False, rename="camel", kw_only=True):
    """The status of a member. Fields that it has not reported recently are null.

    `recent`, `predecessors`, `release`, `machine` and `zone` keep their last known values.
    """

    id: MemberId
    name: MemberName
    address: PeerAddress
    url: Annotated[str | None, doc("Its REST_URL, if set.", "https://node1.kv.example/")] = None
    machine: Annotated[str | None, doc("The machine it runs on, if known.", "worker-1")] = None
    zone: Annotated[str | None, doc("Its SELF_ZONE, if set.", "eu-west-1a")] = None
    role: MemberRole
    state: Annotated[
        str, doc("`leader`, `follower`, `pre-candidate`, `candidate` or `unknown`.", "leader")
    ] = "unknown"
    answers: Annotated[bool, doc("Whether it responds to this node or to the leader.")]
    is_cut_off: Annotated[
        bool, doc("Whether it is running, but has no contact with the cluster's leader.", False)
    ] = False
    unreachable: Annotated[
        tuple[str, ...], doc("Ids of the running voters to which this voter cannot connect.")
    ] = ()
    margin_if_removed: Annotated[
        int | None, doc("For a voter: the cluster's `margin` after its removal.", 0)
    ] = None
    margin_if_promoted: Annotated[
        int | None, doc("For a learner: the cluster's `margin` after its promotion.", 1)
    ] = None
    age_ms: Annotated[
        int | None, doc("Milliseconds since either heard from it. 0 for this node.", 120)
    ] = None
    is_age_lower_bound: Annotated[
        bool,
        doc("Whether `ageMs` counts from the election, for lack of an earlier contact.", False),
    ] = False
    refusal: Annotated[
        str | None, doc("Why it stopped serving, or null if it is serving.", None)
    ] = None
    mismatches: Annotated[
        int | None, doc("Number of state hash mismatches it has found since all voters agreed.")
    ] = None
    is_disk_stalled: Annotated[
        bool | None, doc("Whether a log write is taking longer than an election timeout.", False)
    ] = None
    term: Annotated[int | None, doc("Raft term.", 3)] = None
    commit_index: Annotated[int | None, doc("Last committed log index.", 118)] = None
    last_applied: Annotated[int | None, doc("Last applied log index.", 118)] = None
    last_index: Annotated[int | None, doc("Last log index on that member.", 118)] = None
    lag: Annotated[int | None, doc("Number of log entries that it lacks.", 0)] = None
    store: MemberStoreItem | None = None
    sync_ms: Annotated[float | None, doc("Recent duration of a log fsync.", 1.7)] = None
    memory_bytes: Annotated[int | None, doc("Memory used by the process.", 133000000)] = None
    disk_free_bytes: Annotated[
        int | None,
        doc("Free space on its fullest data disk; less if inodes are scarce.", 9000000000),
    ] = None
    disk_size_bytes: Annotated[int | None, doc("Size of that disk.", 20000000000)] = None
    release: Annotated[str | None, doc("Its kvorum version.", "0.3.0")] = None
    up_ms: Annotated[int | None, doc("Milliseconds since it started.", 600000)] = None
    recent: Annotated[
        tuple[RoleChangeItem, ...], doc("Its last 32 changes of `state`, newest first.")
    ] = ()
    predecessors: Annotated[
        tuple[PredecessorItem, ...], doc("The last 8 leaders that it has lost, newest first.")
    ] = ()
