"""``etcdserverpb.Maintenance``: where a node stands, and what operators do."""

import re
from collections.abc import Collection
from typing import Final

from kvorum.errors import Conflict, NoLeader, Rejected, Stopped
from kvorum.etcd.errors import Refusal, check
from kvorum.etcd.header import Headers, find_member, member_named, member_number
from kvorum.etcd.key_hash import hash_keys
from kvorum.etcd.methods import Messages, service, steps, stream, unary
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.snapshots import send_snapshot
from kvorum.http2.calls import CallFailed, Handlers, Status, UnaryCall
from kvorum.mvcc.auth import OPERATOR
from kvorum.node.asked import Asked
from kvorum.node.service import KvService
from kvorum.raft.types import NodeId

VERSION, STORAGE_VERSION = "3.6.0", "3.6"
_VERSION_BEFORE: Final = "3.5"
_VERSION: Final = re.compile(r"(\d+\.\d+)(?:\.\d+)?")
"""What clients may expect: some ask for newer features only where they are."""


class Maintenance:
    """The only alarm is a full store. It ends by itself if nobody has raised it by hand."""

    def __init__(self, node: KvService, own: KvService, headers: Headers) -> None:
        """On behalf of ``node``; ``own`` is the node's service for itself."""
        self._node = node
        self._own = own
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
                "Alarm": steps(pb.AlarmRequest, self._alarm),
                "Hash": steps(pb.EmptyRequest, self._hash),
                "HashKV": steps(pb.HashKVRequest, self._hash_keys),
                "MoveLeader": steps(pb.MoveLeaderRequest, self._move_leader),
                "Snapshot": stream(pb.EmptyRequest, self._snapshot),
            },
        )

    def _status(self, call: UnaryCall, _request: pb.EmptyRequest) -> None:
        info, store = self._node.cluster_info(), self._node.store_info()
        members = self._node.members().members
        leader = next((member.member for member in members if member.is_leader), "")
        errors = [] if leader else [Refusal.NO_LEADER.text]
        errors += [f"memberID:{member} alarm:NOSPACE " for member in self._alarmed()]
        answer = pb.StatusResponse(
            header=self._headers.now(),
            version=VERSION,
            dbSize=store.size_bytes,
            dbSizeInUse=store.size_bytes,
            dbSizeQuota=store.quota_bytes,
            leader=member_number(leader) if leader else 0,
            raftIndex=info.commit_index,
            raftTerm=info.current_term,
            raftAppliedIndex=info.last_applied,
            errors=errors,
            isLearner=info.role == "learner",
            storageVersion=STORAGE_VERSION,
            downgradeInfo=pb.DowngradeInfo(),
        )
        call.answer(answer.SerializeToString())

    def _alarmed(self) -> Collection[int]:
        """Members by whom the store is full."""
        store = self._node.store_info()
        return sorted(store.alarms) or ([self._headers.member] if store.is_full else [])

    async def _alarm(self, request: pb.AlarmRequest) -> pb.AlarmResponse:
        """Whoever changes one is told of it, unless it was so before."""
        members: Collection[int] = ()
        if request.action == pb.AlarmRequest.GET:
            await self._node.catch_up()
            if request.alarm in (pb.NONE, pb.NOSPACE):
                members = self._alarmed()
        else:
            self._node.check_role(OPERATOR, Asked("setAlarm"))
            if request.alarm == pb.CORRUPT and request.action == pb.AlarmRequest.ACTIVATE:
                raise Refusal.NOT_CORRUPT.error()
            if request.alarm == pb.NOSPACE:
                members = await self._set_alarm(request)
        answer = pb.AlarmResponse(header=self._headers.now())
        for member in members:
            answer.alarms.add(memberID=member, alarm=pb.NOSPACE)
        return answer

    async def _set_alarm(self, request: pb.AlarmRequest) -> Collection[int]:
        is_on = request.action == pb.AlarmRequest.ACTIVATE
        request_id = self._node.new_request_id()
        outcome = check(await self._node.set_alarm(request_id, request.memberID, is_on=is_on))
        return (request.memberID,) if outcome.changed or is_on else ()

    def _defragment(self, call: UnaryCall, _request: pb.EmptyRequest) -> None:
        """There is no file that could have holes."""
        self._node.check_role(OPERATOR, Asked("defragment"))
        call.answer(pb.HeaderResponse().SerializeToString())

    def _downgrade(self, call: UnaryCall, request: pb.DowngradeRequest) -> None:
        """There is none to cancel; what is wrong with the request itself is told first."""
        self._node.check_role(OPERATOR, Asked("downgrade", request.version))
        if request.action not in pb.DowngradeRequest.DowngradeAction.values():
            raise CallFailed(Status.UNKNOWN, "etcdserver: unknown method")
        if request.action == pb.DowngradeRequest.CANCEL:
            answer = pb.DowngradeResponse(header=self._headers.now(), version=STORAGE_VERSION)
            call.answer(answer.SerializeToString())
            return
        version = _VERSION.fullmatch(request.version)
        if version is None:
            raise Refusal.VERSION_FORMAT.error()
        if version[1] != _VERSION_BEFORE:
            raise Refusal.VERSION_TARGET.error()
        raise Refusal.DATA_STAYS.error()

    async def _hash(self, _request: pb.EmptyRequest) -> pb.HashResponse:
        self._node.check_role(OPERATOR, Asked("hash"))
        hashed = await hash_keys(self._own, 0)
        return pb.HashResponse(header=self._headers.now(), hash=hashed.checksum)

    async def _hash_keys(self, request: pb.HashKVRequest) -> pb.HashKVResponse:
        self._node.check_role(OPERATOR, Asked("hash"))
        forgotten_revision = self._node.store_info().compacted_revision
        # As etcd's clients see it.
        oldest_revision = min(forgotten_revision + 1, self._own.revision)
        if 0 < request.revision < oldest_revision:
            raise Refusal.COMPACTED.error()
        hashed = await hash_keys(self._own, max(0, request.revision))
        return pb.HashKVResponse(
            header=self._headers.now(),
            hash=hashed.checksum,
            hash_revision=hashed.revision,
            compact_revision=oldest_revision if forgotten_revision else -1,
        )

    async def _move_leader(self, request: pb.MoveLeaderRequest) -> pb.HeaderResponse:
        asked = Asked("transfer", member_named(self._node, request.targetID))
        self._node.check_role(OPERATOR, asked)
        if not self._node.leadership().is_leader:
            raise Refusal.NOT_LEADER.error()
        try:
            target = find_member(self._node, request.targetID)
            if not target.is_leader:
                await self._node.transfer_leadership(NodeId(target.member))
        except (CallFailed, Conflict) as error:
            raise Refusal.BAD_TRANSFEREE.error() from error
        except (NoLeader, Stopped):
            raise
        except Rejected as error:
            raise Refusal.TRANSFER_TIMED_OUT.error() from error
        return pb.HeaderResponse()

    async def _snapshot(self, messages: Messages[pb.EmptyRequest]) -> None:
        await messages.receive()
        await send_snapshot(self._node, self._headers, messages, VERSION)
