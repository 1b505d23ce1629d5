"""Formats responses as text, with relative revisions and without server-specific values."""

import json
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Any

import grpc
from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb

MASKED = {
    pb.LeaseTimeToLiveResponse: ("TTL",),
    pb.Member: ("ID", "name", "peerURLs", "clientURLs"),
    pb.AlarmMember: ("memberID",),
    pb.HashKVResponse: ("hash",),
    pb.HashResponse: ("hash",),
    pb.AuthStatusResponse: ("authRevision",),
    pb.StatusResponse: (
        "version",
        "dbSize",
        "dbSizeInUse",
        "leader",
        "raftIndex",
        "raftTerm",
        "raftAppliedIndex",
    ),
}
"""Fields that depend on the server or the time. They are shown as ``~`` if they are set."""
UNSHOWN = {
    *("storageVersion", "dbSizeQuota", "downgradeInfo", "hash_revision"),
    "compact_revision",
}
"""Fields that are omitted, because older servers lack them or they may be 0."""
RELATIVE = {"rev"}
NO_RESPONSE = "no answer in time"
_GIVEN_UP = (
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.UNKNOWN,  # etcd notices the deadline before the client does
)
_SHORT_BYTES_MAX = 100


def shown(message: Message, base: int) -> str:
    """Format a message as one line, with revisions relative to ``base``."""
    return " ".join(_parts(message, base, is_nested=False)) or "an empty message"


def _parts(message: Message, base: int, *, is_nested: bool) -> Iterator[str]:
    masked = MASKED.get(type(message), ())
    for field, value in message.ListFields():
        name = field.name
        if name in masked and not (name == "TTL" and value < 0):
            yield f"{name}=~"
        elif field.enum_type is not None:
            yield f"{name}={field.enum_type.values_by_number[value].name}"
        elif name not in UNSHOWN:
            yield from _field(name, value, base, is_nested=is_nested)


def _field(name: str, value: Any, base: int, *, is_nested: bool) -> Iterator[str]:
    if isinstance(value, pb.ResponseHeader):
        yield _header(value, base, is_nested=is_nested)
    elif isinstance(value, pb.KeyValue):
        yield f"{name}: {pair(value, base)}"
    elif isinstance(value, pb.ResponseOp):
        yield from _parts(value, base, is_nested=True)
    elif isinstance(value, Message):
        inside = " ".join(_parts(value, base, is_nested=is_nested))
        yield f"{name.removeprefix('response_')}{{{inside}}}"
    elif hasattr(value, "append"):
        yield _list(name, value, base)
    elif isinstance(value, bool):
        yield name
    elif name in RELATIVE:
        yield f"{name}={relative(value, base)}"
    else:
        yield f"{name}={text_of(value) if isinstance(value, bytes) else value}"


def _list(name: str, values: Any, base: int) -> str:
    if name == "responses":
        seen = (part for value in values for part in _field("", value, base, is_nested=True))
        return "; ".join(_counted(seen))
    if name in ("kvs", "prev_kvs"):
        pairs = ", ".join(pair(value, base) for value in values)
        return f"[{pairs}]" if name == "kvs" else f"prev [{pairs}]"
    each = [
        " ".join(_parts(value, base, is_nested=False))
        if isinstance(value, Message)
        else text_of(value)
        if isinstance(value, bytes)
        else str(value)
        for value in values
    ]
    return f"{name}[{', '.join(each)}]"


def _counted(texts: Iterable[str]) -> Iterator[str]:
    """Collapse consecutive equal texts, such as three ``x`` into ``3 × x``."""
    for text, same in groupby(texts):
        count = sum(1 for _ in same)
        yield f"{count} × {text}" if count > 1 else text


def _header(header: pb.ResponseHeader, base: int, *, is_nested: bool) -> str:
    """Format a header's revision. Top-level headers must have IDs, and nested ones must not."""
    ids = (header.cluster_id, header.member_id, header.raft_term)
    seen = "" if any(ids) != is_nested and (is_nested or all(ids)) else " with wrong ids"
    return (relative(header.revision, base) if header.revision else "r=0") + seen


def relative(revision: int, base: int) -> str:
    return f"r{revision - base:+}"


def pair(kv: pb.KeyValue, base: int) -> str:
    """Format a key-value pair with its create revision, mod revision, version and lease."""
    created = f" c{kv.create_revision - base:+}" if kv.create_revision else ""
    lease = f" l{kv.lease}" if kv.lease else ""
    version = f" v{kv.version}" if kv.version else ""
    value = f"={text_of(kv.value)}" if kv.create_revision else ""
    return f"{text_of(kv.key)}{value}{created} m{kv.mod_revision - base:+}{version}{lease}"


def text_of(data: bytes) -> str:
    if len(data) > _SHORT_BYTES_MAX:
        return f"<{len(data)} bytes>"
    return data.decode("latin-1").encode("unicode_escape").decode().replace("\\x00", "\\0")


def error_text(error: grpc.RpcError) -> str:
    """Format an error's status, with its message only if that is one of etcd's own strings."""
    code, details = error.code(), error.details() or ""
    if details.startswith(("etcdserver: ", "election: ")):
        return f"{code.name}: {details}"
    return NO_RESPONSE if code in _GIVEN_UP else str(code.name)


# --- JSON ------------------------------------------------------------------------------


def json_text(body: bytes, base: int) -> str:
    """Normalize a body of JSON lines: make revisions relative, and mask the header."""
    lines = body.decode().strip().splitlines()
    if not lines or lines[0][0] != "{":
        return " ".join(lines)
    return " ".join(json.dumps(_masked(json.loads(line), base), sort_keys=True) for line in lines)


def _masked(value: Any, base: int, name: str = "") -> Any:
    if name == "header":
        return "~"
    if isinstance(value, dict):
        # etcd 3.5 repeats the message in "error"; later versions do not.
        seen = {k: v for k, v in value.items() if (k, v) != ("error", value.get("message"))}
        if "grantedTTL" in value:  # TTL is the remaining time, which varies
            seen["TTL"] = "~"
        return {k: _masked(v, base, k) for k, v in seen.items()}
    if isinstance(value, list):
        return [_masked(each, base) for each in value]
    if name.endswith("_revision"):
        return relative(int(value), base)
    return value
