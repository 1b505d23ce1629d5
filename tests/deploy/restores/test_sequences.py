"""No short sequence of Helm operations, commands and accidents replaces the wrong data."""

import logging
from collections.abc import Iterator

import pytest

from kvorum.restore.deprecated_values import Configured
from kvorum.restore.participant import Participant
from kvorum.schemas.replace_token import LIFETIME_S
from tests.deploy.chart.helm import CHART
from tests.deploy.restores.commands import BACKUP, UNDO, check_undos, follow, notices, restore
from tests.deploy.restores.operations import Form, Release, Setup, Tool, Trouble
from tests.deploy.restores.renderings import Values
from tests.deploy.restores.sequences import explore
from tests.deploy.restores.world import VOTERS, Pod, Program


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


def test_a_command_that_is_interrupted_at_any_stage() -> None:
    result = explore(Setup(CHART, Program(), Tool.HELM, Form.TOKEN, True), 2, troubles_max=1)

    assert not result.faults, str(result)


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("tool", Tool)
@pytest.mark.parametrize(("length", "troubles_max"), [(4, 1), (3, 2)])
def test_all_sequences_with_commands(tool: Tool, length: int, troubles_max: int) -> None:
    result = explore(Setup(CHART, Program(), tool, Form.TOKEN, True), length, troubles_max)

    assert not result.faults, str(result)


def test_the_advice_finishes_a_restore_on_a_pod_that_was_switched_twice() -> None:
    release = Release(Setup(CHART, Program(), Tool.HELM, Form.TOKEN))
    release.deploy(Values())
    for _ in range(2):
        release.pass_time(20)
        release.deploy(release.new_values("backup"), Trouble.TIMEOUT_COMMITTED, cleans_up=True)
    release.pass_time(LIFETIME_S)
    assert len(release.world.pods[VOTERS[0]].kept) == 2

    follow(release, notices(release.world)[0])
    release.pass_time(20)

    assert release.world.is_ready
    assert release.world.faults == []


def _first_voters_copy(_cluster_id, copies, voters, _report):
    return voters[0], copies[voters[0]][-1]


def _commit_without_a_copy(pod, *, is_empty, commit=Pod.commit):
    commit(pod, is_empty=is_empty)
    pod.kept = ()


def test_an_undo_that_takes_the_first_voters_copy_is_found() -> None:
    release = Release(Setup(CHART, Program(copy=_first_voters_copy), Tool.HELM, Form.TOKEN, True))
    release.deploy(Values())
    for options in (BACKUP, UNDO):
        release.pass_time(20)
        restore(release, VOTERS[0], options)
    release.pass_time(20)

    check_undos(release.world)

    assert release.world.faults == ["an undo did not bring back every write"]


def test_a_switch_that_keeps_no_copy_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Pod, "commit", _commit_without_a_copy)

    result = explore(Setup(CHART, Program(), Tool.HELM, Form.TOKEN, True), 2, troubles_max=0)

    assert "an acknowledged write is neither served nor in any directory" in result.faults


@pytest.mark.long
@pytest.mark.timeout(600)
def test_nodes_that_never_close_a_request_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Participant, "_record_closed", lambda _self, _digest: None)
    monkeypatch.setattr(Configured, "recorded_in", lambda _self, history: history)

    result = explore(Setup(CHART, Program(), Tool.HELM, Form.CLUSTER_ID), 3, 1)

    assert "a later operation ran a request that nodes had seen" in result.faults, str(result)
