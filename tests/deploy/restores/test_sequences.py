"""No short sequence of Helm operations, commands and accidents replaces the wrong data."""

import logging
from collections.abc import Iterator

import pytest

from tests.deploy.restores.commands import (
    BACKUP,
    UNDO,
    Interruption,
    check_undos,
    follow,
    notices,
    restore,
)
from tests.deploy.restores.operations import Release, Tool
from tests.deploy.restores.sequences import LONG_S, explore
from tests.deploy.restores.world import VOTERS, Pod, Program


@pytest.fixture(autouse=True)
def _quiet() -> Iterator[None]:
    logging.disable()
    yield
    logging.disable(logging.NOTSET)


@pytest.mark.parametrize("tool", Tool)
def test_a_command_that_is_interrupted_at_any_stage(tool: Tool) -> None:
    result = explore(tool, 2, troubles_max=1)

    assert not result.faults, str(result)


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("tool", Tool)
@pytest.mark.parametrize(("length", "troubles_max"), [(4, 1), (3, 2)])
def test_all_sequences(tool: Tool, length: int, troubles_max: int) -> None:
    result = explore(tool, length, troubles_max)

    assert not result.faults, str(result)


def test_the_advice_finishes_a_restore_on_a_pod_that_was_switched_twice() -> None:
    release = Release(Tool.HELM, Program())
    release.deploy()
    for _ in range(2):
        restore(release, VOTERS[1], BACKUP, Interruption.FORCED, stage=8)  # after one switch
        release.pass_time(LONG_S)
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
    release = Release(Tool.HELM, Program(copy=_first_voters_copy))
    release.deploy()
    for options in (BACKUP, UNDO):
        release.pass_time(20)
        restore(release, VOTERS[0], options)
    release.pass_time(20)

    check_undos(release.world)

    assert release.world.faults == ["an undo did not bring back every write"]


def test_a_switch_that_keeps_no_copy_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Pod, "commit", _commit_without_a_copy)

    result = explore(Tool.HELM, 2, troubles_max=0)

    assert "an acknowledged write is neither served nor in any directory" in result.faults
