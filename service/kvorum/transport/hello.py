"""The handshake's messages, their encoding, and peer authentication.

The structs have the same fields as ``Hello`` and ``HelloReply`` in ``proto/raft.proto``, which
documents each field. ``handshake`` explains how they are used.
"""

from collections.abc import Mapping, MutableSequence
from enum import StrEnum
from hmac import compare_digest
from typing import Any, Final

from msgspec import Struct, convert
from msgspec.structs import astuple

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.types import MemberProgress, Position
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.integrity.divergence import EntryDigest
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.transport.codec import log_index, malformed, parse, shown
from kvorum.transport.pb import raft_pb2 as pb
from kvorum.util.addresses import split_address


class Identification(Struct, frozen=True, kw_only=True, rename="camel"):
    """What each side of a handshake states about itself."""

    protocol_version: int
    cluster_id: str
    node_id: str
    member: NodeId
    uid: str
    has_empty_log: bool
    members: tuple[str, ...]
    membership_index: Index
    level_max: int = FIRST_LEVEL
    incarnation: int = 0
    quarantine_cause: str = ""
    causes: tuple[str, ...] = ()
    last_entry: EntryId | None = None
    cluster_uid: str = ""
    started_at: Position = Position(0, 0)
    committed: Position = Position(0, 0)
    committed_entry: EntryDigest | None = None
    started_round: int = 0
    confirmed_round: int = 0
    has_other_directory: bool = False
    backup_end: EntryId | None = None


class Hello(Identification, frozen=True, kw_only=True):
    """The first frame of a peer stream: who is calling, and which member it expects to reach."""

    sender_address: str
    receiver_address: str
    receiver_member: NodeId
    receiver_vacant: bool
    executed_commands_key: str
    asks_to_join: bool = False
    direct_host: str = ""
    moved_to: str = ""
    receiver_progress: tuple[MemberProgress, ...] = ()
    quarantine: str = ""
    listens_at: str = ""
    conflicts_with: int = 0


class HelloReply(Identification, frozen=True, kw_only=True):
    """The receiver's decision on a ``Hello``, and its own identity."""

    accepted: bool
    reason: str
    refusal: str = ""
    assigned: str = ""
    etcd_address: str = ""
    release: str = ""
    member_hosts: dict[str, str] = {}
    caller_progress: tuple[MemberProgress, ...] = ()
    wants_repair: bool = False


class RejectionKind(StrEnum):
    """The rule that a handshake violated. The values are sent to peers and label metrics."""

    PROTOCOL_VERSION = "protocol-version"
    BAD_IDENTITY = "bad-identity"
    OTHER_CLUSTER = "other-cluster"
    NOT_READY = "not-ready"  # the receiver has not applied all committed entries
    WRONG_RECEIVER = "wrong-receiver"
    NOT_A_MEMBER = "stranger"
    REMOVED = "removed"
    ASSIGNED = "assigned"  # the caller must take another member id
    RENAMED = "renamed"  # the receiver must take another member id
    LOST_DISK = "lost-disk"  # the caller lost its data directory
    DISOWNED = "disowned"  # the receiver has excluded itself from the cluster
    OTHER_DATA = "other-data"
    QUARANTINED = "quarantined"  # the receiver is quarantined
    CALLER_QUARANTINED = "caller-quarantined"
    FORKED = "forked"  # the receiver's majority lacks writes that the caller knows of
    SECOND_PROCESS = "second-process"  # another process of the caller's member is connected
    TOO_MANY_GUESTS = "too-many-guests"
    OTHER_EXECUTED_KEY = "other-executed-key"
    DUPLICATE_ID = "duplicate-id"
    BAD_CERTIFICATE = "bad-certificate"  # the caller has none, or one for another host
    BAD_SECRET = "bad-secret"


class Rejection(Struct, frozen=True):
    """The reason why a handshake failed.

    ``is_joining`` marks a normal step of joining a cluster, which resolves by itself. ``assigned``
    is the member id to take. It is set for ASSIGNED and RENAMED, for REMOVED if the address was
    added again, and for OTHER_CLUSTER if a restore has replaced the caller's cluster.
    """

    kind: RejectionKind
    text: str
    is_joining: bool = False
    assigned: NodeId | None = None


STREAM_METHOD = "/raft_protocol.RaftService/Stream"


# --- Encoding -------------------------------------------------------------------------------------

HELLO_BYTES_MAX = 64 << 10


def encode_hello(hello: Hello) -> bytes:
    return pb.PeerFrame(hello=pb.Hello(**_to_protobuf(hello))).SerializeToString()


def decode_hello(raw: bytes) -> Hello:
    """Decode the handshake message that opens a peer stream. Raises MalformedMessage.

    Member ids are not validated here. Another protocol version may format them differently, and the
    handshake should report the version mismatch instead.
    """
    if len(raw) > HELLO_BYTES_MAX:
        malformed(f"a first frame of {len(raw)} bytes")
    frame = parse(pb.PeerFrame, raw)
    if frame.WhichOneof("frame") != "hello":
        malformed("the first frame must be a hello")
    return _from_protobuf(Hello, frame.hello)


def encode_reply(reply: HelloReply) -> bytes:
    return pb.StreamReply(hello=pb.HelloReply(**_to_protobuf(reply))).SerializeToString()


def decode_reply(raw: bytes) -> HelloReply:
    """Decode a peer's handshake reply. Raises MalformedMessage."""
    if len(raw) > HELLO_BYTES_MAX:
        malformed(f"a reply of {len(raw)} bytes to the hello")
    reply = parse(pb.StreamReply, raw)
    if reply.WhichOneof("reply") != "hello":
        malformed("the first reply must be a hello reply")
    return _from_protobuf(HelloReply, reply.hello)


def _to_protobuf(message: Identification) -> dict[str, Any]:
    return dict(zip(message.__struct_encode_fields__, map(_encoded, astuple(message)), strict=True))


def _encoded(value: Any) -> Any:
    match value:
        case Position(term, index) | EntryId(term, index):
            return pb.Position(term=term, lastIndex=index)
        case EntryDigest(term, index, checksum):
            return pb.EntryDigest(term=term, index=index, checksum=checksum)
        case MemberProgress(uid, incarnation, position):
            return pb.MemberProgress(uid=uid, incarnation=incarnation, position=_encoded(position))
    return list(map(_encoded, value)) if isinstance(value, tuple) else value


def _from_protobuf[Handshake: (Hello, HelloReply)](
    kind: type[Handshake], wire: pb.Hello | pb.HelloReply
) -> Handshake:
    log_index(wire.membershipIndex)
    found = {name: _decoded(getattr(wire, name)) for name in kind.__struct_encode_fields__}
    found["lastEntry"] = _entry_id(wire.lastEntry) if wire.HasField("lastEntry") else None
    found["backupEnd"] = _entry_id(wire.backupEnd) if wire.HasField("backupEnd") else None
    if not wire.HasField("committedEntry"):
        found["committedEntry"] = None
    return convert(found, kind)


def _entry_id(position: pb.Position) -> EntryId:
    return EntryId(Term(position.term), Index(position.lastIndex))


def _decoded(value: Any) -> Any:
    match value:
        case pb.Position():
            return Position(value.term, value.lastIndex)
        case pb.EntryDigest():
            checksum = value.checksum if value.HasField("checksum") else None
            return EntryDigest(Term(value.term), log_index(value.index), checksum)
        case pb.MemberProgress():
            return MemberProgress(value.uid, value.incarnation, _decoded(value.position))
    return tuple(map(_decoded, value)) if isinstance(value, MutableSequence) else value


# --- Authentication -------------------------------------------------------------------------------

SECRET_METADATA: Final = "kvorum-cluster-secret"
WITHOUT_SECRET: Final = "-"
"""A placeholder in the list of secrets that accepts callers without a secret."""


class PeerAuthenticator:
    """Authentication of peers by certificate or cluster secret, before the handshake's rules apply.

    The first of ``secrets`` is sent to peers, and any of them is accepted. If there are none, no
    secret is required. A caller with a valid certificate needs no secret.
    """

    def __init__(self, secrets: tuple[str, ...] = (), *, needs_certificate: bool = False) -> None:
        self._secrets = secrets
        self.needs_certificate = needs_certificate

    @property
    def is_open(self) -> bool:
        """Whether peers are accepted without a certificate or cluster secret."""
        return not self.needs_certificate and (not self._secrets or WITHOUT_SECRET in self._secrets)

    @property
    def metadata(self) -> tuple[tuple[str, str], ...]:
        """The gRPC metadata that authenticates this node's outgoing calls."""
        if not self._secrets or self._secrets[0] == WITHOUT_SECRET:
            return ()
        return ((SECRET_METADATA, self._secrets[0]),)

    def check(
        self, certificate: PeerCertificate | None, metadata: Mapping[str, str], address: str
    ) -> Rejection | None:
        """Authenticate a caller as the node at ``address``. Return None on success."""
        if certificate is not None and _is_for(certificate, address):
            return None
        if self.needs_certificate:  # otherwise a certificate for another host is ignored
            text = "peers must present a certificate (PEER_TLS_MODE=required)"
            if certificate is not None:
                names = ", ".join(certificate.names) or "no host"
                text = f"the certificate is for {shown(names)}, not for {shown(address)}"
            return Rejection(RejectionKind.BAD_CERTIFICATE, text)
        if self._secrets and not self._accepts(metadata.get(SECRET_METADATA, WITHOUT_SECRET)):
            text = f"{shown(address)} did not send a valid cluster secret"
            return Rejection(RejectionKind.BAD_SECRET, f"{text} (CLUSTER_SECRET_FILE)")
        return None

    def verifies_node(self, certificate: PeerCertificate | None, own_address: str) -> bool:
        """Return whether a caller that passed :meth:`check` can be trusted as a cluster node.

        A certificate that is valid only for the caller's own host is not enough, because the CA may
        also issue certificates to other services. It must be valid for this node's host too.
        """
        return self.is_open or certificate is None or _is_for(certificate, own_address)

    def is_anonymous(
        self, certificate: PeerCertificate | None, metadata: Mapping[str, str], own_address: str
    ) -> bool:
        """Return whether a caller passed :meth:`check` only because the port is open."""
        if not self.is_open or (certificate is not None and _is_for(certificate, own_address)):
            return False
        secret = metadata.get(SECRET_METADATA, WITHOUT_SECRET)
        return secret == WITHOUT_SECRET or not self._accepts(secret)

    def _accepts(self, secret: str) -> bool:
        """Compare ``secret`` with every accepted secret in constant time."""
        matches = [compare_digest(secret.encode(), accepted.encode()) for accepted in self._secrets]
        return any(matches)


def _is_for(certificate: PeerCertificate, address: str) -> bool:
    try:
        return certificate.is_for(split_address(address)[0])
    except ValueError:
        return False
