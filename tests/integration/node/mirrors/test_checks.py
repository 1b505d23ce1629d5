"""A write below a checked prefix is refused, accepted, or proceeds unchecked in bounded time."""

import asyncio
import logging

import pytest

from kvorum.errors import AttemptTooOld, NoLeader, OutcomeUnknown, Overloaded, Stopped
from kvorum.mvcc.commands import (
    Compare,
    CompareAndSet,
    DeleteOp,
    EtcdTxn,
    Field,
    NestedOp,
    PutOp,
    Relation,
)
from kvorum.mvcc.types import Label, Status
from kvorum.node.api import ATTEMPT, RevertPosition, SettingsRejected
from kvorum.node.mirrors import edits, queues
from kvorum.raft.messages import Propose
from kvorum.schemas.checks import CHECK_S, CheckState
from kvorum.schemas.instances import Progress
from kvorum.schemas.verdicts import Remark
from tests.integration.node.mirrors.shop import TYPO, now_s, report_of, shop_of
from tests.support.node.instances import instance_at, numbers_only, record_of
from tests.support.virtual_time import in_virtual_time

REFUSED, INVALID, UNCHECKED, ACCEPTED, SKIPPED = CheckState
HAS_RATE = Compare(b"s/rate", Field.VERSION, Relation.GREATER, 0)
HAS_OTHER = Compare(b"s/other", Field.VERSION, Relation.GREATER, 0)


def small_rate(keys):
    problems = numbers_only(keys)
    if not problems and not 0 < int(keys.get("s/rate", 0)) < 100:
        return [Remark("s/rate", "rate must be 1 to 99")]
    return problems


@in_virtual_time
async def test_a_typo_is_refused_through_every_node_and_enters_no_log():
    async with shop_of() as shop, instance_at(shop.holder):
        for service in (shop.leader, shop.writer, shop.holder):
            report = await report_of(shop.start_put("s/rate", TYPO, service=service))
            assert report.message == (
                "shop v1 rejects this change: rate is not a valid integer (checked on web-1)"
            )
            assert await shop.put("s/rate", b"6", service=service) is ACCEPTED
        log = shop.cluster[shop.leader_id].core.state.log
        assert not any(TYPO in entry.data for entry in log.page(1, log.last_index))
        writer = shop.cluster[shop.writer_id]
        assert writer.sample("kvorum_checks_total", result="refused") == 1
        assert writer.sample("kvorum_checks_total", result="accepted") == 1


@in_virtual_time
async def test_every_kind_of_write_is_checked_by_what_it_would_change():
    bad, good = PutOp(b"s/rate", TYPO), PutOp(b"s/rate", b"5")
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.validate, kv = small_rate, shop.writer
        writes = [
            (REFUSED, lambda id_: kv.delete(id_, b"s/rate")),
            (REFUSED, lambda id_: kv.write(id_, (), [DeleteOp(b"a", b"z")])),
            (REFUSED, lambda id_: kv.write(id_, (), [DeleteOp(b"a", b"", 1)])),
            (REFUSED, lambda id_: kv.increment(id_, b"s/rate", 95)),
            (ACCEPTED, lambda id_: kv.increment(id_, b"s/rate", 0)),
            (REFUSED, lambda id_: kv.put(id_, b"s/rate", TYPO, ttl_ms=5000)),
            (REFUSED, lambda id_: kv.propose(CompareAndSet(id_, b"s/rate", b"5", TYPO))),
            (SKIPPED, lambda id_: kv.propose(CompareAndSet(id_, b"s/rate", b"4", TYPO))),
            (ACCEPTED, lambda id_: kv.write(id_, [HAS_RATE], [good], [bad])),
            (REFUSED, lambda id_: kv.write(id_, [HAS_OTHER], [good], [bad])),
            (ACCEPTED, lambda id_: kv.propose(EtcdTxn(id_, (HAS_RATE,), (good,), (bad,)))),
            (
                REFUSED,
                lambda id_: kv.propose(EtcdTxn(id_, (), (NestedOp((HAS_OTHER,), (), (bad,)),))),
            ),
        ]
        states = [(await report_of(write(kv.new_request_id()))).state for _, write in writes]
        assert states == [expected for expected, _ in writes]
        assert await shop.stored("s/rate") == b"5"


@in_virtual_time
async def test_a_skip_and_a_repair_are_not_refused():
    async with shop_of() as shop, instance_at(shop.holder):
        assert await shop.put("s/a", TYPO, "skip") is SKIPPED
        assert await shop.put("s/b", TYPO, "skip") is SKIPPED
        assert await shop.put("s/a", b"1") is INVALID
        assert await shop.put("s/b", b"1") is ACCEPTED


@in_virtual_time
async def test_registrations_locks_and_other_prefixes_do_not_wait_for_a_frozen_application():
    async with shop_of() as shop, instance_at(shop.holder, "") as everything:
        everything.is_thawed.clear()
        kv, start_s = shop.writer, now_s()
        await kv.grant_lease("grant", "worker", 60_000)
        assert await shop.put("s/backends/1", TYPO, lease="worker") is SKIPPED
        assert (await report_of(kv.delete("delete", b"s/backends/1"))).state is SKIPPED
        assert await shop.put("_locks/a/worker", TYPO, lease="worker") is SKIPPED
        assert await shop.put("_deploy_bases/s/", TYPO) is SKIPPED
        assert now_s() - start_s < 0.2
    async with (
        shop_of() as shop,
        instance_at(shop.holder) as frozen,
        instance_at(shop.holder, "t/"),
    ):
        frozen.is_thawed.clear()
        waiting = shop.start_put("s/rate", b"6")
        state, seconds = await shop.timed_put("t/rate", TYPO)
        assert (state, seconds < 0.1, waiting.done()) == (REFUSED, True, False)
        await waiting


@in_virtual_time
async def test_a_frozen_application_delays_only_the_first_writes_and_regains_its_veto(caplog):
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.is_thawed.clear()
        start_s = now_s()
        writes = [shop.start_put("s/rate", b"%d" % number) for number in range(100)]
        with caplog.at_level(logging.WARNING):
            reports = [await report_of(write) for write in writes]
        assert {report.state for report in reports} == {UNCHECKED}
        assert now_s() - start_s < CHECK_S + 0.1
        assert await shop.stored("s/rate") == b"99", "they keep their order"
        assert caplog.text.count("a write was not checked") == 1
        await asyncio.sleep(0.3)
        for mode in (None, "wait"):
            state, seconds = await shop.timed_put("s/rate", b"7", mode)
            assert (state, seconds < 0.1) == (UNCHECKED, True)
        instance.is_thawed.set()
        await asyncio.sleep(0.3)
        assert await shop.put("s/rate", TYPO) is REFUSED


@in_virtual_time
@pytest.mark.parametrize("is_on_same_node", [True, False])
@pytest.mark.parametrize("fault", ["frozen", "broken", "ended"])
async def test_another_instance_answers_for_one_that_cannot(fault, is_on_same_node):
    async with shop_of() as shop, instance_at(shop.writer) as first:
        assert await shop.put("s/rate", b"6") is ACCEPTED
        async with instance_at(shop.writer if is_on_same_node else shop.holder):
            if fault == "broken":
                first.validate = lambda _keys: None
            else:
                first.is_thawed.clear()
            if fault == "ended":
                asyncio.get_running_loop().call_later(0.1, first.close)
            state, seconds = await shop.timed_put("s/rate", TYPO)
            assert (state, seconds < 0.6) == (REFUSED, True)


@in_virtual_time
async def test_a_refusal_counts_although_another_release_is_frozen():
    async with (
        shop_of() as shop,
        instance_at(shop.holder, release="v1") as frozen,
        instance_at(shop.holder, release="v2"),
    ):
        frozen.is_thawed.clear()
        good, typo = shop.start_put("s/rate", b"6"), shop.start_put("s/rate", TYPO)
        assert (await report_of(good)).state is UNCHECKED
        assert (await report_of(typo)).state is REFUSED


@in_virtual_time
async def test_a_lost_answer_is_asked_for_again():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.lost_answers, instance.answers_to = 1, shop.leader
        assert await shop.put("s/rate", TYPO) is REFUSED
        assert len(instance.questions) == 2


@in_virtual_time
async def test_only_a_writer_that_asks_for_it_waits_for_a_slow_check():
    slow = Progress(1, 1, 1, check_s=10)
    async with shop_of() as shop, instance_at(shop.holder, progress=slow) as instance:
        patient = asyncio.ensure_future(shop.timed_put("s/rate", TYPO, "wait"))
        await asyncio.sleep(1)
        state, seconds = await shop.timed_put("s/other", b"1")
        assert (state, seconds < 0.1) == (UNCHECKED, True)
        behind = await shop.timed_put("s/rate", TYPO, "wait", service=shop.leader)
        assert await patient == (REFUSED, pytest.approx(10, abs=0.1))
        assert behind == (REFUSED, pytest.approx(19, abs=0.2))
        assert len(instance.questions) == 2


@in_virtual_time
async def test_the_wait_for_a_started_check_ends_with_its_node():
    slow = Progress(1, 1, 1, check_s=60)
    async with shop_of() as shop, instance_at(shop.holder, progress=slow):
        write = asyncio.ensure_future(shop.timed_put("s/rate", b"6", "wait"))
        await asyncio.sleep(3)
        shop.cluster.isolate(shop.holder_id)
        state, seconds = await write
        assert (state, seconds < 7) == (UNCHECKED, True)


@in_virtual_time
async def test_concurrent_writes_are_grouped_and_checked_on_top_of_each_other():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        await shop.put("s/high", b"10")
        values = [("s/low", b"8"), ("s/high", b"7"), ("s/high", b"9"), ("s/low", b"10")]
        writes = [shop.start_put(key, value) for key, value in values]
        writes += [shop.start_put(f"s/n{number}", b"1") for number in range(60)]
        states = [(await report_of(write)).state for write in writes]
        assert states == [ACCEPTED, REFUSED, ACCEPTED, REFUSED, *[ACCEPTED] * 60]
        assert len(instance.questions) == 2


@in_virtual_time
async def test_no_typo_of_a_burst_runs_out_of_time_behind_the_others():
    async with (
        shop_of() as shop,
        instance_at(shop.holder, release="v1") as quick,
        instance_at(shop.holder, release="v2") as slow,
    ):
        quick.check_s, slow.check_s = 0.05, 0.06
        values = [TYPO] * 100 + [TYPO, b"6"] * 50
        writes = [shop.start_put("s/rate", value) for value in values]
        states = [(await report_of(write)).state for write in writes]
        assert states == [REFUSED if value == TYPO else ACCEPTED for value in values]


@in_virtual_time
async def test_a_release_is_asked_again_about_what_it_has_built_on_a_refused_write():
    async with (
        shop_of() as shop,
        instance_at(shop.holder, release="v1") as strict,
        instance_at(shop.holder, release="v2"),
    ):
        strict.validate = lambda keys: [Remark("s/high", "is 13")] * (keys.get("s/high") == b"13")
        values = [("s/high", b"10"), ("s/high", b"13"), ("s/low", b"12"), ("s/low", b"9")]
        writes = [shop.start_put(key, value) for key, value in values]
        states = [(await report_of(write)).state for write in writes]
        assert states == [ACCEPTED, REFUSED, REFUSED, ACCEPTED]


@in_virtual_time
async def test_an_instance_is_sent_only_the_keys_that_it_lacks_even_by_a_lagging_node():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        await shop.put("s/other", b"1")
        shop.cluster.network.hold_data(shop.holder_id)
        await shop.put("s/high", b"10", "skip", shop.leader)
        write = shop.start_put("s/low", b"10")
        await asyncio.sleep(0.2)
        shop.cluster.network.release()
        assert (await report_of(write)).state is ACCEPTED
        first, second = instance.questions[:2]
        assert (first.is_whole, second.is_whole) == (True, False)
        assert {edit.key for edit in second.stored} == {b"s/other", b"s/high"}


@in_virtual_time
async def test_a_lagging_node_catches_up_before_it_asks_its_own_instance():
    async with shop_of() as shop, instance_at(shop.writer):
        shop.cluster.network.hold_data(shop.writer_id)
        await shop.put("s/high", b"10", "skip", shop.leader)
        write = shop.start_put("s/low", b"10")
        await asyncio.sleep(0.2)
        shop.cluster.network.release()
        assert (await report_of(write)).state is ACCEPTED


@in_virtual_time
async def test_a_wait_for_a_leader_lets_no_typo_pass():
    async with shop_of() as shop, instance_at(shop.holder):
        shop.cluster.crash(shop.leader_id)
        assert await shop.put("s/rate", TYPO) is REFUSED
        shop.cluster.isolate(shop.writer_id)
        with pytest.raises(NoLeader):
            await shop.put("s/rate", TYPO)


@in_virtual_time
async def test_a_write_waits_for_an_instance_that_moves_to_another_node():
    async with shop_of() as shop:
        async with instance_at(shop.holder):
            pass
        await asyncio.sleep(0.05)
        write = shop.start_put("s/rate", TYPO)
        await asyncio.sleep(0.5)
        async with instance_at(shop.leader):
            assert (await report_of(write)).state is REFUSED
        await asyncio.sleep(CHECK_S + 0.2)
        state, seconds = await shop.timed_put("s/rate", TYPO)
        assert (state, seconds < 0.1) == (SKIPPED, True)


@in_virtual_time
async def test_a_stopped_release_counts_as_unchecked_unless_another_checks():
    async with shop_of() as shop:
        await shop.put(record_of(release="v0"), b"{}")
        await asyncio.sleep(CHECK_S + 1)
        assert await shop.put("s/rate", b"6") is UNCHECKED
        async with instance_at(shop.holder):
            assert await shop.put("s/rate", b"7") is ACCEPTED


@in_virtual_time
async def test_a_restarted_node_asks_from_its_first_write_on():
    async with shop_of() as shop, instance_at(shop.holder):
        await shop.put(record_of(), b"{}")
        await shop.cluster.restart(shop.writer_id)
        service = shop.cluster[shop.writer_id].service
        assert await shop.put("s/rate", TYPO, service=service) is REFUSED


@in_virtual_time
async def test_a_retry_gets_the_first_outcome_instead_of_a_refusal():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.validate = small_rate
        attempts = [shop.writer.increment("once", b"s/rate", 90) for _ in range(2)]
        first, second = await asyncio.gather(*attempts)
        assert first == second
        assert (await shop.leader.increment("once", b"s/rate", 90)).is_repeated
        assert await shop.stored("s/rate") == b"95"


@in_virtual_time
async def test_a_refusal_after_an_attempt_in_doubt_is_an_unknown_outcome():
    async with shop_of() as shop:
        shop.cluster.network.hold(lambda message: isinstance(message, Propose))
        with pytest.raises(OutcomeUnknown):
            await shop.writer.put("once", b"s/rate", TYPO)
        async with instance_at(shop.holder, progress=Progress()):
            with pytest.raises(OutcomeUnknown, match="shop v1 rejects"):
                await shop.writer.put("once", b"s/rate", TYPO)


@in_virtual_time
async def test_an_attempt_that_becomes_too_old_during_its_check_is_rejected():
    slow = Progress(1, 1, 1, check_s=1)
    async with shop_of(outcomes_count_max=2) as shop, instance_at(shop.holder, progress=slow):
        with ATTEMPT.set(("once", shop.cluster[shop.writer_id].applied)):
            write = shop.writer.put("once", b"s/rate", b"6")
        for _ in range(5):
            await shop.put("other", b"1")
        with pytest.raises(AttemptTooOld):
            await write


@in_virtual_time
async def test_a_cancelled_write_is_dropped_and_a_stopping_node_fails_the_others():
    async with shop_of() as shop, instance_at(shop.holder) as instance:
        instance.check_s = 0.5
        cancelled = shop.start_put("s/rate", b"6")
        await asyncio.sleep(0.1)
        cancelled.cancel()
        assert await shop.put("s/other", b"1") is ACCEPTED
        waiting = shop.start_put("s/rate", b"7")
        await asyncio.sleep(0.1)
        member = shop.cluster[shop.writer_id].member
        member.fail_pending_requests()
        with pytest.raises(Stopped):
            await waiting
        await shop.cluster.until(lambda: member.kv.mirrors.is_idle)
        assert await shop.stored("s/rate") == b"5"


@in_virtual_time
async def test_the_queue_of_a_prefix_is_bounded(monkeypatch):
    monkeypatch.setattr(queues, "QUEUE_WRITES_MAX", 3)
    async with shop_of() as shop, instance_at(shop.holder), instance_at(shop.holder, "t/"):
        writes = [shop.start_put("s/rate", b"6") for _ in range(4)]
        assert await shop.put("t/rate", b"6") is ACCEPTED
        with pytest.raises(Overloaded, match="below this prefix"):
            await writes.pop()
        assert {(await write).status for write in writes} == {Status.SUCCESS}


@in_virtual_time
async def test_a_change_of_too_many_keys_is_unchecked(monkeypatch):
    monkeypatch.setattr(edits, "CHECK_OPERATIONS_MAX", 1)
    async with shop_of() as shop, instance_at(shop.holder):
        write = shop.writer.write("id", (), [PutOp(b"s/a", TYPO), PutOp(b"s/b", TYPO)])
        assert (await report_of(write)).state is UNCHECKED


@in_virtual_time
async def test_a_fault_in_the_node_leaves_the_write_unchecked(monkeypatch, caplog):
    monkeypatch.setattr(queues, "edits_of", None)
    async with shop_of() as shop, instance_at(shop.holder):
        assert await shop.put("s/rate", b"6") is UNCHECKED
        assert "the check of a write has failed" in caplog.text


@in_virtual_time
async def test_a_revert_of_several_pages_is_checked_once_as_a_whole():
    async with shop_of() as shop:
        kv = shop.writer
        await kv.write("old", (), [PutOp(b"s/high", b"5"), PutOp(b"s/low", b"5")])
        first = await kv.write("a", (), [PutOp(b"s/high", b"20")], label=Label())
        filler = [PutOp(b"s/j%d" % number, b"1") for number in range(600)]
        for number, ops in enumerate((filler[:300], filler[300:], [PutOp(b"s/low", b"10")])):
            await kv.write(f"b{number}", (), ops, label=Label(first.changeset))
        async with instance_at(shop.holder) as instance:
            page = await kv.reverts.step("r1", first.changeset, RevertPosition(), None)
            assert (page.check.state, page.rest is not None) == (ACCEPTED, True)
            await kv.reverts.step("r2", first.changeset, page.rest, None)
            assert (await shop.stored("s/low"), len(instance.questions)) == (b"5", 1)

            raised = await kv.put("c", b"s/high", b"20")
            await shop.put("s/low", b"10")
            preview = await kv.reverts.preview(raised.revision, RevertPosition())
            assert preview.check.state is REFUSED
            with pytest.raises(SettingsRejected):
                await kv.reverts.step("r3", raised.revision, RevertPosition(), None)
            assert await shop.stored("s/high") == b"20"
