"""What two nodes tell each other before anything else, and why one may be refused."""

from collections.abc import Mapping
from enum import StrEnum
from hmac import compare_digest
from typing import Final, TypeVar

from msgspec import Struct, convert, to_builtins

from kvorum.addresses import split_address
from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.raft.types import Index, NodeId
from kvorum.tls.peer_certificate import PeerCertificate
from kvorum.transport.codec import log_index, malformed, parse, shown
from kvorum.transport.pb import raft_pb2 as pb

# --- hello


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

    ``reason`` explains a refusal to people, ``refusal`` (a :class:`RejectionKind`, or one of a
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


class RejectionKind(StrEnum):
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


class Rejection(Struct, frozen=True):
    """``assigned``: with ASSIGNED, RENAMED and (if there is one) REMOVED, the id to be taken.

    ``is_joining``: a part of how a node joins, which ends by itself if all goes well.
    """

    kind: RejectionKind
    text: str
    is_joining: bool = False
    assigned: NodeId | None = None


STREAM_METHOD = "/raft_protocol.RaftService/Stream"


# --- hello_codec:
# The handshake ↔ bytes on the wire: the same fields, whose names protobuf spells in camel case.

HELLO_BYTES_MAX = 64 << 10

_Handshake = TypeVar("_Handshake", Hello, HelloReply)


def encode_hello(hello: Hello) -> bytes:
    return pb.PeerFrame(hello=pb.Hello(**to_builtins(hello))).SerializeToString()


def decode_hello(raw: bytes) -> Hello:
    """The first frame of a stream. Raises MalformedMessage.

    Member ids are taken as they come: another version's may look different, and that is for
    the handshake to tell.
    """
    if len(raw) > HELLO_BYTES_MAX:
        malformed(f"a first frame of {len(raw)} bytes")
    frame = parse(pb.PeerFrame, raw)
    if frame.WhichOneof("frame") != "hello":
        malformed("the first frame must be a hello")
    return _from_protobuf(Hello, frame.hello)


def encode_reply(reply: HelloReply) -> bytes:
    return pb.StreamReply(hello=pb.HelloReply(**to_builtins(reply))).SerializeToString()


def decode_reply(raw: bytes) -> HelloReply:
    """The answer to a hello. Raises MalformedMessage."""
    if len(raw) > HELLO_BYTES_MAX:
        malformed(f"an answer of {len(raw)} bytes to the hello")
    reply = parse(pb.StreamReply, raw)
    if reply.WhichOneof("reply") != "hello":
        malformed("the first reply must answer the hello")
    return _from_protobuf(HelloReply, reply.hello)


def _from_protobuf(kind: type[_Handshake], wire: pb.Hello | pb.HelloReply) -> _Handshake:
    log_index(wire.membershipIndex)
    found = {name: getattr(wire, name) for name in kind.__struct_encode_fields__}
    found |= {"members": tuple(wire.members), "levelMax": wire.levelMax or FIRST_LEVEL}
    if isinstance(wire, pb.HelloReply):
        found["memberHosts"] = dict(wire.memberHosts)
    return convert(found, kind)


# --- admission:
# Who may speak to a node as a node at all: before anything that it says is believed.

SECRET_METADATA: Final = "kvorum-cluster-secret"
WITHOUT_SECRET: Final = "-"
"""As a secret that is taken: callers that send none are let in."""


class PeerAuthenticator:
    """``secrets``: the first is sent to others, each is taken from them; none: nobody is asked.

    A caller that comes by TLS proves more than a secret does, and needs none.
    """

    def __init__(self, secrets: tuple[str, ...] = (), *, needs_certificate: bool = False) -> None:
        self._secrets = secrets
        self.needs_certificate = needs_certificate

    @property
    def is_open(self) -> bool:
        """Whether a stranger who proves nothing is let in."""
        return not self.needs_certificate and (not self._secrets or WITHOUT_SECRET in self._secrets)

    @property
    def metadata(self) -> tuple[tuple[str, str], ...]:
        """What calls to others carry."""
        if not self._secrets or self._secrets[0] == WITHOUT_SECRET:
            return ()
        return ((SECRET_METADATA, self._secrets[0]),)

    def check(
        self, certificate: PeerCertificate | None, metadata: Mapping[str, str], address: str
    ) -> Rejection | None:
        """Whether a caller may be the node at ``address``. None: yes."""
        if certificate is not None:
            rejection = _check_certificate(certificate, address)
            if rejection is None or self.needs_certificate:
                return rejection  # else it counts as little as none
        if self.needs_certificate:
            text = "nodes have to show a certificate here (PEER_TLS_MODE=required)"
            return Rejection(RejectionKind.BAD_CERTIFICATE, text)
        if self._secrets and not self._accepts(metadata.get(SECRET_METADATA, WITHOUT_SECRET)):
            text = f"{shown(address)} does not know the secret of this cluster's nodes"
            return Rejection(RejectionKind.BAD_SECRET, f"{text} (CLUSTER_SECRET_FILE)")
        return None

    def verifies_node(self, certificate: PeerCertificate | None, own_address: str) -> bool:
        """Whether a caller that :meth:`judge` lets in is a node of this cluster for certain.

        By a certificate for its own host alone it may be anything that the authority knows.
        """
        return self.is_open or certificate is None or _is_for(certificate, own_address)

    def _accepts(self, secret: str) -> bool:
        """Takes as long for wrong ones."""
        matches = [compare_digest(secret.encode(), each.encode()) for each in self._secrets]
        return any(matches)


def _is_for(certificate: PeerCertificate, address: str) -> bool:
    try:
        return certificate.is_for(split_address(address)[0])
    except ValueError:
        return False


def _check_certificate(certificate: PeerCertificate, address: str) -> Rejection | None:
    if _is_for(certificate, address):
        return None
    names = ", ".join(certificate.names) or "nobody"
    text = f"the certificate is for {shown(names)}, and not for {shown(address)}"
    return Rejection(RejectionKind.BAD_CERTIFICATE, text)
