"""How workers share the state "cannot check" in one record."""

import msgspec
import pytest

from kvorum.client.mirrors import recorder_plan as plan
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import StoredVerdict

RECORD = MirrorRecord("app/", ("web", "mirror"), "json-1")


def verdict(revision: int, unchecked: int = 0, digest: int = 0) -> StoredVerdict:
    stored = StoredVerdict(revision, 1, revision, [], [], digest=digest or revision)
    return msgspec.structs.replace(stored, unchecked_revision=unchecked)


def next_step(stored: StoredVerdict, report: ValidationReport, lease: str = "") -> plan.Step:
    item = KeyValue(RECORD.verdict_key, msgspec.json.encode(stored), 1, 100, 1, lease)
    state = plan.RecorderState(RECORD, phase="running", check_s=60, attempted=report)
    found = plan.Found(plan.Read(deferred=None), None, item)
    return plan.next_step(state, found, plan.Inputs(report, 0, 0))[1]


@pytest.mark.parametrize(
    ("stored", "own", "written"),
    [
        (verdict(5), verdict(5, unchecked=7), verdict(5, unchecked=7)),
        (verdict(6), verdict(5, unchecked=7), verdict(6, unchecked=7)),
        (verdict(7), verdict(5, unchecked=7), None),
        (verdict(7), verdict(0, unchecked=7), None),
        (verdict(5, unchecked=7), verdict(5), None),
        (verdict(5, unchecked=7), verdict(6), verdict(6, unchecked=7)),
        (verdict(5, unchecked=7), verdict(7), verdict(7)),
        (verdict(5, unchecked=7), verdict(8, digest=5), verdict(8, digest=5)),
        (verdict(5, unchecked=999), verdict(7), verdict(7)),  # The cluster has lost that revision.
    ],
)
def test_a_record_shows_the_furthest_state(
    stored: StoredVerdict, own: StoredVerdict, written: StoredVerdict | None
) -> None:
    step = next_step(stored, ValidationReport(own, None, None))
    assert (step.result.verdict if isinstance(step, plan.Write) else None) == written


def test_a_worker_without_verdicts_renews_none() -> None:
    report = ValidationReport(verdict(7), None, None, gives_verdict=False)
    assert next_step(verdict(7), report, "ttl-1") == plan.Idle()
