"""How workers share the states "pending" and "cannot check" in one record."""

import msgspec
import pytest

from kvorum.client.mirrors import recorder_plan as plan
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import PENDING_LAPSE_S, StoredVerdict

RECORD = MirrorRecord("app/", ("web", "mirror"), "json-1")


def verdict(revision: int, pending: int = 0, unchecked: int = 0, digest: int = 0) -> StoredVerdict:
    states = {"pending_revision": pending, "unchecked_revision": unchecked}
    return StoredVerdict(revision, 1, revision, [], [], digest=digest or revision, **states)


def next_step(stored: StoredVerdict, report: ValidationReport, lease: str = "") -> plan.Step:
    item = KeyValue(RECORD.verdict_key, msgspec.json.encode(stored), 1, 100, 1, lease)
    state = plan.RecorderState(RECORD, phase="running", check_s=60, attempted=report)
    found = plan.Found(plan.Read(deferred=None), None, item)
    return plan.next_step(state, found, plan.Inputs(report, 0, 0))[1]


@pytest.mark.parametrize(
    ("stored", "own", "written"),
    [
        (verdict(5), verdict(5, pending=7), verdict(5, pending=7)),
        (verdict(6), verdict(5, pending=7), verdict(6, pending=7)),
        (verdict(7), verdict(5, pending=7), None),
        (verdict(7), verdict(0, unchecked=7), None),
        (verdict(5, pending=7), verdict(5), None),
        (verdict(5, pending=7), verdict(6), verdict(6, pending=7)),
        (verdict(5, pending=7), verdict(7), verdict(7)),
        (verdict(5, pending=7), verdict(5, unchecked=7), verdict(5, unchecked=7)),
        (verdict(5, unchecked=7), verdict(5, pending=7), None),
        (verdict(5, unchecked=7), verdict(8, digest=5), verdict(8, digest=5)),
        (verdict(5, pending=999), verdict(7), verdict(7)),  # The cluster has lost that revision.
    ],
)
def test_a_record_shows_the_furthest_state(
    stored: StoredVerdict, own: StoredVerdict, written: StoredVerdict | None
) -> None:
    step = next_step(stored, ValidationReport(own, None, None))
    assert (step.result.verdict if isinstance(step, plan.Write) else None) == written


@pytest.mark.parametrize("chance", [0, 0.999])
def test_a_worker_keeps_another_ones_pending_state_from_lapsing(chance: float) -> None:
    report = ValidationReport(verdict(5, pending=7), None, None)
    item = KeyValue(RECORD.verdict_key, msgspec.json.encode(report.verdict), 1, 100, 1, "ttl-1")
    inputs = plan.Inputs(report, 0, chance)
    state = plan.RecorderState(RECORD, phase="running", check_s=60)
    state, deferral = plan.next_step(state, plan.Woken(), inputs)
    state, step = plan.next_step(state, plan.Polled(deferral, item), inputs)
    assert step == plan.Idle()

    for _ in range(3):
        interval_s = state.check_s - inputs.now_s
        inputs = inputs._replace(now_s=state.check_s)
        state, read = plan.next_step(state, plan.Woken(), inputs)
        state, renew = plan.next_step(state, plan.Found(read, None, item), inputs)
        assert 1 < renew.renewals[0].after_s + interval_s < PENDING_LAPSE_S
        state, step = plan.next_step(state, plan.Renewed(renew), inputs)
        assert step == plan.Idle()


def test_a_worker_without_verdicts_renews_none() -> None:
    report = ValidationReport(verdict(7), None, None, gives_verdict=False)
    assert next_step(verdict(7), report, "ttl-1") == plan.Idle()
