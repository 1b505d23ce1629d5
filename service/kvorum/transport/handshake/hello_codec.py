"""The handshake ↔ bytes on the wire: the same fields, whose names protobuf spells in camel case."""

from typing import TypeVar

from msgspec import convert, to_builtins

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.transport.handshake.hello import Hello, HelloReply
from kvorum.transport.messages.parsing import log_index, malformed, parse
from kvorum.transport.pb import raft_pb2 as pb

HELLO_BYTES_MAX = 64 << 10

_Told = TypeVar("_Told", Hello, HelloReply)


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
    return _told(Hello, frame.hello)


def encode_reply(reply: HelloReply) -> bytes:
    return pb.StreamReply(hello=pb.HelloReply(**to_builtins(reply))).SerializeToString()


def decode_reply(raw: bytes) -> HelloReply:
    """The answer to a hello. Raises MalformedMessage."""
    if len(raw) > HELLO_BYTES_MAX:
        malformed(f"an answer of {len(raw)} bytes to the hello")
    reply = parse(pb.StreamReply, raw)
    if reply.WhichOneof("reply") != "hello":
        malformed("the first reply must answer the hello")
    return _told(HelloReply, reply.hello)


def _told(kind: type[_Told], wire: pb.Hello | pb.HelloReply) -> _Told:
    log_index(wire.membershipIndex)
    found = {name: getattr(wire, name) for name in kind.__struct_encode_fields__}
    found |= {"members": tuple(wire.members), "levelMax": wire.levelMax or FIRST_LEVEL}
    if isinstance(wire, pb.HelloReply):
        found["memberHosts"] = dict(wire.memberHosts)
    return convert(found, kind)
