"""Every REST and etcd operation, in the order in which they are sent.

An operation builds its requests from a number: 0 for the lone one, and from 1 for the burst. Those
that destroy much of the state come last.
"""

from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from itertools import batched
from typing import Any, NamedTuple

from google.protobuf.json_format import MessageToDict

from bench.stalls.state import LARGE_LEASE, PASSWORD, ROOT_TOKEN_ID, Sizes, key, token, token_id
from kvorum.etcd.api import METHODS
from kvorum.etcd.convert import lease_id
from kvorum.etcd.gateway import ROUTES
from kvorum.node.options import TXN_OPS_MAX
from kvorum.schemas.checks import CHECK_OPERATIONS_MAX
from kvorum.schemas.quotas import CHECKED_WRITES_MAX

FEW = 3
"""The burst of an operation that takes seconds, or that hashes a password."""
SOME = 100
"""The burst of an operation that has a large response, or that uses up a small limit."""
LAST_REVISION = "LAST_REVISION"
"""Stands in a request's target for the store's revision."""
REJECTED = ("400", "404", "409", "NOT_FOUND", "FAILED_PRECONDITION", "INVALID_ARGUMENT")


class Rest(NamedTuple):
    method: str
    target: str
    body: object = None
    authorization: str = f"Bearer {token(ROOT_TOKEN_ID)}"
    port: str = "REST_ADDRESS"


type Fields = Mapping[str, Any]
"""The fields of a gRPC request."""


class Operation(NamedTuple):
    """``name`` is an OpenAPI operation ID or an etcd method, and may be followed by a remark.

    ``errors`` are the HTTP or gRPC statuses that are expected besides success. ``waiting`` is
    another operation and a number of its requests, which stay open while this one is measured.
    Opening and abandoning them is measured too. With ``is_collected``, a full garbage collection
    is forced afterwards, and measured separately.
    """

    name: str
    request: Callable[[int], Rest | Fields]
    burst_max: int | None = None
    errors: tuple[str, ...] = ()
    is_endless: bool = False
    waiting: tuple[Operation, int] | None = None
    is_collected: bool = False

    @property
    def id(self) -> str:
        return self.name.partition(" ")[0]


def operations(sizes: Sizes, peer: str) -> list[Operation]:
    """Return all operations. ``peer`` is the address of the member that some of them add."""
    return [
        *_rest_keys(),
        *_etcd_keys(),
        *_leases(sizes),
        *_rest_queues(sizes, "Lock"),
        *_rest_queues(sizes, "Election"),
        *_etcd_queues(sizes),
        *_open_requests(sizes),
        *_tokens(sizes),
        *_rest_users(),
        *_etcd_users(),
        *_gateway(),
        *_cluster(peer),
        *_destructive(sizes),
    ]


def _fixed(
    name: str, request: Rest | Fields, burst_max: int | None = None, **options: Any
) -> Operation:
    return Operation(name, lambda _: request, burst_max, **options)


def _get(name: str, target: str, burst_max: int | None = None, **options: Any) -> Operation:
    return _fixed(name, Rest("GET", target), burst_max, **options)


def _basic(user: str) -> str:
    return "Basic " + b64encode(f"{user}:{PASSWORD}".encode()).decode()


def _rest_keys() -> Iterator[Operation]:
    def puts(n: int) -> list[object]:
        return [{"put": {"key": f"batch/{n}/{at}", "value": 1}} for at in range(512)]

    swap = {"oldValue": 2, "newValue": 3}
    compare = [{"prefix": "keys/000", "target": "version", "op": ">", "value": 0}]
    yield Operation("batch", lambda n: Rest("POST", "/batch", {"operations": puts(n)}), SOME)
    yield _get("clusterLog (of batches)", "/cluster/log?limit=1000", FEW)
    yield Operation("getKey", lambda n: Rest("GET", f"/key/{key(n)}"))
    yield Operation("putKey", lambda n: Rest("POST", f"/key/new/{n}", {"value": 1}))
    yield Operation("putKeyAgain", lambda n: Rest("PUT", f"/key/{key(n)}", {"value": 2}))
    yield Operation("compareAndSetKey", lambda n: Rest("PATCH", f"/key/{key(n)}", swap))
    yield Operation("incrementKey", lambda n: Rest("POST", f"/increment/{key(n)}"))
    yield Operation("deleteKey", lambda n: Rest("DELETE", f"/key/new/{n}"))
    yield _get("listKeys", "/keys?prefix=keys/&limit=10000", SOME)
    yield _get("listKeys (count)", "/keys?prefix=keys/&countOnly=true")
    yield _get("listKeys (search)", "/keys?prefix=keys/&contains=absent", SOME)
    yield Operation("keyHistory", lambda n: Rest("GET", f"/history?key={key(n)}"))
    yield _get("listChanges", "/history/changes?prefix=keys/&limit=1000", SOME)
    yield _get("listChangesets", "/history/changesets?prefix=keys/&limit=1000", SOME)
    # The revisions of this cluster are not known here. ``bench.scale.retention`` reads full pages.
    yield _get("listPastKeys (compacted)", "/history/keys?revision=1", SOME, errors=("410",))
    yield _fixed("setRetention", Rest("PUT", "/retention?prefix=batch/", {"bytesMax": 16 << 20}))
    yield _get("listRetention", "/retention")
    yield _fixed("setQuota", Rest("PUT", "/quotas?prefix=batch/", {"bytesMax": 1 << 40}))
    yield _get("listQuotas", "/quotas")
    planned = [
        {"key": f"batch/{number}", "valueBytes": 100} for number in range(CHECKED_WRITES_MAX)
    ]
    body = {
        "transactions": [list(writes) for writes in batched(planned, TXN_OPS_MAX, strict=False)]
    }
    yield _fixed("checkRoom", Rest("POST", "/quotas/check", body), FEW)
    yield _fixed("removeQuota", Rest("DELETE", "/quotas?prefix=batch/"), errors=("404",))
    yield _get("listVerdicts", "/verdicts?prefix=keys/")
    # No mirror runs, so these two measure only the node's own work.
    checked = [{"put": {"key": f"checked/{at}", "value": 1}} for at in range(CHECK_OPERATIONS_MAX)]
    yield _fixed("checkChange", Rest("POST", "/checks", {"operations": checked}), FEW)
    yield _get("listMirrors", "/mirrors?prefix=keys/")
    yield _get("keyUsage", "/usage?prefix=keys/", 1)
    yield Operation(
        "txn", lambda n: Rest("POST", "/txn", {"compare": compare, "then": puts(n)}), SOME
    )
    yield Operation("deleteKeys", lambda n: Rest("DELETE", f"/keys?prefix=batch/{n}/"), SOME)
    yield _get("watchKeys", "/watch?prefix=keys/", is_endless=True)
    yield _get("findCommand", "/command/absent", errors=("404",))
    yield _get("changes", "/changes", FEW)
    yield _get("snapshot", "/snapshot", 0)
    yield _fixed("forgetKey", Rest("POST", "/retention/forget?key=batch/0/0"))
    yield _fixed("removeRetention", Rest("DELETE", "/retention?prefix=batch/"), errors=("404",))
    yield _fixed("compact", Rest("POST", "/compact", {"keepRevisions": 1}), errors=("410",))


def _etcd_keys() -> Iterator[Operation]:
    def puts(n: int) -> list[Fields]:
        return [{"request_put": {"key": b"txn/%d/%d" % (n, at)}} for at in range(128)]

    every = {"key": b"keys/", "range_end": b"keys0"}
    yield Operation("Put", lambda n: {"key": key(n).encode(), "value": b"1"})
    yield Operation("Range", lambda n: {"key": key(n).encode()})
    yield _fixed("Range (page)", every | {"limit": 500}, SOME)
    yield _fixed("Range (all)", every, 0)
    yield _fixed("Range (sorted)", every | {"limit": 1, "sort_order": 2, "sort_target": 3}, 0)
    yield _fixed("RangeStream", every, 0)
    yield Operation("Txn", lambda n: {"success": puts(n)}, SOME)
    yield Operation(
        "DeleteRange", lambda n: {"key": b"txn/%d/" % n, "range_end": b"txn/%d0" % n}, SOME
    )
    yield _fixed("Watch", {"create_request": every}, is_endless=True)
    yield _fixed("Compact", {"revision": 1}, errors=("OUT_OF_RANGE",))
    yield _fixed("Hash", {}, 1)
    yield _fixed("HashKV", {}, 1)
    yield _fixed("Defragment", {})
    yield _fixed("Snapshot", {}, 0)


def _leases(sizes: Sizes) -> Iterator[Operation]:
    def new(n: int) -> int:
        return sizes.leases + 1 + n

    def path(n: int) -> str:
        return f"/leases/{lease_id(new(n))}"

    def puts_with_ttl(n: int) -> Rest:
        puts = ({"key": f"ttl/{n}/{at}", "value": 1, "ttlSeconds": 86_400} for at in range(400))
        return Rest("POST", "/batch", {"operations": [{"put": put} for put in puts]})

    yield Operation(
        "grantLease",
        lambda n: Rest("POST", "/leases", {"ttlSeconds": 3600, "id": lease_id(new(n))}),
    )
    yield Operation("findLease", lambda n: Rest("GET", path(n)))
    yield _get("findLease (large)", f"/leases/{lease_id(LARGE_LEASE)}?keys=true", SOME)
    yield Operation("keepLeaseAlive", lambda n: Rest("POST", f"{path(n)}/keepalive"))
    yield _get("listLeases", "/leases?limit=1000", SOME)
    yield Operation("revokeLease", lambda n: Rest("DELETE", path(n)))
    yield Operation("LeaseGrant", lambda n: {"TTL": 3600, "ID": new(n)})
    yield Operation("LeaseTimeToLive", lambda n: {"ID": new(n)})
    yield _fixed("LeaseTimeToLive (large)", {"ID": LARGE_LEASE, "keys": True}, FEW)
    yield Operation("LeaseKeepAlive", lambda n: {"ID": new(n)}, is_endless=True)
    yield _fixed("LeaseLeases", {}, 1)
    yield Operation("LeaseRevoke", lambda n: {"ID": new(n)})
    # Each key has a lease. Those that a node has loaded at its start are exempt from collections.
    yield Operation("batch (keys with a TTL)", puts_with_ttl, is_collected=True)


def _rest_queues(sizes: Sizes, kind: str) -> Iterator[Operation]:
    """Join a crowded queue and leave it again."""

    def lease(n: int) -> str:
        return lease_id(sizes.waiters + 1 + n)

    root = f"/{kind.lower()}s"
    path = f"{root}/crowded"
    join, leave = ("acquireLock", "releaseLock") if kind == "Lock" else ("campaign", "resign")
    waiting = {"value": 1, "waitSeconds": 0, "queue": True}
    yield Operation(
        join, lambda n: Rest("POST", path, waiting | {"lease": lease(n)}), errors=("409",)
    )
    yield _get(f"find{kind}", path)
    yield _get(f"list{kind}s", root)
    if kind == "Election":
        yield _get("observeElection", f"{path}/observe", is_endless=True)
        yield Operation("proclaim", lambda n: Rest("PUT", path, {"lease": lease_id(1), "value": n}))
    else:
        yield _get("listHolders", "/holders")
        ended = f"/holders?kind=lock&name=crowded&lease={lease_id(1)}&token=1"
        yield Operation("releaseHolder", lambda _: Rest("DELETE", ended), errors=("409",))
    yield Operation(leave, lambda n: Rest("DELETE", f"{path}?lease={lease(n)}"))


def _etcd_queues(sizes: Sizes) -> Iterator[Operation]:
    """Take free locks and elections, because a call for a crowded one would not return."""

    def lease(n: int) -> int:
        return sizes.waiters + 1 + n

    def leader(n: int) -> Fields:
        return {"name": b"e%d" % n, "key": b"e%d/%x" % (n, lease(n)), "lease": lease(n), "rev": 1}

    yield Operation("Lock", lambda n: {"name": b"l%d" % n, "lease": lease(n)})
    yield _fixed("Lock (crowded)", {"name": b"crowded", "lease": 1})
    yield Operation("Unlock", lambda n: {"key": b"l%d/%x" % (n, lease(n))})
    yield Operation("Campaign", lambda n: {"name": b"e%d" % n, "lease": lease(n)})
    yield _fixed("Leader", {"name": b"crowded"})
    yield _fixed("Observe", {"name": b"crowded"}, is_endless=True)
    # The leader's revision is not known in advance, so their comparisons fail.
    yield Operation("Proclaim", lambda n: {"leader": leader(n)}, errors=("UNKNOWN",))
    yield Operation("Resign", lambda n: {"leader": leader(n)})


def _etcd_waiters(sizes: Sizes) -> tuple[Operation, int]:
    """Return an open request for each waiter of the crowded etcd lock."""
    return Operation("Lock", lambda n: {"name": b"crowded", "lease": n}), sizes.waiters


def _open_requests(sizes: Sizes) -> Iterator[Operation]:
    """Wake many open requests at once."""

    def wait(n: int) -> Rest:
        return Rest("POST", "/locks/crowded", {"lease": lease_id(n), "waitSeconds": 60})

    def release(n: int) -> Rest:
        return Rest("DELETE", f"/locks/crowded?lease={lease_id(n + 1)}")

    def proclaim(n: int) -> Rest:
        return Rest("PUT", "/elections/crowded", {"lease": lease_id(1), "value": -n})

    def put(n: int) -> Rest:
        return Rest("PUT", "/key/watched", {"value": n})

    def open_burst(operation: Operation) -> tuple[Operation, int]:
        return operation, sizes.burst

    rest_waiters = open_burst(Operation("acquireLock", wait))
    rest_observers = open_burst(_get("observeElection", "/elections/crowded/observe"))
    rest_watchers = open_burst(_get("watchKeys", "/watch?prefix=watched"))
    observers = open_burst(_fixed("Observe", {"name": b"crowded"}))
    watchers = open_burst(_fixed("Watch", {"create_request": {"key": b"watched"}}))
    leader_key = {"key": b"crowded/1", "ignore_lease": True}
    yield Operation("releaseLock (awaited)", release, waiting=rest_waiters)
    yield Operation("proclaim (observed)", proclaim, SOME, waiting=rest_observers)
    yield Operation("putKeyAgain (watched)", put, SOME, waiting=rest_watchers)
    yield Operation(
        "Put (observed)", lambda n: leader_key | {"value": b"%d" % n}, SOME, waiting=observers
    )
    yield _fixed("Put (watched)", {"key": b"watched"}, SOME, waiting=watchers)
    yield _fixed("Unlock (awaited)", {"key": b"crowded/2"}, 0, waiting=_etcd_waiters(sizes))


def _gateway() -> Iterator[Operation]:
    def json(name: str, fields: Fields, burst_max: int | None = None, **options: Any) -> Operation:
        method = name.partition(" ")[0]
        path = next(path for path, routed in ROUTES.items() if routed == method)
        body = MessageToDict(METHODS[method].request(**fields))
        request = Rest("POST", path, body, port="ETCD_ADDRESS")
        return _fixed(f"{name} (JSON)", request, burst_max, **options)

    every = {"key": b"keys/", "range_end": b"keys0"}
    puts = [{"request_put": {"key": b"json/%d" % at}} for at in range(128)]
    yield json("Put", {"key": b"json/0"})
    yield json("Range", {"key": b"json/0"})
    yield json("Range (page)", every | {"limit": 500}, SOME)
    yield json("Range (all)", every, 0)
    yield json("Txn", {"success": puts}, SOME)
    yield json("Watch", {"create_request": every}, is_endless=True)
    yield json("Observe", {"name": b"crowded"}, is_endless=True)
    yield json("LeaseTimeToLive (large)", {"ID": LARGE_LEASE, "keys": True}, FEW)
    yield json("UserList", {}, SOME)
    yield json("RoleGet", {"role": "role0"}, SOME)


def _tokens(sizes: Sizes) -> Iterator[Operation]:
    def create(n: int) -> Rest:
        body = {"name": "new", "user": f"user{sizes.users - 1 - n}"}
        return Rest("POST", "/auth/tokens", body, _basic("root"))

    def rotate(n: int) -> Rest:
        return Rest("POST", f"/auth/tokens/{token_id(n)}/rotate", {}, _basic("root"))

    def log_out(n: int) -> Rest:
        return Rest("POST", "/auth/logout", None, f"Bearer {token(token_id(sizes.tokens - 1 - n))}")

    yield _fixed("login", Rest("POST", "/auth/login", {"user": "app", "password": PASSWORD}))
    yield _fixed("Authenticate", {"name": "app", "password": PASSWORD})
    yield _fixed("setLoginCookie", Rest("POST", "/auth/cookie"))
    yield _get("whoAmI", "/auth/me")
    yield _get("listTokens", "/auth/tokens", FEW)
    yield _get("listTokens (user)", "/auth/tokens?user=app", SOME)
    yield Operation("createToken", create)
    yield Operation("rotateToken", rotate)
    yield Operation("revokeToken", lambda n: Rest("DELETE", f"/auth/tokens/{token_id(n)}"))
    yield Operation("logout", log_out, errors=("409",))  # A restored store has only API tokens.


def _rest_users() -> Iterator[Operation]:
    def on(method: str, path: str, body: object = None) -> Callable[[int], Rest]:
        return lambda n: Rest(method, "/auth/" + path.format(n=n), body)

    def set_own(n: int) -> Rest:
        return Rest("PUT", "/auth/me/password", password, _basic(f"user{n}"))

    password, permission = {"password": PASSWORD}, {"prefix": "q/", "access": "read"}
    yield _get("usersMode", "/auth/mode")
    yield _fixed("setUsersMode", Rest("PUT", "/auth/mode", password | {"mode": "on"}))
    yield Operation("addUser", on("PUT", "users/new{n}", {}))
    yield Operation("findUser", on("GET", "users/new{n}"))
    yield _get("listUsers", "/auth/users", SOME)
    yield Operation("grantRole", on("PUT", "users/new{n}/roles/role0"))
    yield Operation("revokeRole", on("DELETE", "users/new{n}/roles/role0"))
    yield Operation("setPassword", on("PATCH", "users/new{n}", password), FEW)
    yield Operation("setOwnPassword", set_own, FEW)
    yield Operation("deleteUser", on("DELETE", "users/new{n}"))
    yield Operation("addRole", on("PUT", "roles/new{n}"), SOME)
    yield _get("findRole", "/auth/roles/role0", SOME)
    yield _get("listRoles", "/auth/roles", FEW)
    yield Operation("grantPermission", on("POST", "roles/role0/permissions", permission))
    yield Operation(
        "revokePermission", on("DELETE", "roles/role0/permissions?prefix=q/"), errors=("404", "409")
    )
    yield Operation("deleteRole", on("DELETE", "roles/new{n}"), SOME)


def _etcd_users() -> Iterator[Operation]:
    permission = {"key": b"q"}
    yield _fixed("AuthStatus", {})
    yield Operation("UserAdd", lambda n: {"name": f"new{n}", "options": {"no_password": True}})
    yield Operation("UserGet", lambda n: {"name": f"new{n}"})
    yield _fixed("UserList", {}, SOME)
    yield Operation("UserGrantRole", lambda n: {"user": f"new{n}", "role": "role0"})
    yield Operation("UserRevokeRole", lambda n: {"name": f"new{n}", "role": "role0"})
    yield Operation("UserChangePassword", lambda n: {"name": f"new{n}", "password": PASSWORD}, FEW)
    yield Operation("UserDelete", lambda n: {"name": f"new{n}"})
    yield Operation("RoleAdd", lambda n: {"name": f"new{n}"}, SOME)
    yield _fixed("RoleGet", {"role": "role0"}, SOME)
    yield _fixed("RoleList", {}, SOME)
    yield _fixed("RoleGrantPermission", {"name": "role0", "perm": permission})
    yield _fixed(
        "RoleRevokePermission", {"role": "role0"} | permission, errors=("FAILED_PRECONDITION",)
    )
    yield Operation("RoleDelete", lambda n: {"role": f"new{n}"}, SOME)


def _cluster(peer: str) -> Iterator[Operation]:
    def change(name: str, request: Rest | Fields, *errors: str) -> Operation:
        return _fixed(name, request, SOME, errors=(*REJECTED, *errors))

    yield _get("index", "/")
    yield _get("livez", "/livez")
    yield _get("readyz", "/readyz")
    yield _get("metrics", "/metrics", SOME)
    yield _get("clusterInfo", "/cluster/info")
    yield _get("clusterLoad", "/cluster/load")
    yield _get("clusterStatus", "/cluster/status")
    yield _get("clusterMembers", "/cluster/members")
    yield _get("clusterLog", "/cluster/log", SOME)
    yield _fixed("Status", {})
    yield _fixed("Alarm", {})
    yield _fixed("MemberList", {})
    yield change("addMember", Rest("POST", "/cluster/members", {"address": peer}))
    yield change("promoteMember", Rest("POST", f"/cluster/members/{peer}/promote"))
    yield change("drainMember", Rest("POST", f"/cluster/members/{peer}/drain", {"seconds": 1}))
    yield change("transferLeadership", Rest("POST", "/cluster/transfer", {"target": peer}))
    yield change("removeMember", Rest("DELETE", f"/cluster/members/{peer}"))
    yield change("MemberAdd", {"peerURLs": [f"http://{peer}"], "isLearner": True})
    yield change("MemberPromote", {"ID": 1})
    yield change("MemberUpdate", {"ID": 1, "peerURLs": [f"http://{peer}"]})
    yield change("MemberRemove", {"ID": 1})
    yield change("MoveLeader", {"targetID": 1})
    yield change("Downgrade", {"version": "3.5"}, "UNIMPLEMENTED")


def _reverts(remark: str) -> Iterator[Operation]:
    """Yield the first page of the last write's revert, which reads and checks all of its keys."""
    target = f"/changesets/{LAST_REVISION}/revert"
    yield _get(f"previewRevert ({remark})", target, FEW)
    yield _fixed(f"revertChangeset ({remark})", Rest("POST", target), 0)


def _destructive(sizes: Sizes) -> Iterator[Operation]:
    queue = {"key": b"crowded/", "range_end": b"crowded0"}
    yield _fixed("DeleteRange (awaited)", queue, 0, waiting=_etcd_waiters(sizes))
    yield _fixed("revokeLease (large)", Rest("DELETE", f"/leases/{lease_id(LARGE_LEASE)}"), 0)
    yield from _reverts("of a large lease")
    yield _fixed("LeaseRevoke (large)", {"ID": LARGE_LEASE + 1}, 0)
    yield _fixed("deleteKeys (large)", Rest("DELETE", "/keys?prefix=keys/&limit=10000"), 0)
    yield from _reverts("of a large delete")
    yield _fixed("DeleteRange (all)", {"key": b"keys/", "range_end": b"keys0"}, 0)
    yield _fixed("deleteRole (of all users)", Rest("DELETE", "/auth/roles/role0"), 0)
    yield Operation("revokeTokens", lambda n: Rest("DELETE", f"/auth/tokens?user=user{n}"))
    yield _fixed("AuthDisable", {})
    yield _fixed("AuthEnable", {}, errors=("UNAVAILABLE",))
    yield _fixed(
        "revokeTokens (all)", Rest("DELETE", "/auth/tokens?all=true", None, _basic("root"))
    )
