"""``/locks…`` and ``/elections…``: claims, the queues that they stand in, and who holds.

Both are the same thing told in two ways (see :mod:`kvorum.node.locks`).
"""

from collections.abc import Callable, Coroutine
from typing import Any

from msgspec import UNSET, Raw, Struct

from kvorum.errors import Conflict, Full, InvalidRequest
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import prefix_range
from kvorum.node.lock_queue import Claim
from kvorum.node.locks import Claims
from kvorum.node.service import KvService
from kvorum.rest.claims.names_in_paths import parse_name
from kvorum.rest.claims.schemas import (
    WAIT_S_MAX,
    ClaimAnswer,
    ClaimItem,
    ElectionAnswer,
    LockAnswer,
    LockBody,
    NamesAnswer,
    ProclaimBody,
    ReleaseAnswer,
)
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.asgi import Receive
from kvorum.rest.http.client_presence import while_connected
from kvorum.rest.http.json_body import Shape, body_bytes_max, checked_json, decoded
from kvorum.rest.http.quota_details import full_error
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.keys.lease_fields import keeping, valid_lease
from kvorum.rest.keys.shown_value import as_json

_CLAIM = Shape(
    LockBody,
    '{"lease": "id"} or {"ttlSeconds": number}',
    "value",
    "waitSeconds",
    "queue",
    choice=True,
)
_PROCLAIM = Shape(ProclaimBody, '{"lease": "id", "value": any JSON}')


class ClaimRequest(Struct, frozen=True):
    """``lease`` "": a new one of ``ttl_ms``."""

    lease: str
    ttl_ms: int
    value: bytes
    wait_s: float
    queue: bool


def parse_claim(body: bytes, value_bytes_max: int) -> ClaimRequest:
    """Raises ``InvalidRequest`` and ``TooLarge``, which name the field."""
    fields = decoded(body, _CLAIM)
    if (fields.lease is UNSET) == (fields.ttl_seconds is UNSET):
        raise InvalidRequest(
            "give either lease, the id of one that exists, or ttlSeconds, to be given a new one"
        )
    lease, ttl_ms = keeping(fields.lease, fields.ttl_seconds)
    if not 0 <= fields.wait_seconds <= WAIT_S_MAX:
        raise InvalidRequest(
            f"waitSeconds must be 0 to {WAIT_S_MAX}, not {fields.wait_seconds:g}; ask again with "
            "the same lease to wait on: it keeps its place"
        )
    value = b"null"
    if fields.value is not UNSET:
        value = checked_json(fields.value, "value", value_bytes_max)
    return ClaimRequest(lease, ttl_ms, value, fields.wait_seconds, fields.queue)


def parse_proclaim(body: bytes, value_bytes_max: int) -> tuple[str, bytes]:
    """Lease and value; raises as :func:`parse_claim`."""
    fields = decoded(body, _PROCLAIM)
    value = checked_json(fields.value, "value", value_bytes_max)
    return valid_lease(fields.lease, "lease"), value


class ClaimApi:
    """Answers requests for all locks, or all elections; raises what makes problems of them."""

    def __init__(self, claims: Callable[[KvService], Claims], path: str) -> None:
        """``path`` is that of their list."""
        self._claims = claims
        self._path = path

    def lock_routes(self) -> Routes:
        return (*self._common_routes(), ("GET", f"{self._path}/{{name:str}}", self._lock))

    def election_routes(self) -> Routes:
        one = f"{self._path}/{{name:str}}"
        return (
            *self._common_routes(),
            ("GET", one, self._election),
            ("PUT", one, self._proclaim),
        )

    def _common_routes(self) -> Routes:
        one = f"{self._path}/{{name:str}}"
        return (
            ("GET", self._path, self._names),
            ("POST", one, self._acquire),
            ("DELETE", one, self._release),
        )

    async def _acquire(self, exchange: Exchange) -> Answer:
        """200 with the claim's place, once it holds or when the time is over."""
        name = self._name(exchange)
        wanted = parse_claim(await self._body(exchange), exchange.options.value_bytes_max)
        self._check(exchange, name)
        request_id = exchange.begin()
        if wanted.lease:
            acquiring = self._claims(exchange.service).acquire(
                name,
                wanted.lease,
                wanted.value,
                wait_s=wanted.wait_s,
                queue=wanted.queue,
                request_id=request_id,
            )
        else:
            acquiring = self._claims(exchange.service).acquire_with_new_lease(
                name,
                wanted.ttl_ms,
                wanted.value,
                wait_s=wanted.wait_s,
                queue=wanted.queue,
                request_id=request_id,
                is_repeatable=bool(exchange.head.idempotency_keys),
            )
        try:
            claim = await _while_connected(acquiring, exchange.receive if wanted.wait_s else None)
        except Full as error:
            raise full_error(error, exchange.service.store_info()) from error
        if not (claim.is_held or wanted.queue):
            raise Conflict(
                f"{name!r} is taken; lease {claim.lease} waits for it since it asked before"
            )
        return self._claim_answer(exchange, claim)

    async def _proclaim(self, exchange: Exchange) -> Answer:
        """200; 409 unless the lease leads."""
        name = self._name(exchange)
        lease, value = parse_proclaim(await self._body(exchange), exchange.options.value_bytes_max)
        self._check(exchange, name)
        request_id = exchange.begin()
        try:
            claim = await self._claims(exchange.service).proclaim(name, lease, value, request_id)
        except Full as error:
            raise full_error(error, exchange.service.store_info()) from error
        return self._claim_answer(exchange, claim)

    async def _release(self, exchange: Exchange) -> Answer:
        """200, also if there was no claim."""
        name, lease = self._name(exchange), exchange.query.text("lease")
        if lease is None:
            raise InvalidRequest("lease is missing: whose claim ends? Add ?lease= and its id")
        valid_lease(lease, "lease")
        released = await self._claims(exchange.service).release(name, lease, exchange.begin())
        return json_answer(ReleaseAnswer(**exchange.common(), released=released))

    async def _lock(self, exchange: Exchange) -> Answer:
        """Its holder, and those who wait."""
        claims, more = await self._queue(exchange)
        return json_answer(
            LockAnswer(
                **exchange.common(),
                name=self._name(exchange),
                holder=claims[0] if claims else None,
                queue=claims[1:],
                more=more,
            )
        )

    async def _election(self, exchange: Exchange) -> Answer:
        """Its leader, and the other candidates."""
        claims, more = await self._queue(exchange)
        return json_answer(
            ElectionAnswer(
                **exchange.common(),
                name=self._name(exchange),
                leader=claims[0] if claims else None,
                queue=claims[1:],
                more=more,
            )
        )

    async def _queue(self, exchange: Exchange) -> tuple[list[ClaimItem], bool]:
        """Who holds, up to ``limit`` of those who wait, and whether there are more."""
        name, limit = self._name(exchange), exchange.query.limit()
        exchange.begin()
        claims = await self._claims(exchange.service).queue(name, limit + 2)
        return [claim_item(claim) for claim in claims[: limit + 1]], len(claims) > limit + 1

    async def _names(self, exchange: Exchange) -> Answer:
        """A page of names that somebody claims."""
        after, limit = exchange.query.page()
        exchange.begin()
        names = await self._claims(exchange.service).names(after, limit=limit + 1)
        return json_answer(
            NamesAnswer(
                **exchange.common(),
                names=list(names[:limit]),
                more=len(names) > limit,
            )
        )

    def _check(self, exchange: Exchange, name: str) -> None:
        """Refuses whoever may not stand in this queue, before it is looked at."""
        queue = prefix_range(self._claims(exchange.service).stem(name))
        exchange.service.checked((Access.READ, queue), (Access.WRITE, queue))

    def _name(self, exchange: Exchange) -> str:
        return parse_name(exchange.scope["raw_path"], self._path.encode() + b"/")

    async def _body(self, exchange: Exchange) -> bytes:
        return await exchange.json_body(body_bytes_max(1, exchange.options.value_bytes_max))

    def _claim_answer(self, exchange: Exchange, claim: Claim) -> Answer:
        return json_answer(
            ClaimAnswer(
                **exchange.common(),
                name=claim.name,
                held=claim.is_held,
                lease=claim.lease,
                token=claim.token,
                position=claim.position,
                value=_shown(claim.value),
            )
        )


async def _while_connected(acquiring: Coroutine[Any, Any, Claim], receive: Receive | None) -> Claim:
    """Its result; cancelled if ``receive`` is given and tells that the client has left."""
    if receive is None:
        return await acquiring
    async with while_connected(receive):
        return await acquiring
    raise InvalidRequest("the client left before its claim held")


def claim_item(claim: Claim) -> ClaimItem:
    return ClaimItem(
        lease=claim.lease,
        token=claim.token,
        position=claim.position,
        value=_shown(claim.value),
    )


def _shown(value: bytes) -> Raw:
    """Null for bytes that are not JSON: a claim is a key, and can be put as one with any value."""
    shown = as_json(value)
    return Raw(b"null") if shown is None else shown
