"""The ``etcdserverpb.Auth`` service: users, roles, login, and enabling authentication.

Users and roles are shared with the REST API.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Final

from google.protobuf.message import Message

from kvorum.errors import (
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    PasswordsWait,
    Stopped,
    Unauthenticated,
    UserChangeRefused,
)
from kvorum.etcd.api import METHODS, Headers, Messages, async_unary, caller_of, service, stream
from kvorum.etcd.convert import key_range
from kvorum.etcd.errors import EtcdError, raise_unavailable
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    Change,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    RevokePermission,
    RevokeRole,
    SetMode,
    SetPassword,
)
from kvorum.mvcc.types import EVERYTHING, single_key
from kvorum.mvcc.users.auth import ROOT
from kvorum.net.http2.calls import CallFailed, Handlers, Status, host_of
from kvorum.node.api import NAME_CHARACTERS_MAX, Action, Authenticator, KvService

BCRYPT_HASH: Final = re.compile(rb"\$2[aby]\$(0[4-9]|1[0-6])\$[./A-Za-z0-9]{53}")
"""A bcrypt hash with a cost of at most 16. Checking a costlier one would block all other logins."""
_ALL: Final = pb.Permission(permType=pb.Permission.READWRITE, range_end=b"\0")
"""The permission that is shown for the ``root`` role, which has none stored."""


class Auth:
    """The ``Auth`` service for one caller, except for ``Authenticate``.

    A user without a password cannot log in. Built-in roles can be granted and read, but are not
    listed.
    """

    def __init__(self, node: KvService, headers: Headers) -> None:
        self._node = node
        self._headers = headers

    def handlers(self) -> Handlers:
        methods: dict[str, Callable[[Any], Coroutine[Any, Any, Message]]] = {
            "AuthEnable": self._enable,
            "AuthStatus": self._status,
            "UserAdd": self._add,
            "UserChangePassword": self._set_password,
            "UserGet": self._get_user,
            "UserList": self._list_users,
            "RoleGet": self._get_role,
            "RoleList": self._list_roles,
            **{name: partial(self._change, convert) for name, convert in _CHANGES.items()},
        }
        handlers = {name: async_unary(METHODS[name].request, run) for name, run in methods.items()}
        return service("etcdserverpb.Auth", stream=handlers)

    async def _change(
        self, convert: Callable[[Any], Change], request: Message
    ) -> pb.HeaderResponse:
        try:
            change = convert(request)
        except CallFailed:  # only root is told what is wrong with the request
            self._node.check_role(ROOT, Action("changeUsers"))
            raise
        self._node.check_role(ROOT, Action(change=change))
        await self._node.users.change(change)
        return pb.HeaderResponse(header=self._headers.now())

    async def _add(self, request: pb.AuthUserAddRequest) -> pb.HeaderResponse:
        self._node.check_role(ROOT, Action(change=AddUser(request.name)))
        password = None if request.options.no_password else request.password or None
        await self._node.users.add_user(request.name, password, characters_min=1)
        return pb.HeaderResponse(header=self._headers.now())

    async def _set_password(self, request: pb.AuthUserChangePasswordRequest) -> pb.HeaderResponse:
        """Set a password, or remove it if it is empty, unless that would lock out root."""
        self._node.check_role(ROOT, Action(change=SetPassword(request.name, "")))
        users, needs_password = self._node.users, not self._node.options.has_client_ca
        if request.password:
            await users.set_password(request.name, request.password, characters_min=1)
        elif request.hashedPassword:
            self._node.check_role(ROOT, Action("changeUsers"))  # the hash sets the cost of logins
            await users.change(SetPassword(request.name, self._decoded(request.hashedPassword)))
        elif (
            request.name == ROOT and needs_password and (await users.status()).mode is not Mode.OFF
        ):
            raise EtcdError.INVALID_AUTH.error()
        else:
            await users.change(SetPassword(request.name, ""))
        return pb.HeaderResponse(header=self._headers.now())

    def _decoded(self, hashed: str) -> str:
        """Return the bcrypt hash in a ``hashedPassword`` field, or raise ``CallFailed``."""
        with suppress(ValueError):
            found = BCRYPT_HASH.fullmatch(b64decode(hashed, validate=True))
            if found:
                return found[0].decode()
        raise CallFailed(
            Status.INVALID_ARGUMENT,
            "hashedPassword must be a Base64 bcrypt hash with a cost of 4 to 16",
        )

    async def _get_user(self, request: pb.AuthUserGetRequest) -> pb.AuthUserGetResponse:
        user = await self._node.users.user(request.name)
        return pb.AuthUserGetResponse(header=self._headers.now(), roles=user.roles)

    async def _list_users(self, _request: pb.EmptyRequest) -> pb.AuthUserListResponse:
        names = [user.name for user in await self._node.users.users()]
        return pb.AuthUserListResponse(header=self._headers.now(), users=names)

    async def _get_role(self, request: pb.AuthRoleGetRequest) -> pb.AuthRoleGetResponse:
        role = await self._node.users.role(request.role)
        permissions = (_ALL,) if role.name == ROOT else map(_permission_to_pb, role.permissions)
        return pb.AuthRoleGetResponse(header=self._headers.now(), perm=permissions)

    async def _list_roles(self, _request: pb.EmptyRequest) -> pb.AuthRoleListResponse:
        added = await self._node.users.role_names()
        return pb.AuthRoleListResponse(header=self._headers.now(), roles=added)

    async def _enable(self, _request: pb.EmptyRequest) -> pb.HeaderResponse:
        self._node.check_role(ROOT, Action(change=SetMode(Mode.ON)))
        if not self._node.options.has_client_ca:  # otherwise root can use a certificate
            await self._check_root()
        await self._node.users.change(SetMode(Mode.ON))
        return pb.HeaderResponse(header=self._headers.now())

    async def _check_root(self) -> None:
        """Reject ``AuthEnable`` if the root user has neither a password nor a token.

        Users could no longer be managed. A missing root user or role is rejected later, when the
        change is applied.
        """
        users = self._node.users
        try:
            root = await users.user(ROOT)
        except UserChangeRefused:
            return
        if ROOT not in root.roles or root.has_password:
            return
        if not await users.tokens(ROOT):
            raise EtcdError.ROOT_WITHOUT_PASSWORD.error()

    async def _status(self, _request: pb.EmptyRequest) -> pb.AuthStatusResponse:
        self._node.check_role(ROOT, Action("view"))
        status = await self._node.users.status()
        return pb.AuthStatusResponse(
            header=self._headers.now(), enabled=status.mode is Mode.ON, authRevision=status.revision
        )


class Logins:
    """The ``Authenticate`` method, which issues tokens to unauthenticated clients."""

    def __init__(self, auth: Authenticator, headers: Headers) -> None:
        self._auth = auth
        self._headers = headers

    def handlers(self) -> Handlers:
        handler = stream(pb.AuthenticateRequest, self._authenticate)
        return service("etcdserverpb.Auth", stream={"Authenticate": handler})

    async def _authenticate(self, messages: Messages[pb.AuthenticateRequest]) -> None:
        """Serve ``Authenticate``, and report transient errors as UNAVAILABLE.

        etcd's own error strings are avoided: the Go client logs in before it reopens its watches,
        and those strings would end the watches.
        """
        try:
            await self._login(messages)
        except (NoLeader, OutcomeUnknown, PasswordsWait, Stopped) as error:
            await raise_unavailable(error)

    async def _login(self, messages: Messages[pb.AuthenticateRequest]) -> None:
        """Check the password and respond with a token.

        The error "authentication is not enabled" tells clients to continue without a token. While
        authentication is optional, a failed login is recorded and gets that error too, because most
        clients treat any other as fatal.
        """
        request = await messages.receive()
        if request is None:
            return
        mode = (await self._auth.internal.users.status()).mode
        if mode is Mode.OFF and not self._auth.awaits_users:
            raise EtcdError.AUTH_NOT_ENABLED.error()
        address = host_of(messages.call.peer)
        try:
            if await self._auth.is_oidc_login(request.name, request.password, address):
                token = request.password  # It stays the credential, so its expiry applies.
            else:
                login = await self._auth.login(request.name, request.password, address=address)
                token = login.text
        except (Unauthenticated, UserChangeRefused, Overloaded) as error:
            if self._auth.serves_anonymously(caller_of(messages.call)):
                user = request.name[:NAME_CHARACTERS_MAX]
                self._auth.unauthenticated.record(user, address, str(error))
                raise EtcdError.AUTH_NOT_ENABLED.error() from error
            if isinstance(error, Overloaded):
                raise
            raise EtcdError.AUTH_FAILED.error() from error
        await messages.send(pb.AuthenticateResponse(header=self._headers.now(), token=token))


def _granted(request: pb.AuthRoleGrantPermissionRequest) -> GrantPermission:
    """Convert a ``RoleGrantPermission`` request to a store command, or raise ``CallFailed``."""
    if not request.HasField("perm") or request.perm.permType not in pb.Permission.Type.values():
        raise EtcdError.NO_PERMISSION_GIVEN.error()
    key, end = request.perm.key, request.perm.range_end
    if end not in (b"", b"\0") and not b"" < key < end:
        raise EtcdError.INVALID_AUTH.error()
    keys = key_range(key, end)
    return GrantPermission(request.name, Permission(Access(request.perm.permType), keys))


_CHANGES: Final[dict[str, Callable[[Any], Change]]] = {
    "AuthDisable": lambda _: SetMode(Mode.OFF),
    "UserDelete": lambda request: DeleteUser(request.name),
    "UserGrantRole": lambda request: GrantRole(request.user, request.role),
    "UserRevokeRole": lambda request: RevokeRole(request.name, request.role),
    "RoleAdd": lambda request: AddRole(request.name),
    "RoleDelete": lambda request: DeleteRole(request.role),
    "RoleGrantPermission": _granted,
    "RoleRevokePermission": lambda r: RevokePermission(r.role, key_range(r.key, r.range_end)),
}
"""The root-only methods whose request converts directly to a change."""


def _permission_to_pb(permission: Permission) -> pb.Permission:
    r"""Convert a permission to protobuf. As in etcd, ``\0`` to ``\0`` means all keys."""
    keys = permission.keys
    end = b"\0" if keys.end is None else keys.end
    return pb.Permission(
        permType=pb.Permission.Type.ValueType(permission.access),
        key=b"\0" if keys == EVERYTHING else keys.start,
        range_end=b"" if keys == single_key(keys.start) else end,
    )
