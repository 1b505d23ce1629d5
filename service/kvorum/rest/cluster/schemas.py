"""Bodies and answers of ``/cluster/…`` and ``/compact``."""

from typing import Annotated

from msgspec import UNSET, Meta, Struct, UnsetType

from kvorum.rest.http.common_schemas import (
    CommonAnswer,
    JsonText,
    RequestAnswer,
    RequestBody,
    Revision,
)

DRAIN_S_MAX = 3600


class Peer(Struct, frozen=True, gc=False, kw_only=True, rename="camel"):
    """A follower as the leader sees it."""

    node: Annotated[str, Meta(description="SELF_ID of the peer.", examples=["Node-2"])]
    next_index: Annotated[int, Meta(description="Next log index to send.", examples=[119])]
    match_index: Annotated[int, Meta(description="Last index known stored there.", examples=[118])]


class NodeInfo(Struct, frozen=True, kw_only=True, rename="camel"):
    """Where the answering node stands."""

    node_id: Annotated[str, Meta(description="SELF_ID of this node.", examples=["Node-1"])]
    cluster_id: Annotated[str, Meta(description="Identity of the cluster.")]
    role: Annotated[
        str, Meta(description="follower, pre-candidate, candidate or leader.", examples=["leader"])
    ]
    current_term: Annotated[int, Meta(description="Raft term.", examples=[3])]
    commit_index: Annotated[int, Meta(description="Last committed log index.", examples=[118])]
    last_applied: Annotated[int, Meta(description="Last applied log index.", examples=[118])]
    last_index: Annotated[int, Meta(description="Last log index stored here.", examples=[118])]
    last_term: Annotated[
        int, Meta(description="Term of the entry at `lastIndex`; 0 without any.", examples=[3])
    ]
    revision: Revision
    next_index: Annotated[
        list[int],
        Meta(description="Leader: next log index for each of `members`; empty elsewhere."),
    ]
    match_index: Annotated[
        list[int],
        Meta(description="Leader: last index stored by each of `members`; empty elsewhere."),
    ]
    members: Annotated[
        list[str], Meta(description="Peer addresses of all members, this node's included.")
    ]
    peers: Annotated[list[Peer], Meta(description="Leader: its followers; empty elsewhere.")]


class StoreItem(Struct, frozen=True, kw_only=True, rename="camel"):
    """What the answering node's store holds."""

    keys: Annotated[int, Meta(description="How many there are.", examples=[1204])]
    size_bytes: Annotated[
        int, Meta(description="What all keys count for the quota.", examples=[98304])
    ]
    quota_bytes: Annotated[
        int, Meta(description="Bound of `sizeBytes`; 0: none.", examples=[2147483648])
    ]
    is_full: Annotated[
        bool,
        Meta(
            description="The quota was reached: writes that make the store larger are refused "
            "until it has shrunk to 90 % of it."
        ),
    ]
    revision: Revision
    compacted_revision: Annotated[
        int, Meta(description="The oldest revision that can be read.", examples=[12])
    ]
    history_revisions: Annotated[
        int, Meta(description="Revisions that history keeps.", examples=[30])
    ]
    history_bytes: Annotated[int, Meta(description="What they take.", examples=[8192])]
    leases: Annotated[int, Meta(description="How many there are.", examples=[3])]
    watchers: Annotated[int, Meta(description="Watches open on this node.", examples=[5])]
    format_level: Annotated[
        int,
        Meta(
            description="The format of what the cluster stores. It is raised once all members run "
            "a release that knows the next one; older releases are refused from then on.",
            examples=[4],
        ),
    ]
    format_level_max: Annotated[
        int, Meta(description="The newest one that this node's release knows.", examples=[4])
    ]


class ClusterInfoAnswer(CommonAnswer, frozen=True, kw_only=True):
    """Where the answering node stands."""

    info: NodeInfo
    store: StoreItem


class Member(Struct, frozen=True, gc=False, kw_only=True, rename="camel"):
    """One member. What only the leader knows of the others is null on other nodes."""

    id: Annotated[
        str,
        Meta(
            description="Names the member in the log; percent-encode it in a path.",
            examples=["localhost:8006#1f"],
        ),
    ]
    name: Annotated[
        str,
        Meta(description="Its SELF_ID; empty until it has said so.", examples=["Node-6"]),
    ]
    address: Annotated[
        str, Meta(description="Where the other nodes reach it.", examples=["localhost:8006"])
    ]
    role: Annotated[
        str,
        Meta(
            description="`voter`; `learner`: gets the log and decides nothing; `leaving`: a voter "
            "until the change under way is complete.",
            examples=["learner"],
        ),
    ]
    is_leader: Annotated[bool, Meta(description="Whether it leads, as far as this node knows.")]
    active: Annotated[bool | None, Meta(description="Heard from within the last election timeout.")]
    match_index: Annotated[
        int | None, Meta(description="Last index known stored there.", examples=[118])
    ]
    lag: Annotated[
        int | None,
        Meta(
            description="Log entries that it lacks, without those of the last moment.", examples=[0]
        ),
    ]


class MembersAnswer(CommonAnswer, frozen=True, kw_only=True):
    """The membership in force on the node that answers."""

    cluster_id: Annotated[str, Meta(description="Identity of the cluster.")]
    index: Annotated[
        int,
        Meta(
            description="Log entry as of which it is in force: the one that changed it or, once a "
            "snapshot covers that, the last one covered; 0 for the first members.",
            examples=[31],
        ),
    ]
    is_joint: Annotated[
        bool,
        Meta(description="Whether a change of voters is under way: two majorities decide."),
    ]
    member: Annotated[Member, Meta(description="The one added or promoted.")] | UnsetType = UNSET
    members: list[Member]


class LeadershipAnswer(CommonAnswer, frozen=True, kw_only=True):
    """Who leads now."""


class LogMembership(Struct, frozen=True, gc=False, kw_only=True, rename="camel"):
    """The members from this entry on, by their ids."""

    voters: list[str]
    outgoing: Annotated[
        list[str],
        Meta(description="While a change is under way: the former voters, who decide as well."),
    ]
    learners: list[str]
    heirs: Annotated[
        list[str], Meta(description="Learners that take the place of a voter that lost its disk.")
    ]


class LogCommand(Struct, frozen=True, gc=False, kw_only=True, rename="camel"):
    """One command of the log; values that its type does not have are null."""

    id: Annotated[str, Meta(description="Request id of the command.")]
    key: Annotated[
        str, Meta(description="The key it writes; empty if that is not one.", examples=["colour"])
    ]
    sub_key: Annotated[str, Meta(description="Always empty.", examples=[""])] = ""
    old_value: JsonText
    new_value: JsonText
    type: Annotated[
        str,
        Meta(
            description="`set`, `compare_and_set`, `delete`; `introduce`: the member `key` "
            "tells its SELF_ID and the id of its data directory. Of all others `newValue` tells "
            "what they do: `put` (with a lease, a time to live or a content type), `txn`, "
            "`lease_grant`, `lease_keepalive`, `lease_revoke`, `compact`, `advertise` (the "
            "client address of the member `key`).",
            examples=["set"],
        ),
    ]


class LogItem(Struct, frozen=True, gc=False, kw_only=True, rename="camel"):
    """One command and the log entry that holds it; an entry can hold many."""

    index: Annotated[int, Meta(description="Index of the log entry.", examples=[118])]
    term: Annotated[int, Meta(description="Term of the log entry.", examples=[3])]
    committed: Annotated[bool, Meta(description="Whether it is known as committed here.")]
    command: LogCommand | None
    membership: LogMembership | UnsetType = UNSET


class ClusterLogAnswer(CommonAnswer, frozen=True, kw_only=True):
    """A page of the log.

    `command` is null in the entry that opens a leader's term, and in one that changes the
    membership.
    """

    entries: list[LogItem]
    first_index: Annotated[
        int,
        Meta(
            description="First log index stored here; what came before is in a snapshot.",
            examples=[1],
        ),
    ]
    last_index: Annotated[int, Meta(description="Last log index stored here.", examples=[118])]
    next_from: Annotated[
        int | None, Meta(description="`from` of the next page; null on the last.", examples=[101])
    ]


class MemberBody(RequestBody, frozen=True):
    """Where the other nodes will reach the new member (its SELF_ADDRESS)."""

    address: Annotated[str, Meta(examples=["localhost:8006"])]


class TransferBody(RequestBody, frozen=True):
    """Who shall lead: a voter's id, address or name; null for whoever is fit."""

    target: Annotated[str | None, Meta(examples=["Node-2"])] = None


class DrainBody(RequestBody, frozen=True):
    """For how long a node is to be passed by; 0 ends it."""

    seconds: Annotated[
        float,
        Meta(examples=[30], extra_json_schema={"minimum": 0, "maximum": DRAIN_S_MAX}),
    ]


class CompactBody(RequestBody, frozen=True):
    """Up to where to forget: `revision` stays readable, or the last `keepRevisions` stay.

    Exactly one of them.
    """

    revision: (
        Annotated[
            int,
            Meta(
                description="The oldest revision to keep.",
                examples=[9000],
                extra_json_schema={"minimum": 1},
            ),
        ]
        | UnsetType
    ) = UNSET
    keep_revisions: (
        Annotated[
            int,
            Meta(
                description="How many to keep instead.",
                examples=[1000],
                extra_json_schema={"minimum": 0},
            ),
        ]
        | UnsetType
    ) = UNSET


class CompactAnswer(RequestAnswer, frozen=True, kw_only=True):
    """What came before this revision is forgotten."""

    compacted_revision: Annotated[
        int, Meta(description="The oldest revision that can be read.", examples=[9000])
    ]
