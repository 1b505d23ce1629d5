"""The ``etcdserverpb.Maintenance`` and ``grpc.health.v1.Health`` services, and HTTP probes."""

import asyncio
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from functools import partial
from hashlib import sha256
from typing import Final, NamedTuple
from zlib import crc32

from kvorum.errors import (
    Conflict,
    FutureRevision,
    KvorumError,
    NoLeader,
    Overloaded,
    Rejected,
    Stopped,
)
from kvorum.etcd.api import (
    METHODS,
    Headers,
    Messages,
    async_unary,
    find_member,
    member_id_from_number,
    member_number,
    service,
    stream,
    unary,
)
from kvorum.etcd.errors import EtcdError, check
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange, Record
from kvorum.mvcc.users.auth import OPERATOR
from kvorum.net.asgi import TEXT_TYPE, EncodedResponse, encode_json
from kvorum.net.http2.calls import CallFailed, Handlers, Status, UnaryCall
from kvorum.node.api import Action, Backup, KvService
from kvorum.raft.types import NodeId

# --- Hashing --------------------------------------------------------------------------------------

PAGE_KEYS = 1000
"""The number of keys to hash before yielding to the event loop."""


class Hashed(NamedTuple):
    checksum: int
    revision: int


async def hash_keys(node: KvService, revision: int) -> Hashed:
    """Checksum all keys in this node's store at ``revision``, or at the current one if 0.

    Members with the same data get the same result. Raises ``Compacted`` or ``FutureRevision``.
    """
    if revision > node.revision:  # a read would block until that revision
        raise FutureRevision(f"revision {revision} has not been applied on this node yet")
    revision = revision or node.revision
    checksum, start = 0, b""
    while True:
        keys = KeyRange(start, None)
        request_id = node.new_request_id()
        read = await node.range(request_id, keys, revision=revision, limit=PAGE_KEYS, stale=True)
        for key, record in read.page.items:
            checksum = crc32(_digest(key, record), checksum)
        if not read.page.more or read.page.last is None:
            return Hashed(checksum or 1, revision)  # 0 would be omitted on the wire
        start = read.page.last + b"\0"
        await asyncio.sleep(0)  # local reads never yield to the event loop


def _digest(key: bytes, record: Record) -> bytes:
    """Serialize a record for hashing. The key's length separates it from the value."""
    numbers = record.create_revision, record.mod_revision, record.version, len(key)
    return b"%d %d %d %d %b%b%b" % (*numbers, key, record.value, record.lease.encode())


# --- Maintenance service --------------------------------------------------------------------------

VERSION, STORAGE_VERSION = "3.6.0", "3.6"
"""The etcd version to report. Some clients enable features depending on it."""
_DB_BYTES_MIN: Final = 4096
"""One page. etcd's database is never empty, and tools divide by its size."""
CHUNK_BYTES: Final = 32 << 10
_BLOCK_BYTES: Final = 512
"""etcd clients reject a snapshot whose size is not a multiple of this."""
_PREVIOUS_VERSION: Final = "3.5"
_VERSION: Final = re.compile(r"(\d+\.\d+)(?:\.\d+)?")


class Maintenance:
    """The ``Maintenance`` service for one caller.

    NOSPACE clears by itself, unless it was raised manually. Only a node that has diverged reports
    CORRUPT.
    """

    def __init__(self, node: KvService, own: KvService, headers: Headers) -> None:
        self._node = node
        self._own = own  # the node's unrestricted service
        self._headers = headers

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Maintenance",
            unary={
                "Status": unary(pb.EmptyRequest, self._status),
                "Defragment": unary(pb.EmptyRequest, self._defragment),
                "Downgrade": unary(pb.DowngradeRequest, self._downgrade),
            },
            stream={
                "Alarm": async_unary(pb.AlarmRequest, self._alarm),
                "Hash": async_unary(pb.EmptyRequest, self._hash),
                "HashKV": async_unary(pb.HashKVRequest, self._hash_keys),
                "MoveLeader": async_unary(pb.MoveLeaderRequest, self._move_leader),
                "Snapshot": stream(pb.EmptyRequest, self._snapshot),
            },
        )

    def _status(self, call: UnaryCall, _request: pb.EmptyRequest) -> None:
        info, store = self._node.cluster_info(), self._node.store_info()
        members = self._node.members().members
        leader = next((member.member for member in members if member.is_leader), "")
        errors = [] if leader else [EtcdError.NO_LEADER.text]
        errors += [f"memberID:{member} alarm:NOSPACE " for member in self._alarmed()]
        if self._node.readiness.has_diverged:
            errors.append(f"memberID:{self._headers.member} alarm:CORRUPT ")
        size_bytes = max(store.size_bytes, _DB_BYTES_MIN)
        response = pb.StatusResponse(
            header=self._headers.now(),
            version=VERSION,
            dbSize=size_bytes,
            dbSizeInUse=size_bytes,
            dbSizeQuota=store.quota_bytes,
            leader=member_number(leader) if leader else 0,
            raftIndex=info.commit_index,
            raftTerm=info.current_term,
            raftAppliedIndex=info.last_applied,
            errors=errors,
            isLearner=info.role == "learner",
            storageVersion=VERSION,
            downgradeInfo=pb.DowngradeInfo(),
        )
        call.respond(response.SerializeToString())

    def _alarmed(self) -> Collection[int]:
        """Return the IDs of the members that have a NOSPACE alarm."""
        store = self._node.store_info()
        return sorted(store.alarms) or ([self._headers.member] if store.is_full else [])

    async def _alarm(self, request: pb.AlarmRequest) -> pb.AlarmResponse:
        """List, raise or clear alarms. Clearing reports an alarm only if it was set."""
        members: Collection[int] = ()
        if request.action == pb.AlarmRequest.GET:
            await self._node.catch_up()
            if request.alarm in (pb.NONE, pb.NOSPACE):
                members = self._alarmed()
        elif request.action in (pb.AlarmRequest.ACTIVATE, pb.AlarmRequest.DEACTIVATE):
            self._node.check_role(OPERATOR, Action("setAlarm"))
            if request.alarm == pb.CORRUPT and request.action == pb.AlarmRequest.ACTIVATE:
                raise EtcdError.CORRUPT_ALARM_UNSUPPORTED.error()
            if request.alarm == pb.NOSPACE:
                members = await self._set_alarm(request)
        response = pb.AlarmResponse(header=self._headers.now())
        for member in members:
            response.alarms.add(memberID=member, alarm=pb.NOSPACE)
        return response

    async def _set_alarm(self, request: pb.AlarmRequest) -> Collection[int]:
        is_on = request.action == pb.AlarmRequest.ACTIVATE
        request_id = self._node.new_request_id()
        outcome = check(
            await self._node.set_alarm(request_id, request.memberID, is_on=is_on), self._node
        )
        return (request.memberID,) if outcome.changed or is_on else ()

    def _defragment(self, call: UnaryCall, _request: pb.EmptyRequest) -> None:
        """Succeed without doing anything: there is no database file to defragment."""
        self._node.check_role(OPERATOR, Action("defragment"))
        call.respond(pb.HeaderResponse().SerializeToString())

    def _downgrade(self, call: UnaryCall, request: pb.DowngradeRequest) -> None:
        """Validate a downgrade request as etcd does, then reject it. Cancelling always succeeds."""
        self._node.check_role(OPERATOR, Action("downgrade", request.version))
        if request.action not in pb.DowngradeRequest.DowngradeAction.values():
            raise CallFailed(Status.UNKNOWN, "etcdserver: unknown method")
        if request.action == pb.DowngradeRequest.CANCEL:
            response = pb.DowngradeResponse(header=self._headers.now(), version=STORAGE_VERSION)
            call.respond(response.SerializeToString())
            return
        version = _VERSION.fullmatch(request.version)
        if version is None:
            raise EtcdError.VERSION_FORMAT.error()
        if version[1] != _PREVIOUS_VERSION:
            raise EtcdError.VERSION_TARGET.error()
        raise EtcdError.DOWNGRADE_UNSUPPORTED.error()

    async def _hash(self, _request: pb.EmptyRequest) -> pb.HashResponse:
        self._node.check_role(OPERATOR, Action("hash"))
        hashed = await hash_keys(self._own, 0)
        return pb.HashResponse(header=self._headers.now(), hash=hashed.checksum)

    async def _hash_keys(self, request: pb.HashKVRequest) -> pb.HashKVResponse:
        self._node.check_role(OPERATOR, Action("hash"))
        compacted_revision = self._node.store_info().compacted_revision
        # etcd's compaction revision is the oldest readable one.
        oldest_revision = min(compacted_revision + 1, self._own.revision)
        if 0 < request.revision < oldest_revision:
            raise EtcdError.COMPACTED.error()
        hashed = await hash_keys(self._own, max(0, request.revision))
        return pb.HashKVResponse(
            header=self._headers.now(),
            hash=hashed.checksum,
            hash_revision=hashed.revision,
            compact_revision=oldest_revision if compacted_revision else -1,
        )

    async def _move_leader(self, request: pb.MoveLeaderRequest) -> pb.HeaderResponse:
        asked = Action("transfer", member_id_from_number(self._node, request.targetID))
        self._node.check_role(OPERATOR, asked)
        if not self._node.leadership().is_leader:
            raise EtcdError.NOT_LEADER.error()
        try:
            target = find_member(self._node, request.targetID)
            if not target.is_leader:
                await self._node.transfer_leadership(NodeId(target.member))
        except (CallFailed, Conflict) as error:
            raise EtcdError.BAD_TRANSFEREE.error() from error
        except NoLeader, Stopped:
            raise
        except Rejected as error:
            raise EtcdError.TRANSFER_TIMED_OUT.error() from error
        return pb.HeaderResponse()

    async def _snapshot(self, messages: Messages[pb.EmptyRequest]) -> None:
        """Stream a kvorum backup in chunks, then its SHA-256, for ``etcdctl snapshot save``.

        Like etcd, a member without a leader sends its local state, unless it is still catching up
        after a restart. Raises ``CallFailed``, ``Rejected`` or ``OSError``.
        """
        await messages.receive()
        try:
            backup = await self._open_backup()
        except NoLeader, Overloaded, Stopped:
            raise
        except Rejected as error:  # For example a full disk. etcdctl retries UNAVAILABLE forever.
            raise CallFailed(Status.FAILED_PRECONDITION, f"etcdserver: {error}") from error
        response = partial(pb.SnapshotResponse, version=VERSION)
        size_bytes, digest = backup.size_bytes + -backup.size_bytes % _BLOCK_BYTES, sha256()
        with closing(backup):
            for offset in range(0, size_bytes, CHUNK_BYTES):
                chunk = await backup.read(offset, CHUNK_BYTES)
                end = offset + len(chunk)
                if len(chunk) < CHUNK_BYTES and end < backup.size_bytes:
                    raise OSError(f"{backup.name} ends at byte {end} of {backup.size_bytes}")
                chunk = chunk.ljust(min(CHUNK_BYTES, size_bytes - offset), b"\0")
                digest.update(chunk)
                header, left = self._headers.now(), size_bytes - offset - len(chunk)
                await messages.send(response(header=header, blob=chunk, remaining_bytes=left))
            await messages.send(response(header=self._headers.now(), blob=digest.digest()))

    async def _open_backup(self) -> Backup:
        try:
            return await self._node.open_backup()
        except NoLeader:
            if not self._node.has_caught_up():
                raise
            return await self._node.open_backup(stale=True)


# --- Health service -------------------------------------------------------------------------------


_HEALTH_SERVICE: Final = "grpc.health.v1.Health"
_ETCD_SERVICES: Final = frozenset(method.path.split("/")[1] for method in METHODS.values())


def _is_missing_service(name: str) -> bool:
    """Return whether a name is in etcd's own protobuf package, but is not served here.

    Any other name is a label that the probe's author chose, such as ``readiness``.
    """
    return name.startswith("etcdserverpb.") and name not in _ETCD_SERVICES


class Health:
    """The gRPC health service. It reports the node's readiness for all but a missing service.

    That includes ``""``, which gRPC's load balancers check before they use a node.
    """

    def __init__(self, node: KvService, *, interval_s: float = 0.5) -> None:
        self._node = node
        self._interval_s = interval_s

    def handlers(self) -> Handlers:
        return service(
            _HEALTH_SERVICE,
            unary={"Check": unary(pb.HealthCheckRequest, self._check)},
            stream={"Watch": stream(pb.HealthCheckRequest, self._watch)},
        )

    def _check(self, call: UnaryCall, request: pb.HealthCheckRequest) -> None:
        if _is_missing_service(request.service):
            raise CallFailed(Status.NOT_FOUND, "unknown service")
        call.respond(_health_response(self._node, request.service).SerializeToString())

    async def _watch(self, messages: Messages[pb.HealthCheckRequest]) -> None:
        """Stream the current status, and then every change. An unknown service is no error."""
        request = await messages.receive_only()
        last_sent = None
        while True:
            now = _health_response(self._node, request.service)
            if now != last_sent:
                last_sent = now
                await messages.send(now)
            await asyncio.sleep(self._interval_s)  # readiness changes have no notification


def _health_response(node: KvService, service_name: str) -> pb.HealthCheckResponse:
    if _is_missing_service(service_name):
        return pb.HealthCheckResponse(status=pb.HealthCheckResponse.SERVICE_UNKNOWN)
    is_ready, _reason = node.is_ready()
    status = pb.HealthCheckResponse.SERVING if is_ready else pb.HealthCheckResponse.NOT_SERVING
    return pb.HealthCheckResponse(status=status)


# --- HTTP probes ----------------------------------------------------------------------------------

type Query = Mapping[str, Sequence[str]]

_CHECKS: Final = {
    "/livez": ("serializable_read",),
    "/readyz": ("data_corruption", "serializable_read", "linearizable_read", "non_learner"),
}
PROBES: Final[Mapping[str, tuple[str, ...]]] = _CHECKS | {
    f"{path}/{check}": (check,) for path, checks in _CHECKS.items() for check in checks
}
"""The checks that each path runs."""


async def health(node: KvService, query: Query) -> EncodedResponse:
    """Serve ``/health``, which fails on an alarm, without a leader, or if a read fails.

    With ``serializable=true`` only this node is checked, which suits liveness probes.
    """
    reason = await _health_problem(node, query)
    content = {"health": "false" if reason else "true", "reason": reason}
    return EncodedResponse(503 if reason else 200, encode_json(content))


async def _health_problem(node: KvService, query: Query) -> str:
    alarms = {"NOSPACE": node.store_info().is_full, "CORRUPT": node.readiness.has_diverged}
    for alarm, is_raised in alarms.items():
        if is_raised and alarm not in query.get("exclude", ()):
            return f"ALARM {alarm}"
    if query.get("serializable", ("",))[0] == "true":
        return ""
    if not node.leadership().leader_id:
        return "RAFT NO LEADER"
    error = await _read_error(node)
    return error and f"RANGE ERROR:{error}"


async def _read_error(node: KvService) -> str:
    try:
        await node.catch_up()
    except KvorumError as error:
        return str(error)
    return ""


async def probe(node: KvService, path: str, query: Query, *, has_reasons: bool) -> EncodedResponse:
    """Run the checks of a path in ``PROBES``. Reasons can name members, so they are optional.

    A learner serves all requests, so ``non_learner`` fails only at its own path.
    """
    checks = PROBES[path]
    if path in _CHECKS:
        is_learner = node.cluster_info().role == "learner"
        excluded = {*query.get("exclude", ()), "non_learner" if is_learner else ""}
        checks = tuple(check for check in checks if check not in excluded)
    problems = {check: await _problem(node, check) for check in checks}
    report = "".join(
        f"[-]{check} failed: {why if has_reasons else 'not ready'}\n" if why else f"[+]{check} ok\n"
        for check, why in problems.items()
    )
    if any(problems.values()):
        return EncodedResponse(503, f"{report}\n".encode(), TEXT_TYPE)
    return EncodedResponse(200, f"{report if 'verbose' in query else ''}ok\n".encode(), TEXT_TYPE)


async def _problem(node: KvService, check: str) -> str:
    """Return why a check fails, or "". A serializable read from memory cannot fail."""
    if check == "data_corruption" and node.readiness.has_diverged:
        return "alarm activated: CORRUPT"
    if check == "non_learner" and node.cluster_info().role == "learner":
        return "not supported for learner"
    if check == "linearizable_read":
        is_ready, reason = node.is_ready()
        return await _read_error(node) if is_ready else reason
    return ""
