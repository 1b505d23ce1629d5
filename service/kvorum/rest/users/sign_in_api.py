"""``/auth/login``, ``/auth/logout``, ``/auth/me`` and ``/auth/mode``."""

from typing import Final

from msgspec import UNSET, UnsetType

from kvorum.errors import InvalidRequest, Unauthenticated
from kvorum.mvcc.auth import ROOT
from kvorum.mvcc.commands import Access, Mode, Permission, SetMode
from kvorum.mvcc.types import EVERYTHING
from kvorum.node.auth.tracking import Seen
from kvorum.node.service import KvService
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.login_cookie import new_cookie
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.users.new_password import PASSWORD, set_password
from kvorum.rest.users.permission_forms import permission_item
from kvorum.rest.users.schemas import (
    DoneAnswer,
    LoginAnswer,
    LoginBody,
    MeAnswer,
    ModeAnswer,
    ModeBody,
    ModeName,
    VisitorItem,
)

_LOGIN = Shape(LoginBody, '{"user": string, "password": string}', "name", "cookie")
_MODE = Shape(ModeBody, '{"mode": "off", "optional" or "on"}', "mode", "password", choice=True)
_MODES: Final[dict[ModeName, Mode]] = {
    "off": Mode.OFF,
    "optional": Mode.OPTIONAL,
    "on": Mode.ON,
}
_MODE_NAMES: Final = {mode: name for name, mode in _MODES.items()}
_ALL: Final = Permission(Access.BOTH, EVERYTHING)


async def _login(exchange: Exchange) -> Answer:
    """200 with a token, in the body or as a cookie; 401 if the password is wrong."""
    wanted = decoded(await exchange.json_body(), _LOGIN)
    address = exchange.caller.address
    token = await exchange.guard.login(
        wanted.user, wanted.password, name=wanted.name, address=address
    )
    if not wanted.cookie:
        return json_answer(LoginAnswer(user=wanted.user, id=token.id, token=token.text))
    cookie = new_cookie(exchange.scope, exchange.guard.cluster_id, token.text)
    body = LoginAnswer(user=wanted.user, id=token.id)
    return json_answer(body, headers=((b"set-cookie", cookie),))


async def _logout(exchange: Exchange) -> Answer:
    """200 once the request's own token has ended; 409 if it came without one."""
    exchange.begin()
    await exchange.guard.logout(exchange.caller)
    body = DoneAnswer(**exchange.common())
    ended = new_cookie(exchange.scope, exchange.guard.cluster_id, "")
    return json_answer(body, headers=((b"set-cookie", ended),))


async def _me(exchange: Exchange) -> Answer:
    users = exchange.service.users
    status, own = await users.status(), await users.own()
    permissions = [_ALL]
    if own is not None and ROOT not in own.roles and status.mode is not Mode.OFF:
        roles = [await users.role(name) for name in own.roles]
        permissions = [permission for role in roles for permission in role.permissions]
    return json_answer(
        MeAnswer(
            **exchange.leading(),
            mode=_MODE_NAMES[status.mode],
            user=UNSET if own is None else own.name,
            roles=[] if own is None else list(own.roles),
            permissions=[permission_item(permission) for permission in permissions],
        )
    )


async def _set_password(exchange: Exchange) -> Answer:
    """200; whoever asked has to sign in again."""
    wanted = decoded(await exchange.json_body(), PASSWORD)
    exchange.begin()
    own = await exchange.service.users.own()
    if own is None:
        raise InvalidRequest("this request came from no user; name one: PATCH /auth/users/{name}")
    await set_password(exchange, own.name, wanted)
    return json_answer(DoneAnswer(**exchange.common()))


async def _mode(exchange: Exchange) -> Answer:
    users = exchange.service.users
    status, count = await users.status(), len(await users.users())
    return json_answer(
        ModeAnswer(
            **exchange.leading(),
            mode=_MODE_NAMES[status.mode],
            users=count,
            has_open_peers=exchange.options.has_open_peers,
            visitors=[_visitor(each) for each in exchange.guard.visitors.seen()],
        )
    )


async def _set_mode(exchange: Exchange) -> Answer:
    """200 once it counts on every node; 409 if there is no ``root`` who could change it."""
    wanted = decoded(await exchange.json_body(), _MODE)
    mode = _MODES[wanted.mode]
    request_id = exchange.begin()
    users = exchange.service.users
    users.check(SetMode(mode))
    if mode is Mode.ON:
        root = await _root(exchange, wanted.password)
        users = root.users if await users.own() is None else users
    await users.change(SetMode(mode), request_id)
    return json_answer(DoneAnswer(**exchange.common()))


async def _root(exchange: Exchange, password: str | UnsetType) -> KvService:
    """By the password, or nobody might be able to switch it off again."""
    if password is UNSET:
        raise InvalidRequest("password is missing: that of root, who will be needed then")
    try:
        return await exchange.guard.by_password(ROOT, password, exchange.caller.address)
    except Unauthenticated as error:
        raise InvalidRequest("this is not the password of root; nothing was changed") from error


SIGN_IN_ROUTES: Routes = (
    ("POST", "/auth/login", _login),
    ("POST", "/auth/logout", _logout),
    ("GET", "/auth/me", _me),
    ("PUT", "/auth/me/password", _set_password),
    ("GET", "/auth/mode", _mode),
    ("PUT", "/auth/mode", _set_mode),
)


def _visitor(seen: Seen) -> VisitorItem:
    return VisitorItem(
        user=seen.visitor.user or UNSET,
        address=seen.visitor.address,
        reason=seen.visitor.reason,
        requests=seen.requests,
        last_seen_seconds=round(seen.age_s, 1),
    )
