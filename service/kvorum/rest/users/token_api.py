"""``/auth/tokens``: what programs sign in with, and what logins are."""

from msgspec import UNSET, UnsetType

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import RevokeAllTokens, RevokeTokens
from kvorum.node.auth.admin import NewToken, TokenView, in_turns
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.users.refusals import without_user
from kvorum.rest.users.schemas import (
    EndedAnswer,
    NewTokenAnswer,
    RotateBody,
    TokenBody,
    TokenItem,
    TokensAnswer,
)

LASTS_S_MAX = 100 * 366 * 86_400

_TOKEN = Shape(TokenBody, '{"name": string}', "user", "lastsSeconds")
_ROTATE = Shape(RotateBody, "{}", "overlapSeconds", "lastsSeconds")


async def _list(exchange: Exchange) -> Answer:
    user = exchange.query.text("user") or ""
    exchange.begin()
    tokens = await in_turns(_item, await exchange.service.users.tokens(user))
    return json_answer(TokensAnswer(**exchange.common(), tokens=list(tokens)))


async def _create(exchange: Exchange) -> Answer:
    """201 with its secret; 409 if the user has one of this name, or it was told before."""
    wanted = decoded(await exchange.json_body(), _TOKEN)
    lasts_ms = _milliseconds(wanted.lasts_seconds, "lastsSeconds")
    request_id = exchange.begin()
    if not wanted.name:
        raise InvalidRequest("name is empty; say what the token is for")
    user = await _named(exchange, wanted.user)
    with without_user():
        token = await exchange.service.users.create_token(
            user, wanted.name, lasts_ms=lasts_ms, request_id=request_id
        )
    return _new(exchange, token, 201)


async def _rotate(exchange: Exchange) -> Answer:
    """200 with a new secret; 409 if that was told before."""
    body = await exchange.json_body()
    wanted = decoded(body, _ROTATE) if body else RotateBody()
    request_id = exchange.begin()
    token = await exchange.service.users.rotate_token(
        exchange.in_path("id"),
        overlap_ms=_milliseconds(wanted.overlap_seconds, "overlapSeconds"),
        lasts_ms=_milliseconds(wanted.lasts_seconds, "lastsSeconds"),
        request_id=request_id,
    )
    return _new(exchange, token, 200)


async def _revoke(exchange: Exchange) -> Answer:
    """200, also if it had ended before: ``ended`` tells."""
    token_id = exchange.in_path("id")
    return await _end(exchange, RevokeTokens((token_id,)))


async def _revoke_all(exchange: Exchange) -> Answer:
    """Of one user, or with ``all`` of everybody."""
    user, everybody = exchange.query.text("user") or "", exchange.query.flag("all")
    if bool(user) is everybody:
        raise InvalidRequest("say whose tokens end: user=NAME, or all=true for everybody's")
    return await _end(exchange, RevokeAllTokens(user))


async def _end(exchange: Exchange, change: RevokeTokens | RevokeAllTokens) -> Answer:
    """They are counted beforehand; of a request that was carried out before, none is left."""
    users = exchange.service.users
    request_id = exchange.begin()
    users.check(change)
    ended: int | UnsetType = await users.count_ending(change)
    if exchange.service.find_command(request_id) is not None:
        ended = UNSET
    await users.change(change, request_id)
    return json_answer(EndedAnswer(**exchange.common(), ended=ended))


def _new(exchange: Exchange, token: NewToken, status: int) -> Answer:
    body = NewTokenAnswer(
        **exchange.common(),
        id=token.id,
        token=token.text,
        ends_in_seconds=UNSET if token.ends_in_ms is None else token.ends_in_ms / 1000,
    )
    return json_answer(body, status)


TOKEN_ROUTES: Routes = (
    ("GET", "/auth/tokens", _list),
    ("POST", "/auth/tokens", _create),
    ("DELETE", "/auth/tokens", _revoke_all),
    ("DELETE", "/auth/tokens/{id:str}", _revoke),
    ("POST", "/auth/tokens/{id:str}/rotate", _rotate),
)


async def _named(exchange: Exchange, user: str | UnsetType) -> str:
    if user is not UNSET:
        return user
    own = await exchange.service.users.own()
    if own is None:
        raise InvalidRequest("user is missing: whose token is it?")
    return own.name


def _milliseconds(seconds: int, name: str) -> int:
    if not 0 <= seconds <= LASTS_S_MAX:
        raise InvalidRequest(f"{name} must be 0 to {LASTS_S_MAX}, not {seconds}")
    return seconds * 1000


def _item(token: TokenView) -> TokenItem:
    return TokenItem(
        id=token.id,
        user=token.user,
        name=token.name,
        is_login=token.is_login,
        age_seconds=token.age_ms / 1000,
        ends_in_seconds=UNSET if token.ends_in_ms is None else token.ends_in_ms / 1000,
        unused_seconds=UNSET if token.unused_ms is None else token.unused_ms / 1000,
        has_two_secrets=token.has_two_secrets,
    )
