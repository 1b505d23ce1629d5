"""Controllers for the status of the cluster, its membership and its leadership.

Any node accepts a change and forwards it to the leader. A node catches up before it resolves the
member that a request names, so it knows every membership change acknowledged earlier.
"""

from collections.abc import Awaitable, Sequence
from typing import Annotated, ClassVar

from litestar import Controller, delete, get, post
from litestar.params import JSONBody
from msgspec import UNSET, UnsetType, convert
from msgspec.structs import asdict

from kvorum.errors import Conflict, InvalidRequest, OutcomeUnknown
from kvorum.node.api import KvService, MembersView, MemberView
from kvorum.raft.membership import AddLearner, Promote, Remove
from kvorum.raft.types import NodeId
from kvorum.rest.errors import (
    CHANGE_UNCONFIRMED,
    CONFLICT,
    INVALID,
    NO_LEADER,
    UNKNOWN_MEMBER,
    RequestFailed,
)
from kvorum.rest.framework import Kv, in_path, in_query
from kvorum.rest.openapi import BODY_ERRORS, Json, errors
from kvorum.rest.schemas import Model, NodeResponse, RequestBody, Revision, doc, leader_fields
from kvorum.schemas import member_status
from kvorum.schemas.load_report import ROWS_MAX, ClusterLoad
from kvorum.schemas.quotas import QuotaItem
from kvorum.schemas.restore_origin import RestoreOrigin
from kvorum.schemas.retention import RetentionItem
from kvorum.util.addresses import canonical_address, loopback_aliases, peer_address

DRAIN_S_MAX = 3600

ClusterId = Annotated[str, doc("Id of the cluster.", "5f0c2a9e3b7d1846")]
ClusterUid = Annotated[
    str,
    doc(
        "Random id, which differs if the cluster is created again, and survives a restore. Empty "
        "until the cluster has recorded it.",
        "c41d7e09a2b65f38",
    ),
]
OwnName = Annotated[str, doc("SELF_ID of the responding node.", "Node-1")]
IsJoint = Annotated[bool, doc("Whether the voters are changing, under joint consensus.", False)]


# --- Status ----------------------------------------------------------------------------


class Peer(Model, frozen=True):
    """The leader's view of a follower."""

    node: Annotated[str, doc("SELF_ID of the follower.", "Node-2")]
    next_index: Annotated[int, doc("Next log index to send.", 119)]
    match_index: Annotated[int, doc("Last log index known to be replicated there.", 118)]


class NodeInfo(Model, frozen=True, kw_only=True):
    """The Raft state of the responding node."""

    node_id: OwnName
    cluster_id: ClusterId
    cluster_uid: ClusterUid
    role: Annotated[str, doc("`follower`, `pre-candidate`, `candidate` or `leader`.", "leader")]
    current_term: member_status.Term
    commit_index: Annotated[int, doc("Last committed log index.", 118)]
    last_applied: Annotated[int, doc("Last applied log index.", 118)]
    last_index: Annotated[int, doc("Last log index on this node.", 118)]
    last_term: Annotated[int, doc("Term of the entry at `lastIndex`, or 0 if there is none.", 3)]
    revision: Revision
    next_index: Annotated[list[int], doc("On the leader: next log index for each of `members`.")]
    match_index: Annotated[list[int], doc("On the leader: last log index of each of `members`.")]
    members: Annotated[list[str], doc("Peer addresses of all members.", ["localhost:8001"])]
    peers: Annotated[list[Peer], doc("On the leader: its followers. Empty on other nodes.")]
    restore_origin: Annotated[
        RestoreOrigin | UnsetType, doc("The restore that created the cluster, if it was recorded.")
    ] = UNSET


class StoreItem(Model, frozen=True, kw_only=True):
    """Statistics of the responding node's store."""

    keys: member_status.KeyCount
    size_bytes: member_status.StoreBytes
    quota_bytes: member_status.QuotaBytes
    is_full: member_status.IsFull
    has_reserve: Annotated[
        bool, doc("Whether a full store stops only its largest folder, or one user's leases.", True)
    ] = False
    largest_folder: Annotated[
        str | None,
        doc("The folder that a full store stops, if it stops one that the caller may read.", None),
    ] = None
    reserved_bytes: Annotated[int, doc(member_status.RESERVED_BYTES, 0)] = 0
    revision: Revision
    compacted_revision: Annotated[int, doc("Oldest revision that can be read.", 12)]
    history_revisions: Annotated[int, doc("Number of revisions in the history.", 30)]
    history_bytes: Annotated[int, doc("Size of the shared history.", 8192)]
    folder_histories: Annotated[int, doc("Number of folders with their own history.", 4)] = 0
    folder_histories_max: Annotated[
        int, doc("Their limit. Without a spare one, further folders have only the shared one.", 256)
    ] = 0
    spare_folder_histories: Annotated[
        int, doc("How many of them belong to empty folders, and give way to new folders.", 0)
    ] = 0
    folder_history_bytes: Annotated[
        int, doc("Size of their changes that the shared history no longer has.", 4096)
    ] = 0
    leases: Annotated[int, doc("Number of leases.", 3)]
    watchers: Annotated[int, doc("Number of watches open on this node.", 5)]
    format_level: Annotated[
        int,
        doc(
            "Format level of the stored data. It is raised when all members support the next "
            "level. Older releases cannot join after that.",
            4,
        ),
    ]
    format_level_max: Annotated[int, doc("Newest format level that this node supports.", 4)]


class ClusterInfoResponse(NodeResponse, frozen=True, kw_only=True):
    """The state of the responding node."""

    info: NodeInfo
    store: StoreItem


class FindingItem(Model, frozen=True):
    """A health issue that needs an operator's attention."""

    kind: Annotated[str, doc("Machine-readable type.", "unreachable")]
    severity: Annotated[str, doc("`critical`, `warning` or, in `notices`, `notice`.", "warning")]
    member: Annotated[str, doc("The member that it concerns. Empty for the cluster.", "Node-3")]
    text: Annotated[str, doc("Human-readable description.")]
    runbook: Annotated[str, doc("Path of the runbook.", "docs/runbooks/member-down.md")]


class ClusterStatusResponse(NodeResponse, frozen=True, kw_only=True):
    """The status of the cluster, as the responding node sees it."""

    node_id: OwnName
    cluster_id: ClusterId
    cluster_uid: ClusterUid
    term: member_status.Term
    last_contact_ms: Annotated[
        int | None,
        doc(
            "Milliseconds since this node last heard from a leader. 0 on the leader, and null if "
            "there has been no contact since the node started.",
            12,
        ),
    ]
    is_authenticated: Annotated[bool, doc("Whether this request was made as a user.", True)]
    is_joint: IsJoint
    margin: Annotated[int, doc(member_status.MARGIN, 1)]
    store: StoreItem
    retention: Annotated[
        list[RetentionItem],
        doc("The prefixes that retain their history, if the caller may read them."),
    ]
    quotas: Annotated[list[QuotaItem], doc("The prefixes with a quota that the caller may read.")]
    members: list[member_status.MemberStatusItem]
    findings: Annotated[list[FindingItem], doc("Health issues, most severe first.")]
    notices: Annotated[
        list[FindingItem],
        doc("Recent repairs and restores, and expiring credentials. They are not health issues."),
    ]


LoadLimit = Annotated[int, in_query("Maximum number of rows in each list.", ge=1, le=ROWS_MAX)]


class ClusterController(Controller):
    path = "/cluster"
    tags = ("cluster",)

    @get("/status", operation_id="clusterStatus", responses=errors())
    async def status(self, kv: Kv) -> ClusterStatusResponse:
        """Get the health of the cluster.

        Returns the state of every member, and any health issues. Works without a leader.
        """
        overview = await kv.overviews.collect()
        return ClusterStatusResponse(
            **leader_fields(kv),
            node_id=kv.node_id,
            cluster_id=overview.membership.cluster_id,
            cluster_uid=kv.cluster_uid.value,
            term=kv.term,
            last_contact_ms=kv.staleness().last_contact_ms,
            is_authenticated=bool(kv.user),
            is_joint=overview.membership.is_joint,
            margin=overview.margin,
            store=convert(kv.store_info(), StoreItem, from_attributes=True),
            retention=list(overview.retention),
            quotas=list(overview.quotas),
            members=list(overview.members),
            findings=convert(overview.findings, list[FindingItem], from_attributes=True),
            notices=convert(overview.notices, list[FindingItem], from_attributes=True),
        )

    @get("/load", operation_id="clusterLoad", responses=errors(INVALID, NO_LEADER))
    async def load(self, kv: Kv, limit: LoadLimit = 20) -> ClusterLoad:
        """Get the clients, prefixes and keys that cause the most load.

        Covers REST and the etcd port of all members. Keys and prefixes are named only if the caller
        may read them. Works without a leader, except for users once STALE_RIGHTS_S_MAX has passed.
        """
        return await kv.cluster_load(limit)

    @get("/info", operation_id="clusterInfo", responses=errors())
    async def info(self, kv: Kv) -> ClusterInfoResponse:
        """Get the state of this node.

        Returns at once, and works without a leader.
        """
        leader, info = leader_fields(kv), kv.cluster_info()
        peers = {peer.address: peer for peer in info.peers}
        # The leader has no progress record for itself.
        progress = [peers.get(member) for member in info.members] if leader["is_leader"] else []
        same = asdict(info)
        same["peers"] = convert(info.peers, list[Peer], from_attributes=True)
        same["restore_origin"] = info.restore_origin or UNSET
        node = NodeInfo(
            **same,
            cluster_uid=kv.cluster_uid.value,
            next_index=[peer.next_index if peer else info.last_index + 1 for peer in progress],
            match_index=[peer.match_index if peer else info.last_index for peer in progress],
        )
        store = convert(kv.store_info(), StoreItem, from_attributes=True)
        return ClusterInfoResponse(**leader, info=node, store=store)


# --- Membership ------------------------------------------------------------------------


class Member(Model, frozen=True, kw_only=True):
    """A member. Fields that only the leader knows are null on other nodes."""

    id: member_status.MemberId
    name: member_status.MemberName
    address: member_status.PeerAddress
    role: member_status.MemberRole
    is_leader: Annotated[bool, doc("Whether this node considers it the leader.")]
    active: Annotated[bool | None, doc("Whether it responded within the last election timeout.")]
    match_index: Annotated[int | None, doc("Last log index known to be replicated there.", 118)]
    lag: Annotated[int | None, doc("Number of log entries it lacks, except very recent ones.", 0)]


class MembersResponse(NodeResponse, frozen=True, kw_only=True):
    """The current membership on the responding node."""

    cluster_id: ClusterId
    index: Annotated[
        int,
        doc(
            "Log index of this membership, or of the snapshot that includes it. 0 for the initial "
            "members.",
            31,
        ),
    ]
    is_joint: IsJoint
    margin: Annotated[
        int | None,
        doc(f"{member_status.MARGIN} Null without a leader.", 1),
    ]
    member: Annotated[Member | UnsetType, doc("The member that was added or promoted.")] = UNSET
    members: list[Member]


class LeadershipResponse(NodeResponse, frozen=True):
    """The new leader."""


class MemberBody(RequestBody, frozen=True):
    """A new member. `address` must be its SELF_ADDRESS."""

    example: ClassVar = {"address": "localhost:8006"}

    address: member_status.PeerAddress


class TransferBody(RequestBody, frozen=True):
    """The next leader."""

    example: ClassVar = {"target": "Node-2"}

    target: Annotated[
        str | None, doc("Id, address or name of a voter. If null, the leader chooses.", "Node-2")
    ] = None


class DrainBody(RequestBody, frozen=True):
    """The duration of a drain."""

    example: ClassVar = {"seconds": 30}

    seconds: Annotated[float, doc("0 ends the drain.", 30, minimum=0, maximum=DRAIN_S_MAX)]


MemberInPath = Annotated[
    str,
    in_path(
        "id",
        "Id, address or name (SELF_ID) of a member, percent-encoded: `#` is `%23`. An address or "
        "name that matches several members returns 409.",
        "Node-3",
    ),
]
_CHANGE_ERRORS = (CONFLICT, NO_LEADER, CHANGE_UNCONFIRMED)
_MEMBER_ERRORS = (UNKNOWN_MEMBER, *_CHANGE_ERRORS)
_CHANGE: Json = {"status_code": 200, "responses": errors(*_MEMBER_ERRORS)}
_CHANGE_WITH_BODY: Json = {"status_code": 200, "responses": errors(*BODY_ERRORS, *_MEMBER_ERRORS)}
_ANY_TARGET = TransferBody()


class MemberController(Controller):
    path = "/cluster"
    tags = ("cluster",)

    @get("/members", operation_id="clusterMembers", responses=errors())
    async def list_members(self, kv: Kv) -> MembersResponse:
        """List the members.

        Returns at once, and works without a leader. Only the leader knows which members are active
        and how far they lag.
        """
        return _members(kv, kv.members())

    @post("/members", operation_id="addMember", responses=errors(*BODY_ERRORS, *_CHANGE_ERRORS))
    async def add(self, kv: Kv, data: JSONBody[MemberBody]) -> MembersResponse:
        """Add a learner.

        A learner replicates the log but is not part of the quorum. Start its node, and promote it
        when it has caught up. A node that was removed earlier moves its old data aside
        automatically. Returns 409 if a member has this address.
        """
        try:
            address = peer_address(data.address)
        except ValueError as error:
            raise InvalidRequest(f"address: {error}") from error
        aliases = loopback_aliases(address)
        if taken := next((m for m in kv.members().members if m.address in aliases), None):
            raise Conflict(
                f"{address} is the address of member {taken.member}; use another address"
            )
        view = await _confirmed(kv.change_members(AddLearner(address)))
        return _members(kv, view, next((m for m in view.members if m.address == address), None))

    @delete("/members/{id:str}", operation_id="removeMember", **_CHANGE)
    async def remove(self, kv: Kv, member: MemberInPath) -> MembersResponse:
        """Remove a member.

        Its node stops serving permanently. A removed leader hands over when the change completes.
        Returns 409 for the last voter, or if the remaining voters would have no quorum.
        """
        node = await _resolve(kv, member)
        return _members(kv, await _confirmed(kv.change_members(Remove(node))))

    @post("/members/{id:str}/promote", operation_id="promoteMember", **_CHANGE)
    async def promote(self, kv: Kv, member: MemberInPath) -> MembersResponse:
        """Promote a learner to a voter.

        Returns after joint consensus has ended, or with 409 if the learner is lagging.
        """
        node = await _resolve(kv, member)
        view = await _confirmed(kv.change_members(Promote(node)))
        return _members(kv, view, next((m for m in view.members if m.member == node), None))

    @post("/members/{id:str}/drain", operation_id="drainMember", **_CHANGE_WITH_BODY)
    async def drain(
        self, kv: Kv, member: MemberInPath, data: JSONBody[DrainBody]
    ) -> MembersResponse:
        """Move clients away from a node before removing it.

        Send this to that node; others return 409. During the drain, `/readyz` returns 503 and each
        connection is closed after its next response. Requests are still served.
        """
        if not 0 <= data.seconds <= DRAIN_S_MAX:
            raise InvalidRequest(f"seconds must be 0 to {DRAIN_S_MAX}, not {data.seconds:g}")
        kv.drain_member(await _resolve(kv, member), data.seconds)
        return _members(kv, kv.members())

    @post("/transfer", operation_id="transferLeadership", **_CHANGE_WITH_BODY)
    async def transfer(
        self, kv: Kv, data: JSONBody[TransferBody] = _ANY_TARGET
    ) -> LeadershipResponse:
        """Transfer leadership.

        Returns when another node leads. Writes pause for about the duration of one write.
        """
        target = None if data.target is None else await _resolve(kv, data.target)
        leadership = await _confirmed(kv.transfer_leadership(target))
        return LeadershipResponse(is_leader=leadership.is_leader, leader_id=leadership.leader_id)


def find_member(view: MembersView, name: str) -> MemberView:
    """Find a member by its id, address or name.

    Only ids are unique: a member and its replacement share their address and name for a while.
    """
    try:
        address = canonical_address(name)
    except ValueError:
        address = None
    found = [member for member in view.members if member.member == name] or [
        member
        for member in view.members
        if (name and member.name == name) or member.address == address
    ]
    if len(found) == 1:
        return found[0]
    if found:
        raise Conflict(f"{name} matches several members: {_listed(found)}; give the id of one")
    raise RequestFailed(
        UNKNOWN_MEMBER,
        f"no member has the id, address or name {name[:80]!r}; "
        f"the members are {_listed(view.members)}",
    )


def _listed(members: Sequence[MemberView]) -> str:
    return ", ".join(
        f"{member.member} ({member.name})" if member.name else member.member for member in members
    )


async def _resolve(kv: KvService, name: str) -> NodeId:
    await kv.catch_up()
    return NodeId(find_member(kv.members(), name).member)


async def _confirmed[T](change: Awaitable[T]) -> T:
    """Await a membership change. If its outcome is unknown, tell the client how to check it."""
    try:
        return await change
    except OutcomeUnknown as error:
        raise RequestFailed(
            CHANGE_UNCONFIRMED,
            f"{error}. The change may or may not take effect: check GET /cluster/members before "
            "you retry",
        ) from error


def _members(
    kv: KvService, view: MembersView, subject: MemberView | None = None
) -> MembersResponse:
    return MembersResponse(
        **leader_fields(kv),
        cluster_id=view.cluster_id,
        index=view.index,
        is_joint=view.is_joint,
        margin=kv.margin(),
        member=UNSET if subject is None else _member(subject),
        members=[_member(member) for member in view.members],
    )


def _member(member: MemberView) -> Member:
    return Member(
        id=member.member,
        name=member.name,
        address=member.address,
        role=member.role,
        is_leader=member.is_leader,
        active=member.active,
        match_index=member.match_index,
        lag=member.lag,
    )
