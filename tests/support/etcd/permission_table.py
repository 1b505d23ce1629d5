"""etcd's calls, with the permission that each needs."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Access,
    Permission,
)
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.net.http2.calls import CallFailed, Status
from tests.integration.etcd.secured_node import LEASE

OPERATOR, BACKUP, ROOT = "kvorum:operator", "kvorum:backup", "root"
JOBS, KEY = prefix_range(b"jobs/"), single_key(b"jobs/1")
R, W = Access.READ, Access.WRITE


class Row(NamedTuple):
    """A request and the permissions or built-in role that it requires.

    If it requires neither, any user may send it. With ``is_open``, unauthenticated clients may too.
    """

    request: Message
    permissions: Sequence[Permission] = ()
    role: str = ""
    is_open: bool = False


def may(access: Access, keys: KeyRange = KEY) -> Permission:
    return Permission(access, keys)


def nested(op: pb.RequestOp) -> pb.TxnRequest:
    """Wrap ``op`` two levels deep in a transaction branch that is not taken."""
    inner = pb.TxnRequest(failure=[op])
    never = pb.Compare(key=b"jobs/1", target=pb.Compare.VERSION, version=99)
    return pb.TxnRequest(compare=[never], success=[pb.RequestOp(request_txn=inner)])


PUT = pb.PutRequest(key=b"jobs/1", value=b"2")
LEADER = pb.LeaderKey(name=b"jobs", key=b"jobs/7", rev=1, lease=LEASE)
ROWS: Mapping[str, Sequence[Row]] = {
    "Range": [
        Row(pb.RangeRequest(key=b"jobs/1"), [may(R)]),
        Row(pb.RangeRequest(key=b"jobs/1", serializable=True), [may(R)]),
        Row(pb.RangeRequest(key=b"jobs/", range_end=b"jobs0", limit=1), [may(R, JOBS)]),
        Row(pb.RangeRequest(key=b"jobs/", range_end=b"jobs0", count_only=True), [may(R, JOBS)]),
        Row(pb.RangeRequest(key=b"jobs/", range_end=b"\0"), [may(R, KeyRange(b"jobs/", None))]),
    ],
    "RangeStream": [Row(pb.RangeRequest(key=b"jobs/", range_end=b"jobs0"), [may(R, JOBS)])],
    "Put": [
        Row(PUT, [may(W)]),
        Row(pb.PutRequest(key=b"jobs/1", prev_kv=True), [may(W), may(R, JOBS)]),
        Row(pb.PutRequest(key=b"jobs/1", ignore_value=True), [may(W)]),
        Row(pb.PutRequest(key=b"jobs/2", lease=LEASE), [may(W, JOBS)]),
    ],
    "DeleteRange": [
        Row(pb.DeleteRangeRequest(key=b"jobs/1"), [may(W)]),
        Row(pb.DeleteRangeRequest(key=b"jobs/1", prev_kv=True), [may(W), may(R, JOBS)]),
        Row(pb.DeleteRangeRequest(key=b"jobs/", range_end=b"jobs0"), [may(W, JOBS)]),
    ],
    "Txn": [
        Row(
            pb.TxnRequest(
                compare=[pb.Compare(key=b"jobs/1", target=pb.Compare.VERSION, version=1)],
                success=[pb.RequestOp(request_put=PUT)],
            ),
            [may(R), may(W, JOBS)],
        ),
        Row(
            nested(pb.RequestOp(request_range=pb.RangeRequest(key=b"jobs/", range_end=b"jobs0"))),
            [may(R, JOBS)],
        ),
        Row(
            nested(pb.RequestOp(request_put=pb.PutRequest(key=b"jobs/2", lease=LEASE))),
            [may(R), may(W, JOBS)],
        ),
        Row(
            nested(pb.RequestOp(request_put=pb.PutRequest(key=b"jobs/2", prev_kv=True))),
            [may(R, JOBS), may(W, single_key(b"jobs/2"))],
        ),
    ],
    "Compact": [Row(pb.CompactionRequest(revision=2), role=OPERATOR)],
    "Watch": [
        Row(
            pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"jobs/1")),
            [may(R)],
        ),
        Row(
            pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"jobs/1", range_end=b"\0")),
            [may(R, KeyRange(b"jobs/1", None))],
        ),
    ],
    "LeaseGrant": [Row(pb.LeaseGrantRequest(TTL=60))],
    "LeaseRevoke": [Row(pb.LeaseRevokeRequest(ID=LEASE), [may(W)])],
    "LeaseKeepAlive": [Row(pb.LeaseKeepAliveRequest(ID=LEASE), [may(W)])],
    "LeaseTimeToLive": [
        Row(pb.LeaseTimeToLiveRequest(ID=LEASE)),
        Row(pb.LeaseTimeToLiveRequest(ID=LEASE, keys=True), [may(R)]),
    ],
    "LeaseLeases": [Row(pb.EmptyRequest(), [may(R, KeyRange(b"", None))])],
    "MemberList": [Row(pb.MemberListRequest(linearizable=True))],
    "MemberAdd": [
        Row(pb.MemberAddRequest(peerURLs=["http://n2:1"], isLearner=True), role=OPERATOR)
    ],
    "MemberRemove": [Row(pb.MemberRemoveRequest(ID=4711), role=OPERATOR)],
    "MemberUpdate": [Row(pb.MemberUpdateRequest(ID=4711, peerURLs=["http://n2:1"]), role=OPERATOR)],
    "MemberPromote": [Row(pb.MemberPromoteRequest(ID=4711), role=OPERATOR)],
    "Alarm": [
        Row(pb.AlarmRequest()),
        Row(pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE), role=OPERATOR),
    ],
    "Status": [Row(pb.EmptyRequest())],
    "Defragment": [Row(pb.EmptyRequest(), role=OPERATOR)],
    "Hash": [Row(pb.EmptyRequest(), role=OPERATOR)],
    "HashKV": [Row(pb.HashKVRequest(), role=OPERATOR)],
    "MoveLeader": [Row(pb.MoveLeaderRequest(targetID=4711), role=OPERATOR)],
    "Downgrade": [Row(pb.DowngradeRequest(version="3.5"), role=OPERATOR)],
    "Snapshot": [Row(pb.EmptyRequest(), role=BACKUP)],
    "AuthStatus": [Row(pb.EmptyRequest(), role=ROOT)],
    "AuthEnable": [Row(pb.EmptyRequest(), role=ROOT)],
    "AuthDisable": [Row(pb.EmptyRequest(), role=ROOT)],
    "Authenticate": [Row(pb.AuthenticateRequest(name="root", password="x"), is_open=True)],
    "UserAdd": [Row(pb.AuthUserAddRequest(name="eve", password="x"), role=ROOT)],
    "UserGet": [
        Row(pb.AuthUserGetRequest(name="root"), role=ROOT),
    ],
    "UserList": [Row(pb.EmptyRequest(), role=ROOT)],
    "UserDelete": [Row(pb.AuthUserDeleteRequest(name="eve"), role=ROOT)],
    "UserChangePassword": [
        Row(pb.AuthUserChangePasswordRequest(name="eve", password="x"), role=ROOT)
    ],
    "UserGrantRole": [Row(pb.AuthUserGrantRoleRequest(user="eve", role="root"), role=ROOT)],
    "UserRevokeRole": [Row(pb.AuthUserRevokeRoleRequest(name="eve", role="x"), role=ROOT)],
    "RoleAdd": [Row(pb.AuthRoleAddRequest(name="new"), role=ROOT)],
    "RoleGet": [Row(pb.AuthRoleGetRequest(role="other"), role=ROOT)],
    "RoleList": [Row(pb.EmptyRequest(), role=ROOT)],
    "RoleDelete": [Row(pb.AuthRoleDeleteRequest(role="other"), role=ROOT)],
    "RoleGrantPermission": [
        Row(
            pb.AuthRoleGrantPermissionRequest(name="other", perm=pb.Permission(key=b"a")),
            role=ROOT,
        )
    ],
    "RoleRevokePermission": [
        Row(pb.AuthRoleRevokePermissionRequest(role="other", key=b"a"), role=ROOT)
    ],
    "Lock": [Row(pb.LockRequest(name=b"jobs"), [may(R, JOBS), may(W, JOBS)])],
    "Unlock": [Row(pb.UnlockRequest(key=b"jobs/1"), [may(W)])],
    "Campaign": [Row(pb.CampaignRequest(name=b"jobs"), [may(R, JOBS), may(W, JOBS)])],
    "Proclaim": [Row(pb.ProclaimRequest(leader=LEADER), [may(R, JOBS), may(W, JOBS)])],
    "Resign": [Row(pb.ResignRequest(leader=LEADER), [may(W, JOBS)])],
    "Leader": [Row(pb.LeaderRequest(name=b"jobs"), [may(R, JOBS)])],
    "Observe": [Row(pb.LeaderRequest(name=b"jobs"), [may(R, JOBS)])],
}


def is_auth_error(failure: CallFailed) -> bool:
    return failure.status in (Status.PERMISSION_DENIED, Status.UNAUTHENTICATED) or any(
        text in failure.text for text in ("permission denied", "user name is empty", "auth token")
    )
