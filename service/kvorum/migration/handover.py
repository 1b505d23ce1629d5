"""What a migration does besides copying keys: users, roles, and a list of what is left.

An import copies no users or roles. An export only adds them. Those that etcd already has are never
changed, and authentication is never enabled, because either could lock out that cluster's clients.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from secrets import token_urlsafe
from typing import Final, Literal, NamedTuple

from google.protobuf.message import Message

from kvorum.client import AsyncClient
from kvorum.client.errors import ClientError
from kvorum.client.model import Permission, Role, User
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.migration.etcd_store import ALL, FailoverClient, StoreFailed, Unreachable
from kvorum.mvcc.types import prefix_range
from kvorum.net.http2.calls import CallFailed
from kvorum.schemas.lock_keys import LOCK_PREFIXES
from kvorum.util.text import counted

type Access = Literal["read", "write", "both"]
_TYPES: Final[dict[Access, pb.Permission.Type.ValueType]] = {
    "read": pb.Permission.READ,
    "write": pb.Permission.WRITE,
    "both": pb.Permission.READWRITE,
}
ROOT: Final = "root"
NAMES_SHOWN: Final = 20
REVISION_MARGIN: Final = 1_000_000
"""How far above kvorum's revision etcd should continue, in case kvorum is still being written."""
_USERS_ADVICE: Final = (
    "Create them with `kvorum user` and `kvorum role`, or restore an etcd snapshot with `kvorum "
    "snapshot restore` instead, which keeps them. Authentication in kvorum is unchanged"
)
_ESCAPED_BYTE: Final = re.compile(r"\\x[89a-f][0-9a-f]")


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

    async def _call[M: Message](self, method: str, request: Message, response: type[M]) -> M:
        try:
            return await self._calls.unary(f"/etcdserverpb.Auth/{method}", request, response)
        except CallFailed as error:
            raise StoreFailed(error.text) from error


def revision_advice(ours: int, theirs: int) -> str:
    """Explain what etcd's own revisions mean for clients, and how to raise them."""
    effect = (
        "A watch that resumes at a revision of kvorum hangs, and fencing tokens go backwards"
        if theirs < ours
        else "A watch that resumes at a revision of kvorum gets the wrong events"
    )
    return (
        f"revisions: kvorum is at {ours}, and etcd at {theirs}. {effect}. Before clients connect, "
        "run `etcdctl snapshot save etcd.db`, and restore each etcd member with `etcdutl snapshot "
        f"restore etcd.db --bump-revision {ours + REVISION_MARGIN} --mark-compacted`"
    )


async def users_left_in(etcd: EtcdAuth) -> list[str]:
    """Describe the users and roles that an import leaves in etcd, if there are any."""
    try:
        users, roles = await etcd.users(), await etcd.roles()
    except (StoreFailed, Unreachable) as error:  # Only the role root may list them.
        return [f"any users and roles of etcd, which cannot be listed ({error}). {_USERS_ADVICE}"]
    found = f"{counted(len(users), 'user')} and {counted(len(roles), 'role')} of etcd"
    return [f"{found}. {_USERS_ADVICE}"] if users or roles else []


class Handover:
    """Copies users and roles to etcd. ``left`` describes everything that etcd does not get."""

    def __init__(self, client: AsyncClient, etcd: EtcdAuth, prefix: str) -> None:
        self.left = ["users and roles: the command stopped before it had copied them"]
        self.added_users = 0
        self.added_roles = 0
        self._found: list[str] = []
        self._client = client
        self._etcd = etcd
        self._prefix = prefix

    async def run(self) -> None:
        """Do as much as both clusters allow. An error is reported in ``left``."""
        steps = {
            "users and roles": self._copy_users,
            "authentication": self._check_authentication,
            "locks and elections": self._count_locks,
        }
        self._found = []
        for topic, step in steps.items():
            try:
                await step()
            except (ClientError, StoreFailed, Unreachable) as error:
                self._found.append(f"{topic}: {error}")
        self.left = self._found

    async def _copy_users(self) -> None:
        users, all_roles = await self._client.users.list(), await self._client.users.roles.list()
        roles = [role for role in all_roles if not role.is_fixed]
        if not (users or roles):
            return
        if self._prefix:
            self._found.append("users and roles: they are copied only without --prefix")
            return
        known = {ROOT} | {role.name for role in roles}
        await self._add_roles(roles)
        await self._add_users(users, known)
        self._list(
            "passwords: set each with `etcdctl user passwd NAME`, unless etcd had the user before",
            [user.name for user in users if user.has_password],
        )
        self._list(
            "built-in roles, which etcd lacks; only its role root has their permissions",
            [
                f"{role} of {user.name}"
                for user in users
                for role in user.roles
                if role not in known
            ],
        )
        if tokens := sum(not token.is_login for token in await self._client.users.tokens.list()):
            self._found.append(f"{counted(tokens, 'API token')}: use passwords or certificates")

    async def _add_roles(self, roles: Sequence[Role]) -> None:
        present, different = await self._etcd.roles(), []
        for role in roles:
            grants = set(self._grants(role))
            if role.name not in present:
                await self._etcd.add_role(role.name, sorted(grants))
                self.added_roles += 1
            elif await self._etcd.grants_of(role.name) != grants:
                different.append(role.name)
        self._list("roles that etcd already has with other permissions", different)

    def _grants(self, role: Role) -> Iterator[Grant]:
        for permission in role.permissions:
            keys = (permission.key, permission.prefix, permission.start, permission.end)
            bounds = " to ".join(filter(None, keys))
            if _ESCAPED_BYTE.search(bounds):  # This may be the bytes or the text, so do not guess.
                self._found.append(f"the permission of role {role.name} for {bounds}: not UTF-8")
            else:
                yield _grant(permission)

    async def _add_users(self, users: Sequence[User], known: set[str]) -> None:
        present, different = await self._etcd.users(), []
        for user in users:
            roles = known.intersection(user.roles)
            if user.name not in present:
                password = token_urlsafe() if user.has_password else ""
                await self._etcd.add_user(user.name, password, sorted(roles))
                self.added_users += 1
            elif await self._etcd.roles_of(user.name) != roles:
                different.append(user.name)
        self._list("users that etcd already has with other roles", different)
        others = sorted(set(present) - {user.name for user in users})
        self._list("the deletion of users that only etcd has", others)

    async def _check_authentication(self) -> None:
        if (await self._client.users.me()).mode == "on" and not await self._etcd.is_enabled():
            self._found.append(
                "authentication: it is disabled in etcd, so any client can read and write all "
                "keys. Set the password of root, then run `etcdctl auth enable`"
            )

    async def _count_locks(self) -> None:
        count = 0
        for locks in LOCK_PREFIXES:
            if locks.startswith(self._prefix) or self._prefix.startswith(locks):
                count += await self._client.count(prefix=max(locks, self._prefix, key=len))
        if count:
            self._found.append(f"{counted(count, 'key')} of kvorum's locks and elections")

    def _list(self, what: str, names: Sequence[str]) -> None:
        if names:
            more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
            self._found.append(f"{what}: {', '.join(names[:NAMES_SHOWN])}{more}")


def _grant(permission: Permission) -> Grant:
    """Convert a permission. In etcd, a zero byte stands for the first key and for no end."""
    if permission.key is not None:
        start, end = permission.key.encode(), b""
    elif permission.prefix is not None:
        start = permission.prefix.encode()
        end = prefix_range(start).end or ALL
    else:
        start, end = (permission.start or "").encode(), (permission.end or "").encode() or ALL
    return Grant(permission.access, start or ALL, end)
