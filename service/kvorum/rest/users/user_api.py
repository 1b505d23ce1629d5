"""``/auth/users`` and ``/auth/roles``."""

from msgspec import UNSET

from kvorum.mvcc.commands import (
    AddRole,
    Change,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Permission,
    RevokePermission,
    RevokeRole,
)
from kvorum.node.auth.admin import ROLES_PER_TURN, RoleView, UserView, in_turns
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.key_selection import SelectionFields, select_fields
from kvorum.rest.http.paths import name_in
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.users.new_password import PASSWORD, set_password
from kvorum.rest.users.permission_forms import ACCESSES, permission_item
from kvorum.rest.users.refusals import explained
from kvorum.rest.users.schemas import (
    DoneAnswer,
    PermissionBody,
    RoleAnswer,
    RoleItem,
    RolesAnswer,
    UserAnswer,
    UserBody,
    UserItem,
    UsersAnswer,
)

_NAME, _ROLE_OF_USER = 2, 4
"""Places in paths: ``/auth/users/NAME/roles/ROLE``."""
_USER = Shape(UserBody, "{}", "password", "roles")
_PERMISSION = Shape(PermissionBody, '{"access": string}', "key", "prefix", "start", "end")


# --- users -------------------------------------------------------------------------


async def _users(exchange: Exchange) -> Answer:
    exchange.begin()
    users = await in_turns(_user_item, await exchange.service.users.users())
    return json_answer(UsersAnswer(**exchange.common(), users=list(users)))


async def _user(exchange: Exchange) -> Answer:
    exchange.begin()
    return _user_answer(exchange, await exchange.service.users.user(_name(exchange)))


async def _add_user(exchange: Exchange) -> Answer:
    """201; 409 if there is one of this name."""
    body = await exchange.json_body()
    wanted = decoded(body, _USER) if body else UserBody()
    await exchange.service.users.add_user(
        _name(exchange),
        None if wanted.password is UNSET else wanted.password,
        roles=() if wanted.roles is UNSET else tuple(wanted.roles),
        request_id=exchange.begin(),
    )
    user = await exchange.service.users.user(_name(exchange), is_changed=True)
    return _user_answer(exchange, user, 201)


async def _set_password(exchange: Exchange) -> Answer:
    """200; all tokens of the user have ended."""
    wanted = decoded(await exchange.json_body(), PASSWORD)
    exchange.begin()
    await set_password(exchange, _name(exchange), wanted)
    return _done(exchange)


async def _delete_user(exchange: Exchange) -> Answer:
    return await _change(exchange, DeleteUser(_name(exchange)))


async def _grant_role(exchange: Exchange) -> Answer:
    name, role = _name(exchange), _name(exchange, _ROLE_OF_USER)
    return await _change(exchange, GrantRole(name, role))


async def _revoke_role(exchange: Exchange) -> Answer:
    name, role = _name(exchange), _name(exchange, _ROLE_OF_USER)
    return await _change(exchange, RevokeRole(name, role))


# --- roles -------------------------------------------------------------------------


async def _roles(exchange: Exchange) -> Answer:
    exchange.begin()
    roles = await in_turns(_role_item, await exchange.service.users.roles(), ROLES_PER_TURN)
    return json_answer(RolesAnswer(**exchange.common(), roles=list(roles)))


async def _role(exchange: Exchange) -> Answer:
    exchange.begin()
    return _role_answer(exchange, await exchange.service.users.role(_name(exchange)))


async def _add_role(exchange: Exchange) -> Answer:
    """201; 409 if there is one of this name."""
    return await _change_role(exchange, AddRole(_name(exchange)), 201)


async def _delete_role(exchange: Exchange) -> Answer:
    return await _change(exchange, DeleteRole(_name(exchange)))


async def _grant_permission(exchange: Exchange) -> Answer:
    """200; it takes the place of the one to the same keys."""
    wanted = decoded(await exchange.json_body(), _PERMISSION)
    fields = SelectionFields(
        key=wanted.key, prefix=wanted.prefix, start=wanted.start, end=wanted.end
    )
    keys = select_fields(fields, "permission.", exchange.options.key_bytes_max).range
    permission = Permission(ACCESSES[wanted.access], keys)
    return await _change_role(exchange, GrantPermission(_name(exchange), permission))


async def _revoke_permission(exchange: Exchange) -> Answer:
    """200; 409 unless there is one to exactly these keys."""
    keys = exchange.query.key_range(exchange.options.key_bytes_max)
    return await _change_role(exchange, RevokePermission(_name(exchange), keys))


USER_ROUTES: Routes = (
    ("GET", "/auth/users", _users),
    ("GET", "/auth/users/{name:str}", _user),
    ("PUT", "/auth/users/{name:str}", _add_user),
    ("PATCH", "/auth/users/{name:str}", _set_password),
    ("DELETE", "/auth/users/{name:str}", _delete_user),
    ("PUT", "/auth/users/{name:str}/roles/{role:str}", _grant_role),
    ("DELETE", "/auth/users/{name:str}/roles/{role:str}", _revoke_role),
    ("GET", "/auth/roles", _roles),
    ("GET", "/auth/roles/{name:str}", _role),
    ("PUT", "/auth/roles/{name:str}", _add_role),
    ("DELETE", "/auth/roles/{name:str}", _delete_role),
    ("POST", "/auth/roles/{name:str}/permissions", _grant_permission),
    ("DELETE", "/auth/roles/{name:str}/permissions", _revoke_permission),
)

# --- parts -------------------------------------------------------------------------


async def _change(exchange: Exchange, change: Change) -> Answer:
    with explained(change):
        await exchange.service.users.change(change, exchange.begin())
    return _done(exchange)


async def _change_role(exchange: Exchange, change: Change, status: int = 200) -> Answer:
    """Answered with the role."""
    await _change(exchange, change)
    role = await exchange.service.users.role(_name(exchange), is_changed=True)
    return _role_answer(exchange, role, status)


def _done(exchange: Exchange) -> Answer:
    return json_answer(DoneAnswer(**exchange.common()))


def _user_answer(exchange: Exchange, user: UserView, status: int = 200) -> Answer:
    body = UserAnswer(
        **exchange.common(),
        name=user.name,
        roles=list(user.roles),
        has_password=user.has_password,
    )
    return json_answer(body, status)


def _role_answer(exchange: Exchange, role: RoleView, status: int = 200) -> Answer:
    item = _role_item(role)
    body = RoleAnswer(
        **exchange.common(),
        name=item.name,
        permissions=item.permissions,
        is_fixed=item.is_fixed,
    )
    return json_answer(body, status)


def _name(exchange: Exchange, place: int = _NAME) -> str:
    """As it was sent: a name may hold slashes, which the framework's router would take apart."""
    segments = [segment for segment in exchange.scope["raw_path"].split(b"/") if segment]
    return name_in(segments[place])


def _user_item(user: UserView) -> UserItem:
    return UserItem(name=user.name, roles=list(user.roles), has_password=user.has_password)


def _role_item(role: RoleView) -> RoleItem:
    permissions = [permission_item(permission) for permission in role.permissions]
    return RoleItem(name=role.name, permissions=permissions, is_fixed=role.is_fixed)
