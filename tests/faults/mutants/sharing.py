"""Mutants of the rules by which a shared lock tells its callers apart, and their kit."""

from itertools import product

import pytest

from kvorum.client.coordination.holding import Acquisitions
from tests.faults.mutants.mutant import Edit, Mutant
from tests.integration.client.interruptions.application import AsyncApplication
from tests.integration.client.interruptions.node import running_node
from tests.integration.client.interruptions.sharing_model import Model
from tests.support.client.virtual_clock import virtual_time

RUNS = tuple(product(range(10), ("lock", "semaphore")))


def share(seed: int) -> None:
    """Run the model of workers that share a lock or a semaphore."""
    model_seed, name = RUNS[seed - 1]
    with (
        pytest.MonkeyPatch.context() as patch,
        virtual_time(patch) as clock,
        running_node() as node,
    ):
        model = Model(AsyncApplication(node, clock), name, model_seed)
        model.app.run(model.run)


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("sharing",), edits)


SHARING = (
    _mutant(
        "former-holder-means-the-latest",
        "a former holder passes its successor's fence, and releases its lock",
        Edit(
            Acquisitions,
            "meant_by",
            "return self._unless_replaced(self._latest_of[caller], caller)",
            "return self.latest",
        ),
    ),
    _mutant(
        "unknown-caller-means-the-holder",
        "a former holder that acquired through wait_for passes its successor's fence",
        Edit(Acquisitions, "meant_by", "if self._has_several_callers:", "if False:"),
        Edit(Acquisitions, "fenced_by", "if caller not in self._latest_of:", "if False:"),
    ),
    _mutant(
        "any-block-exits",
        "the exit of a block releases the permit of another block",
        Edit(Acquisitions, "innermost_block", " if each.caller() is caller", ""),
    ),
)
