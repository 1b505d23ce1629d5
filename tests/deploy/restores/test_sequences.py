"""No short sequence of Helm operations and accidents replaces data that it should not."""

import logging
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deploy.chart.helm import CHART
from tests.deploy.restores import released
from tests.deploy.restores.operations import Form, Setup, Tool
from tests.deploy.restores.sequences import explore
from tests.deploy.restores.world import Program


@pytest.fixture(autouse=True)
def _quiet() -> Iterator[None]:
    logging.disable()
    yield
    logging.disable(logging.NOTSET)


def test_a_sample_of_the_sequences() -> None:
    for tool, length in ((Tool.HELM, 3), (Tool.HELM_WAIT, 2), (Tool.ARGO, 2)):
        result = explore(Setup(CHART, Program(), tool, Form.TOKEN), length, troubles_max=1)

        assert not result.faults, f"{tool.value}: {result}"


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("tool", Tool)
@pytest.mark.parametrize(
    ("form", "length", "troubles_max"),
    [(Form.TOKEN, 5, 1), (Form.TOKEN, 4, 4), (Form.CLUSTER_ID, 4, 1), (Form.NOTHING, 4, 1)],
)
def test_all_sequences(tool: Tool, form: Form, length: int, troubles_max: int) -> None:
    result = explore(Setup(CHART, Program(), tool, form), length, troubles_max)

    assert not result.faults, str(result)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_faults_of_release_0_7_0_are_found(tmp_path: Path) -> None:
    result = explore(Setup(*released.load(tmp_path), Tool.HELM, Form.CLUSTER_ID), 3, 1)

    assert result.faults.keys() >= {
        "a rollback started a restore",
        "a later operation ran a request that nodes had seen",
        "a restore replaced served data after its operation",
        "an empty voter never joins",
        "a false message: is complete",
    }, str(result)
    assert "another cluster's values replaced data" in result.limits
