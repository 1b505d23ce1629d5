"""``/leases…``: grant, keep alive, revoke, list."""

from msgspec import UNSET

from kvorum.mvcc.types import Status
from kvorum.node.locks import lease_of_request
from kvorum.node.types import LeaseView
from kvorum.rest.http.answer import Answer, json_answer, replay_headers
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.problems import refusal_of
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.keys.lease_fields import valid_lease, valid_ttl_ms
from kvorum.rest.keys.shown_value import key_text
from kvorum.rest.leases.schemas import (
    GrantAnswer,
    GrantBody,
    KeepAliveAnswer,
    LeaseAnswer,
    LeaseItem,
    LeasesAnswer,
    RevokeAnswer,
)

LEASE_KEYS_MAX = 10_000

_REFUSALS = (Status.LEASE_NOT_FOUND, Status.EXPIRED)
_GRANT_REFUSALS = (Status.CONFLICT, Status.FULL, Status.EXPIRED)


_GRANT = Shape(GrantBody, '{"ttlSeconds": number}', "id")


async def _grant(exchange: Exchange) -> Answer:
    """201; 409 if there is a lease of this id."""
    wanted = decoded(await exchange.json_body(), _GRANT)
    ttl_ms = valid_ttl_ms(wanted.ttl_seconds, "ttlSeconds")
    chosen = "" if wanted.id is UNSET else valid_lease(wanted.id, "id")
    request_id = exchange.begin()
    lease = chosen or lease_of_request(request_id)
    outcome = await exchange.service.grant_lease(request_id, lease, ttl_ms)
    if outcome.changed:  # keys, which no grant does: another kind of request had this id
        return refusal_of(outcome, exchange.context(), possible=())
    if outcome.status is not Status.SUCCESS:
        return refusal_of(outcome, exchange.context(), possible=_GRANT_REFUSALS)
    view = exchange.service.lease(lease)  # gone, if this repeats a request of long ago
    body = GrantAnswer(
        **exchange.common(),
        id=lease,
        ttl_seconds=seconds(view.ttl_ms),
        revision=outcome.revision,
    )
    location = b"/leases/" + lease.encode()
    return json_answer(body, 201, ((b"location", location), *replay_headers(outcome)))


async def _keep_alive(exchange: Exchange) -> Answer:
    """200; 404 if it has ended."""
    lease = _lease(exchange)
    request_id = exchange.begin()
    await _know_keys(exchange)
    outcome = await exchange.service.keep_alive(request_id, lease)
    if outcome.status is not Status.SUCCESS:
        return refusal_of(outcome, exchange.context(), possible=_REFUSALS)
    view = exchange.service.lease(lease)
    return json_answer(
        KeepAliveAnswer(
            **exchange.common(),
            id=lease,
            ttl_seconds=seconds(view.ttl_ms),
            remaining_seconds=seconds(view.remaining_ms),
        )
    )


async def _revoke(exchange: Exchange) -> Answer:
    """200 once it is over and its keys are deleted; 404 if it was over before."""
    lease = _lease(exchange)
    request_id = exchange.begin()
    await _know_keys(exchange)
    outcome = await exchange.service.revoke_lease(request_id, lease)
    if outcome.status is not Status.SUCCESS:
        return refusal_of(outcome, exchange.context(), possible=_REFUSALS)
    body = RevokeAnswer(**exchange.common(), revision=outcome.revision, deleted=outcome.changed)
    return json_answer(body, headers=replay_headers(outcome))


async def _find(exchange: Exchange) -> Answer:
    """One lease, with its keys if they are wanted."""
    lease, keys = _lease(exchange), exchange.query.flag("keys")
    exchange.begin()
    await exchange.service.catch_up()
    view = exchange.service.lease(lease, keys_max=LEASE_KEYS_MAX if keys else 0)
    return json_answer(
        LeaseAnswer(
            **exchange.common(),
            id=view.id,
            ttl_seconds=seconds(view.ttl_ms),
            remaining_seconds=seconds(view.remaining_ms),
            key_count=view.key_count,
            keys=[key_text(key) for key in view.keys] if keys else UNSET,
        )
    )


async def _list(exchange: Exchange) -> Answer:
    after, limit = exchange.query.page()
    exchange.begin()
    await exchange.service.catch_up()
    views = exchange.service.leases(after, limit=limit + 1)
    return json_answer(
        LeasesAnswer(
            **exchange.common(),
            leases=[_item(view) for view in views[:limit]],
            more=len(views) > limit,
        )
    )


LEASE_ROUTES: Routes = (
    ("POST", "/leases", _grant),
    ("GET", "/leases", _list),
    ("GET", "/leases/{id:str}", _find),
    ("POST", "/leases/{id:str}/keepalive", _keep_alive),
    ("DELETE", "/leases/{id:str}", _revoke),
)


def _lease(exchange: Exchange) -> str:
    return valid_lease(exchange.in_path("id"), "the id in the path")


async def _know_keys(exchange: Exchange) -> None:
    """A lease's keys decide who may renew or end it, and a node that lags misses some."""
    if exchange.service.is_bounded:
        await exchange.service.catch_up()


def seconds(milliseconds: int) -> float:
    """Whole ones as such, so that 10 does not become 10.0."""
    whole, rest = divmod(milliseconds, 1000)
    return milliseconds / 1000 if rest else whole


def _item(view: LeaseView) -> LeaseItem:
    return LeaseItem(
        id=view.id,
        ttl_seconds=seconds(view.ttl_ms),
        remaining_seconds=seconds(view.remaining_ms),
        key_count=view.key_count,
    )
