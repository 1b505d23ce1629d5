"""Short simulations of complete stores with many Raft groups."""

import importlib
import os
import re
import subprocess
import sys

import pytest

from kvorum.testing import groups
from kvorum.testing.groups import measure
from kvorum.testing.groups.__main__ import main
from kvorum.testing.groups.clients import Load
from kvorum.testing.groups.ranges import Range
from kvorum.testing.groups.trial import run_trial
from kvorum.testing.groups.witness import Violation
from kvorum.testing.groups.world import World, WorldOptions


def test_importing_the_package_warns_that_it_is_deprecated() -> None:
    with pytest.warns(DeprecationWarning, match="kvorum.testing.groups"):
        importlib.reload(groups)


def test_the_table(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(measure, "HOT_WRITES_PER_S", 250.0)  # Enough to split and merge ranges.
    assert main(["--groups", "5", "--nodes", "4"]) == 0
    message = capsys.readouterr().out
    assert "until every range has a leader" in message
    [writes] = re.findall(r"writes acknowledged, and lost +([\d,]+), 0", message)
    assert int(writes.replace(",", "")) > 10 * measure.HOT_WRITES_PER_S
    assert len(re.findall(r"(?:splits|merges) +[1-9]", message)) == 2


def test_a_trial_with_random_faults_passes() -> None:
    report = run_trial(1)
    assert report.writes > 1000
    assert report.splits


@pytest.mark.long
def test_the_seed_decides_everything(capsys: pytest.CaptureFixture[str]) -> None:
    """The output does not depend on PYTHONHASHSEED."""
    arguments = ["--trials", "1", "--seed", "9"]
    assert main(arguments) == 0
    other = subprocess.run(
        [sys.executable, "-m", "kvorum.testing.groups", *arguments],
        env=os.environ | {"PYTHONHASHSEED": "7"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert other.stdout == capsys.readouterr().out


def test_a_replica_that_forgets_a_write_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(WorldOptions(groups=2, nodes=4))
    world.crowd.load = Load(200.0, world.everything)
    world.run(2.0)
    assert world.check_all()
    take = Range.take

    def forget(state: Range, records: dict[int, tuple[int, int]]) -> None:
        take(state, dict(list(records.items())[1:]))

    monkeypatch.setattr(Range, "take", forget)
    world.crowd.load = Load(1000.0, world.everything)
    with pytest.raises(Violation, match="was acknowledged"):
        world.run(20.0)


@pytest.mark.parametrize(
    ("arguments", "why"),
    [(["--nodes", "3"], "at least 4"), (["--groups", "many"], "--groups")],
)
def test_wrong_usage(arguments: list[str], why: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 2
    assert why in capsys.readouterr().err
