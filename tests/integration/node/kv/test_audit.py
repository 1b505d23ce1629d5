"""The audit log records each operation once, with its outcome. Time is virtual."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from kvorum.errors import InvalidRequest, OutcomeUnknown, PermissionDenied, Rejected, WatchEnded
from kvorum.mvcc.commands import Access, AddUser, DeleteUser, Mode, Put, RevokePermission
from kvorum.mvcc.types import prefix_range, single_key
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.login import Caller
from kvorum.node.kv.audit import Audit
from kvorum.node.service import KvService
from kvorum.node.types import ADDRESS
from kvorum.raft.membership import AddLearner
from kvorum.raft.types import NodeId
from kvorum.telemetry.audit import AuditKind, Event
from tests.integration.node.users_bench import ANN, JOBS, ROOT, bench_of
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time

PASSWORD = "correct horse battery"
REFUSED: tuple[tuple[Callable[[KvService], Any], str, str], ...] = (
    (lambda s: s.transfer_leadership(NodeId("n1")), "transfer", "n1"),
    (lambda s: s.open_backup(), "backup", ""),
    (lambda s: s.drain_member(NodeId("n1"), 1), "drain", "n1"),
    (lambda s: s.change_members(AddLearner("n9")), "memberAddLearner", "n9"),
    (lambda s: s.users.change(DeleteUser("jobs")), "deleteUser", "jobs"),
    (lambda s: s.users.add_user("eve", PASSWORD), "addUser", "eve"),
    (lambda s: s.users.user("root"), "view", "root"),
    (lambda s: s.compact("1", 1), "compact", ""),
    (lambda s: s.cluster_log(1, 1), "clusterLog", ""),
    (lambda s: s.put("2", b"other", b"1"), "write", "other"),
    (lambda s: s.get("3", b"other"), "read", "other"),
    (lambda s: s.range("4", single_key(b"other"), limit=1), "read", "other"),
    (lambda s: s.watch(single_key(b"other")), "read", "other"),
    (lambda s: s.checked((Access.READ, single_key(b"other"))), "read", "other"),
)


@in_virtual_time
async def test_a_denied_request_is_one_audit_event() -> None:
    events: list[Event] = []
    async with bench_of(1, Mode.ON, Audit(events.append, has_reads=True)) as bench:
        ann = await bench.service(ANN)
        for call, asked, subject in REFUSED:
            events.clear()
            with pytest.raises(PermissionDenied):
                await _done(call(ann))
            [event] = events
            assert (event.kind, event.operation, event.status) == (
                AuditKind.REFUSALS,
                "ask",
                "refused",
            )
            assert (event.asked, event.subject or "".join(event.keys)) == (asked, subject)
            assert (event.user, event.address) == ("ann", ANN.address)


@in_virtual_time
async def test_reading_the_raft_log_is_audited() -> None:
    """The Raft log contains all values."""
    events: list[Event] = []
    async with bench_of(1, Mode.ON, Audit(events.append, has_reads=True)) as bench:
        root = await bench.service(ROOT)
        events.clear()
        assert root.cluster_log(1, 1).entries
        [event] = events
        assert (event.kind, event.operation, event.user) == (AuditKind.READS, "clusterLog", "root")


class _Waiter:
    """A waiter that is not a future, as on the fast paths."""

    def __init__(self) -> None:
        self.is_cancelled = False

    def done(self) -> bool:
        return self.is_cancelled


@pytest.mark.parametrize("is_future", [True, False])
@in_virtual_time
async def test_a_write_whose_client_disconnects_is_logged_once(is_future: bool) -> None:
    events: list[Event] = []
    async with bench_of(3, Mode.ON, Audit(events.append, has_reads=False)) as bench:
        root = await bench.service(ROOT)
        events.clear()
        if is_future:
            root.put("1", b"k", b"1").cancel()
        else:
            root.submit(Put("1", b"k", b"1"), waiter := _Waiter())
            waiter.is_cancelled = True
        await asyncio.sleep(1)
        [event] = events
        assert (event.operation, event.keys, event.status) == ("put", ("k",), "unknown")


async def _done(result: object) -> None:
    if isinstance(result, Awaitable):
        await result


@in_virtual_time
async def test_an_invalid_request_is_audited_under_its_operation() -> None:
    events: list[Event] = []
    async with bench_of(1, Mode.OFF, Audit(events.append)) as bench:
        service = await bench.service(ANN)
        events.clear()
        with pytest.raises(InvalidRequest):
            service.drain_member(NodeId("n9"), 1)
        [event] = events
        assert (event.kind, event.operation) == (AuditKind.ADMINISTRATION, "drain")
        assert (event.subject, event.status) == ("n9", "refused")


@in_virtual_time
async def test_a_cancelled_change_is_audited_as_unknown() -> None:
    events: list[Event] = []
    async with bench_of(3, Mode.ON, Audit(events.append)) as bench:
        root, others = await bench.service(ROOT), bench.cluster.others(bench.leader)
        bench.cluster.crash(*others)
        events.clear()
        change = asyncio.ensure_future(root.change_members(AddLearner("n9")))
        await asyncio.sleep(0.001)
        change.cancel()
        with pytest.raises(asyncio.CancelledError):
            await change
        assert [(event.operation, event.subject, event.status) for event in events] == [
            ("memberAddLearner", "n9", "unknown")
        ]
        await bench.cluster.start(*others)


@in_virtual_time
async def test_a_login_without_a_token_is_no_success() -> None:
    events: list[Event] = []
    async with bench_of(3, Mode.ON, Audit(events.append)) as bench:
        await bench.change(AddUser("eve"))
        auth = bench.cluster[bench.leader].member.auth
        await auth.internal.users.set_password("eve", PASSWORD)
        await auth.login("eve", PASSWORD, address="10.0.0.8")
        made = events[-1]
        assert (made.kind, made.status, made.address) == (AuditKind.LOGINS, "success", "10.0.0.8")
        others = bench.cluster.others(bench.leader)
        bench.cluster.crash(*others)
        events.clear()
        with pytest.raises((Rejected, OutcomeUnknown)):
            await auth.login("eve", PASSWORD)
        [event] = events
        assert (event.kind, event.operation, event.user) == (AuditKind.LOGINS, "login", "eve")
        assert event.status in {"refused", "unknown"}
        await bench.cluster.start(*others)


@in_virtual_time
async def test_a_logout_is_audited() -> None:
    events: list[Event] = []
    async with bench_of(1, Mode.ON, Audit(events.append)) as bench:
        auth = bench.cluster[bench.leader].member.auth
        await auth.internal.users.set_password("ann", PASSWORD)
        token = await auth.login("ann", PASSWORD)
        events.clear()
        caller = Caller(token.text.encode(), address="10.0.0.8")
        await bench.service(caller)
        await auth.logout(caller)
        [event] = events
        assert (event.operation, event.tokens, event.status) == (
            "revokeTokens",
            (token.id,),
            "success",
        )
        assert (event.user, event.via, event.address) == ("ann", f"token {token.id}", "10.0.0.8")


@in_virtual_time
async def test_creating_the_initial_users_is_audited() -> None:
    events: list[Event] = []
    async with cluster_of(1, None, Audit(events.append)) as cluster:
        member = cluster[await cluster.leader()].member
        await cluster.until(lambda: member.machine.level == cluster.options.level_max)
        users = (NewUser("jobs"), NewUser("root", PASSWORD, ("root",)))
        await member.auth.bootstrap.users.set_up(users)
        [event] = events
        assert (event.kind, event.operation, event.status) == (
            AuditKind.ADMINISTRATION,
            "setUp",
            "success",
        )
        assert (event.subject, event.via) == ("jobs, root", "AUTH_SETUP_DIR")


@in_virtual_time
@pytest.mark.parametrize("has_reads", [False, True])
async def test_a_revocation_during_pending_requests_audits_each_once(has_reads: bool) -> None:
    events: list[Event] = []
    async with bench_of(3, Mode.ON, Audit(events.append, has_reads=has_reads)) as bench:
        cluster, follower = bench.cluster, bench.follower
        ann = await bench.service(ANN, follower)
        cluster.network.hold(lambda message: message.to == follower)
        await bench.change(RevokePermission("jobs", JOBS.keys))
        events.clear()
        write, read = ann.put("late", b"jobs/1", b"1"), ann.get("later", b"jobs/2")
        await asyncio.sleep(0.05)
        cluster.network.release()
        for each in (write, read):
            with pytest.raises((PermissionDenied, OutcomeUnknown)):
                await each
        assert sorted(event.keys for event in events) == [("jobs/1",), ("jobs/2",)]
        assert all(event.status in {"refused", "unknown"} for event in events)


@in_virtual_time
async def test_a_watch_ended_by_a_revocation_is_audited_with_its_address() -> None:
    events: list[Event] = []
    async with bench_of(1, Mode.ON, Audit(events.append)) as bench:
        watch = (await bench.service(ANN)).watch(prefix_range(b"jobs/"))
        ADDRESS.set("10.0.0.8")
        await bench.change(RevokePermission("jobs", JOBS.keys))
        with pytest.raises(WatchEnded):
            await watch.next(1)
        [event] = (event for event in events if event.kind is AuditKind.REFUSALS)
        assert (event.user, event.address) == ("ann", ANN.address)
        assert (event.asked, event.keys) == ("read", ("jobs/ … jobs0",))


@in_virtual_time
async def test_increments_are_authorized_and_audited() -> None:
    events: list[Event] = []
    async with bench_of(1, Mode.ON, Audit(events.append)) as bench:
        ann = await bench.service(ANN)
        events.clear()
        outcome = await ann.increment("1", b"jobs/count", 2)
        with pytest.raises(PermissionDenied):
            await ann.increment("2", b"other", 2)
        await bench.cluster.until(lambda: len(events) == 2)
        [done] = (event for event in events if event.kind is AuditKind.WRITES)
        assert (done.operation, done.user, done.keys) == ("increment", "ann", ("jobs/count",))
        assert (done.status, done.revision) == ("success", outcome.revision)
