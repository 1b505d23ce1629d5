"""Which workers look after a record. A simulation of records covers the other decisions."""

import pytest

from kvorum.client.mirrors import recorder_plan as plan
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.model import KeyValue
from kvorum.client.request import encode
from kvorum.schemas.verdicts import StoredVerdict

RECORD = MirrorRecord("app/", ("web", "mirror"), "json-1")
VERDICT = StoredVerdict(7, 1, 7, [], [], digest=7)
RUNNING = plan.RecorderState(RECORD, phase="running", check_s=60)


@pytest.mark.parametrize(("workers", "polling"), [(1, 1), (8, 8), (500, 8)])
def test_few_workers_poll_the_verdict_after_a_change(workers: int, polling: int) -> None:
    report = ValidationReport(VERDICT, None, None)
    inputs = [plan.Inputs(report, 0, (n + 0.5) / workers, workers) for n in range(workers)]
    steps = [plan.next_step(RUNNING, plan.Woken(), each)[1] for each in inputs]
    delays_s = [step.delay_s for step in steps if isinstance(step, plan.Defer)]
    assert len(delays_s) == polling
    assert max(delays_s) > 0.6  # They are as spread out as all workers would be.


def test_a_worker_without_verdicts_renews_none() -> None:
    report = ValidationReport(VERDICT, None, None, gives_verdict=False)
    item = KeyValue(RECORD.verdict_key, encode(VERDICT), 1, 100, 1, "ttl-1")
    found = plan.Found(plan.Read(deferred=None), None, item)
    assert plan.next_step(RUNNING, found, plan.Inputs(report, 0, 0))[1] == plan.Idle()
