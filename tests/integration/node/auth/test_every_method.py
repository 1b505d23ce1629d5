"""Every service method is allowed with its required permission and denied without it.

Add a row here for each new method.
"""

import inspect
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from kvorum.errors import Conflict, InvalidRequest, PermissionDenied
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    CompareAndSet,
    Delete,
    GrantPermission,
    GrantRole,
    Permission,
    Put,
    PutOp,
    RemoveRetention,
)
from kvorum.mvcc.types import EVERYTHING, single_key
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.login import Caller
from kvorum.node.kv.txn_results import Get, Transaction
from kvorum.node.service import KvService
from kvorum.node.types import Action, KeyQuery, RangeQuery
from kvorum.raft.membership import AddLearner
from kvorum.raft.types import NodeId
from tests.integration.node.users_bench import Bench, bench_of
from tests.support.virtual_time import in_virtual_time

type Call = Callable[[KvService], Any]
READ, WRITE, BOTH = Access
ALL = "on everything"


class Waiter:
    """A stub for the waiter that callers pass in place of a future."""

    def done(self) -> bool:
        return False

    def set_result(self, result: object, /) -> None: ...

    def set_exception(self, error: Exception, /) -> None: ...


W: Any = Waiter()
RULES: dict[str, tuple[Access | str | None, Call]] = {
    "put": (WRITE, lambda s: s.put("1", b"k", b"1")),
    "submit": (WRITE, lambda s: s.submit(Put("n", b"k", b"1"), W)),
    "read": (READ, lambda s: s.read(KeyQuery("o", b"k"), W)),
    "propose": (BOTH, lambda s: s.propose(CompareAndSet("3", b"k", b"1", b"2"))),
    "submit CompareAndSet": (BOTH, lambda s: s.submit(CompareAndSet("4", b"k", b"1", b"2"), W)),
    "increment": (BOTH, lambda s: s.increment("p", b"k", 1)),
    "delete": (WRITE, lambda s: s.delete("5", b"k")),
    "submit Delete": (WRITE, lambda s: s.submit(Delete("6", b"k"), W)),
    "write": (WRITE, lambda s: s.write("7", (), (PutOp(b"k", b"1"),))),
    "txn": (READ, lambda s: s.txn("8", (), (), (Get(single_key(b"k"), 1),))),
    "submit Transaction": (
        READ,
        lambda s: s.submit(Transaction("9", (), (), (Get(single_key(b"k"), 1),)), W),
    ),
    "get": (READ, lambda s: s.get("a", b"k")),
    "get_stale": (READ, lambda s: s.get_stale("c", b"k")),
    "read_at": (READ, lambda s: s.read_at("d", b"k", 1)),
    "range": (READ, lambda s: s.range("e", single_key(b"k"), limit=1)),
    "read RangeQuery": (READ, lambda s: s.read(RangeQuery("f", single_key(b"k"), 1), W)),
    "history": (READ, lambda s: s.history("ga", b"k", limit=1)),
    "level": (ALL, lambda s: s.level("gb", b"", b"/", b"", limit=1)),
    "count": (READ, lambda s: s.count("g", single_key(b"k"))),
    "usage": (READ, lambda s: s.usage("gc", single_key(b"k"), b"", limit=1)),
    "watch": (READ, lambda s: s.watch(single_key(b"k"))),
    "leases": (ALL, lambda s: s.leases(limit=1)),
    "newest_leases": (ALL, lambda s: s.newest_leases()),
    "local_store": (ALL, lambda s: s.local_store()),
    "checked": (READ, lambda s: s.checked((READ, single_key(b"k")))),
    "check_role": ("kvorum:backup", lambda s: s.check_role("kvorum:backup", Action("backup"))),
    "compact": ("kvorum:operator", lambda s: s.compact("h", 1)),
    "compact_shared": ("kvorum:operator", lambda s: s.compact_shared("h2", 1)),
    "set_alarm": ("kvorum:operator", lambda s: s.set_alarm("m", 1, is_on=True)),
    "change_members": ("kvorum:operator", lambda s: s.change_members(AddLearner("n9"))),
    "drain_member": ("kvorum:operator", lambda s: s.drain_member(NodeId("n9"), 1)),
    "transfer_leadership": ("kvorum:operator", lambda s: s.transfer_leadership(NodeId("n9"))),
    "open_backup": ("kvorum:backup", lambda s: s.open_backup()),
    "changes": ("kvorum:backup", lambda s: s.changes(None, None)),
    "cluster_log": ("root", lambda s: s.cluster_log(1, 1)),
    "change_users": ("root", lambda s: s.change_users("i", AddUser("eve"))),
    "change_retention": ("root", lambda s: s.change_retention(RemoveRetention("r", b"k"))),
    "grant_lease": (None, lambda s: s.grant_lease("j", "l", 5000)),
    "keep_alive": (None, lambda s: s.keep_alive("k", "without keys")),
    "keep_all_alive": (None, lambda s: s.keep_all_alive("q", ("without-keys", "none"))),
    "check_renewal": (None, lambda s: s.check_renewal("none")),
    "revoke_lease": (None, lambda s: s.revoke_lease("l", "none")),
    "begin": (None, lambda s: s.begin("s")),
    "catch_up": (None, lambda s: s.catch_up()),
    "try_catch_up": (None, lambda s: s.try_catch_up()),
}
"""The access or role that each method needs for the key ``k``, or None for any user."""
OF_ANY_USER = frozenset(
    (
        *(
            "cluster_info",
            "compaction_horizon",
            "continued_changeset",
            "find_command",
            "has_caught_up",
            "is_leaderless",
            "has_lease",
            "is_ready",
            "leadership",
            "lease",
            "may_monitor",
        ),
        *("check_age", "members", "margin", "new_request_id", "staleness", "store_info"),
    )
)
"""Methods that reveal no keys, or only the user's own data."""
ELSEWHERE = frozenset(
    (
        "previous",
        "txn_result",
        "cluster_load",
        "find_changeset",
        "pin_changeset",
        "is_followed",
        "records_to_ask",
    )
)
"""``previous`` is authorized before the write, and ``txn_result`` by ``submit``.

``cluster_load`` serves any user and hides keys, which ``rest/test_load.py`` checks. A revert checks
the keys of the changeset that it finds and pins, as ``rest/test_reverts.py`` shows. ``is_followed``
and ``records_to_ask`` only choose the path of a write, which is then authorized.
"""


async def is_refused(call: Call, service: KvService) -> bool:
    """Return whether the call raises PermissionDenied. Other request errors are ignored."""
    try:
        result = call(service)
        if isinstance(result, Awaitable):
            await result
    except PermissionDenied:
        return True
    except Conflict, InvalidRequest:
        return False
    return False


@in_virtual_time
async def test_there_is_a_rule_for_every_method() -> None:
    async with bench_of(1) as bench:
        service = await user(bench, "nobody", None)
        names = [name for name in dir(service) if not name.startswith("_")]
        public = {name for name in names if inspect.isroutine(getattr(service, name))}
    assert public == {name.split()[0] for name in RULES} | OF_ANY_USER | ELSEWHERE


@in_virtual_time
@pytest.mark.parametrize("name", ["keys", "roles"])
async def test_each_method_requires_exactly_its_permission(name: str) -> None:
    async with bench_of(1) as bench:
        for number, (method, (takes, call)) in enumerate(RULES.items()):
            if isinstance(takes, Access) is not (name == "keys"):
                continue
            without = await user(bench, f"{number}-without", None)
            assert await is_refused(call, without) is (takes is not None), method
            if takes is not None:
                having = await user(bench, f"{number}-with", takes)
                assert not await is_refused(call, having), method
            if takes in (READ, WRITE):
                other = await user(bench, f"{number}-other", WRITE if takes is READ else READ)
                assert await is_refused(call, other), method


async def user(bench: Bench, name: str, has: Access | str | None) -> KvService:
    """Add a user with only this permission or role, and return a service for the user."""
    await bench.change(AddUser(name))
    if isinstance(has, Access):
        permission = Permission(has, single_key(b"k"))
        await bench.change(AddRole(name), GrantPermission(name, permission), GrantRole(name, name))
    elif has == ALL:
        permission = Permission(READ, EVERYTHING)
        await bench.change(AddRole(name), GrantPermission(name, permission), GrantRole(name, name))
    elif has is not None:
        await bench.change(GrantRole(name, has))
    return await bench.service(Caller(certificate=PeerCertificate(name)))
