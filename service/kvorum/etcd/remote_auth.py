"""The users and roles of a remote etcd cluster. The CLI imports this module."""

from collections.abc import Collection, Iterable
from typing import Final, Literal, NamedTuple, TypeVar

from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.remote import ALL, FailoverClient, StoreFailed
from kvorum.net.http2.calls import CallFailed

M = TypeVar("M", bound=Message)

Access = Literal["read", "write", "both"]
_TYPES: Final[dict[Access, "pb.Permission.Type.ValueType"]] = {
    "read": pb.Permission.READ,
    "write": pb.Permission.WRITE,
    "both": pb.Permission.READWRITE,
}


class Grant(NamedTuple):
    """A permission in etcd's form. ``end`` is empty for one key, and a zero byte for no end."""

    access: Access
    start: bytes
    end: bytes


class EtcdAuth:
    """A client of etcd's ``Auth`` service. Methods raise ``StoreFailed`` or ``Unreachable``."""

    def __init__(self, calls: FailoverClient) -> None:
        self._calls = calls

    async def is_enabled(self) -> bool:
        return (await self._call("AuthStatus", pb.EmptyRequest(), pb.AuthStatusResponse)).enabled

    async def roles(self) -> Collection[str]:
        return set((await self._call("RoleList", pb.EmptyRequest(), pb.AuthRoleListResponse)).roles)

    async def users(self) -> Collection[str]:
        return set((await self._call("UserList", pb.EmptyRequest(), pb.AuthUserListResponse)).users)

    async def grants_of(self, role: str) -> set[Grant]:
        request = pb.AuthRoleGetRequest(role=role)
        found = await self._call("RoleGet", request, pb.AuthRoleGetResponse)
        accesses = {kind: access for access, kind in _TYPES.items()}
        return {
            Grant(accesses[permission.permType], permission.key or ALL, permission.range_end)
            for permission in found.perm
        }

    async def roles_of(self, user: str) -> set[str]:
        request = pb.AuthUserGetRequest(name=user)
        return set((await self._call("UserGet", request, pb.AuthUserGetResponse)).roles)

    async def add_role(self, name: str, grants: Iterable[Grant]) -> None:
        await self._add("RoleAdd", pb.AuthRoleAddRequest(name=name))
        for access, start, end in grants:
            permission = pb.Permission(permType=_TYPES[access], key=start, range_end=end)
            request = pb.AuthRoleGrantPermissionRequest(name=name, perm=permission)
            await self._call("RoleGrantPermission", request, pb.HeaderResponse)

    async def add_user(self, name: str, password: str, roles: Iterable[str]) -> None:
        """Add a user. If ``password`` is empty, etcd never lets that user have one."""
        options = pb.UserAddOptions(no_password=not password)
        user = pb.AuthUserAddRequest(name=name, password=password, options=options)
        await self._add("UserAdd", user)
        for role in roles:
            request = pb.AuthUserGrantRoleRequest(user=name, role=role)
            await self._call("UserGrantRole", request, pb.HeaderResponse)

    async def _add(self, method: str, request: Message) -> None:
        try:
            await self._call(method, request, pb.HeaderResponse)
        except StoreFailed as error:
            if "already exists" not in str(error):  # an earlier attempt added it
                raise

    async def _call(self, method: str, request: Message, response: type[M]) -> M:
        try:
            return await self._calls.unary(f"/etcdserverpb.Auth/{method}", request, response)
        except CallFailed as error:
            raise StoreFailed(error.text) from error
