"""The simulator takes retained histories and changesets through the upgrade to level 11."""

import pytest

from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from kvorum.mvcc.retention import Retention as Tables
from tests.faults.mutants.workload_kits import CLUSTER
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.changesets import Changesets
from tests.simulator.workloads.members import Upgrade
from tests.simulator.workloads.retention import Retention
from tests.support.compiled import skip_if_compiled


def test_retained_histories_survive_the_upgrade(monkeypatch: pytest.MonkeyPatch) -> None:
    skip_if_compiled("kvorum.mvcc.retention")
    start_changesets, table_counts = Tables.start_changesets, []

    def counting(tables: Tables, revision: int) -> None:
        table_counts.append(len(tables.tables))
        start_changesets(tables, revision)

    monkeypatch.setattr(Tables, "start_changesets", counting)
    monkeypatch.setattr(Upgrade, "LEVELS", (CHANGESETS_LEVEL - 1,))
    focus = Focus(
        workloads=[Retention, Changesets, Upgrade],
        faults=FaultOptions(kinds=()),
        configure=lambda _drawn: CLUSTER,
    )
    report = run_seed(1, seconds=12, focus=focus)
    assert any(table_counts)
    assert report.told["reverts"]
