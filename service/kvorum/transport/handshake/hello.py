"""What two nodes tell each other before anything else, and why one may be refused."""

from enum import StrEnum

from msgspec import Struct

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.raft.types import Index, NodeId


class Hello(Struct, frozen=True, kw_only=True, rename="camel"):
    """Who is calling, and whom it believes to call.

    ``uid`` is as old as the caller's data directory; ``has_empty_log``: it has no entries.
    ``membership_index`` is the log entry that ``members`` come from.
    ``receiver_vacant``: ``receiver_member`` is an id that a node with an empty data directory
    may take. ``level_max``: the newest format level that the caller's program knows.
    ``asks_to_join``: it is a read replica, and would like to be added if it is no member.
    ``direct_host``: the caller's IP address on this connection if it accepts peers there, or "".
    """

    protocol_version: int
    cluster_id: str
    node_id: str
    member: NodeId
    uid: str
    has_empty_log: bool
    sender_address: str
    receiver_address: str
    receiver_member: NodeId
    receiver_vacant: bool
    members: tuple[str, ...]
    membership_index: Index
    executed_commands_key: str
    level_max: int = FIRST_LEVEL
    asks_to_join: bool = False
    direct_host: str = ""


class HelloReply(Struct, frozen=True, kw_only=True, rename="camel"):
    """The verdict, and who gave it.

    ``reason`` explains a refusal to people, ``refusal`` (a :class:`RefusalKind`, or one of a
    later release) to programs. ``assigned`` is the id that the caller has to take, or "".
    ``etcd_address``: where its giver serves etcd's API, or "". ``release``: of its program, ""
    if that is too old to say so. ``member_hosts``: IP addresses of other members, by member id.
    """

    accepted: bool
    reason: str
    protocol_version: int
    cluster_id: str
    node_id: str
    member: str
    uid: str
    has_empty_log: bool
    membership_index: Index
    members: tuple[str, ...]
    refusal: str = ""
    assigned: str = ""
    level_max: int = FIRST_LEVEL
    etcd_address: str = ""
    release: str = ""
    member_hosts: dict[str, str] = {}


class RefusalKind(StrEnum):
    """Which rule was broken."""

    PROTOCOL_VERSION = "protocol-version"
    BAD_IDENTITY = "bad-identity"
    OTHER_CLUSTER = "other-cluster"
    NOT_READY = "not-ready"  # the judge has yet to learn what is decided
    WRONG_RECEIVER = "wrong-receiver"
    STRANGER = "stranger"
    REMOVED = "removed"
    ASSIGNED = "assigned"  # the caller has to take another id
    RENAMED = "renamed"  # the receiver has to
    LOST_DISK = "lost-disk"  # of the caller
    DISOWNED = "disowned"  # the receiver takes no part itself
    OTHER_DATA = "other-data"
    TOO_MANY_GUESTS = "too-many-guests"
    OTHER_EXECUTED_KEY = "other-executed-key"
    DUPLICATE_ID = "duplicate-id"
    BAD_CERTIFICATE = "bad-certificate"  # of the caller: none, or another host's
    BAD_SECRET = "bad-secret"


class Refusal(Struct, frozen=True):
    """``assigned``: with ASSIGNED, RENAMED and (if there is one) REMOVED, the id to be taken.

    ``is_joining``: a part of how a node joins, which ends by itself if all goes well.
    """

    kind: RefusalKind
    text: str
    is_joining: bool = False
    assigned: NodeId | None = None
