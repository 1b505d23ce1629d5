"""Controllers for ``/auth``: logins, the authentication mode, users, roles and tokens."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Annotated, Any, ClassVar, Literal

from litestar import Controller, delete, get, patch, post, put
from litestar.params import JSONBody
from msgspec import UNSET, Raw, UnsetType
from msgspec.structs import asdict

from kvorum.errors import InvalidRequest, PermissionDenied, Unauthenticated, UserChangeRefused
from kvorum.mvcc import commands
from kvorum.mvcc.commands import Access, Change, Mode, Permission
from kvorum.mvcc.types import EVERYTHING, prefix_range, single_key
from kvorum.mvcc.users.auth import ROOT, AuthReason
from kvorum.net.asgi import encode_json
from kvorum.node.api import (
    ROLES_PER_BATCH,
    KvService,
    NewToken,
    RoleView,
    TokenView,
    UserView,
    map_in_batches,
)
from kvorum.rest import schemas
from kvorum.rest.browser import login_cookie
from kvorum.rest.errors import UNAUTHENTICATED, USER_CHANGE_REJECTED
from kvorum.rest.framework import (
    AllKeys,
    ExplicitEnd,
    ExplicitPrefix,
    ExplicitStart,
    Kv,
    Request,
    RequestId,
    Response,
    SelectKey,
    in_path,
    in_query,
)
from kvorum.rest.keys import key_text
from kvorum.rest.middleware import caller_of
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, WRITE_ERRORS, Json, errors, header
from kvorum.rest.schemas import IdentifiedResponse, Model, RequestBody, common_fields, doc
from kvorum.rest.txn import select_explicit_fields
from kvorum.rest.urls import select_explicitly

LASTS_S_MAX = 100 * 366 * 86_400

ModeName = Annotated[
    Literal["off", "optional", "on"],
    doc(
        "`on`: authentication is required. `off`: callers that are served without credentials, by "
        "default those on the node's machine, have full access. `optional`: their requests that "
        "`on` would reject are allowed and recorded, but only root can change users.",
        "on",
    ),
]
AccessName = Annotated[Literal["read", "write", "both"], doc("The access granted.", "both")]
UserName = Annotated[str, doc("User name.", "ann")]
RoleName = Annotated[str, doc("Role name.", "jobs")]
RoleNames = Annotated[list[str], doc("Role names.", ["jobs"])]
_PASSWORD = "correct horse battery"
Password = Annotated[str, doc("A password of at least 12 characters.", _PASSWORD)]
HasPassword = Annotated[bool, doc("Whether the user has a password.")]
IsFixed = Annotated[bool, doc("Whether the role is built in and cannot be changed.", False)]
TokenId = Annotated[str, doc("Token id, which is not secret.", "9f86d081884c7d65")]
TokenName = Annotated[str, doc("A label that says what the token is for.", "nightly backup")]
TokenSecret = Annotated[
    str,
    doc(
        "The secret for `Authorization: Bearer`. It is returned only once.",
        "kvt_9f86d081884c7d65_2a_60303ae2…",
    ),
]
EndsIn = Annotated[float, doc("Seconds until the token expires. Absent if it never does.")]

_MODES: dict[ModeName, Mode] = {"off": Mode.OFF, "optional": Mode.OPTIONAL, "on": Mode.ON}
_MODE_NAMES = {mode: name for name, mode in _MODES.items()}
_ACCESSES: dict[AccessName, Access] = {
    "read": Access.READ,
    "write": Access.WRITE,
    "both": Access.BOTH,
}
_ACCESS_NAMES = {access: name for name, access in _ACCESSES.items()}
_LOCKOUTS = commands.DeleteUser(ROOT), commands.DeleteRole(ROOT), commands.RevokeRole(ROOT, ROOT)
_READ = errors(USER_CHANGE_REJECTED, *READ_ERRORS)
_CHANGE_ERRORS = errors(*BODY_ERRORS, USER_CHANGE_REJECTED, *WRITE_ERRORS)
_CHANGE: Json = {"status_code": 200, "responses": _CHANGE_ERRORS}


class DoneResponse(IdentifiedResponse, frozen=True):
    """The change is in effect on every node."""


class PermissionItem(Model, frozen=True):
    """Access to one key, a prefix or a range."""

    access: AccessName
    key: str | UnsetType = UNSET
    prefix: str | UnsetType = UNSET
    start: str | UnsetType = UNSET
    end: str | UnsetType = UNSET


Permissions = Annotated[list[PermissionItem], doc("Permissions on keys.")]


class PasswordBody(RequestBody, frozen=True):
    """A new password. All tokens of the user are revoked."""

    example: ClassVar = {"password": _PASSWORD}

    password: Password
    current_password: Annotated[
        str | UnsetType,
        doc(
            "Required when a user other than root changes their own password, and has "
            "authenticated with a token or a certificate.",
            "incorrect donkey battery",
        ),
    ] = UNSET


# --- Logins and the mode ---------------------------------------------------------------


class LoginBody(RequestBody, frozen=True):
    """A user name and password."""

    example: ClassVar = {"user": "ann", "password": _PASSWORD}

    user: UserName
    password: Annotated[str, doc("The password.", _PASSWORD)]
    name: TokenName = ""
    cookie: Annotated[bool, doc("For web pages: return the token as an HttpOnly cookie.")] = False


class LoginResponse(Model, frozen=True):
    """A login token. `token` is absent if it was set as a cookie."""

    user: UserName
    id: TokenId
    token: TokenSecret | UnsetType = UNSET


class MeResponse(schemas.NodeResponse, frozen=True, kw_only=True):
    """The caller. `user` is absent if the request was not authenticated."""

    mode: ModeName
    user: UserName | UnsetType = UNSET
    roles: RoleNames
    permissions: Permissions


class ModeBody(RequestBody, frozen=True):
    """An authentication mode."""

    example: ClassVar = {"mode": "on", "password": _PASSWORD}

    mode: ModeName
    password: Annotated[str | UnsetType, doc("The password of `root`. Required for `on`.")] = UNSET


class VisitorItem(Model, frozen=True, kw_only=True):
    """A client whose requests would be rejected in mode `on`."""

    user: UserName | UnsetType = UNSET
    address: Annotated[str, doc("Address of the client.", "10.0.0.7")]
    reason: Annotated[str, doc("What would be rejected, and why.")]
    requests: Annotated[int, doc("Number of such requests.", 3)]
    last_seen_seconds: Annotated[float, doc("Seconds since the last one.", 12.5)]


class ModeResponse(schemas.NodeResponse, frozen=True, kw_only=True):
    """The authentication mode, and the clients that mode `on` would reject."""

    mode: ModeName
    users: Annotated[int, doc("Number of users.", 3)]
    has_open_peers: Annotated[
        bool,
        doc(
            "Whether other machines can use this node's peer port without a secret or a "
            "certificate, which bypasses all permissions. That needs ALLOW_ANONYMOUS. To close "
            "it, set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a `-` line.",
            False,
        ),
    ]
    visitors: Annotated[
        list[VisitorItem],
        doc("Seen by this node in the last day in mode `optional`, newest first."),
    ]


_BEARER = re.compile(rb"(?i)bearer (\w+)")
_COOKIE = header(
    "Set-Cookie",
    "With `cookie: true`: the token, under a name that ends with the cluster ID. Logging out "
    "empties it.",
    "kvorum-login-http-5f0c2a9e3b7d1846=kvt_9f86d081884c7d65_2a_60303ae2…; Path=/; HttpOnly; "
    "SameSite=Strict",
)


class SessionController(Controller):
    path = "/auth"
    tags = ("users",)

    @post(
        "/login",
        operation_id="login",
        status_code=200,
        responses=errors(
            UNAUTHENTICATED, *BODY_ERRORS, USER_CHANGE_REJECTED, *WRITE_ERRORS, public=True
        ),
        response_headers=[_COOKIE],
    )
    async def login(self, request: Request, data: JSONBody[LoginBody]) -> Response[LoginResponse]:
        """Log in with a password.

        The token expires TOKEN_TTL_S after its last use. Logging out or changing the password
        revokes it.
        """
        auth, address = request.backend.auth, caller_of(request.scope).address
        token = await auth.login(data.user, data.password, name=data.name, address=address)
        if not data.cookie:
            return Response(LoginResponse(data.user, token.id, token.text))
        cookie = login_cookie(request.scope, auth.cluster_id, token.text)
        return Response(LoginResponse(data.user, token.id), ((b"set-cookie", cookie),))

    @post(
        "/cookie",
        operation_id="setLoginCookie",
        status_code=200,
        responses=_READ,
        response_headers=[_COOKIE],
    )
    async def set_cookie(
        self, request: Request, kv: Kv, request_id: RequestId
    ) -> Response[DoneResponse]:
        """Sign in a browser with a token.

        Returns the request's bearer token as an HttpOnly cookie.
        """
        sent = _BEARER.fullmatch(caller_of(request.scope).authorization)
        if sent is None or await kv.users.current_user() is None:
            raise Unauthenticated("a valid token is required")
        cookie = login_cookie(request.scope, request.backend.auth.cluster_id, sent[1].decode())
        return Response(_done(kv, request_id), ((b"set-cookie", cookie),))

    @post("/logout", operation_id="logout", response_headers=[_COOKIE], **_CHANGE)
    async def logout(self, request: Request, kv: Kv, request_id: RequestId) -> DoneResponse:
        """Log out.

        Revokes the login token that this request was sent with. Returns 409 if there is none. An
        API token stays valid. The login cookie is emptied, even if the request fails.
        """
        auth, by_cookie = request.backend.auth, b"authorization" not in request.raw_headers
        await auth.logout(caller_of(request.scope), is_browser=by_cookie)
        return _done(kv, request_id)

    @get("/me", operation_id="whoAmI", responses=_READ)
    async def me(self, kv: Kv) -> MeResponse:
        """Get the caller's user, roles and permissions."""
        status, own = await kv.users.status(), await kv.users.current_user()
        permissions = [Permission(Access.BOTH, EVERYTHING)]
        if own is not None and ROOT not in own.roles:
            roles = [await kv.users.role(name) for name in own.roles]
            permissions = [permission for role in roles for permission in role.permissions]
        return MeResponse(
            **schemas.leader_fields(kv),
            mode=_MODE_NAMES[status.mode],
            user=UNSET if own is None else own.name,
            roles=[] if own is None else list(own.roles),
            permissions=[_permission_item(permission) for permission in permissions],
        )

    @put("/me/password", operation_id="setOwnPassword", **_CHANGE)
    async def set_own_password(
        self, request: Request, kv: Kv, request_id: RequestId, data: JSONBody[PasswordBody]
    ) -> DoneResponse:
        """Change the caller's password."""
        own = await kv.users.current_user()
        if own is None:
            raise InvalidRequest(
                "this request is not authenticated as a user; use PATCH /auth/users/{name}"
            )
        return await _set_password(request, kv, request_id, own.name, data)

    @get("/mode", operation_id="usersMode", responses=_READ)
    async def mode(self, request: Request, kv: Kv) -> ModeResponse:
        """Get the authentication mode."""
        status, count = await kv.users.status(), await kv.users.user_count()
        visitors = [
            VisitorItem(
                user=seen.client.user or UNSET,
                address=seen.client.address,
                reason=seen.client.reason,
                requests=seen.requests,
                last_seen_seconds=round(seen.age_s, 1),
            )
            for seen in request.backend.auth.unauthenticated.recent()
        ]
        return ModeResponse(
            **schemas.leader_fields(kv),
            mode=_MODE_NAMES[status.mode],
            users=count,
            has_open_peers=request.backend.auth.has_open_peers,
            visitors=visitors,
        )

    @put("/mode", operation_id="setUsersMode", **_CHANGE)
    async def set_mode(
        self, request: Request, kv: Kv, request_id: RequestId, data: JSONBody[ModeBody]
    ) -> DoneResponse:
        """Enable or disable authentication.

        Enabling it requires the password of `root`, so that you cannot lock yourself out. Returns
        409 if that user does not exist.
        """
        change, users = commands.SetMode(_MODES[data.mode]), kv.users
        users.check(change)
        if data.mode == "on":
            if data.password is UNSET:
                raise InvalidRequest("password is missing; mode on requires the password of root")
            try:
                root = await _as_user(request, ROOT, data.password)
            except Unauthenticated as error:
                raise InvalidRequest(
                    "this is not the password of root; nothing was changed"
                ) from error
            users = root.users if await users.current_user() is None else users
        await users.change(change, request_id)
        return _done(kv, request_id)


# --- Users -----------------------------------------------------------------------------


class UserBody(RequestBody, frozen=True):
    """A new user. Without a password, the user needs a token or a certificate."""

    example: ClassVar = {"password": _PASSWORD, "roles": ["jobs"]}

    password: Password | UnsetType = UNSET
    roles: RoleNames | UnsetType = UNSET


class UserItem(Model, frozen=True):
    """A user in a list."""

    name: UserName
    roles: RoleNames
    has_password: HasPassword


class UserResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A user."""

    name: UserName
    roles: RoleNames
    has_password: HasPassword


class UsersResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The users, ordered by name."""

    users: list[UserItem]


UserInPath = Annotated[str, in_path("name", "User name, percent-encoded.", "ann")]
RoleOfUser = Annotated[str, in_path("role", "Role name, percent-encoded.", "jobs")]
_EMPTY_USER = UserBody()


class UserController(Controller):
    path = "/auth/users"
    tags = ("users",)

    @get(operation_id="listUsers", responses=_READ)
    async def list_users(self, kv: Kv, request_id: RequestId) -> UsersResponse:
        """List users.

        Only root can see other users. Linearizable.
        """
        users = await map_in_batches(_user_item, await kv.users.users())
        return UsersResponse(**common_fields(kv, request_id), users=list(users))

    @get("/{name:str}", operation_id="findUser", responses=_READ)
    async def find(self, kv: Kv, request_id: RequestId, name: UserInPath) -> UserResponse:
        """Get a user.

        Only root can see other users. Linearizable.
        """
        return _user_response(kv, request_id, await kv.users.user(name))

    @put("/{name:str}", operation_id="addUser", status_code=201, responses=_CHANGE_ERRORS)
    async def add(
        self,
        kv: Kv,
        request_id: RequestId,
        name: UserInPath,
        data: JSONBody[UserBody] = _EMPTY_USER,
    ) -> UserResponse:
        """Add a user.

        Returns 409 if the user exists.
        """
        await kv.users.add_user(
            name,
            None if data.password is UNSET else data.password,
            roles=() if data.roles is UNSET else tuple(data.roles),
            request_id=request_id,
        )
        return _user_response(kv, request_id, await kv.users.user(name, after_change=True))

    @patch("/{name:str}", operation_id="setPassword", **_CHANGE)
    async def set_password(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: UserInPath,
        data: JSONBody[PasswordBody],
    ) -> DoneResponse:
        """Change a user's password."""
        return await _set_password(request, kv, request_id, name, data)

    @delete("/{name:str}", operation_id="deleteUser", **_CHANGE)
    async def delete_user(self, kv: Kv, request_id: RequestId, name: UserInPath) -> DoneResponse:
        """Delete a user and revoke their tokens."""
        return await _change(kv, request_id, commands.DeleteUser(name))

    @put("/{name:str}/roles/{role:str}", operation_id="grantRole", **_CHANGE)
    async def grant_role(
        self, kv: Kv, request_id: RequestId, name: UserInPath, role: RoleOfUser
    ) -> DoneResponse:
        """Grant a role to a user."""
        return await _change(kv, request_id, commands.GrantRole(name, role))

    @delete("/{name:str}/roles/{role:str}", operation_id="revokeRole", **_CHANGE)
    async def revoke_role(
        self, kv: Kv, request_id: RequestId, name: UserInPath, role: RoleOfUser
    ) -> DoneResponse:
        """Revoke a role from a user."""
        return await _change(kv, request_id, commands.RevokeRole(name, role))


# --- Roles -----------------------------------------------------------------------------


class RoleItem(Model, frozen=True):
    """A role in a list. Built-in roles also allow operations that are not about keys."""

    name: RoleName
    permissions: Permissions
    is_fixed: IsFixed


class RoleResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A role."""

    name: RoleName
    permissions: Permissions
    is_fixed: IsFixed


class RolesResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The custom roles, ordered by name, followed by the built-in roles."""

    roles: list[RoleItem]


class PermissionBody(schemas.ExplicitSelector, frozen=True, kw_only=True):
    """Access to the keys selected by `key`, by `prefix`, by `start` and `end`, or by `all`."""

    example: ClassVar = {"access": "both", "prefix": "jobs/"}

    key: Annotated[str | UnsetType, doc("Select only this key.")] = UNSET
    access: AccessName


RoleInPath = Annotated[str, in_path("name", "Role name, percent-encoded.", "jobs")]


class RoleController(Controller):
    path = "/auth/roles"
    tags = ("users",)

    @get(operation_id="listRoles", responses=_READ)
    async def list_roles(self, kv: Kv, request_id: RequestId) -> RolesResponse:
        """List roles."""
        roles = await map_in_batches(_encoding(_role_item), await kv.users.roles(), ROLES_PER_BATCH)
        return RolesResponse(**common_fields(kv, request_id), roles=list(roles))

    @get("/{name:str}", operation_id="findRole", responses=_READ)
    async def find(self, kv: Kv, request_id: RequestId, name: RoleInPath) -> RoleResponse:
        """Get a role."""
        return _role_response(kv, request_id, await kv.users.grantable_role(name))

    @put("/{name:str}", operation_id="addRole", status_code=201, responses=_CHANGE_ERRORS)
    async def add(self, kv: Kv, request_id: RequestId, name: RoleInPath) -> RoleResponse:
        """Add a role.

        Returns 409 if the role exists.
        """
        return await _change_role(kv, request_id, name, commands.AddRole(name))

    @delete("/{name:str}", operation_id="deleteRole", **_CHANGE)
    async def delete_role(self, kv: Kv, request_id: RequestId, name: RoleInPath) -> DoneResponse:
        """Delete a role and revoke it from all users."""
        return await _change(kv, request_id, commands.DeleteRole(name))

    @post("/{name:str}/permissions", operation_id="grantPermission", **_CHANGE)
    async def grant_permission(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: RoleInPath,
        data: JSONBody[PermissionBody],
    ) -> RoleResponse:
        """Grant a permission to a role.

        Replaces an existing permission on exactly the same keys.
        """
        keys = select_explicit_fields(data, "permission.", request.options.key_bytes_max).range
        change = commands.GrantPermission(name, Permission(_ACCESSES[data.access], keys))
        return await _change_role(kv, request_id, name, change)

    @delete("/{name:str}/permissions", operation_id="revokePermission", **_CHANGE)
    async def revoke_permission(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        name: RoleInPath,
        key: SelectKey = None,
        prefix: ExplicitPrefix = None,
        start: ExplicitStart = None,
        end: ExplicitEnd = None,
        everything: AllKeys = False,
    ) -> RoleResponse:
        """Revoke a permission from a role.

        Returns 409 unless the role has a permission on exactly these keys, selected as in a grant.
        """
        selection = select_explicitly(
            key, prefix, start, end, request.options.key_bytes_max, everything=everything
        )
        change = commands.RevokePermission(name, selection.range)
        return await _change_role(kv, request_id, name, change)


# --- Tokens ----------------------------------------------------------------------------


class TokenBody(RequestBody, frozen=True):
    """A new API token. `user` defaults to the caller."""

    example: ClassVar = {"name": "nightly", "user": "ann"}

    name: TokenName
    user: UserName | UnsetType = UNSET
    lasts_seconds: Annotated[int, doc("Lifetime, or 0 for no expiry.", 7776000)] = 90 * 86_400


class RotateBody(RequestBody, frozen=True):
    """The options of a token rotation."""

    example: ClassVar = {"overlapSeconds": 86400}

    overlap_seconds: Annotated[int, doc("How long the old secret stays valid.", 86400)] = 0
    lasts_seconds: Annotated[
        int, doc("New lifetime from now, or 0 to keep the expiry.", 7776000)
    ] = 0


class NewTokenResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A token with its secret. A retry with the same `Idempotency-Key` returns 409 instead."""

    id: TokenId
    token: TokenSecret
    ends_in_seconds: EndsIn | UnsetType = UNSET


class TokenItem(Model, frozen=True, kw_only=True):
    """A token without its secret."""

    id: TokenId
    user: UserName
    name: TokenName
    is_login: Annotated[bool, doc("Whether it is a login token, which expires when unused.", False)]
    age_seconds: Annotated[float, doc("Seconds since it was created.", 3600)]
    ends_in_seconds: EndsIn | UnsetType = UNSET
    unused_seconds: Annotated[
        float | UnsetType, doc("Approximate seconds since its last use. Absent if never used.")
    ] = UNSET
    has_two_secrets: Annotated[bool, doc("Whether an old secret is still valid.", False)] = False


class TokensResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The tokens, oldest first."""

    tokens: list[TokenItem]


class EndedResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The tokens are revoked on every node."""

    ended: Annotated[
        int | UnsetType, doc("Number of tokens revoked. Absent if the request is a retry.", 1)
    ] = UNSET


TokenInPath = Annotated[str, in_path("id", "Token id.", "9f86d081884c7d65")]
TokenUser = Annotated[str | None, in_query("Only the tokens of this user.")]
AllTokens = Annotated[bool, in_query("Revoke the tokens of all users.", "all")]
_NO_OVERLAP = RotateBody()


class TokenController(Controller):
    path = "/auth/tokens"
    tags = ("users",)

    @get(operation_id="listTokens", responses=_READ)
    async def list_tokens(
        self, kv: Kv, request_id: RequestId, user: TokenUser = None
    ) -> TokensResponse:
        """List tokens."""
        tokens = await map_in_batches(_encoding(_token_item), await kv.users.tokens(user or ""))
        return TokensResponse(**common_fields(kv, request_id), tokens=list(tokens))

    @post(operation_id="createToken", responses=_CHANGE_ERRORS)
    async def create(
        self, kv: Kv, request_id: RequestId, data: JSONBody[TokenBody]
    ) -> NewTokenResponse:
        """Create an API token.

        Returns 409 if the user already has a token with this name, and 403 if the request is
        authenticated with an API token.
        """
        lasts_ms, user = _milliseconds(data.lasts_seconds, "lastsSeconds"), data.user
        if not data.name:
            raise InvalidRequest("name is empty; say what the token is for")
        if user is UNSET:
            own = await kv.users.current_user()
            if own is None:
                raise InvalidRequest(
                    "user is missing, and this request is not authenticated as one"
                )
            user = own.name
        missing = UserChangeRefused.because(AuthReason.USER_NOT_FOUND)
        with _replaced(AuthReason.AUTH_FAILED, missing):
            token = await kv.users.create_token(
                user, data.name, lasts_ms=lasts_ms, request_id=request_id
            )
        return _new_token_response(kv, request_id, token)

    @delete(operation_id="revokeTokens", **_CHANGE)
    async def revoke_all(
        self, kv: Kv, request_id: RequestId, user: TokenUser = None, all_users: AllTokens = False
    ) -> EndedResponse:
        """Revoke the tokens of one user, or of all users."""
        if bool(user) is all_users:
            raise InvalidRequest("give either user=NAME, or all=true for the tokens of all users")
        return await _revoke(kv, request_id, commands.RevokeAllTokens(user or ""))

    @delete("/{id:str}", operation_id="revokeToken", **_CHANGE)
    async def revoke(self, kv: Kv, request_id: RequestId, token_id: TokenInPath) -> EndedResponse:
        """Revoke a token.

        A login token takes the API tokens that it created with it. Returns `ended: 0` if the token
        does not exist.
        """
        return await _revoke(kv, request_id, commands.RevokeTokens((token_id,)))

    @post("/{id:str}/rotate", operation_id="rotateToken", **_CHANGE)
    async def rotate(
        self,
        kv: Kv,
        request_id: RequestId,
        token_id: TokenInPath,
        data: JSONBody[RotateBody] = _NO_OVERLAP,
    ) -> NewTokenResponse:
        """Replace the secret of a token."""
        token = await kv.users.rotate_token(
            token_id,
            overlap_ms=_milliseconds(data.overlap_seconds, "overlapSeconds"),
            lasts_ms=_milliseconds(data.lasts_seconds, "lastsSeconds"),
            request_id=request_id,
        )
        return _new_token_response(kv, request_id, token)


# --- Helpers ---------------------------------------------------------------------------


async def _as_user(request: Request, user: str, password: str) -> KvService:
    return await request.backend.auth.service_for_password(
        user, password, caller_of(request.scope).address
    )


async def _set_password(
    request: Request, kv: KvService, request_id: str, user: str, body: PasswordBody
) -> DoneResponse:
    """Change a user's password.

    If the body has ``currentPassword``, that authorizes the change instead of the caller's
    permissions.
    """
    users = kv.users
    if body.current_password is not UNSET:
        try:
            users = (await _as_user(request, user, body.current_password)).users
        except Unauthenticated as error:
            raise PermissionDenied(
                f"currentPassword is not the password of {user!r}; nothing was changed"
            ) from error
    await users.set_password(user, body.password, request_id=request_id)
    return _done(kv, request_id)


async def _change(kv: KvService, request_id: str, change: Change) -> DoneResponse:
    reason = "roles whose names start with kvorum: are built in, and cannot be changed"
    if change in _LOCKOUTS:
        reason = "while authentication is enabled, the user root must exist and keep the role root"
    with _replaced(AuthReason.INVALID, UserChangeRefused(reason, reason=AuthReason.INVALID)):
        await kv.users.change(change, request_id)
    return _done(kv, request_id)


async def _change_role(kv: KvService, request_id: str, name: str, change: Change) -> RoleResponse:
    await _change(kv, request_id, change)
    return _role_response(kv, request_id, await kv.users.role(name, after_change=True))


async def _revoke(
    kv: KvService, request_id: str, change: commands.RevokeTokens | commands.RevokeAllTokens
) -> EndedResponse:
    """Revoke tokens, and return a response with their number.

    A retry omits the number, because the tokens are already gone.
    """
    kv.users.check(change)
    ended: int | UnsetType = await kv.users.count_revoked(change)
    if kv.find_command(request_id) is not None:
        ended = UNSET
    if isinstance(change, commands.RevokeTokens):
        await kv.users.revoke_token(*change.ids, request_id=request_id)
    else:
        await kv.users.change(change, request_id)
    return EndedResponse(**common_fields(kv, request_id), ended=ended)


@contextmanager
def _replaced(stored: AuthReason, clearer: UserChangeRefused) -> Iterator[None]:
    """Raise ``clearer`` instead of the user or role error ``stored``."""
    try:
        yield
    except UserChangeRefused as error:
        if error.reason is not stored:
            raise
        raise clearer from error


def _milliseconds(seconds: int, name: str) -> int:
    if not 0 <= seconds <= LASTS_S_MAX:
        raise InvalidRequest(f"{name} must be 0 to {LASTS_S_MAX}, not {seconds}")
    return seconds * 1000


def _seconds(milliseconds: int | None) -> float | UnsetType:
    return UNSET if milliseconds is None else milliseconds / 1000


def _done(kv: KvService, request_id: str) -> DoneResponse:
    return DoneResponse(**common_fields(kv, request_id))


def _user_response(kv: KvService, request_id: str, user: UserView) -> UserResponse:
    return UserResponse(**common_fields(kv, request_id), **asdict(_user_item(user)))


def _user_item(user: UserView) -> UserItem:
    return UserItem(user.name, list(user.roles), user.has_password)


def _role_item(role: RoleView) -> RoleItem:
    return RoleItem(
        role.name, [_permission_item(permission) for permission in role.permissions], role.is_fixed
    )


def _role_response(kv: KvService, request_id: str, role: RoleView) -> RoleResponse:
    return RoleResponse(**common_fields(kv, request_id), **asdict(_role_item(role)))


def _permission_item(permission: Permission) -> PermissionItem:
    """Convert a permission to its JSON form: a key, a prefix or a range, whichever is shortest."""
    access, keys = _ACCESS_NAMES[permission.access], permission.keys
    start = key_text(keys.start)
    if keys == single_key(keys.start):
        return PermissionItem(access, key=start)
    if keys == prefix_range(keys.start):
        return PermissionItem(access, prefix=start)
    return PermissionItem(
        access, start=start, end=UNSET if keys.end is None else key_text(keys.end)
    )


def _new_token_response(kv: KvService, request_id: str, token: NewToken) -> NewTokenResponse:
    common, ends_in_s = common_fields(kv, request_id), _seconds(token.ends_in_ms)
    return NewTokenResponse(**common, id=token.id, token=token.text, ends_in_seconds=ends_in_s)


def _encoding[View](convert: Callable[[View], object]) -> Callable[[View], Any]:
    """Make ``convert`` encode its item, so that a long listing is not encoded in one step."""
    return lambda view: Raw(encode_json(convert(view)))


def _token_item(token: TokenView) -> TokenItem:
    return TokenItem(
        id=token.id,
        user=token.user,
        name=token.name,
        is_login=token.is_login,
        age_seconds=token.age_ms / 1000,
        ends_in_seconds=_seconds(token.ends_in_ms),
        unused_seconds=_seconds(token.unused_ms),
        has_two_secrets=token.has_two_secrets,
    )
