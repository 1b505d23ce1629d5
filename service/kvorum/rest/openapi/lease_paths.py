"""``/leases…`` in the document."""

from msgspec.structs import replace

from kvorum.errors import Full
from kvorum.mvcc.types import LEASES_FULL_MESSAGE
from kvorum.rest.http.problems import KINDS
from kvorum.rest.leases.schemas import (
    GrantAnswer,
    GrantBody,
    KeepAliveAnswer,
    LeaseAnswer,
    LeasesAnswer,
    RevokeAnswer,
)
from kvorum.rest.openapi.building_blocks import (
    COMMON,
    JsonObject,
    Refusal,
    json_answer,
    json_body,
    operation,
)
from kvorum.rest.openapi.refusals import (
    EXPIRED,
    NO_LEASE,
    UNAVAILABLE,
    UNFINISHED,
    WRONG_LIMIT,
    conflict,
    invalid,
    of_body,
)

_ONE = "/leases/worker-7"
_LEASE = {"id": "worker-7", "ttlSeconds": 10, "remainingSeconds": 7.5}
_WRONG_ID = invalid(
    "the id in the path 'a b' is no id of a lease: 1 to 64 letters, digits, dots, underscores or "
    "dashes"
)


def lease_paths() -> JsonObject:
    """The path items in the order they are shown."""
    return {
        "/leases": {"get": _list(), "post": _grant()},
        "/leases/{id}": {"get": _find(), "delete": _revoke()},
        "/leases/{id}/keepalive": {"post": _keep_alive()},
    }


def _grant() -> JsonObject:
    example = COMMON | {"id": "worker-7", "ttlSeconds": 10, "revision": 42}
    ended = "It repeats a request (Idempotency-Key) whose lease has ended."
    return operation(
        "leases",
        "grantLease",
        "Grant a lease",
        "Keys that are put with it are deleted when it ends: `ttlSeconds` after it was granted or "
        "kept alive, in the cluster's own time, or when it is revoked.",
        {"201": json_answer(GrantAnswer, "Granted.", example, {"Location": "LeaseLocation"})},
        refusals=(
            *of_body("ttlSeconds must be 1 to 31536000 seconds, not 0.5"),
            replace(NO_LEASE, description=ended),
            conflict("There is a lease of this id.", "there is a lease of this id"),
            *UNFINISHED,
            Refusal(KINDS[Full], "There are as many leases as there may be.", LEASES_FULL_MESSAGE),
        ),
        path="/leases",
        is_replayed=True,
        parameters=("IdempotencyKey",),
        body=json_body(GrantBody, {"ttlSeconds": 10, "id": "worker-7"}),
    )


def _list() -> JsonObject:
    example = COMMON | {"leases": [_LEASE | {"keyCount": 3}], "more": False}
    return operation(
        "leases",
        "listLeases",
        "All leases, page by page",
        "Ordered by id; go on behind the last one here with `after`. Linearizable.",
        {"200": json_answer(LeasesAnswer, "One page.", example)},
        refusals=(WRONG_LIMIT, *UNAVAILABLE),
        path="/leases",
        parameters=("LeaseAfter", "ListLimit", "IdempotencyKey"),
    )


def _find() -> JsonObject:
    example = COMMON | _LEASE | {"keyCount": 1, "keys": ["services/web/7"]}
    return operation(
        "leases",
        "findLease",
        "One lease",
        "How long it still lives, and the keys that end with it. Linearizable.",
        {"200": json_answer(LeaseAnswer, "It lives.", example)},
        refusals=(_WRONG_ID, NO_LEASE, *UNAVAILABLE),
        path=_ONE,
        parameters=("LeaseInPath", "KeysOfLease", "IdempotencyKey"),
    )


def _keep_alive() -> JsonObject:
    example = COMMON | _LEASE | {"remainingSeconds": 10}
    return operation(
        "leases",
        "keepLeaseAlive",
        "Keep a lease alive",
        "Its time to live begins anew. Once it has ended, it cannot be revived.",
        {"200": json_answer(KeepAliveAnswer, "It lives on.", example)},
        refusals=(_WRONG_ID, NO_LEASE, EXPIRED, *UNFINISHED),
        path=f"{_ONE}/keepalive",
        is_replayed=True,
        parameters=("LeaseInPath", "IdempotencyKey"),
    )


def _revoke() -> JsonObject:
    return operation(
        "leases",
        "revokeLease",
        "End a lease",
        "At once; its keys are deleted, all at one revision. If there are more than 10,000, these "
        "are the first ones; the others can be read a little longer, and go at later revisions.",
        {"200": json_answer(RevokeAnswer, "Ended.", COMMON | {"revision": 43, "deleted": 3})},
        refusals=(_WRONG_ID, NO_LEASE, EXPIRED, *UNFINISHED),
        path=_ONE,
        is_replayed=True,
        parameters=("LeaseInPath", "IdempotencyKey"),
    )
