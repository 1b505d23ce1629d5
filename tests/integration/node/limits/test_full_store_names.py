"""A full store names its largest folder only to those who may read it. Time is virtual."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from msgspec.structs import replace

from kvorum.errors import Full
from kvorum.mvcc.commands import Access, DeleteUser, Mode, Permission, PutOp, SetMode
from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL
from kvorum.mvcc.types import Status, prefix_range, single_key
from kvorum.node.auth.login import Caller
from kvorum.node.kv.revert_rules import RevertPosition
from kvorum.node.kv.txn_results import Get, Transaction
from kvorum.node.service import KvService
from kvorum.node.status.overview import MemberReport, OwnReport
from kvorum.schemas.quotas import PlannedWrite
from tests.integration.etcd.secured_node import SecuredNode
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time

LARGE = b"1" * 9000
SHOP = Permission(Access.BOTH, prefix_range(b"shop/"))
FOLDERS = {"merger/": b"merger/plan", "_locks/": b"_locks/merger/1"}


@asynccontextmanager
async def full_store(
    folder: str = "merger/", *, may_read: bool = False
) -> AsyncIterator[tuple[KvService, KvService, int]]:
    """Yield the node's own service, that of ``shop``, and a changeset that does not fit back."""
    async with cluster_of(1, quota_bytes=40_000) as cluster:
        node = cluster[await cluster.leader()]
        await cluster.until(lambda: node.machine.level >= FAIR_SHARING_LEVEL)
        own, users = node.member.auth.internal, SecuredNode(node.member.auth)
        await own.put("old", b"shop/old", LARGE)
        deletion = await own.delete("delete", b"shop/old")
        assert (await own.put("fill", FOLDERS[folder], b"1" * 38_000)).success
        assert (await own.put("overflow", FOLDERS[folder] + b"2", LARGE)).status is Status.FULL
        other = Permission(Access.READ if may_read else Access.WRITE, prefix_range(folder.encode()))
        await users.add_user("root", role="root")
        await users.add_user("shop", [SHOP, other])
        await own.users.change(SetMode(Mode.ON))
        caller = Caller(authorization=f"Bearer {users.tokens['shop']}".encode())
        yield own, await node.member.auth.service_for(caller), deletion.revision


@pytest.mark.parametrize("may_read", [False, True])
@pytest.mark.parametrize("folder", FOLDERS)
@in_virtual_time
async def test_only_readers_learn_the_largest_folder(folder: str, may_read: bool) -> None:
    async with full_store(folder, may_read=may_read) as (_, shop, deletion):
        overview = await shop.overviews.collect()
        txn = Transaction("txn", (), [PutOp(b"shop/a", LARGE), Get(single_key(b"shop/b"), 1)], ())
        planned = [[PlannedWrite("shop/a", len(LARGE))]]
        with pytest.raises(Full) as revert:
            await shop.reverts.preview(deletion, RevertPosition())
        texts = {
            "health issues": repr(overview.findings),
            "members": repr(overview.members),
            "store": repr(shop.store_info()),
            "put": (await shop.put("put", b"shop/a", LARGE)).detail,
            "repeated put": (await shop.put("put", b"shop/a", LARGE)).detail,
            "transaction": (await shop.propose(txn)).detail,
            "room": (await shop.quotas.check_room(planned, "", may_fill=True))[0],
            "revert": str(revert.value),
        }
    assert all("full" in text for text in texts.values()), texts
    assert {name: folder in text for name, text in texts.items()} == dict.fromkeys(texts, may_read)


@in_virtual_time
async def test_a_name_in_a_peers_report_is_not_passed_on(monkeypatch: pytest.MonkeyPatch) -> None:
    make = OwnReport.make

    def make_as_0_16(own: OwnReport) -> MemberReport:
        report = make(own)
        assert report.store is not None
        return replace(report, store=replace(report.store, largest="the folder 'merger/'"))

    monkeypatch.setattr(OwnReport, "make", make_as_0_16)
    async with full_store() as (_, shop, _):
        assert "merger" not in repr(await shop.overviews.collect())


@in_virtual_time
async def test_a_user_that_is_deleted_during_its_write_learns_no_name() -> None:
    async with full_store(may_read=True) as (own, shop, _):
        deleting = own.change_users("delete-user", DeleteUser("shop"))
        outcome = await shop.put("put", b"shop/a", LARGE)
        assert (await deleting).success
    assert outcome.status is Status.FULL
    assert "merger" not in outcome.detail
