"""The part of ``etcdserverpb.Auth`` that is about roles and what they allow."""

from functools import partial
from typing import Final

from kvorum.etcd.errors import Refusal
from kvorum.etcd.header import Headers
from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.methods import service, steps
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.users import changing
from kvorum.http2.calls import Handlers
from kvorum.mvcc.auth import FIXED_ROLES, ROOT
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    DeleteRole,
    GrantPermission,
    Permission,
    RevokePermission,
)
from kvorum.mvcc.types import EVERYTHING, KeyRange, single_key
from kvorum.node.service import KvService

_ALL: Final = pb.Permission(permType=pb.Permission.READWRITE, range_end=b"\0")
"""What the role ``root`` allows, which has no permissions of its own."""


class Roles:
    """On behalf of ``node``. The fixed roles can be granted and looked at, but are not listed."""

    def __init__(self, node: KvService, headers: Headers) -> None:
        self._node = node
        self._headers = headers

    def handlers(self) -> Handlers:
        change = partial(changing, self._node, self._headers)
        return service(
            "etcdserverpb.Auth",
            stream={
                "RoleAdd": change(pb.AuthRoleAddRequest, lambda asked: AddRole(asked.name)),
                "RoleGet": steps(pb.AuthRoleGetRequest, self._get),
                "RoleList": steps(pb.EmptyRequest, self._list),
                "RoleDelete": change(
                    pb.AuthRoleDeleteRequest, lambda asked: DeleteRole(asked.role)
                ),
                "RoleGrantPermission": change(pb.AuthRoleGrantPermissionRequest, _granted),
                "RoleRevokePermission": change(pb.AuthRoleRevokePermissionRequest, _revoked),
            },
        )

    async def _get(self, request: pb.AuthRoleGetRequest) -> pb.AuthRoleGetResponse:
        role = await self._node.users.role(request.role)
        permissions = (_ALL,) if role.name == ROOT else map(_shown, role.permissions)
        return pb.AuthRoleGetResponse(header=self._headers.now(), perm=permissions)

    async def _list(self, _request: pb.EmptyRequest) -> pb.AuthRoleListResponse:
        names = [role.name for role in await self._node.users.roles()]
        added = [name for name in names if name not in FIXED_ROLES]
        return pb.AuthRoleListResponse(header=self._headers.now(), roles=added)


def _granted(request: pb.AuthRoleGrantPermissionRequest) -> GrantPermission:
    """Raises ``CallFailed``."""
    if not request.HasField("perm") or request.perm.permType not in pb.Permission.Type.values():
        raise Refusal.NO_PERMISSION_GIVEN.error()
    key, end = request.perm.key, request.perm.range_end
    if end not in (b"", b"\0") and not b"" < key < end:
        raise Refusal.INVALID_AUTH.error()
    keys = key_range(key, end)
    return GrantPermission(request.name, Permission(Access(request.perm.permType), keys))


def _revoked(request: pb.AuthRoleRevokePermissionRequest) -> RevokePermission:
    return RevokePermission(request.role, key_range(request.key, request.range_end))


def _shown(permission: Permission) -> pb.Permission:
    """All keys as etcd's clients ask for them."""
    keys = permission.keys
    return pb.Permission(
        permType=pb.Permission.Type.ValueType(permission.access),
        key=b"\0" if keys == EVERYTHING else keys.start,
        range_end=_range_end(keys),
    )


def _range_end(keys: KeyRange) -> bytes:
    if keys == single_key(keys.start):
        return b""
    return b"\0" if keys.end is None else keys.end
