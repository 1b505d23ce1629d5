"""The list of instances, and the wait until a change is in force on them."""

import asyncio
from contextlib import AsyncExitStack

import msgspec
import pytest

from kvorum.errors import FutureRevision, InvalidRequest, Overloaded
from kvorum.mvcc.commands import PutOp
from kvorum.mvcc.types import EVERYTHING, Label
from kvorum.node.mirrors import instances
from kvorum.raft.messages import StatusNote
from kvorum.schemas.checks import CheckState
from kvorum.schemas.instances import (
    SILENT_S,
    WORKING_S,
    GroupKind,
    Hello,
    Progress,
    Rollout,
    Stuck,
)
from kvorum.schemas.instances import InstanceState as State
from kvorum.schemas.verdicts import Remark, StoredVerdict
from kvorum.telemetry.metrics.meters import VisibleMetrics
from tests.integration.node.mirrors.shop import TYPO, now_s, shop_of
from tests.support.node.instances import instance_at, record_of
from tests.support.virtual_time import in_virtual_time


async def after_put(shop, value=b"6", mode="wait", react=lambda _revision: None):
    """Write a setting, and wait as the CLI does. Return the last response and the time it took."""
    outcome = await shop.start_put("s/rate", value, mode)
    react(outcome.revision)
    start_s, followers = now_s(), outcome.check.followers
    while True:
        found = await shop.mirrors(outcome.revision, 5, followers=followers, is_brief=True)
        if not found.is_waiting:
            return found, now_s() - start_s


def later(seconds, action, *arguments):
    asyncio.get_running_loop().call_later(seconds, action, *arguments)


@in_virtual_time
async def test_the_wait_ends_once_the_instances_of_all_members_have_the_change():
    async with shop_of() as shop, instance_at(shop.holder) as a, instance_at(shop.leader) as b:
        b.answers_to = shop.writer

        def react(revision):
            later(0.1, a.report, revision)
            later(0.3, b.report, revision)

        found, seconds = await after_put(shop, react=react)
        [group] = found.groups
        assert (found.rollout, found.silent_members) == (Rollout.COMPLETE, [])
        assert (group.name, group.counts, group.instances) == ("shop v1", {State.IN_FORCE: 2}, [])
        assert 0.3 <= seconds < 0.45


@in_virtual_time
async def test_a_write_that_ends_outside_the_prefix_needs_only_its_last_change():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.report((await shop.start_put("s/rate", b"6")).revision)
        last = await shop.start_put("zone", b"1")
        assert (await shop.mirrors(last.revision, 5, b"")).rollout is Rollout.COMPLETE
        with pytest.raises(FutureRevision):
            await shop.mirrors(last.revision + 1)


@in_virtual_time
@pytest.mark.parametrize(
    ("checks", "rollout"), [(True, Rollout.INCOMPLETE), (False, Rollout.COMPLETE)]
)
async def test_only_the_first_writer_waits_for_a_silent_instance(checks, rollout):
    async with shop_of() as shop, instance_at(shop.holder, checks=checks, host="hung\x1b"):
        found, seconds = await after_put(shop)
        [[instance]] = [group.instances for group in found.groups]
        assert (found.rollout, instance.state, instance.host) == (
            rollout,
            State.SILENT,
            r"hung\x1b",
        )
        assert seconds == pytest.approx(SILENT_S, abs=0.6)
        found, seconds = await after_put(shop, b"7")
        assert (found.rollout, seconds < 0.2) == (rollout, True)
        name = "shop v1" if checks else "plain mirror"
        labels = {"prefix": "s/", "application": name, "state": "silent"}
        metrics = VisibleMetrics(shop.cluster[shop.holder_id].registry, lambda _keys: True)
        [problems] = (each for each in metrics.collect() if each.name == "kvorum_mirror_problems")
        assert [(sample.labels, sample.value) for sample in problems.samples] == [(labels, 1)]


@in_virtual_time
async def test_a_series_of_new_silent_instances_cannot_hold_a_writer():
    async with shop_of() as shop, instance_at(shop.holder), AsyncExitStack() as stack:

        async def keep_connecting():
            for _ in range(30):
                await asyncio.sleep(SILENT_S - 1)
                await stack.enter_async_context(instance_at(shop.holder, progress=Progress()))

        connecting = asyncio.create_task(keep_connecting())
        found, seconds = await after_put(shop)
        assert (found.rollout, seconds) == (Rollout.INCOMPLETE, pytest.approx(WORKING_S, abs=0.7))
        await connecting


@in_virtual_time
@pytest.mark.parametrize(
    ("finish_s", "rollout", "waited_s"),
    [((30, 60, 90), Rollout.COMPLETE, 90), ((10, 20, 200), Rollout.INCOMPLETE, 20 + WORKING_S)],
)
async def test_a_rolling_reload_is_awaited_while_instances_finish(finish_s, rollout, waited_s):
    async with shop_of() as shop, AsyncExitStack() as stack:
        nodes = shop.holder, shop.leader, shop.holder
        hosts = [await stack.enter_async_context(instance_at(node)) for node in nodes]

        def react(revision):
            for host, seconds in zip(hosts, finish_s, strict=True):
                host.report(revision - 1, revision)
                later(seconds, host.report, revision)

        found, seconds = await after_put(shop, react=react)
        assert (found.rollout, seconds) == (rollout, pytest.approx(waited_s, abs=0.7))
        assert all(each.since_ms for each in found.groups[0].instances)


@in_virtual_time
@pytest.mark.parametrize(
    ("state", "checks", "rollout"),
    [
        (State.REJECTS, True, Rollout.REJECTED),
        (State.REJECTS, False, Rollout.INCOMPLETE),
        (State.CANNOT_CHECK, True, Rollout.INCOMPLETE),
        (State.RELOAD_FAILS, False, Rollout.INCOMPLETE),
    ],
)
async def test_a_stuck_instance_ends_the_wait_at_once(state, checks, rollout):
    async with shop_of() as shop, instance_at(shop.holder, checks=checks) as instance:

        def react(revision):
            instance.report(revision - 1, revision, Stuck(state, revision, "why\n"))

        found, seconds = await after_put(shop, react=react)
        [listed] = found.groups[0].instances
        assert (found.rollout, listed.state, listed.problem) == (rollout, state, r"why\n")
        assert seconds < 0.2


@in_virtual_time
async def test_a_rejection_names_the_changeset_of_its_key_and_not_a_later_one():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        valid = shop.leader.revision
        first = await shop.start_put("s/low", b"9", "skip")
        typo = await shop.start_put("s/a", b"1", "skip", label=Label())
        await shop.start_put("s/rate", TYPO, "skip", label=Label(typo.changeset))
        switch = (await shop.start_put("s/off", b"1", "skip")).revision
        problems = [Remark("s/rate", "no integer"), Remark("s/", "low exceeds high")]
        instance.report(valid, switch, Stuck(State.REJECTS, switch, "invalid", problems, valid))
        [group] = (await shop.mirrors(switch)).groups
        named = [(each.key, each.changeset, each.valid_revision) for each in group.problems]
        assert named == [("s/rate", typo.changeset, 0), ("s/", first.revision, 0)]


@in_virtual_time
async def test_a_rejection_does_not_name_a_valid_change_that_awaits_its_reload():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        switch = (await shop.start_put("s/off", b"1", "skip")).revision
        bad = (await shop.start_put("s/low", b"9", "skip")).revision
        instance.report(switch - 1, bad, Stuck(State.REJECTS, bad, "the check fails", [], switch))
        [problem] = (await shop.mirrors(bad)).groups[0].problems
        assert problem.changeset == bad


@pytest.mark.parametrize("key", ["s/rate", "s/"])
@in_virtual_time
async def test_a_rejection_names_no_changeset_for_an_expiry_which_no_revert_undoes(key):
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        valid = (await shop.start_put("s/rate", b"6", ttl_ms=1000)).revision
        await shop.cluster.until(lambda: shop.holder.revision > valid)
        expired, problems = shop.holder.revision, [Remark(key, "rate is missing")]
        instance.report(valid, expired, Stuck(State.REJECTS, expired, "invalid", problems, valid))
        [problem] = (await shop.mirrors(expired)).groups[0].problems
        assert (problem.changeset, problem.valid_revision) == (0, 0)


@in_virtual_time
async def test_a_key_with_two_typos_is_rolled_back_to_before_both():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        valid = shop.leader.revision
        await shop.put("s/rate", TYPO, "skip")
        last = (await shop.start_put("s/rate", b'"5o"', "skip")).revision
        problems = [Remark("s/rate", "no integer")]
        instance.report(valid, last, Stuck(State.REJECTS, last, "invalid", problems, valid))
        [problem] = (await shop.mirrors(last)).groups[0].problems
        assert (problem.changeset, problem.valid_revision) == (last, valid)


@in_virtual_time
async def test_a_release_that_ends_after_its_check_fails_only_that_write():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        found, seconds = await after_put(shop, react=lambda _: instance.close())
        assert (found.rollout, found.groups[0].kind) == (Rollout.INCOMPLETE, GroupKind.ENDED)
        assert seconds < SILENT_S + 0.6
        outcome = await shop.start_put("s/rate", b"7", "wait")
        assert outcome.check.followers == ""


@in_virtual_time
async def test_a_member_that_is_down_costs_no_wait_and_ends_no_release():
    async with shop_of() as shop, instance_at(shop.holder):
        found, seconds = await after_put(shop, react=lambda _: shop.cluster.isolate(shop.holder_id))
        assert (found.rollout, len(found.silent_members)) == (Rollout.COMPLETE, 1)
        assert seconds < 0.1


@in_virtual_time
async def test_writes_wait_for_a_lost_instance_but_not_for_one_that_has_stopped():
    async with shop_of() as shop:
        await shop.put(record_of(), msgspec.json.encode(StoredVerdict(1, 1, 1, [], [])))
        await asyncio.sleep(3)  # A node that has just started expects instances of all verdicts.
        for has_stopped in (True, False):
            for writer in (shop.writer, shop.holder):
                async with instance_at(shop.holder) as instance:
                    assert (await shop.mirrors()).absent == []
                    if has_stopped:
                        instance.stop()
                await asyncio.sleep(0.05)
                state, seconds = await shop.timed_put("s/rate", b"6", service=writer)
                assert (state, seconds < 0.2) == (CheckState.UNCHECKED, has_stopped)
                assert (await shop.mirrors()).absent == ["shop v1"]


@in_virtual_time
async def test_the_stop_of_one_instance_does_not_excuse_the_loss_of_the_last():
    async with shop_of() as shop, instance_at(shop.holder) as a, instance_at(shop.leader) as b:
        a.stop()
        await asyncio.sleep(0.05)
        b.close()
        await asyncio.sleep(0.05)
        write = asyncio.ensure_future(shop.put("s/rate", TYPO))
        await asyncio.sleep(1)
        async with instance_at(shop.leader):
            assert await write is CheckState.REFUSED


@in_virtual_time
@pytest.mark.parametrize("cut", ["holder", "leader"])
async def test_an_instance_behind_a_partition_is_counted_again_once_it_has_moved(cut):
    async with shop_of() as shop:
        cluster, cut_id = shop.cluster, getattr(shop, f"{cut}_id")
        async with (
            instance_at(getattr(shop, cut), host="far") as far,
            instance_at(shop.writer, host="near") as near,
        ):
            cluster.isolate(cut_id)
            await cluster.leader(cluster.others(cut_id))
            assert await shop.put("s/rate", TYPO) is CheckState.REFUSED
            found, seconds = await after_put(shop, react=near.report)
            assert (found.rollout, len(found.silent_members)) == (Rollout.COMPLETE, 1)
            assert (found.groups[0].counts, seconds < 0.1) == ({State.IN_FORCE: 1}, True)

            await cluster.until(lambda: not far.held.is_open)
            moving = {"host": "far", "progress": far.hello.progress, "previous": far.held.ticket}
            async with instance_at(shop.writer, **moving) as moved:
                found = await shop.mirrors(wait_s=10, is_brief=True)
                named = [(each.host, each.state) for each in found.groups[0].instances]
                assert (found.rollout, named) == (Rollout.INCOMPLETE, [("far", State.SILENT)])
                moved.report(shop.writer.revision)
                cluster.network.heal()
                await cluster.settled()
                found = await shop.mirrors(service=getattr(shop, cut))
                assert (found.groups[0].counts, found.silent_members) == ({State.IN_FORCE: 2}, [])


@in_virtual_time
async def test_the_followers_of_a_write_leave_out_the_mirrors_between_its_keys():
    async with (
        shop_of() as shop,
        instance_at(shop.holder, "a/", checks=False) as mirror,
        instance_at(shop.holder, "m/", progress=Progress()),
    ):
        outcome = await shop.writer.write("id", (), [PutOp(b"a/1", b"1"), PutOp(b"z/1", b"1")])
        mirror.report(outcome.revision)
        found = await shop.mirrors(outcome.revision, 5, b"", followers=outcome.check.followers)
        assert ([group.prefix for group in found.groups], found.rollout) == (["a/"], "complete")


@in_virtual_time
@pytest.mark.parametrize(
    ("missed", "state"),
    [("nothing", State.IN_FORCE), ("put", State.SILENT), ("delete", State.SILENT)],
)
async def test_an_instance_that_returns_after_a_compaction_is_judged_by_the_keys(missed, state):
    async with shop_of() as shop:
        await shop.put("s/other", b"1")
        revision = shop.writer.revision
        if missed == "put":
            await shop.put("s/rate", b"6")
        elif missed == "delete":
            await shop.writer.delete("id", b"s/rate")
        last = await shop.start_put("elsewhere", b"1")
        await shop.writer.compact("compact", last.revision)
        async with instance_at(shop.holder, progress=Progress(revision, revision, 2)):
            assert (await shop.mirrors(wait_s=10)).groups[0].counts == {state: 1}


@in_virtual_time
async def test_a_revision_from_before_a_restore_does_not_count():
    async with shop_of() as shop, instance_at(shop.holder, progress=Progress(900, 900, 1)):
        assert (await shop.mirrors()).groups[0].counts == {State.PENDING: 1}


@in_virtual_time
async def test_a_compaction_does_not_make_a_running_instance_stale():
    async with shop_of() as shop, instance_at(shop.holder):
        for _ in range(3):
            outcome = await shop.start_put("elsewhere", b"1")
            await shop.writer.compact(shop.writer.new_request_id(), outcome.revision)
        assert (await shop.mirrors(outcome.revision)).groups[0].counts == {State.IN_FORCE: 1}


@in_virtual_time
async def test_a_new_stream_replaces_its_predecessor_on_any_node():
    async with shop_of() as shop, instance_at(shop.holder) as old:
        async with instance_at(shop.leader, previous=old.held.ticket):
            assert (await shop.mirrors()).groups[0].counts == {State.IN_FORCE: 1}
        assert not old.held.is_open


@in_virtual_time
async def test_an_isolated_node_ends_its_streams():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        shop.cluster.isolate(shop.holder_id)
        await shop.cluster.until(lambda: not instance.held.is_open)


@in_virtual_time
async def test_a_release_with_only_a_watch_cannot_be_asked():
    async with shop_of() as shop:
        end_watch = shop.holder.mirrors.add_watch(record_of())
        await asyncio.sleep(0.1)
        assert await shop.put("s/rate", TYPO) is CheckState.UNCHECKED
        assert [group.kind for group in (await shop.mirrors()).groups] == [GroupKind.UNASKED]
        end_watch()
        await asyncio.sleep(0.1)
        assert (await shop.mirrors()).groups == []


@in_virtual_time
async def test_a_verdict_is_connected_until_its_last_watch_ends():
    async with shop_of() as shop:

        async def is_connected():
            await asyncio.sleep(0.1)
            [verdict] = await shop.writer.mirrors.verdicts(EVERYTHING)
            return verdict.is_connected

        await shop.put(record_of(), msgspec.json.encode(StoredVerdict(1, 1, 1, [], [])))
        shop.holder.mirrors.add_watch(record_of(release="other"))
        for end in [shop.holder.mirrors.add_watch(record_of()) for _ in range(2)]:
            assert await is_connected()
            end()
        assert await is_connected() is False
        shop.cluster.isolate(shop.holder_id)
        assert await is_connected() is None, "a member that is down may have such a watch"


@in_virtual_time
async def test_streams_have_a_limit_and_must_name_their_own_prefix(monkeypatch):
    monkeypatch.setattr(instances, "INSTANCES_MAX", 1)
    async with shop_of() as shop:
        with pytest.raises(InvalidRequest, match="record"):
            await shop.holder.mirrors.open_stream(Hello("t/", "", 1, Progress(), "", record_of()))
        async with instance_at(shop.holder):
            with pytest.raises(Overloaded, match="limit of 1 running mirrors"):
                await shop.holder.mirrors.open_stream(Hello("s/", "", 1, Progress()))
        async with instance_at(shop.holder):
            assert shop.cluster[shop.holder_id].counted("kvorum_mirror_instances") == 1


@in_virtual_time
async def test_peer_messages_stay_small_with_many_instances():
    async with shop_of() as shop, AsyncExitStack() as stack:
        for _ in range(200):
            await stack.enter_async_context(instance_at(shop.holder))
        sizes = []
        shop.cluster.network.hold(
            lambda note: isinstance(note, StatusNote) and sizes.append(len(note.report))
        )
        found, _ = await after_put(shop)
        assert found.groups[0].counts == {State.SILENT: 200}
        assert max(sizes) < 1000
