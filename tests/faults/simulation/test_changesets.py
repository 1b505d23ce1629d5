"""The simulator takes retained histories and changesets through the upgrade to level 11."""

from collections import Counter

import pytest

from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from kvorum.mvcc.history.retention import Retention as Tables
from kvorum.node.kv.revert_rules import RevertAction
from tests.faults.mutants.workload_kits import CLUSTER, WORKLOAD_KITS
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.changesets import Changesets
from tests.simulator.workloads.members import Upgrade
from tests.simulator.workloads.retention import Retention
from tests.simulator.workloads.reverts import RevertedChanges
from tests.support.compiled import skip_if_compiled


def test_retained_histories_survive_the_upgrade(monkeypatch: pytest.MonkeyPatch) -> None:
    skip_if_compiled("kvorum.mvcc.history.retention")
    start_changesets, table_counts = Tables.start_changesets, []

    def counting(tables: Tables, revision: int) -> None:
        table_counts.append(len(tables.histories))
        start_changesets(tables, revision)

    monkeypatch.setattr(Tables, "start_changesets", counting)
    monkeypatch.setattr(Upgrade, "LEVELS", (CHANGESETS_LEVEL - 1,))
    focus = Focus(
        workloads=[Retention, Changesets, RevertedChanges, Upgrade],
        faults=FaultOptions(kinds=()),
        configure=lambda _drawn: CLUSTER,
    )
    report = run_seed(1, seconds=12, focus=focus)
    assert any(table_counts)
    assert report.told["reverts"]


def test_every_kind_of_revert_is_reached() -> None:
    told = sum((Counter(WORKLOAD_KITS["reverts"](seed).told) for seed in range(5)), Counter[str]())
    kinds = ["reverts of several pages", "reverts that lost a race", "compactions during a revert"]
    kinds += ["replayed reverts", "denied reverts"]
    kinds += [f"reverted keys: {action.name.lower()}" for action in RevertAction]
    assert [kind for kind in kinds if not told[kind]] == []
