"""Mutants of the rules by which a shared lock tells its callers apart, and their kit."""

from itertools import product

import pytest

from kvorum.client.coordination import sharing
from kvorum.client.coordination.sharing import Acquisition, Acquisitions
from tests.faults.mutants.mutant import Edit, Mutant
from tests.integration.client.interruptions import sharing_programs
from tests.integration.client.interruptions.application import AsyncApplication, SyncApplication
from tests.integration.client.interruptions.node import running_node
from tests.support.client.virtual_clock import virtual_time

RUNS = tuple(product((AsyncApplication, SyncApplication), sharing_programs.PROGRAMS))


def share(seed: int) -> None:
    """Run one program of the model test with one of the clients."""
    application_class, name = RUNS[seed - 1]
    with (
        pytest.MonkeyPatch.context() as patch,
        virtual_time(patch) as clock,
        running_node() as node,
    ):
        app = application_class(node, clock)
        sharing_programs.run(app, name, sharing_programs.EXCLUSIVE["lock"])


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("sharing",), edits)


SHARING = (
    _mutant(
        "releaser-does-not-continue",
        "a process that a background task has made the leader again reads is_held as false",
        Edit(Acquisition, "follow", "attempt.is_by_releaser or ", ""),
    ),
    _mutant(
        "task-of-the-releaser-does-not-continue",
        "the same, if the background task acquires through wait_for",
        Edit(Acquisition, "follow", "attempt.is_for_releaser or ", ""),
    ),
    _mutant(
        "series-ends-after-one-step",
        "the main task follows only the first acquisition that a background task makes for it",
        Edit(
            Acquisition,
            "follow",
            "previous.origin):\n        self._series = previous.first",
            "previous.origin):\n        self._series = previous",
        ),
    ),
    _mutant(
        "any-caller-continues",
        "a former holder passes the fence of the next caller, whoever released the lock",
        Edit(Acquisition, "follow", "attempt.is_by_releaser or ", "True or "),
    ),
    _mutant(
        "any-finished-task-continues",
        "a former holder passes the fence of an unrelated successor that used wait_for",
        Edit(
            Acquisition,
            "continues",
            "first is earlier.first",
            "self.is_handed_over or first is earlier.first",
        ),
    ),
    _mutant(
        "holder-in-between-ignored",
        "a former holder passes the fence of its releaser, although another caller held in between",
        Edit(Acquisitions, "link", " and attempt.previous is self._last", ""),
    ),
    _mutant(
        "running-thread-acts-for-the-owner",
        "a former holder passes the fence of a thread that has acquired for itself",
        Edit(Acquisition, "follow", "self._is_for_another = True", "pass"),
    ),
    _mutant(
        "second-release-ends-a-block",
        "a former holder's second release() frees the lock inside its successor's block",
        Edit(sharing, "_is_block_of_another", "return is_held_by_block and", "return False and"),
    ),
    _mutant(
        "releasers-not-recorded",
        "the same, for a caller that has acquired through wait_for or in a pool",
        Edit(Acquisitions, "release", " or releaser.get() in self._releasers", ""),
    ),
)
